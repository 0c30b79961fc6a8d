"""A domain grows from three nodes to nine and shrinks back, while users act."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from harness import PROGRAM, Load, Login, call, eventually, put_items, require
from machines import Network, shell

EDGE = "http://edge:8080"
REGIONS = ["eu-west", "eu-north", "eu-south"]
PEOPLE = 6000


class GrowingDomain(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp(prefix="bailiwick-growth-"))
        if not os.environ.get("BAILIWICK_TESTS_KEEP"):
            cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.net, cls.login, cls.lines = Network(cls.folder), Login(cls.folder), {}
        cls.addClassCleanup(cls.net.close)

    def operate(self, *words, code=0):
        command = [PROGRAM, "cluster", *map(str, words), "--domain", "eu"]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout

    def add_node(self, number, *words):
        host, region = f"n{number}", REGIONS[number % 3]
        line = self.operate("invite", "--region", region, "--name", host, "--host", host, *words)
        self.lines[host] = line.strip()
        self.net.join(host, self.lines[host])

    def wait_until_spread(self, count, even=True):
        """Waits until each node holds its share, and no file of another group.

        With regions of unequal size, the shares are not even.
        """

        def look():
            status = json.loads(self.operate("status", "--json"))
            groups = [group for group in status["groups"] if group["group"].startswith("users")]
            held = {node["node"]: set() for node in status["domains"][0]["nodes"]}
            for group in groups:
                assert [member["role"] for member in group["members"]] == ["voter"] * 3, group
                for member in group["members"]:
                    held[member["node"]].add(group["group"])
            shares = [len(own) for own in held.values()]
            assert len(shares) == count and min(shares) >= (36 // count if even else 6), held
            for node, own in held.items():
                folders = (self.folder / node / "data/snapshots").glob("users-*")
                assert {folder.name for folder in folders} == own, node
            leaders = [group["leader"] for group in groups]
            assert max(map(leaders.count, leaders)) <= max(2, 12 // count + (not even)), leaders
            return list(held)

        return eventually(look, 180)

    def import_people(self):
        rows = [
            {"person": f"p{person}", "id": f"e{n}", "kind": "view", "consent": "granted"}
            | {"item": f"i{(person + n * n) % 20}", "age_band": "18+"}
            for person in range(PEOPLE)
            for n in range(5)
        ]
        token = self.login.mint("shop", "import")
        for first in range(0, len(rows), 500):
            body = "\n".join(map(json.dumps, rows[first : first + 500])).encode()
            report = require(f"{EDGE}/v1/import/events", "POST", body, token)
            self.assertEqual(report.get("linked"), 500, report)

    def measure_rows(self, nodes):
        """Returns the bytes of users' rows on the fullest node."""
        self.operate("compact")
        files = [(self.folder / node).glob("data/snapshots/users-*/*") for node in nodes]
        return max(sum(file.stat().st_size for file in own) for own in files)

    def measure_work(self, nodes, tokens):
        """Returns the CPU ticks of the busiest node, while users send events."""

        def read_ticks(node):
            stat = Path(f"/proc/{self.net.processes[node].child.pid}/stat").read_text()
            return sum(map(int, stat.rsplit(")", 1)[1].split()[11:13]))

        before = [read_ticks(node) for node in nodes]
        for n in range(1200):
            body = {"events": [{"id": f"w{len(nodes)}-{n}", "kind": "view", "item": "i1"}]}
            require(f"{EDGE}/v1/events", "POST", body, tokens[n % len(tokens)])
        return max(read_ticks(node) - ticks for node, ticks in zip(nodes, before, strict=True))

    def list_items(self, token):
        slate = require(f"{EDGE}/v1/recommendations", "POST", {"limit": 5}, token)
        return [item["item"] for item in slate["items"]]

    def start_three_nodes(self):
        scopes = "recommend,events,person,items:write,import"
        self.operate("init", "--cluster", "shop", *self.login.init_options()[:-1], scopes)
        self.add_node(0, "--first")
        for number in (1, 2):
            self.add_node(number)
        words = ["--region", "eu-west", "--role", "router", "--location", "EU-DE"]
        self.net.join("edge", self.operate("invite", *words).strip())
        three = self.wait_until_spread(3)
        eventually(lambda: put_items(EDGE, self.login.mint("shop", "items:write")) or True)
        self.import_people()
        return three


