"""A new domain recommends from the counts of its neighbor, until that one closes."""

import json
import time

from harness import eventually, put_items, require
from test_traps import GRANT, OperatedCluster

EU, US = "http://eu-edge:8080", "http://us-edge:8080"
POPULAR = {"row": "popular", "fill": False}
TOGETHER = {"row": "together", "fill": False, "context": {"item": "i7"}}


def list_reasons(edge, request):
    items = require(f"{edge}/v1/recommendations", "POST", request)["items"]
    return {entry["item"]: entry["why"][0]["key"] for entry in items}


class Sharing(OperatedCluster):
    def add_domain(self, domain, place, count):
        scopes = "recommend,events,person,items:write,cluster:admin"
        options = [*self.login.init_options(scopes), "--edge", f"http://{domain}-edge:8080"]
        self.run_program(
            "cluster", "init", "--cluster", "shop", "--domain", domain, "--groups", 2, *options
        )
        self.net.join(domain, self.invite(domain, domain, "--host", domain))
        router = ["--role", "router", "--location", place]
        eventually(lambda: self.invite(f"{domain}-edge", domain, *router))
        self.net.join(f"{domain}-edge", self.lines[f"{domain}-edge"])
        self.wait_for_status(f"is well: {count} of {count}")

    def restart_nodes(self, **env):
        for domain in ("eu", "us"):
            self.net.processes[domain].stop()
            self.net.join(domain, self.lines[domain], **env)
        self.wait_for_status("is well: 2 of 2")

    def audit(self, code):
        tokens = [self.login.mint("audrey", "cluster:admin", home) for home in ("EU-DE", "US-CA")]
        flags = [word for token in tokens for word in ("--token", token)]
        text = self.run_program("audit", "residency", "--json", "--router", EU, *flags, code=code)
        return json.JSONDecoder().raw_decode(text)[0]

    def test_1_a_new_domain_answers_from_its_neighbor_s_counts_within_five_minutes(self):
        self.add_domain("us", "US-CA", 1)
        eventually(lambda: put_items(US, self.login.mint("shop", "items:write", "US-CA")))
        order = [{"id": i, "item": i, "kind": "purchase", "order": "1"} for i in ("i7", "i8")]
        for number in range(25):
            token = self.login.mint(f"buyer-{number}", home="US-CA")
            require(f"{US}/v1/me/consent", "PUT", GRANT, token)
            require(f"{US}/v1/events", "POST", {"events": order}, token)
        eventually(lambda: "i8" in list_reasons(US, TOGETHER))

        began = time.monotonic()
        self.add_domain("eu", "EU-DE", 2)
        eventually(lambda: list_reasons(EU, POPULAR).get("i7") == "popular_elsewhere")
        eventually(lambda: list_reasons(EU, TOGETHER).get("i8", "").endswith("_elsewhere"))
        seconds = time.monotonic() - began
        print(f"eu answered {seconds:.0f} s after its `cluster init`", flush=True)
        self.assertLess(seconds, 300)

    def test_2_the_audit_finds_tables_that_an_injected_bug_has_sent_too_far(self):
        self.assertTrue(eventually(lambda: self.audit(code=0))["ok"])
        self.restart_nodes(BAILIWICK_MUTANT="share-beyond-reach")
        hits = eventually(lambda: self.audit(code=1)["hits"])
        self.assertEqual({(hit["node"][:2], hit["what"]) for hit in hits}, {("us", "tables")})
        self.restart_nodes()

    def test_3_the_counts_of_a_closed_domain_are_deleted(self):
        eventually(lambda: "i7" in list_reasons(EU, POPULAR))
        self.net.processes["us-edge"].stop()
        eventually(lambda: self.run_program("cluster", "close", "--domain", "us", "--accept-loss"))
        eventually(lambda: not list_reasons(EU, POPULAR) and not list_reasons(EU, TOGETHER))
