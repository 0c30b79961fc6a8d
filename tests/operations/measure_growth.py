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

    def print_idle_cost(self, nodes: list[str]) -> float:
        """Returns the share of a core that all nodes take together."""
        self.settle_lists()
        time.sleep(20)
        spent = self.count_cpu_ms(nodes, lambda: time.sleep(IDLE_SECONDS))
        shares = sorted(round(ms / IDLE_SECONDS / 10, 2) for ms in spent)
        print(f"\n  idle, % of a core for each of {len(nodes)} nodes: {shares}", flush=True)
        return sum(shares) / 100

    def send(self, kind: str, token: str) -> Any:
        event = {"id": str(time.time_ns()), "kind": "view", "item": "i1"}
        body = json.dumps({"events": [event]} if kind == "events" else {})
        headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
        self.connection.request("POST", f"/v1/{kind}", body, headers)
        answer = self.connection.getresponse()
        assert answer.status == 200, answer.read()
        return json.load(answer)

    def measure_round(self, kinds: list[str], nodes: list[str], tokens: list[str]) -> float:
        """Returns the CPU of all nodes for a request, without what they take while idle."""

        def send_all() -> None:
            for number in range(REQUESTS):
                for kind in kinds:
                    self.send(kind, tokens[number % USERS_A_ROUND])

        began = time.monotonic()
        spent = sum(self.count_cpu_ms(nodes, send_all))
        idle = self.idle_share * (time.monotonic() - began) * 1000
        return (spent - idle) / REQUESTS / len(kinds)

    def test_cost(self) -> None:
        self.start_three_nodes()
        for number in range(3, 9):
            self.add_node(number)
        nodes = self.wait_until_spread(9)
        self.idle_share = self.print_idle_cost(nodes)
        holders = self.keep_router_to_n0(nodes, USERS)
        self.connection = http.client.HTTPConnection("edge", 8080)
        self.addCleanup(self.connection.close)
        near = [token for token, own in holders.items() if "n0" in own]
        far = [token for token, own in holders.items() if "n0" not in own]
        for kinds in (["recommendations"], ["events", "recommendations"]):
            pairs = [
                [self.measure_round(kinds, nodes, tokens) for tokens in (near, far)]
                for _ in range(ROUNDS)
            ]
            held = statistics.median(here for here, _ in pairs)
            more = statistics.median(there - here for here, there in pairs)
            print(f"  {kinds}: {held:.3f} ms at a holder, {more:.3f} ms more elsewhere", flush=True)
