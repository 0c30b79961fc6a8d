"""Nodes join a domain and leave it under load. A restore gives it more groups."""

import json
import os
import re
import shutil
import signal
import tempfile
import time
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness import (
    NEW_KEY_STATUSES,
    PROGRAM,
    Load,
    Login,
    ask_list,
    call,
    check_status,
    erase_user,
    eventually,
    mint_with_key,
    put_items,
    require,
    run_to_end,
    send_event,
)
from machines import Network, shell

EDGE = "http://edge:8080"
REGIONS = ["eu-west", "eu-north", "eu-south"]
PEOPLE = 6000
# A router keeps to one node until that one is busy.
CLIENTS = 48


def post_patiently(url, body, token):
    """That many clients may fill the machine. The router then sheds some, and they ask again."""
    for _ in range(100):
        status, text = call(url, "POST", body, token)
        if status != 429:
            break
        time.sleep(json.loads(text)["error"]["retry_after_ms"] / 1000)
    check_status(status, [200], f"{url}: {text}")
    return json.loads(text)


class GrowingDomain(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp(prefix="bailiwick-growth-"))
        if not os.environ.get("BAILIWICK_TESTS_KEEP"):
            cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.net, cls.login, cls.lines = Network(cls.folder), Login(cls.folder), {}
        cls.addClassCleanup(cls.net.close)

    def operate(self, *words, code=0):
        return self.run_program("cluster", *words, "--domain", "eu", code=code)

    def run_program(self, *words, code=0):
        done = run_to_end([PROGRAM, *words], cwd=self.folder)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout if code == 0 or "--json" in words else done.stdout + done.stderr

    def invite_node(self, number, *words):
        host, region = f"n{number}", REGIONS[number % 3]
        line = self.operate("invite", "--region", region, "--name", host, "--host", host, *words)
        self.lines[host] = line.strip()
        return host

    def add_node(self, number, *words):
        host = self.invite_node(number, *words)
        self.net.join(host, self.lines[host])

    def add_router(self, host="edge", region="eu-west"):
        words = ["--region", region, "--role", "router", "--location", "EU-DE"]
        self.lines[host] = self.operate("invite", *words).strip()
        self.net.join(host, self.lines[host])
        # A list would prove nothing. A router answers it before it has a lease.
        eventually(lambda: call(f"http://{host}:9080/readyz")[0] == 200)
        return f"http://{host}:8080"

    def list_groups(self, code=0):
        groups = json.loads(self.operate("status", "--json", code=code))["groups"]
        return [group for group in groups if group["group"].startswith("users")]

    def wait_until_spread(self, count, even=True, group_count=12):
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
            share = 3 * group_count // count if even else 6
            assert len(shares) == count and min(shares) >= share, held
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

    def list_items(self, token):
        """Returns the score of every item. Their order would hide small changes, and show ties."""
        slate = post_patiently(f"{EDGE}/v1/recommendations", {"limit": 20}, token)
        return {item["item"]: item.get("score", 0) for item in slate["items"]}

    def read_lists(self):
        """Returns the lists of some quiet users, and of a visitor."""
        tokens = [self.login.mint(f"p{person}") for person in range(PEOPLE - 24, PEOPLE)]
        with ThreadPoolExecutor(CLIENTS) as clients:
            return list(clients.map(self.list_items, [*tokens, None]))

    def settle_lists(self):
        """Returns these lists once they rest on all events so far."""
        self.operate("compact")

        def read_twice():
            lists = self.read_lists()
            time.sleep(3)
            self.require_same(self.read_lists(), lists)
            return lists

        lists = eventually(read_twice)
        self.assertGreater(len(set(map(tuple, lists))), 10, "the lists are not personal")
        return lists

    def require_same(self, lists, expected):
        for own, other in zip(lists, expected, strict=True):
            self.assertEqual(own.keys(), other.keys())
            self.assertLess(max(abs(own[item] - other[item]) for item in own), 1e-5, (own, other))

    def read_events(self):
        tokens = [self.login.mint(f"p{person}") for person in range(0, PEOPLE, 100)]
        return [require(f"{EDGE}/v1/me/export", token=token)["events"] for token in tokens]

    def count_forwards(self, nodes):
        pattern = r'calls_total{direction="out",lane="forwarded_call".*} (\d+)'
        pages = [call(f"http://{node}:7200/metrics")[1] for node in nodes]
        return sum(int(count) for page in pages for count in re.findall(pattern, page))

    def keep_router_to_n0(self, nodes, people):
        """Returns the token of each of these people with the holders of their group."""
        self.net.cut("edge", set(nodes) - {"n0"})
        self.net.processes["edge"].kill()
        self.net.join("edge", self.lines["edge"])
        groups = {it["group"]: {own["node"] for own in it["members"]} for it in self.list_groups()}
        body = {"events": [{"id": "first", "kind": "view", "item": "i1"}]}

        def find_holders(token):
            answer = require(f"{EDGE}/v1/events", "POST", body, token)
            return groups[answer["revision"].split(":")[0]]

        tokens = [self.login.mint(f"p{person}") for person in range(people)]
        return {token: eventually(partial(find_holders, token)) for token in tokens}

    def start_three_nodes(self, group_count=12, has_backup=False):
        scopes = "recommend,events,person,items:write,import"
        options = [*self.login.init_options(scopes), "--groups", group_count]
        self.operate("init", "--cluster", "shop", *options)
        with (self.folder / "pki/eu/settings.toml").open("a") as settings:
            # The stories compare scores. A first model would change them, at a time of its own.
            settings.write("[learning]\nevery_hours = 0\n")
            if has_backup:
                settings.write(f'[storage]\nbackup = "{self.folder}/backup"\n')
        self.add_node(0, "--first")
        for number in (1, 2):
            self.add_node(number)
        self.add_router()
        three = self.wait_until_spread(3, group_count=group_count)
        self.import_people()
        # The items come last. Otherwise the blends would be learned from some part of the import.
        put_items(EDGE, self.login.mint("shop", "items:write"))
        return three


