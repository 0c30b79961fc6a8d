"""The folder of one release, whose files are compressed with zstd."""

import json
import re
import subprocess
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Any

RELEASES_DIR = Path(__file__).resolve().parent.parent
REPOSITORY_DIR = RELEASES_DIR.parent.parent
NAME_PATTERN = re.compile(r"\d+(\.\d+)+")
# The parts that early releases lack. In any later release, a missing part is a fault.
FIRST_RELEASE_WITH = {
    "made": "0.2",
    "settings": "0.2",
    "law": "0.2",
    "backup": "0.3",
    "rows": "0.3",
    "keys": "0.3",
    "requests": "0.4",
    "shop": "0.5",
    "slices": "0.5",
    "serve": "0.5",
    "log replay": "0.7",
    "log replay of a backup": "0.7",
}
FIRST_RELEASE_DAY = date(2026, 12, 17)


def parse_version(name: str) -> list[int]:
    return [int(number) for number in name.split(".")]


@dataclass(frozen=True)
class Release:
    folder: Path

    @property
    def name(self) -> str:
        return self.folder.name

    def has_part(self, part: str) -> bool:
        return parse_version(self.name) >= parse_version(FIRST_RELEASE_WITH[part])

    def read_day(self) -> date:
        """Returns the day on which the release's state was made."""
        if not self.has_part("made"):
            return FIRST_RELEASE_DAY
        return date.fromisoformat(self.read_json("expected.json")["made"])

    def read_file(self, name: str) -> bytes:
        return subprocess.check_output(["zstd", "-dcq", self.folder / f"{name}.zst"])

    def read_json(self, name: str) -> Any:
        return json.loads(self.read_file(name))

    def extract_archive(self, name: str, target: Path) -> None:
        archive = self.folder / f"{name}.tar.zst"
        subprocess.run(
            ["tar", "--zstd", "--no-same-owner", "-xf", archive, "-C", target], check=True
        )

    def extract_source(self, path: str, target: Path) -> Path:
        """Copies a folder of the released commit into `target`, and returns the copy."""
        commit = (self.folder / "commit").read_text().strip()
        archive = subprocess.check_output(["git", "archive", commit, path], cwd=REPOSITORY_DIR)
        subprocess.run(["tar", "--no-same-owner", "-x", "-C", target], input=archive, check=True)
        return target / path

    def write_file(self, name: str, content: bytes) -> None:
        # The replicas in an archive are far apart, and `--long` still finds what they share.
        packed = subprocess.check_output(["zstd", "-19q", "--long"], input=content)
        (self.folder / f"{name}.zst").write_bytes(packed)

    def write_json(self, name: str, value: Any) -> None:
        self.write_file(name, json.dumps(value, indent=1, ensure_ascii=False).encode())

    def write_archive(self, name: str, source: Path, *entries: str) -> None:
        options = ["--sort=name", "--owner=0", "--group=0", "--sparse", "-C", str(source)]
        self.write_file(f"{name}.tar", subprocess.check_output(["tar", *options, "-c", *entries]))


def list_releases() -> list[Release]:
    """Returns the releases of the repository, the oldest first."""
    names = [path.name for path in RELEASES_DIR.iterdir() if NAME_PATTERN.fullmatch(path.name)]
    return [Release(RELEASES_DIR / name) for name in sorted(names, key=parse_version)]
