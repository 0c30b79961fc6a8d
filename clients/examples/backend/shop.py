"""A shop's backend with one server key. `main` plays one customer's visit.

docs/guides/backend.md says how to start a cluster and make the key. Then run:

    BAILIWICK_KEY=bwk_eu_... python clients/examples/backend/shop.py
"""

import os
import uuid
from dataclasses import asdict

from bailiwick import Client, User
from bailiwick.models import BatchRequestEntry, Event, Item, RecommendRequest

CATALOG = [
    Item(item="tent-1", title="Light tent for two", category=["Tents"]),
    Item(item="tent-2", title="Light tent for three", category=["Tents"]),
    Item(item="stove-1", title="Gas stove", category=["Cooking"]),
    Item(item="pot-1", title="Pot for a gas stove", category=["Cooking"]),
]


def load_catalog(client: Client) -> str | None:
    """Returns the revision that a list needs in order to know these items."""
    loaded = client.put_items(CATALOG)
    if loaded.errors:
        raise SystemExit(f"bad items: {loaded.errors}")
    print(f"loaded {loaded.upserted} items")
    return loaded.revision or None


def show_row(user: User) -> tuple[str, str]:
    """Returns the first item and the list's `log_id`. A page keeps both in the item's link."""
    slate = user.recommend(RecommendRequest(limit=2))
    if not slate.items:
        raise SystemExit(f"the list is empty: {[notice.text for notice in slate.notices]}")
    for item in slate.items:
        print(f"  {item.title}: {item.why[0].text}")
    assert slate.decision, "only a failed entry of a batch has no decision"
    return slate.items[0].item, slate.decision.log_id


def send_mails(client: Client, customers: dict[str, str]) -> None:
    request = RecommendRequest(limit=2, purpose="notification", local_hour=9)
    # State an age only if you know it. A stored child's age holds either way.
    entries = (
        BatchRequestEntry(user=name, home=home, request=request) for name, home in customers.items()
    )
    for entry, slate in client.recommend_many(entries):
        if slate.error:
            print(f"no mail to {entry.user}: {slate.error.message}")
        elif slate.items and all(notice.key != "erased_user" for notice in slate.notices):
            print(f"mail to {entry.user}: {', '.join(item.title for item in slate.items)}")


def main(client: Client) -> None:
    revision = load_catalog(client)

    # A guest is a user whose id is in a cookie.
    guest = client.for_user(f"guest-{uuid.uuid4()}", home="DE", age_band="18+", guest=True)
    guest.revision = revision
    print("a guest sees")
    item, log_id = show_row(guest)

    # The guest agrees in the shop's dialog. A click is a view with the list's log_id.
    guest.put_consent("granted")
    click = guest.record_events([Event(item=item, kind="view", log_id=log_id)])
    print(f"the click is stored: {click.stored}")

    # The guest logs in. Consent does not come along, so the account needs its own.
    # Each run has a new customer, since a list leaves out what its user has seen.
    name = f"anna-{uuid.uuid4().hex[:8]}"
    anna = client.for_user(name, home="DE", age_band="18+")
    anna.put_consent("granted")
    print(f"events that came along at login: {anna.merge_guest(guest).events}")
    print("anna sees")
    item, log_id = show_row(anna)
    anna.record_events([Event(item=item, kind="purchase", order=f"{name}-1", log_id=log_id)])

    # A route such as /token returns this as JSON. The key stays in the backend.
    for_browser = asdict(anna.create_token())
    print(f"the browser gets a token for {for_browser['home_edge']}")

    # Carl lives in another domain, so he needs that domain's key.
    send_mails(client, {name: "DE", "ben": "FR", "carl": "US-CA"})


if __name__ == "__main__":
    url = os.environ.get("BAILIWICK_URL", "http://127.0.0.1:8080")
    with Client(url, os.environ["BAILIWICK_KEY"]) as client:
        main(client)
