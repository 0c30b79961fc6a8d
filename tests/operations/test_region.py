"""The life of one region. Each story begins where the one before has ended."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import time
import unittest
import zlib
from pathlib import Path

from harness import (
    LATE_STATUSES,
    PROGRAM,
    Load,
    Login,
    Process,
    ask_list,
    call,
    check_report_after_repair,
    eventually,
    put_items,
    require,
    run_to_end,
)
from machines import OPERATOR_ADDRESS, MockServices, Network, shell

EDGE = "http://edge:8080"


def change_meta(meta, field):
    """Appends a field to the file that says whose a data directory is. The last value counts."""
    magic, body = meta.read_bytes()[:8], meta.read_bytes()[12:] + field
    meta.write_bytes(magic + zlib.crc32(body).to_bytes(4, "little") + body)


class Region(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp(prefix="bailiwick-region-"))
        if not os.environ.get("BAILIWICK_TESTS_KEEP"):
            cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.net, cls.login, cls.mocks = Network(cls.folder), Login(cls.folder), MockServices()
        cls.addClassCleanup(cls.net.close)
        cls.addClassCleanup(cls.mocks.server_close)
        cls.addClassCleanup(cls.mocks.shutdown)
        cls.lines = {}

    def operate(self, *words, fails=False, domain="eu"):
        done = run_to_end([PROGRAM, "cluster", *words, "--domain", domain], cwd=self.folder)
        if fails is not None:
            self.assertEqual(done.returncode, int(fails), done.stdout + done.stderr)
        return done.stdout + done.stderr if fails else done.stdout

    def nodes(self):
        domains = json.loads(self.operate("status", "--json", fails=None))["domains"]
        return {node["node"]: node for domain in domains for node in domain["nodes"]}

    def wait_until_well(self, count):
        def look():
            text = self.operate("status")
            wide = "5" if count >= 5 else "3"
            voters = re.findall(r"(?:catalog-0|control|users-eu-\d+) .*; voters (.)", text)
            assert f"is well: {count} of {count}" in text, text
            assert voters == [wide, wide] + ["3"] * 12, text
            return text

        return eventually(look)

    def add(self, host, *words, domain="eu", **env):
        region = f"{domain}-west"
        self.lines[host] = self.operate("invite", "--region", region, *words, domain=domain).strip()
        self.net.join(host, self.lines[host], **env)

    def refusal_of_join(self, host, line):
        if host not in self.net.names:
            self.net.plug(host)
        command = [*self.net.join_command(host, line), "--no-serve"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60)
        self.assertEqual(done.returncode, 1, done.stderr)
        shutil.rmtree(self.folder / host, ignore_errors=True)
        return done.stderr

    def load(self, name):
        return Load(EDGE, self.login.mint(name), name)

    def assert_told(self, host, name, words):
        """A problem stands in `status`, in `/readyz` and in the log."""
        eventually(lambda: words in call(f"http://{host}:7200/readyz")[1])
        eventually(lambda: words in self.net.processes[host].log.read_text())
        if name:
            self.assertRegex(self.operate("status", fails=True), rf"{name}(, \S+)*: .*{words}")

    def test_01_three_empty_machines_become_a_region(self):
        began = time.monotonic()
        self.operate("init", "--cluster", "shop", "--edge", EDGE, *self.login.init_options())
        self.assertIn("--host", self.operate("invite", "--region", "eu-west", fails=True))
        self.operate("invite", "--region", "eu-west", "--host", "mistyped")
        traces = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{OPERATOR_ADDRESS}:8200"}
        self.add("a", "--host", "a", "--first", BAILIWICK_LOG_FORMAT="json", **traces)
        self.add("b", **traces)
        self.add("c", **traces)
        self.add("edge", "--role", "router", "--location", "EU-DE", **traces)
        status = self.wait_until_well(3)
        eventually(lambda: put_items(EDGE, self.login.mint("shop", "items:write")))
        print(f"\n  a region in {time.monotonic() - began:.0f} s\n{status}", flush=True)
        self.assertIn("issuing key 1094 days left", status)
        root = (self.folder / "pki/eu/ca.key").read_bytes()
        for file in [*self.folder.glob("[abc]/etc/**/*"), *self.folder.glob("edge/etc/**/*")]:
            self.assertFalse(file.is_file() and file.read_bytes() == root, file)
        self.assertFalse((self.folder / "edge/etc/keys").exists())
        doctor = self.net.command("b", "doctor", "--config", self.folder / "b/etc/node.toml")
        self.assertNotIn("MEND", subprocess.check_output(doctor, text=True))
        for line in self.net.processes["a"].log.read_text().splitlines():
            self.assertIn("level", json.loads(line))

    def test_02_an_invitation_admits_one_machine(self):
        self.assertIn("another machine has used", self.refusal_of_join("x", self.lines["b"]))
        self.assertIn("cut off", self.refusal_of_join("x", self.lines["b"][:-9]))
        twin = self.operate("invite", "--region", "eu-west", "--name", "eu-west-2")
        self.assertIn("runs already", self.refusal_of_join("x", twin))
        first = self.operate("invite", "--region", "eu-west", "--host", "x", "--first", fails=True)
        self.assertIn("exists", first)
        brief = self.operate(
            "invite", "--region", "eu-west", "--name", "late", "--valid-minutes", 1
        )
        type(self).brief_line = brief, time.time() + 62

    def test_03_nodes_are_drained_stopped_and_moved_without_a_failed_answer(self):
        load = self.load("alice-the-shopper")
        self.operate("drain", "eu-west-1")
        self.assertNotIn("led by eu-west-1", self.operate("status"))
        slates = [ask_list(EDGE) for _ in range(30)]
        self.assertNotIn("eu-west-1", {slate["served_by"]["node"] for slate in slates})
        self.operate("drain", "eu-west-1", "--undo")
        for host in "bc":
            self.net.processes[host].stop()
            self.net.plug(host)
            self.net.join(host, self.lines[host])
            self.wait_until_well(3)
        load.finish()
        traces = eventually(lambda: b"serve" in (sent := b"".join(self.mocks.traces)) and sent)
        self.assertIn(b"recommend", traces)
        self.assertNotIn(b"alice", traces)

    def test_04_a_wiped_first_node_founds_no_second_cluster(self):
        self.net.processes["a"].kill()
        shutil.rmtree(self.folder / "a")
        self.net.join("a", self.lines["a"])
        self.wait_until_well(3)
        self.assertEqual(call("http://a:7200/metrics")[1].count("catalogue_items 20"), 1)
        check_report_after_repair(EDGE, self.folder)

    def test_05_a_node_burns_is_replaced_and_the_next_failure_is_survived(self):
        self.net.burn("a")
        eventually(lambda: "cluster replace eu-west-1" in self.operate("status", fails=True))
        eventually(lambda: "router_nodes_up 2" in call("http://edge:9080/metrics")[1])
        self.assert_told("b", "eu-west-2", "resolves to no address")
        load = self.load("bob")
        self.lines["d"] = self.operate("replace", "eu-west-1").strip()
        self.net.join("d", self.lines["d"])
        self.wait_until_well(3)
        load.finish()
        self.net.processes["b"].kill()
        self.load("carol").finish()
        self.net.join("b", self.lines["b"])
        self.wait_until_well(3)
        check_report_after_repair(EDGE, self.folder)

    def test_06_certificates_change_and_only_the_revoked_process_fails(self):
        router = ["--role", "router", "--location", "EU-DE", "--name", "stolen"]
        self.add("edge2", *router)
        stolen = "http://edge2:8080"
        eventually(lambda: ask_list(stolen))
        self.add("e", "--name", "spare")
        self.wait_until_well(4)
        load, before = self.load("dora"), self.nodes()["eu-west-3"]["certified_by"]
        self.operate("issuer", "eu-west-3")
        # One is that of the unused first line. `replace` has revoked that of the burned node.
        self.assertIn("revoked: 2", self.operate("revoke", "--former-issuers"))
        eventually(lambda: before not in {node["certified_by"] for node in self.nodes().values()})
        ask_list(stolen)
        began = time.monotonic()
        self.operate("revoke", "stolen")
        url = f"{stolen}/v1/recommendations"
        eventually(lambda: require(url, "POST", {}, status=503, late=(200, *LATE_STATUSES)), 10)
        print(f"\n  revoked in {time.monotonic() - began:.1f} s", flush=True)
        eventually(lambda: all("stolen" not in node["routers"] for node in self.nodes().values()))
        self.operate("revoke", "spare")
        eventually(lambda: not self.nodes()["spare"]["reachable"], seconds=15)
        self.operate("remove", "spare")
        self.assertIn("spare", require(f"{EDGE}/v1/me/export", token=load.token)["lost_logs"])
        leaked = self.operate("invite", "--region", "eu-west", "--name", "leaked")
        self.operate("revoke", "leaked")
        self.net.join("x", leaked.strip())
        eventually(lambda: "waiting for the cluster" in self.net.processes["x"].log.read_text())
        self.assertFalse((self.folder / "x/etc/keys").exists())
        self.net.burn("x")
        load.finish()
        for host in ["edge2", "e"]:
            self.net.burn(host)
        self.wait_until_well(3)

    def test_07_a_new_epoch_waits_for_all_and_vault_wraps_it(self):
        (key := self.folder / "pki/eu/keys/epoch-2.key").write_bytes(os.urandom(32))
        key.chmod(0o600)
        shutil.copy(key, self.folder / "b/etc/keys")
        self.assert_told("c", "eu-west-3", "this node lacks it")
        self.assertEqual({node["key_epoch"] for node in self.nodes().values()}, {1})

        # This node runs on the operator's machine, where the mock is on localhost.
        self.net.processes["d"].stop()
        (token := self.folder / "vault.token").write_text(MockServices.TOKEN + "\n")
        token.chmod(0o600)
        config = self.folder / "d/etc/node.toml"
        vault = f'[vault]\naddress = "http://localhost:8200"\nkey = "eu"\ntoken_file = "{token}"\n'
        config.write_text(f"{config.read_text()}\n{vault}")
        subprocess.run([PROGRAM, "pki", "wrap-keys", "--config", config], check=True)
        self.net.names["d"] = 1
        self.net.publish()
        self.net.processes["d"] = Process(
            [PROGRAM, "node", "--config", config], config.parent / "log"
        )
        eventually(lambda: self.nodes()["eu-west-1"]["ready"])
        self.assertIn("epoch 2", self.operate("new-epoch"))
        epochs = sorted(file.name for file in (self.folder / "d/etc/keys").glob("epoch-*"))
        self.assertEqual(epochs, ["epoch-1.vault", "epoch-2.vault"])
        self.load("erin").finish()
        token.write_text("wrong")
        doctor = subprocess.run([PROGRAM, "doctor", "--config", config], capture_output=True)
        self.assertIn(b"answers 403", doctor.stdout)
        token.write_text(MockServices.TOKEN)

    def test_08_wrong_settings_names_and_twins_are_told(self):
        self.net.processes["c"].stop()
        self.net.join("c", self.lines["c"], BAILIWICK_NODE_RANKING__FRESHNESS="0.5")
        self.net.publish("10.77.0.250 b\n")
        self.assert_told("c", "eu-west-3", "differ in ranking")
        self.assert_told("c", "eu-west-3", "give it only its own")
        self.net.publish()
        self.net.plug("twin")
        shutil.copytree(self.folder / "c/etc", self.folder / "twin/etc")
        config = self.folder / "twin/etc/node.toml"
        copied = config.read_text().replace("/c/", "/twin/").replace('"c:', '"twin:')
        config.write_text(copied.replace('"a:', '"d:'))
        self.lines["twin"] = self.lines["c"]
        self.net.join("twin", self.lines["twin"])
        self.assert_told("c", None, "has taken the name eu-west-3")
        self.net.burn("c")
        self.wait_until_well(3)

    def test_09_a_new_domain_joins_while_the_first_one_runs(self):
        load = self.load("fred")
        options = ["--edge", "http://edge3:8080", *self.login.init_options()]
        self.operate("init", "--cluster", "shop", *options, domain="us")
        self.operate("trust")
        self.add("u", "--host", "u", domain="us")
        self.add("edge3", "--role", "router", "--location", "US-CA", domain="us")
        self.wait_until_well(4)
        token = self.login.mint("gus", home="US-CA")
        slate = eventually(lambda: ask_list("http://edge3:8080", token))
        self.assertEqual(slate["decision"]["event_store"], "linked@us")
        self.assertEqual(len(slate["items"]), 20)
        load.finish()

    def test_10_a_quorum_burns_and_the_drill_brings_the_rest_back(self):
        (load := self.load("hana")).finish()
        self.assertIn(
            "answers", self.operate("recover", "--lost", "eu-west-2,eu-west-3", fails=True)
        )
        self.net.burn("b")
        self.net.burn("twin")
        eventually(lambda: "--lost eu-west-2,eu-west-3" in self.operate("status", fails=True))
        drill = ["recover", "--lost", "eu-west-2,eu-west-3"]
        plan = self.operate(*drill, fails=True)
        self.assertRegex(plan, "users-eu-0 goes on with eu/eu-west-1.*withdrawals of consent")
        eventually(lambda: self.operate(*drill, "--accept-loss"), seconds=20)
        eventually(load.check_stored)
        self.add("f", "--name", "fresh")
        self.add("g")
        self.wait_until_well(4)
        self.load("ida").finish()
        check_report_after_repair(EDGE, self.folder)

    def test_11_a_full_disk_is_told(self):
        data = self.folder / "h/data"
        data.mkdir(parents=True)
        shell(f"mount -t tmpfs -o size=64m none {data}")
        self.addCleanup(shell, f"umount --lazy {data}")
        self.add("h", "--name", "small")
        self.wait_until_well(5)
        (data / "filler").write_bytes(bytes(shutil.disk_usage(data).free - (8 << 20)))
        self.assert_told("h", "small", "make room now")

    def test_12_a_node_that_cannot_start_tells_why(self):
        def refuses(words, **env):
            self.net.join("f", self.lines["f"], BAILIWICK_EXPLAIN_FAILURE_SECONDS="60", **env)
            self.assert_told("f", "fresh", words)
            self.assertEqual(call("http://f:7200/readyz")[0], 503)
            self.assertIn('problems{topic="start"} 1', call("http://f:7200/metrics")[1])
            self.net.processes["f"].kill()

        self.net.processes["f"].stop()
        data, other = self.folder / "f/data", self.folder / "other"
        other.mkdir()
        shutil.copy(self.folder / "g/data/meta", other)
        refuses("name this node's own folder", BAILIWICK_NODE_DATA_DIR=str(other))
        change_meta(other / "meta", b"\x12\x04mall")
        refuses("belongs to cluster mall", BAILIWICK_NODE_DATA_DIR=str(other))
        change_meta(other / "meta", b"\x08\x63")
        refuses("install the newer release again", BAILIWICK_NODE_DATA_DIR=str(other))
        shell(f"mount --bind {data} {data}; mount -o remount,ro,bind {data}")
        self.addCleanup(shell, f"umount --lazy {data}")
        refuses("mount the disk for writing")

    def test_13_a_wrong_clock_is_told(self):
        library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
        clock = {"LD_PRELOAD": str(library), "FAKETIME": "+90", "DONT_FAKE_MONOTONIC": "1"}
        self.net.join("f", self.lines["f"], **clock)
        self.assert_told("f", "fresh", "set it by NTP")

    def test_14_an_invitation_ends(self):
        line, ended_at = self.brief_line
        eventually(lambda: time.time() > ended_at)
        self.assertIn("the invitation ended", self.refusal_of_join("x", line))
