"""Two domains, then three. Each is cut off in turn, and serves its people as before."""

import json
import os
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from harness import (
    FULL_VARIANT,
    LATE_STATUSES,
    NEW_KEY_STATUSES,
    PROGRAM,
    Load,
    Login,
    ask_list,
    call,
    erase_user,
    eventually,
    put_items,
    require,
    run_to_end,
)
from machines import Network, shell

CUT_SECONDS = int(os.environ.get("BAILIWICK_TESTS_CUT_SECONDS", "70"))
HOMES = {"eu": "EU-DE", "us": "US-CA", "in": "IN"}
HOSTED = "CH"
STAFF_SCOPES = "policy:read policy:write"
GRANT = {"consent": "granted"}


def to_edge(domain):
    return f"http://{domain}-edge:8080"


def read_variant(domain, token):
    return ask_list(to_edge(domain), token)["decision"]["variant"]


def wait_for_revocation(edge, token):
    """A router may accept a revoked token for 5 more seconds."""
    url = f"{edge}/v1/recommendations"
    eventually(lambda: require(url, "POST", {}, token, 401, late=(200, *LATE_STATUSES)), 5)


class OperatedDomains(unittest.TestCase):
    """Domains of three nodes and a router, with a cable between them that can be cut."""

    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp(prefix="bailiwick-alone-"))
        if not os.environ.get("BAILIWICK_TESTS_KEEP"):
            cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.net, cls.login, cls.lines = Network(cls.folder), Login(cls.folder), {}
        cls.addClassCleanup(cls.net.close)
        cls.domains = []

    def run_program(self, *words, code=0):
        done = run_to_end([PROGRAM, *words], cwd=self.folder)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr if code else done.stdout

    def operate(self, domain, *words, code=0):
        return self.run_program("cluster", *words, "--domain", domain, code=code)

    def add_machine(self, domain, host, *words):
        invite = ["invite", "--region", f"{domain}-west", "--name", host, *words]
        self.lines[host] = self.operate(domain, *invite).strip()
        self.net.join(host, self.lines[host])

    def add_domain(self, domain):
        scopes = f"recommend events person items:write reports:read {STAFF_SCOPES}".replace(
            " ", ","
        )
        login = [*self.login.init_options(scopes), "--edge", to_edge(domain)]
        self.operate(domain, "init", "--cluster", "shop", "--groups", 2, *login)
        with (self.folder / f"pki/{domain}/settings.toml").open("a") as settings:
            settings.write(f'\n[storage]\nbackup = "{self.folder}/backup"\n')
        for earlier in self.domains:
            self.operate(earlier, "trust")
        for number in range(3):
            host, first = f"{domain}-{number}", [] if self.lines else ["--first"]
            self.add_machine(domain, host, "--host", host, *first)
        self.add_machine(domain, f"{domain}-edge", "--role", "router", "--location", HOMES[domain])
        self.domains.append(domain)
        self.wait_until_well()
        holder = ["--person", "ada", "--domain", domain, "--roles", "author,approver,keys"]
        made = self.run_program("policy", "key", "new", f"{domain}.key", *holder, "--json")
        with (self.folder / "pki/trust/owners.toml").open("a") as owners:
            if domain == "eu":
                owners.write(f'[domains.eu]\nhosts = ["{HOSTED}"]\n')
            owners.write(json.loads(made)["owners_toml"] + "\n")
        self.operate(domain, "trust")

    def wait_until_well(self):
        count = 3 * len(self.domains)

        def look():
            text = self.operate("eu", "status")
            assert f"is well: {count} of {count}" in text and "STRICT" not in text, text
            return True

        eventually(look)

    def cut_off(self, domain):
        for host, number in self.net.names.items():
            is_inside = host.startswith(domain)
            others = [n for it, n in self.net.names.items() if it.startswith(domain) != is_inside]
            addresses = ", ".join(f"10.77.0.{n}" for n in others)
            rule = f"type filter hook input priority 0; ip saddr {{ {addresses} }} drop;"
            shell(f"ip netns exec m{number} nft 'table ip cut {{ chain input {{ {rule} }}; }}'")

    def heal(self):
        for number in self.net.names.values():
            shell(f"ip netns exec m{number} nft delete table ip cut")

    def sign_up(self, domain, name, home):
        """Returns the token of a user who has consented, once their lists have the profile."""
        token = self.login.mint(name, home=home)

        def look():
            require(f"{to_edge(domain)}/v1/me/consent", "PUT", GRANT, token)
            return read_variant(domain, token) == FULL_VARIANT

        eventually(look)
        return token

    def restart_nodes(self, domain):
        hosts = [f"{domain}-{number}" for number in range(3)]
        for host in hosts:
            self.net.processes[host].kill()
        for host in hosts:
            self.net.join(host, self.lines[host])
        eventually(lambda: all(call(f"http://{host}:7200/readyz")[0] == 200 for host in hosts))

    def create_key(self, domain, name):
        return self.run_program("key", "create", name, "--domain", domain).split()[-1]


