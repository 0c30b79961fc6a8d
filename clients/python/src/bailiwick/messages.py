"""The conversion of plain dicts to the generated models."""

from collections.abc import Mapping
from copy import copy
from typing import Any, Protocol, Self, TypeVar

import attrs

Json = Mapping[str, Any]


class Model(Protocol):
    def to_dict(self) -> dict[str, Any]: ...

    @classmethod
    def from_dict(cls, src_dict: Json) -> Self: ...


Message = TypeVar("Message", bound=Model)


def parse_message(kind: type[Message], message: Message | Json) -> Message:
    """Returns the model of a dict, or of a model with dicts in its fields. Other models stay."""
    if not isinstance(message, kind | Mapping):
        raise TypeError(f"expected {kind.__name__} or a dict, not {type(message).__name__}")
    if isinstance(message, kind) and not _find_dicts(message):
        return message
    return kind.from_dict(value_to_json(message))


class _JsonField(dict[str, Any]):
    """A dict in the place of a model. The generated code calls only `to_dict` on it."""

    def to_dict(self) -> dict[str, Any]:
        return dict(self)


def _find_dicts(model: Any) -> dict[str, Json]:
    fields = {own.name: getattr(model, own.name) for own in attrs.fields(type(model)) if own.init}
    return {name: value for name, value in fields.items() if isinstance(value, Mapping)}


def value_to_json(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {name: value_to_json(part) for name, part in value.items()}
    if isinstance(value, list | tuple):
        return [value_to_json(part) for part in value]
    if not attrs.has(type(value)):
        return value
    model = copy(value)
    for name, part in _find_dicts(value).items():
        setattr(model, name, _JsonField(value_to_json(part)))
    return model.to_dict()
