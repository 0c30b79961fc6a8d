"""Runs one cluster in several phases, and kills it after each."""

import shutil
from collections import Counter
from dataclasses import asdict
from datetime import timedelta
from pathlib import Path
from typing import Any

from recording import people
from recording.logs import catalog, control, users
from recording.logs.entries import read_node_logs
from recording.logs.kinds import (
    FOUNDING_KIND,
    PROTO_DIR,
    list_kinds,
    list_reachable_kinds,
)
from recording.logs.processes import (
    ProcessCluster,
    copy_keys_to_backup,
    list_configs,
    run_processes,
    write_configs,
)
from recording.logs.protobuf import read_schema
from recording.logs.reader import LogReader
from support.answers import fetch_from_all_nodes
from support.ports import claim_ports, replace_ports
from support.program import Program, ProgramError, wait_for
from support.release import Release
from support.servers import DOMAINS, Caller, DevCluster

NODE_SETTINGS = {
    "TOKIO_WORKER_THREADS": "1",
    "BAILIWICK_NODE_STORAGE__BACKUP_SECONDS": "5",
    # Only the recorder starts training runs.
    "BAILIWICK_NODE_LEARNING__EVERY_HOURS": "0",
}
# It is over a day, so the daily scan runs too.
CLOCK_ERROR = timedelta(hours=25)
# The first phase causes these, but no request waits for them.
BACKGROUND_KINDS = (
    "AggregateBody.census",
    "AggregateBody.exposures",
    "AggregateBody.test_states",
    "CatalogCommand.name_generation",
    "OutboxRecord.late_events",
    "UsersCommand.log_head",
)
# The fields to keep of answers whose other fields change by themselves.
STABLE_FIELDS = {
    "/v1/me/export": people.EXPORT_FIELDS,
    "/v1/me/export/local": people.EXPORT_FIELDS,
    "/v1/requests": ("open", "answered", "open_count"),
    "/v1/learning": ("active", "before", "waiting", "privacy"),
}


def learn_in_partition(cluster: ProcessCluster) -> None:
    """Kills `us` and `in` during their training run. `eu` finishes its own run alone."""
    operator = cluster.log_in_as(catalog.OPERATOR)
    operator.require("POST", "/v1/learning", {"seed": 1, "rounds": 30, "dimensions": 16})
    cluster.kill_domain("us")
    cluster.kill_domain("in")
    wait_for("the run", lambda: operator.get("/v1/learning")["run"]["phase"] == "done")


def read_answer(cluster: DevCluster, caller: Caller, path: str) -> dict[str, Any]:
    answer = fetch_from_all_nodes(cluster.log_in_as(caller), path)
    stable = {name: answer[name] for name in STABLE_FIELDS.get(path, answer) if name in answer}
    return {"caller": asdict(caller), "path": path, "answer": stable}


def fill_logs(program: Program, logs: LogReader) -> list[dict[str, Any]]:
    """Returns the answers that the cluster gives at the end."""
    with run_processes(program, logs.folder) as cluster:
        catalog.change_catalog(cluster)
        users.change_users(cluster)
        logs.wait_for_kinds(*BACKGROUND_KINDS)
    with run_processes(program, logs.folder) as cluster:
        control.change_models(cluster)
        learn_in_partition(cluster)
    # This setting stops the interrupted run of `us` and `in`.
    apart = program.with_variables(BAILIWICK_NODE_LEARNING__CIRCLES="eu,in,us")
    with run_processes(apart, logs.folder) as cluster:
        control.change_policies(cluster)
        control.bar_circle(cluster)
        logs.wait_for_kinds("CircleCommand.resume", "CircleCommand.stop", "CircleCommand.withdraw")
        logs.wait_for_kinds("StatementBody.start", "StatementBody.settle_statement")
    with run_processes(program, logs.folder) as cluster:
        control.add_and_close_domain(cluster, logs)
        control.replace_keys(cluster)
    with run_processes(
        program.with_clock_at(program.read_clock() + CLOCK_ERROR), logs.folder
    ) as cluster:
        users.choose_in_future(cluster)
        users.wait_for_expiry(cluster)
    with run_processes(program, logs.folder) as cluster:
        users.take_back_future_choices(cluster)
        reads = [read_answer(cluster, *it) for it in catalog.READS + users.READS + control.READS]
        logs.wait_for_backup()
        cluster.kill_and_save_state()
    return reads


def require_kinds(place: str, kinds: set[str], counts: Counter[str]) -> None:
    if missing := sorted(kinds - counts.keys()):
        raise ProgramError(f"{place} has no command of these kinds: {', '.join(missing)}")


def prepare_replay(folder: Path) -> None:
    """Leaves each domain's first node only its log, and removes the paths of this machine."""
    for domain in DOMAINS:
        first = min(folder.glob(f".bailiwick/nodes/{domain}-*"))
        for name in ("state", "snapshots"):
            shutil.rmtree(first / "data" / name)
    for config in list_configs(folder):
        config.unlink()
    for seen in folder.glob(".bailiwick/nodes/*/data/backups-seen"):
        shutil.rmtree(seen)


def record_logs(program: Program, release: Release, folder: Path) -> None:
    logs = LogReader(read_schema(release.extract_source(PROTO_DIR, folder)), folder)
    # All times, also those of the wrong clock, lie before the clock of the check.
    program = program.with_clock_after(release.read_day() - timedelta(days=2))
    write_configs(program, folder)
    with claim_ports() as ports:
        replace_ports([*list_configs(folder), *folder.glob(".bailiwick/pki/*/roster.toml")], ports)
        reads = fill_logs(program.with_variables(**NODE_SETTINGS), logs)
    write_logs(release, logs, reads)


def write_logs(release: Release, logs: LogReader, reads: list[dict[str, Any]]) -> None:
    in_cluster = logs.count_node_kinds()
    in_backup = logs.count_backup_kinds()
    reachable = list_reachable_kinds(logs.schema)
    require_kinds("the killed cluster", reachable, in_cluster)
    require_kinds("the backup", reachable - {FOUNDING_KIND}, in_backup)

    kinds = {
        kind: {"cluster": in_cluster[kind], "backup": in_backup[kind]}
        for kind in sorted(list_kinds(logs.schema))
    }
    nodes = logs.folder.glob(".bailiwick/nodes/*")
    replicas = Counter(group for node in nodes for group in read_node_logs(node / "data"))
    release.write_json("logs.json", {"kinds": kinds, "replicas": replicas, "reads": reads})
    prepare_replay(logs.folder)
    copy_keys_to_backup(logs.folder)
    release.write_archive("logs", logs.folder, ".bailiwick")
    release.write_archive("logs-backup", logs.folder, "backup")
