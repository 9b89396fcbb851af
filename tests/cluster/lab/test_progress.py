"""Tests that a wait for the local cluster times out only after data transfers have stalled."""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import Any

import pytest
from msgspec.structs import replace

from cluster.facts.node import SnapshotTaken
from cluster.lab import cluster, readiness
from cluster.lab.lab_facts import LabFactEmitter
from cluster.protocol.inputs import SnapshotQuery
from cluster.values.members import NodeId
from cluster.values.snapshot import HintCount, TransferRow
from masterless import Simulation

N2 = NodeId("n2")
SECONDS = 100
"""Seconds that the data transfers take, which is several times the local cluster's timeouts."""


def transfer(keys: int) -> dict[str, Any]:
    row = TransferRow(0, "running", N2, (), 1, keys, keys, 0, None, "")
    return {"receiving": (0,), "transfers": (row,)}


def hints(pending: int) -> dict[str, Any]:
    return {"hints": (HintCount(N2, pending, 0),)}


@pytest.mark.parametrize(
    ("state_at", "ready"),
    [
        pytest.param(transfer, True, id="one large partition"),
        pytest.param(
            lambda s: {"receiving": tuple(range(SECONDS - s))}, True, id="many partitions"
        ),
        pytest.param(lambda s: hints(SECONDS - s), True, id="hints are delivered"),
        pytest.param(lambda s: transfer(min(s, 30)), False, id="transfer stalls"),
        pytest.param(lambda s: {**hints(s + 1), "keys": s}, False, id="hints accumulate"),
    ],
)
async def test_wait_continues_only_during_progress(
    state_at: Callable[[int], dict[str, Any]], ready: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    simulation = Simulation(1)
    responses: list[Any] = []
    simulation._world.ask("n1", SnapshotQuery(), responses.append)
    simulation.run(1)
    idle, polls, second = responses[0].payload, count(), 0

    async def snapshot(_address: str) -> SnapshotTaken:
        nonlocal second
        second = next(polls) // 2
        return replace(idle, **state_at(second)) if second < SECONDS else idle

    monkeypatch.setattr(readiness, "_snapshot", snapshot)
    monkeypatch.setattr(readiness, "monotonic_ns", lambda: second * 1_000_000_000)
    monkeypatch.setattr(readiness, "POLL_INTERVAL_S", 0)
    lab = cluster.Lab(cluster.LabOptions(nodes=1), LabFactEmitter(lambda _fact: None))
    node = lab.nodes.create_node()
    monkeypatch.setattr(lab.nodes, "running", lab.nodes.current_members)
    monkeypatch.setattr(lab, "http_addresses_by_node", lambda: {node.name: node.http_address})
    assert (await lab.wait_until_serving() and await lab.wait_for_hint_delivery()) is ready
