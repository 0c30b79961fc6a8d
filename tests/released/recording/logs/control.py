"""Makes the group `control` propose each of its commands: policies, models and machines."""

import json
import random
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from recording import shop
from recording.logs.catalog import FILMS, OPERATOR
from recording.logs.processes import is_ready
from recording.logs.reader import LogReader
from recording.logs.users import GRANTED, import_lines
from support.edge import EdgeClient
from support.ports import find_serve_port
from support.program import wait_for
from support.servers import DevCluster

TASTES_SEED = 1
TASTES = 20
# A model's review tests it on a random sample of these viewers, and needs 20 in the sample.
REVIEWED_VIEWERS = 450
JP_FLAGS = ("--dir", ".bailiwick/pki", "--domain", "jp")
ADMIN_PORT_OFFSETS = {"node": 200, "router": 1000}
US_OPERATOR = replace(OPERATOR, home="US-CA", edge="us")
READS = [
    (OPERATOR, "/v1/keys"),
    (OPERATOR, "/v1/policies"),
    (OPERATOR, "/v1/policies/log"),
    (OPERATOR, "/v1/learning"),
    (US_OPERATOR, "/v1/learning"),
]


def change_policies(cluster: DevCluster) -> None:
    """Lifting a suspension is a looser change, so it is scheduled, and starts after a wait."""
    shop.create_keys(cluster)
    shop.tighten_law(cluster, "EU-FR", "explicit_only")
    words = ["profiling", "--place", "EU-BE", "--reason", "Order 12", "--as", "ada", "--json"]
    suspension = json.loads(cluster.run("policy", "suspend", *words))["id"]
    grounds = ["--reason", "The order has ended", "--citation", "Ruling 8"]
    shop.enact_draft(cluster, ["ada", "ben", "cleo"], "--lift", suspension, *grounds)

    operator = cluster.log_in_as(OPERATOR)
    for change in ({"share": False}, {"refuse": "in"}, {"refuse": "us"}, {"accept": "in"}):
        operator.require("POST", "/v1/learning/sharing", change)


def list_likes(viewers: int, tastes: int) -> list[dict[str, Any]]:
    """Each viewer likes half of the films of one taste, so a model has something to learn."""
    draws = random.Random(TASTES_SEED)
    return [
        {
            "person": f"viewer-{viewer}",
            **GRANTED,
            "id": str(film),
            "kind": "like",
            "item": f"i{film}",
        }
        for viewer in range(viewers)
        for film in range(viewer % tastes, FILMS, TASTES)
        if draws.random() < 0.5
    ]


def change_models(cluster: DevCluster) -> None:
    """The model of one round is worse than the first, so it waits until it is released."""
    import_lines(cluster, list_likes(REVIEWED_VIEWERS, TASTES), "EU-DE")
    import_lines(cluster, list_likes(60, 3), "US-CA")
    for rounds in ("30", "1"):
        cluster.run("learn", "--seed", "1", "--dimensions", "16", "--rounds", rounds)
    cluster.run("learn", "release", "--by", "ada")
    cluster.run("learn", "rollback")


def bar_circle(cluster: DevCluster) -> None:
    """Forbids transfers from `us` to `in`, which must then withdraw the model of their circle."""
    pack = shop.read_next_pack(cluster, "US").replace('["cn", ', '["in", "cn", ')
    (cluster.folder / "US.toml").write_text(pack)
    shop.enact_draft(cluster, ["dan", "erin"], "US.toml")


@contextmanager
def join_machine(cluster: DevCluster, name: str, role: str, *join_flags: str) -> Iterator[None]:
    """Runs a node or a router of `jp` during the block."""
    port = find_serve_port()
    words = ["--name", name, "--role", role, "--region", "jp-east", "--location", "JP"]
    address = ["--host", "127.0.0.1", "--port", str(port)]
    line = cluster.run("cluster", "invite", *JP_FLAGS, *words, *address).strip()
    folder = cluster.folder / name
    folder.mkdir()
    flags = ["--dir", "etc", "--data-dir", "data", "--bind", "127.0.0.1", *join_flags]
    admin = EdgeClient(f"127.0.0.1:{port + ADMIN_PORT_OFFSETS[role]}")
    with cluster.program.spawn("join", line, *flags, cwd=folder) as process:
        wait_for(f"{name} to be ready", lambda: is_ready(process, admin))
        yield


def add_and_close_domain(cluster: DevCluster, logs: LogReader) -> None:
    """The domain `jp` gets two nodes and a router, loses them, and leaves the cluster."""
    settings = ["--cluster", "dev", "--groups", "1", "--edge", "https://jp.example"]
    cluster.run("cluster", "init", *JP_FLAGS, *settings)
    with join_machine(cluster, "jp-1", "node"):
        with join_machine(cluster, "jp-edge", "router", "--edge", "https://tokyo.example"):
            logs.wait_for_kinds("MachineChange.appoint_issuer", "MachineChange.set_edge")
            cluster.run("cluster", "revoke", "jp-edge", *JP_FLAGS)
        with join_machine(cluster, "jp-2", "node"):
            cluster.run("cluster", "drain", "jp-2", *JP_FLAGS)
            cluster.run("cluster", "drain", "jp-2", "--undo", *JP_FLAGS)
            cluster.run("cluster", "remove", "jp-2", *JP_FLAGS)
        cluster.run("cluster", "close", "--accept-loss", *JP_FLAGS)


def replace_keys(cluster: DevCluster) -> None:
    """After a new epoch, the next daily scan gives each user a new data key."""
    for command in ("new-keys", "new-epoch"):
        cluster.run("cluster", command, "--domain", "eu")
