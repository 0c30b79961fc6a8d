"""The entry point, with the calls that are about no single user."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Self, TypeVar
from urllib.parse import quote
from uuid import UUID

import httpx

from .batches import count_asked_items, send_or_halve, split_into_batches
from .connections import Connections
from .edges import EdgePool
from .events import deliver_batch, parse_entry
from .generated.api.backends import get_report, recommend_batch
from .generated.api.items import delete_row, get_shop, patch_items, put_items, put_row, put_shop
from .generated.types import UNSET
from .messages import Json, parse_message
from .models import (
    BatchRequestEntry,
    ChangeRowResponse,
    ErrorBody,
    EventsBatchEntry,
    Item,
    LineError,
    PatchItemRequest,
    PutItemsResponse,
    RecommendBatchRequest,
    RecommendResponse,
    RecordEventsResponse,
    Report,
    Row,
    Shop,
)
from .transport import KEY_PREFIX, EdgeTransport, parse_secret, unwrap
from .user import Token, User

Line = TypeVar("Line", Item, PatchItemRequest)


class Client:
    """The connections to one cluster. Make one for each key, and share it between threads.

    It survives a fork, unless it has a `transport` of yours that keeps connections.

    `timeout_s` is the time for one try at one edge. Uploads, batches and other slow calls get 60 s.
    `api` is the `client` for any route in `bailiwick.generated.api`.
    """

    def __init__(
        self,
        urls: str | Sequence[str],
        key: str | None = None,
        *,
        timeout_s: float = 2,
        retries: int = 2,
        transport: httpx.BaseTransport | None = None,
    ) -> None:
        if timeout_s <= 0 or retries < 0:
            raise ValueError("timeout_s must be above 0, and retries at least 0")
        secret = "" if key is None else parse_secret(key, "key")
        if secret and not secret.startswith(KEY_PREFIX):
            raise ValueError(f"key must begin with {KEY_PREFIX}; give a token to for_token")
        http = Connections(timeout_s, transport)
        pool = EdgePool([urls] if isinstance(urls, str) else urls, http)
        self._transport = EdgeTransport(pool, timeout_s, retries, secret)
        self.api = self._transport.to_generated_client()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._transport.pool.http.close()

    def for_user(
        self,
        user: str | int | UUID | None,
        *,
        home: str | None = None,
        age_band: str | None = None,
        age_assurance: str | None = None,
        jurisdiction: str | None = None,
        address: str | None = None,
        gpc: bool = False,
        guest: bool = False,
    ) -> User:
        """Returns the user that the key speaks for, without a request. `None` is anonymous.

        A user needs a `home`. `jurisdiction`, or else the IP `address`, says where the user is now.
        `gpc` passes the browser's `Sec-GPC: 1` on. `guest` marks the tokens of a user who has
        not logged in.
        """
        if isinstance(user, bool) or not isinstance(user, str | int | UUID | None):
            raise TypeError(f"user must be a text, an integer or a UUID, not {type(user).__name__}")
        facts = {
            "X-User": None if user is None else str(user),
            "X-User-Home": home,
            "X-User-Age-Band": age_band,
            "X-User-Age-Assurance": age_assurance,
            "X-Client-Jurisdiction": jurisdiction,
            "X-Client-Address": address,
            "Sec-GPC": "1" if gpc else None,
        }
        headers = {name: quote(text, safe="+:") for name, text in facts.items() if text is not None}
        return User(replace(self._transport, headers=headers), guest=guest)

    def for_token(self, token: Token | str, *, gpc: bool = False) -> User:
        """Returns the user that a token names. Its calls don't use the key."""
        text, home = (token, None) if isinstance(token, str) else (token.token, token.home_edge)
        secret, headers = parse_secret(text, "token"), {"Sec-GPC": "1"} if gpc else {}
        return User(replace(self._transport, secret=secret, home_edge=home, headers=headers))

    def put_items(self, items: Iterable[Item | Json]) -> PutItemsResponse:
        """Adds or replaces any number of items. `errors` names the bad ones, counted from 1."""
        lines = (parse_message(Item, item) for item in items)
        return _send_lines(lines, lambda batch: put_items.sync(client=self.api, body=batch))

    def patch_items(self, changes: Iterable[PatchItemRequest | Json]) -> PutItemsResponse:
        """Changes only the named fields of items or SKUs, such as `available` or a price."""
        lines = (parse_message(PatchItemRequest, change) for change in changes)
        return _send_lines(lines, lambda batch: patch_items.sync(client=self.api, body=batch))

    def put_row(self, name: str, row: Row | Json) -> ChangeRowResponse:
        """Defines or replaces a named row."""
        return unwrap(put_row.sync(name, client=self.api, body=parse_message(Row, row)))

    def delete_row(self, name: str) -> ChangeRowResponse:
        return unwrap(delete_row.sync(name, client=self.api))

    def get_shop(self, language: str | None = None) -> Shop:
        """Returns the shop of the edge's domain, with the texts of one language or of all."""
        return unwrap(get_shop.sync(client=self.api, language=language or UNSET))

    def put_shop(self, shop: Shop | Json) -> Shop:
        """Replaces the shop of the key's domain."""
        return unwrap(put_shop.sync(client=self.api, body=parse_message(Shop, shop)))

    def recommend_many(
        self, entries: Iterable[BatchRequestEntry | Json]
    ) -> Iterator[tuple[BatchRequestEntry, RecommendResponse]]:
        """Yields each entry with its list, a batch at a time. A failed one has `error`."""
        parsed = (parse_message(BatchRequestEntry, entry) for entry in entries)
        for batch in split_into_batches(parsed, count_asked_items):
            yield from send_or_halve(batch, self._recommend_batch)

    def _recommend_batch(self, batch: list[BatchRequestEntry]) -> list[RecommendResponse]:
        body = RecommendBatchRequest(requests=batch)
        return unwrap(recommend_batch.sync(client=self.api, body=body)).answers

    def record_events_many(
        self, entries: Iterable[EventsBatchEntry | Json]
    ) -> list[tuple[EventsBatchEntry, RecordEventsResponse]]:
        """Records the events of any number of users, and returns each entry with its answer.

        Every answer is final: sending an entry with `error` again does not help. An entry that
        may succeed later is retried before the next batch goes out, so each user's entries keep
        their order. If it still fails, the call raises its error. Then send the same objects
        again, since an event without an `id` has got one in place.
        """
        parsed = [parse_entry(entry) for entry in entries]
        answers = []
        for batch in split_into_batches(parsed):
            answers += deliver_batch(self.api, batch, self._transport.retries)
        return list(zip(parsed, answers, strict=True))

    def get_report(self, *, days: int = 30, row: str | None = None) -> Report:
        return unwrap(get_report.sync(client=self.api, days=days, row=row or UNSET))


def _send_lines(
    lines: Iterable[Line], send: Callable[[list[Line]], PutItemsResponse | ErrorBody | None]
) -> PutItemsResponse:
    total, offset = PutItemsResponse(upserted=0, errors=[], warnings=[]), 0
    for batch in split_into_batches(lines):
        answer = unwrap(send(batch))
        total.upserted += answer.upserted
        total.revision = answer.revision or total.revision
        total.errors += _shift_lines(answer.errors, offset)
        total.warnings += _shift_lines(answer.warnings, offset)
        offset += len(batch)
    return total


def _shift_lines(faults: list[LineError], offset: int) -> list[LineError]:
    return [LineError(line=fault.line + offset, error=fault.error) for fault in faults]
