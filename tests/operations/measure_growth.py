"""Measures the CPU of an idle node, and of a request at a node that lacks the user's group.

tests/operations/run PROGRAM measure_growth
"""

import http.client
import json
import statistics
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import test_growth

IDLE_SECONDS, ROUNDS, REQUESTS, USERS, USERS_A_ROUND = 40, 15, 500, 240, 30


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
        self, kinds: list[str], nodes: list[str], is_held: bool
    ) -> tuple[float, float]:
        """Returns the CPU of all nodes for a request, and the share that a holder answered."""
        held: list[bool] = []

        def send_all() -> None:
            # The router mostly keeps to one node, so the last answer tells whom to ask for next.
            for number in range(REQUESTS):
                token = self.users[self.node, is_held][number % USERS_A_ROUND]
                self.node = [self.send(kind, token) for kind in kinds][-1]["served_by"]["node"]
                held.append(self.node in self.holders[token])

        return sum(self.count_cpu_ms(nodes, send_all)) / REQUESTS / len(kinds), statistics.mean(
            held
        )

    def print_request_cost(self, kinds: list[str], nodes: list[str]) -> None:
        held, more = [], []
        for _ in range(ROUNDS):
            near, near_share = self.measure_round(kinds, nodes, True)
            far, far_share = self.measure_round(kinds, nodes, False)
            held.append(near)
            more.append((far - near) / (near_share - far_share))
        near, far = statistics.median(held), statistics.median(more)
        print(f"  {kinds}: {near:.3f} ms at a holder, {far:.3f} ms more elsewhere", flush=True)

    def test_cost(self) -> None:
        self.start_three_nodes()
        for number in range(3, 9):
            self.add_node(number)
        nodes = self.wait_until_spread(9)
        self.print_idle_cost(nodes)
        self.connection = http.client.HTTPConnection("edge", 8080)
        groups = {it["group"]: {own["node"] for own in it["members"]} for it in self.list_groups()}
        tokens = [self.login.mint(f"p{person}") for person in range(USERS)]
        answers = {token: self.send("events", token) for token in tokens}
        self.holders = {it: groups[answers[it]["revision"].split(":")[0]] for it in tokens}
        self.users = {
            (node, is_held): [it for it in tokens if (node in self.holders[it]) == is_held]
            for node in nodes
            for is_held in (True, False)
        }
        self.node = nodes[0]
        for kinds in (["recommendations"], ["events", "recommendations"]):
            self.print_request_cost(kinds, nodes)
