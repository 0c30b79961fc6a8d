"""`serve` starts in its released folder, with its key, its item and its user."""

from pathlib import Path

from checks.faults import Faults, compare_values
from support.ports import claim_ports, replace_ports
from support.program import Program
from support.release import Release
from support.servers import start_serve

CONFIGS = ("keys/node/node.toml", "keys/router/router.toml")


def check_serve(program: Program, release: Release, folder: Path) -> Faults:
    expected = release.read_json("serve.json")
    release.extract_archive("serve", folder)
    with claim_ports() as ports:
        replace_ports([folder / config for config in CONFIGS], ports)
        with start_serve(program, folder) as edge:
            if int(edge.address.rpartition(":")[2]) not in ports:
                yield f"it listens at {edge.address}, and not at the port of its folder"
            backend = edge.with_token(expected["key"])
            item = backend.get(f"/v1/items/{expected['item']['item']}")
            yield from compare_values("item", expected["item"], item)
            export = backend.with_user(expected["user"], "US-CA").get("/v1/me/export")
            events = [event["id"] for event in export["events"]]
            yield from compare_values("events", [expected["event"]], events)
