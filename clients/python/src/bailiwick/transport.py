"""Failover, retries and redirects. They lie below the generated code, so all routes get them."""

import asyncio
import random
import re
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TypeVar, cast

import attrs
import httpx

from .edges import EdgePool
from .errors import (
    TRANSIENT_ERRORS,
    BailiwickError,
    OverloadedError,
    UnavailableError,
    UncertainError,
    pick_failure,
    response_to_error,
)
from .generated import AuthenticatedClient
from .generated.models import ErrorBody

T = TypeVar("T")

KEY_PREFIX = "bwk_"
EVENT_PATHS = ("/v1/events", "/v1/feedback")
HOME_PATHS = ("/v1/me", "/v1/erasures")
LIST_PATH = "/v1/recommendations"
QUICK_PATHS = (LIST_PATH, "/v1/events", "/v1/tokens", "/v1/me/consent")
REPEATABLE_POSTS = re.compile(r"/v1/(recommendations|events|feedback|tokens|me/(merge|move))\b")
SLOW_TIMEOUT_S = 60
BACKOFF_S = 0.2


def parse_secret(text: str, name: str) -> str:
    # httpx would quote an illegal header in its error.
    if not re.fullmatch(r"[!-~]+", text.strip()):
        raise ValueError(f"{name} must be one word of ASCII")
    return text.strip()


def is_repeatable(request: httpx.Request) -> bool:
    """Returns whether a request may be sent again after an unknown outcome.

    A second erasure would get another receipt, which says that nothing was found.
    """
    if request.method == "POST":
        return bool(REPEATABLE_POSTS.match(request.url.path))
    return (request.method, request.url.path) != ("DELETE", "/v1/me")


def choose_backoff_s(attempt: int) -> float:
    return BACKOFF_S * 2.0**attempt * random.uniform(0.5, 1)


def unwrap(answer: T | ErrorBody | None) -> T:
    """Narrows the type of a generated route's answer. The transport has raised any failure."""
    return cast(T, answer)


class RouteClient(AuthenticatedClient):
    """The `client` of the generated routes. Its base class would also change the original."""

    def with_headers(self, headers: dict[str, str]) -> AuthenticatedClient:
        return attrs.evolve(self, headers=self._headers | headers)

    def with_timeout(self, timeout: httpx.Timeout) -> AuthenticatedClient:
        return attrs.evolve(self, timeout=timeout)


@dataclass
class EdgeTransport(httpx.BaseTransport, httpx.AsyncBaseTransport):
    """The way of one caller to the cluster."""

    pool: EdgePool
    timeout_s: float
    retries: int
    secret: str = field(repr=False)
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    home_edge: str | None = None
    # A traveler's events may have to stay where they are made, so they have an edge of their own.
    event_edge: str | None = None

    def to_generated_client(self) -> AuthenticatedClient:
        # The generated client shows its token in `repr`, so it gets none.
        return RouteClient("http://bailiwick.invalid", token="", httpx_args={"transport": self})

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        """Waits in a thread, so both forms of a route share failover and connections."""
        await request.aread()
        answer = await asyncio.to_thread(self.handle_request, request)
        # The content is decoded already.
        answer.headers.pop("Content-Encoding", None)
        return httpx.Response(answer.status_code, headers=answer.headers, content=answer.content)

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        is_quick = request.url.path in QUICK_PATHS
        timeout_s = self.timeout_s if is_quick else max(self.timeout_s, SLOW_TIMEOUT_S)
        timeout_s = request.extensions.get("timeout", {}).get("read") or timeout_s
        # The router gives up a second earlier, so that its own answer arrives.
        request.extensions["timeout"] = httpx.Timeout(
            timeout_s + 1, connect=self.timeout_s
        ).as_dict()
        request.headers.setdefault("X-Request-Timeout-Ms", str(round(timeout_s * 1000)))
        request.headers.update(self.headers)
        request.headers.pop("Authorization", None)
        if self.secret:
            request.headers["Authorization"] = f"Bearer {self.secret}"

        failures: list[BailiwickError] = []
        for attempt in range(self.retries + 1):
            if response := self._ask_edges(request, failures):
                return response
            if attempt == self.retries or failures[-1].retry_after_s > timeout_s:
                break
            time.sleep(failures[-1].retry_after_s + choose_backoff_s(attempt))
            if attempt == 0 and not isinstance(failures[-1], OverloadedError):
                # The domain may have a new router.
                with suppress(UnavailableError, OverloadedError):
                    self.pool.refresh()
        raise pick_failure(failures)

    def _ask_edges(
        self, request: httpx.Request, failures: list[BailiwickError], is_redirected: bool = False
    ) -> httpx.Response | None:
        """Asks each edge once. Adds at least one failure, unless it returns an answer."""
        known = len(failures)
        try:
            for url in self._choose_edges(request.url.path):
                try:
                    response = self._ask_edge(url, request)
                except TRANSIENT_ERRORS as error:
                    self.pool.penalize(url, is_only_for_home=request.url.path != LIST_PATH)
                    if isinstance(error, UncertainError) and not is_repeatable(request):
                        raise
                    failures.append(error)
                    continue
                if response.is_success:
                    return response
                target = self._adopt_redirect(url, request, response)
                if not is_redirected:
                    return self._ask_edges(request, failures, is_redirected=True)
                failures.append(UnavailableError(f"{url} redirects to {target}"))
        except (OverloadedError, UnavailableError) as error:
            failures.append(error)
        if len(failures) == known:
            failures.append(UnavailableError("no router of the key's domain was found"))
        return None

    def _choose_edges(self, path: str) -> Iterable[str]:
        if self.secret.startswith(KEY_PREFIX):
            return self.pool.list_for_key(self.secret)
        if path.startswith(HOME_PATHS) and self.home_edge:
            return self.pool.list_for_domain(self.home_edge.rstrip("/"))
        if path.startswith(EVENT_PATHS) and self.event_edge:
            return self.pool.list_for_domain(self.event_edge.rstrip("/"))
        return self.pool.list_nearest()

    def _ask_edge(self, url: str, request: httpx.Request) -> httpx.Response:
        """Returns a success, or a redirect of a token. A key follows none."""
        if not self.secret.startswith(KEY_PREFIX) and (location := self.pool.state_location()):
            request.headers.setdefault("X-Visit-Location", location)
        response = self.pool.send(url, request)
        is_redirect = response.status_code == httpx.codes.TEMPORARY_REDIRECT
        if response.is_success or (is_redirect and not self.secret.startswith(KEY_PREFIX)):
            return response
        raise response_to_error(response)

    def _adopt_redirect(self, url: str, request: httpx.Request, response: httpx.Response) -> str:
        """Remembers the edge that a redirect leads to, and returns it."""
        location: str = response.headers.get("Location", "")
        path = request.url.raw_path.decode().partition("?")[0]
        target = location.partition("?")[0].removesuffix(path)
        if not self.pool.is_known(target):
            self.pool.refresh()
        if not self.pool.is_known(target):
            raise BailiwickError(f"{url} redirects to {target}, which is no edge of the cluster")
        if path.startswith(EVENT_PATHS):
            self.event_edge = target
        else:
            self.home_edge = target
        return target
