"""Domains are lost, and come back from a bucket or a folder."""

import json
import os
import re
import shutil
import subprocess
import time
import unittest
from datetime import UTC, datetime

from harness import (
    Load,
    Process,
    StaffRecords,
    ask_list,
    call,
    check_report_after_repair,
    erase_user,
    eventually,
    put_items,
    require,
    start_dev,
)
from machines import OPERATOR_ADDRESS, shell
from test_traps import EU, GRANT, OperatedCluster

BUCKET_KEYS = {"accessKey": "shop", "secretKey": "not-a-real-secret"}
BUCKET_ACCESS = {
    "AWS_ACCESS_KEY_ID": BUCKET_KEYS["accessKey"],
    "AWS_SECRET_ACCESS_KEY": BUCKET_KEYS["secretKey"],
    "AWS_REGION": "eu-west-1",
    "AWS_ENDPOINT": f"http://{OPERATOR_ADDRESS}:8333",
}


def send(edge, token, event, kind="like", item="i1"):
    require(
        f"{edge}/v1/events", "POST", {"events": [{"id": event, "kind": kind, "item": item}]}, token
    )


def export(edge, token):
    return eventually(lambda: require(f"{edge}/v1/me/export", token=token))


class Wishes:
    """Three people who consent at first. Then one is erased, one withdraws and one blocks."""

    def __init__(self, edge, mint):
        self.tokens = [mint(name) for name in ("erased", "withdraws", "blocks")]
        for token in self.tokens:
            eventually(lambda token=token: require(f"{edge}/v1/me/consent", "PUT", GRANT, token))
            send(edge, token, "first")

    def say(self, edge):
        erase_user(edge, self.tokens[0])
        require(f"{edge}/v1/me/consent", "PUT", {"consent": "withdrawn"}, self.tokens[1])
        send(edge, self.tokens[2], "second", "block", "i2")

    def check(self, edge):
        erased, withdraws, blocks = (export(edge, token) for token in self.tokens)
        assert (erased["events"], erased["consent"]["consent"]) == ([], "none"), erased
        assert withdraws["consent"]["consent"] == "withdrawn", withdraws
        assert blocks["blocked"] == ["i2"] and blocks["events"][0]["id"] == "first", blocks


