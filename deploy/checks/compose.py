"""Checks the compose files, and that the script invites every service."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from monitoring import DEPLOY
from region import write_login_options


def check_serve(program: str) -> None:
    """Checks that each folder has a volume, and that the program knows the flags."""
    command = ["docker-compose", "--file=serve.yaml", "config", "--format=json"]
    env = os.environ | {"BAILIWICK_LOCATION": "XX"}
    project = json.loads(subprocess.check_output(command, cwd=DEPLOY / "compose", env=env))
    service = project["services"]["serve"]
    folders = {f"{service['working_dir']}/{name}" for name in ("pki", "keys", "data")}
    assert folders <= {volume["target"] for volume in service["volumes"]}
    done = subprocess.run([program, *service["command"]], capture_output=True, text=True)
    assert "no policy pack covers the jurisdiction XX" in done.stderr, done.stderr


def main(program: str) -> None:
    check_serve(program)
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        for file in ("compose.yaml", "invite"):
            shutil.copy(DEPLOY / "compose" / file, scratch)
        invite = [str(scratch / "invite"), *write_login_options(scratch)]
        env = os.environ | {"BAILIWICK": program}
        subprocess.run(invite, env=env, check=True, stdout=subprocess.DEVNULL)
        again = subprocess.run(invite, env=env, capture_output=True)
        assert again.returncode != 0, "a second run must not replace the cluster's keys"

        command = ["docker-compose", "config", "--format=json"]
        project = json.loads(subprocess.check_output(command, cwd=scratch))
        for host, service in project["services"].items():
            [secret] = service["secrets"]
            invitation = Path(project["secrets"][secret["source"]]["file"])
            assert invitation.name == host, f"{host} gets the invitation of {invitation.name}"
            assert len(invitation.read_text().splitlines()) == 1, f"{invitation} is not one line"
    print(f"compose has {len(project['services'])} services, each with its invitation")


if __name__ == "__main__":
    main(sys.argv[1])
