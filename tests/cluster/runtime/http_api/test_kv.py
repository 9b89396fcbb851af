"""Tests of the key-value HTTP routes: raw bodies, contexts, siblings and write outcomes."""

from __future__ import annotations

import asyncio
from base64 import b64decode

import msgspec
import pytest
from msgspec.structs import replace

from cluster.config import ArchitectureConfig
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    Precondition,
    PutRequest,
    ReadResponse,
    Refusal,
    WriteResponse,
)
from cluster.protocol.records.versions import Sibling, Versions
from cluster.runtime.http_api.client import CallResponse
from cluster.runtime.http_api.routes_kv import encode_context_header, parse_context_header
from cluster.values.members import NodeId
from tests.cluster.runtime.http_api.fake_node import FakeNode, exchange, http, parse, window
from tests.cluster.runtime.soon import soon

TWO = (NodeId("n1"), NodeId("n2"))
CONTEXT = {"n1.1f.1": 3}
OK = WriteResponse("ok", TWO, 2, CONTEXT, 1)


async def ask(
    node: FakeNode, answer: CallResponse, sent: bytes
) -> tuple[int, dict[str, str], bytes]:
    def say(_request: Request) -> Response:
        return answer

    node.answer = say
    async with window(node) as address:
        return parse(await exchange(address, sent))


def live(value: bytes, *, actor: str = "n1.1f.1", content_type: str = "text/plain") -> Sibling:
    return Sibling(actor, 1, value, content_type, 1_000)


def read(*siblings: Sibling) -> ReadResponse:
    return ReadResponse(Versions(dict(CONTEXT) if siblings else {}, siblings), TWO, 1)


async def test_put_forwards_its_arguments_and_returns_the_proof() -> None:
    node = FakeNode()
    sent = http(
        "PUT",
        "/kv/a%2Fb%00/c?w=3&pw=1",
        b"\x00raw\xff",
        Content_Type="image/png",
        X_Masterless_Context=encode_context_header(CONTEXT),
    )
    status, headers, body = await ask(node, OK, sent)
    assert node.asked == [PutRequest(b"a/b\0/c", b"\x00raw\xff", "image/png", CONTEXT, 3, 1)]
    assert status == 200
    content = msgspec.json.decode(body)
    assert content == {"outcome": "ok", "replicas": ["n1", "n2"], "primaries": 2, "siblings": 1}
    proof = msgspec.json.decode(headers["x-masterless-proof"])
    assert proof == {"outcome": "ok", "replicas": ["n1", "n2"], "primaries": 2}
    assert parse_context_header(headers["x-masterless-context"]) == CONTEXT


async def test_first_write_of_a_key_returns_201() -> None:
    first = WriteResponse("ok", TWO, 2, {"n1.1f.1": 1}, 1)
    status, _, _ = await ask(FakeNode(), first, http("PUT", "/kv/a", b"x"))
    assert status == 201


@pytest.mark.parametrize(("outcome", "may_land"), [("maybe written", True), ("not written", False)])
async def test_missed_quorum_reports_whether_the_write_might_be_applied(
    outcome: str, may_land: bool
) -> None:
    missed = WriteResponse(outcome, (NodeId("n1"),), 1, {}, 1, "1 of 2 replicas answered")
    status, headers, body = await ask(FakeNode(), missed, http("PUT", "/kv/a", b"x"))
    content = msgspec.json.decode(body)
    assert status == 503
    assert content["may_still_land"] is may_land
    assert content["outcome"] == outcome
    assert "1 of 2 replicas answered" in content["detail"]
    assert msgspec.json.decode(headers["x-masterless-proof"])["outcome"] == outcome


@pytest.mark.parametrize(
    ("method", "siblings", "has_note"),
    [
        ("PUT", 1, False),
        ("PUT", 2, True),
        ("DELETE", 0, False),
        ("DELETE", 1, True),
    ],
)
async def test_write_that_leaves_other_values_explains_why(
    method: str, siblings: int, has_note: bool
) -> None:
    answer = WriteResponse("ok", TWO, 2, CONTEXT, siblings)
    sent = http(method, "/kv/a", X_Masterless_Context=encode_context_header(CONTEXT))
    status, _, body = await ask(FakeNode(), answer, sent)
    detail = msgspec.json.decode(body).get("detail")
    assert status == 200
    assert (detail is not None) == has_note


