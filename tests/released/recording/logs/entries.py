"""Reads the entries of a node's write-ahead log, and those that a restore of a backup applies."""

import struct
from collections import defaultdict
from pathlib import Path

from recording.logs.cipher import DomainCipher
from recording.logs.protobuf import read_fields, read_number, split_fields
from support.program import ProgramError

# The layout of `crates/raft/src/wal/`.
SEGMENT_HEADER_BYTES = 44
FRAME_MAGIC = b"bwR1"
FRAME_HEAD = struct.Struct("<4sII")
RECORD_PREFIX = struct.Struct("<BBI")
ENTRY_RECORD = 1
TRUNCATE_RECORD = 4
PURGE_RECORD = 5

# The commands of each Raft group, by their log indexes. An entry without a command has no bytes.
GroupLogs = dict[str, dict[int, bytes]]


def read_index(position: bytes) -> int:
    return read_number(read_fields(position, "term", "index")["index"])


def add_entry(log: dict[int, bytes], encoded: bytes) -> None:
    # The first byte is the version of the encoding.
    entry = read_fields(encoded[1:], "log_id", "command")
    log[read_index(entry["log_id"])] = entry["command"]


def apply_record(logs: GroupLogs, content: bytes) -> None:
    _version, kind, _synced = RECORD_PREFIX.unpack_from(content)
    record = read_fields(content[RECORD_PREFIX.size :], "group", "at", "body")
    group = record["group"].decode()
    if kind == ENTRY_RECORD:
        add_entry(logs[group], record["body"])
    elif kind == TRUNCATE_RECORD:
        end = read_index(record["at"])
        logs[group] = {index: command for index, command in logs[group].items() if index < end}
    elif kind == PURGE_RECORD:
        raise ProgramError(f"the log of {group} was purged, so it lacks its first entries")


def read_node_logs(data_dir: Path) -> GroupLogs:
    """Also works while the node runs, because it ignores a record that is half written."""
    logs: GroupLogs = defaultdict(dict)
    for segment in sorted(data_dir.glob("log/seg-*.log")):
        content = segment.read_bytes()
        end = SEGMENT_HEADER_BYTES
        while content.startswith(FRAME_MAGIC, end) and end + FRAME_HEAD.size <= len(content):
            _magic, length, _checksum = FRAME_HEAD.unpack_from(content, end)
            start = end + FRAME_HEAD.size
            end = start + length
            if end <= len(content):
                apply_record(logs, content[start:end])
    return logs


def read_chain(chain: Path, cipher: DomainCipher) -> dict[int, bytes]:
    log: dict[int, bytes] = {}
    for file in chain.glob("log/*"):
        # An object that is being written has a suffix.
        if file.name.replace("-", "").isdecimal():
            for _, entry in split_fields(cipher.decrypt_backup_object(file.read_bytes())):
                add_entry(log, entry)
    return log


def read_backup_logs(domain_dir: Path, cipher: DomainCipher) -> GroupLogs:
    """Returns the entries that a restore applies: those after each group's newest snapshot."""
    logs: GroupLogs = {}
    # A chain's name begins with its time. While a cluster is founded, two nodes may each begin one.
    for chain in sorted({log.parent for log in domain_dir.glob("*/*/log")}):
        logs[chain.parent.name] = read_chain(chain, cipher)
    return logs
