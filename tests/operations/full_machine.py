"""Learning beside a busy loop on each core. Only a release build lowers priorities."""

import os
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from harness import (
    LATE_STATUSES,
    PROGRAM,
    Process,
    ask_list,
    call,
    check_status,
    require,
    start_dev,
)

EDGE = "http://127.0.0.1:8080"
SLOWDOWN_MAX = 12


class FullMachine(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.addCleanup(start_dev(self.folder / "log", "--data", "posters", cwd=self.folder).stop)
        mint = [PROGRAM, "dev", "token", "--sub", "shop", "--scope", "items:write"]
        self.token = subprocess.check_output(mint, cwd=self.folder, text=True).split()[-1]

    def start(self, *command):
        process = Process(command, self.folder / "commands.log", cwd=self.folder)
        self.addCleanup(process.kill)
        return process

    def learn_while_serving(self, seconds_max):
        """Returns the seconds of a run, which ends with new blends. Each list must succeed."""
        began = time.monotonic()
        learning = self.start(PROGRAM, "learn")
        changes = 0
        lists = 0
        while learning.child.poll() is None:
            seconds = time.monotonic() - began
            self.assertLess(seconds, seconds_max)
            if seconds > changes:
                changes += 1
                item = {"item": "clock", "title": f"Clock {changes}"}
                # A list must meet the change while that still waits for its lock.
                status, text = call(f"{EDGE}/v1/items", "PUT", item, self.token, timeout_ms=100)
                check_status(status, [200, *LATE_STATUSES], text)
            ask_list(EDGE, timeout_ms=1000)
            lists += 1
            time.sleep(0.1)
        self.assertEqual(learning.child.returncode, 0, learning.log.read_text())
        require(f"{EDGE}/v1/items/clock", token=self.token)
        seconds = time.monotonic() - began
        print(f"\n  a run of {seconds:.1f} s, beside {lists} lists", flush=True)
        return seconds

    def test_learning_ends_and_fails_no_list(self):
        quiet_seconds = self.learn_while_serving(600)
        for core in os.sched_getaffinity(0):
            self.start("taskset", "--cpu-list", str(core), "sh", "-c", "while :; do :; done")
        self.learn_while_serving(SLOWDOWN_MAX * quiet_seconds)
