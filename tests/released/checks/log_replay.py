"""The program replays a release's Raft logs to the answers that the release gave."""

import re
import tomllib
from collections import defaultdict
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from checks.faults import Faults, compare_values, label_faults
from support.answers import HIDING_DATE, fetch_from_all_nodes
from support.edge import EdgeClient
from support.program import Program, wait_for
from support.release import Release
from support.servers import DOMAINS, Caller, DevCluster, start_dev


@dataclass(frozen=True)
class ReplicaState:
    index: str
    digest: str


def check_answer(cluster: DevCluster, caller: Caller, path: str, expected: Any) -> Faults:
    answer = fetch_from_all_nodes(cluster.log_in_as(caller), path)
    # Later releases show that date as `hidden`.
    if answer.get("hidden"):
        answer["expires_at"] = HIDING_DATE
    yield from compare_values(path, expected, answer)


def check_answers(cluster: DevCluster, release: Release) -> Faults:
    for read in release.read_json("logs.json")["reads"]:
        caller = Caller(**read["caller"])
        faults = check_answer(cluster, caller, read["path"], read["answer"])
        yield from label_faults(f"{caller.subject} in {caller.edge}", faults)


def read_gauge(metrics: str, name: str) -> dict[str, str]:
    """Returns the value for each Raft group."""
    return dict(re.findall(rf'{name}{{group="(.*?)"}} (\S+)', metrics))


def read_replicas(cluster: DevCluster) -> dict[str, dict[str, ReplicaState]]:
    """Returns the state of each replica, by Raft group and node."""
    groups: dict[str, dict[str, ReplicaState]] = defaultdict(dict)
    for domain in DOMAINS:
        for node in cluster.list_node_dirs(domain):
            admin = tomllib.loads((node / "node.toml").read_text())["listen"]["admin"]
            metrics = EdgeClient(admin).send("GET", "/metrics").text
            digests = read_gauge(metrics, "raft_applied_digest")
            for group, index in read_gauge(metrics, "raft_applied_log_index").items():
                groups[group][node.name] = ReplicaState(index, digests[group])
    return groups


def find_digests(cluster: DevCluster, group: str, count: int) -> dict[str, str] | None:
    """Returns each node's digest, once all `count` replicas have applied the same entries."""
    replicas = read_replicas(cluster)[group]
    if len(replicas) < count or len({state.index for state in replicas.values()}) > 1:
        return None
    return {node: state.digest for node, state in replicas.items()}


def check_replicas(cluster: DevCluster, release: Release) -> Faults:
    for group, count in release.read_json("logs.json")["replicas"].items():
        find = partial(find_digests, cluster, group, count)
        digests = wait_for(f"the replicas of {group} to reach the same entry", find)
        if len(set(digests.values())) > 1:
            yield f"the replicas of {group} differ: {digests}"


def check_killed_cluster(program: Program, release: Release, folder: Path) -> Faults:
    """One replica has the state that the release applied. The others must replay to the same."""
    release.extract_archive("logs", folder)
    with start_dev(program, folder, "--data", "none") as cluster:
        yield from label_faults("replicas", check_replicas(cluster, release))
        yield from check_answers(cluster, release)


def check_restored_logs(program: Program, release: Release, folder: Path) -> Faults:
    release.extract_archive("logs-backup", folder)
    with start_dev(program, folder, "--data", "none", "--restore", "backup") as cluster:
        yield from label_faults("replicas", check_replicas(cluster, release))
        yield from check_answers(cluster, release)
