"""`bailiwick serve`, as docs/guides/one-machine.md tells it. FirstDay needs no root."""

import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import tomllib
import unittest
import urllib.request
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from harness import (
    PROGRAM,
    Load,
    Login,
    Process,
    ask_list,
    call,
    check_report_after_repair,
    eventually,
    mint_with_key,
    require,
    run_to_end,
    sign_report,
)
from machines import Network

DOCS = Path(__file__).resolve().parents[2] / "docs/guides"
PRODUCTS = "id,title,editorial_rank\n" + "".join(f"i{n},Item {n},{n + 1}\n" for n in range(20))


def find_free_port(first):
    for port in range(first, first + 50):
        with suppress(OSError), ExitStack() as servers:
            for offset in (0, 1000, 2100, 2200):
                servers.enter_context(socket.create_server(("127.0.0.1", port + offset)))
            return port
    raise AssertionError("no port is free")


class RefusingBucket(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(403)
        self.end_headers()
        self.wfile.write(b"<Error><Code>InvalidAccessKeyId</Code></Error>")

    def log_message(self, *_):
        pass


class ServeStory(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.shop = self.root / "shop"
        self.shop.mkdir()
        (self.root / "products.csv").write_text(PRODUCTS)

    def run_command(self, *words, code=0, launch=(PROGRAM,), **env):
        command = [*launch, *map(str, words)]
        done = run_to_end(command, cwd=self.shop, timeout=120, env=os.environ | env)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr if code else done.stdout.strip()

    def assert_refused(self, pattern, *flags, **options):
        self.assertRegex(self.run_command("serve", *flags, code=1, **options), pattern)

    def launch_serve(self, *flags, launch=(PROGRAM,)):
        (log := self.root / f"{self.shop.name}.log").write_text("")
        serve = Process([*launch, "serve", *map(str, flags)], log, cwd=self.shop)
        self.addCleanup(serve.kill)
        return serve

    def start_serve(self, *flags, launch=(PROGRAM,)):
        serve = self.launch_serve(*flags, launch=launch)
        log = serve.log
        eventually(lambda: "Bailiwick is " in log.read_text() or serve.child.poll() is not None)
        ready = re.search(r"Bailiwick is ready at (\S+),", log.read_text())
        self.assertTrue(ready, log.read_text()[-3000:])
        self.edge = ready[1]
        return serve

    def open_shop(self):
        self.run_command("import", "items", "../products.csv")
        self.key = self.run_command("key", "create", "shop")

    def mint_token(self, user, home="DE"):
        return mint_with_key(self.edge, self.key, user, home)

    def visit_console(self, *flags):
        link = self.run_command("console", *flags)
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor()
        browser = urllib.request.build_opener(*handlers)
        with browser.open(link) as first:
            console = first.url.removesuffix("/upload")
        pages = {}
        for page in ("cluster", "upload", "products", "v1/items", "report", "requests", "audit"):
            with browser.open(f"{console}/{page}") as answer:
                pages[page] = answer.read().decode()
                self.assertNotRegex(pages[page], "bwk_|lacks the scope")
        self.assertEqual(call(link)[0], 401, "a link works once")
        self.assertEqual(call(f"{console}/links", "POST", "bwk_eu_unknown")[0], 401)
        return pages


class FirstDay(ServeStory):
    def setUp(self):
        super().setUp()
        self.port = find_free_port(21000)
        self.flags = ["--location", "DE", "--bind", "127.0.0.1", "--port", self.port]

    def test_four_commands_give_a_list_and_the_folder_keeps_all(self):
        serve = self.start_serve(*self.flags, "--host-places", "UK,CH", "--groups", 5)
        self.open_shop()
        groups = json.loads(self.run_command("cluster", "status", "--json"))["groups"]
        self.assertEqual(sum(group["group"].startswith("users") for group in groups), 5)
        self.assertTrue(ask_list(self.edge, self.key)["items"])
        made = run_to_end([PROGRAM, "key", "create", "vod", "--client", "vod"], cwd=self.shop)
        self.assertIn("the key's service is `general`", made.stderr)
        operator = (self.shop / "keys/operator.key").read_text().strip()
        require(f"{self.edge}/v1/keys", "POST", {"name": "staff-ben"}, operator, status=400)
        advice = r"import items.*\n.*key create.*\n.*curl(?s:.*)Copy \S*/pki/.*No backup opens"
        self.assertRegex(serve.log.read_text(), advice)
        self.assertEqual({path.name for path in self.shop.iterdir()}, {"pki", "keys", "data"})
        user = {"X-User": "ann", "X-User-Home": "GB"}
        minted = require(f"{self.edge}/v1/tokens", "POST", {}, self.key, headers=user)
        self.assertTrue(minted["data_page"].startswith(f"{self.edge}/me#"))
        british = self.mint_token("ann", "GB")
        require(f"{self.edge}/v1/me/consent", "PUT", {"consent": "granted"}, british)
        self.assertIn("policy:read", self.run_command("console", "--token", self.key, code=1))
        self.assert_refused("already runs.*stop it", *self.flags)
        self.assertIn("real keys", self.run_command("dev", "--dir", ".", "--fresh", code=1))
        serve.kill()

        self.assert_refused("serves EU-DE", "--location", "US-CA")
        self.assert_refused("only at the first start", "--host-places", "JP")
        self.assert_refused("has 5 groups.*More groups", "--groups", 12)
        for name, words in (("data", "data is empty.*--restore"), ("keys", "not its keys/")):
            (self.shop / name).rename(self.root / name)
            self.assert_refused(words, *self.flags)
            (self.root / name).rename(self.shop / name)

        # The folder moves and gets another port, and the root key is gone.
        self.shop = self.shop.rename(self.root / "moved")
        shutil.rmtree(self.shop / "pki")
        serve = self.start_serve("--port", find_free_port(self.port + 1))
        self.assertIn("granted", self.run_command("user", "export", "ann", "--home", "UK"))
        self.assertTrue(ask_list(self.edge, self.key)["items"])
        self.visit_console()
        serve.stop()

    def test_until_undoes_an_imported_order_that_has_followed_a_login(self):
        flags = ["--location", "US-TX", *self.flags[2:], "--backup", "../backup"]
        serve = self.start_serve(*flags)
        self.open_shop()
        account, unmarked = (self.mint_token(name, "US-TX") for name in ("ann", "g4711"))
        require(f"{self.edge}/v1/me/merge", "POST", {"token": unmarked}, account, status=403)
        user = {"X-User": "g4711", "X-User-Home": "US-TX", "X-User-Age-Band": "18+"}
        minted = require(f"{self.edge}/v1/tokens", "POST", {"guest": True}, self.key, headers=user)
        guest = minted["token"]
        like = {"id": "1", "item": "kept", "kind": "like"}
        require(f"{self.edge}/v1/events", "POST", {"events": [like]}, guest)
        ordered = datetime.now(UTC).isoformat()
        require(f"{self.edge}/v1/me/merge", "POST", {"token": guest}, account)
        self.run_command("backup", "now")
        until = datetime.now(UTC).isoformat()
        (self.root / "wrong.csv").write_text(f"user,item,order,time\ng4711,wrong,7,{ordered}\n")
        self.run_command("import", "events", "../wrong.csv", "--home", "US-TX", "--age", "18+")

        def list_items():
            export = require(f"{self.edge}/v1/me/export", token=account)
            return {event["item"] for event in export["events"]}

        self.assertEqual(list_items(), {"kept", "wrong"})
        self.run_command("backup", "now")
        serve.stop()
        shutil.rmtree(self.shop / "data")
        self.start_serve("--restore", "--until", until)
        self.assertEqual(eventually(list_items), {"kept"})

    def test_a_refusal_counts_in_a_line_that_gives_no_event(self):
        self.start_serve(*self.flags)
        self.open_shop()
        lines = "user,item,order,quantity,consent\nann,i1,1,1,granted\nann,i2,2,-1,withdrawn\n"
        (self.root / "orders.csv").write_text(lines)
        run_to_end([PROGRAM, "import", "events", "../orders.csv", "--home", "DE"], cwd=self.shop)
        export = require(f"{self.edge}/v1/me/export", token=self.mint_token("ann"))
        self.assertEqual((export["consent"]["consent"], export["events"]), ("withdrawn", []))

    def test_the_public_port_stays_on_loopback_until_it_has_tls_or_a_bind(self):
        def read_addresses():
            router = tomllib.loads((self.shop / "keys/router/router.toml").read_text())
            node = tomllib.loads((self.shop / "keys/node/node.toml").read_text())
            return [it.rpartition(":")[0] for it in (router["listen"], node["listen"]["edge"])]

        first = ["--location", "DE", "--host", "127.0.0.1", "--port", self.port]
        banner = self.run_command("serve", "--no-serve", *first)
        self.assertRegex(banner, "Only this machine reaches.*--tls-certificate.*--bind 0.0.0.0")
        self.assertEqual(read_addresses(), ["127.0.0.1", "0.0.0.0"])

        self.write_certificate("shop.invalid", days=90)
        tls = ["--tls-certificate", "../public.pem", "--tls-key", "../public.key"]
        for flags, expected in [
            (tls, ["0.0.0.0", "0.0.0.0"]),
            (["--bind", "127.0.0.1"], ["127.0.0.1", "127.0.0.1"]),
            (tls, ["127.0.0.1", "127.0.0.1"]),
        ]:
            self.run_command("serve", "--no-serve", *flags)
            self.assertEqual(read_addresses(), expected)

    def test_no_command_in_a_failed_trial_or_a_fresh_copy_reaches_the_shop(self):
        self.start_serve(*self.flags)
        self.open_shop()
        real = self.shop
        shutil.copytree(real / "pki", self.root / "trial/pki")
        shutil.copytree(real, self.root / "copy", symlinks=True, ignore=lambda *_: ["data"])

        self.shop = self.root / "trial"
        trial = ["--port", find_free_port(self.port + 1), "--restore", "--trial"]
        self.assert_refused("has no backup", *self.flags[:4], *trial, "--backup", "../typo")
        self.assertIn("trial has not started", self.run_command("key", "revoke", "shop", code=1))
        self.shop = self.root / "copy"
        for words in (["key", "revoke", "shop"], ["user", "erase", "ann", "--home", "DE"]):
            self.assertIn("this folder is a copy", self.run_command(*words, code=1))
        self.assertTrue(ask_list(self.edge, self.key)["items"])

    def test_a_user_can_withdraw_unblock_and_erase_after_the_clock_was_ahead(self):
        library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
        clock = [f"LD_PRELOAD={library}", "FAKETIME=+2h", "DONT_FAKE_MONOTONIC=1"]
        serve = self.start_serve(*self.flags)
        self.open_shop()
        serve.stop()

        def send(name, method, path, body=None, status=200):
            user = {"X-User": name, "X-User-Home": "DE", "X-User-Age-Band": "18+"}
            url = f"{self.edge}/v1/{path}"
            return require(url, method, body, self.key, headers=user, status=status)

        serve = self.start_serve(launch=("env", *clock, PROGRAM))
        for name in ("ann", "ben"):
            send(name, "PUT", "me/consent", {"consent": "granted"})
        send("ann", "POST", "events", {"events": [{"id": "1", "item": "i1", "kind": "block"}]})
        serve.stop()

        self.start_serve()
        refusals = {"consent": "withdrawn", "toggle": "off"}
        self.assertLessEqual(refusals.items(), send("ann", "PUT", "me/consent", refusals).items())
        send("ann", "POST", "events", {"events": [{"id": "2", "item": "i1", "kind": "unblock"}]})
        self.assertEqual(send("ann", "GET", "me/export")["blocked"], [])
        send("ben", "DELETE", "me", status=202)
        self.assertFalse(send("ben", "GET", "me/export")["found"])

    def test_the_page_on_feeds_prints_what_it_promises(self):
        if not (shutil.which("curl") and shutil.which("jq")):
            print("SKIP feeds_page: needs curl and jq")
            return
        page = (DOCS / "feeds.md").read_text()
        start, setup = re.findall(r"```sh\n(.*?)```", page, re.S)
        self.start_serve(*start.split()[2:], *self.flags[2:])
        (dialog,) = re.findall(r"```console\n(.*?)```", page, re.S)
        lines = dialog.splitlines()
        typed = [line.removeprefix("$ ") for line in lines if line.startswith(("$ ", " "))]
        printed = [line for line in lines if not line.startswith(("$ ", " "))]
        script = f"set -e\nbailiwick() {{ '{PROGRAM}' \"$@\"; }}\n{setup}" + "\n".join(typed)
        output = self.run_command("-c", script, launch=("bash",), ROUTER=self.edge)
        self.assertEqual(output.splitlines()[-len(printed) :], printed)

        self.assertIn("app app (vod)", self.run_command("key", "list"))
        self.run_command("key", "create", "store", "--service", "general")
        self.assertIn("app store (general)", self.run_command("key", "list"))
        texts = require(f"{self.edge}/v1/shop?language=de")["texts"]["de"]
        self.assertIn("abspielen", texts["row.ask"])

    def test_bad_input_is_named_and_leaves_the_folder_empty(self):
        self.assert_refused("--location DE")
        self.assert_refused(
            "no policy pack covers the jurisdiction XX.*such as DE", "--location", "XX"
        )
        self.assert_refused("no transfer.*leave it out", *self.flags, "--host-places", "UK,CN")
        self.assert_refused("copy of pki/", *self.flags, "--restore")
        self.assert_refused("another disk", *self.flags, "--backup", "../shop/data/backup")
        self.assertIn("https://", self.run_command("serve", "--edge", "shop.invalid", code=2))
        for path in ("my recs", "a/../b"):
            edge = ["--edge", f"https://shop.invalid/{path}"]
            self.assertIn("no blanks, `..`", self.run_command("serve", *edge, code=2))
        image = {"BAILIWICK_ROUTER_LISTEN": "0.0.0.0:8080"}
        self.assert_refused(f"ROUTER_LISTEN=127.0.0.1:{self.port}", *self.flags, **image)
        tls = ["--tls-certificate", "../products.csv", "--tls-key", "../products.csv"]
        self.assert_refused("products.csv.*PEM", *self.flags, *tls)
        for port in (self.port, self.port + 2100):
            with socket.create_server(("127.0.0.1", port)):
                self.assert_refused(f":{port}: .*another --port", *self.flags)

        bucket = self.enterContext(HTTPServer(("127.0.0.1", 0), RefusingBucket))
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        self.addCleanup(bucket.shutdown)
        env = {"AWS_ACCESS_KEY_ID": "wrong", "AWS_SECRET_ACCESS_KEY": "wrong"}
        env |= {"AWS_ENDPOINT": f"http://127.0.0.1:{bucket.server_port}", "AWS_REGION": "eu"}
        self.assert_refused("InvalidAccessKeyId.*AWS_", *self.flags, "--backup", "s3://b/p", **env)
        self.assertEqual(list(self.shop.iterdir()), [])

        (self.shop / ".bailiwick/tokens").mkdir(parents=True)
        (self.shop / ".bailiwick/tokens/signing.pem").touch()
        for folder in (".", ".bailiwick"):
            self.assert_refused("`bailiwick dev`.*--dir", *self.flags, "--dir", folder)

    def write_certificate(self, name, days):
        request = ["openssl", "req", "-new", "-newkey", "ed25519", "-nodes", "-subj", "/CN=shop"]
        request += ["-addext", f"subjectAltName=DNS:{name}", "-keyout", "new.key", "-out", "csr"]
        sign = ["openssl", "x509", "-req", "-in", "csr", "-key", "new.key", "-days", str(days)]
        for command in (request, [*sign, "-copy_extensions", "copy", "-out", "new.pem"]):
            subprocess.run(command, cwd=self.root, check=True, capture_output=True)
        for ending in ("key", "pem"):
            (self.root / f"new.{ending}").rename(self.root / f"public.{ending}")

    def test_a_bad_public_certificate_is_named_until_it_is_renewed(self):
        self.write_certificate("shop.invalid", days=-1)
        tls = ["--tls-certificate", "../public.pem", "--tls-key", "../public.key"]
        tls += ["--tls-root", "../public.pem"]
        serve = self.start_serve(*self.flags, *tls, "--edge", "https://shop.invalid")
        self.assertRegex(serve.log.read_text(), "Warning: .* has expired on .*: renew it")
        for mend in ("browsers refuse it: renew it", "is not for shop.invalid: get one"):
            for command in ("status", "doctor"):
                words = [PROGRAM, command]
                eventually(lambda w=words, m=mend: m in run_to_end(w, cwd=self.shop).stdout)
            self.assertIn(mend, serve.log.read_text())
            self.assertIn(mend, self.visit_console()["cluster"])
            self.write_certificate("other.invalid", days=90)
        self.write_certificate("shop.invalid", days=90)
        eventually(lambda: "is well" in self.run_command("status"))

    def test_a_full_disk_is_named(self):
        script = f'mount -t tmpfs -o size=4k none {self.shop} && exec "$@"'
        on_full_disk = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh"]
        if subprocess.run([*on_full_disk, "true"], capture_output=True).returncode:
            print("SKIP serve_full_disk: needs a mount namespace")
            self.skipTest("no mount namespace")
        flags = [*self.flags, "--dir", self.shop]
        self.assert_refused("0 MiB free.*make room", *flags, launch=[*on_full_disk, PROGRAM])


class LaterDays(ServeStory):
    def setUp(self):
        super().setUp()
        self.net = Network(self.root)
        self.addCleanup(self.net.close)

    def start_on(self, machine, *flags):
        self.net.plug(machine)
        flags = ("--location", "DE", "--bind", "0.0.0.0", *flags)
        serve = self.start_serve(*flags, launch=self.net.command(machine))
        self.edge = f"http://{machine}:8080"
        return serve

    def open_shop_on(self, machine):
        self.run_command("import", "items", "../products.csv", launch=self.net.command(machine))
        self.key = self.run_command("key", "create", "shop")

    def wait_for_status(self, pattern, count=1):
        eventually(lambda: len(re.findall(pattern, self.run_command("status"))) == count)

    def lacks_only_a_router_in_us(self):
        done = run_to_end([PROGRAM, "status"], cwd=self.shop)
        assert "4 of 4 nodes" in done.stdout and "us has no usable address" in done.stdout, done
        return "things to mend: 1\n" in done.stderr

    def try_restore_on(self, machine):
        """Runs a trial beside the real cluster. Neither may learn of the other."""
        self.run_command("backup", "now", "--domain", "eu")
        shop, edge = self.shop, self.edge
        self.shop = self.root / "trial"
        shutil.copytree(shop / "pki", self.shop / "pki")
        self.start_on(machine, "--restore", "--trial")
        self.assertEqual(len(ask_list(self.edge, self.key)["items"]), 20)
        status = run_to_end([PROGRAM, "status", "--domain", "eu"], cwd=self.shop).stdout
        self.assertIn("1 of 1 nodes", status)
        self.shop, self.edge = shop, edge
        self.assertTrue(self.lacks_only_a_router_in_us())

    def refuse_copy_on(self, machine):
        # The node runs, so files can vanish meanwhile.
        with suppress(shutil.Error):
            shutil.copytree(self.shop, self.root / "copy", symlinks=True)
        flags = ["--dir", "../copy", "--host", machine, "--port", 8480]
        self.assert_refused("make a trial.*--moved", *flags, launch=self.net.command(machine))
        shutil.rmtree(self.root / "copy/pki")
        self.assert_refused("make a trial.*--moved", *flags, launch=self.net.command(machine))

    def test_it_grows_to_three_nodes_and_a_second_domain_under_load(self):
        self.start_on("a", "--edge", "http://a:8080", "--backup", "../backup")
        self.open_shop_on("a")
        load = Load(self.edge, self.mint_token("ann"), "growth")
        for host in ("b", "c"):
            self.net.join(host, self.run_command("cluster", "invite", "--region", "eu-de"))
        self.wait_for_status("voters 3", 14)
        second = ["--cluster", "shop", "--domain", "us", "--edge", "http://d:8080"]
        self.run_command("cluster", "init", *second)
        first = ["--domain", "us", "--region", "us-east", "--host", "d"]
        self.net.join("d", self.run_command("cluster", "invite", *first))
        eventually(self.lacks_only_a_router_in_us)
        self.try_restore_on("t")
        self.refuse_copy_on("t")
        load.finish()
        self.assertTrue(self.run_command("key", "create", "mail").startswith("bwk_eu_"))

        # A machine gets another name, long after its invitation was deleted.
        self.net.processes.pop("c").stop()
        self.net.names["e"] = self.net.names.pop("c")
        self.net.publish()
        join = self.net.command("e", "join", "--host", "e", "--dir", self.root / "c/etc")
        self.net.processes["e"] = Process(join, self.root / "e.log")
        roster = self.shop / "pki/eu/roster.toml"
        eventually(lambda: self.lacks_only_a_router_in_us() and '"e:7100"' in roster.read_text())

    def lose_the_first_of_three(self, *flags):
        """Returns the id of a decision of the lost machine, and a key of staff."""
        serve = self.start_on("a", *flags)
        self.open_shop_on("a")
        log_id = ask_list(self.edge, self.mint_token("ann"))["decision"]["log_id"]
        invite = ["cluster", "invite", "--region", "eu-de"]
        self.net.join("b", self.run_command(*invite, "--role", "both", "--location", "EU-DE"))
        self.net.join("c", self.run_command(*invite))
        self.wait_for_status("voters 3", 14)
        for host in "bc":
            eventually(lambda h=host: "is ready." in self.net.processes[h].log.read_text())
        scope = "policy:read audit:read privacy:requests"
        staff = self.run_command("key", "create", "officer", "--scope", scope)
        self.edge = "http://b:8080"
        self.assertEqual(sign_report(self.edge, staff)["log"]["result"], "passed")
        if flags:
            self.run_command("backup", "now")
        serve.kill()
        for folder in ("keys", "data"):
            shutil.rmtree(self.shop / folder)
        eventually(lambda: "It began" in run_to_end([PROGRAM, "status"], cwd=self.shop).stdout)
        return log_id, staff

    def remove_the_first(self):
        told = self.run_command("cluster", "remove", "eu-de-1", "--first-machine")
        self.assertRegex(told, "(?s)eu-de-router-1 has so far are revoked.*operator is revoked")

    def test_without_a_backup_a_lost_machine_makes_the_report_incomplete(self):
        _, staff = self.lose_the_first_of_three()
        self.remove_the_first()
        for name in ("log", "replay"):
            check = sign_report(self.edge, staff)[name]
            self.assertEqual(check["result"], "incomplete")
            self.assertRegex(check["detail"], r"eu-de-1 was lost, with records of \d{4}-")

    def test_a_lost_machine_s_decisions_come_from_the_backup_unless_that_was_changed(self):
        log_id, staff = self.lose_the_first_of_three("--backup", "../backup")
        part = next(self.root.glob("backup/eu/decisions/eu-de-1.*/*.batches/000000"))
        whole = part.read_bytes()
        part.write_bytes(whole[:-1] + bytes([whole[-1] ^ 1]))
        self.remove_the_first()
        self.assertEqual(sign_report(self.edge, staff)["log"]["result"], "failed")
        findings = require(f"{self.edge}/v1/audit/verify", token=staff)["findings"]
        self.assertIn("put the original object back", findings[0]["problem"])

        part.write_bytes(whole)
        checks = sign_report(self.edge, staff)
        self.assertEqual([checks[name]["result"] for name in ("log", "replay")], ["passed"] * 2)
        found = require(f"{self.edge}/v1/me/export", token=self.mint_token("ann"))
        self.assertIn(log_id, [decision["log_id"] for decision in found["decisions"]])
        self.assertEqual(found["lost_logs"], [])
        # A file that goes missing afterwards is no loss of the machine.
        for file in self.root.glob("[bc]/data/decisions/eu-de-1.*/*.batches"):
            file.unlink()
        self.assertEqual(sign_report(self.edge, staff)["log"]["result"], "failed")

    def test_an_empty_machine_restores_it_from_the_first_day_s_pki(self):
        serve = self.start_on("a", "--host-places", "UK", "--backup", "../backup")
        shutil.copytree(self.shop / "pki", self.root / "safe")
        self.open_shop_on("a")
        load = Load(self.edge, self.mint_token("ann", "UK"), "before")
        load.finish()
        lost_key = (self.shop / "keys/operator.key").read_text().strip()
        self.run_command("backup", "now")
        serve.kill()
        shutil.rmtree(self.shop)

        self.shop.mkdir()
        self.assert_refused("already has a backup", "--location", "DE", "--backup", "../backup")
        shutil.copytree(self.root / "safe", self.shop / "pki")
        self.assert_refused("add --restore", "--location", "DE")
        self.assert_refused("no backup", "--location", "DE", "--restore", "--backup", "../other")
        serve = self.start_on("b", "--restore")
        load.edge = self.edge
        load.check_stored()
        self.assertEqual(call(f"{self.edge}/v1/cluster", token=lost_key)[0], 401)
        self.run_command("cluster", "revoke", "--former-issuers")
        self.wait_for_status("is well: 1 of 1")
        load = Load(self.edge, self.mint_token("ben"), "after")
        load.finish()

        # Now only the data disk is lost.
        serve.stop()
        shutil.rmtree(self.shop / "data")
        self.start_serve("--restore", launch=self.net.command("b"))
        load.check_stored()
        check_report_after_repair(load.edge, self.shop)

    def test_a_restore_names_the_domain_that_the_first_day_s_pki_lacks(self):
        serve = self.start_on("a", "--edge", "http://a:8080", "--backup", "../backup")
        shutil.copytree(self.shop / "pki", self.root / "first")
        self.open_shop_on("a")
        init = ["cluster", "init", "--cluster", "shop", "--domain", "us", "--edge", "http://d:8080"]
        machine = ["--region", "us-east", "--host", "d", "--location", "US-CA"]
        self.net.join("d", self.run_command(*init, *machine))
        self.wait_for_status("is well: 2 of 2")
        self.assertEqual(self.run_command("cluster", "trust").count("trust eu, us"), 2)
        self.run_command("backup", "now", "--domain", "eu")
        serve.kill()
        (self.shop / "pki").rename(self.root / "newer")
        shutil.rmtree(self.shop)

        shutil.copytree(self.root / "first", self.shop / "pki")
        self.net.plug("b")
        restore = ["--location", "DE", "--bind", "0.0.0.0", "--restore"]
        self.assert_refused("lacks the trust in us", *restore, launch=self.net.command("b"))
        shutil.rmtree(self.shop / "pki")
        (self.root / "newer").rename(self.shop / "pki")
        serve = self.launch_serve(*restore, launch=self.net.command("b"))
        # Of two domains, `us` alone has no majority of the shared groups.
        advice = r"`bailiwick (cluster recover .*?)`"
        command = eventually(lambda: re.search(advice, serve.log.read_text()))[1]
        serve.stop()
        recover = [PROGRAM, *command.split(), "--accept-loss"]
        eventually(lambda: run_to_end(recover, cwd=self.shop).returncode == 0)
        self.start_serve(*restore, launch=self.net.command("b"))
        eventually(lambda: ask_list("http://b:8080")["items"])
        self.assertIn("joined eu go on", self.run_command("cluster", "revoke", "--former-issuers"))

    def test_a_killed_setup_goes_on_and_the_serving_process_opens_no_root_key(self):
        cut = Process(
            [PROGRAM, "serve", "--location", "DE", "--no-serve"], self.root / "cut", cwd=self.shop
        )
        eventually((self.shop / "data/meta").exists)
        cut.kill()
        trace = ["strace", "--daemonize", "--follow-forks", "--seccomp-bpf", "--trace=openat"]
        trace += ["--output", self.root / "calls", PROGRAM]
        serve = self.start_serve("--location", "DE", launch=trace)
        readers = re.findall(r"^(\d+) .*/ca\.key", (self.root / "calls").read_text(), re.MULTILINE)
        self.assertTrue(readers)
        self.assertFalse(set(readers) & set(os.listdir(f"/proc/{serve.child.pid}/task")))
        self.open_shop()

    def test_tls_and_the_documented_login_of_staff_come_later(self):
        self.run_command("serve", "--location", "DE", "--no-serve")
        login = Login(self.root)
        section = (DOCS / "operations.md").read_text().split("### A login for staff")[1]
        provider, console = re.findall(r"```toml\n(.*?)```", section, re.DOTALL)[:2]
        provider = provider.replace("https://login.example.org", "bailiwick")
        for role in ("node", "router"):
            with (self.shop / f"keys/{role}/{role}.toml").open("a") as file:
                file.write(f'\n{provider}jwks = "{login.jwks}"\n')
        certificate, key = self.root / "public.pem", self.root / "public.key"
        request = ["req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=shop.invalid"]
        login.openssl(*request, "-out", certificate, "-keyout", key)
        flags = ["--tls-certificate", certificate, "--tls-key", key, "--tls-root", certificate]
        self.run_command("serve", *flags, "--edge", "https://shop.invalid", "--no-serve")
        self.start_serve()
        self.assertEqual(self.edge, "https://127.0.0.1:8080")
        self.open_shop()
        (self.root / "orders.csv").write_text("user,item,kind\nann,i1,purchase\n")
        self.run_command("import", "events", "../orders.csv", "--home", "DE", "--age", "18+")
        asked = tomllib.loads(console)["console"]
        staff = login.mint("zoe", " ".join(asked["scopes"]), issuer=asked["issuer"])
        self.visit_console("--token", staff)
        self.run_command("audit", "verify", "--token", staff)
