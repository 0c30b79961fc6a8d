"""Each released command, flag and setting still exists."""

from checks.faults import Faults, label_faults
from support.program import Program
from support.release import Release
from support.usage import read_help, read_settings


def check_flags(program: Program, command: str, flags: list[str]) -> Faults:
    present = read_help(program.path, command).flags
    for flag in flags:
        if flag not in present:
            yield f"the flag {flag} is missing"


def check_commands(program: Program, release: Release) -> Faults:
    for command, flags in release.read_json("help.json").items():
        label = f"bailiwick {command}".strip()
        yield from label_faults(f"`{label}`", check_flags(program, command, flags))


def check_settings(program: Program, release: Release) -> Faults:
    for role, keys in release.read_json("settings.json").items():
        for key in keys:
            if key not in read_settings(program.path, role):
                yield f"`{key}` of a {role} is missing"
