"""A backup has one writer, as docs/guides/staging.md tells it. These stories need no root."""

import json
import shutil
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest.mock import patch
from urllib.request import urlopen

from harness import PROGRAM, eventually, require, run_to_end
from test_serve import ServeStory, find_free_port


class ReadOnlyBucket(BaseHTTPRequestHandler):
    def do_GET(self):
        listing = b"""<ListBucketResult><Contents><Key>p/eu/control/manifest</Key><Size>1</Size>
            <LastModified>2027-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>"""
        self.answer(200, listing)

    def do_PUT(self):
        self.answer(403, b"<Error><Code>AccessDenied</Code></Error>")

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class OneWriter(ServeStory):
    def setUp(self):
        super().setUp()
        self.backup = self.root / "backup"
        self.serves, self.edges = {}, {}
        self.enterContext(patch.dict("os.environ", BAILIWICK_NODE_STORAGE__BACKUP_SECONDS="2"))
        self.start("shop", "--backup", self.backup)
        self.key = self.run_command("key", "create", "shop", "--scope", "catalog:write")
        self.add_item("shop", "first")
        self.run_in("shop", "backup", "now")

    def start(self, name, *flags):
        self.shop = self.root / name
        place = ["--location", "DE", "--bind", "127.0.0.1", "--port", find_free_port(21100)]
        self.serves[name] = self.start_serve(*place, *flags)
        self.edges[name] = self.edge
        return self.serves[name].log.read_text()

    def restore(self, name, *flags):
        shutil.copytree(self.root / "shop/pki", self.root / name / "pki")
        return self.start(name, "--backup", self.backup, "--restore", *flags)

    def run_in(self, name, *words, **options):
        self.shop = self.root / name
        return self.run_command(*words, **options)

    def read_status(self, name):
        return run_to_end([PROGRAM, "status"], cwd=self.root / name).stdout

    def add_item(self, name, item):
        require(f"{self.edges[name]}/v1/items", "PUT", {"item": item, "title": item}, self.key)

    def list_items(self, name):
        page = require(f"{self.edges[name]}/v1/items", token=self.key)
        return {item["item"] for item in page["items"]}

    def read_backup(self):
        return {path: path.read_bytes() for path in self.backup.rglob("*") if path.is_file()}

    def assert_restores(self, items):
        self.restore("check", "--trial")
        self.assertEqual(self.list_items("check"), items)

    def test_a_copy_and_a_trial_leave_the_shop_and_its_backup_alone(self):
        self.serves["shop"].stop()
        shutil.copytree(self.root / "shop", self.root / "copy", symlinks=True)
        before = self.read_backup()
        self.assertIn("This folder is a copy", self.start("copy"))
        self.assertIn("writes nothing to the backup", self.restore("trial", "--trial"))
        for name in ("copy", "trial"):
            self.add_item(name, f"of-{name}")
        eventually(lambda: "backup take-over" in self.read_status("copy"))
        for words in (["now"], ["now", "--full"], ["verify"]):
            self.assertIn("is a copy", self.run_in("copy", "backup", *words, code=1))
        self.run_in("copy", "cluster", "compact")
        self.assertIn("is well", self.read_status("trial"))
        for name in ("copy", "trial"):
            self.assertIn(f"This is a {name}", self.read_status(name))
            self.assertIn("signs no report", self.run_in(name, "audit", "report", code=1))
            erase = ["user", "erase", "ann", "--home", "DE", "--json"]
            self.assertNotRegex(self.run_in(name, *erase), '"signature": ?"')
        self.assertIn("makes no backup", self.run_in("trial", "backup", "take-over", code=1))
        self.assertEqual(self.read_backup(), before)

        # Now the shop runs beside both.
        self.start("shop")
        self.add_item("shop", "second")
        self.add_item("copy", "later")
        self.run_in("shop", "backup", "now")
        self.assertIn("whole", self.run_in("shop", "backup", "verify"))
        self.assertEqual(self.list_items("shop"), {"first", "second"})
        self.assert_restores({"first", "second"})
        self.assertIn("is well: 1 of 1", self.read_status("shop"))

        self.serves["copy"].stop()
        self.start("copy", "--backup", self.root / "own")
        self.run_in("copy", "backup", "now")
        self.assertIn("whole", self.run_in("copy", "backup", "verify"))

    def test_a_copy_sends_no_client_to_its_original(self):
        self.serves["shop"].stop()
        self.start("shop", "--edge", "https://shop.example")
        self.serves["shop"].stop()
        for name, flags in [("copy", []), ("moved", ["--moved"])]:
            shutil.copytree(self.root / "shop", self.root / name, symlinks=True)
            self.start(name, *flags)
        eventually(lambda: self.list_edges("copy") == [self.edges["copy"]])
        eventually(lambda: self.list_edges("moved") == ["https://shop.example"])

    def list_edges(self, name):
        with urlopen(f"{self.edges[name]}/v1/edges") as answer:
            return [edge["url"] for edge in json.load(answer)["edges"]]

    def test_a_shop_that_was_not_lost_takes_its_backup_back(self):
        self.serves["shop"].stop()
        self.assertIn("takes the backup over", self.restore("restored"))
        self.add_item("restored", "of-restored")
        self.run_in("restored", "backup", "now")
        self.start("shop")
        self.add_item("shop", "second")
        for name in ("shop", "restored"):
            eventually(lambda name=name: "two writers" in self.read_status(name))
            conflict = self.run_in(name, "backup", "verify", code=1)
            self.assertRegex(conflict, "two writers.*restored/data.*shop/data.*backup take-over")

        refusal = self.run_in("shop", "backup", "take-over", code=1)
        self.assertRegex(refusal, "restored/data.*last wrote at.*--force")
        self.assertIn("is taken from", self.run_in("shop", "backup", "take-over", "--force"))
        self.assertIn("whole", self.run_in("shop", "backup", "verify"))
        eventually(lambda: "is well" in self.read_status("shop"))
        self.assertIn("stays with", self.run_in("restored", "backup", "now", code=1))
        self.add_item("shop", "third")
        self.run_in("shop", "backup", "now")
        self.assert_restores({"first", "second", "third"})

    def test_of_two_writers_that_begin_in_one_second_one_stays(self):
        self.serves["shop"].stop()
        shutil.copytree(self.root / "shop", self.root / "copy", symlinks=True)
        names = ("shop", "copy")
        for name in names:
            self.start(name)
            self.add_item(name, f"of-{name}")
        command = [PROGRAM, "backup", "take-over", "--force"]
        takeovers = [
            threading.Thread(target=run_to_end, args=[command], kwargs={"cwd": self.root / name})
            for name in names
        ]
        for step in (threading.Thread.start, threading.Thread.join):
            for takeover in takeovers:
                step(takeover)
        rounds = {it: run_to_end([PROGRAM, "backup", "now"], cwd=self.root / it) for it in names}
        (writer,) = [name for name, done in rounds.items() if done.returncode == 0]
        self.assertIn("backup take-over", "".join(done.stderr for done in rounds.values()))
        self.assertIn("whole", self.run_in(writer, "backup", "verify"))
        self.assert_restores({"first", f"of-{writer}"})

    def test_a_bucket_without_rights_or_variables_is_named_and_stops_no_shop(self):
        bucket = self.enterContext(HTTPServer(("127.0.0.1", 0), ReadOnlyBucket))
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        self.addCleanup(bucket.shutdown)
        env = {"AWS_ACCESS_KEY_ID": "reader", "AWS_SECRET_ACCESS_KEY": "reader", "AWS_REGION": "eu"}
        env["AWS_ENDPOINT"] = f"http://127.0.0.1:{bucket.server_port}"
        shutil.copytree(self.root / "shop/pki", self.root / "new/pki")
        restore = ["--dir", "../new", "--location", "DE", "--port", find_free_port(21100)]
        restore += ["--backup", "s3://b/p", "--restore"]
        self.assert_refused("AccessDenied.*--trial", *restore, **env)

        self.serves["shop"].stop()
        settings = self.root / "shop/keys/node/node.toml"
        settings.write_text(settings.read_text().replace(str(self.backup), "s3://b/p"))
        self.start("shop")
        self.assertEqual(self.list_items("shop"), {"first"})
        eventually(lambda: "set AWS_ACCESS_KEY_ID" in self.read_status("shop"))
