"""Lists the kinds of command in a release's .proto files, and finds them in logs.

A kind is an alternative of a `oneof` at any depth of a command, such as `PersonBody.consent`.
"""

from collections.abc import Iterator

from recording.logs.cipher import DomainCipher
from recording.logs.entries import GroupLogs
from recording.logs.protobuf import ProtoField, ProtoSchema, split_fields

PROTO_DIR = "proto/proto/bailiwick/store/v1"
# By the first word of a group's name.
COMMAND_MESSAGES = {
    "users": "UsersCommand",
    "catalog": "CatalogCommand",
    "control": "ControlCommand",
}
# The fields whose bytes are a message.
EMBEDDED_MESSAGES = {
    "AggregateEvents.body": "AggregateBody",
    "DomainStatement.body": "StatementBody",
    "PersonChange.body": "PersonBody",
    "SharedCommands.parts": "UsersCommand",
}
# For those that are encrypted, the field beside them that has the key.
KEY_FIELDS = {"AggregateEvents.body": "salt", "PersonChange.body": "key"}
# This message has no `oneof`, but each of its fields is applied by rules of its own.
MESSAGE_OF_KINDS = "AggregateBody"

# The kinds that a new cluster can't be made to propose, by the reason.
UNREACHABLE_KINDS = {
    "only below log version 4": [
        "ControlCommand.put_pack",
        "ControlCommand.register_node",
        "ControlCommand.put_domain",
    ],
    "only below log version 5": [
        "ControlCommand.start_learning",
        "ControlCommand.note_learning",
        "ControlCommand.activate_model",
        "ControlCommand.roll_back_model",
        "ControlCommand.spend_privacy",
        "ControlCommand.note_checkpoint",
    ],
    "only below log version 8": ["CatalogCommand.hide_item"],
    "only below log version 12": ["StatementBody.settle"],
    "only below log version 13": ["UsersCommand.census"],
    "only below log version 14": ["UsersCommand.erased"],
    "only for an erasure from before log version 14": ["OutboxRecord.erasure"],
    "only for a record from before log version 15": ["PersonBody.resident_home"],
    "no command has it: replicas store it when they apply another": [
        "OutboxRecord.guests",
        "OutboxRecord.word",
    ],
}
# A cluster proposes this once, when it is founded. A backup's first snapshot may come later.
FOUNDING_KIND = "ControlCommand.set_cluster_version"


def is_kind(field: ProtoField) -> bool:
    return field.is_in_oneof or field.message == MESSAGE_OF_KINDS


def find_content_type(field: ProtoField) -> str:
    return EMBEDDED_MESSAGES.get(str(field), field.type_name)


def list_kinds(schema: ProtoSchema) -> set[str]:
    kinds = set()
    visited = set()
    pending = list(COMMAND_MESSAGES.values())
    while pending:
        message = pending.pop()
        if message in schema and message not in visited:
            visited.add(message)
            fields = schema[message].values()
            kinds |= {str(field) for field in fields if is_kind(field)}
            pending += map(find_content_type, fields)
    return kinds


def list_reachable_kinds(schema: ProtoSchema) -> set[str]:
    return list_kinds(schema).difference(*UNREACHABLE_KINDS.values())


def decode_kinds(
    schema: ProtoSchema, cipher: DomainCipher, message: str, encoded: bytes
) -> Iterator[str]:
    # The proof at the end of a command has a number that the command's message only reserves.
    fields = schema[message]
    values = [(fields[number], it) for number, it in split_fields(encoded) if number in fields]
    values_by_name = {field.name: value for field, value in values}
    for field, value in values:
        if is_kind(field):
            yield str(field)
        if key_field := KEY_FIELDS.get(str(field)):
            value = cipher.decrypt_body(values_by_name[key_field], value)
        if (content_type := find_content_type(field)) in schema:
            yield from decode_kinds(schema, cipher, content_type, value)


def find_kinds(schema: ProtoSchema, cipher: DomainCipher, logs: GroupLogs) -> Iterator[str]:
    """Yields a kind each time that the logs have it."""
    for group, log in logs.items():
        message = COMMAND_MESSAGES[group.partition("-")[0]]
        for command in log.values():
            yield from decode_kinds(schema, cipher, message, command)