class Forwarding(GrowingDomain):
    def recommend(self, token):
        slate = ask_list(EDGE, token)
        return slate["served_by"]["node"], slate["decision"]["variant"]

    def can_list_without_forwards(self, nodes, tokens):
        before = self.count_forwards(nodes)
        for token in tokens:
            self.recommend(token)
        return self.count_forwards(nodes) == before

    def lose_event_at_n3(self, token):
        """Freezes n3 until an event has gone there, and then into the buffer. Returns its id.

        After any slow answer of n3, n0 goes to another holder for a while.
        """

        def freeze_and_send():
            self.net.processes["n3"].child.send_signal(signal.SIGCONT)
            eventually(lambda: self.recommend(token)[0] == "n3")
            self.net.processes["n3"].child.send_signal(signal.SIGSTOP)
            event = {"id": str(time.time_ns()), "kind": "view", "item": "i2"}
            return send_event(EDGE, token, event)["stored"] == "buffer@eu" and event["id"]

        return eventually(freeze_and_send)

    def wake_n3(self):
        """It finds the call that it has missed."""
        self.net.processes["n3"].child.send_signal(signal.SIGCONT)
        eventually(lambda: self.operate("compact"))

    def test_a_holder_answers_for_a_node_without_the_group_and_may_die_meanwhile(self):
        self.start_three_nodes()
        for number in range(3, 6):
            self.add_node(number)
        nodes = self.wait_until_spread(6)
        tokens = [self.login.mint(f"p{person}") for person in range(24)]
        # The first answers bring the hints. After the cut, these name unreachable nodes.
        eventually(lambda: self.can_list_without_forwards(nodes, tokens))
        holders = self.keep_router_to_n0(nodes, 24)
        token = next(token for token, own in holders.items() if "n0" not in own)
        # The holder in the region of n0.
        eventually(lambda: self.recommend(token) == ("n3", "profile_std"))

        for consent, variant in [("refused", "contextual"), ("granted", "profile_std")] * 5:
            require(f"{EDGE}/v1/me/consent", "PUT", {"consent": consent}, token)
            self.assertEqual(self.recommend(token)[1], variant)

        event = self.lose_event_at_n3(token)
        eventually(lambda: self.recommend(token)[1] == "profile_std")
        self.assertNotEqual(self.recommend(token)[0], "n3")
        self.wake_n3()
        events = require(f"{EDGE}/v1/me/export", token=token)["events"]
        self.assertEqual([own["id"] for own in events].count(event), 1)

        self.lose_event_at_n3(token)
        eventually(lambda: erase_user(EDGE, token))
        require(f"{EDGE}/v1/me/consent", "PUT", {"consent": "granted"}, token)
        self.wake_n3()
        self.assertFalse(require(f"{EDGE}/v1/me/export", token=token).get("events"))


