"""Measures the latency of lists in a running `bailiwick dev`. Run it in the folder of `dev`.

BAILIWICK=PROGRAM python3 tests/operations/measure_latency.py stalls EDGE

Each request is that of another German with 50 events and a session. It uses plain sockets, since
its own work takes from the cluster's cores.
"""

import json
import random
import re
import select
import socket
import statistics
import subprocess
import sys
import time
from collections import deque
from urllib.parse import urlsplit

from harness import PROGRAM, require

USERS, CONNECTIONS, RUNS, SECONDS = 100, 16, 3, 8


def mint_token(*words):
    return subprocess.check_output([PROGRAM, "dev", "token", "--sub", *words], text=True).strip()


def build_requests(edge):
    chance, url = random.Random(1), f"{edge}/v1/recommendations"
    items = [item["item"] for item in require(url, "POST", {"limit": 1000})["items"]]
    heads = []
    for user in range(USERS):
        token, liked = mint_token(f"latency-{user}"), enumerate(chance.sample(items, 50))
        require(f"{edge}/v1/me/consent", "PUT", {"consent": "granted"}, token)
        events = [{"id": f"like-{at}", "item": item, "kind": "like"} for at, item in liked]
        require(f"{edge}/v1/events", "POST", {"events": events}, token)
        heads.append(f"authorization: Bearer {token}\r\n")
    bodies = [json.dumps({"session": chance.sample(items, 3)}) for _ in range(20_000)]
    start = "POST /v1/recommendations HTTP/1.1\r\nhost: edge\r\n"
    return [f"{start}{chance.choice(heads)}content-length: {len(b)}\r\n\r\n{b}" for b in bodies]


def is_whole(answer):
    head, has_head, body = answer.partition(b"\r\n\r\n")
    return has_head and len(body) == int(re.search(rb"content-length: (\d+)", head)[1])


def send_requests(edge, requests, connections, seconds=SECONDS, rate=None):
    """Returns the sorted milliseconds. With a rate, each counts from the time when it was due."""
    address = urlsplit(edge)
    idle = deque(
        socket.create_connection((address.hostname, address.port)) for _ in range(connections)
    )
    busy, took, due = {}, [], time.perf_counter()
    end = due + seconds
    while due < end or busy:
        now = time.perf_counter()
        due = due if rate else now
        if idle and due <= now and due < end:
            busy[idle[0]] = (due, b"")
            idle.popleft().sendall(random.choice(requests).encode())
            due += 1 / rate if rate else 0
            continue
        wait = max(0, due - now) if idle and due < end else 1
        for link in select.select(busy, [], [], wait if busy or due < end else 0)[0]:
            began, answer = busy.pop(link)
            answer += link.recv(1 << 16)
            if is_whole(answer):
                assert answer.startswith(b"HTTP/1.1 200"), answer
                took.append(1000 * (time.perf_counter() - began))
                idle.append(link)
            else:
                busy[link] = (began, answer)
    return sorted(took)


def find_percentile(times, percent):
    return times[len(times) * percent // 100]


def measure_stalls(edge):
    requests, admin = build_requests(edge), mint_token("operator", "--scope", "cluster:admin")

    def find_tail(connections, rate=None):
        return find_percentile(send_requests(edge, requests, connections, rate=rate), 99)

    def count_served():
        return len(send_requests(edge, requests, CONNECTIONS)) / SECONDS

    def repeat(name, measure):
        figures = [measure() for _ in range(RUNS)]
        print(f"{name}: {statistics.median(figures):.1f}, of {[round(it, 1) for it in figures]}")
        return statistics.median(figures)

    capacity = repeat("lists a second", count_served)
    single = repeat("p99 of a single client, ms", lambda: find_tail(1))
    half = repeat("p99 at half, ms", lambda: find_tail(CONNECTIONS, capacity / 2))
    require(f"{edge}/v1/learning", "POST", {}, admin)
    training = repeat(
        "p99 at half while training, ms", lambda: find_tail(CONNECTIONS, capacity / 2)
    )
    repeat("lists a second while training", count_served)
    assert require(f"{edge}/v1/learning", token=admin)["run"]["phase"] != "done"
    print(f"times a single client's: {half / single:.1f}, while training {training / single:.1f}")


if __name__ == "__main__":
    {"stalls": measure_stalls}[sys.argv[1]](*sys.argv[2:])
