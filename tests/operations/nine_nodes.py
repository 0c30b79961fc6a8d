"""A domain grows to nine nodes and shrinks back under load.

tests/operations/run PROGRAM nine_nodes

PROGRAM must be a release build. On two cores, the clients of this story overload a debug build.
Its groups then miss their time limits, and it buffers events instead of storing them.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import Load, erase_user, require
from test_growth import CLIENTS, EDGE, PEOPLE, GrowingDomain, post_patiently

EVENTS = 3000


class Growth(GrowingDomain):
    def measure_rows(self, nodes):
        """Returns the bytes of users' rows on the fullest node."""
        self.operate("compact")
        files = [(self.folder / node).glob("data/snapshots/users-*/*") for node in nodes]
        return max(sum(file.stat().st_size for file in own) for own in files)

    def measure_work(self, nodes, tokens):
        """Returns the CPU ticks of each node, while users send events and get lists."""

        def read_ticks(node):
            stat = Path(f"/proc/{self.net.processes[node].child.pid}/stat").read_text()
            return sum(map(int, stat.rsplit(")", 1)[1].split()[11:13]))

        prefix = f"w{len(nodes)}-"
        ids = [f"{prefix}{number}" for number in range(EVENTS)]

        def act(number):
            token = tokens[number % len(tokens)]
            body = {"events": [{"id": ids[number], "kind": "view", "item": "i1"}]}
            post_patiently(f"{EDGE}/v1/events", body, token)
            post_patiently(f"{EDGE}/v1/recommendations", {"limit": 5}, token)

        before = [read_ticks(node) for node in nodes]
        with ThreadPoolExecutor(CLIENTS) as clients:
            list(clients.map(act, range(len(ids))))
        work = [read_ticks(node) - ticks for node, ticks in zip(nodes, before, strict=True)]
        for at, token in enumerate(tokens):
            events = require(f"{EDGE}/v1/me/export", token=token)["events"]
            stored = [event["id"] for event in events if event["id"].startswith(prefix)]
            self.assertCountEqual(stored, ids[at :: len(tokens)], "each event is stored once")
        return work

    def start_loads(self, phase):
        """Their items are not in the catalog, so they change nobody's list."""
        names = [f"{name}-{phase}" for name in ("anna", "bert", "cleo")]
        return [Load(EDGE, self.login.mint(name), name, items="gone") for name in names]

    def test_nine_nodes_each_hold_a_third_and_nothing_is_lost_on_the_way(self):
        three = self.start_three_nodes()
        tokens = [self.login.mint(f"p{person}") for person in range(100)]
        work_of_three = self.measure_work(three, tokens)
        rows_of_three = self.measure_rows(three)
        quiet = self.login.mint(f"p{PEOPLE - 1}")
        export = require(f"{EDGE}/v1/me/export", token=quiet)["events"]
        lists = self.settle_lists()

        loads, began = self.start_loads("growing"), time.monotonic()
        for number in range(3, 9):
            self.add_node(number)
        nine = self.wait_until_spread(9)
        print(f"\n  nine nodes after {time.monotonic() - began:.0f} s\n{self.operate('status')}")
        for load in loads:
            load.finish()
        self.require_same(self.settle_lists(), lists)
        forwards_before = self.count_forwards(nine)
        # The first hundred have longer histories by now, so their lists would be more work.
        tokens = [self.login.mint(f"p{person}") for person in range(100, 200)]
        work = self.measure_work(nine, tokens)
        forwarded = (self.count_forwards(nine) - forwards_before) / (2 * EVENTS)
        rows = self.measure_rows(nine)
        total = sum(work) / sum(work_of_three)
        fullest = max(work) / max(work_of_three)
        print(f"  CPU ticks {work_of_three} and {work}: all {total:.2f}, fullest {fullest:.2f}")
        print(f"  rows {rows / rows_of_three:.2f}, forwarded {forwarded:.3f}", flush=True)
        self.assertTrue(0 < forwarded < 0.05, "only a user's first call lacks a hint")
        self.assertLessEqual(rows, 0.45 * rows_of_three)
        self.assertEqual(require(f"{EDGE}/v1/me/export", token=quiet)["events"], export)

        erased = self.login.mint("p0")
        receipt = erase_user(EDGE, erased)
        self.operate("compact")
        report = require(f"{EDGE}/v1/erasures/{receipt['id']}", token=erased)
        self.assertEqual((report["done"], len(report["members"])), (True, 9), report)

        lists, loads = self.settle_lists(), self.start_loads("shrinking")
        for number in range(3, 9):
            self.operate("remove", f"n{number}")
            self.net.burn(f"n{number}")
        self.wait_until_spread(3)
        for load in loads:
            load.finish()
        self.assertEqual(require(f"{EDGE}/v1/me/export", token=quiet)["events"], export)
        self.assertFalse(require(f"{EDGE}/v1/me/export", token=erased).get("events"))
        self.require_same(self.settle_lists(), lists)
