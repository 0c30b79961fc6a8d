"""The calls for one user."""

import re
import threading
from collections.abc import Callable, Iterable
from copy import copy
from dataclasses import dataclass, field
from typing import Any, TypeVar
from urllib.parse import unquote

from .batches import split_into_batches
from .errors import InvalidError, StaleError
from .events import parse_event
from .generated.api.backends import create_token
from .generated.api.person import erase, get_consent, get_erasure, merge, move_home, put_consent
from .generated.api.recommendations import recommend, record_events, record_feedback
from .generated.types import UNSET, Unset
from .messages import Json, parse_message
from .models import (
    Consent,
    CreateTokenRequest,
    Erasure,
    ErasureReceipt,
    Event,
    EventError,
    FeedbackRequest,
    MergeRequest,
    MergeResponse,
    MoveRequest,
    MoveResponse,
    PurposeSwitches,
    PutConsentRequest,
    RecommendRequest,
    RecommendResponse,
    RecordEventsRequest,
    RecordEventsResponse,
)
from .transport import EdgeTransport, unwrap

Answer = TypeVar("Answer", Consent, RecommendResponse)

# The answer about several batches names the last of these that applies, as that about one does.
STORES = ("none", "aggregate", "linked", "buffer")


@dataclass(frozen=True)
class Token:
    """A user's token, for a browser or an app. `dataclasses.asdict` gives its JSON."""

    token: str = field(repr=False)
    expires_at: str
    home_edge: str | None
    data_page: str | None = field(default=None, repr=False)