class Batches(GrowingDomain):
    def send_batch(self, key, event):
        """Sends the event for 200 users. Returns how many entries got each kind of answer."""
        request = {"events": [{"id": event, "kind": "view", "item": "i1"}]}
        entry = {"home": "EU-DE", "age_band": "18+", "request": request}
        body = {"requests": [entry | {"user": f"p{person}"} for person in range(200)]}
        answers = require(f"{EDGE}/v1/events/batch", "POST", body, key)["answers"]
        self.assertEqual([answer for answer in answers if answer.get("error")], [])
        return Counter((answer["stored"], answer["duplicates"]) for answer in answers)

    def test_a_shard_without_a_quorum_buffers_its_entries_and_holds_up_no_other(self):
        self.start_three_nodes()
        for number in range(3, 6):
            self.add_node(number)
        self.wait_until_spread(6)
        key = self.run_program("key", "create", "queue", "--quota", "100000").split()[-1]
        eventually(lambda: mint_with_key(EDGE, key, "kim", late=NEW_KEY_STATUSES))
        shards = [{it["node"] for it in group["members"]} for group in self.list_groups()]
        lost = sorted(next(shard for shard in shards if "n0" not in shard))[1:]
        for host in lost:
            self.net.processes[host].kill()

        # A shard that has lost only its leader buffers too, until it has elected another.
        def send_new_event():
            event = str(time.time_ns())
            answers = self.send_batch(key, event)
            return answers.keys() == {("linked@eu", 0), ("buffer@eu", 0)} and event

        event = eventually(send_new_event)
        self.assertIn(("buffer@eu", 0), self.send_batch(key, event))

        for host in lost:
            self.net.join(host, self.lines[host])
        eventually(lambda: not list(self.folder.glob("n?/data/buffer/*")))
        for person in range(0, 200, 5):
            token = self.login.mint(f"p{person}")
            export = eventually(partial(require, f"{EDGE}/v1/me/export", token=token))
            self.assertEqual([own["id"] for own in export["events"]].count(event), 1)
        eventually(lambda: self.send_batch(key, event) == {("linked@eu", 1): 200})


