"""Generates status.md and its schema from the exit statuses, the reason codes and the JSON types."""

from __future__ import annotations

import json
import re
import tomllib
from collections.abc import Iterable
from inspect import cleandoc
from pathlib import Path

import msgspec
from msgspec import inspect as types

from masterless.cli import errors
from masterless.cli.text.codes import Kind, explanations
from masterless.cli.text.status_report import Status
from tests.docs.markdown import page, table
from tui.help.code_index import SCHEMA_DEFINITION

TEXT = tomllib.loads(Path(__file__).with_name("status_text.toml").read_text("utf-8"))
JSON_TYPES = {
    types.StrType: "string", types.LiteralType: "string", types.IntType: "integer",
    types.FloatType: "number", types.BoolType: "boolean", types.NoneType: "null",
    types.ListType: "array", types.VarTupleType: "array", types.DictType: "object",
}  # fmt: skip
OBJECT_NAMES = {
    "nodes": "node", "incidents": "incident", "ring": "ring", "reasons": "finding",
    "notices": "finding", "rule": "master", "processes": "process", "applications": "application",
    "stages": "stage", "milestones": "milestone", "skipped_checks": "skipped check", "groups": "group",
    "rings": "named ring", "traffic": "link", "named_processes": "named process",
    "recoveries": "recovery", "measured_stages": "measured stage", "restarts": "restart",
    "unverified": "skipped check", "without": "prediction", "failures": "failure", "addresses": "address",
}  # fmt: skip
"""The name of the table in status_text.toml, for each JSON field that contains nested objects."""

INTRODUCTION = """
Scripts can rely on the exit statuses, the reason codes, the subcodes and the fields of
`./demo.sh status --json`. These values stay the same between releases, although a release can add new ones.
Don't parse messages or tables, because their wording and layout can change. Use `--json` instead, which `ring` and `members` also accept. For repairs, read
[Troubleshooting](../operations/troubleshooting.md).

## Exit statuses
"""
EXIT_NOTES = """
`node` has [its own exit statuses](../operations/deploy.md#exit-statuses-of-a-node).

`talk --check` [uses 2 and 3 differently](cli.md#talk): 2 for a step that failed, and 3 for an error in the deck.

An injected fault makes `status` exit with 1 only if the fault causes a problem.

Closing a pipe doesn't change the exit status, so `status` reports the same result when you pipe it to `head -1`.
When its output is closed, `status --watch` exits with the status of its latest poll. Any other command that runs until it is interrupted then exits with 0.

## Reason codes

A *finding* is one conclusion about the health of a cluster. Each finding has a reason code, which is the
`word` field in JSON and `Finding.code` in Python. masterless clusters and external systems use the same codes.
A *subcode* distinguishes the findings that share a code. It is the `subcode` field in JSON and `Finding.subcode` in Python.

| Command | Output |
|---|---|
| `./demo.sh help member-away` | The code's meaning, severity, effect on the exit status and subcodes |
| `./demo.sh help member-away/paused` | The explanation of one subcode. You can omit the code. |
| `./demo.sh help codes` | All codes and subcodes, which `FindingName` in the [JSON Schema](status.schema.json) also lists |
| `./demo.sh help codes redis` | The findings for one external system |

### Alarms

An alarm is a finding that requires action. Alarms appear in `reasons` and make `status` exit with 1.
The verdict always shows the first alarm, or a finding that describes the same problem more precisely.
A few subcodes of these codes are only notices.
"""
UNREACHABLE = """
### Connection failures

If no node responds, `status` exits with 3. In the JSON output, `nodes` is empty, `fine` is false, and
`reasons` contains one finding with one of the following codes. For `route-failed`, see [When the route fails](../addons/routes.md#when-the-route-fails).
"""
NOTICES = """
### Notices

A notice is an informational finding. Notices appear in `notices`, and `./demo.sh help codes` lists them.
A notice doesn't make `status` fail on its own, but the condition that it describes can. Missing evidence, which `check-skipped` reports,
makes `status` exit with 4, or with 1 if you use `--strict`. A recovery that outlasts the time limit of `--wait` makes it exit with 1.
"""
FIELDS = """
## JSON fields

The `status --json` command prints one status object. Times are in microseconds since the Unix epoch.
If a node isn't reporting, the fields that only the node itself can supply are null.
The [JSON Schema](status.schema.json) describes the fields of the nested objects, under the names in the Type column.
"""
FINDING_NAMES = (
    "The name of a finding, as `word` or `word/subcode`. The examples are all names of this release, "
    "and the command `help NAME` explains each. A final * stands for any suffix."
)


