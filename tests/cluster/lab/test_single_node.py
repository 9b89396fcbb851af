"""Tests of the replica count of a single-node cluster."""

from __future__ import annotations

import pytest

from cluster.lab.cluster import replication_factor_for
from cluster.lab.processes import NodeLaunchOptions
from cluster.values.members import Address, NodeId
from tests.compat.support import started


@pytest.mark.parametrize(("nodes", "copies"), [(1, 1), (2, 3), (3, 3), (5, 3)])
def test_only_a_single_node_cluster_uses_one_replica(nodes: int, copies: int) -> None:
    here = Address("127.0.0.1:1")
    start = NodeLaunchOptions(
        NodeId("n1"), "data", "lab", "demo", here, here, replicas=replication_factor_for(nodes)
    ).command_line()
    configured = int(start[start.index("--replicas") + 1]) if "--replicas" in start else 3
    assert configured == copies


@pytest.mark.slow
@pytest.mark.real
def test_one_node_of_a_larger_cluster_keeps_the_number_of_replicas(tmp_path) -> None:
    for count in (2, 1):
        with started(count, "up", count, "--json", "--data", tmp_path) as (node, *_):
            ring = node.json("/snapshot")["payload"]
            assert ring["write_quorum"] == 2
