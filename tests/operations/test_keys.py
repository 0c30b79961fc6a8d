"""A shop without an OpenID provider runs on one server key."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from harness import PROGRAM, Process, call, eventually, mint_with_key, require

EDGE = "http://127.0.0.1:8080"


class Keys(unittest.TestCase):
    def run_program(self, *words):
        return subprocess.check_output([PROGRAM, *words], cwd=self.folder, text=True).strip()

    def join(self, role, admin_port, *words):
        words = ["invite", "--region", "eu-west", "--host", "127.0.0.1", "--role", role, *words]
        line, home = eventually(lambda: self.run_program("cluster", *words)), self.folder / role
        command = [PROGRAM, "join", line, "--dir", home / "etc", "--data-dir", home / "data"]
        self.addCleanup(Process(command, self.folder / f"{role}.log").kill)
        eventually(lambda: require(f"http://127.0.0.1:{admin_port}/readyz"))

    def test_one_key_loads_the_catalog_and_mints_tokens_and_no_file_holds_it(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.run_program("cluster", "init", "--cluster", "shop", "--domain", "eu", "--edge", EDGE)
        self.join("node", 7200)
        self.join("router", 9080, "--location", "EU-DE")
        scopes = "recommend person items:write import"
        key = self.run_program("key", "create", "shop", "--scope", scopes)

        (self.folder / "items.csv").write_text("id,title\ntent,Tent\nstove,Stove\n")
        (self.folder / "orders.csv").write_text("user,item,consent\nanna,tent,granted\n")
        access = ["--router", EDGE, "--token", key]
        self.run_program("import", "items", "items.csv", *access)
        facts = ["--home", "DE", "--age", "18+", "--kind", "purchase"]
        self.run_program("import", "events", "orders.csv", *facts, *access)

        token = mint_with_key(EDGE, key, "anna", "DE")
        events = require(f"{EDGE}/v1/me/export", token=token)["events"]
        self.assertEqual([event["item"] for event in events], ["tent"])

        files = [file for file in self.folder.rglob("*") if file.is_file()]
        self.assertEqual([file for file in files if key.encode() in file.read_bytes()], [])
        self.run_program("key", "revoke", "shop")
        self.assertEqual(call(f"{EDGE}/v1/me/export", token=token)[0], 401)