class User:
    """One user, from `Client.for_user` or `Client.for_token`. Threads may share it.

    It keeps the latest `receipt` and `revision`, so a list knows the writes before it. To carry
    them to another request or process, store both and set them there.
    `api` is the `client` for any route in `bailiwick.generated.api`, on behalf of this user.
    """

    def __init__(self, transport: EdgeTransport, *, guest: bool = False) -> None:
        self.api = transport.to_generated_client()
        self.receipt: str | None = None
        self.revision: str | None = None
        self._transport = transport
        self._is_guest = guest
        self._lock = threading.Lock()

    def recommend(self, request: RecommendRequest | Json | None = None) -> RecommendResponse:
        asked = parse_message(RecommendRequest, request or {})

        def ask(revision: str | Unset) -> RecommendResponse:
            body = copy(asked)
            body.revision = asked.revision or revision
            body.receipt = asked.receipt or self.receipt or UNSET
            return unwrap(recommend.sync(client=self.api, body=body))

        answer = self._read(ask)
        self._transport.home_edge = answer.home_edge or self._transport.home_edge
        self._transport.event_edge = answer.event_edge or self._transport.event_edge
        return answer

    def record_events(self, events: Iterable[Event | dict[str, Any]]) -> RecordEventsResponse:
        """Records any number of events. `errors` names the bad ones.

        An event without an `id` gets one in place. So after an exception, send the same objects.
        """
        parsed = [parse_event(event) for event in events]
        total = RecordEventsResponse(
            accepted=0, duplicates=0, past=0, undone=0, errors=[], stored="none"
        )
        offset = 0
        for batch in split_into_batches(parsed):
            body = RecordEventsRequest(events=batch, receipt=self.receipt or UNSET)
            try:
                answer = unwrap(record_events.sync(client=self.api, body=body))
            except InvalidError as error:
                field = error.field and _shift_index(error.field, offset)
                raise InvalidError(_shift_index(str(error), offset), field) from None
            self._note_write(answer.revision)
            _add_answer(total, answer, offset)
            offset += len(batch)
        return total

    def send_feedback(self, log_id: str, *, useful: bool) -> bool:
        """Answers the question of a result with `ask`. Returns False if it had an answer before."""
        body = FeedbackRequest(log_id=log_id, useful=useful)
        return unwrap(record_feedback.sync(client=self.api, body=body)).counted

    def get_consent(self) -> Consent:
        def ask(revision: str | Unset) -> Consent:
            return unwrap(get_consent.sync(client=self.api, revision=revision))

        return self._read(ask)

    def put_consent(
        self,
        consent: str | Unset = UNSET,
        *,
        sensitive: str | Unset = UNSET,
        toggle: str | Unset = UNSET,
        purposes: PurposeSwitches | Json | Unset = UNSET,
    ) -> Consent:
        """Changes the choices that are named, as in `put_consent("granted")`."""
        body = PutConsentRequest(consent=consent, sensitive=sensitive, toggle=toggle)
        if not isinstance(purposes, Unset):
            body.purposes = parse_message(PurposeSwitches, purposes)
        answer = unwrap(put_consent.sync(client=self.api, body=body))
        self._note_write(answer.revision, answer.receipt)
        return answer

    def create_token(self, *, scope: str | Unset = UNSET, life_s: int | Unset = UNSET) -> Token:
        """Mints a token for this user's browser. It needs the key."""
        body = CreateTokenRequest(scope=scope, life_s=life_s, guest=self._is_guest or UNSET)
        answer = unwrap(create_token.sync(client=self.api, body=body))
        data_page = answer.data_page or None
        return Token(answer.token, answer.expires_at, answer.home_edge or None, data_page)

    def merge_guest(self, guest: "User | str") -> MergeResponse:
        """Joins a guest's history to this user's. `guest` is from `for_user`, or is a token."""
        if isinstance(guest, User):
            guest = User(guest._transport, guest=True).create_token(scope="person").token
        answer = unwrap(merge.sync(client=self.api, body=MergeRequest(token=guest)))
        if answer.consent:
            self._note_write(answer.consent.revision, answer.consent.receipt)
        return answer

    def move_from(
        self, former: "User", *, erase_rest: bool = False, join_existing: bool = False
    ) -> MoveResponse:
        """Moves the user here. `former` is the user at the former home, by that domain's key.

        The two ids may differ. If this one has a history, `join_existing` must confirm that it is
        the same person's.
        """
        homes = [user._transport.headers.get("X-User-Home") for user in (former, self)]
        if not homes[0] or not homes[1]:
            raise ValueError("both users need a home, from for_user")
        release = MoveRequest(to=homes[1])
        former_id, new_id = (user._transport.headers.get("X-User") for user in (former, self))
        if new_id and new_id != former_id:
            release.new_id = unquote(new_id)
        move_home.sync(client=former.api, body=release)
        body = MoveRequest(from_=homes[0], erase_rest=erase_rest)
        if join_existing:
            body.join_existing = True
        answer = unwrap(move_home.sync(client=self.api, body=body))
        if answer.consent:
            self._note_write(answer.consent.revision, answer.consent.receipt)
        return answer

    def erase(self) -> ErasureReceipt:
        """Erases all data of the user. Keep the `id`: the cluster returns it once."""
        answer = unwrap(erase.sync(client=self.api))
        with self._lock:
            self.receipt, self.revision = None, answer.revision or None
        return answer

    def get_erasure(self, erasure_id: str) -> Erasure:
        return unwrap(get_erasure.sync(erasure_id, client=self.api))

    def _read(self, ask: Callable[[str | Unset], Answer]) -> Answer:
        before = self.receipt, self.revision
        revision = self.revision
        try:
            answer = ask(revision or UNSET)
        except StaleError as error:
            if error.field != "revision" or not revision:
                raise
            # The revision is of an earlier cluster.
            answer, revision = ask(UNSET), None
        with self._lock:
            # A write that ended meanwhile may have a newer choice than this answer.
            if (self.receipt, self.revision) == before:
                self.receipt, self.revision = answer.receipt or self.receipt, revision
        return answer

    def _note_write(self, revision: str | Unset, receipt: str | Unset = UNSET) -> None:
        with self._lock:
            self.receipt, self.revision = receipt or self.receipt, revision or self.revision


def _add_answer(total: RecordEventsResponse, answer: RecordEventsResponse, offset: int) -> None:
    total.accepted += answer.accepted
    total.duplicates += answer.duplicates
    total.past += answer.past
    total.undone += answer.undone
    total.revision = answer.revision or total.revision
    total.stored = max(answer.stored, total.stored, key=_rank_store)
    for fault in answer.errors:
        place, words = _shift_index(fault.field, offset), _shift_index(fault.error, offset)
        total.errors.append(EventError(field=place, error=words))


def _rank_store(stored: str) -> int:
    kind = stored.partition("@")[0]
    return STORES.index(kind) if kind in STORES else len(STORES)


def _shift_index(text: str, offset: int) -> str:
    """Turns the place of an event in its batch into its place among all events."""
    return re.sub(r"(?<=events\[)\d+", lambda index: str(int(index[0]) + offset), text)
