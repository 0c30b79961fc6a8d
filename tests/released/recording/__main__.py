"""Records a new release. The program must be a build of the commit that is checked out."""

import argparse
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from recording.false_links import record_false_links
from recording.formats import record_command_line, record_packs
from recording.stores import record_cluster, record_serve
from support import false_links
from support.program import Program, ProgramError
from support.release import NAME_PATTERN, RELEASES_DIR, Release


def record_release(program: Program, release: Release) -> None:
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=RELEASES_DIR)
    (release.folder / "commit").write_bytes(commit)
    record_command_line(program, release)
    records = [record_packs, record_cluster, record_serve]
    if program.run("--version").split()[1].startswith(f"{false_links.RELEASE}."):
        records.append(record_false_links)
    for record in records:
        with TemporaryDirectory() as folder:
            record(program, release, Path(folder))


def main() -> int:
    parser = argparse.ArgumentParser("tests/released/add", description=__doc__)
    parser.add_argument("program", type=Path, help="a built bailiwick")
    parser.add_argument("release", help="a name such as 0.6, or a new folder with such a name")
    arguments = parser.parse_args()
    name = arguments.release
    target = Path(name).resolve() if "/" in name else RELEASES_DIR / name
    if not arguments.program.is_file():
        parser.error(f"{arguments.program} is no file")
    if not NAME_PATTERN.fullmatch(target.name):
        parser.error(f"{target.name} is no name of a release, such as 0.6")
    if target.exists():
        parser.error(f"{target} exists, and a release never changes")
    # A termination then stops the running cluster too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # A failure leaves no half of a release.
    with TemporaryDirectory() as draft:
        try:
            record_release(Program(arguments.program.resolve()), Release(Path(draft)))
        except ProgramError as error:
            print(f"the release was not added: {error}", file=sys.stderr)
            return 1
        target.mkdir(parents=True)
        for file in Path(draft).iterdir():
            shutil.copy(file, target)
    print(f"added {target}; check it with tests/released/run")
    return 0


if __name__ == "__main__":
    sys.exit(main())
