"""A node and a router start with their released configuration files."""

import tomllib
from pathlib import Path

from checks.faults import Faults, label_faults
from support.edge import EdgeClient
from support.ports import claim_ports, replace_ports
from support.program import Process, Program, wait_for
from support.release import Release

CONFIGS = {
    "node": ".bailiwick/nodes/eu-west-1/node.toml",
    "router": ".bailiwick/routers/eu/router.toml",
}


def is_listening(process: Process, admin: EdgeClient) -> bool:
    process.require_running()
    try:
        admin.send_once("GET", "/livez")
    except ConnectionError:
        return False
    return True


def check_config(program: Program, role: str, folder: Path) -> Faults:
    config = folder / CONFIGS[role]
    with claim_ports() as ports:
        replace_ports([config], ports)
        settings = tomllib.loads(config.read_text())
        admin = EdgeClient(
            settings["listen"]["admin"] if role == "node" else settings["admin_listen"]
        )
        with program.start(role, "--config", str(config), cwd=folder) as process:
            wait_for("the admin port", lambda: is_listening(process, admin))
            status = admin.send_once("GET", "/livez").status
            if status != 200:
                yield f"/livez answers {status}"


def check_configs(program: Program, release: Release, folder: Path) -> Faults:
    release.extract_archive("state", folder)
    for role in CONFIGS:
        yield from label_faults(role, check_config(program, role, folder))
