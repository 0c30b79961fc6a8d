"""Reads the fields of .proto files and of encoded messages, as far as finding commands needs it."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

VARINT = 0
LENGTH_DELIMITED = 2
FIXED_BYTES = {1: 8, 5: 4}
MESSAGE = re.compile(r"^message (\w+) \{(\}|.*?^\})", re.MULTILINE | re.DOTALL)
ONEOF = re.compile(r"oneof \w+ \{.*?\}", re.DOTALL)
FIELD = re.compile(r"([\w.]+>?) (\w+) = (\d+)")


@dataclass(frozen=True)
class ProtoField:
    message: str
    name: str
    type_name: str
    is_in_oneof: bool

    def __str__(self) -> str:
        return f"{self.message}.{self.name}"


# The fields of each message, by their numbers.
ProtoSchema = dict[str, dict[int, ProtoField]]


def read_schema(folder: Path) -> ProtoSchema:
    text = "\n".join(file.read_text() for file in sorted(folder.glob("*.proto")))
    schema: ProtoSchema = {}
    for message, body in MESSAGE.findall(re.sub(r"//.*", "", text)):
        alternatives = FIELD.findall("".join(ONEOF.findall(body)))
        schema[message] = {}
        for declaration in FIELD.findall(body):
            type_name, name, number = declaration
            field = ProtoField(message, name, type_name, declaration in alternatives)
            schema[message][int(number)] = field
    return schema


def split_varint(encoded: bytes) -> tuple[int, bytes]:
    """Returns the number at the start, and the bytes after it."""
    length = next(index for index, byte in enumerate(encoded, 1) if byte < 0x80)
    number = sum((byte & 0x7F) << (7 * index) for index, byte in enumerate(encoded[:length]))
    return number, encoded[length:]


def split_fields(encoded: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the number and the bytes of each field."""
    while encoded:
        tag, encoded = split_varint(encoded)
        wire_type = tag & 7
        if wire_type == VARINT:
            length = len(encoded) - len(split_varint(encoded)[1])
        elif wire_type == LENGTH_DELIMITED:
            length, encoded = split_varint(encoded)
        else:
            length = FIXED_BYTES[wire_type]
        yield tag >> 3, encoded[:length]
        encoded = encoded[length:]


def read_fields(encoded: bytes, *names: str) -> dict[str, bytes]:
    """Returns the fields of a message by `names`, which are those of the numbers 1, 2 and so on."""
    values = dict(split_fields(encoded))
    return {name: values.get(number, b"") for number, name in enumerate(names, 1)}


def read_number(value: bytes) -> int:
    """Decodes a varint. Protobuf leaves out a field that is 0."""
    return split_varint(value)[0] if value else 0
