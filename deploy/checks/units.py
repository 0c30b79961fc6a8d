"""Runs each unit's ExecStart with a notify socket. Checks that the monitored metrics are served.

It uses the default ports, so it needs a network namespace of its own.
"""

import re
import shlex
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from queue import Empty, Queue
from threading import Thread

from monitoring import DEPLOY, collect_used_metrics
from region import (
    ADMIN_PORTS,
    Process,
    fetch,
    run_process,
    wait_until,
    wait_until_ready,
    write_invitations,
)


class NotifySocket:
    """The socket of systemd. A thread empties it, since the kernel queues only a few messages."""

    def __init__(self, path: Path) -> None:
        self.path = str(path)
        self.messages: Queue[str] = Queue()
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        Thread(target=self.receive_messages, daemon=True).start()

    def receive_messages(self) -> None:
        while True:
            for line in self.socket.recv(4096).decode().splitlines():
                self.messages.put(line)

    def expect_message(self, message: str, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        try:
            while self.messages.get(timeout=max(deadline - time.monotonic(), 0)) != message:
                pass
        except Empty:
            raise AssertionError(f"{message} did not come within {seconds} seconds") from None


@contextmanager
def run_unit(program: str, role: str, invitation: Path, scratch: Path) -> Iterator[Process]:
    """Enrols as docs/guides/deploy.md says, then runs ExecStart with its paths in `scratch`."""
    unit = (DEPLOY / f"systemd/bailiwick-{role}.service").read_text()
    settings = dict(re.findall(r"^(\w+)=(.*)$", unit, re.MULTILINE))
    folder = Path(f"{scratch}{settings['ReadWritePaths']}")
    folder.mkdir(0o700, parents=True)
    join = [program, "join", "--no-serve", f"--invitation-file={invitation}", f"--dir={folder}"]
    if state := settings.get("StateDirectory"):
        join.append(f"--data-dir={scratch}/var/lib/{state}")
    subprocess.run(join, check=True, timeout=60)
    assert Path(f"{scratch}{settings['AssertPathExists']}").exists(), "join wrote no configuration"

    arguments = shlex.split(settings["ExecStart"])[1:]
    command = [program, *(f"{scratch}{word}" if word[0] == "/" else word for word in arguments)]
    systemd = NotifySocket(scratch / f"{role}.notify")
    env = {"NOTIFY_SOCKET": systemd.path, "WATCHDOG_USEC": "4000000"}
    with run_process(command, env, scratch / f"{role}.log") as process:
        systemd.expect_message("READY=1", 45)
        assert fetch(ADMIN_PORTS[role], "/livez") is not None, "READY=1 came before the port"
        for _ in range(2):
            systemd.expect_message("WATCHDOG=1", 4)
        wait_until_ready(process, role)
        yield process
    systemd.expect_message("STOPPING=1", 1)


def check_serve_unit(program: str, scratch: Path) -> None:
    """Sets the folder up as docs/guides/one-machine.md says, then runs ExecStart without pki/."""
    unit = (DEPLOY / "systemd/bailiwick-serve.service").read_text()
    unit = unit.replace("/var/lib/", f"{scratch}/var/lib/")
    settings = dict(re.findall(r"^(\w+)=-?(.*)$", unit, re.MULTILINE))
    command = [program, *shlex.split(settings["ExecStart"])[1:]]
    subprocess.run([*command, "--location=DE", "--no-serve"], check=True, timeout=120)
    assert Path(settings["AssertPathExists"]).exists(), "the setup has not finished"
    Path(settings["InaccessiblePaths"]).rename(scratch / "hidden")
    systemd = NotifySocket(scratch / "serve.notify")
    env = {"NOTIFY_SOCKET": systemd.path, "WATCHDOG_USEC": "4000000"}
    with run_process(command, env, scratch / "serve.log"):
        systemd.expect_message("READY=1", 60)
        assert fetch(8080, "/v1/recommendations", "{}"), "READY=1 came before the first list"
        systemd.expect_message("WATCHDOG=1", 4)
    systemd.expect_message("STOPPING=1", 1)


def check_metrics(router: Process) -> None:
    # Metrics with labels appear with the first request.
    wait_until(router, "a recommendation", lambda: bool(fetch(8080, "/v1/recommendations", "{}")))
    text = "".join(fetch(port, "/metrics") or "" for port in ADMIN_PORTS.values())
    missing = collect_used_metrics() - set(re.findall(r"^\w+", text, re.MULTILINE))
    assert not missing, f"neither node nor router serves {sorted(missing)}"


def main(program: str) -> None:
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        invitations = write_invitations(program, scratch, "127.0.0.1")
        with (
            run_unit(program, "node", invitations["node"], scratch),
            run_unit(program, "router", invitations["router"], scratch) as router,
        ):
            check_metrics(router)
        check_serve_unit(program, scratch)
    print("all units notify systemd, and serve every metric that is monitored")


if __name__ == "__main__":
    main(sys.argv[1])
