"""Generates docs/reference/status.md from the exit statuses, the reason codes and the JSON types."""

from __future__ import annotations

import json
import re
import tomllib
from collections import defaultdict
from collections.abc import Iterable, Iterator
from inspect import cleandoc
from pathlib import Path

import msgspec
from msgspec import inspect as types

from cluster.observe.health.order import RULES
from cluster.observe.polling.diagnoses import SHARED, Effect
from cluster.values.observer.findings import Severity
from masterless.cli import errors
from masterless.cli.text.status_report import UNANSWERED, Status
from tests.docs.markdown import code_list, page, table
from tests.masterless.adapters.tables import TABLES
from tui.help.manual_pages import heading_anchor

TEXT = tomllib.loads(Path(__file__).with_name("status_text.toml").read_text("utf-8"))
SEVERITIES: dict[Effect, Severity] = {"affected": "critical", "at-risk": "warning", "none": "info"}
JSON_TYPES = {
    types.StrType: "string", types.LiteralType: "string", types.IntType: "integer",
    types.FloatType: "number", types.BoolType: "boolean", types.NoneType: "null",
    types.ListType: "array", types.VarTupleType: "array", types.DictType: "object",
    types.StructType: "object",
}  # fmt: skip
OBJECT_NAMES = {
    "nodes": "node", "incidents": "incident", "ring": "ring", "reasons": "finding",
    "notices": "finding", "rule": "master", "processes": "process", "applications": "application",
    "stages": "stage", "milestones": "milestone", "skipped_checks": "skipped check", "groups": "group",
    "rings": "named ring", "traffic": "link", "named_processes": "named process",
    "recoveries": "recovery", "measured_stages": "measured stage", "restarts": "restart",
    "unverified": "skipped check", "without": "prediction", "failures": "failure", "addresses": "address",
}  # fmt: skip
"""Maps each JSON field that contains nested objects to the name that the reference page uses for
their type.
"""

SCHEMA_ONLY = (
    "process", "application", "supervised process", "group", "named ring", "link", "named process",
    "recovery", "measured stage", "restart",
)  # fmt: skip
"""JSON object types with details of external systems. They are documented in the JSON Schema, but
not on the reference page.
"""


INTRODUCTION = """
This page lists the values that scripts can rely on: exit statuses, reason codes and the fields of
`./demo.sh status --json`. These values stay the same between releases, although a release can add new ones.
Don't parse messages or tables, because their wording and layout can change. Use `--json` instead, which `ring` and `members` also accept. For repairs, read
[Troubleshooting](../operations/troubleshooting.md).

## Exit statuses
"""
EXIT_NOTES = """
`node` has [its own exit statuses](../operations/deploy.md#exit-statuses-of-a-node).

`talk --check` [uses 2 and 3 differently](../teaching/talk.md#check-the-claims): 2 for a step that failed, and 3 for an error in the deck.

An injected fault makes `status` exit with 1 only if the fault causes a problem.

Closing a pipe doesn't change the exit status, so `status` reports the same result when you pipe it to `head -1`.
When its output is closed, `status --watch` exits with the status of its latest poll. Any other command that runs until it is interrupted then exits with 0.

## Reason codes

A *finding* is one conclusion about the health of a cluster. Each finding has a reason code, which is the
`word` field in JSON and `Finding.code` in Python. masterless clusters and external systems use the same codes.
A [subcode](subcodes.md) distinguishes the findings that share a code.

### Alarms

An alarm is a finding that requires action. Alarms appear in `reasons` and make `status` exit with 1.
The verdict always shows the first alarm, or a finding that describes the same problem more precisely.
"""
UNREACHABLE = """
### Connection failures

If no node responds, `status` exits with 3. In the JSON output, `nodes` is empty, `fine` is false, and
`reasons` contains one finding with one of the following codes.
"""
SUBCODES = """
A subcode distinguishes the findings that share a [reason code](status.md#reason-codes). It is the `subcode` field in JSON
and `Finding.subcode` in Python. `./demo.sh help SUBCODE` prints its entry, and `./demo.sh help CODE` lists the subcodes of a code.
A release can add new subcodes. The first two sections list the findings of the checks
that apply to any cluster, and the remaining sections list the findings for external systems.
For an external system, a warning is reported as critical while any other alarm is critical, or while the replicas that remain are outdated.

## Alarms

The alarms are listed from the worst to the mildest. A warning is reported as critical while requests fail for any reason.
"""
NOTICES = """
### Notices

A notice is an informational finding. Notices appear in `notices` and don't affect the exit status.
"""
FIELDS = """
## JSON fields

The `status --json` command prints one status object. Times are in microseconds since the Unix epoch.
If a node isn't reporting, the fields that only the node itself can supply are null.
The [JSON Schema](status.schema.json) describes all objects, including those that only external systems report.
"""


