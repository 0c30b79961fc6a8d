"""The build hook. It generates the models and routes from `../openapi.json`."""

import json
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# The document leaves this type open, because some generators drop the values of a union.
ATTRIBUTE_TYPES = [
    {"type": "string"},
    {"type": "number"},
    {"type": "array", "items": {"type": "string"}},
    {"type": "null"},
]


def allow_unknown_fields(schema: dict[str, Any]) -> dict[str, Any]:
    """Lets a model pass a misspelled field on to the router, which names it. It would drop it."""
    return {
        key: value
        for key, value in schema.items()
        if (key, value) != ("additionalProperties", False)
    }


class GeneratorHook(BuildHookInterface):  # type: ignore[type-arg]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        if (root / "PKG-INFO").exists():
            return  # An sdist has the generated code already.
        command = [sys.executable, "-m", "openapi_python_client", "generate", "--fail-on-warning"]
        command += ["--meta=none", "--output-path=generated", "--path=openapi.json"]
        # The generator looks for ruff on the PATH. In this folder, ruff would skip its output.
        path = os.pathsep.join([*os.get_exec_path(), sysconfig.get_path("scripts")])
        with tempfile.TemporaryDirectory() as scratch:
            text = (root.parent / "openapi.json").read_text(encoding="utf-8")
            document = json.loads(text, object_hook=allow_unknown_fields)
            document["components"]["schemas"]["AttributeValue"] = {"anyOf": ATTRIBUTE_TYPES}
            Path(scratch, "openapi.json").write_text(json.dumps(document))
            env = os.environ | {"PATH": path, "RUFF_NO_CACHE": "true"}
            subprocess.run(command, cwd=scratch, env=env, check=True)
            target = root / "src/bailiwick/generated"
            shutil.rmtree(target, ignore_errors=True)
            shutil.copytree(Path(scratch, "generated"), target)
