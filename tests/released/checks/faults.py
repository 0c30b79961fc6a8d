"""Turns errors and differing values into faults."""

import json
from collections.abc import Iterator
from http.client import HTTPException
from subprocess import SubprocessError
from typing import Any

from support.program import ProgramError

Faults = Iterator[str]
# Beside failed calls, the errors that an answer of an unknown shape raises.
FAULT_ERRORS = (
    SubprocessError,
    HTTPException,
    OSError,
    AttributeError,
    LookupError,
    TypeError,
    ValueError,
)
# These fields are made anew for each answer.
TRANSIENT_FIELDS = ("receipt", "revision")


def label_faults(label: str, faults: Faults) -> Faults:
    """Names the faults of a check. An error is its last fault, so the other checks still run."""
    try:
        for fault in faults:
            yield f"{label}: {fault}"
    except ProgramError as error:
        yield f"{label}: {error}"
    except FAULT_ERRORS as error:
        yield f"{label}: {type(error).__name__}: {error}"


def format_value(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False)[:100]


def compare_values(place: str, old: Any, new: Any) -> Faults:
    """Old fields have their old values. New fields are fine, and an empty field may be left out."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key in TRANSIENT_FIELDS:
                continue
            if key in new:
                yield from compare_values(f"{place}.{key}", value, new[key])
            elif value not in (None, [], {}):
                yield f"{place}.{key} is missing"
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, value in enumerate(old):
            yield from compare_values(f"{place}[{index}]", value, new[index])
    elif old != new or isinstance(old, bool) != isinstance(new, bool):
        yield f"{place} was {format_value(old)}, and is {format_value(new)}"
