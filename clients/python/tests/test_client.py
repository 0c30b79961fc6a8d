"""The hand-written layer, against edges that exist only as a function."""

import json
import time
import traceback
from pathlib import Path

import httpx
import pytest

import bailiwick
from bailiwick import Client, Token
from bailiwick.generated.api.items import get_item
from bailiwick.models import (
    BatchRequestEntry,
    Event,
    EventsBatchEntry,
    Item,
    PurposeSwitches,
    RecommendRequest,
    RecordEventsRequest,
)

KEY = "bwk_eu_secret"
EDGES = [{"domain": name, "region": name, "url": f"http://{name}"} for name in ("us", "eu", "in")]
SLATE = {"items": [], "main_parameters": [], "notices": [], "row": "for_you", "took_ms": 1}
CONSENT = {"consent": "granted", "sensitive": "unset", "toggle": "unset"}
STORED = {"accepted": 1, "duplicates": 0, "past": 0, "undone": 0, "errors": [], "stored": "none"}


class FakeCluster:
    """Gives its `answers` in turn. The host `eu-2` is a private address in `eu`."""

    def __init__(self, *answers):
        self.answers, self.requests, self.down, self.edges = list(answers), [], set(), EDGES

    def connect(self, *hosts, key=KEY):
        urls = [f"http://{host}" for host in hosts or ["eu"]]
        return Client(urls, key, transport=httpx.MockTransport(self.answer))

    def answer(self, request):
        if request.url.host in self.down:
            raise httpx.ConnectError("refused")
        if "authorization" not in request.headers:
            if request.url.path == "/v1/edges":
                return httpx.Response(200, json={"edges": self.edges})
            return httpx.Response(401, json={"home_edge": f"http://{request.url.host[:2]}"})
        self.requests.append(request)
        answer = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        answer = answer(request) if callable(answer) else answer
        if isinstance(answer, Exception):
            raise answer
        return httpx.Response(200, json=answer) if isinstance(answer, dict) else answer

    @property
    def hosts(self):
        return [request.url.host for request in self.requests]

    @property
    def bodies(self):
        return [json.loads(request.content) for request in self.requests]


def fail(status, kind, **fields):
    error = {"kind": kind, "message": kind} | fields
    return lambda _: httpx.Response(status, json={"error": error})


def redirect(host):
    return httpx.Response(307, headers={"Location": f"http://{host}/v1/events?_=redirected.US"})


def make_views(count=1):
    return [Event(item="tent", kind="view") for _ in range(count)]


def make_entry(user, item="tent"):
    return {"user": user, "home": "DE", "request": {"events": [{"item": item, "kind": "view"}]}}


def answer_entries(*kinds):
    """Fails the first entries of a batch with these kinds. `None` and the others are stored."""

    def answer(request):
        answers = [STORED] * len(json.loads(request.content)["requests"])
        for index, kind in enumerate(kinds):
            if kind:
                answers[index] = STORED | {"error": {"kind": kind, "message": kind}}
        return {"answers": answers}

    return answer


@pytest.fixture(autouse=True)
def sleeps(monkeypatch):
    seconds = []
    monkeypatch.setattr(time, "sleep", seconds.append)
    return seconds


def test_every_route_is_generated():
    document = json.loads((Path(__file__).parents[2] / "openapi.json").read_text())
    routes = {own["operationId"] for path in document["paths"].values() for own in path.values()}
    modules = Path(bailiwick.__file__).parent.glob("generated/api/*/[a-z]*.py")
    assert {module.stem for module in modules} == routes


def test_a_key_names_its_user_in_headers():
    cluster = FakeCluster(SLATE)
    cluster.connect().for_user("zoë 5%\n", home="DE", age_band="18+", gpc=True).recommend()
    headers = cluster.requests[0].headers
    assert (headers["x-user"], headers["x-user-age-band"]) == ("zo%C3%AB%205%25%0A", "18+")
    assert (headers["authorization"], headers["sec-gpc"]) == (f"Bearer {KEY}", "1")
    assert headers["host"] == "eu"


def test_a_key_fails_over_only_within_its_domain():
    cluster = FakeCluster(fail(503, "unavailable"))
    with pytest.raises(bailiwick.UnavailableError):
        cluster.connect("us", "us-2", "eu-2").for_user(None).recommend()
    assert cluster.hosts == ["eu-2", "eu"] * 3