async def test_head_returns_the_same_headers_as_get() -> None:
    got = await ask(FakeNode(), read(live(b"hello")), http("GET", "/kv/a"))
    head = await ask(FakeNode(), read(live(b"hello")), http("HEAD", "/kv/a"))
    assert (got[2], head[2]) == (b"hello", b"")
    assert {**got[1], "date": ""} == {**head[1], "date": ""}


async def test_rejection_keeps_its_status() -> None:
    refusal = Refusal(503, "overload", "not written: too many operations here, try again")
    status, _, body = await ask(FakeNode(), refusal, http("PUT", "/kv/a", b"x"))
    assert status == 503
    assert msgspec.json.decode(body) == {"error": refusal.error, "detail": refusal.detail}


async def test_single_value_is_returned_raw() -> None:
    node = FakeNode()
    answer = read(live(b"\x00raw\xff", content_type="image/png"))
    status, headers, body = await ask(node, answer, http("GET", "/kv/a?r=2&pr=1"))
    assert node.asked == [GetRequest(b"a", 2, 1)]
    assert (status, body, headers["content-type"]) == (200, b"\x00raw\xff", "image/png")
    assert parse_context_header(headers["x-masterless-context"]) == CONTEXT
    assert headers["x-content-type-options"] == "nosniff"


async def test_empty_value_returns_200() -> None:
    status, _, body = await ask(FakeNode(), read(live(b"")), http("GET", "/kv/a"))
    assert (status, body) == (200, b"")


async def test_siblings_are_returned_with_the_context_that_resolves_them() -> None:
    answer = read(live(b"\xff"), live(b"b", actor="n2.1f.9"))
    status, headers, body = await ask(FakeNode(), answer, http("GET", "/kv/a"))
    content = msgspec.json.decode(body)
    assert status == 300
    assert headers["content-type"] == "application/json"
    assert [s["value"] for s in content["siblings"]] == ["/w==", "Yg=="]
    assert b64decode(content["siblings"][0]["value"]) == b"\xff"
    assert [s["replica"] for s in content["siblings"]] == ["n1", "n2"]
    assert parse_context_header(content["context"]) == CONTEXT


@pytest.mark.parametrize("other", [None, b"v"], ids=["a deletion", "the same value"])
async def test_tombstone_or_equal_value_is_not_reported_as_a_sibling(other: bytes | None) -> None:
    beside = Sibling("n2.1f.9", 1, other, "text/plain" if other else "", 2_000)
    for siblings in ((live(b"v"), beside), (beside, live(b"v"))):
        status, headers, body = await ask(FakeNode(), read(*siblings), http("GET", "/kv/a"))
        assert (status, body) == (200, b"v")
        assert parse_context_header(headers["x-masterless-context"]) == CONTEXT


async def test_unknown_key_returns_404() -> None:
    status, headers, body = await ask(FakeNode(), read(), http("GET", "/kv/a"))
    assert (status, msgspec.json.decode(body)["error"]) == (404, "absent")
    assert "x-masterless-context" not in headers


async def test_deleted_key_returns_404_with_its_context() -> None:
    gone = read(Sibling("n1.1f.1", 1, None, "", 5))
    status, headers, _ = await ask(FakeNode(), gone, http("GET", "/kv/a"))
    assert status == 404
    assert parse_context_header(headers["x-masterless-context"]) == CONTEXT


async def test_context_with_an_out_of_range_counter_is_rejected() -> None:
    node = FakeNode()
    async with window(node) as address:
        for counter in (2**53, 0):
            context = encode_context_header({"n1.1.1": counter})
            asked = http("PUT", "/kv/k", b"v", X_Masterless_Context=context)
            status, _, content = parse(await exchange(address, asked))
            assert (status, msgspec.json.decode(content)["error"]) == (400, "bad header")
    assert not node.asked


async def test_delete_forwards_its_context() -> None:
    node = FakeNode()
    sent = http("DELETE", "/kv/a?w=1", X_Masterless_Context=encode_context_header(CONTEXT))
    status, _, _ = await ask(node, OK, sent)
    assert node.asked == [DeleteRequest(b"a", CONTEXT, 1, 0)]
    assert status == 200


async def test_stored_content_type_cannot_inject_headers() -> None:
    # The value might have been written through another protocol that doesn't validate the type.
    evil = read(live(b"x", content_type="text/html\r\nSet-Cookie: a=b"))
    status, headers, _ = await ask(FakeNode(), evil, http("GET", "/kv/a"))
    assert status == 200
    assert headers["content-type"] == "application/octet-stream"
    assert "set-cookie" not in headers


