"""The addresses of the cluster, and the connections to them."""

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

import httpx

from .connections import Connections
from .errors import BailiwickError, UnavailableError, UncertainError, response_to_error

LIST_LIFE_S = 300
PENALTY_S = 30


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
        self._public_urls: dict[str, str] = {}
        self._avoid_until: dict[str, float] = {}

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

    def penalize(self, url: str) -> None:
        """Asks this edge last for a while, so that not every call waits for it."""
        self._avoid_until[url] = time.monotonic() + PENALTY_S

    def list_nearest(self) -> list[str]:
        return self._sort_by_health([*self._fetch_domains(), *self._urls])

    def list_for_key(self, key: str) -> Iterator[str]:
        """Yields the routers of the key's domain, the configured ones first."""
        domains = self._fetch_domains()
        own = {url for url, domain in domains.items() if key.startswith(f"bwk_{domain}_")}
        for url in self._sort_by_health([*self._urls, *own]):
            with suppress(UnavailableError, UncertainError):
                edge = url if url in domains else self._fetch_public_url(url)
                # A domain need not name its edge. Then any URL may be its own that is no other's.
                if edge in own or not (own or edge in domains):
                    yield url

    def is_known(self, url: str) -> bool:
        return url in self._urls or url in self._fetch_domains()

    def _sort_by_health(self, urls: Iterable[str]) -> list[str]:
        now = time.monotonic()
        return sorted(dict.fromkeys(urls), key=lambda url: self._avoid_until.get(url, 0) > now)

    def _fetch_domains(self) -> Mapping[str, str]:
        """Returns the domain of each edge, the nearest first. An old list outlasts an outage."""
        if time.monotonic() < self._refresh_at:
            return self._domains
        for url in self._sort_by_health(self._urls):
            try:
                response = self.send(url, httpx.Request("GET", "/v1/edges"))
                if response.is_server_error or response.status_code == 429:
                    raise response_to_error(response)
                edges = response.json()["edges"]
                self._domains = {edge["url"].rstrip("/"): edge["domain"] for edge in edges}
                self._refresh_at = time.monotonic() + LIST_LIFE_S
                return self._domains
            except BailiwickError as failure:
                error = failure
            except (ValueError, LookupError, TypeError):
                error = BailiwickError(f"{url} is no router of Bailiwick")
        if not self._domains:
            raise UnavailableError(str(error)) if isinstance(error, UncertainError) else error
        self._refresh_at = time.monotonic() + PENALTY_S
        return self._domains

    def _fetch_public_url(self, url: str) -> str:
        """Returns the edge that a private address, such as localhost, belongs to."""
        if url not in self._public_urls:
            # A router names its own edge when it misses a token.
            response = self.send(url, httpx.Request("GET", "/v1/me/consent"))
            with suppress(ValueError):
                if response.status_code == httpx.codes.UNAUTHORIZED:
                    self._public_urls[url] = response.json().get("home_edge", url).rstrip("/")
            if url not in self._public_urls:
                raise UnavailableError(f"{url} does not name its edge")
        return self._public_urls[url]
