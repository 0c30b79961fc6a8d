"""The ids of events, and the delivery of many users' events in their order."""

import json
import time
import uuid
from collections.abc import Mapping, MutableMapping
from functools import partial
from typing import Any

from .batches import BYTES_MAX, count_bytes, send_or_halve
from .errors import TRANSIENT_ERRORS, BailiwickError, InvalidError, kind_to_class, pick_failure
from .generated import AuthenticatedClient
from .generated.api.backends import record_events_batch
from .messages import Json, parse_message, value_to_json
from .models import (
    BatchError,
    Event,
    EventsBatchEntry,
    RecordEventsBatchRequest,
    RecordEventsResponse,
)
from .transport import choose_backoff_s, unwrap


def parse_event(event: Event | dict[str, Any]) -> Event:
    """Returns the model of an event. An event without an `id` gets one in place."""
    parsed = parse_message(Event, event)
    parsed.id = parsed.id or uuid.uuid4().hex
    if isinstance(event, MutableMapping):
        event["id"] = parsed.id
    else:
        event.id = parsed.id
    return parsed


def parse_entry(entry: EventsBatchEntry | Json) -> EventsBatchEntry:
    """Returns the model of an entry, whose events all have ids."""
    events = _read_field(_read_field(entry, "request"), "events")
    if not isinstance(events, list | tuple):
        return parse_message(EventsBatchEntry, entry)

    for event in events:
        if isinstance(event, Event | dict):
            parse_event(event)
    parsed = parse_message(EventsBatchEntry, entry)
    if parsed is not entry and not all(isinstance(event, Event | dict) for event in events):
        # No model can write an event that is no object. As plain JSON, the router refuses it.
        parsed.request = value_to_json(_read_field(entry, "request"))
    return parsed


def _read_field(message: object, name: str) -> object:
    return message.get(name) if isinstance(message, Mapping) else getattr(message, name, None)


def deliver_batch(
    api: AuthenticatedClient, batch: list[EventsBatchEntry], retries: int
) -> list[RecordEventsResponse]:
    """Returns a final answer for each entry, or raises the failure of one that has none."""
    answers: dict[int, RecordEventsResponse] = {}
    pending = list(range(len(batch)))
    for attempt in range(retries + 1):
        sent = send_or_halve([batch[index] for index in pending], partial(_send_entries, api))
        failures: list[BailiwickError] = []
        failed_users: set[str] = set()
        repeats = []
        for index, (entry, answer) in zip(pending, sent, strict=True):
            answers[index] = answer
            if failure := _find_transient_failure(answer):
                failures.append(failure)
                failed_users.add(str(entry.user))
            # The user's later entries go again too, since an undo must arrive after its event.
            if str(entry.user) in failed_users:
                repeats.append(index)

        if not failures:
            return list(answers.values())
        pending = repeats
        if attempt < retries:
            time.sleep(choose_backoff_s(attempt))
    raise pick_failure(failures)


def _send_entries(
    api: AuthenticatedClient, entries: list[EventsBatchEntry]
) -> list[RecordEventsResponse]:
    body = RecordEventsBatchRequest(requests=entries)
    try:
        return unwrap(record_events_batch.sync(client=api, body=body)).answers
    except (InvalidError, ValueError) as error:
        if all(_can_be_sent(entry) for entry in entries):
            raise
        # An entry that spoils any request must not stop the others. Halving isolates it.
        if len(entries) > 1:
            raise InvalidError(str(error), "requests") from error
        answer = RecordEventsResponse(
            accepted=0, duplicates=0, past=0, undone=0, errors=[], stored=""
        )
        answer.error = BatchError(kind="invalid", message=str(error), field="request")
        return [answer]


def _can_be_sent(entry: EventsBatchEntry) -> bool:
    """Returns false for an entry that is too large, or has NaN or half a surrogate pair."""
    try:
        json.dumps(entry.to_dict(), allow_nan=False, ensure_ascii=False).encode()
    except ValueError:
        return False
    return count_bytes(entry) <= BYTES_MAX


def _find_transient_failure(answer: RecordEventsResponse) -> BailiwickError | None:
    if not answer.error:
        return None
    failure = kind_to_class(answer.error.kind)(answer.error.message)
    return failure if isinstance(failure, TRANSIENT_ERRORS) else None
