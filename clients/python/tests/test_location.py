"""The demo's people view items in every place, and no router has GeoIP.

Each view must be stored where `policy decide` says.
"""

import csv
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

import httpx
import pytest
from harness import eventually, start_dev

from bailiwick import BailiwickError, Client, Token, User
from bailiwick.models import Event

PROGRAM = os.environ.get("BAILIWICK")
LOCATIONS = {"eu": "EU-DE", "us": "US-CA", "in": "IN"}
# The homes and ages of the demo's people.
PEOPLE = [
    ("EU-DE", "18+"),
    ("EU-DE", "15"),
    ("EU-DE", "16-17"),
    ("US-CA", "18+"),
    ("US-NY", "18+"),
    ("IN", "18+"),
]
ITEMS = [f"poster-{number}" for number in range(4)]
COLUMNS = "case_id,as_of,home,location,service,age_band,consent,toggle,gpc,sensitive_consent"
pytestmark = pytest.mark.skipif(not PROGRAM, reason="BAILIWICK names no program")


class Network(httpx.HTTPTransport):
    """A network in which one router can be out of reach."""

    dead_edge = None

    def handle_request(self, request):
        if self.dead_edge and request.url.port == httpx.URL(self.dead_edge).port:
            raise httpx.ConnectError("refused")
        return super().handle_request(request)


@dataclass
class Visitor:
    id: str
    home: str
    age: str
    place: str
    consent: str
    token: str
    user: User


class Demo:
    def __init__(self, folder, log):
        self.folder, self.network = folder, Network()
        self.http = httpx.Client(trust_env=False, timeout=120)
        self.shop = re.search(r"^shop: (\S+)", log, re.MULTILINE)[1]
        edges = dict(re.findall(r"(\S+) +(http\S+) +admin", log))
        self.edges = {domain: edges[location] for domain, location in LOCATIONS.items()}

    def run(self, *words):
        return subprocess.check_output([PROGRAM, *words], cwd=self.folder, text=True, timeout=60)

    def put_items(self):
        key = self.run("key", "create", "shop", "--scope", "items:write").split()[-1]
        with Client(self.edges["eu"], key) as client:
            assert not client.put_items({"item": item} for item in ITEMS).errors

    def create_visitor(self, home, age, place, consent):
        name = f"{home}-{age[:2]}-in-{place}-{consent}"
        token = self.run("dev", "token", "--sub", name, "--home", home, "--age", age).strip()
        client = Client(self.edges[place], timeout_s=20, retries=0, transport=self.network)
        user = client.for_token(Token(token, "", self.edges[home[:2].lower()]))
        if consent != "none":
            user.put_consent(consent)
        user.recommend()
        return Visitor(name, home, age, place, consent, token, user)

    def set_region(self, domain, *, is_down):
        self.network.dead_edge = self.edges[domain] if is_down else None
        self.http.post(self.shop, data={"cut" if is_down else "restore": domain}).raise_for_status()

    def decide_stores(self, visitors):
        """Returns the domains in which each visitor's views must be linked."""
        today = datetime.now(UTC).date()
        lines = [f"{COLUMNS},home_reachable"]
        for own in visitors:
            places = f"{own.home},{LOCATIONS[own.place]}"
            lines.append(f"{own.id},{today},{places},general,{own.age},{own.consent},unset,0,na,1")
        (self.folder / "cases.csv").write_text("\n".join(lines))
        rows = csv.DictReader(self.run("policy", "decide", "--cases", "cases.csv").splitlines())
        return {row["case_id"]: re.findall(r"linked@(\w+)", row["event_store"]) for row in rows}

    def find_stores(self, visitor):
        """Returns the domains that have linked each of a visitor's views."""
        stores = [[] for _ in ITEMS]
        headers = {"Authorization": f"Bearer {visitor.token}"}
        for domain, edge in self.edges.items():
            export = self.http.get(f"{edge}/v1/me/export/local", headers=headers)
            for event in export.raise_for_status().json()["events"]:
                stores[ITEMS.index(event["item"])].append(domain)
        return stores


@pytest.fixture
def demo(tmp_path):
    dev = start_dev(tmp_path / "dev.log", "--base-port", "0", "--data", "none", cwd=tmp_path)
    yield Demo(tmp_path, dev.log.read_text())
    dev.stop()


def send_view(visitor, position):
    """Returns whether the cluster has taken the view."""
    view = Event(id=f"view-{position}", item=ITEMS[position], kind="view")
    with suppress(BailiwickError):
        return visitor.user.record_events([view])


def list_packs(visitor):
    with suppress(BailiwickError):
        return {used.pack for used in visitor.user.recommend().decision.packs}


def test_every_view_is_stored_where_the_policy_says_also_while_a_region_is_down(demo):
    demo.put_items()
    visitors = [
        demo.create_visitor(*person, place, consent)
        for person in PEOPLE
        for place in LOCATIONS
        for consent in ("none", "granted")
    ]

    for position, down in enumerate([None, *LOCATIONS]):
        if down:
            demo.set_region(down, is_down=True)
        with ThreadPoolExecutor(8) as pool:
            answers = list(pool.map(partial(send_view, position=position), visitors))
        for own in visitors:
            packs = eventually(partial(list_packs, own))
            assert packs & {LOCATIONS[own.place], "STRICT"}, f"{own.id} with {down} down"
        if down:
            demo.set_region(down, is_down=False)
        for own, answer in zip(visitors, answers, strict=True):
            if not answer:
                eventually(partial(send_view, own, position))

    expected = {name: [store] * len(ITEMS) for name, store in demo.decide_stores(visitors).items()}

    def has_all_views():
        assert {own.id: demo.find_stores(own) for own in visitors} == expected
        return True

    # A region that has just come back buffers views for a moment.
    eventually(has_all_views, 30)
