"""Routers that die and come back, as servers on loopback."""

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest

from bailiwick import Client, Token, UnavailableError

KEY = "bwk_eu_secret"
SLATE = {"items": [], "main_parameters": [], "notices": [], "row": "for_you", "took_ms": 1}
CONSENT = {"consent": "granted", "sensitive": "unset", "toggle": "unset"}


class RouterHandler(BaseHTTPRequestHandler):
    def do_GET(self):
        cluster, name = self.server.cluster, self.server.name
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if cluster.faults.get(name) == "silent":
            cluster.ended.wait()
        elif self.path == "/v1/edges":
            location = {"location": name, "visit_location": f"{name}.signed"}
            known = {"is_location_known": cluster.has_geoip}
            self.answer(200, {"edges": cluster.list_edges(name)} | location | known)
        elif "Authorization" not in self.headers:
            self.answer(401, {"home_edge": cluster.urls[name]})
        elif cluster.faults.get(name) == "isolated":
            self.answer(503, {"error": {"kind": "unavailable", "message": "no node"}})
        else:
            cluster.served.append(name)
            cluster.locations.append(self.headers["X-Visit-Location"])
            if self.path == "/v1/recommendations":
                self.answer(200, SLATE)
            else:
                self.answer(200 if name.startswith("eu") else 307, CONSENT)

    def do_POST(self):
        self.do_GET()

    def do_PUT(self):
        self.do_GET()

    def answer(self, status, body):
        cluster = self.server.cluster
        self.send_response(status)
        self.send_header("Location", cluster.urls[cluster.home] + self.path)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


class MockCluster:
    """Two routers in `eu`, and one in `us`. Each lists its own domain first."""

    def __init__(self):
        self.listed, self.down, self.home = ["eu-1", "eu-2", "us-1"], [], "eu-1"
        self.urls, self.servers, self.faults, self.served = {}, {}, {}, []
        self.ended = threading.Event()
        self.skipped_s = 0
        self.locations, self.has_geoip = [], False
        for name in self.listed:
            self.start(name)

    def start(self, name):
        self.faults.pop(name, None)
        if name not in self.servers:
            port = int(self.urls.get(name, ":0").rpartition(":")[2])
            server = self.servers[name] = ThreadingHTTPServer(("127.0.0.1", port), RouterHandler)
            server.cluster, server.name = self, name
            self.urls[name] = f"http://127.0.0.1:{server.server_port}"
            threading.Thread(target=server.serve_forever, args=[0.01]).start()

    def fail(self, name, fault="killed"):
        self.faults[name] = fault
        if fault == "killed":
            self.servers[name].shutdown()
            self.servers.pop(name).server_close()

    def list_edges(self, source):
        names = sorted(self.listed, key=lambda name: (name in self.down, name[:2] != source[:2]))
        return [
            {"domain": name[:2], "url": self.urls[name], "is_down": name in self.down}
            for name in names
        ]

    def connect(self, *names, key=None, home=None):
        client = Client([self.urls[name] for name in names], key)
        if key:
            return client.for_user("anna", home="DE")
        return client.for_token(Token("token", "", self.urls.get(home)))


@pytest.fixture
def cluster(monkeypatch):
    cluster, monotonic = MockCluster(), time.monotonic
    monkeypatch.setattr(time, "monotonic", lambda: monotonic() + cluster.skipped_s)
    yield cluster
    cluster.ended.set()
    for name in list(cluster.servers):
        cluster.fail(name)


@pytest.mark.parametrize("key", [None, KEY])
@pytest.mark.parametrize("fault", ["killed", "silent", "isolated"])
def test_the_other_router_stands_in_until_the_first_is_back(cluster, fault, key):
    user = cluster.connect("eu-1", key=key, home="eu-1")
    user.recommend()
    cluster.fail("eu-1", fault)
    started = time.monotonic()
    user.put_consent("granted")
    user.recommend()
    assert time.monotonic() - started < 5
    cluster.start("eu-1")
    cluster.skipped_s += 31
    user.put_consent("granted")
    assert cluster.served == ["eu-1", "eu-2", "eu-2", "eu-1"]


