"""Measures the CPU of an idle node, and of a request at a node that lacks the user's group.

tests/operations/run PROGRAM measure_growth
"""

import http.client
import json
import statistics
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import test_growth

IDLE_SECONDS, ROUNDS, REQUESTS, USERS = 60, 15, 600, 240


class Cost(test_growth.GrowingDomain):
    def read_cpu_ms(self, nodes: list[str]) -> list[dict[Path, float]]:
        tasks = [Path(f"/proc/{self.net.processes[node].child.pid}/task") for node in nodes]
        files = [own.glob("*/schedstat") for own in tasks]
        return [{file: int(file.read_text().split()[0]) / 1e6 for file in own} for own in files]

    def count_cpu_ms(self, nodes: list[str], work: Callable[[], object]) -> list[float]:
        before = self.read_cpu_ms(nodes)
        work()
        pairs = zip(before, self.read_cpu_ms(nodes), strict=True)
        return [sum(ms - old.get(task, 0) for task, ms in new.items()) for old, new in pairs]

    def print_idle_cost(self, nodes: list[str]) -> None:
        self.settle_lists()
        time.sleep(20)
        spent = self.count_cpu_ms(nodes, lambda: time.sleep(IDLE_SECONDS))
        shares = sorted(round(ms / IDLE_SECONDS / 10, 2) for ms in spent)
        print(f"\n  idle, % of a core for each of {len(nodes)} nodes: {shares}", flush=True)

    def send(self, kind: str, token: str) -> Any:
        event = {"id": str(time.time_ns()), "kind": "view", "item": "i1"}
        body = json.dumps({"events": [event]} if kind == "events" else {})
        headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
        self.connection.request("POST", f"/v1/{kind}", body, headers)
        answer = self.connection.getresponse()
        assert answer.status == 200, answer.read()
        return json.load(answer)

    def measure_round(
        self, kind: str, nodes: list[str], holders: dict[str, set[str]]
    ) -> list[float]:
        """Returns the CPU of all nodes for a request, at a holder and at another node."""

        def find_node() -> str:
            return str(self.send("recommendations", next(iter(holders)))["served_by"]["node"])

        def send_all(tokens: list[str]) -> None:
            for number in range(REQUESTS):
                self.send(kind, tokens[number % len(tokens)])

        # The router keeps to one node while requests come one by one. If it changes, start again.
        while True:
            node, spent = find_node(), []
            for is_held in (True, False):
                tokens = [token for token, own in holders.items() if (node in own) == is_held][:40]
                for token in tokens:
                    self.send(kind, token)
                spent.append(sum(self.count_cpu_ms(nodes, partial(send_all, tokens))) / REQUESTS)
                if find_node() != node:
                    break
            else:
                return spent

    def test_cost(self) -> None:
        self.print_idle_cost(self.start_three_nodes())
        for number in range(3, 9):
            self.add_node(number)
        nodes = self.wait_until_spread(9)
        self.print_idle_cost(nodes)
        self.connection = http.client.HTTPConnection("edge", 8080)
        groups = {it["group"]: {own["node"] for own in it["members"]} for it in self.list_groups()}
        tokens = [self.login.mint(f"p{person}") for person in range(USERS)]
        holders = {it: groups[self.send("events", it)["revision"].split(":")[0]] for it in tokens}
        for kind in ("recommendations", "events"):
            rounds = [self.measure_round(kind, nodes, holders) for _ in range(ROUNDS)]
            held = statistics.median(held for held, _ in rounds)
            more = statistics.median(fetched - held for held, fetched in rounds)
            print(f"  {kind}: {held:.3f} ms at a holder, {more:.3f} ms more elsewhere", flush=True)
