"""Starts `bailiwick dev` and `bailiwick serve`."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from support.edge import EdgeClient
from support.program import Program, wait_for

DOMAINS = ("eu", "us", "in")
USER_SCOPES = "recommend events person"
OPERATOR_SCOPES = "items:write cluster:admin policy:read recommend"
OFFICER_SCOPES = "privacy:requests audit:read"


@dataclass(frozen=True)
class Caller:
    """The claims of a token, and the domain whose router gets it."""

    subject: str
    home: str = "EU-DE"
    edge: str = "eu"
    scopes: str = USER_SCOPES
    age: str = "18+"
    is_guest: bool = False


@dataclass(frozen=True)
class DevCluster:
    program: Program
    folder: Path
    edges: dict[str, EdgeClient] = field(repr=False)

    def run(self, *words: str) -> str:
        return self.program.run(*words, cwd=self.folder)

    def list_node_dirs(self, domain: str) -> list[Path]:
        return sorted(self.folder.glob(f".bailiwick/nodes/{domain}-*"))

    def mint_token(self, subject: str, home: str, *flags: str, age: str = "18+") -> str:
        words = ["dev", "token", "--dir", ".bailiwick", "--age", age]
        return self.run(*words, "--sub", subject, "--home", home, *flags).split()[-1]

    def log_in(self, subject: str, home: str, edge: str, scopes: str = USER_SCOPES) -> EdgeClient:
        return self.log_in_as(Caller(subject, home, edge, scopes))

    def log_in_as(self, caller: Caller) -> EdgeClient:
        flags = ["--scope", caller.scopes, *(["--guest"] if caller.is_guest else [])]
        token = self.mint_token(caller.subject, caller.home, *flags, age=caller.age)
        return self.edges[caller.edge].with_token(token)

    def log_in_operator(self) -> EdgeClient:
        return self.log_in("ops", "EU-DE", "eu", OPERATOR_SCOPES)

    def log_in_officer(self) -> EdgeClient:
        return self.log_in("officer", "EU-DE", "eu", OFFICER_SCOPES)


@contextmanager
def start_dev(program: Program, folder: Path, *flags: str) -> Iterator[DevCluster]:
    words = ["dev", "--dir", ".bailiwick", "--base-port", "0", *flags]
    with program.start(*words, cwd=folder) as process:
        wait_for("the banner of `dev`", lambda: "more tokens" in process.read_log_while_running())
        banner = process.read_log_while_running()
        addresses = re.findall(r"^ *\S+ +http://(\S+) +admin", banner, re.MULTILINE)
        edges = dict(zip(DOMAINS, map(EdgeClient, addresses), strict=True))
        yield DevCluster(program, folder, edges)


@contextmanager
def start_serve(program: Program, folder: Path, *flags: str) -> Iterator[EdgeClient]:
    banner = re.compile(r"Bailiwick is ready at http://(\S+),")
    with program.start("serve", *flags, cwd=folder) as process:
        ready = wait_for(
            "the banner of `serve`", lambda: banner.search(process.read_log_while_running())
        )
        yield EdgeClient(ready[1])
