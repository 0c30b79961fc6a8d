"""Reads the commands, flags and settings that a program prints. A mention in prose is none."""

import re
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from support.program import Program, ProgramError


@dataclass(frozen=True)
class CommandHelp:
    flags: list[str]
    subcommands: list[str]


@cache
def read_help(program: Path, command: str) -> CommandHelp:
    text = Program(program).run(*command.split(), "--help")
    # A command that takes a value would take the name of a lost subcommand as that value.
    if not re.search(rf"^Usage: \S+ {re.escape(command)}(?![\w-])", text, re.MULTILINE) and command:
        raise ProgramError(f"`{command} --help` describes another command")
    flags = re.findall(r"^(?:  -\w, | {6})(--[\w-]+)", text, re.MULTILINE)
    for aliases in re.findall(r"\[alias(?:es)?: ([^]]+)]", text):
        flags += re.findall(r"--[\w-]+", aliases)
    listing = text.partition("\nCommands:\n")[2].partition("\n\n")[0]
    names = re.findall(r"^  ([\w-]+)", listing, re.MULTILINE)
    return CommandHelp(sorted(flags), [name for name in names if name != "help"])


@cache
def read_settings(program: Path, role: str) -> list[str]:
    """Returns the keys and the names of tables in the example configuration of a role."""
    text = Program(program).run("config", role)
    names = set(re.findall(r"^(?:# )?(\w+) = ", text, re.MULTILINE))
    for table in re.findall(r"^(?:# )?\[+([\w.]+)\]+$", text, re.MULTILINE):
        names.update(table.split("."))
    return sorted(names)
