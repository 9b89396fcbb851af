"""Tests of the HTTP routes that start, list and stop pipelines."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from cluster.protocol.effects import KnownPipelines, Response, UnreachableStages
from cluster.protocol.inputs import (
    PipelinesQuery,
    Request,
    StartPipelineCommand,
    StopPipelineCommand,
)
from cluster.protocol.messages import Refusal
from cluster.values.members import NodeId
from cluster.values.pipelines import FlowEntry, FlowSpec, StageRow, StageSpec
from tests.cluster.runtime.http_api.fake_node import FakeNode, exchange, http, parse, window

N1, N2 = NodeId("n1"), NodeId("n2")
BODY = (
    b'{"name":"quiz","way":"shed","queue_max":64,"stages":['
    b'{"name":"answers","kind":"producer","node":"n1","rate_per_s":1000},'
    b'{"name":"grade","kind":"consumer","node":"n2","cost_us":5000}]}'
)
SPEC = FlowSpec(
    "quiz",
    "shed",
    (
        StageSpec("answers", "producer", N1, rate_per_s=1_000),
        StageSpec("grade", "consumer", N2, cost_us=5_000),
    ),
    queue_max=64,
)


async def ask(node: FakeNode, answer: Response, sent: bytes) -> tuple[int, Any]:
    def say(_request: Request) -> Response:
        return answer

    node.answer = say
    async with window(node) as address:
        status, _, content = parse(await exchange(address, sent))
    return status, msgspec.json.decode(content)


async def test_post_declares_a_pipeline() -> None:
    node = FakeNode()
    assert await ask(node, None, http("POST", "/flows", BODY)) == (200, {"done": True})
    assert node.asked == [StartPipelineCommand(SPEC)]


@pytest.mark.parametrize("sent", [http("POST", "/flows", BODY), http("DELETE", "/flows/quiz")])
async def test_change_that_misses_a_node_is_not_done(sent: bytes) -> None:
    response = await ask(FakeNode(), UnreachableStages((N2,)), sent)
    assert response == (200, {"done": False, "unreachable": ["n2"]})


async def test_delete_stops_a_pipeline() -> None:
    node = FakeNode()
    assert await ask(node, None, http("DELETE", "/flows/quiz")) == (200, {"done": True})
    assert node.asked == [StopPipelineCommand("quiz")]


async def test_get_lists_pipelines_and_local_stages() -> None:
    node = FakeNode()
    row = StageRow("answers", 0, "producer", 3, 5, 64, 10, 7, 1, 0, waiting=2)
    roll = KnownPipelines((FlowEntry(SPEC, 17, N2, stopped=False),), (("quiz", row),))
    status, content = await ask(node, roll, http("GET", "/flows"))
    assert status == 200
    assert node.asked == [PipelinesQuery()]
    (flow,) = content["flows"]
    assert (flow["name"], flow["way"], flow["by"], flow["stopped"]) == ("quiz", "shed", "n2", False)
    assert (flow["max_demand"], flow["min_demand"]) == (1_000, 500)
    assert flow["stages"][1]["cost_us"] == 5_000
    (stage,) = content["stages"]
    assert (stage["flow"], stage["stage"], stage["queue"], stage["waiting"]) == (
        "quiz",
        "answers",
        3,
        2,
    )


async def test_rejection_includes_the_reason() -> None:
    refused = Refusal(409, "flow runs", "stop quiz first")
    status, content = await ask(FakeNode(), refused, http("POST", "/flows", BODY))
    assert (status, content) == (409, {"error": "flow runs", "detail": "stop quiz first"})


@pytest.mark.parametrize(
    ("method", "path", "body", "status"),
    [
        ("POST", "/flows", b"{}", 400),
        ("POST", "/flows", b"nonsense", 400),
        ("POST", "/flows", b"\xff", 400),
        ("POST", "/flows", BODY.replace(b'"shed"', b'"magic"'), 400),
        ("POST", "/flows", BODY.replace(b'"queue_max"', b'"queue"'), 400),
        ("POST", "/flows", BODY.replace(b'"cost_us":5000', b'"cost_us":-1'), 400),
        ("POST", "/flows", BODY.replace(b'"quiz"', b'"../quiz"'), 400),
        ("POST", "/flows/quiz", BODY, 405),
        ("PUT", "/flows", BODY, 405),
        ("DELETE", "/flows", b"", 405),
        ("DELETE", "/flows/", b"", 400),
        ("DELETE", "/flows/" + "x" * 33, b"", 400),
        ("DELETE", "/flows/a%0A", b"", 400),
        ("GET", "/flows?x=1", b"", 400),
    ],
)
async def test_invalid_request_does_not_reach_the_node(
    method: str, path: str, body: bytes, status: int
) -> None:
    node = FakeNode()
    got, content = await ask(node, None, http(method, path, body))
    assert got == status
    assert content["error"]
    assert node.asked == []
