"""The calls of a backup to its bucket, seen by a mock of S3. These tests need no root."""

import hashlib
import re
import shutil
import threading
import time
from datetime import datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import patch
from urllib.parse import parse_qs, unquote, urlsplit

from harness import eventually, require
from test_serve import ServeStory, find_free_port

ROUNDS_PER_DAY = 24 * 3600 // 30
# Idle groups read their manifests once in this many rounds.
ROUNDS_PER_CHECK = 60


class MockBucket(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), BucketHandler)
        self.objects = {}
        self.calls = []
        self.conditional_writes_to_drop = 0

    def count_heartbeats(self):
        return sum(method == "PUT" and "/heartbeats/" in key for method, key, _ in self.calls)


class BucketHandler(BaseHTTPRequestHandler):
    def begin(self):
        self.key = unquote(urlsplit(self.path).path).removeprefix("/bucket").lstrip("/")
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.is_conditional = "If-Match" in self.headers or "If-None-Match" in self.headers
        self.server.calls.append((self.command, self.key, self.is_conditional))

    def read_tag(self):
        stored = self.server.objects.get(self.key)
        return None if stored is None else f'"{hashlib.sha256(stored).hexdigest()}"'

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Last-Modified", "Fri, 01 Jan 2027 00:00:00 GMT")
        self.send_header("ETag", self.read_tag() or '""')
        self.end_headers()
        if body and self.command != "HEAD":
            self.wfile.write(body)

    def list_objects(self):
        query = parse_qs(urlsplit(self.path).query)
        prefix = query.get("prefix", [""])[0]
        entries = set()
        for key in [key for key in list(self.server.objects) if key.startswith(prefix)]:
            folder, slash, _ = key.removeprefix(prefix).partition("/")
            if slash and "delimiter" in query:
                entries.add(f"<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
            else:
                changed = "<LastModified>2027-01-01T00:00:00Z</LastModified>"
                entries.add(f"<Contents><Key>{key}</Key><Size>1</Size>{changed}</Contents>")
        return f"<ListBucketResult>{''.join(sorted(entries))}</ListBucketResult>".encode()

    def do_GET(self):
        self.begin()
        if not self.key:
            self.answer(200, self.list_objects())
        elif self.key in self.server.objects:
            self.answer(200, self.server.objects[self.key])
        else:
            self.answer(404)

    def do_HEAD(self):
        self.do_GET()

    def do_PUT(self):
        self.begin()
        if self.is_conditional and self.server.conditional_writes_to_drop:
            self.server.conditional_writes_to_drop -= 1
        elif self.is_conditional and self.headers.get("If-Match") != self.read_tag():
            self.answer(412)
        else:
            self.server.objects[self.key] = self.body
            self.answer(200)

    def do_DELETE(self):
        self.begin()
        self.server.objects.pop(self.key, None)
        self.answer(204)

    def log_message(self, *_):
        pass


class BucketCalls(ServeStory):
    def setUp(self):
        super().setUp()
        self.bucket = self.enterContext(MockBucket())
        threading.Thread(target=self.bucket.serve_forever, daemon=True).start()
        self.addCleanup(self.bucket.shutdown)
        settings = {
            "AWS_ACCESS_KEY_ID": "shop",
            "AWS_SECRET_ACCESS_KEY": "not-a-real-secret",
            "AWS_REGION": "eu-west-1",
            "AWS_ENDPOINT": f"http://127.0.0.1:{self.bucket.server_port}",
            "AWS_DISABLE_BULK_DELETE": "true",
            "BAILIWICK_NODE_STORAGE__BACKUP_SECONDS": "1",
        }
        self.enterContext(patch.dict("os.environ", settings))
        self.serve = self.start()
        self.key = self.run_command("key", "create", "shop", "--scope", "catalog:write")
        self.run_command("backup", "now")

    def start(self, *flags):
        place = ["--location", "DE", "--bind", "127.0.0.1", "--port", find_free_port(21100)]
        return self.start_serve(*place, "--backup", "s3://bucket/shop", *flags)

    def wait_for_rounds(self, rounds):
        wanted = self.bucket.count_heartbeats() + rounds
        eventually(lambda: self.bucket.count_heartbeats() >= wanted, seconds=3 * rounds + 30)

    def add_item(self, item):
        """Returns whether each write of the catalog's manifest had a condition."""
        self.bucket.calls.clear()
        require(f"{self.edge}/v1/items", "PUT", {"item": item, "title": item}, self.key)
        self.wait_for_rounds(5)
        manifest = ("PUT", "shop/eu/catalog-0/manifest")
        return [call[2] for call in self.bucket.calls if call[:2] == manifest]

    def test_an_idle_shop_makes_few_calls_and_its_backup_stays_current(self):
        self.wait_for_rounds(5)
        self.bucket.calls.clear()
        self.wait_for_rounds(ROUNDS_PER_CHECK)
        calls_per_day = len(self.bucket.calls) * ROUNDS_PER_DAY // self.bucket.count_heartbeats()
        print(f"\n  {calls_per_day} calls a day")
        self.assertLessEqual(calls_per_day, 21_300)

        self.assertTrue(self.add_item("late"))
        idle_until = int(time.time())
        self.wait_for_rounds(3)
        self.assertRegex(self.run_command("status"), r"backup is \d s old")
        self.serve.kill()

        shutil.copytree(self.shop / "pki", self.root / "restored/pki")
        self.shop = self.root / "restored"
        report = self.start("--restore").log.read_text()
        times = re.findall(r"(?:restored|back) up to (\S+Z)", report)
        self.assertEqual(len(times), 16, report)
        self.assertGreaterEqual(datetime.fromisoformat(min(times)).timestamp(), idle_until)
        items = require(f"{self.edge}/v1/items", token=self.key)["items"]
        self.assertEqual([item["item"] for item in items], ["late"])

    def test_a_backup_that_vanishes_after_its_first_rounds_is_not_begun_anew(self):
        self.bucket.objects.clear()
        self.assertIn("gone or damaged", self.run_command("backup", "now", code=1))
        self.assertEqual([key for key in list(self.bucket.objects) if "/users-" in key], [])

    def test_a_dropped_connection_does_not_turn_conditional_writes_off(self):
        self.wait_for_rounds(5)
        self.bucket.conditional_writes_to_drop = 1
        self.assertEqual(set(self.add_item("first")), {True})
        self.assertEqual(self.bucket.conditional_writes_to_drop, 0)
        self.assertEqual(set(self.add_item("second")), {True})
        self.assertNotIn("conditional", self.serve.log.read_text())
