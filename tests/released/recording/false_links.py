"""Records a folder and a backup in which an import of 0.6 has made one person of eleven."""

from datetime import UTC, datetime
from pathlib import Path

from support.edge import EdgeClient
from support.false_links import (
    CHAINED_ADDRESS,
    CONSENTER,
    CUSTOMERS,
    FOLDER_ENTRIES,
    GUEST,
    LOGGED_IN,
    LONE_ADDRESS,
    REFUSER,
    list_items,
    name_customer,
)
from support.ports import find_serve_port
from support.program import Program, ProgramError
from support.release import Release
from support.servers import start_serve

IMPORT_FLAGS = ("--home", "DE", "--age", "18+")


def import_orders(program: Program, folder: Path, rows: list[str], *flags: str) -> None:
    (folder / "orders.csv").write_text("\n".join(rows))
    program.run("import", "events", "orders.csv", *IMPORT_FLAGS, *flags, cwd=folder)


def log_in_guest(backend: EdgeClient) -> None:
    """The guest's view comes after the login, so it stays under the guest's id."""
    guest = name_customer(backend, GUEST)
    guest.require("PUT", "/v1/me/consent", {"consent": "granted"})
    token = guest.require("POST", "/v1/tokens", {"guest": True})["token"]
    name_customer(backend, LOGGED_IN).require("POST", "/v1/me/merge", {"token": token})
    guest.require("POST", "/v1/events", {"events": [{"id": "1", "item": GUEST, "kind": "view"}]})


def chain_customers(program: Program, folder: Path, backend: EdgeClient) -> None:
    """Each customer buys the item of their name. A tool numbers them one lower than the shop."""
    now = datetime.now(UTC).isoformat()
    ids = [*CUSTOMERS, LONE_ADDRESS, CHAINED_ADDRESS]
    backend.require("PUT", "/v1/items", [{"item": name, "title": name} for name in [*ids, GUEST]])
    orders = {name: f"{name},order-{number},{now},granted" for number, name in enumerate(ids)}
    plain = ["user_id,item,order,time,consent", *(f"{name},{orders[name]}" for name in ids)]
    import_orders(program, folder, plain)
    import_orders(program, folder, plain, "--lowercase-emails")
    log_in_guest(backend)
    name_customer(backend, REFUSER).require("PUT", "/v1/me/consent", {"consent": "refused"})
    tool_ids = [CHAINED_ADDRESS.lower(), *CUSTOMERS]
    rows = [f"{tool},{own},{orders[own]}" for tool, own in zip(tool_ids, CUSTOMERS, strict=False)]
    import_orders(program, folder, ["user_id,external_user_id,item,order,time,consent", *rows])
    name_customer(backend, CONSENTER).require("PUT", "/v1/me/consent", {"consent": "granted"})


def record_false_links(program: Program, release: Release, folder: Path) -> None:
    flags = ["--location", "DE", "--bind", "127.0.0.1", "--port", str(find_serve_port())]
    scopes = "recommend events person items:write import"
    with start_serve(program, folder, *flags) as edge:
        key = program.run("key", "create", "shop", "--scope", scopes, cwd=folder).split()[-1]
        backend = edge.with_token(key)
        chain_customers(program, folder, backend)
        export = name_customer(backend, REFUSER).get("/v1/me/export")
        shown = {*CUSTOMERS, CHAINED_ADDRESS, GUEST}
        if list_items(export) != shown or export["consent"]["consent"] != "granted":
            raise ProgramError(f"the customers are not chained: {list_items(export)}")
    release.write_json("false-links.json", {"key": key})
    release.write_archive("false-links", folder, *FOLDER_ENTRIES)
    with start_serve(program, folder, "--backup", "backup"):
        program.run("backup", "now", cwd=folder)
    release.write_archive("false-links-backup", folder, "pki", "backup")
