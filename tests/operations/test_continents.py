"""Three regions at real distances. The lines of docs/guides/regions.md build the cluster."""

import json
import os
import random
import re
import shutil
import statistics
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import count, pairwise
from pathlib import Path

import httpx
from bailiwick import Client, OverloadedError, UnavailableError, UncertainError

from harness import (
    FULL_VARIANT,
    LATE_STATUSES,
    NEW_KEY_STATUSES,
    PROGRAM,
    LateAnswerError,
    Process,
    ask_list,
    call,
    check_status,
    eventually,
    mint_with_key,
    require,
    run_to_end,
)
from machines import Continents

PAGE = Path(__file__).resolve().parents[2] / "docs/guides/regions.md"
ROUND_TRIPS = {("eu", "us"): 0.09, ("us", "jp"): 0.16, ("eu", "jp"): 0.25}
HOMES = {"eu": "EU-DE", "us": "US-CA", "jp": "JP"}
EDGES = {domain: f"http://{domain}:8080" for domain in HOMES}
# The editors prefer the stoves.
PRODUCTS = "id,title,category,editorial_rank\n" + "".join(
    f"{kind}-{n},{title} {n},{kind},{first_rank + n}\n"
    for kind, title, first_rank in (("stove", "Gas stove", 1), ("tent", "Light tent", 21))
    for n in range(20)
)
NUMBERS = count()


def read_commands(page, heading):
    """Returns the commands of a section, with short host names, no TLS, and folders as buckets."""
    section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    text = "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL)).replace("\\\n", "")
    text = re.sub(r"https://(\w+)\.example\.org", r"http://\1:8080", text)
    return text.replace(".example.org", "").replace("s3://", "$BUCKETS/").splitlines()


def make_view():
    return {"id": f"view-{next(NUMBERS)}", "kind": "view", "item": "tent-1"}


def post_event(edge, token, event):
    return require(f"{edge}/v1/events", "POST", {"events": [event]}, token)


def grant_consent(edge, token):
    return require(f"{edge}/v1/me/consent", "PUT", {"consent": "granted"}, token)


def misses_home(edge, token):
    try:
        slate = ask_list(edge, token)
    except LateAnswerError:
        return True
    is_unreachable = "HOME_UNREACHABLE" in slate["decision"]["reason_codes"]
    return is_unreachable or "home_unreachable" in json.dumps(slate.get("notices"))


def send_until_taken(edge, token, event):
    """Repeats an event as an app does. Returns the store of the answer that ends that."""
    for _ in range(5):
        status, text = call(f"{edge}/v1/events", "POST", {"events": [event]}, token)
        if status not in LATE_STATUSES:
            break
    check_status(status, [200, 202], text)
    return json.loads(text)["stored"]


def count_tents(slate):
    return sum(item["item"].startswith("tent") for item in slate["items"][:5])


def measure_median_ms(act):
    times = []
    for _ in range(11):
        began = time.monotonic()
        act()
        times.append(time.monotonic() - began)
    return round(statistics.median(times) * 1000)


class RecordingTransport(httpx.HTTPTransport):
    """Notes the host of each router that has taken a consent or served a list."""

    def __init__(self):
        super().__init__()
        self.hosts = []

    def handle_request(self, request):
        response = super().handle_request(request)
        if request.method != "GET" and response.status_code == 200:
            self.hosts.append(request.url.host)
        return response


