"""A consumer of an event queue that is safe to kill and restart.

The queue is a file with one entry of `POST /v1/events/batch` on each line. The committed offset is
in a file beside it. To read from Kafka or another broker, replace `FileQueue`.

docs/guides/backend.md says how to start a cluster and make the key. Then run:

    BAILIWICK_KEY=bwk_eu_... python clients/examples/backend/consumer.py events.jsonl
"""

import json
import os
import sys
import time
from itertools import islice
from pathlib import Path
from typing import Any

from bailiwick import Client, OverloadedError, UnavailableError, UncertainError
from bailiwick.models import EventsBatchEntry, RecordEventsResponse

MESSAGES_MAX = 1000
PAUSE_S = 1


class FileQueue:
    """The lines of a file, from the committed offset on."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.offset_path = Path(f"{path}.offset")
        self.offset = int(self.offset_path.read_text()) if self.offset_path.exists() else 0

    def poll(self) -> list[bytes]:
        with self.path.open("rb") as file:
            file.seek(self.offset)
            # The producer may still be writing the last line.
            return [line for line in islice(file, MESSAGES_MAX) if line.endswith(b"\n")]

    def commit(self, messages: list[bytes]) -> None:
        self.offset += sum(len(message) for message in messages)
        # The rename is atomic, so a crash leaves the old offset or the new one.
        draft = Path(f"{self.offset_path}.new")
        with draft.open("w") as file:
            file.write(str(self.offset))
            file.flush()
            os.fsync(file.fileno())
        draft.replace(self.offset_path)


def parse_entries(messages: list[bytes]) -> list[dict[str, Any]]:
    """Leaves out what can't be sent safely. A bad message must not stop the queue."""
    entries = []
    for message in messages:
        try:
            entry = json.loads(message)
            # The `id` makes a repeat a duplicate, and `at` lets an erasure cover a queued event.
            is_safe = all(event["id"] and event["at"] for event in entry["request"]["events"])
        except (ValueError, LookupError, TypeError):
            is_safe = False
        if is_safe:
            entries.append(entry)
        else:
            report_rejection("a message is no entry whose events have `id` and `at`")
    return entries


def record_until_final(
    client: Client, entries: list[dict[str, Any]]
) -> list[tuple[EventsBatchEntry, RecordEventsResponse]]:
    """Waits out an outage. Any other failure, such as a revoked key, ends the program."""
    while True:
        try:
            return client.record_events_many(entries)
        except (OverloadedError, UnavailableError, UncertainError) as error:
            print(f"trying again: {error}", file=sys.stderr)
            time.sleep(max(PAUSE_S, error.retry_after_s))


def report_rejection(reason: str) -> None:
    """A real consumer would also put the message into a dead-letter queue."""
    print(f"rejected: {reason}", file=sys.stderr)


def consume(client: Client, queue: FileQueue) -> None:
    while messages := queue.poll():
        accepted = duplicates = 0
        for _, answer in record_until_final(client, parse_entries(messages)):
            accepted += answer.accepted
            duplicates += answer.duplicates
            if answer.error:
                report_rejection(answer.error.message)
            for fault in answer.errors:
                report_rejection(fault.error)

        # Every entry has a final answer now. After a crash before this line, they all come again.
        queue.commit(messages)
        print(f"offset {queue.offset}: {accepted} accepted, {duplicates} duplicates", flush=True)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        raise SystemExit("usage: consumer.py FILE")
    url = os.environ.get("BAILIWICK_URL", "http://127.0.0.1:8080")
    with Client(url, os.environ["BAILIWICK_KEY"]) as client:
        consume(client, FileQueue(Path(sys.argv[1])))
