"""Records a new release. The program must be a build of the released commit."""

import argparse
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from recording.false_links import record_false_links
from recording.formats import record_command_line, record_packs
from recording.logs.phases import record_logs
from recording.stores import record_cluster, record_serve
from support import false_links
from support.program import Program, ProgramError
from support.release import NAME_PATTERN, RELEASES_DIR, Release

# On a busy machine, a node would otherwise buffer events that the recorder expects to be stored.
PATIENT_NODES = {"BAILIWICK_NODE_CLUSTER__REQUEST_TIMEOUT_MS": "20000"}


def find_commit(name: str) -> str:
    words = ["git", "rev-parse", "--verify", "--quiet", "--end-of-options", f"{name}^{{commit}}"]
    result = subprocess.run(words, cwd=RELEASES_DIR, capture_output=True, text=True)
    if result.returncode != 0:
        raise argparse.ArgumentTypeError(f"{name} is no commit of this repository")
    return result.stdout.strip()


def record_release(program: Program, release: Release, commit: str) -> None:
    (release.folder / "commit").write_text(f"{commit}\n")
    record_command_line(program, release)
    records = [record_packs, record_cluster, record_serve, record_logs]
    if program.run("--version").split()[1].startswith(f"{false_links.RELEASE}."):
        records.append(record_false_links)
    for record in records:
        with TemporaryDirectory() as folder:
            record(program, release, Path(folder))


def main() -> int:
    parser = argparse.ArgumentParser("tests/released/add", description=__doc__)
    parser.add_argument("program", type=Path, help="a built bailiwick")
    parser.add_argument("release", help="a name such as 0.6, or a new folder with such a name")
    parser.add_argument(
        "--commit", type=find_commit, default="HEAD", help="the released commit. Default: HEAD"
    )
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
    program = Program(arguments.program.resolve(), PATIENT_NODES)
    # A failure leaves no half of a release.
    with TemporaryDirectory() as draft:
        try:
            record_release(program, Release(Path(draft)), arguments.commit)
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
