"""The released packs are still read, and decide no case more laxly."""

import csv
from pathlib import Path

from checks.faults import Faults
from support.program import Program
from support.release import Release

VARIANTS_LAXEST_FIRST = (
    "profile_full",
    "profile_std",
    "explicit_only",
    "following",
    "session_only",
    "contextual",
    "popular_k",
    "editorial",
    "silent",
)


def parse_variants(table: str) -> dict[str, str]:
    return {row["case_id"]: row["variant"] for row in csv.DictReader(table.splitlines())}


def check_packs(program: Program, release: Release, folder: Path) -> Faults:
    release.extract_archive("packs", folder)
    (folder / "cases.csv").write_bytes(release.read_file("cases.csv"))
    program.run("policy", "check", "packs", cwd=folder)
    table = program.run("policy", "decide", "--packs", "packs", "--cases", "cases.csv", cwd=folder)
    variants = parse_variants(table)
    for case, old in parse_variants(release.read_file("decisions.csv").decode()).items():
        new = variants.get(case)
        if new is None:
            yield f"case {case} has no answer"
        elif new not in VARIANTS_LAXEST_FIRST:
            yield f"case {case} has the unknown variant `{new}`"
        elif VARIANTS_LAXEST_FIRST.index(new) < VARIANTS_LAXEST_FIRST.index(old):
            yield f"case {case} was {old}, and is the laxer {new}"
