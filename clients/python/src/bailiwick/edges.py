"""The addresses of the cluster, and the connections to them."""

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

import httpx

from .connections import Connections
from .errors import BailiwickError, UnavailableError, UncertainError, response_to_error

LIST_LIFE_S = 300
# The life of the list while an address fails.
RECHECK_S = 10
PENALTY_S = 30


def sort_by_penalty(urls: Iterable[str], penalty_ends: Mapping[str, float]) -> list[str]:
    now = time.monotonic()
    return sorted(dict.fromkeys(urls), key=lambda url: max(penalty_ends.get(url, 0), now))


class EdgePool:
    """The configured URLs, and the edges that they name. A secret goes to no other address.

    Threads share it without a lock: each change is one assignment, and a race only asks twice.
    """

    def __init__(self, urls: Sequence[str], http: Connections) -> None:
        if not urls or not all(url.startswith(("http://", "https://")) for url in urls):
            raise ValueError("urls needs at least one URL, each with http:// or https://")
        self.http = http
        self._urls = [url.rstrip("/") for url in urls]
        self._domains: dict[str, str] = {}
        self._refresh_at = 0.0
        # The place of this process's visit, and then its signature, if it has one.
        self._location: str | None = None
        self._public_urls: dict[str, str] = {}
        self._avoid_until: dict[str, float] = {}
        # A write also fails during an election. That must not send lists abroad.
        self._leave_until: dict[str, float] = {}

    def send(self, url: str, request: httpx.Request) -> httpx.Response:
        """Sends a request, which has only a path, to one edge. Raises if no answer comes."""
        request = httpx.Request(
            request.method,
            url + request.url.raw_path.decode(),
            headers=[(name, text) for name, text in request.headers.items() if name != "host"],
            content=request.read(),
            extensions={"timeout": self.http.timeout.as_dict()} | request.extensions,
        )
        # The exceptions of httpx hold the request with its secret, so they are not passed on.
        try:
            return self.http.send(request)
        except (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout) as cause:
            error: BailiwickError = UnavailableError(f"{url} can't be reached: {cause}")
        except httpx.RequestError as cause:
            error = UncertainError(f"{url} did not answer: {cause}")
        self.penalize(url)
        raise error

    def penalize(self, url: str, *, is_only_for_home: bool = False) -> None:
        """Asks this edge last for a while, so that not every call waits for it."""
        now = time.monotonic()
        self._avoid_until[url] = now + PENALTY_S
        if not is_only_for_home:
            self._leave_until[url] = now + PENALTY_S
        self._refresh_at = min(self._refresh_at, now + RECHECK_S)

    def list_nearest(self) -> list[str]:
        """Returns all addresses, one domain after the other, the nearest domain first.

        The cluster can't rank a URL that it does not list. Such a URL counts to the domain of the
        first configured URL. If that one is not listed either, they come before all domains.
        """
        domains = self._fetch_domains()
        own = domains.get(self._urls[0])
        ranking = [None, *domains.values()]
        urls = sorted([*domains, *self._urls], key=lambda url: ranking.index(domains.get(url, own)))
        return sort_by_penalty(urls, self._leave_until)

    def list_for_domain(self, edge: str) -> list[str]:
        """Returns the addresses of the domain of `edge`, then the URLs of an unknown domain."""
        domains = self._fetch_domains()
        if not self.is_known(edge):
            return self.list_nearest()
        unlisted = [url for url in self._urls if url not in domains]
        return sort_by_penalty([*self._list_domain_of(edge), *unlisted], self._avoid_until)

    def list_for_key(self, key: str) -> Iterator[str]:
        """Yields the routers of the key's domain, the configured ones first."""
        domains = self._fetch_domains()
        own = [url for url, domain in domains.items() if key.startswith(f"bwk_{domain}_")]
        for url in sort_by_penalty([*self._urls, *own], self._avoid_until):
            with suppress(UnavailableError, UncertainError):
                edge = url if url in domains else self._fetch_public_url(url)
                # A domain need not name its edge. Then any URL may be its own that is no other's.
                if edge in own or not (own or edge in domains):
                    yield url

    def state_location(self) -> str | None:
        """Returns the location of the visit, for other routers.

        If only a fallback has answered, the domain of the first router stands for it.
        """
        domains = self._fetch_domains()
        return self._location or domains.get(self._urls[0])

    def is_known(self, url: str) -> bool:
        return url in self._urls or url in self._fetch_domains()

    def refresh(self) -> None:
        """Fetches the list of edges. An old list outlasts an outage."""
        is_first = not self._domains
        if not is_first:
            # Other threads go on with the old list.
            self._refresh_at = time.monotonic() + PENALTY_S
        for url in self._list_sources():
            try:
                self._fetch_list(url)
            except BailiwickError as failure:
                self.penalize(url)
                error = failure
                continue
            # Each router ranks from its own place, and the first list may name a better source.
            if is_first and self._domains and self._list_sources()[0] != url:
                self.refresh()
            return
        if is_first:
            self._refresh_at = 0
            raise UnavailableError(str(error)) if isinstance(error, UncertainError) else error
        self._refresh_at = time.monotonic() + PENALTY_S

    def _list_sources(self) -> list[str]:
        """Returns the routers of the configured domains. No other may say where a key goes."""
        urls = (url for own in self._urls for url in [own, *self._list_domain_of(own)])
        return sort_by_penalty(urls, self._avoid_until)

    def _list_domain_of(self, url: str) -> list[str]:
        domains = self._domains
        return [other for other in domains if domains[other] == domains.get(url)] or [url]

    def _fetch_domains(self) -> Mapping[str, str]:
        """Returns the domain of each edge, the nearest first."""
        if time.monotonic() >= self._refresh_at:
            self.refresh()
        return self._domains

    def _fetch_list(self, url: str) -> None:
        response = self.send(url, httpx.Request("GET", "/v1/edges"))
        if response.is_server_error or response.status_code == 429:
            raise response_to_error(response)
        try:
            answer = response.json()
            edges = [edge for edge in answer["edges"] if self._is_safe(edge["url"], url)]
            domains = {edge["url"].rstrip("/"): edge["domain"] for edge in edges}
        except (ValueError, LookupError, TypeError, AttributeError):
            raise BailiwickError(f"{url} is no router of Bailiwick") from None
        # A router that has reached no node yet lists nothing.
        if self._domains and not domains:
            raise UnavailableError(f"{url} lists no edge")
        for edge in edges:
            if edge.get("is_down"):
                self.penalize(edge["url"].rstrip("/"))
        if domains != self._domains:
            self._public_urls = {}
        self._domains = domains
        if self._can_locate(url, answer):
            self._location = answer.get("visit_location") or answer.get("location")
        now = time.monotonic()
        has_failure = max(self._avoid_until.copy().values(), default=0) > now
        self._refresh_at = now + (RECHECK_S if has_failure else LIST_LIFE_S)

    def _is_safe(self, edge: str, source: str) -> bool:
        """Returns false for a step from HTTPS to HTTP, which would send secrets in clear text."""
        is_downgrade = source.startswith("https:") and not edge.startswith("https:")
        return not is_downgrade or edge.rstrip("/") in self._urls

    def _can_locate(self, url: str, answer: Mapping[str, Any]) -> bool:
        """Returns whether a router's answer gives the location of the visit.

        Without GeoIP a router names the place where it runs. So one that only stands in for the
        first must not count.
        """
        first_domain = self._domains.get(self._urls[0])
        if answer.get("is_location_known"):
            return True
        if not self._location:
            return first_domain in (None, self._domains.get(url))
        if answer.get("location") == self._location.partition(".")[0]:
            return True
        # An unlisted URL may be a shared name, which leads to another region while an edge is down.
        has_outage = any(edge.get("is_down") for edge in answer["edges"])
        return url == self._urls[0] and (first_domain is not None or not has_outage)

    def _fetch_public_url(self, url: str) -> str:
        """Returns the edge that a private address, such as localhost, belongs to."""
        public_urls = self._public_urls
        if url not in public_urls:
            # A router names its own edge when it misses a token.
            response = self.send(url, httpx.Request("GET", "/v1/me/consent"))
            with suppress(ValueError):
                if response.status_code == httpx.codes.UNAUTHORIZED:
                    public_urls[url] = response.json().get("home_edge", url).rstrip("/")
            if url not in public_urls:
                raise UnavailableError(f"{url} does not name its edge")
        return public_urls[url]
