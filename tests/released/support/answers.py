"""Requests whose answer can say that it is incomplete. They are repeated until it is complete."""

from typing import Any
from urllib.parse import quote

from support.edge import EdgeClient
from support.program import wait_for

# Up to release 0.7, the console hides an item with this `expires_at`.
HIDING_DATE = "2000-01-01T00:00:00Z"


def try_all_nodes(client: EdgeClient, path: str) -> Any:
    answer = client.get(path)
    return None if answer.get("missing_nodes") else answer


def fetch_from_all_nodes(client: EdgeClient, path: str) -> Any:
    return wait_for(f"an answer to {path} from all nodes", lambda: try_all_nodes(client, path))


def fetch_export(user: EdgeClient) -> Any:
    """Returns a user's export with all decisions. A slow search gives them in several answers."""
    export = page = fetch_from_all_nodes(user, "/v1/me/export")
    while since := page.get("decisions_since"):
        page = fetch_from_all_nodes(user, f"/v1/me/export?decisions_before={quote(since)}")
        export["decisions"] += page["decisions"]
    return export


def try_list(user: EdgeClient, limit: int) -> Any:
    answer = user.require("POST", "/v1/recommendations", {"limit": limit})
    return None if "HOME_UNREACHABLE" in answer["decision"]["reason_codes"] else answer


def fetch_list(user: EdgeClient, limit: int) -> Any:
    """Returns a list for which the user's home was read."""
    return wait_for("a list without HOME_UNREACHABLE", lambda: try_list(user, limit))
