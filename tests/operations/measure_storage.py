"""Measures disk, memory, start and CPU on one node, beside one with a tenth of the users.

    pip install psutil
    BAILIWICK=PROGRAM python3 tests/operations/measure_storage.py FOLDER [USERS]

FOLDER keeps the users, so a second run starts at the measurements.
"""

import json
import os
import random
import re
import statistics
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from harness import FULL_VARIANT, eventually
from one_node import OneNode, count_cpu_ms, read_cpu

ITEMS, EVENTS_PER_USER, USERS_PER_CALL, REQUESTS, ROUNDS = 5000, 20, 250, 600, 7
KINDS = ["view"] * 8 + ["cart", "purchase"]


def make_events(first):
    """Each event has a UUID. A user keeps to a tenth of the items, and prefers its first ones."""
    dice, now = random.Random(first), time.time()
    for user in range(first, first + USERS_PER_CALL):
        for _ in range(EVENTS_PER_USER):
            item = int(dice.random() ** 2 * ITEMS / 10) * 10 + user % 10
            at = time.strftime("%FT%TZ", time.gmtime(now - dice.random() * 150 * 86400))
            name = uuid.UUID(int=dice.getrandbits(128))
            yield (
                f'{{"person":"u{user}","age_band":"18+","id":"{name}","item":"sku-{item:06}",'
                f'"kind":"{dice.choice(KINDS)}","at":"{at}"}}'
            )


def load(node, users):
    if (mark := node.folder / "loaded").exists():
        return
    items = [
        {"item": f"sku-{n:06}", "title": f"Item {n}", "category": [f"c{n % 10}"]}
        for n in range(ITEMS)
    ]
    node.send_lines("PUT", items)
    token, began = node.login.mint("shop", "import", "US-CA"), time.monotonic()

    def send(first):
        answer = node.send("POST", "/v1/import/events", "\n".join(make_events(first)), token)
        assert answer["linked"] + answer["duplicates"] == USERS_PER_CALL * EVENTS_PER_USER, answer

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(send, range(0, users, USERS_PER_CALL)))
    print(
        f"{users} users: import {time.monotonic() - began:.0f} s, {describe_memory(node)}",
        flush=True,
    )
    mark.touch()


def describe_memory(node):
    status = Path(f"/proc/{node.processes[0].pid}/status").read_text()
    now, peak = (
        int(re.search(rf"{name}:\s*(\d+)", status)[1]) >> 10 for name in ("VmRSS", "VmHWM")
    )
    return f"memory {now} MiB, peak {peak} MiB"


def count_bytes(node, *patterns):
    files = [file for pattern in patterns for file in (node.folder / "node/data").glob(pattern)]
    return sum(file.stat().st_blocks * 512 for file in files if file.is_file())


def compact_and_restart(node, users):
    began = time.monotonic()
    node.operate("compact")
    copy = count_bytes(node, "snapshots/users-*/*", "state/users-*/**/*", "log/**/*")
    print(
        f"{users} users: compact {time.monotonic() - began:.0f} s, {describe_memory(node)};",
        f"{copy / users / EVENTS_PER_USER:.1f} bytes an event,",
        f"{count_bytes(node, '**/*') >> 20} MiB in all",
    )
    node.running["node"].kill()
    began = time.monotonic()
    node.start("node", node.port)
    print(f"{users} users: ready {time.monotonic() - began:.1f} s after a kill", flush=True)


def ask(node, users):
    """Returns the CPU milliseconds of node and router for the slate of a random user."""
    tokens = [node.login.mint(f"u{random.randrange(users)}", home="US-CA") for _ in range(REQUESTS)]
    node.connection.close()
    before = read_cpu(node.processes)
    for token in tokens:
        node.connection.request(
            "POST", "/v1/recommendations", "{}", {"authorization": f"Bearer {token}"}
        )
        assert json.load(node.connection.getresponse())["decision"]["variant"] == FULL_VARIANT
    return count_cpu_ms(node.processes, before) / REQUESTS


def main(folder, users=1_000_000):
    # Both nodes rank by lists alone, so that only their users differ.
    os.environ["BAILIWICK_NODE_LEARNING__EVERY_HOURS"] = "0"
    with ExitStack() as stack:
        sizes = {17000: int(users) // 10, 17010: int(users)}
        nodes = {
            OneNode(Path(folder).resolve() / str(count), stack, port): count
            for port, count in sizes.items()
        }
        for node, count in nodes.items():
            load(node, count)
            compact_and_restart(node, count)
        for node in nodes:
            node.operate("compact")
            eventually(lambda node=node: node.processes[0].cpu_percent(5) < 10, 3600)
        logged = [count_bytes(node, "decisions/**/*") for node in nodes]
        rounds = [[ask(*case) for case in nodes.items()] for _ in range(ROUNDS)]
        for (node, count), times, before in zip(
            nodes.items(), zip(*rounds, strict=True), logged, strict=True
        ):
            decision = (count_bytes(node, "decisions/**/*") - before) / REQUESTS / ROUNDS
            print(
                f"{count} users: {statistics.median(times):.2f} CPU ms a request,",
                f"{decision:.1f} bytes a decision, {describe_memory(node)}",
            )
        print(f"ratio of CPU: {statistics.median(large / small for small, large in rounds):.2f}")


if __name__ == "__main__":
    main(*sys.argv[1:])
