"""Finds free ports below those that the system and `bailiwick dev` hand out."""

import re
import socket
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from support.program import ProgramError

BLOCK_PORTS = 50
FIRST_PORTS = range(10_000, 20_000, BLOCK_PORTS)
# The distances of the console's and the node's ports from the `--port` of `serve`.
SERVE_PORT_OFFSETS = (0, 1000, 2000, 2100, 2200)
LOCAL_PORT = re.compile(r"(?:(?<=127\.0\.0\.1:)|(?<=localhost:))\d+")


def is_free(port: int) -> bool:
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with socket.socket(type=kind) as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                return False
    return True


def find_serve_port() -> int:
    for port in range(15_001, 15_050):
        if all(is_free(port + offset) for offset in SERVE_PORT_OFFSETS):
            return port
    raise ProgramError("no ports are free for `serve`")


@contextmanager
def claim_ports() -> Iterator[list[int]]:
    """Claims a block by listening on its first port, so that two checks can run at once."""
    for first in FIRST_PORTS:
        try:
            claim = socket.create_server(("127.0.0.1", first))
        except OSError:
            continue
        with claim:
            ports = range(first + 1, first + BLOCK_PORTS)
            if all(map(is_free, ports)):
                yield list(ports)
                return
    raise ProgramError("no block of ports is free")


def replace_ports(configs: Iterable[Path], free_ports: list[int]) -> None:
    """Changes only the ports in configuration files. Those of a release may be taken today."""
    texts = {config: config.read_text() for config in configs}
    former = sorted(set(LOCAL_PORT.findall("\n".join(texts.values()))))
    ports = {port: str(free_ports[index]) for index, port in enumerate(former)}
    for config, text in texts.items():
        config.write_text(LOCAL_PORT.sub(lambda port: ports[port[0]], text))