class Growth(GrowingDomain):
    def test_nine_nodes_each_hold_a_third_and_nothing_is_lost_on_the_way(self):
        three = self.start_three_nodes()
        tokens = [self.login.mint(f"p{person}") for person in range(100)]
        work_of_three, rows_of_three = self.measure_work(three, tokens), self.measure_rows(three)
        quiet = self.login.mint(f"p{PEOPLE - 1}")
        export = require(f"{EDGE}/v1/me/export", token=quiet)["events"]

        names = ["anna", "bert", "cleo"]
        loads, began = [Load(EDGE, self.login.mint(name), name) for name in names], time.monotonic()
        for number in range(3, 9):
            self.add_node(number)
        nine = self.wait_until_spread(9)
        print(f"\n  nine nodes after {time.monotonic() - began:.0f} s\n{self.operate('status')}")
        for load in loads:
            load.finish()
        work, rows = self.measure_work(nine, tokens), self.measure_rows(nine)
        print(f"  rows {rows / rows_of_three:.2f}, work {work / work_of_three:.2f}", flush=True)
        self.assertLessEqual(rows, 0.45 * rows_of_three)
        self.assertEqual(require(f"{EDGE}/v1/me/export", token=quiet)["events"], export)
        self.assertEqual(len(self.list_items(quiet)), 5)

        erased = self.login.mint("p0")
        receipt = json.loads(call(f"{EDGE}/v1/me", "DELETE", token=erased)[1])
        self.operate("compact")
        report = require(f"{EDGE}/v1/erasures/{receipt['id']}", token=erased)
        self.assertEqual((report["done"], len(report["members"])), (True, 9), report)

        loads = [Load(EDGE, self.login.mint(f"{name}2"), f"{name}2") for name in names]
        for number in range(3, 9):
            self.operate("remove", f"n{number}")
            self.net.burn(f"n{number}")
        self.wait_until_spread(3)
        for load in loads:
            load.finish()
        self.assertEqual(require(f"{EDGE}/v1/me/export", token=quiet)["events"], export)
        self.assertFalse(require(f"{EDGE}/v1/me/export", token=erased).get("events"))


class TroubledMoves(GrowingDomain):
    """Each story begins where the one before has ended."""

    def read_events(self):
        tokens = [self.login.mint(f"p{person}") for person in range(0, PEOPLE, 100)]
        return [require(f"{EDGE}/v1/me/export", token=token)["events"] for token in tokens]

    def count_groups(self, node):
        return len(list((self.folder / node).glob("data/snapshots/users-*/*")))

    def setUp(self):
        if not self.lines:
            self.start_three_nodes()
            self.operate("compact")
            type(self).events = self.read_events()
        self.load = Load(EDGE, self.login.mint(self.id()[-20:]), "user")

    def tearDown(self):
        self.load.finish()
        self.assertEqual(eventually(self.read_events), self.events)

    def test_01_a_node_dies_while_it_receives_groups(self):
        self.add_node(3)
        eventually(lambda: self.count_groups("n3"))
        self.net.processes["n3"].kill()
        self.assertLess(self.count_groups("n3"), 6)
        eventually(lambda: "n3" in self.operate("status", code=1))
        self.net.join("n3", self.lines["n3"])
        self.wait_until_spread(4, even=False)

    def test_02_a_removed_node_that_comes_back_gets_no_group(self):
        self.operate("remove", "n3")
        self.net.processes["n3"].kill()
        self.net.join("n3", self.lines["n3"])
        eventually(lambda: call("http://n3:7200/readyz")[0] == 503)
        eventually(lambda: "removed" in call("http://n3:7200/readyz")[1])
        self.assertNotIn("n3", self.wait_until_spread(3))
        self.net.burn("n3")

    def test_03_a_receiver_with_a_full_disk_gets_its_groups_once_it_has_room(self):
        data = self.folder / "n4/data"
        data.mkdir(parents=True)
        shell(f"mount -t tmpfs -o size=256m none {data}")
        self.addCleanup(shell, f"umount --lazy {data}")
        self.add_node(4)
        eventually(lambda: self.count_groups("n4"))
        shell(f"cat /dev/zero >{data}/filler 2>/dev/null || true")
        self.assertLess(self.count_groups("n4"), 6)
        process = self.net.processes["n4"]
        eventually(lambda: re.search("No space left|make room now", process.log.read_text()))
        process.kill()
        (data / "filler").unlink()
        self.net.join("n4", self.lines["n4"])
        self.wait_until_spread(4, even=False)
        self.operate("remove", "n4")
        self.net.processes.pop("n4").kill()
        self.wait_until_spread(3)

    def test_04_an_erasure_waits_for_a_node_that_has_lost_its_groups_while_it_was_away(self):
        self.add_node(6)
        eventually(lambda: self.count_groups("n6"))
        self.net.processes["n1"].stop()
        self.operate("drain", "n1")

        def has_given_all_away():
            groups = json.loads(self.operate("status", "--json", code=1))["groups"]
            held = [group for group in groups if group["group"].startswith("users")]
            return all(member["node"] != "n1" for group in held for member in group["members"])

        eventually(has_given_all_away, 180)
        token = self.login.mint("p1")
        receipt = json.loads(call(f"{EDGE}/v1/me", "DELETE", token=token)[1])
        url = f"{EDGE}/v1/erasures/{receipt['id']}"
        self.operate("compact", code=1)

        def list_unclean():
            members = require(url, token=token)["members"]
            return {
                it["node"] for it in members if any(store.get("pending") for store in it["stores"])
            }

        eventually(lambda: list_unclean() == {"n1"})
        self.assertTrue(self.count_groups("n1") and not require(url, token=token)["done"])
        self.net.join("n1", self.lines["n1"])
        eventually(lambda: self.operate("compact") and require(url, token=token)["done"])
        self.assertEqual(self.count_groups("n1"), 0)
        self.operate("drain", "n1", "--undo")
        self.operate("remove", "n6")
        self.net.burn("n6")
        self.wait_until_spread(3)

    def test_05_without_the_third_last_node_two_keep_every_row(self):
        self.operate("remove", "n2")
        self.net.burn("n2")
        groups = json.loads(self.operate("status", "--json"))["groups"]
        for group in (group for group in groups if group["group"].startswith("users")):
            self.assertEqual([member["role"] for member in group["members"]], ["voter"] * 2, group)
