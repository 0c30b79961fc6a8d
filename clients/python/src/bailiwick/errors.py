"""One exception for each kind of failure."""

import httpx


class BailiwickError(Exception):
    """A failed call. The kind `broken`, and kinds of later releases, have no subclass."""

    def __init__(self, message: str, field: str | None = None, retry_after_s: float = 0) -> None:
        super().__init__(message)
        self.field = field
        self.retry_after_s = retry_after_s


class InvalidError(BailiwickError):
    """The request is wrong. `field` names the place."""


class UnauthenticatedError(BailiwickError):
    """The key or token is missing, unknown, expired or revoked."""


class RefusedError(BailiwickError):
    """The key or token does not allow this, or the law does not."""


class NotFoundError(BailiwickError):
    """There is no such item, row or erasure."""


class StaleError(BailiwickError):
    """The state has changed. Read it again."""


class OverloadedError(BailiwickError):
    """The cluster is busy, or the key is over its quota. Wait for `retry_after_s`."""


class UnavailableError(BailiwickError):
    """No edge took the request."""


class UncertainError(BailiwickError):
    """The request may have taken effect. Send it again, with the same event ids."""


_BY_KIND = {
    "invalid": InvalidError,
    "unauthenticated": UnauthenticatedError,
    "refused": RefusedError,
    "not_found": NotFoundError,
    "stale": StaleError,
    "overloaded": OverloadedError,
    "unavailable": UnavailableError,
    "uncertain": UncertainError,
}
# The failures of a proxy have only a status. Any other 5xx leaves the outcome unknown.
_BY_STATUS = {429: OverloadedError, 503: UnavailableError}

# The failures after which the same request may succeed.
TRANSIENT_ERRORS = (OverloadedError, UnavailableError, UncertainError)


def kind_to_class(kind: str) -> type[BailiwickError]:
    return _BY_KIND.get(kind, BailiwickError)


def pick_failure(failures: list[BailiwickError]) -> BailiwickError:
    """Returns the failure of a whole call. One unknown outcome makes that of the call unknown."""
    return next((error for error in failures if isinstance(error, UncertainError)), failures[-1])


def response_to_error(response: httpx.Response) -> BailiwickError:
    try:
        error = response.json()["error"]
        retry_after_s = (error.get("retry_after_ms") or 0) / 1000
        kind = kind_to_class(error["kind"])
        return kind(error["message"], error.get("field"), retry_after_s)
    except (ValueError, LookupError, TypeError, AttributeError):
        other = UncertainError if response.is_server_error else BailiwickError
        kind = _BY_STATUS.get(response.status_code, other)
        return kind(f"{response.url.netloc.decode()} answered with status {response.status_code}")
