"""The installed package, the example and the manual, against the cluster that $BAILIWICK starts."""

import asyncio
import base64
import json
import multiprocessing
import os
import re
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import httpx
import pytest
from harness import eventually, start_dev

from bailiwick import BailiwickError, Client, InvalidError, RefusedError, UnauthenticatedError
from bailiwick.generated.api.person import export
from bailiwick.models import BatchRequestEntry, Event, Item, RecommendRequest

REPOSITORY = Path(__file__).parents[3]
PROGRAM = os.environ.get("BAILIWICK")
# A busy node buffers events, and links them later.
STORED_IN_EU = "(linked|buffer)@eu"
pytestmark = pytest.mark.skipif(not PROGRAM, reason="BAILIWICK names no program")


@dataclass
class DevCluster:
    folder: Path
    eu: str
    us: str

    def run(self, *words):
        return subprocess.check_output([PROGRAM, *words], cwd=self.folder, text=True, timeout=60)

    def create_key(self, name, *flags):
        scope = "recommend events person items:write reports:read"
        return self.run("key", "create", name, "--scope", scope, *flags).split()[-1]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cluster")
    dev = start_dev(folder / "dev.log", "--base-port", "0", "--data", "none", cwd=folder)
    edges = dict(re.findall(r"(\S+) +(http\S+) +admin", dev.log.read_text()))
    yield DevCluster(folder, edges["EU-DE"], edges["US-CA"])
    dev.stop()


@pytest.fixture(scope="module")
def key(cluster):
    return cluster.create_key("shop")


@pytest.fixture
def client(cluster, key):
    with Client(cluster.eu, key, timeout_s=20) as client:
        yield client


def run_python(cluster, key, *words):
    env = os.environ | {"BAILIWICK_URL": cluster.eu, "BAILIWICK_KEY": key}
    return subprocess.check_output([sys.executable, *words], env=env, text=True, timeout=120)


def test_the_manual_runs(cluster, key, monkeypatch):
    monkeypatch.setenv("BAILIWICK_KEY_US", cluster.create_key("manual", "--domain", "us"))
    manual = (REPOSITORY / "docs/guides/backend.md").read_text()
    code = "".join(re.findall(r"```python\n(.*?)```", manual, re.DOTALL))
    code += 'print("served by", find_user(7, "US-CA").recommend().served_by.domain)'
    output = run_python(cluster, key, "-c", code.replace("http://127.0.0.1:8080", cluster.eu))
    assert re.search(STORED_IN_EU, output) and "profile_std" in output
    assert "[('tent-2', 249" in output and "served by us" in output


def test_the_example_runs_again_and_again(cluster, key):
    for _ in range(4):
        output = run_python(cluster, key, REPOSITORY / "clients/examples/backend/shop.py")
        assert re.search(f"stored: {STORED_IN_EU}", output), output
        for line in ("at login: 1", "\nmail to anna", "no mail to carl"):
            assert line in output, output


def make_entry(user, *events, home="DE"):
    return {"user": user, "home": home, "age_band": "18+", "request": {"events": list(events)}}


def make_view(event_id):
    return {"id": event_id, "item": "a", "kind": "view", "at": datetime.now(UTC).isoformat()}


def list_event_ids(user):
    return sorted(event.id for event in export.sync(client=user.api).events)


def test_a_killed_consumer_loses_nothing_and_counts_nothing_twice(cluster, key, client, tmp_path):
    users = {
        f"queued-{n}": client.for_user(f"queued-{n}", home="DE", age_band="18+") for n in range(50)
    }
    for user in users.values():
        user.put_consent("granted")
    ids = [f"q-{number:02}" for number in range(50)]
    lines = [json.dumps(make_entry(name, make_view(own))) for own in ids for name in users]
    lines[7:7] = [
        "no JSON",
        "[]",
        json.dumps(make_entry("queued-0", {"item": "a", "kind": "view"})),
    ]
    queue, offset = tmp_path / "queue", tmp_path / "queue.offset"
    queue.write_text("\n".join([*lines, '{"user": "half a li']))

    words = [REPOSITORY / "clients/examples/backend/consumer.py", queue]
    env = os.environ | {"BAILIWICK_URL": cluster.eu, "BAILIWICK_KEY": key}
    with subprocess.Popen([sys.executable, *words], env=env) as consumer:
        eventually(offset.exists, 60)
        consumer.kill()
    # This is the worst moment of a crash: the cluster has the events, but the commit is lost.
    offset.unlink()
    run_python(cluster, key, *words)

    assert int(offset.read_text()) == sum(len(line) + 1 for line in lines)
    eventually(lambda: all(list_event_ids(user) == ids for user in users.values()), 60)


