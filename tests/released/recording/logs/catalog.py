"""Makes the catalog propose each of its commands."""

import random
from typing import Any

from recording import shop
from support.answers import HIDING_DATE
from support.edge import EdgeClient
from support.program import ProgramError
from support.servers import OPERATOR_SCOPES, Caller, DevCluster

FILMS = 300
VECTORS_SEED = 1
# The index gets a new generation once over 204 of its entries are outdated.
VECTOR_UPLOADS = 2
OPERATOR = Caller("ops", scopes=f"{OPERATOR_SCOPES} reports:read")
TESTED_ROW = {
    "kind": "for_you",
    "exploration": 0.5,
    "ask": 1,
    "experiment": {"kind": "new", "exploration": 0.5, "goal": "clicks"},
}
ITEM_IDS = (
    *shop.ITEM_IDS,
    "i39",
    "hidden",
    "restocked",
    "replaced",
    "created",
    "renamed",
    "old-id",
)
READS = [
    *((OPERATOR, f"/v1/items/{item}") for item in ITEM_IDS),
    (OPERATOR, "/v1/rows"),
    (OPERATOR, "/v1/shop"),
    # A visitor gets no private attribute.
    (Caller("visitor"), "/v1/items/kept-1"),
]


def write_items(operator: EdgeClient, method: str, items: list[dict[str, Any]]) -> None:
    answer = operator.require(method, "/v1/items", items)
    if answer["errors"]:
        raise ProgramError(f"items were refused: {answer}")


def store_films(operator: EdgeClient) -> None:
    draws = random.Random(VECTORS_SEED)
    operator.require("PUT", "/v1/vectors", {"dimensions": 4})
    for _ in range(VECTOR_UPLOADS):
        films = [
            {
                "item": f"i{film}",
                "title": f"Film {film}",
                "creator": f"Maker {film % 5}",
                "vector": [draws.randint(1, 99) for _ in range(4)],
            }
            for film in range(FILMS)
        ]
        write_items(operator, "PUT", films)


def hide_items(operator: EdgeClient) -> None:
    """Hides three items as the console does. A feed then patches one, and replaces another."""
    names = ("hidden", "restocked", "replaced")
    write_items(operator, "PUT", [{"item": name, "title": name} for name in names])
    for name in names:
        operator.require("PATCH", f"/v1/items/{name}", {"expires_at": HIDING_DATE})
    write_items(operator, "PATCH", [{"item": "restocked", "available": True}])
    write_items(operator, "PUT", [{"item": "replaced", "title": "Replaced"}])
    # Release 0.7 drops the vector of an item that is replaced without one.
    write_items(operator, "PUT", [{"item": "i39", "title": "Film 39"}])


def change_private_attributes(operator: EdgeClient) -> None:
    """The second list publishes `brand` again, and the new attribute `cost` is public."""
    for names in (["brand", "margin"], ["margin"]):
        operator.require("PUT", "/v1/shop", shop.SHOP | {"private_attributes": names})
    write_items(operator, "PATCH", [{"item": "kept-1", "attributes": {"margin": 7, "cost": 12}}])


def change_catalog(cluster: DevCluster) -> None:
    operator = cluster.log_in_as(OPERATOR)
    store_films(operator)
    shop.store_catalog(cluster)
    hide_items(operator)
    change_private_attributes(operator)

    write_items(operator, "PATCH", [{"item": "created", "title": "Created", "create": True}])
    write_items(operator, "PUT", [{"item": "old-id", "title": "Renamed"}])
    operator.require("DELETE", "/v1/items/old-id")
    write_items(operator, "PUT", [{"item": "renamed", "title": "New", "former_ids": ["old-id"]}])

    operator.require("PUT", "/v1/rows/tested", TESTED_ROW)
    operator.require("PUT", "/v1/rows/deleted", {"kind": "popular"})
    operator.require("DELETE", "/v1/rows/deleted")
