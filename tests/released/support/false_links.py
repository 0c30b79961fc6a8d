"""The people whom an import of release 0.6 has chained. Each has bought the item of their name."""

from dataclasses import replace
from typing import Any

from support.edge import EdgeClient

# No other release has this fault.
RELEASE = "0.6"
FOLDER_ENTRIES = ("pki", "keys", "data")
CUSTOMERS = [str(number) for number in range(1, 11)]
LOGGED_IN = "3"
REFUSER = "5"
CONSENTER = "8"
GUEST = "guest-of-3"
# Both were truly renamed to their lower-case forms. The second one is in the chain too.
LONE_ADDRESS = "Anna@x.com"
CHAINED_ADDRESS = "Ben@x.com"


def name_customer(backend: EdgeClient, name: str) -> EdgeClient:
    customer = backend.with_user(name, "DE")
    return replace(customer, headers=customer.headers | {"x-user-age-band": "18+"})


def list_items(export: Any) -> set[str]:
    """Returns the items of the events under all ids of an export."""
    return {event["item"] for part in [export, *export["guests"]] for event in part["events"]}