async def test_maximum_key_and_value_sizes_are_accepted() -> None:
    node = FakeNode()
    status, _, _ = await ask(node, OK, http("PUT", "/kv/" + "k" * 1_024, bytes(1_048_576)))
    assert status == 200
    (put,) = node.asked
    assert isinstance(put, PutRequest)
    assert (len(put.key), len(put.value)) == (1_024, 1_048_576)


async def test_request_is_cancelled_when_the_client_disconnects() -> None:
    node = FakeNode()
    node.silent = True
    async with window(node) as address:
        host, _, port = address.rpartition(":")
        _, writer = await asyncio.open_connection(host, int(port))
        writer.write(b"GET /kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n")
        await soon(lambda: node.asked)
        writer.transport.abort()
        await soon(lambda: node.cancelled)


async def test_conditional_write_requires_the_majority_architecture() -> None:
    node = FakeNode()
    tag = f'"{encode_context_header(CONTEXT)}"'
    got = await ask(node, read(live(b"x")), http("GET", "/kv/a"))
    assert got[1]["etag"] == tag
    assert (await ask(node, OK, http("PUT", "/kv/a", b"x", If_Match=tag)))[0] == 501
    node.config = replace(node.config, architecture=ArchitectureConfig("majority"))
    node.asked.clear()
    await ask(node, OK, http("PUT", "/kv/a", b"x", If_Match=tag))
    await ask(node, OK, http("DELETE", "/kv/a", If_Match=tag))
    await ask(node, OK, http("PUT", "/kv/a", b"x", If_None_Match="*"))
    assert node.asked == [
        PutRequest(b"a", b"x", condition=Precondition(one_of=(CONTEXT,))),
        DeleteRequest(b"a", {}, condition=Precondition(one_of=(CONTEXT,))),
        PutRequest(b"a", b"x", condition=Precondition(absent=True)),
    ]
    assert (await ask(node, OK, http("PUT", "/kv/a", b"x", If_Match="x")))[0] == 400


async def test_not_modified_keeps_the_headers_of_the_value() -> None:
    tag = f'"{encode_context_header(CONTEXT)}"'
    sent = http("GET", "/kv/a", If_None_Match=tag)
    status, headers, body = await ask(FakeNode(), read(live(b"x")), sent)
    assert (status, headers["etag"], body) == (304, tag, b"")
    assert headers.get("content-type", "text/plain") == "text/plain"


@pytest.mark.parametrize(
    "media",
    [
        'application/ld+json; profile="https://example.org/p"',
        'video/mp4; codecs="avc1.42E01E, mp4a.40.2"',
        "text/plain ; charset=utf-8",
        'a!b/c#d;e="\\"";;f=g',
        "text/plain; flag",
    ],
)
async def test_media_type_is_stored_and_returned_unchanged(media: str) -> None:
    node = FakeNode()
    await ask(node, OK, http("PUT", "/kv/a", b"x", Content_Type=media))
    assert node.asked == [PutRequest(b"a", b"x", media)]
    _, headers, _ = await ask(node, read(live(b"x", content_type=media)), http("GET", "/kv/a"))
    assert headers["content-type"] == media


@pytest.mark.parametrize("method", ["GET", "PUT"])
@pytest.mark.parametrize("header", ["1", "0"])
async def test_trace_header_asks_the_node_to_trace_the_operation(method: str, header: str) -> None:
    traces: list[bool | None] = []

    def answer(request: Request) -> Response:
        assert isinstance(request, GetRequest | PutRequest)
        traces.append(request.trace)
        return read(live(b"a")) if isinstance(request, GetRequest) else OK

    node = FakeNode()
    node.answer = answer
    async with window(node) as address:
        await exchange(address, http(method, "/kv/a", X_Masterless_Trace=header))
    assert traces[-1] == (header == "1")


@pytest.mark.parametrize("coding", ["gzip", "deflate, br"])
async def test_encoded_body_is_stored_as_sent_and_returned_with_its_coding(coding: str) -> None:
    node = FakeNode()
    sent = http("PUT", "/kv/a", b"packed", Content_Type="text/plain", Content_Encoding=coding)
    await ask(node, OK, sent)
    (put,) = node.asked
    stored = read(live(put.value, content_type=put.content_type))
    _, headers, body = await ask(node, stored, http("GET", "/kv/a"))
    assert (headers["content-type"], headers["content-encoding"]) == ("text/plain", coding)
    assert body == b"packed"
