"""Stores what users store: choices, events, a merge, a move, a trip, a complaint and an erasure."""

from datetime import UTC, datetime, timedelta
from typing import Any

from support.answers import fetch_export, fetch_list
from support.edge import EdgeClient
from support.program import ProgramError
from support.servers import DevCluster

PEOPLE = {
    "alice": {"home": "EU-DE", "edge": "eu"},
    "bob": {"home": "US-CA", "edge": "us"},
    "chitra": {"home": "IN", "edge": "in"},
    "erik": {"home": "IN", "edge": "in"},
    "imported": {"home": "US-CA", "edge": "us"},
}
CONSENT = {"consent": "granted", "sensitive": "no", "toggle": "on"}
INTERESTS = {"categories": ["Drama"], "creators": ["Maker A"]}
KINDS = ("rate", "like", "view", "purchase", "dislike", "block", "follow", "play", "cart")
# The other fields of an export change from one answer to the next.
EXPORT_FIELDS = (
    "consent",
    "interests",
    "events",
    "blocked",
    "visitor_slices",
    "facts",
    "lost_logs",
    "profile",
    "found",
    "complaints",
    "guests",
)


def log_in(cluster: DevCluster, subject: str) -> EdgeClient:
    return cluster.log_in(subject, PEOPLE[subject]["home"], PEOPLE[subject]["edge"])


def send_events(user: EdgeClient, *events: dict[str, Any]) -> None:
    answer = user.require("POST", "/v1/events", {"events": events})
    if answer["errors"] or not answer["stored"].startswith("linked@"):
        raise ProgramError(f"events were not linked: {answer}")


def store_history(user: EdgeClient, subject: str) -> None:
    """Stores choices, an event of each kind, and a logged decision."""
    user.require("PUT", "/v1/me/consent", CONSENT)
    user.require("PUT", "/v1/me/interests", INTERESTS)
    events = []
    for number, kind in enumerate(KINDS):
        event: dict[str, Any] = {
            "id": f"{subject}-{number}",
            "item": f"i{3 * number}",
            "kind": kind,
        }
        if kind == "rate":
            event["value"] = 4.5
        events.append(event)
    send_events(user, *events)
    fetch_list(user, limit=5)


def store_alice(cluster: DevCluster) -> None:
    """Alice has a merged guest, an order with a price, and a complaint."""
    alice = log_in(cluster, "alice")
    store_history(alice, "alice")
    token = cluster.mint_token("guest", "EU-DE", "--guest")
    guest = cluster.edges["eu"].with_token(token)
    guest.require("PUT", "/v1/me/consent", {"consent": "granted", "sensitive": "no"})
    send_events(guest, {"id": "guest-1", "item": "kept-3-M", "kind": "purchase"})
    alice.require("POST", "/v1/me/merge", {"token": token})
    price = {"order": "1001", "price": 19.9, "quantity": 1, "currency": "EUR"}
    send_events(alice, {"id": "alice-order", "item": "i1", "kind": "purchase", **price})
    alice.require("POST", "/v1/me/complaints", {"item": "i1", "text": "Why this?"})


def store_erik(cluster: DevCluster) -> None:
    """Erik has moved from California to India."""
    store_history(cluster.log_in("erik", "US-CA", "us"), "erik")
    erik = log_in(cluster, "erik")
    erik.require("POST", "/v1/me/move", {})
    fetch_list(erik, limit=5)


def import_orders(importer: EdgeClient, count: int) -> None:
    """Imports one purchase a day for the user `imported`. The newest has the id `o-0`."""
    lines = []
    for day in range(count):
        bought_at = datetime.now(UTC) - timedelta(days=day)
        event = {
            "id": f"o-{day}",
            "item": f"i{day}",
            "kind": "purchase",
            "at": bought_at.isoformat(),
        }
        lines.append({"person": "imported", "home": "US-CA", "age_band": "18+", **event})
    answer = importer.require("POST", "/v1/import/events", lines)
    if answer["linked"] + answer["duplicates"] != count:
        raise ProgramError(f"orders were not linked: {answer}")


def store_people(cluster: DevCluster) -> None:
    store_alice(cluster)
    store_erik(cluster)
    for subject in ("bob", "chitra"):
        store_history(log_in(cluster, subject), subject)
    import_orders(cluster.log_in("importer", "US-CA", "us", "import"), count=5)
    fetch_list(log_in(cluster, "imported"), limit=5)


def store_late_event(cluster: DevCluster) -> None:
    send_events(log_in(cluster, "bob"), {"id": "bob-late", "item": "kept-3", "kind": "view"})


def store_trip(cluster: DevCluster) -> dict[str, Any]:
    """Returns the visitor slice of a Californian in Germany."""
    cluster.log_in("tourist", "US-CA", "us").require("PUT", "/v1/me/consent", CONSENT)
    tourist = cluster.log_in("tourist", "US-CA", "eu")
    views = [{"id": f"trip-{film}", "item": f"i{film}", "kind": "view"} for film in (7, 8)]
    send_events(tourist, *views)
    events = tourist.get("/v1/me/export/local")["events"]
    if len(events) != len(views):
        raise ProgramError(f"the visitor slice has the events {events}")
    return {"tourist": {"home": "US-CA", "edge": "eu", "events": events}}


def erase_person(cluster: DevCluster) -> dict[str, str]:
    dora = cluster.log_in("dora", "EU-NL", "eu")
    store_history(dora, "dora")
    receipt = dora.require("DELETE", "/v1/me", status=202)
    return {"sub": "dora", "home": "EU-NL", "edge": "eu", "id": receipt["id"]}


def answer_request(cluster: DevCluster) -> Any:
    """Answers a request for access. Returns the desk's cases, with Alice's open complaint."""
    officer = cluster.log_in_officer()
    officer.require("POST", "/v1/users/export", {"user": "alice", "home": "EU-DE"})
    cases = officer.get("/v1/requests")
    return {name: cases[name] for name in ("open", "answered", "open_count")}


def read_person(cluster: DevCluster, subject: str) -> dict[str, Any]:
    user = log_in(cluster, subject)
    export = fetch_export(user)
    if not export["events"] or not export["decisions"]:
        raise ProgramError(f"the export of {subject} lacks events or decisions")
    return {
        **PEOPLE[subject],
        "consent": user.get("/v1/me/consent"),
        "interests": user.get("/v1/me/interests"),
        "export": {name: export[name] for name in EXPORT_FIELDS},
        "decisions": [decision["log_id"] for decision in export["decisions"]],
    }
