"""Runs the nodes and routers of a `dev` cluster as processes that can be killed one by one."""

import shutil
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from support.edge import EdgeClient
from support.program import Process, Program, wait_for
from support.servers import DOMAINS, DevCluster


@dataclass(frozen=True)
class ProcessCluster(DevCluster):
    processes: dict[str, Process]

    def list_nodes(self, domain: str) -> list[Process]:
        return [self.processes[node.name] for node in self.list_node_dirs(domain)]

    def kill_domain(self, domain: str) -> None:
        for node in self.list_nodes(domain):
            node.kill()

    def kill_and_save_state(self) -> None:
        """Kills all nodes but each domain's last. That one stops, and so saves its state."""
        domains = [self.list_nodes(domain) for domain in DOMAINS]
        for *others, _last in domains:
            for node in others:
                node.kill()
        for *_others, last in domains:
            last.stop()


def list_configs(folder: Path) -> list[Path]:
    return [*folder.glob(".bailiwick/*/*/node.toml"), *folder.glob(".bailiwick/*/*/router.toml")]


def write_configs(program: Program, folder: Path) -> None:
    """Lets `dev` write keys and configurations. It copies the keys to the backup after that."""
    flags = ["--base-port", "0", "--data", "none", "--policy-wait", "1", "--backup", "backup"]
    with program.spawn("dev", "--dir", ".bailiwick", *flags, cwd=folder) as process:
        wait_for("the keys of `dev`", lambda: has_copied_keys(process, folder))
    for begun in [folder / "backup", *folder.glob(".bailiwick/nodes/*/data")]:
        shutil.rmtree(begun)


def has_copied_keys(process: Process, folder: Path) -> bool:
    process.require_running()
    return (folder / "backup/keys").exists()


def copy_keys_to_backup(folder: Path) -> None:
    """`dev --restore` expects them there."""
    for name in ("pki", "tokens"):
        shutil.copytree(folder / ".bailiwick" / name, folder / "backup/keys" / name)


def is_ready(process: Process, admin: EdgeClient) -> bool:
    process.require_running()
    try:
        return admin.send_once("GET", "/readyz").status == 200
    except ConnectionError:
        return False


@contextmanager
def run_processes(program: Program, folder: Path) -> Iterator[ProcessCluster]:
    """Runs the cluster during the block, and then kills it."""
    with ExitStack() as stack:
        processes = {}
        settings = {}
        for config in list_configs(folder):
            name = config.parent.name
            words = [config.stem, "--config", str(config.relative_to(folder))]
            processes[name] = stack.enter_context(program.spawn(*words, cwd=folder, name=name))
            settings[name] = tomllib.loads(config.read_text())
        for name, process in processes.items():
            admin = settings[name].get("admin_listen") or settings[name]["listen"]["admin"]
            wait_for(f"{name} to be ready", partial(is_ready, process, EdgeClient(admin)))
        edges = {domain: EdgeClient(settings[domain]["listen"]) for domain in DOMAINS}
        yield ProcessCluster(program, folder, edges, processes)