def test_a_key_of_an_unknown_domain_goes_nowhere():
    cluster = FakeCluster(SLATE)
    with pytest.raises(bailiwick.UnavailableError, match="key's domain"):
        cluster.connect("eu", "us-2", key="bwk_br_secret").for_user(None).recommend()
    assert cluster.hosts == []


def test_a_cluster_without_edges_is_asked_at_the_configured_url():
    cluster = FakeCluster(SLATE)
    cluster.edges = []
    cluster.connect("eu-2").for_user(None).recommend()
    assert cluster.hosts == ["eu-2"]


def test_a_key_follows_no_redirect():
    cluster = FakeCluster(redirect("us"))
    with pytest.raises(bailiwick.BailiwickError, match="307"):
        cluster.connect().for_user("ann", home="DE").record_events(make_views())
    assert cluster.hosts == ["eu"]


def test_an_edge_that_failed_is_asked_last(sleeps):
    cluster = FakeCluster(httpx.ReadTimeout("slow"), SLATE)
    cluster.down.add("eu-2")
    user = cluster.connect("eu-2", "eu").for_token("token")
    user.recommend()
    user.recommend()
    assert (cluster.hosts, sleeps) == (["us", "eu", "eu"], [])


def test_lists_go_to_the_nearest_edge_and_writes_where_the_list_says():
    edges = {"home_edge": "http://in", "event_edge": "http://eu"}
    cluster = FakeCluster(SLATE | edges, STORED, CONSENT)
    user = cluster.connect().for_token("token")
    user.recommend()
    user.record_events(make_views())
    user.put_consent("granted")
    assert cluster.hosts == ["us", "eu", "in"]


def test_the_first_events_go_to_the_nearest_edge_and_not_home():
    cluster = FakeCluster(STORED)
    cluster.connect().for_token(Token("token", "", "http://in")).record_events(make_views())
    assert cluster.hosts == ["us"]


def test_a_redirect_keeps_the_token_and_is_remembered():
    cluster = FakeCluster(redirect("in"), STORED)
    user = cluster.connect().for_token("token")
    user.record_events(make_views())
    user.record_events(make_views())
    assert cluster.hosts == ["us", "in", "in"]


def test_a_token_goes_to_no_unlisted_address():
    cluster = FakeCluster(redirect("other"))
    user = cluster.connect().for_token(Token("token", "", "http://other"))
    with pytest.raises(bailiwick.BailiwickError, match="no edge of the cluster"):
        user.record_events(make_views())
    assert cluster.hosts == ["us"]


def test_retries_wait_and_keep_the_event_ids(sleeps):
    cluster = FakeCluster(fail(429, "overloaded", retry_after_ms=700), httpx.Response(502), STORED)
    events = make_views()
    cluster.connect().for_user("ann", home="DE").record_events(events)
    assert [body["events"][0]["id"] for body in cluster.bodies] == [events[0].id] * 3
    assert len(sleeps) == 2 and sleeps[0] > 0.7


@pytest.mark.parametrize("status", [500, 502, 521, 522, 523, 530])
def test_any_failure_of_a_proxy_is_tried_again(status, sleeps):
    cluster = FakeCluster(httpx.Response(status, text="<html>"), STORED)
    cluster.connect().for_user("ann", home="DE").record_events(make_views())
    assert len(cluster.requests) == 2


def test_an_erasure_with_an_unknown_outcome_is_not_repeated():
    cluster = FakeCluster(fail(503, "unavailable"), fail(504, "uncertain"))
    with pytest.raises(bailiwick.UncertainError):
        cluster.connect().for_user("ann", home="DE").erase()
    assert len(cluster.requests) == 2


def test_a_token_s_user_passes_the_opt_out_signal_on():
    cluster = FakeCluster(SLATE)
    cluster.connect(key=None).for_token("token", gpc=True).recommend()
    assert cluster.requests[0].headers["Sec-GPC"] == "1"


def test_a_batch_with_too_many_bytes_is_halved():
    def answer(request):
        count = len(json.loads(request.content)["requests"])
        refusal = fail(400, "invalid", field="requests")
        return refusal(request) if count > 2 else {"answers": [SLATE] * count}

    entries = [BatchRequestEntry(user=name, home="DE") for name in "abcde"]
    found = FakeCluster(answer).connect().recommend_many(entries)
    assert [entry for entry, _ in found] == entries


def test_one_unknown_outcome_makes_the_call_uncertain():
    cluster = FakeCluster(fail(504, "uncertain"), fail(503, "unavailable"))
    with pytest.raises(bailiwick.UncertainError):
        cluster.connect().for_user("ann", home="DE").record_events(make_views())


