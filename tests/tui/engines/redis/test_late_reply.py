"""Tests of a Redis node whose first reply is late, as after a TLS handshake on a busy host."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from tui.engines.poller import Endpoint
from tui.engines.redis.failures import classify_error
from tui.engines.redis.reachability import ReachabilityChecker
from tui.engines.redis.replies import parse_cluster_nodes

NODE_ID, ADDRESS = "a" * 40, "10.0.0.1:6379"


@pytest.mark.parametrize(("flags", "is_awaited"), [("master", True), ("master,fail", False)])
def test_late_node_is_polled_again_while_its_peers_consider_it_alive(flags, is_awaited) -> None:
    lines = parse_cluster_nodes(
        f"{NODE_ID} {ADDRESS}@16379 {flags} - 0 0 1 connected 0-99\n"
        f"{'b' * 40} 10.0.0.2:6379@16379 myself,master - 0 0 2 connected 100-199\n"
    )
    peer = SimpleNamespace(address="10.0.0.2:6379", lines=lines, own_entry=lines[1])
    endpoint = Endpoint([ADDRESS], print, is_seed=False)
    endpoint.id, endpoint.connected = NODE_ID, True
    endpoint.error = classify_error(
        ADDRESS, TimeoutError(), tls=True, has_responded=False, connected=True
    )
    assert ReachabilityChecker().diagnose({"r1": endpoint}, [peer], 0.0).pending == is_awaited
