"""Makes the user shards propose each of their commands. Each user stands for one case."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

from recording import people
from support.edge import EdgeClient
from support.program import ProgramError, wait_for
from support.servers import OFFICER_SCOPES, Caller, DevCluster

GRANTED = {"consent": "granted"}
# The default packs keep events for 180 days.
NEARLY_EXPIRED = timedelta(days=179, hours=23)
OFFICER = Caller("officer", scopes=OFFICER_SCOPES)

SHOPPER = Caller("shopper")
UNLINKED = Caller("unlinked")
RESETTER = Caller("resetter")
OBJECTOR = Caller("objector")
TOURIST = Caller("tourist", "US-CA", "us")
ERASED_TOURIST = Caller("erased-tourist", "US-CA", "us")
EMIGRANT = Caller("emigrant", "US-CA", "us")
IMMIGRANT = Caller("emigrant", "EU-DE", "eu")
ACCOUNT = Caller("account")
ERASED_ACCOUNT = Caller("erased-account")
CHILD = Caller("child", "US-CA", "us", age="12")
GUEST = Caller("guest", is_guest=True)
REFUSING_GUEST = Caller("refusing-guest", is_guest=True)
UNMARKED_GUEST = Caller("unmarked-guest")
ERASED_GUEST = Caller("erased-guest", is_guest=True)
CHILD_GUEST = Caller("child-guest", "US-CA", "us", age="unknown", is_guest=True)
IMPORTED = [
    Caller(name)
    for name in (
        *("app-then-file", "file-then-file", "refusal-then-file", "mixed-line", "expiring"),
        *("Block@x.com", "block@x.com", "Gone@x.de", "gone@x.de", "77.0", "77"),
    )
]
IMPORTED_MINOR = Caller("imported-minor", age="unknown")
ERASED_THEN_IMPORTED = Caller("erased-then-imported", "US-TX", "us")
# Each of them makes a choice while the clock is ahead, and takes it back afterwards.
WITHDRAWER = Caller("withdrawer")
SWITCHER = Caller("switcher")
UNBLOCKER = Caller("unblocker")
LEAVER = Caller("leaver")

USERS = [
    *(SHOPPER, UNLINKED, RESETTER, OBJECTOR, TOURIST, ERASED_TOURIST, EMIGRANT, IMMIGRANT),
    *(ACCOUNT, ERASED_ACCOUNT, CHILD, GUEST, REFUSING_GUEST, UNMARKED_GUEST, ERASED_GUEST),
    *(CHILD_GUEST, *IMPORTED, IMPORTED_MINOR, ERASED_THEN_IMPORTED),
    *(WITHDRAWER, SWITCHER, UNBLOCKER, LEAVER),
]
READS = [
    *((user, "/v1/me/export") for user in USERS),
    *((replace(it, edge="eu"), "/v1/me/export/local") for it in (TOURIST, ERASED_TOURIST)),
    (OFFICER, "/v1/requests"),
]


def build_event(kind: str, item: str, **fields: Any) -> dict[str, Any]:
    return {"id": f"{kind}-{item}", "kind": kind, "item": item, **fields}


def send_events(user: EdgeClient, *events: dict[str, Any]) -> None:
    """Unlike `people.send_events`, it does not require that the events are linked."""
    answer = user.require("POST", "/v1/events", {"events": events})
    if answer["errors"]:
        raise ProgramError(f"events were refused: {answer}")


def sign_up(cluster: DevCluster, caller: Caller, item: str = "i1") -> EdgeClient:
    """Returns the client of a user who has consented, and has viewed `item`."""
    user = cluster.log_in_as(caller)
    user.require("PUT", "/v1/me/consent", GRANTED)
    people.send_events(user, build_event("view", item))
    return user


def import_lines(cluster: DevCluster, lines: list[dict[str, Any]], home: str = "EU-DE") -> None:
    importer = cluster.log_in("importer", home, home[:2].lower(), "import")
    importer.require("POST", "/v1/import/events", [{"age_band": "18+"} | it for it in lines])


def react_to_list(user: EdgeClient) -> None:
    """Stores what the report counts: an impression, a click, a sale and an answer."""
    answer = user.require("POST", "/v1/recommendations", {"row": "tested", "limit": 6})
    item = answer["items"][0]["item"]
    source = {"log_id": answer["decision"]["log_id"], "position": 1}
    sale = {"order": source["log_id"][:16], "price": 19.9, "currency": "EUR"}
    send_events(user, build_event("impression", item, **source))
    send_events(user, build_event("view", item, **source))
    send_events(user, build_event("purchase", item, **source, **sale))
    user.require("POST", "/v1/feedback", {"log_id": source["log_id"], "useful": True})


def store_histories(cluster: DevCluster) -> None:
    shopper = cluster.log_in_as(SHOPPER)
    people.store_history(shopper, SHOPPER.subject)
    react_to_list(shopper)
    send_events(shopper, build_event("play", "i2", progress=0.5), build_event("unblock", "i15"))
    send_events(shopper, build_event("undo", "i9", of="purchase"))
    # A repeated event is stored once.
    send_events(shopper, build_event("play", "i2", progress=0.5))
    shopper.require("PUT", "/v1/me/consent", {"purposes": {"advertising": "off"}})
    shopper.require("POST", "/v1/me/complaints", {"item": "i1", "text": "Why this?"})

    unlinked = cluster.log_in_as(UNLINKED)
    react_to_list(unlinked)
    send_events(unlinked, *(build_event("purchase", it, order="1001") for it in ("i1", "i2")))
    send_events(unlinked, build_event("block", "i3"))

    resetter = sign_up(cluster, RESETTER)
    resetter.require("POST", "/v1/me/reset", {})
    send_events(resetter, build_event("like", "i2"))

    sign_up(cluster, OBJECTOR)
    objection = {"user": OBJECTOR.subject, "home": OBJECTOR.home, "kind": "objection"}
    cluster.log_in_as(OFFICER).require("POST", "/v1/users/change", objection)


def store_travels(cluster: DevCluster) -> None:
    """Three Californians visit Germany. One then unblocks, one is erased, and one moves there."""
    for caller in (TOURIST, ERASED_TOURIST, EMIGRANT):
        sign_up(cluster, caller)
        abroad = cluster.log_in_as(replace(caller, edge="eu"))
        people.send_events(abroad, build_event("view", "i7"), build_event("like", "i8"))
    send_events(cluster.log_in_as(TOURIST), build_event("undo", "i8", of="like"))
    cluster.log_in_as(ERASED_TOURIST).require("DELETE", "/v1/me", status=202)
    cluster.log_in_as(IMMIGRANT).require("POST", "/v1/me/move", {"from": EMIGRANT.home})


def merge_guest(cluster: DevCluster, account: Caller, guest: Caller) -> None:
    """A release may refuse a guest whose token is not marked as one."""
    token = cluster.log_in_as(guest).headers["authorization"].split()[-1]
    allowed = (200,) if guest.is_guest else (200, 403)
    send_allowing(cluster.log_in_as(account), allowed, "POST", "/v1/me/merge", {"token": token})


def send_allowing(
    user: EdgeClient, statuses: tuple[int, ...], method: str, path: str, body: Any = None
) -> None:
    answer = user.send(method, path, body)
    if answer.status not in statuses:
        raise ProgramError(f"{method} {path}: status {answer.status}: {answer.text[:300]}")


def store_merges(cluster: DevCluster) -> None:
    sign_up(cluster, ACCOUNT)
    guest = sign_up(cluster, GUEST, "i2")
    before_login = cluster.program.read_clock().isoformat()
    send_events(guest, build_event("block", "i3"))
    merge_guest(cluster, ACCOUNT, GUEST)
    send_events(guest, build_event("purchase", "i4", at=before_login))

    sign_up(cluster, UNMARKED_GUEST, "i5")
    merge_guest(cluster, ACCOUNT, UNMARKED_GUEST)
    sign_up(cluster, REFUSING_GUEST, "i6")
    merge_guest(cluster, ACCOUNT, REFUSING_GUEST)
    cluster.log_in_as(REFUSING_GUEST).require("PUT", "/v1/me/consent", {"sensitive": "no"})

    # The guest's token is from after the merge.
    sign_up(cluster, ERASED_ACCOUNT)
    sign_up(cluster, ERASED_GUEST, "i2")
    merge_guest(cluster, ERASED_ACCOUNT, ERASED_GUEST)
    send_allowing(cluster.log_in_as(ERASED_GUEST), (202, 403), "DELETE", "/v1/me")

    send_events(cluster.log_in_as(CHILD_GUEST), build_event("impression", "i1"))
    merge_guest(cluster, CHILD, CHILD_GUEST)


def import_conflicting_choices(cluster: DevCluster) -> None:
    purchase = build_event("purchase", "i2")
    sign_up(cluster, Caller("app-then-file"))
    cluster.log_in_as(Caller("refusal-then-file")).require(
        "PUT", "/v1/me/consent", {"consent": "refused"}
    )
    nearly_expired = (cluster.program.read_clock() - NEARLY_EXPIRED).isoformat()
    first_file = [
        {"person": "app-then-file", "consent": "withdrawn"},
        {"person": "file-then-file", **GRANTED, **purchase},
        {"person": "refusal-then-file", **GRANTED, **purchase},
        {"person": "mixed-line", **GRANTED, "purposes": {"advertising": "off"}, "toggle": "off"},
        {"person": "imported-minor", **GRANTED, **purchase},
        {"person": "expiring", **GRANTED, **purchase},
        {"person": "expiring", **GRANTED, **build_event("view", "i3", at=nearly_expired)},
    ]
    import_lines(cluster, first_file)
    second_file = [
        {"person": "file-then-file", "consent": "withdrawn", **purchase},
        {"person": "imported-minor", "age_band": "13"},
    ]
    import_lines(cluster, second_file)
    import_lines(cluster, [{"person": "file-then-file", **GRANTED, **purchase}])

    before_erasure = cluster.program.read_clock().isoformat()
    sign_up(cluster, ERASED_THEN_IMPORTED).require("DELETE", "/v1/me", status=202)
    old_line = {"person": ERASED_THEN_IMPORTED.subject, **purchase, "at": before_erasure}
    import_lines(cluster, [old_line], ERASED_THEN_IMPORTED.home)


def import_respelled_ids(cluster: DevCluster) -> None:
    """Links three pairs of ids. Before that, one id has blocked an item, and one was erased."""
    spellings = {"Block@x.com": "block@x.com", "Gone@x.de": "gone@x.de", "77.0": "77"}
    lines = {old: GRANTED | build_event("purchase", "i2", order=old) for old in spellings}
    import_lines(cluster, [line | {"person": old} for old, line in lines.items()])
    send_events(cluster.log_in_as(Caller("Block@x.com")), build_event("block", "i3"))
    cluster.log_in_as(Caller("gone@x.de")).require("DELETE", "/v1/me", status=202)

    respelled = [
        lines[old] | {"person": new, "former": {"person": old, "ids": [lines[old]["id"]]}}
        for old, new in spellings.items()
    ]
    import_lines(cluster, respelled)
    send_events(cluster.log_in_as(Caller("Gone@x.de")), build_event("view", "i4"))
    cluster.log_in_as(Caller("77")).require("PUT", "/v1/me/consent", {"consent": "withdrawn"})


def send_batch(cluster: DevCluster) -> None:
    """The events of many users arrive at once, so they share an entry of the log."""
    key = cluster.run("key", "create", "queue", "--domain", "eu").split()[-1]
    request = {"events": [build_event("view", "i1")]}
    users = [SHOPPER.subject, *(f"queued-{number}" for number in range(40))]
    entries = [{"user": it, "home": "DE", "age_band": "18+", "request": request} for it in users]
    cluster.edges["eu"].with_token(key).require("POST", "/v1/events/batch", {"requests": entries})


def change_users(cluster: DevCluster) -> None:
    store_histories(cluster)
    store_travels(cluster)
    store_merges(cluster)
    import_conflicting_choices(cluster)
    import_respelled_ids(cluster)
    send_batch(cluster)


def choose_in_future(cluster: DevCluster) -> None:
    for caller in (WITHDRAWER, SWITCHER, UNBLOCKER, LEAVER):
        sign_up(cluster, caller)
    cluster.log_in_as(SWITCHER).require("PUT", "/v1/me/consent", {"toggle": "on"})
    send_events(cluster.log_in_as(UNBLOCKER), build_event("block", "i3"))


def wait_for_expiry(cluster: DevCluster) -> None:
    """Waits until the daily scan has deleted the older one of a user's two events."""
    user = cluster.log_in_as(Caller("expiring"))
    wait_for("the daily scan", lambda: len(user.get("/v1/me/export")["events"]) == 1)


def take_back_future_choices(cluster: DevCluster) -> None:
    """Release 0.7 appends these commands, but gives them no effect, and answers 409."""
    for caller, choice in ((WITHDRAWER, {"consent": "withdrawn"}), (SWITCHER, {"toggle": "off"})):
        send_allowing(cluster.log_in_as(caller), (200, 409), "PUT", "/v1/me/consent", choice)
    send_events(cluster.log_in_as(UNBLOCKER), build_event("unblock", "i3"))
    send_allowing(cluster.log_in_as(LEAVER), (202, 409), "DELETE", "/v1/me")
