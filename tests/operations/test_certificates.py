"""A region that nobody watches for years. All its processes share one shifted clock."""

import os
import re
import subprocess
import time
from pathlib import Path
from unittest import mock

from harness import ask_list, call, eventually, put_items, require
from test_traps import EU, GRANT, OperatedCluster

DAY_SECONDS = 86400
RELEASED = os.environ.get("RELEASED")
ROUTER = ["--role", "router", "--location", "EU-DE"]
HOSTS = ("a", "b", "c", "edge")


class ShiftedRegion(OperatedCluster):
    days = 0

    def pass_days(self, days):
        type(self).days += days
        (draft := self.folder / "clock.new").write_text(f"+{self.days}d")
        draft.replace(self.folder / "clock")

    def clock(self):
        return {
            "LD_PRELOAD": str(next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))),
            "FAKETIME_TIMESTAMP_FILE": str(self.folder / "clock"),
            # With a cache, the issuer could still see the former day when a peer renews.
            "FAKETIME_NO_CACHE": "1",
            "DONT_FAKE_MONOTONIC": "1",
        }

    def run_program(self, *words, code=0, **env):
        return super().run_program(*words, code=code, **self.clock(), **env)

    def start(self, *hosts):
        for host in hosts:
            self.net.join(host, self.lines[host], **self.clock())

    def stop(self, *hosts):
        for host in hosts:
            self.net.processes[host].kill()

    def found_region(self):
        self.pass_days(0)
        init = ["cluster", "init", "--cluster", "shop", "--domain", "eu"]
        self.run_program(*init, *self.login.init_options())
        for host in "abc":
            self.invite(host, "eu", "--host", host)
        self.invite("edge", "eu", *ROUTER)
        self.start(*HOSTS)
        self.wait_for_status("is well: 3 of 3")
        eventually(lambda: put_items(EU, self.login.mint("shop", "items:write")))
        self.run_program("cluster", "compact")

    def check_service(self):
        with mock.patch("time.time", return_value=time.time() + self.days * DAY_SECONDS):
            token = self.login.mint(f"user-{self.days}")
        eventually(lambda: require(f"{EU}/v1/me/consent", "PUT", GRANT, token))
        eventually(lambda: ask_list(EU, token)["items"])

    def read_days_left(self, host):
        metrics = call(f"http://{host}:{7200 if host in 'abc' else 9080}/metrics")[1]
        found = re.search(r'certificate_expiry_seconds\{certificate="own"\} (\S+)', metrics)
        assert found, f"{host} names no certificate"
        return float(found[1]) // DAY_SECONDS

    def wait_for_days_left(self, days):
        eventually(lambda: all(self.read_days_left(host) == days for host in HOSTS))

    def accept_clock(self):
        self.wait_for_status("--accept-clock", code=1)
        self.run_program("cluster", "compact", "--accept-clock")
        return self.wait_for_status("is well: 3 of 3")


class UnwatchedRegion(ShiftedRegion):
    def test_1_a_region_that_was_off_for_60_days_starts_by_itself(self):
        self.found_region()
        # The power fails just before a renewal.
        self.pass_days(59)
        self.wait_for_days_left(120)
        self.stop(*HOSTS)
        self.pass_days(60)
        self.start(*HOSTS)
        self.check_service()
        self.wait_for_days_left(179)
        self.accept_clock()

    def test_2_it_runs_for_400_days_without_a_command(self):
        for _ in range(4):
            self.pass_days(50)
            self.wait_for_days_left(129)
            self.pass_days(50)
            self.wait_for_days_left(179)
        # Open connections would outlive their certificates.
        self.stop(*HOSTS)
        self.start(*HOSTS)
        self.check_service()

    def test_3_one_command_revives_it_after_two_years_but_no_revoked_router(self):
        self.invite("stolen", "eu", *ROUTER, "--name", "stolen")
        self.start("stolen")
        eventually(lambda: ask_list("http://stolen:8080"))
        self.stop("stolen")
        self.run_program("cluster", "revoke", "stolen")
        self.stop(*HOSTS)
        self.pass_days(730)
        self.start(*HOSTS, "stolen")
        self.wait_for_days_left(-551)
        self.wait_for_status("bailiwick cluster revive", code=1)
        restore = ["cluster", "invite", "--region", "eu-west", "--host", "x", "--restore"]
        self.assertIn("answers", self.run_program(*restore, code=1))

        began = time.monotonic()
        self.assertEqual(self.run_program("cluster", "revive").count("a new certificate"), 3)
        self.check_service()
        print(f"\n  revived in {time.monotonic() - began:.0f} s", flush=True)
        self.wait_for_days_left(179)
        self.assertIn("issuing key 1094 days left", self.accept_clock())
        self.assertLess(self.read_days_left("stolen"), 0)
        self.assertNotIn("stolen", self.run_program("status"))


class EarlierRelease(ShiftedRegion):
    def test_one_command_gives_an_upgraded_region_the_longer_lives(self):
        version = subprocess.check_output([RELEASED, "--version"], text=True) if RELEASED else ""
        if not re.search(r" 0\.[34]\.", version):
            self.skipTest("needs a release from 0.3 to 0.4")
        with mock.patch("machines.PROGRAM", RELEASED), mock.patch("test_traps.PROGRAM", RELEASED):
            self.found_region()
        self.wait_for_days_left(6)
        for host in HOSTS:
            self.net.processes[host].stop()
            self.start(host)
            self.wait_for_status("is well: 3 of 3")
        self.run_program("cluster", "issuer")
        self.wait_for_days_left(179)
        self.wait_for_status("issuing key 1094 days left")
        self.check_service()
