"""Finds out which kinds of command a cluster's logs and its backup have."""

from collections import Counter
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from recording.logs.cipher import DomainCipher
from recording.logs.entries import GroupLogs, read_backup_logs, read_node_logs
from recording.logs.kinds import find_kinds
from recording.logs.protobuf import ProtoSchema
from support.program import wait_for
from support.servers import DOMAINS


@dataclass(frozen=True)
class LogReader:
    """Reads the logs of the cluster in `folder`, and of its backup."""

    schema: ProtoSchema
    folder: Path

    def open_cipher(self, domain: str) -> DomainCipher:
        return DomainCipher(self.folder / f".bailiwick/pki/{domain}/keys")

    def read_node(self, domain: str) -> GroupLogs:
        """Returns the logs of a domain's first node, which has a replica of each group."""
        return read_node_logs(min(self.folder.glob(f".bailiwick/nodes/{domain}-*")) / "data")

    def read_backup(self, domain: str) -> GroupLogs:
        return read_backup_logs(self.folder / "backup" / domain, self.open_cipher(domain))

    def count_kinds(self, logs: dict[str, GroupLogs]) -> Counter[str]:
        """Takes the logs of each domain. The groups that all domains share count once, in `eu`."""
        counts: Counter[str] = Counter()
        for domain, groups in logs.items():
            own = {it: log for it, log in groups.items() if domain == "eu" or "users" in it}
            counts.update(find_kinds(self.schema, self.open_cipher(domain), own))
        return counts

    def count_node_kinds(self) -> Counter[str]:
        return self.count_kinds({domain: self.read_node(domain) for domain in DOMAINS})

    def count_backup_kinds(self) -> Counter[str]:
        return self.count_kinds({domain: self.read_backup(domain) for domain in DOMAINS})

    def wait_for_kinds(self, *kinds: str) -> None:
        """Waits for commands that the cluster proposes in the background."""
        subject = f"the commands {', '.join(kinds)}"
        wait_for(subject, lambda: self.count_node_kinds().keys() >= set(kinds))

    def wait_for_backup(self) -> None:
        """Waits until the backup has all that is in the logs now. `backup now` takes snapshots."""
        for domain in DOMAINS:
            ends = {group: max(log) for group, log in self.read_node(domain).items()}
            wait_for(f"the backup of {domain}", partial(self.has_backup_reached, domain, ends))

    def has_backup_reached(self, domain: str, ends: dict[str, int]) -> bool:
        logs = self.read_backup(domain)
        return all(max(logs.get(group, {}), default=-1) >= end for group, end in ends.items())