class Division(GrowingDomain):
    def erase(self, person):
        token = self.login.mint(f"p{person}")
        return erase_user(EDGE, token)["id"], token

    def list_pending_stores(self, erasure, token):
        members = require(f"{EDGE}/v1/erasures/{erasure}", token=token)["members"]
        return {store["store"] for it in members for store in it["stores"] if store.get("pending")}

    def restore_beside(self, *words, code=0, data="beside"):
        config = self.folder / f"{data}.toml"
        if not config.exists():
            config.write_text(self.config.replace("n0/data", data))
        return self.run_program("restore", "--config", config, *words, code=code)

    def test_two_groups_spread_over_six_nodes_and_a_restore_makes_twelve(self):
        self.start_three_nodes(group_count=2, has_backup=True)
        self.run_program("backup", "now")
        erasures = [self.erase(person) for person in range(1, 9)]
        for number in range(3, 6):
            self.add_node(number)
        self.wait_until_spread(6, group_count=2)
        events, lists = self.read_events(), self.settle_lists()
        self.run_program("backup", "now")
        for process in self.net.processes.values():
            process.kill()

        type(self).config = (self.folder / "n0/etc/node.toml").read_text()
        self.assertIn("a multiple of 2", self.restore_beside("--groups", 5, code=1))
        self.assertIn("split into 2 shards", self.restore_beside("--groups", 4))
        self.assertIn("users_groups = 4\n", (self.folder / "beside.toml").read_text())
        (self.folder / "beside.toml").write_text(self.config.replace("n0/data", "beside"))
        refusal = self.run_program("node", "--config", self.folder / "beside.toml", code=1)
        self.assertIn("users_groups is 2, and the data has 4", refusal)

        for host in list(self.net.processes):
            self.net.burn(host)
        self.add_node(0, "--restore", "--groups", 12)
        for number in range(1, 6):
            self.add_node(number)
        self.add_router()
        self.wait_until_spread(6)
        self.assertEqual(eventually(self.read_events), events)
        self.require_same(self.settle_lists(), lists)
        Load(EDGE, self.login.mint("anna"), "anna").finish()

        # The backups of the two former groups still have these users, whichever group has them now.
        erasures += [self.erase(person) for person in range(9, 17)]
        self.operate("compact")
        self.run_program("backup", "now")
        for erasure, token in erasures:
            self.assertFalse(require(f"{EDGE}/v1/me/export", token=token).get("events"))
            self.assertEqual(self.list_pending_stores(erasure, token), {"backups"})
        self.assertIn("is whole", self.run_program("backup", "verify"))

        type(self).config = (self.folder / "n0/etc/node.toml").read_text()
        self.assertIn("users-eu-11 is restored", self.restore_beside(data="twelve"))
        shutil.rmtree(self.folder / "backup/eu/users-eu-11")
        refusal = self.restore_beside(code=1, data="eleven")
        self.assertIn("users-eu-11/manifest in the backup is missing", refusal)


class TroubledMoves(GrowingDomain):
    """Each story begins where the one before has ended."""

    def count_groups(self, node):
        return len(list((self.folder / node).glob("data/snapshots/users-*/*")))

    def freeze_while_receiving(self, number):
        """Adds a node on a slow link, and freezes it between its first group and its last."""
        host = self.invite_node(number)
        self.net.plug(host, round_trip=0.05)
        self.net.join(host, self.lines[host])
        eventually(lambda: self.count_groups(host))
        self.net.processes[host].child.send_signal(signal.SIGSTOP)
        self.assertLess(self.count_groups(host), 6)
        return self.net.processes[host]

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
        self.freeze_while_receiving(3).kill()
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
        process = self.freeze_while_receiving(4)
        shell(f"cat /dev/zero >{data}/filler 2>/dev/null || true")
        process.child.send_signal(signal.SIGCONT)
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
            held = self.list_groups(code=1)
            return all(member["node"] != "n1" for group in held for member in group["members"])

        eventually(has_given_all_away, 180)
        token = self.login.mint("p1")
        receipt = erase_user(EDGE, token)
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

    def test_05_two_nodes_join_at_once_and_each_receives_one_group_at_a_time(self):
        hosts, shown = [self.invite_node(number) for number in (7, 8)], set()
        for host in hosts:
            self.net.plug(host, round_trip=0.05)
        for host in hosts:
            self.net.join(host, self.lines[host])

        def have_all_arrived():
            command = [PROGRAM, "cluster", "status", "--domain", "eu"]
            text = run_to_end(command, cwd=self.folder).stdout
            waiting = re.findall(r"(n[78]) \(waits for the snapshot\)", text)
            if len(waiting) > len(set(waiting)):
                raise RuntimeError(text)
            shown.update(waiting, re.findall(r"(n[78]) \(learner, at entry \d+ of", text))
            voters = re.findall(r"learners 0, lag \d+; on (.*)", text)
            return all(sum(host in own for own in voters) == 6 for host in hosts)

        eventually(have_all_arrived, 180)
        self.assertEqual(shown, set(hosts), "status shows no progress")
        self.wait_until_spread(5, even=False)
        for host in hosts:
            self.operate("remove", host)
            self.net.burn(host)
        self.wait_until_spread(3)

    def test_06_without_the_third_last_node_two_keep_every_row(self):
        self.operate("remove", "n2")
        self.net.burn("n2")
        for group in self.list_groups():
            self.assertEqual([member["role"] for member in group["members"]], ["voter"] * 2, group)
