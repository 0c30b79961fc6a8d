"""An HTTP client of one router."""

import json
import time
from contextlib import closing
from dataclasses import dataclass, field, replace
from http.client import HTTPConnection
from typing import Any

from support.program import WAIT_SECONDS_MAX, ProgramError

# A busy or starting cluster refuses with these, or is late. Any other status is final.
RETRIED_STATUSES = (429, 503, 504)
RETRY_SECONDS = 0.2
REQUEST_SECONDS = 60


@dataclass(frozen=True)
class HttpAnswer:
    status: int
    text: str


@dataclass(frozen=True)
class EdgeClient:
    """It uses no proxy and follows no redirect, so each answer is that of the named router."""

    address: str
    headers: dict[str, str] = field(default_factory=dict)

    def with_token(self, token: str) -> "EdgeClient":
        return replace(self, headers=self.headers | {"authorization": f"Bearer {token}"})

    def with_user(self, user: str, home: str) -> "EdgeClient":
        """Names the user for whom a server key speaks."""
        return replace(self, headers=self.headers | {"x-user": user, "x-user-home": home})

    def send_once(self, method: str, path: str, body: Any = None) -> HttpAnswer:
        headers = self.headers | {
            "content-type": "application/json",
            "x-request-timeout-ms": str(REQUEST_SECONDS * 1000),
        }
        with closing(HTTPConnection(self.address, timeout=REQUEST_SECONDS + 10)) as connection:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            answer = connection.getresponse()
            return HttpAnswer(answer.status, answer.read().decode())

    def send(self, method: str, path: str, body: Any = None) -> HttpAnswer:
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        answer = self.send_once(method, path, body)
        while answer.status in RETRIED_STATUSES and time.monotonic() < deadline:
            time.sleep(RETRY_SECONDS)
            answer = self.send_once(method, path, body)
        return answer

    def require(self, method: str, path: str, body: Any = None, status: int = 200) -> Any:
        """Returns the JSON of an answer, which must have `status`."""
        answer = self.send(method, path, body)
        if answer.status != status:
            raise ProgramError(f"{method} {path}: status {answer.status}: {answer.text[:300]}")
        return json.loads(answer.text)

    def get(self, path: str) -> Any:
        return self.require("GET", path)
