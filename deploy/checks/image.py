"""Builds the image, and runs a node and a router in it: without root, on a read-only root.

It needs root, and a network namespace of its own.
"""

import json
import os
import subprocess
import sys
import tempfile
from contextlib import AbstractContextManager, closing
from pathlib import Path

from monitoring import DEPLOY
from region import Process, run_process, wait_until_ready, write_invitations

IMAGE = "localhost/bailiwick:test"
HOST = "eu-west-1.test"
# Runs a command in an unpacked image. Arguments: root, user, pairs of source and target, --, ...
ENTER_ROOT = """
root=$1 user=$2; shift 2
mount --bind "$root" "$root"
mount -o remount,bind,ro "$root"
mount -t tmpfs tmpfs "$root/tmp"
while [ "$1" != -- ]; do mount --rbind "$1" "$root$2"; shift 2; done; shift
exec chroot --userspec="$user" "$root" "$@"
"""


def capture(*command: str) -> str:
    return subprocess.check_output(command, text=True).strip()


class ContainerRunner:
    """The means to run the image: podman if it works on this machine, else a mount namespace."""

    def __init__(self, scratch: Path) -> None:
        self.scratch = scratch
        self.podman = ["podman", f"--tmpdir={scratch}/podman", "--events-backend=none"]
        self.run = [*self.podman, "run", "--rm", "--pull=never", "--network=host", "--read-only"]
        self.run += ["--cap-drop=all", "--security-opt=no-new-privileges"]
        trial = subprocess.run([*self.run, IMAGE, "--version"], capture_output=True, text=True)
        self.has_podman = trial.returncode == 0
        if not self.has_podman:
            print(f"SKIP podman: the image runs unpacked instead. {' '.join(trial.stderr.split())}")
        self.config = json.loads(capture("buildah", "inspect", IMAGE))["OCIv1"]["config"]
        assert self.config["User"] == "65532:65532", "the chart expects the user 65532"
        assert not [it for it in self.config["Env"] if "LISTEN" in it], "the image opens a port"
        self.root = Path(capture("buildah", "mount", capture("buildah", "from", IMAGE)))

    def start(self, role: str, invitation: Path) -> AbstractContextManager[Process]:
        """Starts the image's default command. A role keeps its volumes between starts."""
        hosts = self.scratch / "hosts"
        hosts.write_text(f"127.0.0.1 {HOST}\n")
        mounts = {"/run/secrets/invitation": str(invitation), "/etc/hosts": str(hosts)}
        for path in ["/etc/bailiwick", *(["/var/lib/bailiwick"] if role == "node" else [])]:
            volume = self.scratch / f"{role}{path.replace('/', '-')}"
            if not volume.exists():
                capture("cp", "--archive", f"{self.root}{path}", str(volume))
            mounts[path] = str(volume)
        if self.has_podman:
            volumes = [f"--volume={source}:{target}" for target, source in mounts.items()]
            command = [*self.run, "--no-hosts", *volumes, IMAGE]
        else:
            command = self.build_unpacked_command(mounts | {"/proc": "/proc", "/dev": "/dev"})
        return run_process(command, None, self.scratch / f"{role}.log")

    def build_unpacked_command(self, mounts: dict[str, str]) -> list[str]:
        command = [
            "env",
            "--ignore-environment",
            *self.config["Env"],
            "PATH=/usr/sbin:/usr/bin:/bin",
        ]
        command += ["unshare", "--mount", "sh", "-ec", ENTER_ROOT, "sh"]
        command += [str(self.root), self.config["User"]]
        for target, source in mounts.items():
            point = Path(f"{self.root}{target}")
            (point if Path(source).is_dir() else point.parent).mkdir(parents=True, exist_ok=True)
            point.touch()
            command += [source, target]
        return [*command, "--", *self.config["Entrypoint"], *self.config["Cmd"]]

    def close(self) -> None:
        """Removes the containers of this check's own storage."""
        if self.has_podman:
            capture(*self.podman, "rm", "--all", "--force")


def main(program: str) -> None:
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        # The machine's own images stay untouched. The driver vfs works on any file system.
        storage = scratch / "storage.conf"
        storage.write_text(
            f'[storage]\ndriver = "vfs"\ngraphroot = "{name}/images"\nrunroot = "{name}/run"\n'
        )
        os.environ["CONTAINERS_STORAGE_CONF"] = str(storage)
        print(capture(str(DEPLOY / "container/build"), "--binary", program, "--tag", IMAGE))
        invitations = write_invitations(program, scratch, HOST)
        with closing(ContainerRunner(scratch)) as runner:
            with runner.start("node", invitations["node"]) as node:
                wait_until_ready(node, "node")
            # A restart has the same command, and so an invitation that was used.
            with runner.start("node", invitations["node"]) as node:
                wait_until_ready(node, "node")
                with runner.start("router", invitations["router"]) as router:
                    wait_until_ready(router, "router")
    print("in the image, a node joins and restarts, and a router finds it by name")


if __name__ == "__main__":
    main(sys.argv[1])
