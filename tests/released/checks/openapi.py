"""Each released route, status, parameter, field and value still exists.

No request needs more than it did.
"""

from dataclasses import dataclass, field
from typing import Any

from checks.faults import Faults, label_faults

Json = dict[str, Any]
INNER_SCHEMAS = {"items": "[]", "additionalProperties": ".*", "contentSchema": " line"}


def resolve_reference(document: Json, value: Json) -> Json:
    """Follows `$ref`. The contents beside a reference add to those of its target."""
    if "$ref" not in value:
        return value
    target = document
    for name in value["$ref"].split("/")[1:]:
        target = target[name]
    target = resolve_reference(document, target)
    if "content" in value:
        return target | {"content": target["content"] | value["content"]}
    return target


def list_alternatives(document: Json, schema: Json) -> list[Json]:
    """Returns the schemas that a value may have, without that of null."""
    schema = resolve_reference(document, schema)
    if "anyOf" not in schema:
        return [] if schema.get("type") == "null" else [schema]
    return [found for inner in schema["anyOf"] for found in list_alternatives(document, inner)]


def list_types(schema: Json) -> set[str]:
    types = schema.get("type", [])
    return ({types} if isinstance(types, str) else set(types)) - {"null"}


def has_types_of(new: Json, old: Json) -> bool:
    types = list_types(new)
    if "number" in types:
        types.add("integer")
    return not types or list_types(old) <= types


@dataclass
class BodyComparison:
    """The comparison of one request or answer. It visits a recursive schema once."""

    old_document: Json
    new_document: Json
    is_request: bool
    visited: set[tuple[int, int]] = field(default_factory=set)

    def compare_bodies(self, old: Json, new: Json) -> Faults:
        old = resolve_reference(self.old_document, old)
        new = resolve_reference(self.new_document, new)
        if new.get("required") and not old:
            yield "a body became required"
        for kind, content in old.get("content", {}).items():
            if kind in new.get("content", {}):
                schema = new["content"][kind].get("schema", {})
                yield from self.compare_schemas("body", content.get("schema", {}), schema)
            else:
                yield f"{kind} is missing"

    def compare_schemas(self, place: str, old: Json, new: Json) -> Faults:
        candidates = list_alternatives(self.new_document, new)
        for before in list_alternatives(self.old_document, old):
            after = next((it for it in candidates if has_types_of(it, before)), None)
            if after is None:
                yield f"{place} is no longer of the type {' or '.join(sorted(list_types(before)))}"
            elif not after or (id(before), id(after)) not in self.visited:
                self.visited.add((id(before), id(after)))
                yield from self.compare_alternatives(place, before, after)

    def compare_alternatives(self, place: str, old: Json, new: Json) -> Faults:
        for name in new.get("required", []):
            if self.is_request and name not in old.get("required", []):
                yield f"{place}.{name} became required"
        for value in old.get("enum", []):
            if "enum" in new and value not in new["enum"]:
                yield f"{place} lacks the value `{value}`"
        for name, schema in old.get("properties", {}).items():
            if name in new.get("properties", {}):
                yield from self.compare_schemas(f"{place}.{name}", schema, new["properties"][name])
            else:
                yield f"{place}.{name} is missing"
        for key, suffix in INNER_SCHEMAS.items():
            if not isinstance(old.get(key), dict):
                continue
            if isinstance(new.get(key), dict):
                yield from self.compare_schemas(place + suffix, old[key], new[key])
            else:
                yield f"{place}{suffix} is missing"


def index_parameters(operation: Json) -> dict[str, Json]:
    parameters = {}
    for parameter in operation.get("parameters", []):
        name = parameter["name"].lower() if parameter["in"] == "header" else parameter["name"]
        parameters[f"the {parameter['in']} parameter {name}"] = parameter
    return parameters


def compare_parameters(old: Json, new: Json) -> Faults:
    before = index_parameters(old)
    after = index_parameters(new)
    for name in before:
        if name not in after:
            yield f"{name} is missing"
    for name, parameter in after.items():
        if parameter.get("required") and not before.get(name, {}).get("required"):
            yield f"{name} became required"


def compare_route(old_document: Json, new_document: Json, path: str, method: str) -> Faults:
    old = old_document["paths"][path][method]
    new = new_document["paths"].get(path, {}).get(method)
    if new is None:
        yield "the route is missing"
        return
    yield from compare_parameters(old, new)
    request = BodyComparison(old_document, new_document, is_request=True)
    faults = request.compare_bodies(old.get("requestBody", {}), new.get("requestBody", {}))
    yield from label_faults("request", faults)
    for status, body in old["responses"].items():
        if status in new["responses"]:
            answer = BodyComparison(old_document, new_document, is_request=False)
            faults = answer.compare_bodies(body, new["responses"][status])
            yield from label_faults(f"answer {status}", faults)
        else:
            yield f"the status {status} is missing"


def compare_documents(old: Json, new: Json) -> Faults:
    for path, operations in old["paths"].items():
        for method, operation in operations.items():
            if isinstance(operation, dict) and "responses" in operation:
                faults = compare_route(old, new, path, method)
                yield from label_faults(f"{method.upper()} {path}", faults)
