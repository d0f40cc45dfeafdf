"""Turns JSON Schemas, OpenAPI, peers.proto and the Makefile into lines."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any


def alternatives(schema: Any, document: Any) -> Iterator[Any]:
    """The schema, and those that it refers to or combines."""
    if not isinstance(schema, dict):
        return
    yield schema
    if schema.get("$ref", "").startswith("#"):
        target = document
        for key in schema["$ref"].split("/")[1:]:
            target = target[key]
        yield from alternatives(target, document)
    for keyword in ("oneOf", "anyOf", "allOf"):
        for part in schema.get(keyword, []):
            yield from alternatives(part, document)


def schema_lines(name: str, schema: Any, document: Any, is_input: bool, parents: tuple[Any, ...] = ()) -> Iterator[str]:
    """Input may accept more types and require less. Output must keep its types and its required fields."""
    if any(schema is parent for parent in parents):
        return
    types: set[str] = set()
    for part in alternatives(schema, document):
        kind = part.get("type", [])
        types.update([kind] if isinstance(kind, str) else kind)
        if part.get("$ref", "").startswith("urn:"):
            types.add(part["$ref"])
        for value in [part["const"]] if "const" in part else part.get("enum", []):
            yield f"{name} = {json.dumps(value)}"
        for key in part.get("required", []):
            yield f"{name} {'requires' if is_input else 'always has'} {key}"
        children = {f".{key}": child for key, child in part.get("properties", {}).items()}
        children |= {"[]": part.get("items"), ".NAME": part.get("additionalProperties")}
        for suffix, child in children.items():
            if isinstance(child, dict):
                yield from schema_lines(name + suffix, child, document, is_input, (*parents, schema))
    if is_input:
        yield from [name, *(f"{name}: {kind}" for kind in types)]
    else:
        yield f"{name}: {' or '.join(sorted(types)) or 'any'}"


def openapi(document: Any) -> set[str]:
    # Generated clients use the names of schemas and operations.
    lines = {f"schema {name}" for name in document["components"]["schemas"]}
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            lines.update(operation_lines(f"{method.upper()} {path}", operation, document))
    return lines


def operation_lines(name: str, operation: Any, document: Any) -> Iterator[str]:
    yield from [name, f"{name} is named {operation['operationId']}"]
    for given in operation.get("parameters", []):
        *_, parameter = alternatives(given, document)
        place = f"{parameter['in']} {parameter['name']}"
        yield from set(schema_lines(f"{name} {place}", parameter["schema"], document, True)) - {f"{name} {place}: null"}
        if parameter.get("required"):
            yield f"{name} requires {place}"
    body = operation.get("requestBody", {})
    if body.get("required"):
        yield f"{name} requires body"
    for media_type, content in body.get("content", {}).items():
        yield f"{name} takes {media_type}"
        yield from schema_lines(f"{name} body", content.get("schema"), document, True)
    for status, given in operation["responses"].items():
        *_, response = alternatives(given, document)
        for media_type, content in response.get("content", {"empty": {}}).items():
            yield f"{name} {status} is {media_type}"
            # All routes share the bodies of errors.
            place = f"{name} {status}" if status < "400" else f"error {status}"
            yield from schema_lines(place, content.get("schema"), document, False)


def mcp_tools(tools: Any, source: Path) -> set[str]:
    """`tools/list` describes only the envelope of a result. The files in schemas/ describe its data."""
    lines: set[str] = set()
    for file in [*source.glob("schemas/tools/*.result.json"), *source.glob("schemas/shared/*.json")]:
        schema = json.loads(file.read_text())
        lines.update(schema_lines(file.stem, schema, schema, False))
    for tool in tools:
        for part, schema in [("arguments", tool["inputSchema"]), ("envelope", tool["outputSchema"])]:
            lines.update(schema_lines(f"{tool['name']} {part}", schema, schema, part == "arguments"))
    return lines


def chart(source: Path) -> set[str]:
    """The schema lists all values, since it refuses unknown ones."""
    schema = json.loads((source / "deploy/helm/quorate/values.schema.json").read_text())
    return set(schema_lines("values", schema, schema, True))


def peers(source: Path) -> set[str]:
    """Each statement, after the blocks that contain it."""
    text = re.sub(r"//.*", "", (source / "proto/peers/peers.proto").read_text())
    lines: set[str] = set()
    blocks: list[str] = []
    for statement, end in re.findall(r"([^{};]*)([{};])", text):
        if end != "}":
            blocks.append(" ".join(statement.split()))
            lines.add(": ".join(blocks))
        if end != "{":
            blocks.pop()
    return lines


def make_targets(source: Path) -> set[str]:
    text = "".join(file.read_text() for file in [source / "Makefile", *source.glob("scripts/*.mk")])
    return set(re.findall(r"^([a-z0-9-]+):", text, re.MULTILINE))
