"""Tests of members that respond at another address than the one in the member list."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from cluster.observe.polling.poller import Endpoint
from cluster.values.observer.findings import Finding
from masterless.adapters.redis.moved import explain_moved_nodes
from masterless.adapters.redis.replies import parse_cluster_nodes

NODE_ID = "a" * 40
ISOLATED = Finding("queries-refused", "", subcode="cluster-down-masters-isolated")


@pytest.mark.parametrize(
    ("polled_at", "resolved_ip", "flags", "has_moved"),
    [
        ("10.0.0.9:6379", "", "master,fail?", True),
        ("redis-0:6379", "10.0.0.9", "master,fail?", True),
        ("10.0.0.1:6379", "", "master,fail?", False),
        ("redis-0:6379", "", "master,fail?", False),
        ("127.0.0.1:7001", "", "master,fail?", False),
        ("10.0.0.9:6379", "", "master", False),
    ],
    ids=["new-ip", "resolved-name", "same-ip", "unresolved-name", "forwarded", "translated"],
)
def test_redis_outage_names_a_new_address_only_with_evidence(
    polled_at, resolved_ip, flags, has_moved
) -> None:
    lines = parse_cluster_nodes(f"{NODE_ID} 10.0.0.1:6379@16379 {flags} - 0 0 1 connected 0-99\n")
    server = SimpleNamespace(id=NODE_ID, lines=lines, own_entry=lines[0], info={})
    endpoint = Endpoint([polled_at], print, is_seed=True)
    endpoint.id, endpoint.reply, endpoint.connection_log.ip = NODE_ID, server, resolved_ip
    (finding,) = explain_moved_nodes((ISOLATED,), {"r1": endpoint}, [server])
    assert (finding != ISOLATED) == ("10.0.0.9 6379" in finding.next_step) == has_moved


@pytest.mark.parametrize(("master_keys", "is_protected"), [(0, True), (5, False)])
def test_replica_with_more_keys_is_copied_before_the_nodes_meet(master_keys, is_protected) -> None:
    lines = parse_cluster_nodes(
        f"{NODE_ID} 10.0.0.1:6379@16379 master,fail? - 0 0 1 connected 0-99\n"
        f"{'b' * 40} 10.0.0.2:6379@16379 slave,fail? {NODE_ID} 0 0 1 connected\n"
    )
    servers = []
    for line, keys in zip(lines, (master_keys, 5), strict=True):
        info = {"run_id": "1", "uptime_in_seconds": "9", "db0": f"keys={keys},expires=0"}
        address = f"{line.ip}0:6379"
        servers.append(
            SimpleNamespace(id=line.id, address=address, lines=lines, own_entry=line, info=info)
        )
    endpoint = Endpoint([servers[0].address], print, is_seed=True)
    endpoint.id, endpoint.reply = NODE_ID, servers[0]
    (finding,) = explain_moved_nodes((ISOLATED,), {"r1": endpoint}, servers)
    assert (servers[1].address in finding.first_step) == is_protected


@pytest.mark.parametrize(
    ("polled_at", "has_moved"), [("10.0.0.9:6379", True), ("10.0.0.1:6379", False)]
)
def test_only_readable_node_is_compared_with_its_own_stored_address(polled_at, has_moved) -> None:
    lines = parse_cluster_nodes(
        f"{NODE_ID} 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-99\n"
        f"{'b' * 40} 10.0.0.2:6379@16379 slave,fail? {NODE_ID} 0 0 1 connected\n"
    )
    server = SimpleNamespace(id=NODE_ID, lines=lines, own_entry=lines[0], info={})
    endpoint = Endpoint([polled_at], print, is_seed=True)
    endpoint.id, endpoint.reply = NODE_ID, server
    (finding,) = explain_moved_nodes((ISOLATED,), {"r1": endpoint}, [server])
    assert (polled_at in finding.cause) == has_moved
    assert "MEET" not in finding.next_step, "the unread replica might have the only data"