class Bucket(OperatedCluster):
    def start_bucket(self):
        actions = ["Admin", "Read", "Write", "List"]
        identity = {"name": "shop", "credentials": [BUCKET_KEYS], "actions": actions}
        (access := self.folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
        (data := self.folder / "weed").mkdir()
        flags = [f"-dir={data}", f"-ip={OPERATOR_ADDRESS}", "-s3", f"-s3.config={access}"]
        flags += ["-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=32"]
        self.net.processes["weed"] = Process(["weed", "server", *flags], self.folder / "weed.log")
        eventually(lambda: call(BUCKET_ACCESS["AWS_ENDPOINT"])[0] == 403)
        create = ["weed", "shell", f"-master={OPERATOR_ADDRESS}:9333"]
        subprocess.run(create, input=b"s3.bucket.create -name backups\n", check=True, timeout=60)

    def start_region(self, hosts, *first):
        self.net.join(
            hosts[0], self.invite(hosts[0], "eu", "--host", hosts[0], *first), **BUCKET_ACCESS
        )
        for host in hosts[1:]:
            self.net.join(host, self.invite(host, "eu"), **BUCKET_ACCESS)
        self.net.join("edge", self.invite("edge", "eu", "--role", "router", "--location", "EU-DE"))
        return self.wait_for_status("is well: 3 of 3")

    def backup_age(self):
        return int(re.search(r"backup is (\d+) s old", self.wait_for_status("last good backup"))[1])

    def test_the_bucket_is_cut_off_returns_and_then_all_nodes_burn(self):
        if not shutil.which("weed"):
            print("SKIP bucket: needs seaweedfs or micromamba")
            raise unittest.SkipTest("needs seaweedfs")
        self.start_bucket()
        self.run_program(
            "cluster", "init", "--cluster", "shop", "--domain", "eu", *self.login.init_options()
        )
        with (self.folder / "pki/eu/settings.toml").open("a") as settings:
            settings.write('[storage]\nbackup = "s3://backups/shop"\n')
        self.start_region("abc")
        eventually(lambda: put_items(EU, self.login.mint("shop", "items:write")))
        wishes, load = (Wishes(EU, self.login.mint), Load(EU, self.login.mint("anna"), "anna"))
        self.run_program("backup", "now")
        verify = ["backup", "verify", "--config", self.config("a")]
        refused = self.run_program(
            *verify, code=1, **BUCKET_ACCESS | {"AWS_SECRET_ACCESS_KEY": "wrong"}
        )
        self.assertIn("the backup location refuses", refused)
        self.assertIn(
            "answers",
            self.run_program(
                "cluster", "invite", "--region", "eu-west", "--restore", "--host", "x", code=1
            ),
        )

        # The cut comes once a few objects of the next chains have passed.
        shell("""
            nft add table inet cut
            nft add chain inet cut in '{ type filter hook input priority 0; }'
            nft add rule inet cut in tcp dport 8333 quota over 30 kbytes drop
        """)
        returns_at = time.monotonic() + 120
        self.assertIn("refuses", self.run_program("backup", "now", code=1))
        wishes.say(EU)
        time.sleep(max(0, returns_at - time.monotonic()))
        self.assertRegex(call("http://a:7200/metrics")[1], r"backup_age_seconds \d{3}")
        shell("nft delete table inet cut")
        time.sleep(240)
        a_minute_before = set(load.acknowledged)
        time.sleep(60)
        self.assertLess(self.backup_age(), 60)
        load.finish()
        for host in ("a", "b", "c", "edge"):
            self.net.burn(host)

        began = time.monotonic()
        self.start_region("xyz", "--restore")
        stored = {event["id"] for event in export(EU, load.token)["events"]}
        lost = len(load.acknowledged - stored)
        seconds = time.monotonic() - began
        print(f"  back in {seconds:.0f} s; {lost} of {len(load.acknowledged)} events lost")
        self.assertLessEqual(a_minute_before, stored)
        wishes.check(EU)
        Load(EU, self.login.mint("bert"), "bert").finish()
        self.run_program("backup", "now")
        self.assertIn("is whole", self.run_program("backup", "verify"))

        # The line that restored the domain does not do so a second time.
        self.net.processes["x"].kill()
        shutil.rmtree(self.folder / "x/data")
        self.net.join("x", self.lines["x"], **BUCKET_ACCESS)
        eventually(lambda: "nothing is restored" in self.net.processes["x"].log.read_text())
        self.wait_for_status("is well: 3 of 3")
        wishes.check(EU)


class Folder(OperatedCluster):
    EDGE = "http://127.0.0.1:8080"

    def start_dev(self, *words):
        flags = ["--dir", self.folder / ".bailiwick", "--data", "none", "--base-port", "8080"]
        self.net.processes["dev"] = start_dev(self.folder / "dev.log", *flags, *words)

    def mint(self, subject, scope="recommend events person"):
        return self.run_program("dev", "token", "--sub", subject, "--scope", scope).split()[-1]

    def restore(self, *words, code=0, **env):
        """Restores a node of `eu` beside the cluster."""
        data = self.folder / "beside"
        shutil.rmtree(data, ignore_errors=True)
        config = next(self.folder.glob(".bailiwick/*/eu-*/node.toml"))
        env = {"BAILIWICK_NODE_DATA_DIR": str(data)} | env
        text = self.run_program("restore", "--config", config, *words, code=code, **env)
        self.assertEqual((data / "meta").exists(), code == 0, text)
        return text

    def test_1_dev_comes_back_from_its_folder(self):
        backup = self.folder / "backup"
        self.start_dev("--backup", backup)
        put_items(self.EDGE, self.mint("shop", "items:write"))
        type(self).wishes = Wishes(self.EDGE, self.mint)
        records = StaffRecords(self.EDGE, self.mint("staff", StaffRecords.SCOPES))
        self.assertEqual(records.store_all(), [200, 200])
        self.run_program("backup", "now")
        self.run_program("cluster", "new-epoch", "--domain", "eu")
        self.run_program("cluster", "new-keys", "--domain", "eu")
        for name in ("epoch-2.key", "receipt-1.key"):
            eventually((backup / "keys/pki/eu/keys" / name).exists)
        self.assertIn("last good backup", self.run_program("status"))
        self.wishes.say(self.EDGE)
        self.net.processes.pop("dev").stop()
        self.assertIn("overwrites nothing", self.run_program("dev", "--restore", backup, code=1))
        shutil.rmtree(self.folder / ".bailiwick")
        self.start_dev("--restore", backup, "--backup", backup)
        self.wishes.check(self.EDGE)
        eventually(records.check_stored)
        self.assertTrue(export(self.EDGE, self.wishes.tokens[2])["decisions"])
        Load(self.EDGE, self.mint("anna"), "anna").finish()
        self.run_program("backup", "now")
        self.assertEqual(self.run_program("backup", "verify").count("is whole"), 3)

    def test_2_a_restore_to_an_earlier_time_keeps_the_later_wishes(self):
        wishes = Wishes(self.EDGE, lambda name: self.mint(f"other-{name}"))
        until = datetime.now(UTC).isoformat()
        wishes.say(self.EDGE)
        send(self.EDGE, wishes.tokens[2], "a mistake")
        self.run_program("backup", "now")
        self.net.processes.pop("dev").stop()
        self.assertIn("the earliest time", self.restore("--until", "2020-01-01T00:00:00Z", code=1))
        nodes = sorted(self.folder.glob(".bailiwick/*/eu-*/node.toml"))
        for node in nodes:
            shutil.rmtree(node.parent / "data")
        self.assertIn(
            "from the other domains",
            self.run_program("restore", "--config", nodes[0], "--until", until),
        )
        self.start_dev("--backup", self.folder / "backup")
        wishes.check(self.EDGE)
        self.assertNotIn("a mistake", json.dumps(export(self.EDGE, wishes.tokens[2])))
        self.run_program("backup", "now")
        self.net.processes.pop("dev").stop()

    def test_3_damage_a_wrong_key_and_living_data_are_named(self):
        config = next(self.folder.glob(".bailiwick/*/eu-*/node.toml"))
        self.assertIn("overwrites nothing", self.run_program("restore", "--config", config, code=1))
        keys = str(self.folder / ".bailiwick/pki/us/keys")
        self.assertIn("with another key", self.restore(code=1, BAILIWICK_NODE_KEYS_DIR=keys))
        part = max(self.folder.glob("backup/eu/users-eu-0/*/snapshot/000000"))
        whole = part.read_bytes()
        for damaged in (None, whole[:-1], whole[:40] + os.urandom(8) + whole[48:]):
            part.unlink() if damaged is None else part.write_bytes(damaged)
            words = "is missing" if damaged is None else "is cut or changed"
            self.assertIn(words, self.run_program("backup", "verify", "--config", config, code=1))
            self.assertIn(words, self.restore(code=1))
        part.write_bytes(whole)
        self.assertIn("users-eu-0 is restored", self.restore())
        (self.folder / "backup/eu/users-eu-0/manifest").write_bytes(b"cut")
        shutil.rmtree(self.folder / "backup/eu/models")
        self.assertIn("--skip-damaged", self.restore(code=1))
        self.assertRegex(self.restore("--skip-damaged"), "(?s)spare stands in.*models/manifest")
        old_keys = shutil.copytree(self.folder / ".bailiwick/pki/eu/keys", self.folder / "old-keys")
        (old_keys / "epoch-2.key").unlink()
        self.assertIn(
            "needs epoch-2.key",
            self.restore("--skip-damaged", code=1, BAILIWICK_NODE_KEYS_DIR=str(old_keys)),
        )

    def test_4_a_vanished_backup_is_a_fault_until_it_is_begun_anew(self):
        backup, now = self.folder / "backup", ["backup", "now", "--domain", "eu"]
        self.start_dev("--backup", backup)
        self.run_program(*now)
        (backup / "eu").rename(self.folder / "unmounted")
        self.assertIn("is gone or damaged", self.run_program(*now, code=1))
        self.assertIn("waits for the backup", self.run_program("cluster", "compact", code=1))
        self.run_program(*now, "--full")
        self.assertIn("is whole", self.run_program("backup", "verify", "--domain", "eu"))
        self.net.processes.pop("dev").stop()

    def test_5_a_domain_that_starts_empty_leaves_its_backup_alone(self):
        for data in self.folder.glob(".bailiwick/*/eu-*/data"):
            shutil.rmtree(data)
        before = {
            file: file.read_bytes() for file in self.folder.glob("backup/eu/users-*/manifest")
        }
        self.start_dev("--backup", self.folder / "backup")
        Load(self.EDGE, self.mint("new"), "new").finish()
        self.assertIn(
            "before it was lost", self.run_program("backup", "now", "--domain", "eu", code=1)
        )
        self.assertEqual({file: file.read_bytes() for file in before}, before)


class RestoreUnderStress(OperatedCluster):
    def read_mark(self, host):
        log = self.net.processes[host].log
        return eventually(lambda: re.search(r"blocks are back up to (\S+)Z", log.read_text()))[1]

    def test_a_replaced_region_burns_and_returns_on_new_hosts_with_its_old_router(self):
        init = ["cluster", "init", "--cluster", "shop", "--domain", "eu", "--groups", 2]
        self.run_program(*init, *self.login.init_options())
        settings = self.folder / "pki/eu/settings.toml"
        plain = settings.read_text()
        with_backup = f'{plain}[storage]\nbackup = "{self.folder}/backup"\n'
        settings.write_text(with_backup)
        router = ["--role", "router", "--location", "EU-DE", "--name", "edge"]
        for host in "abc":
            self.net.join(host, self.invite(host, "eu", "--host", host))
        self.net.join("edge", self.invite("edge", "eu", *router))
        self.wait_for_status("is well: 3 of 3")
        eventually(lambda: put_items(EU, self.login.mint("shop", "items:write")))
        wishes = Wishes(EU, self.login.mint)
        roster = self.folder / "pki/eu/roster.toml"
        early_roster = roster.read_text()
        self.net.join("d", self.run_program("cluster", "replace", "eu-west-1").strip())
        self.net.processes["a"].kill()
        self.wait_for_status("is well: 3 of 3")
        wishes.say(EU)
        eventually(lambda: self.run_program("backup", "now"))
        for host in "bcd":
            self.net.burn(host)

        shutil.rmtree(self.folder / "a/data")
        self.assertIn(
            "is revoked", self.run_program("restore", "--config", self.config("a"), code=1)
        )
        # The operator's copy of pki/ is from before the replacement.
        roster.write_text(early_roster)
        settings.write_text(plain)
        restore = ["cluster", "invite", "--region", "eu-west", "--host", "w", "--restore"]
        self.assertIn("names no backup", self.run_program(*restore, code=1))
        settings.write_text(with_backup.replace('/backup"', '/misspelt"'))
        self.net.join("w", self.run_program(*restore).strip())
        self.assertEqual(self.net.processes["w"].child.wait(60), 1)
        settings.write_text(with_backup)
        self.net.join("w", self.run_program(*restore).strip())
        mark = self.read_mark("w")
        # This try writes to the backup, and is given up.
        eventually(lambda: self.run_program("backup", "list").count("a gap follows") >= 4)
        self.net.burn("w")

        self.net.join("x", self.invite("x", "eu", "--host", "x", "--restore"))
        self.assertEqual(self.read_mark("x"), mark)
        self.assertIn("An earlier restore", self.net.processes["x"].log.read_text())
        for host in "yz":
            self.net.join(host, self.invite(host, "eu", "--host", host))
        self.net.processes["edge"].stop()
        self.net.join("edge", self.invite("edge", "eu", *router))
        self.wait_for_status("is well: 3 of 3")
        wishes.check(EU)
        Load(EU, self.login.mint("bert"), "bert").finish()
        check_report_after_repair(EU, self.folder)


class Leaver(OperatedCluster):
    def test_a_removed_node_hands_its_decisions_over(self):
        self.run_program(
            "cluster", "init", "--cluster", "shop", "--domain", "eu", *self.login.init_options()
        )
        self.net.join("a", self.invite("a", "eu", "--host", "a"))
        self.net.join("b", self.invite("b", "eu"))
        self.net.join("edge", self.invite("edge", "eu", "--role", "router", "--location", "EU-DE"))
        self.assertIn("has no backup", self.wait_for_status("is well: 2 of 2"))
        token = self.login.mint("anna")
        eventually(lambda: require(f"{EU}/v1/me/consent", "PUT", GRANT, token))
        self.run_program("cluster", "drain", "eu-west-1")

        def ask_the_leaver():
            slate = ask_list(EU, token)
            return slate["served_by"]["node"] == "eu-west-2" and slate["decision"]["log_id"]

        log_id = eventually(ask_the_leaver)
        self.run_program("cluster", "drain", "eu-west-1", "--undo")
        self.run_program("cluster", "remove", "eu-west-2")
        self.net.burn("b")
        found = export(EU, token)
        self.assertIn(log_id, [decision["log_id"] for decision in found["decisions"]])
        self.assertEqual((found["lost_logs"], found["missing_nodes"]), ([], []))
        check_report_after_repair(EU, self.folder)


class FullDisk(OperatedCluster):
    def test_a_rewrite_without_room_says_so_and_loses_nothing(self):
        (data := self.folder / "a/data").mkdir(parents=True)
        shell(f"mount -t tmpfs -o size=256m none {data}")
        self.addCleanup(shell, f"umount --lazy {data}")
        self.run_program(
            "cluster", "init", "--cluster", "shop", "--domain", "eu", *self.login.init_options()
        )
        self.net.join("a", self.invite("a", "eu", "--host", "a"))
        self.net.join("edge", self.invite("edge", "eu", "--role", "router", "--location", "EU-DE"))
        (load := Load(EU, self.login.mint("anna"), "anna")).finish()
        (data / "filler").write_bytes(bytes(shutil.disk_usage(data).free - (1 << 20)))
        self.assertIn("make room", self.run_program("cluster", "compact", code=1))
        load.check_stored()
        (data / "filler").unlink()
        self.assertIn("is clean", self.run_program("cluster", "compact"))
        load.check_stored()