def test_each_entry_of_many_gets_its_own_answer(client):
    entries = [
        make_entry("kai", make_view("k-1"), {"item": "a", "kind": "stare"}),
        make_entry("lou", make_view("l-1"), home="US-CA"),
        make_entry("max", make_view("m-1") | {"item": "a" * 1_100_000}),
        make_entry("ned", "no event"),
        {"user": "ole", "home": "DE"},
        make_entry("half an emoji \ud83d", make_view("h-1")),
        make_entry("quin", make_view("q-1") | {"value": float("nan")}),
        make_entry("kai", make_view("k-1")),
    ]
    first, *bad, repeat = (answer for _, answer in client.record_events_many(entries))
    assert (first.accepted, first.errors[0].field) == (1, "events[1].kind")
    assert [answer.error.kind for answer in bad] == ["refused"] + ["invalid"] * 5
    assert repeat.duplicates == 1 or repeat.stored == "buffer@eu"


def test_an_erasure_covers_events_that_waited_in_a_queue(client):
    user = client.for_user("pia", home="DE", age_band="18+")
    user.put_consent("granted")
    queued = make_entry("pia", make_view("p-1"))
    user.erase()
    user.put_consent("granted")
    [(_, answer)] = client.record_events_many([queued])
    assert answer.past == 1 or answer.stored == "buffer@eu"
    assert list_event_ids(user) == []


def test_a_key_finds_its_domain_from_another_address_of_a_foreign_edge(cluster, key):
    with Client(cluster.us.replace("127.0.0.1", "localhost"), key, timeout_s=20) as client:
        assert client.for_user("dora", home="DE").recommend().served_by.domain == "eu"
        with pytest.raises(RefusedError, match="use a key of us"):
            client.for_user("dora", home="US-CA").recommend()


def test_a_token_finds_home_from_abroad(cluster, client):
    token = client.for_user("zoë/5%", home="DE", age_band="18+").create_token()
    with Client(cluster.us, timeout_s=20) as abroad:
        user = abroad.for_token(token.token)
        user.put_consent("granted")
        stored = user.record_events([Event(item="a", kind="view")]).stored
        assert re.fullmatch(STORED_IN_EU, stored)
    assert client.for_user("zoë/5%", home="DE").get_consent().consent == "granted"


def test_only_a_guest_has_a_marked_token(client):
    for guest in (True, False):
        token = client.for_user("gil", home="DE", guest=guest).create_token().token
        assert (b'"guest":true' in base64.urlsafe_b64decode(token.split(".")[1] + "==")) == guest


def test_events_from_many_threads_count_once(client):
    user = client.for_user("emil", home="DE", age_band="18+")
    user.put_consent("granted")
    events = [Event(id=f"e-{number}", item="a", kind="view") for number in range(5)]
    with ThreadPoolExecutor(4) as threads:
        answers = list(threads.map(user.record_events, [events] * 4))
    assert sum(answer.accepted for answer in answers) == 5
    assert len(export.sync(client=user.api).events) == 5


def test_forked_processes_share_no_connection(client):
    def list_ports():
        answer = client._transport.pool.http.send(httpx.Request("GET", f"{url}/v1/edges"))
        return answer.extensions["network_stream"].get_extra_info("client_addr")

    url, context = client._transport.pool.list_nearest()[0], multiprocessing.get_context("fork")
    parent, found = list_ports(), context.Queue()
    child = context.Process(target=lambda: found.put(list_ports()))
    child.start()
    assert found.get(timeout=60) != parent == list_ports()
    child.join()


