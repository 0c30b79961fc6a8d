"""Counts the instructions of a recommendation and of an event with callgrind, on MovieLens.

BAILIWICK=PROGRAM python3 tests/operations/measure_build.py prepare    # once, in an empty folder
BAILIWICK=PROGRAM python3 tests/operations/measure_build.py lists      # for each build

Each count begins with a copy of the prepared state. Its profiles stay in `state/`.
"""

import gzip
import itertools
import json
import os
import random
import re
import shutil
import subprocess
import sys
import time
from collections import defaultdict
from contextlib import ExitStack
from functools import partial
from http.client import HTTPConnection
from pathlib import Path

from harness import PROGRAM, Login, Process, check_status, eventually, require

MOVIELENS = Path(__file__).resolve().parents[2] / "deploy/demo"
STATE = Path("state").resolve()
PREPARED = Path("prepared").resolve()
EDGE = "127.0.0.1:8080"
READY_URLS = {"node": "http://127.0.0.1:7200/readyz", "router": "http://127.0.0.1:9080/readyz"}
SCOPES = "recommend events person items:write import cluster:admin"
HOME = "US-CA"
# Too few to learn weights from, so all builds ask the same sources.
USERS = 24
LISTS = 100
# A build of the lists may fall into a round, so the cheapest round counts.
ROUNDS = 3
EVENT_NUMBERS = itertools.count()


def run(*words):
    return subprocess.check_output([PROGRAM, *words], cwd=STATE, text=True).strip()


def run_as_operator(*words):
    token = Login(STATE).mint("operator", SCOPES, HOME)
    return run(*words, "--router", f"http://{EDGE}", "--token", token)


def start(stack, role, launcher=()):
    command = [*launcher, PROGRAM, role, "--config", STATE / role / f"{role}.toml"]
    process = Process(command, STATE / f"{role}.log", cwd=STATE)
    stack.callback(process.stop)
    eventually(lambda: require(READY_URLS[role]))
    return process.child.pid


def restore_state():
    shutil.rmtree(STATE)
    shutil.copytree(PREPARED, STATE)


def write_ratings():
    """Writes the ratings of the most active users, who get the numbers from 1 on."""
    with gzip.open(MOVIELENS / "ratings.tsv.gz", "rt") as file:
        header, *lines = file
    by_user = defaultdict(list)
    for line in lines:
        user, rating = line.split("\t", 1)
        by_user[user].append(rating)
    active = sorted(by_user.values(), key=len)[-USERS:]
    kept = [f"{user}\t{rating}" for user, own in enumerate(active, 1) for rating in own[:200]]
    (STATE / "ratings.tsv").write_text("".join([header, *kept]))
    return STATE / "ratings.tsv"


def wait_until_idle(pid):
    """After a start, a node builds its lists."""

    def is_running():
        time.sleep(0.05)
        return b"R" in subprocess.check_output(["ps", "-L", "-o", "state=", str(pid)])

    eventually(lambda: sum(is_running() for _ in range(100)) < 50, seconds=120)


def prepare(stack):
    STATE.mkdir()
    issuer = Login(STATE).init_options(SCOPES.replace(" ", ","))
    run("cluster", "init", "--cluster", "measured", "--domain", "us", "--groups", "2", *issuer)
    for role, flags in [("node", []), ("router", ["--location", HOME])]:
        place = ["--region", "us-west", "--host", "127.0.0.1", *flags]
        line = run("cluster", "invite", "--role", role, *place).split()[-1]
        folders = ["--dir", STATE / role, "--data-dir", STATE / "data"]
        run("join", line, "--no-serve", "--bind", "127.0.0.1", *folders)
        start(stack, role)
    # With their own times, the ratings would have expired.
    people = ["--home", HOME, "--age", "18+", "--column", "time="]
    run_as_operator("import", "items", MOVIELENS / "movies.tsv.gz")
    print(run_as_operator("import", "events", write_ratings(), *people))
    run_as_operator("learn", "--seed", "1")
    stack.close()
    shutil.copytree(STATE, PREPARED)


def control_callgrind(pids, *command):
    for pid in pids.values():
        subprocess.run(["vgdb", f"--pid={pid}", *command], check=True, capture_output=True)


def count_instructions(pids, work, *arguments):
    """Returns the instructions of each process during some work, and its seconds."""
    control_callgrind(pids, "zero")
    began = time.monotonic()
    work(*arguments)
    seconds = time.monotonic() - began
    control_callgrind(pids, "dump")
    counts = {}
    for role, pid in pids.items():
        newest = max(STATE.glob(f"callgrind.out.{pid}.*"), key=os.path.getmtime)
        counts[role] = int(re.search(r"^totals: (\d+)", newest.read_text(), re.MULTILINE)[1])
    return counts, seconds


def send_lists(requests):
    link = HTTPConnection(EDGE)
    for body, headers in requests:
        patient = {"x-request-timeout-ms": "10000", **headers}
        link.request("POST", "/v1/recommendations", json.dumps(body), patient)
        response = link.getresponse()
        answer = json.load(response)
        check_status(response.status, [200], answer)
        assert len(answer.get("items", [])) > 1, answer
        assert "HOME_UNREACHABLE" not in answer["decision"]["reason_codes"], answer
    return True


def send_events(callers):
    link = HTTPConnection(EDGE)
    for headers in callers:
        number = next(EVENT_NUMBERS)
        body = {"events": [{"id": f"e{number}", "item": str(number % 100 + 1), "kind": "view"}]}
        patient = {"x-request-timeout-ms": "10000", **headers}
        link.request("POST", "/v1/events", json.dumps(body), patient)
        response = link.getresponse()
        answer = json.load(response)
        check_status(response.status, [200], answer)
        assert answer["accepted"] == 1, answer
    return True


def print_instructions(kind, pids, send, requests):
    rounds = [eventually(partial(count_instructions, pids, send, requests)) for _ in range(ROUNDS)]
    busy, seconds = min(rounds, key=lambda counted: counted[0]["node"])
    rests = [count_instructions(pids, time.sleep, seconds)[0] for _ in range(ROUNDS)]
    each = {role: (busy[role] - min(rest[role] for rest in rests)) // LISTS for role in pids}
    print(f"{kind}: {sum(each.values())} instructions a request, {each}", flush=True)


def measure_lists(stack):
    restore_state()
    callgrind = ["valgrind", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=yes"]
    pids = {role: start(stack, role, callgrind) for role in READY_URLS}
    wait_until_idle(pids["node"])
    control_callgrind(pids, "instrumentation", "on")
    tokens = [Login(STATE).mint(str(user + 1), home=HOME) for user in range(USERS)]
    users = [{"authorization": f"Bearer {token}"} for token in tokens]
    chance = random.Random(1)
    for kind, callers in [("anonymous", [{}]), ("with a profile", users)]:
        bodies = [{"exclude": [str(chance.randrange(1, 1000))]} for _ in range(LISTS)]
        requests = [(body, chance.choice(callers)) for body in bodies]
        eventually(partial(send_lists, [({}, caller) for caller in callers]))
        print_instructions(kind, pids, send_lists, requests)
    print_instructions("an event", pids, send_events, [chance.choice(users) for _ in range(LISTS)])


if __name__ == "__main__":
    steps = {"prepare": prepare, "lists": measure_lists}
    with ExitStack() as stack:
        steps[sys.argv[1]](stack)
