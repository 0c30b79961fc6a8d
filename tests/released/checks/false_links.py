"""The customers whom release 0.6 has chained are separate again, and its true renames stay."""

from pathlib import Path

from checks.faults import Faults, compare_values
from checks.serve import CONFIGS
from support.answers import fetch_list
from support.edge import EdgeClient
from support.false_links import (
    CHAINED_ADDRESS,
    CUSTOMERS,
    LOGGED_IN,
    LONE_ADDRESS,
    REFUSER,
    RELEASE,
    list_items,
    name_customer,
)
from support.ports import claim_ports, find_serve_port, replace_ports
from support.program import Program
from support.release import Release
from support.servers import start_serve

# The last id of the chain. It kept the list of all others.
ERASED = CUSTOMERS[-1]


def check_exports(backend: EdgeClient, names: list[str]) -> Faults:
    for name in names:
        for spelling in {name, name.lower()}:
            export = name_customer(backend, spelling).get("/v1/me/export")
            yield from compare_values(f"{spelling}.items", [name], sorted(list_items(export)))
            consent = "granted" if name == LONE_ADDRESS else "withdrawn"
            yield from compare_values(f"{spelling}.consent", consent, export["consent"]["consent"])


def check_profiling(backend: EdgeClient, name: str, source: str) -> Faults:
    decision = fetch_list(name_customer(backend, name), limit=1)["decision"]
    yield from compare_values(f"{name}.profile_source", source, decision["profile_source"])


def finalize_upgrade(program: Program, folder: Path) -> Faults:
    output = program.run("cluster", "finalize-upgrade", cwd=folder)
    if f"had linked {len(CUSTOMERS) + 1} users" not in output:
        yield f"finalizing does not count the users: {output}"


def check_false_links(program: Program, release: Release, folder: Path) -> Faults:
    """Requests meet the chain before the upgrade is finalized. The first one is an erasure."""
    if release.name != RELEASE:
        return
    key = release.read_json("false-links.json")["key"]
    release.extract_archive("false-links", folder)
    others = [*CUSTOMERS[:-1], LONE_ADDRESS, CHAINED_ADDRESS]
    with claim_ports() as ports:
        replace_ports([folder / config for config in CONFIGS], ports)
        with start_serve(program, folder) as edge:
            backend = edge.with_token(key)
            name_customer(backend, ERASED).require("DELETE", "/v1/me", status=202)
            yield from check_exports(backend, others)
            yield from check_profiling(backend, REFUSER, "none")

            # A new answer and a new guest outlast the rest of the repair.
            account = name_customer(backend, LOGGED_IN)
            account.require("PUT", "/v1/me/consent", {"consent": "granted"})
            guest = name_customer(backend, "new-guest")
            token = guest.require("POST", "/v1/tokens", {"guest": True})["token"]
            account.require("POST", "/v1/me/merge", {"token": token})
            yield from finalize_upgrade(program, folder)
            yield from check_profiling(backend, LOGGED_IN, "home")
            yield from compare_values("guests", 1, len(account.get("/v1/me/export")["guests"]))

            # A separated customer is still an account, so no login takes their history along.
            stranger = name_customer(backend, REFUSER).require("POST", "/v1/tokens", {})["token"]
            account.require("POST", "/v1/me/merge", {"token": stranger}, status=403)
            yield from check_exports(backend, [name for name in others if name != LOGGED_IN])


def check_restored_false_links(program: Program, release: Release, folder: Path) -> Faults:
    """No request meets the chain of the backup, so finalizing alone must repair it."""
    if release.name != RELEASE:
        return
    key = release.read_json("false-links.json")["key"]
    release.extract_archive("false-links-backup", folder)
    flags = ["--location", "DE", "--bind", "127.0.0.1", "--port", str(find_serve_port())]
    with start_serve(program, folder, *flags, "--backup", "backup", "--restore") as edge:
        backend = edge.with_token(key)
        yield from finalize_upgrade(program, folder)
        yield from check_profiling(backend, REFUSER, "none")
        yield from check_exports(backend, [*CUSTOMERS, LONE_ADDRESS, CHAINED_ADDRESS])