@pytest.mark.parametrize("variable", ["HTTP_PROXY", "ALL_PROXY"])
def test_no_proxy_gets_a_key_in_clear_text(cluster, key, monkeypatch, variable):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        monkeypatch.setenv(variable, f"http://127.0.0.1:{closed.getsockname()[1]}")
        for name in ("NO_PROXY", "no_proxy", variable.lower()):
            monkeypatch.delenv(name, raising=False)
        with Client(cluster.eu, key, timeout_s=20) as client:
            assert client.for_user("hans", home="DE").get_consent().consent == "none"


def test_two_keys_move_a_user(cluster, client):
    with Client(cluster.us, cluster.create_key("mover", "--domain", "us"), timeout_s=20) as us:
        former = us.for_user("ida", home="US-TX")
        former.put_consent("refused")
        moved = client.for_user("ida", home="DE").move_from(former)
        assert moved.done and moved.consent.consent == "refused"
        former = us.for_user("77", home="US-TX")
        former.put_consent("refused")
        moved = client.for_user("jürgen 77", home="DE").move_from(former, join_existing=True)
        assert moved.done and moved.consent.consent == "refused"


def test_a_batch_names_an_erased_user(client):
    user = client.for_user("fred", home="DE", age_band="18+")
    user.put_consent("granted")
    receipt = user.erase()
    assert user.get_erasure(receipt.id).id == receipt.id
    request = RecommendRequest(revision=user.revision)
    entry = BatchRequestEntry(user="fred", home="DE", request=request)
    [(_, slate)] = client.recommend_many([entry])
    assert "erased_user" in [notice.key for notice in slate.notices]


def test_each_list_of_a_batch_has_its_own_quiet_hours(cluster):
    child = {"user": "gil", "home": "US-NE", "age_band": "13"}
    requests = [RecommendRequest(purpose="notification", local_hour=hour) for hour in (2, 17)]
    entries = [BatchRequestEntry(**child, request=request) for request in requests]
    with Client(cluster.eu, cluster.create_key("shop", "--domain", "us"), timeout_s=20) as client:
        night, day = (slate.decision.variant for _, slate in client.recommend_many(entries))
    assert night == "silent" != day


def test_bad_input_is_named(client):
    assert client.put_items([Item(item="a"), Item(item="b", min_age=99)]).errors[0].line == 2
    with pytest.raises(InvalidError) as failed:
        client.for_user(None).recommend(RecommendRequest(limit=0))
    assert failed.value.field == "limit"


def test_a_misspelled_field_is_refused(client):
    for request in ({"filters": {}}, RecommendRequest.from_dict({"filters": {}})):
        with pytest.raises(InvalidError, match="filters"):
            client.for_user(None).recommend(request)


def test_a_shop_that_was_read_can_be_changed_and_written(client):
    texts = {"de": {"reason.popular": "Bestseller"}}
    client.put_shop({"name": "Velo", "texts": texts})
    shop = client.get_shop()
    shop.name = "Velo GmbH"
    assert client.put_shop(shop).to_dict() == {"name": "Velo GmbH", "texts": texts}
    assert client.get_shop("fr").to_dict()["texts"] == {}


def test_short_calls_change_stock_and_rows(client):
    client.put_items([Item(item=item, attributes={"grams": 3}) for item in ("peg-1", "peg-2")])
    user = client.for_user(42, home="DE")
    light = {"kind": "new", "filter": {"attributes": {"grams": {"max": 5}}}}
    client.put_row("light", light)
    user.revision = client.patch_items([{"item": "peg-1", "available": False}]).revision
    assert [own.item for own in user.recommend({"row": "light"}).items] == ["peg-2"]
    user.revision = client.delete_row("light").revision
    with pytest.raises(BailiwickError, match="light"):
        user.recommend({"row": "light"})


def test_a_generated_route_can_be_awaited(client):
    assert asyncio.run(export.asyncio(client=client.for_user("jo", home="DE").api)).events == []


def test_a_revoked_key_is_refused(cluster):
    with Client(cluster.eu, cluster.create_key("old"), timeout_s=20) as client:
        assert client.get_report().domain == "eu"
        cluster.run("key", "revoke", "old")
        with pytest.raises(UnauthenticatedError, match="revoked"):
            for _ in range(100):
                client.get_report()
                time.sleep(0.1)