class Alone(OperatedDomains):
    def suspend(self, domain, place):
        """Starts the command. As soon as it has its answer, no list of the place has a profile."""
        token = self.sign_up(domain, f"felix-{place}", place)
        staff = self.folder / "staff.token"
        staff.write_text(self.login.mint("ada", STAFF_SCOPES, HOMES[domain]))
        words = ["policy", "suspend", "profiling", "--place", place, "--reason", "a drill"]
        words += ["--router", to_edge(domain), "--token-file", staff, "--key", f"{domain}.key"]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        command = subprocess.Popen([PROGRAM, *words, "--json"], cwd=self.folder, **pipes)
        self.assertIn(b"stored and spreading", command.stderr.readline())
        # The router spreads these over the domain's nodes.
        variants = {read_variant(domain, token) for _ in range(9)}
        self.assertNotIn(FULL_VARIANT, variants)
        return command

    def stand_alone(self, domain, place):
        loads = {}
        for own in self.domains:
            name = f"{own}-during-{place}"
            token = self.sign_up(own, name, HOMES[own])
            loads[own] = Load(to_edge(own), token, name, own, pause=1)
        self.cut_off(domain)
        ends_at = time.monotonic() + CUT_SECONDS
        with self.suspend(domain, place) as command:
            self.assertEqual(json.load(command.stdout)["state"], "active")
        time.sleep(max(0, ends_at - time.monotonic()))

        for other in set(self.domains) - {domain}:
            self.assertEqual(read_variant(other, loads[domain].token), "editorial")
            self.assertEqual(read_variant(domain, loads[other].token), "editorial")
        for load in loads.values():
            load.finish()
        self.restart_nodes(domain)
        token = loads[domain].token
        eventually(lambda: read_variant(domain, token) == FULL_VARIANT)
        eventually(loads[domain].check_stored)
        erase_user(to_edge(domain), token)
        self.work_alone(domain, place.lower())

        self.heal()
        self.wait_until_well()
        eventually(lambda: self.compare_ledgers(place))

    def work_alone(self, domain, name):
        """Operators and staff do their work, and hear what is cut off."""
        edge, key = to_edge(domain), self.create_key(domain, name)
        eventually(lambda: ask_list(edge, key, late=NEW_KEY_STATUSES))
        self.run_program("key", "revoke", name, "--domain", domain)
        wait_for_revocation(edge, key)
        require(f"{edge}/v1/report", token=self.login.mint("ada", "reports:read", HOMES[domain]))
        self.run_program("backup", "now", "--domain", domain)
        if domain == "eu":
            self.sign_up(domain, f"heidi-{name}", HOSTED)
        status = self.operate(domain, "status", code=1)
        for other in set(self.domains) - {domain}:
            self.assertIn(f"domain {other} does not confirm its policies", status)
        if len(self.domains) == 3:
            self.assertIn("items and rows can't be changed", status)
            self.assertIn("no machine can join", status)

    def compare_ledgers(self, suspended):
        logs = []
        for domain in self.domains:
            token = self.login.mint("ada", STAFF_SCOPES, HOMES[domain])
            status = require(f"{to_edge(domain)}/v1/policies/status", token=token)
            assert {node.get("position") for node in status["nodes"]} == {status["position"]}
            states = {found["place"]: found["state"] for found in status["suspensions"]}
            assert states[suspended] == "active", states
            logs.append(require(f"{to_edge(domain)}/v1/policies/log", token=token))
        return all(log == logs[0] for log in logs)

    def test_01_each_of_two_domains_stands_alone(self):
        self.add_domain("eu")
        eventually(lambda: put_items(to_edge("eu"), self.login.mint("shop", "items:write")))
        self.add_domain("us")
        self.stand_alone("eu", "EU-PT")
        self.stand_alone("us", "US-NV")

    def test_02_each_of_three_domains_stands_alone(self):
        self.add_domain("in")
        self.stand_alone("eu", "EU-IE")
        self.stand_alone("us", "US-OH")
        self.stand_alone("in", "IN-KA")