def test_only_a_token_s_list_leaves_a_lost_domain(cluster):
    user, backend = cluster.connect("eu-1", home="eu-1"), cluster.connect("eu-1", key=KEY)
    user.recommend()
    backend.recommend()
    cluster.fail("eu-1")
    cluster.fail("eu-2")
    user.recommend()
    for call in (user.get_consent, backend.recommend):
        with pytest.raises(UnavailableError):
            call()
    assert cluster.served == ["eu-1", "eu-1", "us-1"]


def test_a_write_that_fails_during_an_election_sends_no_list_abroad(cluster):
    user = cluster.connect("eu-1", home="eu-1")
    user.recommend()
    cluster.fail("eu-1")
    cluster.fail("eu-2", "isolated")
    with pytest.raises(UnavailableError):
        user.put_consent("granted")
    cluster.start("eu-2")
    user.recommend()
    assert cluster.served == ["eu-1", "eu-2"]


def test_a_redirect_to_a_dead_router_ends_at_its_neighbor(cluster):
    cluster.fail("eu-1")
    user = cluster.connect("us-1")
    user.put_consent("granted")
    user.recommend()
    assert cluster.served == ["us-1", "eu-2", "us-1"]


def test_a_router_that_is_listed_as_down_is_not_asked(cluster):
    cluster.down = ["eu-1"]
    cluster.connect("eu-1", key=KEY).recommend()
    assert cluster.served == ["eu-2"]


def test_a_fallback_abroad_leads_to_the_domain_s_other_router(cluster):
    cluster.fail("eu-1")
    cluster.connect("eu-1", "us-1").recommend()
    assert cluster.served == ["eu-2"]


@pytest.mark.parametrize("listed", [["us-1"], ["eu-1", "us-1"]])
def test_configured_addresses_need_not_be_listed(cluster, listed):
    cluster.listed = listed
    user = cluster.connect("eu-1", "eu-2", home="eu-1")
    user.recommend()
    cluster.fail("eu-1")
    user.put_consent("granted")
    user.recommend()
    assert cluster.served == ["eu-1", "eu-2", "eu-2"]


@pytest.mark.parametrize("home", [None, "eu-1"])
def test_a_router_that_is_newer_than_the_list_is_found(cluster, home):
    cluster.listed = ["eu-1", "us-1"]
    user = cluster.connect("us-1", home=home)
    user.recommend()
    cluster.fail("eu-1")
    cluster.listed, cluster.home = ["eu-2", "us-1"], "eu-2"
    user.put_consent("granted")
    assert cluster.served[-1] == "eu-2"


def test_a_visit_keeps_the_location_of_its_first_router(cluster):
    user = cluster.connect("eu-1", "us-1")
    user.recommend()
    for name in ("eu-1", "eu-2"):
        cluster.fail(name)
        cluster.skipped_s += 301
        user.recommend()
    assert cluster.served == ["eu-1", "eu-2", "us-1"]
    assert cluster.locations == ["eu-1.signed"] * 3


@pytest.mark.parametrize(("has_geoip", "expected"), [(False, "eu"), (True, "us-1.signed")])
def test_a_fallback_locates_a_visit_only_by_its_address(cluster, has_geoip, expected):
    cluster.has_geoip = has_geoip
    cluster.fail("eu-1")
    cluster.fail("eu-2")
    cluster.connect("eu-1", "us-1").recommend()
    assert cluster.locations == [expected]


def test_a_key_states_no_visit(cluster):
    cluster.connect("eu-1", key=KEY).recommend()
    assert cluster.locations == [None]


@pytest.mark.parametrize("key", [None, KEY])
def test_no_secret_goes_from_https_to_an_edge_without_tls_unless_it_is_configured(key):
    def list_served(*urls):
        served = []

        def answer(request):
            if request.url.path == "/v1/edges":
                edges = [
                    {"domain": "eu", "url": url} for url in ("https://a.test", "http://b.test")
                ]
                return httpx.Response(200, json={"edges": edges, "location": "EU-DE"})
            served.append(request.url.host)
            return httpx.Response(503, json={"error": {"kind": "unavailable", "message": "down"}})

        client = Client(urls, key, retries=0, transport=httpx.MockTransport(answer))
        user = client.for_user("anna", home="DE") if key else client.for_token(Token("t", "", None))
        with pytest.raises(UnavailableError):
            user.recommend()
        return served

    assert list_served("https://a.test") == ["a.test"]
    assert list_served("https://a.test", "http://b.test") == ["a.test", "b.test"]