@pytest.mark.parametrize(
    ("answer", "kind"),
    [
        (fail(400, "invalid"), bailiwick.InvalidError),
        (fail(404, "not_found"), bailiwick.NotFoundError),
        (fail(429, "overloaded", retry_after_ms=90_000), bailiwick.OverloadedError),
        (httpx.Response(403, text="<html>"), bailiwick.BailiwickError),
    ],
)
def test_a_final_failure_of_a_generated_route_is_raised_at_once(answer, kind):
    cluster = FakeCluster(answer)
    with pytest.raises(kind):
        get_item.sync("a/b", client=cluster.connect().api)
    assert [request.url.raw_path for request in cluster.requests] == [b"/v1/items/a%2Fb"]


def test_receipt_and_revision_go_along_until_the_revision_is_stale():
    written = CONSENT | {"receipt": "r", "revision": "v"}
    cluster = FakeCluster(written, fail(409, "stale", field="revision"), SLATE)
    user = cluster.connect().for_user("ann", home="DE")
    user.put_consent("granted")
    user.recommend()
    assert cluster.bodies[1:] == [{"receipt": "r", "revision": "v"}, {"receipt": "r"}]
    assert user.revision is None


def test_the_switch_of_a_purpose_is_set_and_read():
    cluster = FakeCluster(CONSENT | {"purposes": {"advertising": "off"}})
    user = cluster.connect().for_user("ann", home="DE")
    user.put_consent(purposes={"advertising": "off"})
    user.put_consent(purposes=PurposeSwitches(advertising="off"))
    assert cluster.bodies == [{"purposes": {"advertising": "off"}}] * 2
    purposes = user.get_consent().purposes
    assert purposes.advertising == "off" and not purposes.notification


def test_a_slow_list_does_not_replace_the_receipt_of_a_later_choice():
    def withdraw_meanwhile(_):
        user.put_consent("withdrawn")
        return SLATE | {"receipt": "old"}

    cluster = FakeCluster(withdraw_meanwhile, CONSENT | {"receipt": "new"})
    user = cluster.connect().for_user("ann", home="DE")
    user.recommend()
    assert user.receipt == "new"


def test_batches_of_events_give_one_answer():
    errors = [{"field": "events[2].kind", "error": "bad"}]
    cluster = FakeCluster(STORED | {"stored": "linked@eu"}, STORED | {"errors": errors})
    total = cluster.connect().for_user("ann", home="DE").record_events(make_views(1003))
    assert [len(body["events"]) for body in cluster.bodies] == [1000, 3]
    assert (total.accepted, total.stored) == (2, "linked@eu")
    assert total.errors[0].field == "events[1002].kind"


def test_batches_of_items_give_one_answer():
    cluster = FakeCluster({"upserted": 1, "errors": [{"line": 1, "error": "bad"}], "warnings": []})
    total = cluster.connect().put_items([Item(item="a", description="x" * 400_000)] * 3)
    assert (total.upserted, [fault.line for fault in total.errors]) == (2, [1, 3])


@pytest.mark.parametrize(
    ("asked", "sizes"),
    [
        (RecommendRequest(), [1000, 1]),
        (RecommendRequest(limit=100), [500, 500, 1]),
        (RecommendRequest(candidates=["a"] * 60), [833, 168]),
    ],
)
def test_many_lists_are_split_by_the_limits(asked, sizes):
    cluster = FakeCluster(
        lambda request: {"answers": [SLATE] * len(json.loads(request.content)["requests"])}
    )
    entries = [BatchRequestEntry(user=str(number), request=asked) for number in range(1001)]
    assert [entry for entry, _ in cluster.connect().recommend_many(entries)] == entries
    assert [len(body["requests"]) for body in cluster.bodies] == sizes


@pytest.mark.parametrize(
    ("count", "item", "sizes"),
    [(0, "", []), (2001, "a", [1000, 1000, 1]), (5, "ä" * 80_000, [2, 2, 1])],
    ids=["none", "count", "bytes"],
)
def test_many_users_events_are_split_in_their_order(count, item, sizes):
    cluster = FakeCluster(answer_entries())
    entries = [make_entry(f"user-{number % 7}", item) for number in range(count)]
    answered = cluster.connect().record_events_many(iter(entries))
    assert [len(body["requests"]) for body in cluster.bodies] == sizes
    assert [entry for body in cluster.bodies for entry in body["requests"]] == entries
    assert [entry.to_dict() for entry, _ in answered] == entries


