"""Checks that a program keeps what was released. Prints each fault, and exits with 1 on any."""

import argparse
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from checks.cluster import check_backup, check_state
from checks.command_line import check_commands, check_settings
from checks.configs import check_configs
from checks.false_links import check_false_links, check_restored_false_links
from checks.faults import Faults, label_faults
from checks.log_replay import check_killed_cluster, check_restored_logs
from checks.packs import check_packs
from checks.serve import check_serve
from support.program import Program
from support.release import (
    FIRST_RELEASE_WITH,
    NAME_PATTERN,
    RELEASES_DIR,
    Release,
    list_releases,
)

# Each of these gets an empty folder.
FOLDER_CHECKS: dict[str, Callable[[Program, Release, Path], Faults]] = {
    "packs": check_packs,
    "configuration": check_configs,
    "state": check_state,
    "backup": check_backup,
    "serve": check_serve,
    "log replay": check_killed_cluster,
    "log replay of a backup": check_restored_logs,
    "false links": check_false_links,
    "false links of a backup": check_restored_false_links,
}


def check_release(program: Program, release: Release) -> Faults:
    yield from label_faults("help", check_commands(program, release))
    if release.has_part("settings"):
        yield from label_faults("settings", check_settings(program, release))
    program = program.with_clock_after(release.read_day())
    for part, check in FOLDER_CHECKS.items():
        if part not in FIRST_RELEASE_WITH or release.has_part(part):
            with TemporaryDirectory() as folder:
                yield from label_faults(part, check(program, release, Path(folder)))


def find_release(name: str) -> Release:
    folder = Path(name).resolve() if "/" in name else RELEASES_DIR / name
    if not folder.is_dir() or not NAME_PATTERN.fullmatch(folder.name):
        raise argparse.ArgumentTypeError(f"{name} is no release")
    return Release(folder)


def main() -> int:
    parser = argparse.ArgumentParser("tests/released/run", description=__doc__)
    parser.add_argument("program", type=Path, help="a built bailiwick")
    parser.add_argument(
        "releases", nargs="*", type=find_release, help="names such as 0.5, or folders. Default: all"
    )
    arguments = parser.parse_args()
    releases = arguments.releases or list_releases()
    if not arguments.program.is_file():
        parser.error(f"{arguments.program} is no file")
    if not releases:
        parser.error(f"{RELEASES_DIR} has no release")
    # A termination then stops the running cluster too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    program = Program(arguments.program.resolve())
    total = 0
    for release in releases:
        started_at = time.monotonic()
        count = 0
        for fault in label_faults(release.name, check_release(program, release)):
            print(f"FAULT {fault}")
            count += 1
        print(f"release {release.name}: faults: {count}, {time.monotonic() - started_at:.0f} s")
        total += count
    return 1 if total else 0


if __name__ == "__main__":
    sys.exit(main())
