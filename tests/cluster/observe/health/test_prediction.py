"""Tests that `status --without NODE` correctly predicts whether requests still succeed after the
simulator kills that node.
"""

from __future__ import annotations

import random
from typing import get_args

import pytest
from msgspec.structs import replace

from cluster.client.errors import ClientError
from cluster.config import DEMO, ArchitectureName
from cluster.node.rooms.json_room import JsonRoom
from cluster.observe.health.restarts import serves_despite_failures
from cluster.protocol.inputs import DrainCommand
from cluster.protocol.store.ring import partition_of
from masterless.api.simulation import Simulation

PARTITIONS = 8
CONFIG = replace(
    DEMO,
    ring=replace(DEMO.ring, partitions=PARTITIONS),
    membership=replace(DEMO.membership, evict_after_us=3_600_000_000),
)
SLOW_TRANSFERS = replace(CONFIG, data=replace(CONFIG.data, transfer_bytes_per_s=200))
DETECTION_S = 5


def keys(prefix: str) -> list[str]:
    """Return one key in each partition."""
    names = (f"{prefix}{number}" for number in range(200))
    return list({partition_of(name.encode(), PARTITIONS): name for name in names}.values())


def start(nodes: int, seed: int, architecture: ArchitectureName, **options) -> Simulation:
    cluster = Simulation(
        nodes, seed=seed, architecture=architecture, **{"config": CONFIG} | options
    )
    client = cluster.client()
    for key in keys("stored"):
        client.put(key, "x" * 5_000)
    cluster.run(0.5)
    return cluster


def requests_succeed_without(cluster: Simulation, victims: list[str]) -> bool:
    """Kill nodes, and then read and write every partition through a survivor."""
    for name in victims:
        cluster.kill(name)
    cluster.run(DETECTION_S)
    client = cluster.client(next(n for n in cluster.nodes if n not in victims), retry_for=0)
    try:
        found = all(client.get(key).values for key in keys("stored"))
        for key in keys("absent"):
            client.get(key)
            client.put(key, "y")
    except ClientError:
        return False
    return found


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("architecture", get_args(ArchitectureName))
def test_prediction_matches_a_kill(architecture: ArchitectureName, seed: int) -> None:
    draw = random.Random(f"{architecture}{seed}")
    cluster = start(draw.randint(2 + (architecture == "primary"), 5), seed, architecture)
    victims = draw.sample(cluster.nodes, draw.randint(1, min(3, len(cluster.nodes) - 1)))
    status = cluster.status()
    prediction = status.without(*victims)
    assert status.verified
    if len(victims) == 1:
        assert (victims[0] in status.single_points_of_failure) == bool(prediction.failures)
    is_served = requests_succeed_without(cluster, victims)
    assert is_served == (not prediction.failures)
    can_lose_writes = architecture == "failover" and "n1" in victims
    assert prediction.outcome == ("safe" if is_served and not can_lose_writes else "fails")


@pytest.mark.slow
@pytest.mark.parametrize("victim", ["n1", "n2", "n3", "n4"])
@pytest.mark.parametrize("change", ["join", "drain"])
def test_prediction_matches_a_kill_during_transfers(change: str, victim: str) -> None:
    cluster = start(3 if change == "join" else 4, 1, "masterless", config=SLOW_TRANSFERS)
    if change == "join":
        cluster.add()
    else:
        cluster._world.ask("n4", DrainCommand(on=True), lambda _: None)
    cluster.run(2)
    status = cluster.status()
    kinds = {failure.kind for failure in status.without(victim).failures}
    assert status.operations
    assert "operation" in kinds or victim != "n4"
    assert (kinds <= {"operation"}) == requests_succeed_without(cluster, [victim])


@pytest.mark.slow
@pytest.mark.parametrize("victims", [["n3"], ["n2", "n3"]])
def test_status_reports_whether_the_survivors_serve(victims: list[str]) -> None:
    cluster = start(3, 1, "masterless")
    is_served = requests_succeed_without(cluster, victims)
    assert serves_despite_failures(cluster.status().view, cluster._world.now) == is_served


class Counter(JsonRoom):
    name = "counter"

    def handle_call(self, state, message, room):
        state["count"] = state.get("count", 0) + 1
        return state["count"]


@pytest.mark.slow
@pytest.mark.parametrize("keep", ["memory", "checkpoint"])
def test_prediction_matches_the_loss_of_a_room(keep) -> None:
    cluster = start(3, 1, "masterless", rooms=[Counter])
    client = cluster.client()
    client.open_room("r", "counter", keep=keep)
    client.call_room("r", None)
    status = cluster.status()
    (host,) = (each.node for each in status.view.rooms.by_name["r"].instances)
    prediction = status.without(host)
    assert requests_succeed_without(cluster, [host])
    survived = client.call_room("r", None).value == 2
    assert (prediction.outcome == "safe") == bool(prediction.failovers) == survived
