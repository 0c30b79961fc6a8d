"""Writes the bill of materials of `bailiwick`, and the notices of its crates."""

import argparse
import json
import re
import subprocess
import sys
import tomllib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent


@dataclass
class Crate:
    """A crate that the packaged program is built from."""

    name: str
    version: str
    licence: str
    dependencies: set[str] = field(default_factory=set)

    @property
    def purl(self) -> str:
        return f"pkg:cargo/{self.name}@{self.version.replace('+', '%2B')}"


def run_cargo(*arguments: str) -> str:
    command = ["cargo", *arguments, "--locked", "--quiet", "--features", "parquet"]
    result = subprocess.run(command, cwd=ROOT / "cli", stdout=subprocess.PIPE, text=True)
    if result.returncode != 0:
        sys.exit(f"cargo {arguments[0]} failed")
    return result.stdout


def collect_crates() -> list[Crate]:
    """Returns the program's crate, then all that it needs on this platform, without tests."""
    tree = run_cargo("tree", "--edges=normal", "--prefix=depth", "--format=|{p}|{l}|")
    crates: dict[str, Crate] = {}
    ancestors: list[Crate] = []
    for line in tree.splitlines():
        depth, package, licence, _ = line.split("|")
        name, version = package.split()[:2]
        # Old crates write "MIT/Apache-2.0".
        crate = Crate(name, version.removeprefix("v"), re.sub(r"\s*/\s*", " OR ", licence))
        crate = crates.setdefault(crate.purl, crate)
        del ancestors[int(depth) :]
        if ancestors:
            ancestors[-1].dependencies.add(crate.purl)
        ancestors.append(crate)
    program, *libraries = crates.values()
    return [program, *sorted(libraries, key=lambda crate: crate.purl)]


def build_sbom(crates: list[Crate]) -> dict[str, Any]:
    """Returns a CycloneDX document. It has no time or serial number, so builds repeat."""
    locked = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    checksums = {(entry["name"], entry["version"]): entry.get("checksum") for entry in locked}

    def describe(crate: Crate, kind: str) -> dict[str, Any]:
        checksum = checksums[crate.name, crate.version]
        return {
            "type": kind,
            "bom-ref": crate.purl,
            "name": crate.name,
            "version": crate.version,
            "licenses": [{"expression": crate.licence}],
            # A package URL would claim that crates.io has the workspace's own crates.
            **({"purl": crate.purl} if checksum else {}),
            "hashes": [{"alg": "SHA-256", "content": checksum}] if checksum else [],
        }

    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": describe(crates[0], "application")},
        "components": [describe(crate, "library") for crate in crates[1:]],
        "dependencies": [{"ref": c.purl, "dependsOn": sorted(c.dependencies)} for c in crates],
    }


def build_notices(crates: list[Crate]) -> str:
    """Returns each licence text once, after the crates that carry it."""
    packages = json.loads(run_cargo("metadata", "--format-version=1"))["packages"]
    folders = {
        (package["name"], package["version"]): Path(package["manifest_path"]).parent
        for package in packages
        if package["source"]
    }
    holders: dict[str, list[str]] = {}
    for crate in crates:
        if folder := folders.get((crate.name, crate.version)):
            texts = [
                path.read_text(errors="replace").strip()
                for path in sorted(folder.iterdir())
                if path.is_file() and re.match("licen[cs]e|copying|notice", path.name.lower())
            ]
            for text in texts or [f"Licensed under {crate.licence}. The crate has no text of it."]:
                holders.setdefault(text, []).append(f"{crate.name} {crate.version}")
    return "".join(f"==== {', '.join(names)}\n\n{text}\n\n" for text, names in holders.items())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sbom", type=Path, help="write a CycloneDX file in JSON")
    parser.add_argument("--notices", type=Path, help="write the licence texts of all crates")
    options = parser.parse_args()
    crates = collect_crates()
    if options.sbom:
        options.sbom.write_text(json.dumps(build_sbom(crates), indent=1) + "\n")
    if options.notices:
        options.notices.write_text(build_notices(crates), encoding="utf-8")


if __name__ == "__main__":
    main()
