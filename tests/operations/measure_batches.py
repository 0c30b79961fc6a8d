"""Measures the CPU of node and router for 100,000 lists, in batches and one by one.

pip install psutil
BAILIWICK=PROGRAM python3 tests/operations/measure_batches.py FOLDER [LISTS]
"""

import json
import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

from harness import PROGRAM, eventually
from measure_storage import load
from one_node import OneNode, count_cpu_ms, read_cpu

USERS, BATCH = 5000, 1000


def ask_singly(node, key, users):
    for user in users:
        headers = {"x-user": user, "x-user-home": "US-CA", "x-user-age-band": "18+"}
        headers["authorization"] = f"Bearer {key}"
        node.connection.request("POST", "/v1/recommendations", "{}", headers)
        yield json.load(node.connection.getresponse())


def ask_at_once(node, key, users):
    requests = [{"user": user, "home": "US-CA", "age_band": "18+"} for user in users]
    body = json.dumps({"requests": requests})
    return node.send("POST", "/v1/recommendations/batch", body, key)["answers"]


def main(folder, lists=100_000):
    os.environ["BAILIWICK_NODE_LEARNING__EVERY_HOURS"] = "0"
    with ExitStack() as stack:
        node = OneNode(Path(folder).resolve(), stack)
        load(node, USERS)
        node.operate("compact")
        eventually(lambda: node.processes[0].cpu_percent(2) < 10, 600)
        command = [PROGRAM, "key", "create", f"mail-{os.getpid()}", "--quota", "100000"]
        key = subprocess.check_output(command, cwd=node.folder, text=True).strip()
        spent = {ask_singly: 0.0, ask_at_once: 0.0}
        # The two ways take turns, so a change of the machine's speed hits both.
        for first in range(0, int(lists), BATCH):
            users = [f"u{number % USERS}" for number in range(first, first + BATCH)]
            for ask in spent:
                before = read_cpu(node.processes)
                variants = [answer["decision"]["variant"] for answer in ask(node, key, users)]
                spent[ask] += count_cpu_ms(node.processes, before) / int(lists)
                assert variants == ["profile_std"] * BATCH
        single, batched = spent.values()
        print(f"CPU ms a list: {single:.3f} singly, {batched:.3f} in batches")
        print(f"ratio: {batched / single:.2f}")


if __name__ == "__main__":
    main(*sys.argv[1:])
