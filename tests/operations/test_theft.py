"""A node is stolen, and its domain replaces the keys. Later the domain returns with older disks."""

import base64
import json
import re
import shutil
import time

from harness import (
    NEW_KEY_STATUSES,
    Load,
    Login,
    ask_list,
    erase_user,
    eventually,
    mint_with_key,
    put_items,
    require,
)
from test_alone import HOMES, OperatedDomains, to_edge, wait_for_revocation

EU = to_edge("eu")
# The start of a user's key row: its format, and a wrapped key with its epoch and its nonce.
KEY_ROW = re.compile(rb"\x08\x01\x12[\x54\x74]\x08(.)\x12\x0c", re.DOTALL)
# The start of an Ed25519 public key in DER.
KEY_PREFIX = bytes.fromhex("302a300506032b6570032100")
# A node writes a mark every 10 s, and its peers hear of it within 5 s.
MARK_SECONDS = 20


def mint_for_mia(key):
    return mint_with_key(EU, key, "mia", late=NEW_KEY_STATUSES)


def ask(domain, token):
    return ask_list(to_edge(domain), token, late=NEW_KEY_STATUSES)


def decode(text):
    return base64.urlsafe_b64decode(text + "==")


class Theft(OperatedDomains):
    def start_load(self, domain, name):
        token = self.sign_up(domain, name, HOMES[domain])
        return Load(to_edge(domain), token, name, domain, pause=0.2)

    def list_epochs(self):
        """Returns the epochs that wrap the users' keys in the snapshots of one node."""
        files = (self.folder / "eu-0/data/snapshots").glob("users-*/*")
        return {epoch[0] for file in files for epoch in KEY_ROW.findall(file.read_bytes())}

    def check_signature(self, signed):
        message, signature = signed.rsplit(".", 1)
        number = json.loads(decode(message.split(".")[0]))["kid"]
        public = (self.folder / f"pki/eu/keys/receipt-{number}.pub").read_bytes()
        (key := self.folder / "public.der").write_bytes(KEY_PREFIX + public)
        (text := self.folder / "message").write_text(message)
        (proof := self.folder / "signature").write_bytes(decode(signature))
        files = ["-pubin", "-inkey", key, "-in", text, "-sigfile", proof]
        Login.openssl("pkeyutl", "-verify", "-rawin", *files)

    def test_01_the_keys_are_replaced_under_load_and_across_a_cut(self):
        self.add_domain("eu")
        eventually(lambda: put_items(EU, self.login.mint("shop", "items:write")))
        self.add_domain("us")
        key = self.create_key("eu", "shop")
        former = eventually(lambda: mint_for_mia(key))
        eventually(lambda: ask("eu", former) and ask("us", former))
        self.operate("eu", "revoke", "eu-2")
        self.assertIn("eu-2 does not answer", self.operate("eu", "new-keys", code=1))
        self.operate("eu", "remove", "eu-2")
        self.net.burn("eu-2")

        loads = [self.start_load(domain, f"{domain}-theft") for domain in self.domains]
        self.operate("eu", "compact")
        self.assertEqual(self.list_epochs(), {1})
        self.assertIn("receipt key 1", self.operate("eu", "new-keys"))
        require(f"{EU}/v1/recommendations", "POST", {}, former, status=401)
        wait_for_revocation(to_edge("us"), former)
        put_items(EU, self.login.mint("shop", "items:write"))
        self.operate("eu", "new-epoch")
        self.operate("eu", "compact")
        self.assertEqual(self.list_epochs(), {2})
        self.cut_off("eu")
        self.assertIn("receipt key 2", self.operate("eu", "new-keys"))
        self.heal()
        for load in loads:
            load.finish()

        eventually(lambda: ask("us", mint_for_mia(key)))
        self.add_machine("eu", "eu-2", "--host", "eu-2")
        self.wait_until_well()
        eventually((self.folder / "us-1/etc/keys/cluster-eu-2.key").exists)
        erasure = erase_user(EU, loads[0].token)
        self.check_signature(erasure["signature"])

    def swap_disks(self, hosts, put_away, put_in):
        for host in hosts:
            self.net.processes[host].kill()
        for host in hosts:
            (self.folder / host / "data").rename(self.folder / host / put_away)
            shutil.copytree(self.folder / host / put_in, self.folder / host / "data")
        for host in hosts:
            self.net.join(host, self.lines[host])

    def test_02_a_domain_with_older_disks_is_refused_until_the_newer_ones_are_back(self):
        hosts = [f"eu-{number}" for number in range(3)]
        self.swap_disks(hosts, "older", "older")
        self.wait_until_well()
        load = self.start_load("eu", "newer")
        time.sleep(MARK_SECONDS)
        load.finish()

        self.swap_disks(hosts, "newer", "older")
        for host in hosts:
            process = self.net.processes[host]
            self.assertNotEqual(process.child.wait(30), 0)
            self.assertIn("this disk is an older copy", process.log.read_text())
        self.net.join("eu-0", self.lines["eu-0"])
        self.assertEqual(self.net.processes["eu-0"].child.wait(30), 1)
        self.assertIn("older copy", self.net.processes["eu-0"].log.read_text().splitlines()[-1])
        ask_list(to_edge("us"))

        self.swap_disks(hosts, "refused", "newer")
        self.wait_until_well()
        eventually(load.check_stored)
