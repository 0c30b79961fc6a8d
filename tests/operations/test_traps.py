"""Two domains of one node each, and what happens to their operator over the years."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness import (
    FULL_VARIANT,
    PROGRAM,
    Login,
    Process,
    WrongAnswerError,
    ask_list,
    call,
    eventually,
    put_items,
    require,
    run_to_end,
)
from machines import OPERATOR_ADDRESS, MockServices, Network, shell

EU, US = "http://edge:8080", "http://far:8080"
PARTNER = "https://partner.invalid"
GRANT = {"consent": "granted"}


class OperatedCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp(prefix="bailiwick-traps-"))
        if not os.environ.get("BAILIWICK_TESTS_KEEP"):
            cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.net, cls.login, cls.mocks = Network(cls.folder), Login(cls.folder), MockServices()
        cls.addClassCleanup(cls.net.close)
        cls.addClassCleanup(cls.mocks.server_close)
        cls.addClassCleanup(cls.mocks.shutdown)
        cls.lines = {}

    def run_program(self, *words, code=0, **env):
        done = run_to_end([PROGRAM, *words], cwd=self.folder, env=os.environ | env)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr if code else done.stdout

    def invite(self, host, domain, *words):
        invite = ["cluster", "invite", "--domain", domain, "--region", f"{domain}-west"]
        self.lines[host] = self.run_program(*invite, *words).strip()
        return self.lines[host]

    def wait_for_status(self, words, code=0, **env):
        return eventually(
            lambda: words in (text := self.run_program("status", code=code, **env)) and text
        )

    def config(self, host):
        return next((self.folder / host / "etc").glob("*.toml"))


class Traps(OperatedCluster):
    def test_01_a_wrong_host_is_corrected_and_the_issuer_grants_only_the_scopes_of_users(self):
        login = ["--issuer", Login.ISSUER, "--jwks", self.login.jwks]
        self.run_program("cluster", "init", "--cluster", "shop", "--domain", "eu", *login)
        with (self.folder / "pki/eu/settings.toml").open("a") as settings:
            settings.write(
                f'[[tokens.providers]]\nissuer = "{PARTNER}"\njwks = "{self.login.jwks}"\n'
                f'users_of = "{Login.ISSUER}"\nhomes = ["US", "FR"]\n'
                'scopes = ["recommend", "events", "person", "items:write"]\n'
            )
        self.net.plug("a")
        join = [*self.net.join_command("a", self.invite("a", "eu", "--host", "a")), "--no-serve"]
        for host in ("misspelt", "a"):
            subprocess.run([*join, "--host", host], check=True, capture_output=True)
            self.assertIn(f'"{host}:7100"', self.config("a").read_text())
        collector = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://{OPERATOR_ADDRESS}:8200/locked"}
        self.net.join("a", self.lines["a"])
        self.assertIn("no router of eu", self.wait_for_status("is well"))
        pid = self.net.processes["a"].child.pid
        arguments = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
        self.assertEqual(("join" in arguments, self.lines["a"] in arguments), (True, False))
        line = self.invite("edge", "eu", "--role", "router", "--location", "EU-DE")
        self.net.join("edge", line, BAILIWICK_ROUTER_LIMITS__STOP_DELAY_MS="3000", **collector)
        self.wait_for_status("eu-west-router-1")
        token = self.login.mint("mallory", "items:write")
        self.assertEqual(call(f"{EU}/v1/items", "PUT", b"", token)[0], 403)
        doctor = self.run_program(
            "doctor", "--config", self.config("edge"), "--token", token, code=1
        )
        self.assertIn("`items:write` is dropped", doctor)
        eventually(lambda: put_items(EU, self.login.mint("shop", "items:write", "FR", PARTNER)))

    def test_02_a_partner_s_issuer_does_not_reach_a_german(self):
        require(f"{EU}/v1/me/consent", "PUT", GRANT, self.login.mint("anna"))
        for home, path in [("US", "export/local"), ("FR", "export"), ("FR", "consent")]:
            token = self.login.mint("anna", home=home, issuer=PARTNER)
            self.assertEqual(call(f"{EU}/v1/me/{path}", token=token)[0], 401, path)
        block = {"events": [{"id": "1", "item": "i1", "kind": "block"}]}
        require(f"{EU}/v1/events", "POST", block, self.login.mint("bert"))
        token = self.login.mint("bert", home="FR", issuer=PARTNER)
        self.assertEqual(call(f"{EU}/v1/me/export", token=token)[0], 401)
        require(f"{EU}/v1/me/consent", "PUT", GRANT, self.login.mint("luc", home="FR"))
        token = self.login.mint("luc", home="FR", issuer=PARTNER)
        self.assertEqual(require(f"{EU}/v1/me/consent", token=token)["consent"], "granted")

    def test_03_the_first_policy_keys_come_from_the_operator_s_folder(self):
        self.wait_for_status("has no policy key")
        holder = ["--person", "ada", "--domain", "eu", "--roles", "author,approver,keys"]
        made = json.loads(self.run_program("policy", "key", "new", "ada.key", *holder, "--json"))
        (self.folder / "pki/trust/owners.toml").write_text(made["owners_toml"])
        self.run_program("cluster", "trust")
        self.assertNotIn("has no policy key", self.run_program("status"))

    def test_04_a_traveler_is_served_across_320_ms(self):
        login = [*self.login.init_options(), "--edge", US]
        self.run_program("cluster", "init", "--cluster", "shop", "--domain", "us", *login)
        self.run_program("cluster", "trust", "--domain", "eu")
        # One machine has the node and the router of `us`.
        self.net.plug("far", round_trip=0.32)
        self.net.names["far-router"] = self.net.names["far"]
        self.net.join("far", self.invite("far", "us", "--host", "far"))
        self.assertIn("domain eu names no edge", self.wait_for_status("2 of 2", code=1))
        line = self.invite("far-router", "us", "--role", "router", "--location", "US-CA")
        self.net.join("far-router", line)
        token = self.login.mint("anna")

        def is_served_at_home():
            slate = ask_list(US, token, timeout_ms=1000)
            is_at_home = slate["served_by"]["domain"] == "eu"
            if not is_at_home and slate["decision"]["variant"] == FULL_VARIANT:
                raise WrongAnswerError(f"the profile was read abroad: {slate}")
            return is_at_home and len(slate["items"]) == 20

        eventually(is_served_at_home)
        self.assertTrue(all(is_served_at_home() for _ in range(10)))
        self.assertIn("name no `edge`", call(f"{US}/v1/me/consent", "PUT", GRANT, token)[1])

    def test_05_a_firewall_that_drops_udp_is_named(self):
        nft = f"ip netns exec m{self.net.names['far']} nft"
        shell(f"""
            {nft} add table inet wall
            {nft} add chain inet wall in '{{ type filter hook input priority 0; }}'
            {nft} add rule inet wall in udp dport 1-65535 drop
        """)
        self.wait_for_status("UDP", code=1)
        doctor = self.net.command("far", "doctor", "--config", self.config("far"))
        eventually(lambda: b"UDP" in subprocess.run(doctor, capture_output=True).stdout)
        shell(f"{nft} delete table inet wall")
        self.assertIn("names no edge", self.wait_for_status("things to mend: 1\n", code=1))

    def test_06_traces_that_fail_are_told_once(self):
        log = self.net.processes["edge"].log
        eventually(lambda: "traces don't reach" in log.read_text())
        self.assertEqual(log.read_text().count("traces don't reach"), 1)

    def test_07_a_stopping_router_serves_on_and_is_missed(self):
        router = self.net.processes["edge"].child
        router.terminate()
        eventually(lambda: call("http://edge:9080/readyz")[0] == 503)
        ask_list(EU)
        self.assertEqual(router.wait(30), 0)
        self.wait_for_status("no router of eu calls", code=1)

    def test_08_vault_s_key_is_rotated_to_the_end(self):
        if not shutil.which("vault"):
            print("SKIP vault: needs vault or micromamba")
            return
        env = {
            "VAULT_ADDR": "http://127.0.0.1:8300",
            "VAULT_TOKEN": "root",
            "HOME": str(self.folder),
        }
        serve = [
            "vault",
            "server",
            "-dev",
            "-dev-root-token-id=root",
            "-dev-listen-address=127.0.0.1:8300",
        ]
        self.addCleanup(Process(serve, self.folder / "vault.log", env).kill)

        def vault(line):
            done = subprocess.run(
                ["vault", *line.split()], env=os.environ | env, capture_output=True
            )
            assert done.returncode == 0, done.stderr
            return True

        eventually(lambda: vault("secrets enable transit"))
        vault("write -f transit/keys/eu")
        (token := self.folder / "vault.token").write_text("root")
        token.chmod(0o640)
        keys = shutil.copytree(self.folder / "a/etc/keys", self.folder / "wrapped")
        text = self.config("a").read_text().replace(str(self.folder / "a/etc/keys"), str(keys))
        table = f'[vault]\naddress = "{env["VAULT_ADDR"]}"\nkey = "eu"\ntoken_file = "{token}"\n'
        (config := self.folder / "wrapped.toml").write_text(f"{text}\n{table}")

        def wrap(code=0):
            # Nothing listens at this proxy.
            proxy = {"HTTP_PROXY": "http://127.0.0.1:1", "NO_PROXY": "", "no_proxy": ""}
            return self.run_program("pki", "wrap-keys", "--config", config, code=code, **proxy)

        wrap()
        vault("write -f transit/keys/eu/rotate")
        vault("write transit/keys/eu/config min_decryption_version=2")
        self.assertIn("too old", wrap(code=1))
        vault("write transit/keys/eu/config min_decryption_version=1")
        wrap()
        vault("write transit/keys/eu/config min_decryption_version=2 min_encryption_version=2")
        vault("write transit/keys/eu/trim min_available_version=2")
        self.assertTrue((keys / "epoch-1.vault").read_text().startswith("vault:v2:"))
        # The node starts with the rotated key, on the machine where Vault is on localhost.
        self.net.processes["a"].stop()
        machine, self.net.names["a"] = self.net.names["a"], 1
        self.net.publish()
        node = self.net.processes["a"] = Process(
            [PROGRAM, "node", "--config", config], keys / "log"
        )
        eventually(lambda: call("http://127.0.0.1:7200/readyz")[0] == 200)
        token.write_text("ended")
        eventually(lambda: "could not start again" in call("http://127.0.0.1:7200/readyz")[1])
        node.stop()
        self.net.names["a"] = machine
        self.net.publish()