class ThreeRegions(unittest.TestCase):
    """Each story begins where the one before has ended. A machine's name begins with its domain."""

    page = PAGE.read_text()

    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp(prefix="bailiwick-continents-"))
        if not os.environ.get("BAILIWICK_TESTS_KEEP"):
            cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.net = Continents(cls.folder, ROUND_TRIPS)
        cls.addClassCleanup(cls.net.close)
        cls.shop, cls.keys = cls.folder / "shop", {}
        cls.shop.mkdir()
        (cls.shop / "products.csv").write_text(PRODUCTS)
        (cls.folder / "bin").mkdir()
        (cls.folder / "bin/bailiwick").symlink_to(shutil.which(PROGRAM))
        cls.env = {"PATH": f"{cls.folder}/bin:{os.environ['PATH']}", "BUCKETS": str(cls.folder)}

    def run_line(self, line):
        """Runs a command in the operator's folder, on the first machine while that lives."""
        machine = self.net.enter("eu1") if "eu1" in self.net.names else []
        done = run_to_end([*machine, "sh", "-c", line], cwd=self.shop, env=os.environ | self.env)
        self.assertEqual(done.returncode, 0, f"{line}\n{done.stdout}{done.stderr}")
        return done.stdout.strip()

    def start_machine(self, name, command):
        """Starts `serve` or `join`, and waits until the node is ready."""
        domain = name[:2]
        self.net.plug_into(domain, name)
        if domain not in self.net.names:
            self.net.names[domain] = self.net.names[name]
            self.net.publish()
        env = self.env | {"BAILIWICK_NODE_LISTEN__ADMIN": "0.0.0.0:7200"}
        if " join " in command:
            command += f" --dir {self.folder}/{name}/etc --data-dir {self.folder}/{name}/data"
        words = [*self.net.enter(name), "sh", "-c", f"exec {command} --bind 0.0.0.0"]
        process = Process(words, self.folder / f"{name}.log", env, cwd=self.shop)
        self.net.processes[name] = process

        def is_ready():
            if process.child.poll() is not None:
                raise RuntimeError(process.log.read_text()[-3000:])
            if " serve " in command:
                return "Bailiwick is ready" in process.log.read_text()
            return require(f"http://{name}:7200/readyz")

        eventually(is_ready)

    def follow_section(self, heading):
        """Runs a section's commands. One with the comment `on HOST` gets a new machine."""
        for line in read_commands(self.page, heading):
            if serving := re.fullmatch(r"(.*?) +# on (\w+)", line):
                self.start_machine(serving[2], serving[1])
            else:
                self.run_line(line)

    def wait_until_well(self, nodes):
        eventually(lambda: f"is well: {nodes} of {nodes}" in self.run_line("bailiwick status"), 120)

    def add_user(self, home):
        """Returns the token of a new user who has consented at home."""
        words = EDGES[home], self.keys[home], f"user-{next(NUMBERS)}", HOMES[home]
        token = eventually(lambda: mint_with_key(*words, late=NEW_KEY_STATUSES))
        eventually(lambda: grant_consent(EDGES[home], token))
        return token

    def test_1_one_machine_grows_to_three_regions(self):
        self.follow_section("The first machine")
        self.follow_section("Add a domain")
        self.wait_until_well(3)
        for domain in HOMES:
            self.keys[domain] = (self.shop / f"{domain}.key").read_text().strip()
        for domain, edge in EDGES.items():
            eventually(partial(self.check_edge, domain, edge))

    def check_edge(self, domain, edge):
        listed = [entry["url"] for entry in require(f"{edge}/v1/edges")["edges"]]
        self.assertEqual((listed[0], set(listed)), (edge, set(EDGES.values())))
        slate = ask_list(edge)
        return slate["items"] and slate["served_by"]["domain"] == domain

    def test_2_locals_wait_for_no_far_region_and_a_traveler_for_one_round_trip(self):
        tokens = {home: self.add_user(home) for home in HOMES}
        rows = {}
        for domain, edge in EDGES.items():
            token = tokens[domain]
            acts = {
                "anonymous list": partial(ask_list, edge),
                "local list": partial(ask_list, edge, token),
                "local event": lambda edge=edge, token=token: post_event(edge, token, make_view()),
                "local consent": partial(grant_consent, edge, token),
            }
            for home in sorted(HOMES.keys() - {domain}):
                acts[f"list of a traveler from {home}"] = partial(ask_list, edge, tokens[home])
            for name, act in acts.items():
                rows.setdefault(name, {})[domain] = measure_median_ms(act)
        print("\n| median in ms, at the edge of | eu | us | jp |\n|---|---|---|---|")
        for name, row in sorted(rows.items()):
            print(f"| {name} |", *(f"{row.get(domain, '')} |" for domain in EDGES), flush=True)

        for name, row in rows.items():
            for domain, median_ms in row.items():
                if "traveler" in name:
                    trip_ms = self.net.find_link(domain, name.split()[-1]).round_trip * 1000
                    limit_ms = rows["local list"][domain] + 1.5 * trip_ms
                else:
                    limit_ms = min(ROUND_TRIPS.values()) * 1000
                self.assertLess(median_ms, limit_ms, f"{name} in {domain}")

    def test_3_a_german_in_japan_gets_her_own_list(self):
        token = self.add_user("eu")
        self.assertLess(count_tents(ask_list(EDGES["eu"], token)), 3)
        for number in range(4):
            like = {"id": f"like-{number}", "kind": "like", "item": f"tent-{number}"}
            self.assertEqual(post_event(EDGES["eu"], token, like)["stored"], "linked@eu")
        eventually(lambda: count_tents(ask_list(EDGES["eu"], token)) >= 3)
        slates = {domain: ask_list(edge, token) for domain, edge in EDGES.items()}
        tents = {domain: count_tents(slate) for domain, slate in slates.items()}
        print(f"\n  tents among her first five items: {tents}", flush=True)
        for domain, slate in slates.items():
            self.assertGreaterEqual(tents[domain], 3, slate)
            self.assertEqual(slate["decision"]["variant"], FULL_VARIANT)
            self.assertEqual(slate["served_by"]["domain"], "eu")

    def travel(self, **link):
        """Asks for 100 lists of each traveler across Japan's links, and sends 50 events.

        Japan's law keeps an American's events there. Linking them needs the consent from home.
        """
        tokens = {home: self.add_user(home) for home in HOMES}
        events = [make_view() for _ in range(50)]
        missed = {}
        with self.net.change_links("jp", **link), ThreadPoolExecutor(5) as apps:
            for home, place in (("eu", "jp"), ("us", "jp"), ("jp", "us")):
                lists = apps.map(partial(misses_home, EDGES[place]), [tokens[home]] * 100)
                missed[f"{home} in {place}"] = sum(lists)
            stores = list(apps.map(partial(send_until_taken, EDGES["jp"], tokens["us"]), events))
        unlinked = [store for store in stores if store not in ("linked@jp", "buffer@jp")]
        print(f"\n  of 100 lists missed home: {missed}; of 50 events unlinked: {len(unlinked)}")
        self.assertLessEqual(max(missed.values()), 1, missed)
        self.assertEqual(unlinked, [])

        def has_all_events():
            export = require(f"{EDGES['jp']}/v1/me/export/local", token=tokens["us"])
            stored = sorted(event["id"] for event in export.get("events", []))
            self.assertEqual(stored, sorted(event["id"] for event in events))
            return True

        eventually(has_all_events)

    def test_4_travelers_reach_home_across_280_ms(self):
        self.travel(round_trip=0.28)

    def test_5_travelers_reach_home_across_160_ms_that_lose_a_twentieth(self):
        self.travel(round_trip=0.16, loss=0.05)

    def test_5b_a_catalog_with_vectors_crosses_links_that_lose_a_twentieth(self):
        draws = random.Random(1)
        with (self.shop / "lamps.jsonl").open("w") as file:
            for number in range(1000):
                vector = [draws.gauss() for _ in range(384)]
                item = {"id": f"lamp-{number}", "title": "Lamp", "vector": vector}
                print(json.dumps(item), file=file)

        # Any majority has a node of `us` or `jp`, so each entry crosses such a link.
        link = {"round_trip": 0.16, "loss": 0.05}
        with self.net.change_links("jp", **link), self.net.change_links("us", **link):
            began = time.monotonic()
            printed = self.run_line("bailiwick import items lamps.jsonl --json")
            print(f"\n  1,000 items in {time.monotonic() - began:.0f} s", flush=True)
        self.assertEqual(json.loads(printed.splitlines()[-1])["upserted"], 1000)

        self.wait_until_well(3)
        with self.net.change_links("jp", loss=1), self.net.change_links("us", loss=1):
            item = {"item": "lamp-0", "title": "Lantern"}
            status, text = call(f"{EDGES['eu']}/v1/items", "PUT", item, self.keys["eu"])
        self.assertEqual(status, 504, text)
        self.assertRegex(text, r"the link from eu/\S+ to .*(us|jp)/.* is slow or down")
        self.wait_until_well(3)

    def change_catalog(self, domain):
        item = {"item": f"new-{next(NUMBERS)}", "title": "Lamp"}
        return require(f"{EDGES[domain]}/v1/items", "PUT", item, self.keys[domain], timeout_ms=2000)

    def cut_each_domain_off(self, nodes):
        for lost in HOMES:
            self.wait_until_well(nodes)
            with self.net.change_links(lost, loss=1):
                began = time.monotonic()
                for domain in sorted(HOMES.keys() - {lost}):
                    eventually(partial(self.change_catalog, domain), 15)
                seconds = time.monotonic() - began
            print(f"\n  without {lost}, both others changed the catalog in {seconds:.1f} s", end="")
            self.assertLess(seconds, 15)
        self.wait_until_well(nodes)

    def test_6_with_3_1_1_nodes_no_domain_is_needed_for_the_catalog(self):
        self.follow_section("Survive the loss of a machine")
        self.cut_each_domain_off(5)

    def test_7a_with_3_3_1_nodes_no_domain_is_needed_for_the_catalog(self):
        self.follow_section("Add a region to a domain")
        line = self.run_line("bailiwick cluster invite --region us-west --host us3")
        self.start_machine("us3", f"bailiwick join {line}")
        self.cut_each_domain_off(7)

    def read_status(self):
        return run_to_end(self.net.command("eu1", "status"), cwd=self.shop).stdout

    def test_7b_status_has_the_round_trips_and_names_a_link_of_two_seconds(self):
        trips = re.search(r"round trips: jp/jp-east (\d+) ms", self.read_status())
        self.assertIn(int(trips[1]), range(250, 350))
        token = self.add_user("us")
        with self.net.change_links("jp", round_trip=2):
            eventually(lambda: re.search(r"jp/jp-east.* takes \d{4} ms", self.read_status()))
            batch = {"events": [make_view()]}
            status, text = call(f"{EDGES['jp']}/v1/events", "POST", batch, token)
            self.assertTrue(status in LATE_STATUSES or "linked@jp" in text, text)
        self.wait_until_well(7)

    def test_7c_join_refuses_an_edge_that_is_no_url_or_is_taken(self):
        line = self.run_line(
            "bailiwick cluster invite --role router --region eu-de --host eu3 --location EU-DE"
        )
        words = ["join", line.split()[-1], "--no-serve", "--dir", self.folder / "refused"]
        for url, reason in (
            ("paris", "http"),
            (EDGES["us"], "the address of domain us"),
            ("http://eu2:8080", "the address of router"),
        ):
            done = run_to_end(self.net.command("eu3", *words, "--edge", url))
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(reason, done.stderr)

    def test_8_an_app_goes_to_the_other_router_of_its_domain(self):
        transport = RecordingTransport()
        client = self.enterContext(Client(EDGES["eu"], self.keys["eu"], transport=transport))
        consents, is_done = {}, threading.Event()

        def serve_users():
            while not is_done.wait(0.05):
                name = f"user-{next(NUMBERS)}"
                with suppress(UnavailableError, UncertainError, OverloadedError):
                    token = client.for_user(name, home="DE", age_band="18+").create_token()
                    user = client.for_token(token)
                    user.put_consent("granted")
                    consents[name] = time.monotonic()
                    user.recommend()

        with ThreadPoolExecutor(3) as apps:
            loads = [apps.submit(serve_users) for _ in range(3)]
            try:
                eventually(lambda: len(consents) >= 20, 30)
                self.assertEqual(set(transport.hosts), {"eu"})
                self.net.processes["eu1"].kill()
                killed_at = time.monotonic()
                time.sleep(10)
            finally:
                is_done.set()
            for load in loads:
                load.result()
        times = sorted([*consents.values(), time.monotonic()])
        pause = max(later - earlier for earlier, later in pairwise(times) if later > killed_at)
        print(f"\n  {len(consents)} consents, with a pause of {pause:.1f} s", flush=True)
        self.assertLess(pause, 5)
        self.assertEqual(set(transport.hosts), {"eu", "eu2"})
        for name in consents:
            self.assertEqual(client.for_user(name, home="DE").get_consent().consent, "granted")

    def test_9_another_machine_takes_the_place_of_the_first(self):
        lost_key = (self.shop / "keys/operator.key").read_text().strip()
        for folder in ("keys", "data"):
            shutil.rmtree(self.shop / folder)
        del self.net.names["eu1"], self.net.names["eu"]
        self.follow_section("The first machine is lost")
        self.wait_until_well(7)
        eventually(lambda: ask_list(EDGES["eu"], self.add_user("eu"))["items"])
        self.assertEqual(call(f"{EDGES['eu']}/v1/cluster", token=lost_key)[0], 401)
        scope = "policy:read cluster:admin"
        self.run_line(f'bailiwick key create staff --domain eu --scope "{scope}" > staff.key')
        flags = ["--router", "http://127.0.0.1:9080", "--token-file", self.shop / "staff.key"]
        eventually(lambda: run_to_end(self.net.command("eu2", "console", *flags)).returncode == 0)
