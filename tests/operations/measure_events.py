"""Measures the CPU of an event beside that of a write to etcd, on one node and on three.

pip install psutil; apt install etcd-server
BAILIWICK=PROGRAM python3 tests/operations/measure_events.py FOLDER [NODES ...]

Sixteen connections send single requests, and two send batches. The kinds take turns, and each
figure is the median of five rounds. It counts all nodes and the router, also what they do after the
round. PROGRAM must be a release build.
"""

import asyncio
import base64
import itertools
import json
import os
import random
import statistics
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import psutil

from harness import PROGRAM, Process, call, eventually
from measure_storage import ITEMS, load
from one_node import OneNode

USERS = 10_000
ROUNDS = 5
SINGLES = 3000
BATCH = 1000
BATCHES = 8
ETCD_PORT = 22379
ETCD_VALUE = base64.b64encode(bytes(400)).decode()

dice = random.Random(1)
event_ids = itertools.count()


def format_request(path, body, headers=None):
    text = json.dumps(body)
    head = "".join(f"{name}: {value}\r\n" for name, value in (headers or {}).items())
    start = f"POST {path} HTTP/1.1\r\nhost: shop\r\ncontent-length: {len(text)}\r\n"
    return f"{start}{head}\r\n{text}".encode()


async def send_requests(port, requests, connections):
    async def send_some():
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        while requests:
            request = requests.pop()
            writer.write(request)
            head = (await reader.readuntil(b"\r\n\r\n")).lower()
            body = await reader.readexactly(int(head.split(b"content-length:")[1].split()[0]))
            if head[9:12] == b"429":
                requests.append(request)
                await asyncio.sleep(0.1)
            else:
                assert head[9:12] == b"200" and b'"error":{' not in body, body[:300]
        writer.close()

    await asyncio.gather(*(send_some() for _ in range(connections)))


def read_cpu_ms(processes):
    return 1000 * sum(sum(process.cpu_times()[:2]) for process in processes)


def measure_round(processes, port, requests, connections):
    """Returns the CPU ms of one request."""
    count = len(requests)
    before = read_cpu_ms(processes)
    asyncio.run(send_requests(port, requests, connections))
    time.sleep(0.5)
    return (read_cpu_ms(processes) - before) / count


def draw_entry():
    event = {"id": f"{next(event_ids):032x}", "item": f"sku-{dice.randrange(ITEMS):06}"}
    request = {"events": [event | {"kind": "view"}]}
    return {"user": f"u{dice.randrange(USERS)}", "home": "US-CA", "age_band": "18+"}, request


def format_single(bearer):
    user, request = draw_entry()
    headers = {"x-user": user["user"], "x-user-home": user["home"], "x-user-age-band": "18+"}
    return format_request("/v1/events", request, bearer | headers)


def format_batch(bearer):
    entries = (draw_entry() for _ in range(BATCH))
    requests = [user | {"request": request} for user, request in entries]
    return format_request("/v1/events/batch", {"requests": requests}, bearer)


def format_put():
    key = base64.b64encode(f"{next(event_ids):032x}".encode()).decode()
    return format_request("/v3/kv/put", {"key": key, "value": ETCD_VALUE})


def start_etcd(folder, size, stack):
    """Returns the processes, and the port of their leader."""
    ports = [ETCD_PORT + 10 * number for number in range(size)]
    cluster = ",".join(f"e{port}=http://127.0.0.1:{port + 1}" for port in ports)
    processes = []
    for port in ports:
        command = ["etcd", "--name", f"e{port}", "--data-dir", folder / f"etcd-{port}"]
        for flag in ("--listen-client-urls", "--advertise-client-urls"):
            command += [flag, f"http://127.0.0.1:{port}"]
        for flag in ("--listen-peer-urls", "--initial-advertise-peer-urls"):
            command += [flag, f"http://127.0.0.1:{port + 1}"]
        process = Process([*command, "--initial-cluster", cluster], folder / f"etcd-{port}.log")
        stack.callback(process.kill)
        processes.append(psutil.Process(process.child.pid))

    def find_leader():
        for port in ports:
            metrics = call(f"http://127.0.0.1:{port}/metrics")[1]
            if "etcd_server_is_leader 1" in metrics:
                return port
        return None

    return processes, eventually(find_leader)


def start_domain(folder, size, stack):
    domain = OneNode(folder, stack)
    for number in range(1, size):
        domain.start("node", domain.port + number, name=f"node-{number}")

    def is_spread():
        groups = json.loads(domain.operate("status", "--json"))["groups"]
        members = [group["members"] for group in groups if group["group"].startswith("users")]
        return all([it["role"] for it in own] == ["voter"] * min(size, 3) for own in members)

    eventually(is_spread, 300)
    load(domain, USERS)
    domain.operate("compact")
    return domain


def compare(folder, size):
    with ExitStack() as stack:
        domain = start_domain(folder, size, stack)
        etcd, etcd_port = start_etcd(folder, size, stack)
        command = [PROGRAM, "key", "create", "queue", "--quota", "1000000"]
        command += ["--scope", "events cluster:admin"]
        key = subprocess.check_output(command, cwd=folder, text=True).strip()
        bearer = {"authorization": f"Bearer {key}"}
        ours = (domain.processes, domain.router_port)

        costs = {"no-op request": [], "event": [], "event in a batch": [], "write to etcd": []}
        for _ in range(ROUNDS + 1):
            probes = [format_request("/v1/probe", {}, bearer)] * (3 * SINGLES)
            costs["no-op request"].append(measure_round(*ours, probes, 16))
            singles = [format_single(bearer) for _ in range(SINGLES)]
            costs["event"].append(measure_round(*ours, singles, 16))
            batches = [format_batch(bearer) for _ in range(BATCHES)]
            costs["event in a batch"].append(measure_round(*ours, batches, 2) / BATCH)
            puts = [format_put() for _ in range(SINGLES)]
            costs["write to etcd"].append(measure_round(etcd, etcd_port, puts, 16))

    medians = {name: statistics.median(rounds[1:]) for name, rounds in costs.items()}
    for name, cost in medians.items():
        print(
            f"{size} nodes, {name:16}: {cost:.3f} CPU ms, {1000 / cost:6.0f} a core-second,",
            f"{cost / medians['no-op request']:5.2f} no-ops,",
            f"{cost / medians['write to etcd']:.2f} writes to etcd",
            flush=True,
        )


if __name__ == "__main__":
    os.environ["BAILIWICK_NODE_LEARNING__EVERY_HOURS"] = "0"
    os.environ["BAILIWICK_NODE_LEARNING__LISTS_SHARE"] = "0.01"
    for nodes in sys.argv[2:] or ["1", "3"]:
        compare(Path(sys.argv[1]).resolve() / f"{nodes}-nodes", int(nodes))
