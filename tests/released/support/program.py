"""Runs the program's commands and processes."""

import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import TypeVar

# Only a broken program makes a check wait this long.
WAIT_SECONDS_MAX = 180
POLL_SECONDS = 0.1
Result = TypeVar("Result")


class ProgramError(Exception):
    """A command failed, a process ended, or an answer had a wrong status."""


def wait_for(subject: str, find: Callable[[], Result | None]) -> Result:
    """Calls `find` until it returns something true, and returns that."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not (result := find()):
        if time.monotonic() > deadline:
            raise ProgramError(f"waited {WAIT_SECONDS_MAX} s for {subject}")
        time.sleep(POLL_SECONDS)
    return result


@dataclass(frozen=True)
class Process:
    child: subprocess.Popen[bytes]
    log: Path

    def describe_end(self) -> str:
        return (
            f"it ended with status {self.child.returncode}: {self.log.read_text()[-500:].strip()}"
        )

    def read_log_while_running(self) -> str:
        self.require_running()
        return self.log.read_text(errors="replace")

    def require_running(self) -> None:
        if self.child.poll() is not None:
            raise ProgramError(self.describe_end())

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()

    def stop(self) -> None:
        """Interrupts the process, and requires that it ends well."""
        self.require_running()
        self.child.send_signal(signal.SIGINT)
        if self.child.wait(WAIT_SECONDS_MAX) != 0:
            raise ProgramError(self.describe_end())


@dataclass(frozen=True)
class Program:
    path: Path
    variables: dict[str, str] = field(default_factory=dict)

    def with_clock_after(self, day: date) -> "Program":
        """Returns the program with a clock that runs on from noon of the next day.

        So no event, certificate or law of a release ever ends, and no check crosses midnight.
        """
        noon = datetime(day.year, day.month, day.day, 12, tzinfo=UTC) + timedelta(days=1)
        return self.with_clock_at(noon)

    def with_clock_at(self, now: datetime) -> "Program":
        library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
        return self.with_variables(
            LD_PRELOAD=str(library),
            FAKETIME=f"{now.timestamp() - time.time():+.0f}",
            DONT_FAKE_MONOTONIC="1",
        )

    def with_variables(self, **variables: str) -> "Program":
        return Program(self.path, self.variables | variables)

    def read_clock(self) -> datetime:
        return datetime.now(UTC) + timedelta(seconds=int(self.variables.get("FAKETIME", 0)))

    def build_environment(self) -> dict[str, str]:
        """Leaves out the caller's settings, which could name another cluster."""
        inherited = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith("BAILIWICK_") or name == "BAILIWICK_MUTANT"
        }
        return inherited | self.variables

    def run(self, *words: str, cwd: Path | None = None) -> str:
        """Returns the output of a command, which must succeed."""
        result = subprocess.run(
            [self.path, *words],
            cwd=cwd,
            env=self.build_environment(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=WAIT_SECONDS_MAX,
        )
        if result.returncode != 0:
            reason = (result.stderr or result.stdout).strip()[:500]
            raise ProgramError(
                f"`{' '.join(words)}` ended with status {result.returncode}: {reason}"
            )
        return result.stdout

    @contextmanager
    def start(self, *words: str, cwd: Path) -> Iterator[Process]:
        """Runs a process during the block, and then stops it."""
        with self.spawn(*words, cwd=cwd) as process:
            yield process
            process.stop()

    @contextmanager
    def spawn(self, *words: str, cwd: Path, name: str = "") -> Iterator[Process]:
        """Runs a process during the block, and then kills it. No child of it stays behind."""
        log = cwd / f"{name or words[0]}.log"
        with log.open("w") as output:
            child = subprocess.Popen(
                [self.path, *words],
                cwd=cwd,
                env=self.build_environment(),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        try:
            yield Process(child, log)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            child.wait()
