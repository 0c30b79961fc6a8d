"""A cluster of the released build gets this one node by node, goes back, and upgrades for good."""

import json
import math
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import tomllib
import unittest
from collections import Counter
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from unittest import mock

from harness import (
    PROGRAM,
    Load,
    Process,
    StaffRecords,
    call,
    erase_user,
    eventually,
    put_items,
    require,
    run_to_end,
    send_event,
    start_dev,
)

RELEASED = os.environ.get("RELEASED")
# The last log versions of those releases.
RELEASE_0_3 = 11
RELEASE_0_5 = 14
RELEASE_0_6 = 15
# The first log version with `new-keys`.
NEW_KEYS = 13
# The log version of this build.
NEWEST = 17
# The issuer of releases 0.1 and 0.2 grants all scopes. With this build, it must list them.
SCOPES_SETTING = 'scopes = ["recommend", "events", "person", "items:write", "cluster:admin"]\n'
# The seconds from the start of a step to its kill, for each node of `eu`.
KILL_DELAYS = (0.05, 0.3, 0.8)


@unittest.skipUnless(RELEASED, "needs the released build")
class Upgrade(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="bailiwick-upgrade-"))
        if not os.environ.get("BAILIWICK_TESTS_KEEP"):
            self.addCleanup(shutil.rmtree, self.folder)
        self.state, self.processes = self.folder / "state", {}
        self.addCleanup(lambda: [process.kill() for process in self.processes.values()])
        flags = ["--dir", self.state, "--data", "none", "--base-port", "8080"]
        start_dev(self.folder / "dev.log", *flags, launch=[RELEASED]).stop()
        self.files = {file.parent.name: file for file in sorted(self.state.glob("*/*/node.toml"))}
        self.nodes = list(self.files)
        # `dev` finalizes each upgrade by itself, and an operator's cluster does not.
        for file in self.files.values():
            file.write_text(file.read_text().replace("finalize_upgrades = true", ""))
        self.files |= {file.parent.name: file for file in self.state.glob("*/*/router.toml")}
        for name in self.files:
            self.start(name, RELEASED)
        self.wait_until_ready()
        # Release 0.1 has no operators, so its nodes tell no status.
        is_0_1 = subprocess.run([RELEASED, "help", "cluster"], capture_output=True).returncode != 0
        self.released_version = 1 if is_0_1 else max(self.log_versions())
        self.is_before_0_3 = self.released_version < RELEASE_0_3

    def config(self, name):
        return tomllib.loads(self.files[name].read_text())

    def adjust_scopes(self, name, program):
        """Takes the upgrade step for an issuer without `scopes`, or takes it back."""
        settings = self.files[name].read_text().replace(SCOPES_SETTING, "")
        if program == PROGRAM and "scopes" not in tomllib.loads(settings)["tokens"]:
            settings = settings.replace("[tokens]\n", f"[tokens]\n{SCOPES_SETTING}")
        self.files[name].write_text(settings)

    def start(self, name, program):
        self.adjust_scopes(name, program)
        command = [program, self.files[name].stem, "--config", self.files[name]]
        self.processes[name] = Process(command, self.folder / f"{name}.log")

    def wait_until_ready(self):
        for name, process in self.processes.items():
            config = self.config(name)
            admin = config.get("admin_listen") or config["listen"]["admin"]

            def look(admin=admin, process=process):
                assert process.child.poll() is None, process.log.read_text()[-1500:]
                return require(f"http://{admin}/readyz")

            eventually(look)

    def swap(self, names, program):
        for name in names:
            self.processes[name].stop()
            self.start(name, program)
            self.wait_until_ready()

    def upgrade(self, names):
        """Upgrades first the nodes that lead no users. They then take the lead from the others."""
        if not self.is_before_0_3:
            # That release hands its groups over when it stops.
            return self.swap(names, PROGRAM)
        names = list(names)
        while names:
            name = eventually(lambda: next((n for n in names if self.follows_only(n)), None))
            names.remove(name)
            self.swap([name], PROGRAM)

    def metrics(self, name):
        return call(f"http://{self.config(name)['listen']['admin']}/metrics")[1]

    def follows_only(self, name):
        """Other nodes lead all its users groups. During an election, it might still win one."""
        others = "".join(self.metrics(other) for other in self.nodes if other != name)
        leads = re.findall(r'(raft_leads{group="users-.*?"}) (\d)', self.metrics(name))
        return all(own == "0" and f"{metric} 1" in others for metric, own in leads)

    def token(self, subject, scope="recommend events person", *flags):
        words = ["dev", "token", "--dir", self.state, "--sub", subject, "--scope", scope, *flags]
        return subprocess.check_output([RELEASED, *words], text=True).split()[-1]

    def operate(self, domain, *words):
        node = next(name for name in self.nodes if name.startswith(domain))
        access = ["--dir", self.state / "pki", "--domain", domain]
        command = [
            PROGRAM,
            "cluster",
            *words,
            *access,
            "--node",
            self.config(node)["listen"]["edge"],
        ]
        return run_to_end(command)

    def read_groups(self):
        done = self.operate("eu", "status", "--json")
        self.assertTrue(done.stdout, done.stderr)
        return json.loads(done.stdout)["groups"]

    def log_versions(self):
        return {group["log_version"] for group in self.read_groups()}

    def check_no_domain_is_needed(self):
        """No domain has a majority of a shared group's voters."""
        shared = [group for group in self.read_groups() if "users" not in group["group"]]
        self.assertTrue(shared)
        for group in shared:
            voters = Counter(it["domain"] for it in group["members"] if it["role"] == "voter")
            self.assertLess(2 * max(voters.values()), voters.total(), group)
        return True

    def check_replicas(self):
        """Replicas at one position have the same rows."""
        digests = {}
        for name in self.nodes:
            text = self.metrics(name)
            for group, digest in re.findall(r'applied_digest{group="(.*?)"} (\S+)', text):
                digests.setdefault(group, set()).add(digest)
        assert len(digests) == 8 and all(len(all_) == 1 for all_ in digests.values()), digests
        return True

    def test_nothing_is_lost_and_the_released_build_can_return_until_the_end(self):
        edge = "http://127.0.0.1:8080"
        routers = [name for name in self.files if name not in self.nodes]
        put_items(edge, self.token("shop", "items:write"))
        european = [name for name in self.nodes if name.startswith("eu")]

        if not self.is_before_0_3:
            self.assertEqual(self.import_orders(RELEASED), (30, 0))

        load = Load(edge, self.token("alice"), "upgrade")
        self.upgrade(self.nodes)
        load.finish()
        self.swap(routers, PROGRAM)
        self.assertEqual(max(self.log_versions()), self.released_version)
        advice = "until `bailiwick cluster finalize-upgrade`"
        status = self.operate("eu", "status").stdout
        self.assertIn("Domain eu", status)
        self.assertIn(advice, status)

        # The issuer of release 0.3 may not grant the desk's scope.
        has_desk = self.released_version > RELEASE_0_3
        stores_desk = self.released_version >= RELEASE_0_5
        if has_desk:
            records = StaffRecords(edge, self.token("staff", StaffRecords.SCOPES))
            self.assertEqual(records.store_all(), [200, 200] if stores_desk else [503, 503])

        back = Load(edge, self.token("bob"), "rollback")
        self.swap(european, RELEASED)
        # The released build answers before it has caught up, so any number of late answers pass.
        back.finish(late_answers_max=math.inf)
        load.check_stored()
        eventually(self.check_replicas)

        again = Load(edge, self.token("carol"), "finalize")
        self.upgrade(european)
        for domain in ["eu", "us", "in"]:
            done = self.operate(domain, "finalize-upgrade")
            self.assertEqual(done.returncode, 0, done.stderr)
        eventually(lambda: self.log_versions() == {NEWEST})
        eventually(self.check_no_domain_is_needed)
        again.finish()
        if has_desk:
            if not stores_desk:
                eventually(lambda: records.store_all() == [200, 200])
            eventually(records.check_stored)
        if not self.is_before_0_3:
            self.assertEqual(self.import_orders(PROGRAM), (0, 30))
        self.assertTrue(load.check_stored() and back.check_stored())
        # Releases before 0.7 promised that a domain's tables never leave it.
        sharing = "off" if self.released_version <= RELEASE_0_6 else "on"
        learning = require(f"{edge}/v1/learning", token=self.token("operator", "cluster:admin"))
        self.assertEqual({flow["state"] for flow in learning["flows"]} - {"barred"}, {sharing})
        eventually(self.check_replicas)

    def test_a_cut_in_the_middle_of_the_upgrade_heals(self):
        edge = "http://127.0.0.1:8080"
        put_items(edge, self.token("shop", "items:write"))
        european = [name for name in self.nodes if name.startswith("eu")]
        abroad = [name for name in self.files if not name.startswith("eu")]
        load = Load(edge, self.token("alice"), "cut")
        self.swap(european[:2], PROGRAM)
        for name in abroad:
            self.processes[name].child.send_signal(signal.SIGSTOP)
        self.kill_and_start(european[2])
        if self.released_version < NEW_KEYS:
            eventually(lambda: "finalize-upgrade" in self.operate("eu", "new-keys").stderr)
        else:
            eventually(lambda: "no node of us answers" in self.operate("eu", "status").stdout)
        for name in abroad:
            self.processes[name].child.send_signal(signal.SIGCONT)
        self.wait_until_ready()
        self.swap(abroad, PROGRAM)
        for domain in ["eu", "us", "in"]:
            eventually(lambda: self.operate(domain, "finalize-upgrade").returncode == 0)  # noqa: B023
        eventually(lambda: self.log_versions() == {NEWEST})
        self.assertIn("receipt key 1", self.operate("eu", "new-keys").stdout)
        load.finish(late_answers_max=math.inf)
        eventually(self.check_replicas)

    def test_a_slice_a_link_and_an_open_erasure_outlast_the_upgrade(self):
        if self.released_version < RELEASE_0_5:
            self.skipTest("only the outbox of 0.5 keeps an erasure open")
        eu, us = "http://127.0.0.1:8080", "http://127.0.0.1:8081"
        names = ["visitor", "leaver", "account"]
        tokens = {name: self.token(name, "events person", "--home", "US-CA") for name in names}
        tokens["guest"] = self.token("guest", "events person", "--home", "US-CA", "--guest")
        like = {"id": "1", "item": "i1", "kind": "like"}
        for token in tokens.values():
            eventually(lambda: require(f"{us}/v1/me/consent", "PUT", {"consent": "granted"}, token))  # noqa: B023
            eventually(lambda: send_event(eu, token, like)["stored"] == "linked@eu")  # noqa: B023
        require(f"{us}/v1/me/merge", "POST", {"token": tokens["guest"]}, tokens["account"])

        def count_events(token):
            return len(require(f"{eu}/v1/me/export/local", token=token)["events"])

        # The erasure waits in the outbox of `us`, since `eu` is down.
        for name in self.nodes:
            if name.startswith("eu"):
                self.processes[name].stop()
        erase_user(us, tokens["leaver"])
        for process in self.processes.values():
            process.kill()
        for name in self.files:
            self.start(name, PROGRAM)
        self.wait_until_ready()
        for domain in ["eu", "us", "in"]:
            eventually(lambda: self.operate(domain, "finalize-upgrade").returncode == 0)  # noqa: B023
        eventually(lambda: self.log_versions() == {NEWEST})

        german = self.token("visitor", "events person", "--home", "DE")
        self.assertEqual(eventually(lambda: [count_events(german)]), [0])
        self.assertEqual(eventually(lambda: [count_events(tokens["visitor"])]), [1])
        eventually(lambda: count_events(tokens["leaver"]) == 0)
        self.assertEqual(len(require(f"{us}/v1/me/export", token=tokens["account"])["guests"]), 1)
        erase_user(us, tokens["account"])
        eventually(lambda: count_events(tokens["guest"]) + count_events(tokens["account"]) == 0)
        self.assertEqual(count_events(tokens["visitor"]), 1)
        eventually(self.check_replicas)

    def test_replicas_with_different_snapshots_stay_equal_after_midnight(self):
        if self.released_version < RELEASE_0_6:
            self.skipTest("the newest release stands for the earlier ones")
        edge = "http://127.0.0.1:8080"
        put_items(edge, self.token("shop", "items:write"))
        # One node drops its tombstones all the time, one jumps over them, and one reads them all.
        eager, lazy, _released = [name for name in self.nodes if name.startswith("eu")]
        settings = re.sub(r"(?m)^snapshot_every.*$", "", self.files[eager].read_text())
        self.files[eager].write_text(f"snapshot_every = 10\n{settings}")
        library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
        for day in (0, 1, 8):
            clock = {"LD_PRELOAD": str(library), "FAKETIME": f"+{day}d", "DONT_FAKE_MONOTONIC": "1"}
            with mock.patch.dict(os.environ, clock):
                for process in self.processes.values():
                    process.kill()
                for name in self.files:
                    self.start(name, PROGRAM if name in (eager, lazy) else RELEASED)
                self.wait_until_ready()
                token = self.token("shop", "import")
            at = datetime.now(UTC) + timedelta(days=day)
            view = {"age_band": "18+", "home": "DE", "kind": "view", "at": at.isoformat()}
            for part in range(30):
                lines = [
                    view | {"person": f"p{part}", "id": f"{day}-{n}", "item": f"i{n % 20}"}
                    for n in range(1000)
                ]
                body = "\n".join(map(json.dumps, lines)).encode()
                send = partial(require, f"{edge}/v1/import/events", "POST", body, token)
                answer = eventually(send)
                self.assertEqual(answer["counted"] + answer["duplicates"], len(lines), answer)
                self.assertEqual(eventually(send)["duplicates"], len(lines))
            eventually(self.check_replicas)
        snapshots = [
            {file.name for file in self.files[name].parent.glob("data/snapshots/users-*/*")}
            for name in (eager, lazy)
        ]
        self.assertNotEqual(*snapshots)

    def import_orders(self, program):
        """Imports 30 lines, and returns the numbers of linked and of repeated ones."""
        file = self.folder / "orders.csv"
        if not file.exists():
            at = int(time.time()) - 86_400
            lines = [
                f"{1001 + n // 3},c{n // 3},i{n % 20},purchase,{at},granted" for n in range(30)
            ]
            file.write_text("\n".join(["order,user,item,kind,time,consent", *lines]))
        flags = ["--router", "http://127.0.0.1:8080", "--token", self.token("shop", "import")]
        words = ["import", "events", file, "--home", "DE", "--age", "18+", "--json"]
        output = subprocess.check_output([program, *words, *flags], text=True)
        summary = json.loads(output.splitlines()[-1])
        return summary["linked"], summary["duplicates"]

    def kill_and_start(self, name):
        self.processes[name].kill()
        self.start(name, PROGRAM)

    def test_a_kill_at_each_step_loses_nothing_and_the_rows_are_converted(self):
        edge = "http://127.0.0.1:8080"
        put_items(edge, self.token("shop", "items:write"))
        tokens = [self.token(f"customer-{number}") for number in range(20)]
        for token in tokens:
            require(f"{edge}/v1/me/consent", "PUT", {"consent": "granted"}, token)
            events = [{"id": f"e{n}", "kind": "view", "item": f"i{n % 20}"} for n in range(200)]
            require(f"{edge}/v1/events", "POST", {"events": events}, token)

        def read_all():
            exports = [require(f"{edge}/v1/me/export", token=token) for token in tokens]
            return [(export["consent"]["consent"], export["events"]) for export in exports]

        before = eventually(lambda: len((found := read_all())[-1][1]) == 200 and found)
        european = [name for name in self.nodes if name.startswith("eu")]
        # The kills also hit the router of this load.
        load = Load(edge, self.token("alice"), "kills", is_router_stopped=True)
        for name in self.files:
            self.kill_and_start(name)
            if name in european:
                # The second kill comes while the node opens or rebuilds its state.
                if self.is_before_0_3:
                    eventually((self.files[name].parent / "data/state.former").exists)
                else:
                    time.sleep(KILL_DELAYS[european.index(name)])
                self.kill_and_start(name)
            self.wait_until_ready()
        for words in (["finalize-upgrade"], ["compact"]):
            for delay, name in zip(KILL_DELAYS, european, strict=True):
                (kill := threading.Timer(delay, self.kill_and_start, [name])).start()
                self.operate("eu", *words)
                kill.join()
                self.wait_until_ready()
            for domain in ["eu", "us", "in"]:
                eventually(lambda: self.operate(domain, *words).returncode == 0)  # noqa: B023
            eventually(lambda: self.log_versions() == {NEWEST})
        load.finish(late_answers_max=math.inf)
        self.assertEqual(read_all(), before)
        eventually(self.check_replicas)
        snapshots = self.files[european[0]].parent.glob("data/snapshots/users-*/*")
        self.assertLess(sum(file.stat().st_size for file in snapshots), 120 * (4000 + load.count))
