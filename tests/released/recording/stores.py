"""Records the folders that `dev`, its backup and `serve` leave."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from recording import people, shop
from support.ports import find_serve_port
from support.program import Program
from support.release import Release
from support.servers import DOMAINS, DevCluster, start_dev, start_serve

DEV_FLAGS = ["--data", "events:events.csv"]


def fill_cluster(cluster: DevCluster) -> dict[str, Any]:
    """Returns the content of expected.json."""
    shop.store_catalog(cluster)
    people.store_people(cluster)
    for home, variant in shop.STRICTER_LAW.items():
        shop.tighten_law(cluster, home, variant)
    expected: dict[str, Any] = {"law": shop.STRICTER_LAW}
    expected["keys"] = shop.create_keys(cluster)
    expected["slices"] = people.store_trip(cluster)
    expected["erasure"] = people.erase_person(cluster)
    expected["requests"] = people.answer_request(cluster)
    expected["served"] = shop.train_model(cluster)
    # The state then has snapshots, and one event that only the log has.
    for domain in DOMAINS:
        cluster.run("cluster", "compact", "--domain", domain)
    people.store_late_event(cluster)
    expected |= shop.read_catalog(cluster)
    expected["people"] = {name: people.read_person(cluster, name) for name in people.PEOPLE}
    expected["made"] = datetime.now(UTC).date().isoformat()
    return expected


def record_cluster(program: Program, release: Release, folder: Path) -> None:
    ratings = shop.make_ratings()
    (folder / "events.csv").write_text(ratings)
    with start_dev(program, folder, *DEV_FLAGS) as cluster:
        release.write_json("openapi.json", cluster.edges["eu"].get("/openapi.json"))
        release.write_json("expected.json", fill_cluster(cluster))
    release.write_archive("state", folder, ".bailiwick")
    # The backup comes last, since the nodes remember its absolute path.
    with start_dev(program, folder, *DEV_FLAGS, "--backup", "backup") as cluster:
        for domain in DOMAINS:
            cluster.run("backup", "now", "--domain", domain)
    release.write_archive("backup", folder, "backup")
    release.write_file("events.csv", ratings.encode())
    release.write_json("dev-args.json", DEV_FLAGS)


def record_serve(program: Program, release: Release, folder: Path) -> None:
    flags = ["--location", "US-CA", "--bind", "127.0.0.1", "--port", str(find_serve_port())]
    scopes = "recommend events person items:write import"
    with start_serve(program, folder, *flags) as edge:
        key = program.run("key", "create", "shop", "--scope", scopes, cwd=folder).split()[-1]
        backend = edge.with_token(key)
        backend.require("PUT", "/v1/items", [{**shop.FULL_ITEM, "vector": [1.0, 0.0, 0.5]}])
        people.import_orders(backend, count=1)
        item = backend.get("/v1/items/kept-1")
    release.write_json("serve.json", {"key": key, "item": item, "user": "imported", "event": "o-0"})
    release.write_archive("serve", folder, "pki", "keys", "data")
