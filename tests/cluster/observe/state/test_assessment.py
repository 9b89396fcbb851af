"""Compares the assessment with real requests through each side of a simulated cluster."""

from __future__ import annotations

import pytest

from cluster.config import ArchitectureName
from cluster.observe.state.assessment import assess
from cluster.protocol.store.ring import partition_of
from masterless import RequestError, Simulation

KEYS = [f"key{number}" for number in range(12)]


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "majority", "primary"])
def test_each_side_reads_the_partitions_that_are_assessed_as_readable(
    architecture: ArchitectureName,
) -> None:
    cluster = Simulation(5, seed=1, architecture=architecture)
    for key in KEYS:
        cluster.client().put(key, "value")
    cluster.kill("n3")
    cluster.split("n1", "n2")
    cluster.run(4)
    status = cluster.status()
    assessment = assess(status.view, status.at)
    assert [side.nodes for side in assessment.sides] == [("n1", "n2"), ("n4", "n5")]
    assert not assessment.is_all_data_reachable
    for side in assessment.sides:
        for key in KEYS:
            try:
                found = cluster.client(side.nodes[0], retry_for=0).get(key) is not None
            except RequestError:
                found = False
            assert found == (partition_of(key.encode(), 64) in side.readable), (side.nodes, key)