def render() -> str:
    statuses = (
        errors.EXIT_OK,
        errors.EXIT_FAILURE,
        errors.EXIT_USAGE,
        errors.EXIT_UNREACHABLE,
        errors.EXIT_UNVERIFIED,
        errors.EXIT_SIBLINGS,
        errors.INTERRUPTED,
    )
    return page(
        "Exit statuses, reason codes and JSON fields",
        INTRODUCTION,
        _meanings("Exit status", _descriptions(TEXT["exit"], map(str, statuses))),
        EXIT_NOTES,
        _meanings("Code", _code_meanings("alarm")),
        UNREACHABLE,
        _meanings("Code", _code_meanings("connection failure")),
        NOTICES,
        FIELDS,
        _top_level_fields(),
    )


def render_schema() -> str:
    """Return the JSON Schema of the status object, with a description of every field."""
    schema = msgspec.json.schema(Status)
    for definition in schema["$defs"].values():
        if "description" in definition:  # Python keeps a docstring's indentation before 3.13.
            definition["description"] = cleandoc(definition["description"]).strip()
    for name, struct in _objects().items():
        definition = schema["$defs"][struct.cls.__name__]
        for key, text in _field_descriptions(name, struct).items():
            definition["properties"][key]["description"] = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", text)
    notices = sorted(_code_meanings("notice").items())
    schema["$defs"]["NoticeCode"] = {
        "oneOf": [{"const": code, "description": text} for code, text in notices]
    }
    schema["$defs"][SCHEMA_DEFINITION] = {
        "description": FINDING_NAMES,
        "type": "string",
        "examples": sorted({each.name for each in explanations()}),
    }
    return json.dumps(schema, indent=2) + "\n"


def _code_meanings(kind: Kind) -> dict[str, str]:
    codes = (each for each in explanations() if not each.subcode)
    return {each.code: each.meaning for each in codes if each.kind == kind}


def _descriptions(descriptions: dict[str, str], names: Iterable[str]) -> dict[str, str]:
    """Return the descriptions in the order of `names`. Fail if one is missing or unused."""
    names = list(names)
    if mismatch := set(names) ^ set(descriptions):
        raise LookupError(f"status_text.toml doesn't match the source for {sorted(mismatch)}")
    return {name: descriptions[name] for name in names}


def _meanings(heading: str, descriptions: dict[str, str]) -> str:
    return table((heading, "Meaning"), [(f"`{code}`", text) for code, text in descriptions.items()])


def _objects() -> dict[str, types.StructType]:
    """Return the struct types of the `status` JSON output, keyed by name. Each type precedes the
    types that are nested in it.
    """
    objects: dict[str, types.StructType] = {}

    def visit(name: str, struct: types.StructType) -> None:
        objects[name] = struct
        for field in struct.fields:
            inner = getattr(field.type, "item_type", None) or _variants(field.type)[0]
            if isinstance(inner, types.StructType) and not inner.array_like:
                is_supervised = name == "application"
                visit(
                    "supervised process" if is_supervised else OBJECT_NAMES[field.encode_name],
                    inner,
                )

    visit("status", msgspec.inspect.type_info(Status))
    return objects


def _field_descriptions(name: str, struct: types.StructType) -> dict[str, str]:
    return _descriptions(TEXT["field"][name], (field.encode_name for field in struct.fields))


def _top_level_fields() -> str:
    struct = _objects()["status"]
    fields = {field.encode_name: field.type for field in struct.fields}
    rows = [
        (f"`{key}`", _json_type(fields[key]), text)
        for key, text in _field_descriptions("status", struct).items()
    ]
    return table(("Field", "Type", "Description"), rows)


def _variants(field_type: types.Type) -> tuple[types.Type, ...]:
    return field_type.types if isinstance(field_type, types.UnionType) else (field_type,)


def _json_type(field_type: types.Type) -> str:
    if isinstance(field_type, types.UnionType):
        return " or ".join(map(_json_type, field_type.types))
    if isinstance(field_type, types.StructType):
        return f"`{field_type.cls.__name__}`"
    if isinstance(field_type, types.ListType) and isinstance(
        field_type.item_type, types.StructType
    ):
        return f"array of {_json_type(field_type.item_type)}"
    return JSON_TYPES[type(field_type)]
