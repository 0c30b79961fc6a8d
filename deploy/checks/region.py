"""Helpers that found a region of one node and one router, and watch its processes."""

import json
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPException
from pathlib import Path

ADMIN_PORTS = {"node": 7200, "router": 9080}
# The public key of RFC 8037. With a file of keys, no process calls a login provider.
JWK = {"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}
Process = subprocess.Popen[bytes]


def write_login_options(scratch: Path) -> list[str]:
    """Returns the options of `cluster init` for a login provider that does not exist."""
    keys = scratch / "jwks.json"
    keys.write_text(json.dumps({"keys": [{**JWK, "kid": "test", "alg": "EdDSA"}]}))
    return ["--issuer", "https://login.invalid", "--jwks", str(keys)]


def write_invitations(program: str, scratch: Path, host: str) -> dict[str, Path]:
    """Returns the invitation file of each role."""
    common = ["--dir", str(scratch / "pki"), "--domain", "eu"]
    init = [program, "cluster", "init", *common, "--cluster", "shop"]
    subprocess.run(init + write_login_options(scratch), check=True, stdout=subprocess.DEVNULL)
    roles = {"node": ["--host", host], "router": ["--role", "router", "--location", "EU-DE"]}
    files = {role: scratch / f"{role}.invitation" for role in roles}
    for role, options in roles.items():
        invite = [program, "cluster", "invite", *common, "--region", "eu-west", *options]
        files[role].write_bytes(subprocess.check_output(invite))
        files[role].chmod(0o644)
    return files


def fetch(port: int, path: str, body: str | None = None) -> str | None:
    """Returns the text of an answer with the status 200."""
    connection = HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        headers = {"Content-Type": "application/json"}
        connection.request("POST" if body else "GET", path, body, headers)
        answer = connection.getresponse()
        return answer.read().decode() if answer.status == 200 else None
    except (OSError, HTTPException):
        return None
    finally:
        connection.close()


def wait_until(process: Process, goal: str, is_reached: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 45
    while not is_reached():
        assert process.poll() is None, f"the process ended before this: {goal}"
        assert time.monotonic() < deadline, f"45 seconds passed without this: {goal}"
        time.sleep(0.2)


def wait_until_ready(process: Process, role: str) -> None:
    port = ADMIN_PORTS[role]
    wait_until(process, f"the {role} is ready", lambda: fetch(port, "/readyz") is not None)


@contextmanager
def run_process(command: list[str], env: dict[str, str] | None, log: Path) -> Iterator[Process]:
    """Runs a process that must end well on SIGTERM. Prints its log after a failure."""
    with log.open("ab") as file:
        process = subprocess.Popen(command, env=env, stdout=file, stderr=file)
    try:
        yield process
        process.terminate()
        assert process.wait(15) == 0, f"SIGTERM gave the exit status {process.returncode}"
    except BaseException:
        print(f"-- {log.name}\n{log.read_text(errors='replace')[-4000:]}")
        raise
    finally:
        process.kill()
        process.wait()
