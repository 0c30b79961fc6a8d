"""A cluster starts from the released state or backup, and has all that was stored."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from checks.faults import Faults, compare_values, label_faults
from checks.openapi import compare_documents
from support.answers import fetch_export, fetch_from_all_nodes, fetch_list
from support.edge import EdgeClient
from support.program import Program, wait_for
from support.release import FIRST_RELEASE_WITH, Release
from support.servers import DevCluster, start_dev

LIST_ITEMS = 10


def check_answer(client: EdgeClient, path: str, expected: Any) -> Faults:
    yield from compare_values("answer", expected, client.get(path))


def check_items(cluster: DevCluster, items: dict[str, Any]) -> Faults:
    operator = cluster.log_in_operator()
    for name, item in items.items():
        yield from label_faults(name, check_answer(operator, f"/v1/items/{name}", item))


def check_rows(cluster: DevCluster, rows: dict[str, Any]) -> Faults:
    operator = cluster.log_in_operator()
    for name, row in rows.items():
        yield from label_faults(name, check_answer(operator, f"/v1/rows/{name}", row))


def check_shop(cluster: DevCluster, shop: Any) -> Faults:
    yield from check_answer(cluster.log_in_operator(), "/v1/shop", shop)


def is_served_by_all_nodes(operator: EdgeClient, sha256: str) -> bool:
    nodes = operator.get("/v1/learning")["nodes"]
    return {node.get("sha256") for node in nodes} == {sha256}


def check_model(cluster: DevCluster, sha256: str) -> Faults:
    """A model stays active even if no node can read its file, so the nodes are asked too."""
    operator = cluster.log_in_operator()
    yield from check_answer(operator, "/v1/learning", {"active": {"sha256": sha256}})
    wait_for("all nodes to serve the model", lambda: is_served_by_all_nodes(operator, sha256))


def check_law(cluster: DevCluster, variants: dict[str, str]) -> Faults:
    """The packs that staff changed still decide."""
    for home, variant in variants.items():
        answer = fetch_list(cluster.log_in(f"citizen-{home}", home, "eu"), limit=1)
        yield from compare_values(f"the variant in {home}", variant, answer["decision"]["variant"])


def check_keys(cluster: DevCluster, statuses: dict[str, int]) -> Faults:
    for key, status in statuses.items():
        answer = cluster.edges["eu"].with_token(key).send("POST", "/v1/recommendations", {})
        yield from compare_values(f"the status for {key[:12]}", status, answer.status)


def check_person(cluster: DevCluster, subject: str, person: Any) -> Faults:
    user = cluster.log_in(subject, person["home"], person["edge"])
    for choice in ("consent", "interests"):
        yield from compare_values(choice, person[choice], user.get(f"/v1/me/{choice}"))
    export = fetch_export(user)
    yield from compare_values("export", person["export"], export)
    logged = {decision["log_id"] for decision in export["decisions"]}
    for log_id in person.get("decisions", []):
        if log_id not in logged:
            yield f"the logged decision {log_id} is missing"
    items = fetch_list(user, LIST_ITEMS)["items"]
    yield from compare_values("the length of a list", LIST_ITEMS, len(items))


def check_people(cluster: DevCluster, people: dict[str, Any]) -> Faults:
    for subject, person in people.items():
        yield from label_faults(subject, check_person(cluster, subject, person))


def check_desk(cluster: DevCluster, cases: Any) -> Faults:
    officer = cluster.log_in_officer()
    yield from label_faults("cases", check_answer(officer, "/v1/requests", cases))
    replay = fetch_from_all_nodes(officer, "/v1/audit/replay")
    if replay["ok"] is not True:
        yield f"the replay of the decision log finds {replay['findings']}"
    if int(replay["replayed"]) == 0:
        yield "the replay of the decision log has no record"


def check_slices(cluster: DevCluster, slices: dict[str, Any]) -> Faults:
    for subject, visit in slices.items():
        user = cluster.log_in(subject, visit["home"], visit["edge"])
        events = user.get("/v1/me/export/local")["events"]
        yield from compare_values(f"{subject}.events", visit["events"], events)


def check_erasure(cluster: DevCluster, erasure: dict[str, str]) -> Faults:
    user = cluster.log_in(erasure["sub"], erasure["home"], erasure["edge"])
    yield from check_answer(user, f"/v1/erasures/{erasure['id']}", {"id": erasure["id"]})
    yield from compare_values("the erased events", [], user.get("/v1/me/export")["events"])


# The keys of expected.json.
CHECKS: dict[str, Callable[[DevCluster, Any], Faults]] = {
    "served": check_model,
    "law": check_law,
    "items": check_items,
    "rows": check_rows,
    "keys": check_keys,
    "people": check_people,
    "requests": check_desk,
    "shop": check_shop,
    "slices": check_slices,
    "erasure": check_erasure,
}


def check_contents(cluster: DevCluster, release: Release) -> Faults:
    expected = release.read_json("expected.json")
    for part, check in CHECKS.items():
        if expected.get(part):
            yield from label_faults(part, check(cluster, expected[part]))
        elif part not in FIRST_RELEASE_WITH or release.has_part(part):
            yield f"expected.json lacks `{part}`"


def check_api(cluster: DevCluster, release: Release) -> Faults:
    document = cluster.edges["eu"].get("/openapi.json")
    yield from compare_documents(release.read_json("openapi.json"), document)


def check_state(program: Program, release: Release, folder: Path) -> Faults:
    release.extract_archive("state", folder)
    (folder / "events.csv").write_bytes(release.read_file("events.csv"))
    with start_dev(program, folder, *release.read_json("dev-args.json")) as cluster:
        yield from label_faults("OpenAPI", check_api(cluster, release))
        yield from check_contents(cluster, release)


def check_backup(program: Program, release: Release, folder: Path) -> Faults:
    release.extract_archive("backup", folder)
    with start_dev(program, folder, "--data", "none", "--restore", "backup") as cluster:
        yield from check_contents(cluster, release)
