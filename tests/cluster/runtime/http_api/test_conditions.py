"""Conditional requests and content headers (RFC 9110), against simulated clusters."""

from __future__ import annotations

import pytest

import masterless
from cluster.protocol.messages import Precondition, PutRequest, Refusal
from cluster.runtime.http_api.routes_kv import encode_context_header
from masterless import Simulation
from tests.cluster.runtime.http_api.fake_node import FakeNode, exchange, http, parse, window
from tests.support.world import World

DATE = "Sat, 29 Oct 1994 19:43:31 GMT"
COUNTER = "/kv/a?type=counter"
ADD = b'{"add": 1}'


def send(
    client: masterless.Client, method: str, path: str, headers: dict[str, str], body: bytes = b""
) -> int:
    return client.request(method, path, body, headers, accept=range(200, 600)).status


def etag(client: masterless.Client, key: str) -> str:
    return client.request("GET", f"/kv/{key}").header("ETag")


@pytest.fixture(scope="module")
def majority() -> masterless.Client:
    return Simulation(3, architecture="majority").client()


@pytest.fixture(scope="module")
def default() -> masterless.Client:
    return Simulation(3).client()


def fill(client: masterless.Client, headers: dict[str, str]) -> dict[str, str]:
    """Create the counter `a`, and replace the ETag placeholders in `headers` with real ETags."""
    client.delete("a")
    client.request("POST", COUNTER, ADD, accept=(200, 201))
    stale = etag(client, "a")
    client.request("POST", COUNTER, ADD)
    client.put("b", b"later")
    tags = {"stale": stale, "current": etag(client, "a"), "other": etag(client, "b")}
    return {name: value.format(**tags) for name, value in headers.items()}


# Each case has the request headers, the expected status of a write, and that of a read.
CASES = [
    ({"If-Match": "{current}"}, 200, 200),
    ({"If-Match": "{stale}"}, 412, 412),
    ({"If-Match": "{other}"}, 412, 412),
    ({"If-Match": "W/{current}"}, 412, 412),
    ({"If-Match": '"gA=="'}, 412, 412),
    ({"If-Match": '"a,b", {stale},, {current}'}, 200, 200),
    ({"If-Match": "{stale}, {other}"}, 412, 412),
    ({"If-Match": "*"}, 200, 200),
    ({"If-Match": "unquoted"}, 400, 400),
    ({"If-None-Match": "*"}, 412, 304),
    ({"If-None-Match": "{stale}, W/{current}"}, 412, 304),
    ({"If-None-Match": "{stale}, {other}"}, 200, 200),
    ({"If-Match": "{current}", "If-None-Match": "{current}"}, 412, 304),
    ({"If-Match": "{stale}", "If-None-Match": "{current}"}, 412, 412),
    ({"If-Match": "{current}", "If-Unmodified-Since": DATE}, 200, 200),
    ({"If-Unmodified-Since": DATE}, 400, 200),
    ({"If-Unmodified-Since": "not a date"}, 200, 200),
    ({"If-Modified-Since": DATE}, 200, 200),
]


@pytest.mark.slow
@pytest.mark.parametrize("method", ["PUT", "POST", "DELETE"])
@pytest.mark.parametrize(("headers", "status"), [case[:2] for case in CASES])
def test_write_is_applied_only_if_its_condition_holds(
    majority: masterless.Client, method: str, headers: dict[str, str], status: int
) -> None:
    headers = fill(majority, headers)
    before = majority.get("a").context
    assert send(majority, method, COUNTER if method == "POST" else "/kv/a", headers, ADD) == status
    assert (majority.get("a").context != before) == (status == 200)


@pytest.mark.parametrize(("headers", "status"), [case[::2] for case in CASES])
def test_read_evaluates_conditions_without_a_master(
    default: masterless.Client, headers: dict[str, str], status: int
) -> None:
    headers = fill(default, headers)
    assert [send(default, method, "/kv/a", headers) for method in ("GET", "HEAD")] == [status] * 2


def test_deleted_key_does_not_exist_for_wildcards(majority: masterless.Client) -> None:
    majority.put("a", b"x")
    majority.delete("a")
    assert send(majority, "GET", "/kv/a", {"If-Match": "*"}) == 404
    assert send(majority, "PUT", "/kv/a", {"If-Match": "*"}) == 412
    assert send(majority, "POST", COUNTER, {"If-None-Match": "*"}, ADD) == 200


@pytest.mark.parametrize("method", ["PUT", "POST", "DELETE"])
def test_conditional_write_needs_majority(default: masterless.Client, method: str) -> None:
    path = COUNTER if method == "POST" else "/kv/a"
    assert send(default, method, path, fill(default, {"If-Match": "{current}"}), ADD) == 501
    assert default.get("a").json() == 2


def test_conditional_write_over_the_binary_protocol_needs_majority() -> None:
    response = World(1).call("n1", PutRequest(b"a", b"x", condition=Precondition(absent=True)))
    assert isinstance(response, Refusal)
    assert (response.status, response.error) == (501, "no conditions")


@pytest.mark.parametrize(
    ("method", "path", "headers", "status"),
    [
        ("POST", "/rooms/r", {"If-Match": '"x"'}, 412),
        ("POST", "/rooms/r", {"Content-Encoding": "gzip"}, 415),
        ("POST", "/rooms/r?act=open", {"If-None-Match": "*"}, 501),
        ("DELETE", "/rooms/r", {"If-Unmodified-Since": DATE}, 501),
        ("GET", "/rooms", {"If-Match": '"x"'}, 412),
        ("GET", "/rooms", {"If-Match": "*", "If-None-Match": '"x"'}, 200),
        ("GET", "/rooms", {"If-None-Match": "*"}, 304),
        ("GET", "/kv/a?here=1", {"If-Match": '"x"'}, 412),
        ("PUT", "/kv/c", {"Content-Range": "bytes 3-5/6"}, 400),
        ("PUT", "/kv/c", {"Content-Encoding": "a;b"}, 400),
        ("PUT", "/kv/c", {"Content-Type": "text"}, 400),
    ],
)
def test_other_routes_and_content_headers(
    default: masterless.Client, method: str, path: str, headers: dict[str, str], status: int
) -> None:
    assert send(default, method, path, headers) == status


@pytest.mark.parametrize("method", ["GET", "POST"])
async def test_if_match_fails_on_a_topic(method: str) -> None:
    node = FakeNode()
    async with window(node) as address:
        status, _, _ = parse(await exchange(address, http(method, "/topics/t", If_Match='"x"')))
    assert (status, node.asked) == (412, [])


def test_etag_does_not_depend_on_the_order_of_actors() -> None:
    assert encode_context_header({"a": 1, "b": 2}) == encode_context_header({"b": 2, "a": 1})


def test_delete_after_an_empty_read_keeps_a_later_write(default: masterless.Client) -> None:
    context = default.get("e").context
    default.put("e", b"later")
    default.delete("e", context=context)
    assert default.get("e").value == b"later"
