"""A router outlives the nodes that it first knew, and serves on without a quorum."""

import json
import subprocess
import time
import tomllib

from harness import (
    NEW_KEY_STATUSES,
    Load,
    ask_list,
    call,
    erase_user,
    eventually,
    mint_with_key,
    put_items,
    require,
)
from test_traps import EU, GRANT, OperatedCluster

READINESS = "http://edge:9080/readyz"
ROUTER = ["--role", "router", "--location", "EU-DE"]
LEASE_SECONDS = 60


def send_like(token, event):
    """Returns the status, and the store if the answer names one."""
    body = {"events": [{"id": event, "kind": "like", "item": "i1"}]}
    status, text = call(f"{EU}/v1/events", "POST", body, token, timeout_ms=1000)
    return status, json.loads(text).get("stored")


def ask_quickly(token):
    return ask_list(EU, token, timeout_ms=1000)


def export_events(token):
    return sorted(event["id"] for event in require(f"{EU}/v1/me/export", token=token)["events"])


class Routers(OperatedCluster):
    def start(self, *hosts):
        for host in hosts:
            self.net.join(host, self.lines[host])

    def kill(self, *hosts):
        for host in hosts:
            self.net.processes[host].kill()

    def restart_router(self):
        self.kill("edge")
        self.start("edge")
        return eventually(lambda: require(READINESS))

    def nodes_file(self):
        return self.folder / "edge/etc/identity.nodes"

    def test_1_all_join_at_once_and_the_router_restarts_without_the_first_node(self):
        login = self.login.init_options()
        self.run_program("cluster", "init", "--cluster", "shop", "--domain", "eu", *login)
        for host in "abc":
            self.invite(host, "eu", "--host", host)
        self.invite("edge", "eu", *ROUTER)
        self.start("edge", "a", "b", "c")
        self.wait_for_status("is well: 3 of 3")
        eventually(lambda: len(self.nodes_file().read_text().splitlines()) == 3)
        eventually(lambda: put_items(EU, self.login.mint("shop", "items:write")))
        # The settings rarely name the later nodes. They must not help here.
        settings = self.config("edge")
        settings.write_text(settings.read_text().replace('"b:', '"a:').replace('"c:', '"a:'))
        self.net.processes["a"].stop()
        self.assertEqual(self.restart_router()["warnings"], [])
        Load(EU, self.login.mint("anna"), "anna").finish()
        self.start("a")
        self.wait_for_status("is well: 3 of 3")

    def test_2_the_last_of_three_nodes_answers_each_list_and_keeps_each_event(self):
        key = self.run_program("key", "create", "shop").split()[-1]
        users = [self.login.mint(f"user-{number}") for number in range(5)]
        users.append(eventually(lambda: mint_with_key(EU, key, "kim", late=NEW_KEY_STATUSES)))
        for token in users:
            require(f"{EU}/v1/me/consent", "PUT", GRANT, token)
        self.kill("a", "b")
        time.sleep(2)
        sent = []

        def visit():
            sent.append(f"like-{len(sent):03}")
            for token in users:
                self.assertEqual(send_like(token, sent[-1]), (202, "buffer@eu"))
                self.assertTrue(ask_quickly(token)["items"])
            require(READINESS)

        end = time.monotonic() + LEASE_SECONDS + 2
        while time.monotonic() < end:
            visit()
            time.sleep(1)
        self.assertIn("grants a lease", self.restart_router()["warnings"][0])
        visit()
        self.kill("c")
        self.start("c")
        self.assertEqual(
            eventually(lambda: ask_quickly(users[0]))["decision"]["variant"], "editorial"
        )
        visit()
        self.assertEqual(send_like(self.login.mint("gus", home="US-CA"), "abroad"), (503, None))

        self.kill("c")
        self.start("a", "b")
        refusing, erasing, *others = users
        eventually(lambda: require(f"{EU}/v1/me/consent", "PUT", {"consent": "refused"}, refusing))
        eventually(lambda: erase_user(EU, erasing))
        self.start("c")
        eventually(lambda: all(export_events(token) == sent for token in others))
        eventually(lambda: not any((self.folder / "c/data/buffer").iterdir()))
        self.assertEqual(export_events(refusing) + export_events(erasing), [])
        print(f"\n  {len(sent) * len(users)} lists and as many events, none failed", flush=True)

    def test_3_a_running_router_whose_nodes_are_gone_takes_a_new_invitation(self):
        self.wait_for_status("is well: 3 of 3")
        self.kill("edge")
        settings = self.config("edge")
        settings.write_text(settings.read_text().replace('"a:', '"gone:') + "# ours\n")
        self.nodes_file().unlink()
        self.start("edge")
        eventually(lambda: "answers at gone:7100" in call(READINESS)[1])
        join = self.net.join_command("edge", self.invite("edge", "eu", *ROUTER))
        subprocess.run([*join, "--no-serve"], check=True, capture_output=True)
        eventually(lambda: require(READINESS))
        self.assertIn("# ours", settings.read_text())
        addresses = [node["address"] for node in tomllib.loads(settings.read_text())["nodes"]]
        self.assertEqual(addresses, ["a:7100", "b:7100", "c:7100"])
        self.restart_router()

    def test_4_an_idle_router_leaves_removed_nodes_that_still_run(self):
        for name in ("eu-west-1", "eu-west-2"):
            self.run_program("cluster", "remove", name)
        eventually(lambda: self.nodes_file().read_text() == "eu-west-3 eu eu-west c:7100\n", 10)
        eventually(lambda: "router_nodes_up 1\n" in call("http://edge:9080/metrics")[1], 15)
        self.assertNotIn("no router", self.wait_for_status("is well: 1 of 1"))
        self.assertEqual(ask_quickly(None)["served_by"]["node"], "eu-west-3")
