"""Generates docs/reference/http-api.md from the same descriptions as the OpenAPI document."""

from __future__ import annotations

from collections.abc import Iterator

from tests.docs.http_errors import ERRORS
from tests.docs.markdown import anchor, code_list, page, table
from tests.docs.openapi import (
    TEXT,
    Json,
    allowed_values,
    errors_by_status,
    required_scope,
    served_operations,
)

INTRODUCTION = """
Every node serves this API on its HTTP address, and any node accepts requests for any key, room or topic.
The same API is described in an [OpenAPI 3.1 file](openapi.yaml). For examples, read the guides to
[keys](../applications/keys.md), [rooms](../applications/rooms.md), [topics](../applications/topics.md) and
[pipelines](../applications/pipelines.md).

If a node was started with `--token-file`, send a token in the header `Authorization: Bearer TOKEN`. The table
shows the scope that each operation requires. The `write` scope includes `read`, and the `admin` scope includes
both. [Secure a cluster](../operations/security.md) explains how to create tokens.

Every `GET` operation also supports `HEAD`. A node rejects unknown query parameters with the status 400.
"""
ERROR_NOTES = """
## Error codes

The body of an error response is an [Error](#error) object. Programs should check its `error` field, because
the codes are stable. A newer release can add codes. The section for each operation lists its specific errors.
Any operation can also fail for a general reason, such as a missing token or an overloaded node.
"""


def render() -> str:
    operations = served_operations()
    overview = [
        (
            f"[`{name}`](#{anchor(name)})",
            f"`{scope}`" if (scope := required_scope(name, route)) else "No token required",
            TEXT["operations"][name]["summary"],
        )
        for name, route in operations.items()
    ]
    errors = [(f"`{code}`", str(status), text) for code, (status, text) in ERRORS.items()]
    return page(
        "HTTP API reference",
        INTRODUCTION,
        table(("Operation", "Scope", "Purpose"), overview),
        *(block for name in operations for block in _operation(name)),
        "## Response headers",
        table(("Header", "Description"), [(f"`{k}`", text) for k, text in TEXT["headers"].items()]),
        "## JSON objects",
        *(block for name, fields in TEXT["schemas"].items() for block in _object(name, fields)),
        ERROR_NOTES,
        table(("Code", "Status", "Meaning"), errors),
    )


def _operation(name: str) -> Iterator[str]:
    operation = TEXT["operations"][name]
    yield f"## {name}"
    yield f"{operation['summary']} {operation.get('text', '')}".strip()
    yield table(
        ("Parameter", "Location", "Description"), map(_parameter, operation.get("parameters", ()))
    )
    if "body" in operation:
        yield _payload(operation["body"])
    rows = [(str(status), _payload(each)) for status, each in operation["responses"].items()]
    rows += [
        (str(status), f"[Error codes](#error-codes): {code_list(codes)}.")
        for status, codes in errors_by_status(operation).items()
    ]
    yield table(("Status", "Response"), rows)


def _parameter(key: str) -> tuple[str, str, str]:
    parameter = TEXT["parameters"][key]
    name, text = parameter.get("name", key), parameter["text"]
    if isinstance(parameter.get("values"), str):
        text += f" Values: {code_list(allowed_values(parameter))}."
    if parameter.get("required"):
        text += " This parameter is required."
    if parameter.get("values") == ["1"]:
        name += "=1"
    return f"`{name.upper() if parameter['in'] == 'path' else name}`", parameter["in"], text


def _payload(payload: Json) -> str:
    text = payload["text"]
    if "schema" in payload:
        text += f" See {_type(payload['schema'])}."
    if "headers" in payload:
        text += f" Headers: {code_list(payload['headers'])}."
    return text


def _object(name: str, fields: dict[str, list[str]]) -> Iterator[str]:
    yield f"### {name}"
    rows = [(f"`{key}`", _type(type_name), text) for key, (type_name, text) in fields.items()]
    yield table(("Field", "Type", "Description"), rows)


def _type(name: str) -> str:
    if name.endswith("?"):
        return f"{_type(name[:-1])}, optional"
    if name.startswith("["):
        return "array" if name == "[any]" else f"array of {_type(name[1:-1])}"
    return f"[{name}](#{anchor(name)})" if name in TEXT["schemas"] else name.replace("|", " or ")
