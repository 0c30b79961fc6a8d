"""Records the formats that need no cluster: commands, flags, settings and packs."""

import csv
import io
import shutil
from pathlib import Path

from support.program import Program
from support.release import Release
from support.usage import read_help, read_settings


def collect_flags(program: Program, command: str) -> dict[str, list[str]]:
    """Returns the flags of a command and of all commands below it."""
    usage = read_help(program.path, command)
    flags = {command: usage.flags}
    for name in usage.subcommands:
        flags |= collect_flags(program, f"{command} {name}".strip())
    return flags


def record_command_line(program: Program, release: Release) -> None:
    release.write_json("help.json", collect_flags(program, ""))
    settings = {role: read_settings(program.path, role) for role in ("node", "router")}
    release.write_json("settings.json", settings)


def read_cases(policies: Path) -> str:
    """Returns the repository's cases without their answers, which follow the questions' columns."""
    with (policies / "cases.csv").open(newline="") as file:
        rows = list(csv.reader(file))
    end = rows[0].index("expected_variant")
    table = io.StringIO()
    csv.writer(table, lineterminator="\n").writerows(row[:end] for row in rows)
    return table.getvalue()


def record_packs(program: Program, release: Release, folder: Path) -> None:
    policies = release.extract_source("deploy/policies", folder)
    shutil.copytree(policies, folder / "packs", ignore=shutil.ignore_patterns("*.csv"))
    cases = read_cases(policies)
    (folder / "cases.csv").write_text(cases)
    table = program.run("policy", "decide", "--packs", "packs", "--cases", "cases.csv", cwd=folder)
    release.write_archive("packs", folder, "packs")
    release.write_file("cases.csv", cases.encode())
    release.write_file("decisions.csv", table.encode())
