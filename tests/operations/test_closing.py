"""Of three domains, one is lost and one is given up. Both close, and the third goes on."""

from harness import Load, ask_list, call, erase_user, eventually, put_items, require, send_event
from test_traps import GRANT, OperatedCluster

PLACES = {"eu": "EU-DE", "us": "US-CA", "in": "IN"}
EU, US = "http://eu-edge:8080", "http://us-edge:8080"


class Closing(OperatedCluster):
    def close(self, domain, *words, code=0):
        return self.run_program("cluster", "close", "--domain", domain, *words, code=code)

    def visit_germany(self, name):
        token = self.login.mint(name, home="US-CA")
        eventually(lambda: require(f"{US}/v1/me/consent", "PUT", GRANT, token))
        like = {"id": "1", "item": "i1", "kind": "like"}
        eventually(lambda: send_event(EU, token, like)["stored"] == "linked@eu")
        return token

    def erase(self, token):
        """Returns a function that lists the other domains in the erasure's report."""
        url = f"{US}/v1/erasures/{erase_user(US, token)['id']}"
        return lambda: [part["domain"] for part in require(url, token=token)["slices"]]

    def test_1_a_lost_domain_closes_and_no_erasure_waits_for_it(self):
        for domain in PLACES:
            options = [
                *self.login.init_options(),
                "--groups",
                2,
                "--edge",
                f"http://{domain}-edge:8080",
            ]
            self.run_program("cluster", "init", "--cluster", "shop", "--domain", domain, *options)
        for count, domain in enumerate(("eu", "us"), 1):
            self.net.join(domain, self.invite(domain, domain, "--host", domain))
            self.wait_for_status(f"{count} of {count}", code=count - 1)
            router = ["--role", "router", "--location", PLACES[domain]]
            self.net.join(f"{domain}-edge", self.invite(f"{domain}-edge", domain, *router))
            self.wait_for_status(f"is well: {count} of {count}")
        self.net.join("in", self.invite("in", "in", "--host", "in"))
        self.assertIn("domain in has no usable address", self.wait_for_status("3 of 3", code=1))
        eventually(lambda: put_items(EU, self.login.mint("shop", "items:write")))
        eventually(lambda: self.run_program("status", code=1).count("; voters 3") == 2)
        self.run_program("cluster", "new-keys", "--domain", "in")
        token = self.visit_germany("gus")
        through = ["--through", "eu", "--accept-loss"]
        self.assertIn("leave --through out", self.close("in", *through, code=1))

        self.net.processes["in"].kill()
        self.wait_for_status("cluster close --domain in --through eu", code=1)
        list_domains = self.erase(token)
        self.assertIn("in", list_domains())
        eventually(lambda: "erasures or choices for in" in self.close("us", code=1))
        self.assertIn("--through", self.close("in", code=1))
        self.assertIn("All users of in are lost", self.close("in", *through))
        eventually(lambda: "nothing was changed" in self.close("us", code=1))
        self.assertEqual(list_domains(), ["eu"])
        self.wait_for_status("is well: 2 of 2")

    def test_2_a_running_domain_says_what_is_lost_and_hands_over_its_votes(self):
        token = self.visit_germany("hal")
        # The stop passes the lead of `control` and the catalog to the closing domain.
        self.net.processes["eu"].stop()
        self.net.join("eu", self.lines["eu"])
        self.wait_for_status("is well: 2 of 2")
        load = Load(EU, self.login.mint("anna"), "anna")
        removal = self.run_program("cluster", "remove", "us-west-1", "--domain", "us", code=1)
        self.assertIn("cluster close", removal)
        eventually(lambda: "about 1 users" in self.close("us", code=1))
        self.assertIn("stop the routers", self.close("us", "--accept-loss", code=1))
        self.net.processes["us-edge"].stop()
        print(eventually(lambda: self.close("us", "--accept-loss")), flush=True)
        self.assertIn("is closed", self.close("us", "--accept-loss"))
        self.assertIn("this domain is closed", call("http://us:7200/readyz")[1])
        self.net.burn("us")
        put_items(EU, self.login.mint("shop", "items:write"))
        load.finish()
        stranger = self.login.mint("ivy", home="US-CA")
        self.assertEqual(call(f"{EU}/v1/me/consent", "PUT", GRANT, stranger)[0], 403)
        self.assertTrue(ask_list(EU, stranger)["items"])
        self.assertTrue(require(f"{EU}/v1/me/export/local", token=token)["events"])
        erase_user(EU, token)
        self.assertFalse(require(f"{EU}/v1/me/export/local", token=token)["events"])

    def test_3_the_last_domain_restarts_and_grows_and_an_old_disk_opens_nothing(self):
        self.run_program("cluster", "new-keys")
        self.run_program("cluster", "compact")
        self.net.processes["eu"].stop()
        for host in ("eu", "in"):
            self.net.join(host, self.lines[host])
        self.wait_for_status("is well: 1 of 1")
        self.net.join("second", self.invite("second", "eu"))
        eventually(lambda: "domain in is closed" in self.net.processes["in"].log.read_text())
        self.assertNotIn("Domain in", self.wait_for_status("is well: 2 of 2"))
        self.assertIn("the only domain", self.close("eu", code=1))