def render() -> str:
    statuses = (
        errors.EXIT_OK,
        errors.EXIT_FAILURE,
        errors.EXIT_USAGE,
        errors.EXIT_UNREACHABLE,
        errors.EXIT_UNVERIFIED,
        errors.INTERRUPTED,
    )
    return page(
        "Exit statuses, reason codes and JSON fields",
        INTRODUCTION,
        _codes("Exit status", "exit", map(str, statuses)),
        EXIT_NOTES,
        _meanings(
            "Code", {r.code: r.description for r in RULES if not r.subcode and r.severity != "info"}
        ),
        UNREACHABLE,
        _codes("Code", "unreachable", UNANSWERED),
        NOTICES,
        _meanings("Code", _notices()),
        FIELDS,
        *(
            block
            for name, struct in _objects().items()
            if name not in SCHEMA_ONLY
            for block in _object_section(name, struct)
        ),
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
    schema["$defs"]["NoticeCode"] = {
        "oneOf": [{"const": code, "description": text} for code, text in _notices().items()]
    }
    return json.dumps(schema, indent=2) + "\n"


def render_subcodes() -> str:
    alarms: list[tuple[str, ...]] = []
    notices: list[tuple[str, ...]] = []
    for rule in RULES:
        subcodes = {rule.subcode: rule.description} if rule.subcode else rule.subcodes
        for subcode, meaning in subcodes.items():
            if rule.severity == "info":
                notices.append((f"`{rule.code}`", f"`{subcode}`", meaning))
            else:
                alarms.append((f"`{rule.code}`", f"`{subcode}`", rule.severity, meaning))
    return page(
        "Subcodes",
        SUBCODES,
        table(("Code", "Subcode", "Severity", "Meaning"), alarms),
        "## Notices",
        table(("Code", "Subcode", "Meaning"), _merge_codes(sorted(notices))),
        *_adapter_sections(),
    )


def _adapter_sections() -> Iterator[str]:
    sections = [SHARED]
    for diagnoses in TABLES.values():
        sections += diagnoses.sections
    for section in sections:
        yield f"## {section.title}"
        if section.note:
            yield section.note
        rows = [
            (f"`{row.code}`", code_list(row.subcodes), SEVERITIES[row.effect], row.description)
            for row in section.rows
        ]
        yield table(("Code", "Subcode", "Severity", "Meaning"), _merge_codes(rows))


def _merge_codes(rows: Iterable[tuple[str, ...]]) -> list[tuple[str, ...]]:
    """Merge the rows that differ only in their first cell, which is the reason code."""
    codes: defaultdict[tuple[str, ...], list[str]] = defaultdict(list)
    for code, *cells in rows:
        codes[tuple(cells)].append(code)
    return [(", ".join(names), *cells) for cells, names in codes.items()]


def _notices() -> dict[str, str]:
    rules = [rule for rule in RULES if rule.severity == "info" and not rule.subcode]
    return dict(sorted((rule.code, rule.description) for rule in rules))


def _descriptions(descriptions: dict[str, str], names: Iterable[str]) -> dict[str, str]:
    """Return the descriptions in the order of `names`. Fail if one is missing or unused."""
    names = list(names)
    if mismatch := set(names) ^ set(descriptions):
        raise LookupError(f"status_text.toml doesn't match the source for {sorted(mismatch)}")
    return {name: descriptions[name] for name in names}


def _codes(heading: str, section: str, codes: Iterable[str]) -> str:
    return _meanings(heading, _descriptions(TEXT[section], codes))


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


def _object_section(name: str, struct: types.StructType) -> Iterator[str]:
    fields = {field.encode_name: field.type for field in struct.fields}
    elsewhere = "|".join(heading_anchor(f"{each} object") for each in SCHEMA_ONLY)
    rows = [
        (f"`{key}`", _json_type(fields[key]), re.sub(f"#({elsewhere})", "status.schema.json", text))
        for key, text in _field_descriptions(name, struct).items()
    ]
    yield f"### {name.capitalize()} object"
    yield table(("Field", "Type", "Description"), rows)


def _variants(field_type: types.Type) -> tuple[types.Type, ...]:
    return field_type.types if isinstance(field_type, types.UnionType) else (field_type,)


def _json_type(field_type: types.Type) -> str:
    return " or ".join(JSON_TYPES[type(each)] for each in _variants(field_type))
