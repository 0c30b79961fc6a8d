"""The open connections of one process."""

import os

import httpx


class Connections:
    """Gives each process a pool of its own.

    A forked child inherits its parent's sockets. On a shared one, users get each other's answers.
    """

    def __init__(self, timeout_s: float, transport: httpx.BaseTransport | None) -> None:
        self.timeout = httpx.Timeout(timeout_s)
        self._transport = transport
        self._by_process = {os.getpid(): self._open()}

    def send(self, request: httpx.Request) -> httpx.Response:
        # The parent's pool stays in the dictionary. Closing it could end the parent's TLS sessions.
        http = self._by_process.get(os.getpid())
        return (http or self._by_process.setdefault(os.getpid(), self._open())).send(request)

    def close(self) -> None:
        if http := self._by_process.get(os.getpid()):
            http.close()

    def _open(self) -> httpx.Client:
        # A proxy would read the key in clear text. Its variables may name `http://` or `all://`.
        direct: dict[str, httpx.BaseTransport | None] = {"http://": None}
        return httpx.Client(timeout=self.timeout, transport=self._transport, mounts=direct)