@pytest.mark.parametrize("kind", ["overloaded", "unavailable", "uncertain"])
def test_a_failed_entry_goes_again_with_the_later_ones_of_its_user(kind, sleeps):
    cluster = FakeCluster(answer_entries(None, kind, "refused"), answer_entries())
    entries = [make_entry(user) for user in ("ann", "ann", "bob", "ann", "cem")]
    answers = [answer for _, answer in cluster.connect().record_events_many(entries)]
    assert cluster.bodies[1:] == [{"requests": [entries[1], entries[3]]}]
    assert [bool(answer.error) for answer in answers] == [False, False, True, False, False]
    assert len(sleeps) == 1


def test_no_batch_overtakes_an_entry_that_keeps_failing():
    cluster = FakeCluster(answer_entries("uncertain"))
    with pytest.raises(bailiwick.UncertainError):
        cluster.connect().record_events_many(make_entry(str(number)) for number in range(1001))
    assert [len(body["requests"]) for body in cluster.bodies] == [1000, 1, 1]


def test_entries_keep_their_event_ids_for_the_next_call():
    model = EventsBatchEntry(user="ann", request=RecordEventsRequest(events=make_views()))
    entries = [model, {"user": "bob", "request": {"events": make_views()}}, make_entry("cem")]
    cluster = FakeCluster(answer_entries())
    for _ in range(2):
        cluster.connect().record_events_many(entries)
    first, second = cluster.bodies
    assert first == second
    assert len({entry["request"]["events"][0]["id"] for entry in first["requests"]}) == 3


def test_entries_over_the_rate_limit_go_in_halves():
    cluster = FakeCluster(fail(400, "invalid", field="requests"), answer_entries())
    assert len(cluster.connect().record_events_many(map(make_entry, "abcde"))) == 5
    assert [len(body["requests"]) for body in cluster.bodies] == [5, 2, 3]


def test_a_body_that_came_too_slowly_is_no_final_answer():
    with pytest.raises(bailiwick.InvalidError):
        FakeCluster(fail(408, "invalid")).connect().record_events_many([make_entry("ann")])


def test_dicts_stand_for_messages():
    cluster = FakeCluster(SLATE, STORED, {"answers": [SLATE]})
    client = cluster.connect()
    user = client.for_user(42, home="DE")
    purchase = {"item": "a", "kind": "purchase", "price": 9.5, "quantity": 2, "currency": "EUR"}
    user.recommend({"fill": False})
    user.record_events([purchase])
    list(client.recommend_many([BatchRequestEntry(user="ann", request={"limit": 2})]))
    batch = {"requests": [{"user": "ann", "request": {"limit": 2}}]}
    assert cluster.bodies == [{"fill": False}, {"events": [purchase]}, batch]
    assert purchase["id"] and cluster.requests[0].headers["x-user"] == "42"


def test_a_wrong_type_is_named():
    client = FakeCluster(SLATE).connect()
    with pytest.raises(TypeError, match="expected Item or a dict, not str"):
        client.put_items({"item": "a"})
    with pytest.raises(TypeError, match="user must be"):
        client.for_user(4.2)


def test_a_changed_route_client_leaves_the_original_alone():
    cluster = FakeCluster({"item": "a"})
    api = cluster.connect().api
    get_item.sync("a", client=api)
    get_item.sync("a", client=api.with_headers({"X-Trace": "1"}).with_timeout(httpx.Timeout(7)))
    get_item.sync("a", client=api)
    sent = [request.headers for request in cluster.requests[1:]]
    assert [(own.get("x-trace"), own["x-request-timeout-ms"]) for own in sent] == [
        ("1", "7000"),
        (None, "60000"),
    ]


def test_no_secret_is_shown():
    cluster = FakeCluster(httpx.ReadError("reset"))
    client, token, broken = cluster.connect(), Token("secret", "", None), "bwk_eu_\nsecret"
    user = client.for_token(token)
    with pytest.raises(bailiwick.UncertainError) as failed:
        user.recommend()
    with pytest.raises(ValueError, match="one word") as refused:
        cluster.connect(key=broken)
    errors = [traceback.format_exception_only(own.value) for own in (failed, refused)]
    assert "secret" not in repr([vars(client), vars(user), token, errors])
    assert failed.value.__context__ is None
