"""Tests that an open dashboard reports the failure of a proxy."""

from __future__ import annotations

import pytest
from aiohttp import ClientSession

from cluster.client.network.connector import RoutedConnector
from cluster.facts.envelope import Fact
from cluster.facts.observer import FailuresObserved
from cluster.observe.fold.fold import fold
from cluster.observe.sources.http_probe import probe_http_api
from cluster.observe.view.model import OBSERVER, ClusterView
from cluster.values.members import Address, NodeId
from cluster.values.observer.request_failures import RequestFailure
from tests.masterless.cli.failing_members import Handler, http_response, node_error, respond_with
from tests.support.loopback import TcpServer

NOT_READY = b'{"ready": false}'


@pytest.mark.parametrize(
    ("handler", "expected"),
    [
        (http_response(502, b"<html>"), "http-status"),
        (http_response(503, b'{"error": "no upstream"}'), "http-status"),
        (http_response(503, NOT_READY), None),
        (respond_with(b"HTTP/1.0 503 -\r\n\r\n" + NOT_READY), None),
        (http_response(404, b"<html>"), None),  # The proxy might not forward health checks.
        (node_error(503, "overload"), "overloaded"),
    ],
)
async def test_probe_tells_a_failing_proxy_from_a_node_that_is_not_ready(
    handler: Handler, expected: str | None
) -> None:
    async with TcpServer(handler) as server, ClientSession(connector=RoutedConnector()) as session:
        failure = await probe_http_api(session, Address(server.address), 5)
    assert (failure and failure.kind) == expected


def test_cause_is_logged_although_no_node_is_connected() -> None:
    failures = FailuresObserved({NodeId("n1"): RequestFailure("http-status", "h:1", "502")})
    view = fold(ClusterView(), [Fact(OBSERVER, 1, 1, 1, 1, failures, (), "inferred")])
    assert [event.tone for event in view.events] == ["warn"]
