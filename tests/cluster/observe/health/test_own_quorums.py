"""Tests that the banner describes the user's own quorums as the simulator applies them."""

from __future__ import annotations

import pytest

from cluster.config import SECOND
from cluster.observe.health.verdict import brief_verdict
from cluster.observe.sources.simulated_keys import with_result
from cluster.observe.view.key_operation import KeyOperation
from cluster.sim.interactive.commands import AdvanceTime
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import Quorums
from cluster.values.members import NodeId
from tests.tui.tabs.overview.simulated import SimulatedCluster

pytestmark = pytest.mark.slow


def succeeds(cluster: SimulatedCluster, operation: KeyOperation) -> bool:
    response = cluster.respond_to(ManualRequest(1, operation.request))
    results = list(response.results)
    while not results:
        response = cluster.respond_to(AdvanceTime(response.now + SECOND // 2, 10 * SECOND))
        results += response.results
    return with_result(operation, results[0]).outcome == "ok"


@pytest.mark.parametrize(
    ("nodes", "killed", "quorums", "effect", "writes", "reads"),
    [
        (5, "n1 n2 n3 n5", Quorums(w=1), "With W=1, only reads fail.", True, False),
        (3, "n2 n3", Quorums(r=1, w=1), "With R=1 and W=1, clients can", True, True),
        (3, "n3", Quorums(w=3), "With W=3, all writes fail.", False, True),
    ],
)
def test_requests_of_other_clients_do_not_decide_the_effect(
    nodes: int, killed: str, quorums: Quorums, effect: str, *, writes: bool, reads: bool
) -> None:
    cluster = SimulatedCluster(nodes, answers_per_s=10, partitions=8)
    cluster.run(*(f"kill {name}" for name in killed.split()), 6)
    assert effect in brief_verdict(cluster.view, cluster.now, 64, quorums=quorums).text

    survivor = NodeId("n4" if nodes == 5 else "n1")
    for key in ("cart", "cat", "dog", "bird"):
        put = KeyOperation("put", key, "C", survivor, w=quorums.w)
        assert succeeds(cluster, put) == writes
    assert succeeds(cluster, KeyOperation("get", "cart", "", survivor, r=quorums.r)) == reads
