"""Stores what a shop's staff store: items, a row, keys, the law and a model."""

import json
import random
import re
import time
from collections.abc import Sequence
from typing import Any

from support.answers import fetch_list
from support.program import ProgramError, wait_for
from support.servers import DevCluster

RATINGS_SEED = 1
FULL_ITEM = {
    "item": "kept-1",
    "title": "Größe & <Maß>",
    "category": ["Drama"],
    "language": "de",
    "creator": "Maker A",
    "origin": "DE",
    "published_at": "2026-01-01T00:00:00Z",
    "min_age": 12,
    "barred_in": ["CN"],
    "editorial_rank": 1,
    "attributes": {"brand": "Acme", "price": "19.90"},
}
HIDDEN_ITEM = {"item": "kept-2", "title": "Hidden", "available": False, "sensitive": ["health"]}
SIZED_ITEM = {
    "item": "kept-3",
    "title": "Linen shirt",
    "description": "Cool in summer.",
    "attributes": {"price": 30.5, "tags": ["eco", "new"]},
    "skus": ["kept-3-S", "kept-3-M"],
    "sku_details": {
        "kept-3-S": {"available": False, "attributes": {"size": "S"}},
        "kept-3-M": {"available": True, "attributes": {"size": "M"}},
    },
}
# With one SKU, and one item of the ratings, which has a trained vector.
ITEM_IDS = ("kept-1", "kept-2", "kept-3", "kept-3-M", "i0")
ROW = {
    "kind": "for_you",
    "pins": [{"item": "kept-3", "position": 1}],
    "boosts": [{"filter": {"category": ["Drama"]}}],
}
SHOP = {"name": "Kept & Co", "contact": "privacy@shop.example"}
STRICTER_LAW = {"EU-FR": "explicit_only", "EU-BE": "contextual"}


def make_ratings() -> str:
    """Returns a table in which 300 users rate 6 of 40 films each, within the last five days.

    About one in seven consents and lives in `eu`, and a model needs 20 of them.
    """
    draws = random.Random(RATINGS_SEED)
    lines = ["user,item,value,time,title"]
    for user in range(300):
        for film in draws.sample(range(user % 4, 40, 4), 6):
            value = draws.choice([3.5, 4, 5])
            rated_at = int(time.time()) - draws.randrange(3600, 5 * 86_400)
            lines.append(f"p{user},i{film},{value},{rated_at},Film {film}")
    return "\n".join(lines) + "\n"


def store_catalog(cluster: DevCluster) -> None:
    operator = cluster.log_in_operator()
    answer = operator.require("PUT", "/v1/items", [FULL_ITEM, HIDDEN_ITEM, SIZED_ITEM])
    if answer["errors"]:
        raise ProgramError(f"items were refused: {answer}")
    operator.require("PUT", "/v1/rows/home", ROW)
    operator.require("PUT", "/v1/shop", SHOP)


def read_catalog(cluster: DevCluster) -> dict[str, Any]:
    operator = cluster.log_in_operator()
    return {
        "items": {item: operator.get(f"/v1/items/{item}") for item in ITEM_IDS},
        "rows": {"home": operator.get("/v1/rows/home")},
        "shop": operator.get("/v1/shop"),
    }


def create_keys(cluster: DevCluster) -> dict[str, int]:
    """Returns a valid and a revoked server key, each with the status that it gets."""
    valid = cluster.run("key", "create", "shop", "--domain", "eu").split()[-1]
    revoked = cluster.run("key", "create", "former", "--domain", "eu").split()[-1]
    cluster.run("key", "revoke", "former", "--domain", "eu")
    return {valid: 200, revoked: 401}


def read_next_pack(cluster: DevCluster, name: str) -> str:
    """Returns the text of a default policy pack with a higher version."""
    pack = (cluster.folder / f".bailiwick/policies/{name}.toml").read_text()
    return re.sub(r"(?m)^version = (\d+)", lambda old: f"version = {int(old[1]) + 1}", pack)


def enact_draft(cluster: DevCluster, staff: Sequence[str], *words: str) -> None:
    """Lets the first of `staff` draft a change, and the others approve it."""
    author, *approvers = staff
    draft = json.loads(cluster.run("policy", "draft", *words, "--as", author, "--json"))["id"]
    cluster.run("policy", "submit", draft, "--as", author)
    for approver in approvers:
        cluster.run("policy", "approve", draft, "--as", approver, "--yes")
    cluster.run("policy", "activate", draft, "--as", author)


def tighten_law(cluster: DevCluster, home: str, variant: str) -> None:
    """Limits a place to `variant`, and leaves a citizen there who would get more otherwise."""
    citizen = cluster.log_in(f"citizen-{home}", home, "eu")
    citizen.require("PUT", "/v1/me/consent", {"consent": "granted"})
    if fetch_list(citizen, limit=1)["decision"]["variant"] == variant:
        raise ProgramError(f"{home} has the variant {variant} without a change of the law")
    pack = read_next_pack(cluster, home)
    pack += f'\n[[rules]]\nat_most = "{variant}"\ncite = "Ruling 7"\nstatus = "firm"\n'
    (cluster.folder / f"{home}.toml").write_text(pack)
    enact_draft(cluster, ["ada", "ben"], f"{home}.toml")
    wait_for("the new law", lambda: fetch_list(citizen, 1)["decision"]["variant"] == variant)


def train_model(cluster: DevCluster) -> str:
    """Returns the hash of the model that `eu` then serves."""
    cluster.run("learn")
    return str(cluster.log_in_operator().get("/v1/learning")["active"]["sha256"])
