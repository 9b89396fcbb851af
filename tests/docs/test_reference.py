"""The generated reference pages are current, and their descriptions match the code."""

from __future__ import annotations

import ast
import re
from contextlib import suppress
from typing import get_args

import pytest

from cluster.facts.envelope import Fact
from cluster.protocol.messages import ErrorCode
from cluster.runtime.http_api.http import HttpError, HttpRequest, UpgradeToStream
from cluster.runtime.http_api.routes_rooms import FencingTokenJson, RoomJson, RoomListJson
from cluster.runtime.http_api.routes_streams import PipelineListJson
from cluster.runtime.http_api.server import HttpApi
from cluster.values.pipelines import FlowSpec, StageSpec
from masterless import PACKAGES
from masterless.cli.settings import NamedCluster
from tests.cluster.runtime.http_api.fake_node import FakeNode
from tests.docs.configuration_page import (
    CLUSTER_SETTINGS,
    INTERNAL_VARIABLES,
    VARIABLES,
    format_value,
)
from tests.docs.generate import GENERATORS, REFERENCE
from tests.docs.http_errors import ERRORS
from tests.docs.openapi import TEXT, served_operations

ROOT = REFERENCE.parents[1]


def sources(*packages: str) -> list[str]:
    return [p.read_text("utf-8") for package in packages for p in (ROOT / package).rglob("*.py")]


@pytest.mark.slow
@pytest.mark.parametrize("name", GENERATORS)
def test_generated_file_is_current(name: str) -> None:
    # Compare the texts outside the assertion, because pytest is slow to diff long texts.
    is_current = GENERATORS[name]() == (REFERENCE / name).read_text("utf-8")
    assert is_current, f"docs/reference/{name} is stale; run python -m tests.docs.generate"


def test_every_served_route_and_method_is_documented() -> None:
    assert set(TEXT["operations"]) == set(served_operations())


@pytest.mark.parametrize("name", TEXT["operations"])
async def test_documented_query_parameters_are_those_that_the_handler_accepts(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys = TEXT["operations"][name].get("parameters", ())
    documented = {key for key in keys if TEXT["parameters"][key]["in"] == "query"}
    accepted: set[str] = set()

    def record_parameters(_request: HttpRequest, *allowed: str) -> dict[str, str]:
        accepted.update(allowed)
        raise HttpError(400, "unknown parameter", "")

    monkeypatch.setattr(HttpRequest, "parse_query", record_parameters)
    method, path = name.split()
    for query in ("", *(f"{key}=1" for key in documented)):
        with suppress(HttpError, UpgradeToStream):
            await HttpApi(FakeNode()).handle(
                HttpRequest(method, path, query, {"host": "localhost"})
            )
    assert accepted == documented


@pytest.mark.slow
def test_every_error_code_is_documented_with_a_status_that_the_source_uses() -> None:
    assert set(ERRORS) == set(get_args(ErrorCode))
    statuses: dict[str, set[int]] = {}
    for text in sources("cluster"):
        if "HttpError(" in text or "Refusal(" in text:
            for node in ast.walk(ast.parse(text)):
                match node:
                    case ast.Call(args=[ast.Constant(int(status)), ast.Constant(str(code)), *_]):
                        statuses.setdefault(code, set()).add(status)
    assert statuses["absent"] == {404}
    assert [c for c, (status, _) in ERRORS.items() if status not in statuses.get(c, {status})] == []


@pytest.mark.parametrize(
    ("schema", "struct"),
    [
        ("Fact", Fact),
        ("FencingToken", FencingTokenJson),
        ("Pipeline", FlowSpec),
        ("PipelineList", PipelineListJson),
        ("Room", RoomJson),
        ("RoomList", RoomListJson),
        ("Stage", StageSpec),
    ],
)
def test_documented_object_has_the_fields_of_its_struct(schema: str, struct: type) -> None:
    assert set(TEXT["schemas"][schema]) == set(struct.__struct_encode_fields__)


@pytest.mark.slow
def test_every_setting_and_environment_variable_is_documented() -> None:
    text = "".join((*sources(*PACKAGES), (ROOT / "masterless/__main__.py").read_text("utf-8")))
    used = set(re.findall(r'"(MASTERLESS_[A-Z_]+)"', text))
    assert "MASTERLESS_TOKEN" in used
    assert used - {*VARIABLES, *INTERNAL_VARIABLES} == set()
    assert set(CLUSTER_SETTINGS) == set(NamedCluster.__struct_encode_fields__)


@pytest.mark.parametrize(
    ("name", "value", "expected"),
    [
        ("period_us", 2_900_000, "2,900 ms"),
        ("period_us", 600_000_000, "10 min"),
        ("period_us", 0, "0"),
        ("page_bytes", 65_536, "64 KiB"),
        ("rooms_max", 10_000, "10,000"),
        ("nacks", True, "`True`"),
    ],
)
def test_parameter_is_formatted_in_an_exact_unit(name: str, value: int, expected: str) -> None:
    assert format_value(name, value) == expected
