"""A restart of `bailiwick dev` must not put the demo into an operator's own shop."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from harness import PROGRAM, require, start_dev


class Restart(unittest.TestCase):
    def test_a_plain_restart_adds_no_data(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

        def run(*words):
            return subprocess.check_output([PROGRAM, *words], cwd=folder, text=True)

        dev = start_dev(folder / "log", "--data", "none", cwd=folder)
        self.addCleanup(dev.kill)
        (folder / "products.csv").write_text("id,title\ntent,Tent\n")
        run("import", "items", "products.csv")
        dev.stop()

        self.addCleanup(start_dev(folder / "log", cwd=folder).stop)
        token = run("dev", "token", "--sub", "ops", "--scope", "items:write").split()[-1]
        listed = require("http://127.0.0.1:8080/v1/items", token=token)
        self.assertEqual([item["item"] for item in listed["items"]], ["tent"])
