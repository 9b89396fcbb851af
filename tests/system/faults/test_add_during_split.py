"""A node that is added during a split joins one side, and carries no data to the other side."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress

import pytest

from cluster.runtime.http_api.http_client import LocalApiClient
from masterless import LocalCluster, RequestError, Simulation

KEYS = [f"key-{number}" for number in range(12)]


def readable_keys(cluster: LocalCluster | Simulation, node: str) -> list[str]:
    found: list[str] = []
    with cluster.client(node, retry_for=0) as client:
        for key in KEYS:
            with suppress(RequestError):
                if client.get(key, r=1).value == b"value":
                    found.append(key)
    return found


def check_add_during_split(
    cluster: LocalCluster | Simulation, wait: Callable[[float], None]
) -> None:
    cluster.split("n1", "n2", "n3")  # These are the nodes through which a new node usually joins.
    added = cluster.add()
    with cluster.client("n4", retry_for=30) as client:
        for key in KEYS:
            client.put(key, b"value", w=1)
    for _ in range(60):
        wait(0.5)
        if readable_keys(cluster, added):
            break
    else:
        pytest.fail("the added node did not join the unlisted side")
    assert readable_keys(cluster, "n1") == []


@pytest.mark.slow
def test_simulation() -> None:
    simulation = Simulation(5, seed=1)
    check_add_during_split(simulation, simulation.run)
    assert "n6" not in simulation.status().view.nodes["n1"].beliefs


@pytest.mark.slow
@pytest.mark.real
def test_real_nodes() -> None:
    with LocalCluster(5) as cluster:
        check_add_during_split(cluster, time.sleep)
        _, snapshot = asyncio.run(LocalApiClient(cluster.address("n1")).snapshot())
    assert "n6" not in {member.record.name for member in snapshot.members}
