"""The split of many messages into requests that the router takes."""

import json
from collections.abc import Callable, Iterable, Iterator
from typing import TypeVar

from .errors import InvalidError
from .models import (
    BatchRequestEntry,
    Event,
    EventsBatchEntry,
    Item,
    PatchItemRequest,
    RecommendRequest,
)

Message = TypeVar("Message", BatchRequestEntry, Event, EventsBatchEntry, Item, PatchItemRequest)
Answer = TypeVar("Answer")

MESSAGES_MAX = 1000
LIST_ITEMS_MAX = 50_000
# A body may have 1 MiB. The rest is for the receipt.
BYTES_MAX = 1_000_000


def split_into_batches(
    messages: Iterable[Message], count_items: Callable[[Message], int] = lambda _: 0
) -> Iterator[list[Message]]:
    batch: list[Message] = []
    batch_bytes = batch_items = 0
    for message in messages:
        size, items = count_bytes(message), count_items(message)
        is_over = batch_bytes + size > BYTES_MAX or batch_items + items > LIST_ITEMS_MAX
        if batch and (is_over or len(batch) == MESSAGES_MAX):
            yield batch
            batch, batch_bytes, batch_items = [], 0, 0
        batch.append(message)
        batch_bytes += size
        batch_items += items
    if batch:
        yield batch


def send_or_halve(
    batch: list[Message], send: Callable[[list[Message]], list[Answer]]
) -> Iterator[tuple[Message, Answer]]:
    """Yields each entry with its answer. A batch that the cluster finds too large goes in halves.

    Only the cluster knows the key's rate limit, and how many bytes the answers have.
    """
    try:
        answers = send(batch)
    except InvalidError as error:
        if error.field != "requests" or len(batch) == 1:
            raise
        yield from send_or_halve(batch[: len(batch) // 2], send)
        yield from send_or_halve(batch[len(batch) // 2 :], send)
    else:
        yield from zip(batch, answers, strict=True)


def count_bytes(message: Message) -> int:
    return len(json.dumps(message.to_dict()))


def count_asked_items(entry: BatchRequestEntry) -> int:
    request = entry.request or RecommendRequest()
    return request.limit or len(request.candidates or ()) or 20
