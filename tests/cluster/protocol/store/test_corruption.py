"""Tests that corrupt records are reported, counted and repaired from other replicas."""

from __future__ import annotations

import pytest

from cluster.config import DEMO, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported, RecordCorrupted, SnapshotTaken
from cluster.protocol.effects import Response
from cluster.protocol.inputs import SnapshotQuery
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse
from cluster.protocol.store.ring import partition_of
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from tests.support.world import World as Small

KEYS = 60


def agreed(world: World) -> bool:
    nodes = [host.node for host in world.hosts.values() if host.node is not None]
    return (
        len({node.placement.ring.digest for node in nodes}) == 1
        and len(nodes[0].placement.ring.members) == len(world.hosts)
        and not any(node.transfers.receiving for node in nodes)
    )


def populated_cluster(facts: list[Fact]) -> World:
    world = World(7, DEMO)
    world.watchers.append(facts.append)
    for index in range(1, 6):
        world.start(f"n{index}", ("n1",) if index > 1 else ())
    assert world.run_until(lambda: agreed(world), 20 * SECOND)
    answers: list[Response | None] = []
    for i in range(KEYS):
        world.ask("n1", PutRequest(b"key%d" % i, b"%d" % i), answers.append)
    assert world.run_until(lambda: len(answers) == KEYS, 5 * SECOND)
    world.run(world.now + SECOND)
    return world


@pytest.mark.slow
def test_corrupt_records_are_reported_and_repaired_without_client_reads() -> None:
    facts: list[Fact] = []
    world = populated_cluster(facts)
    disk = world.host("n2").disk
    spoiled = disk.partition_key_pairs()[:10]
    for place in spoiled:
        assert disk.try_corrupt_record(*place)
    period = DEMO.repair.rebuild_period_us + 2 * DEMO.repair.exchange_period_us
    assert world.run_until(lambda: not disk.corrupt_partition_key_pairs(), period + 5 * SECOND), (
        "never healed"
    )
    reported = [f.payload for f in facts if isinstance(f.payload, RecordCorrupted)]
    assert sum(t.count for t in reported) == 10
    assert {t.partition for t in reported} == {partition for partition, _ in spoiled}
    for partition, key in spoiled:
        assert disk.record(partition, key) is not None
    world.run(world.now + SECOND)
    metrics_reports = [
        f.payload for f in facts if isinstance(f.payload, MetricsReported) and f.node == "n2"
    ]
    assert metrics_reports[-1].corrupt_entries == 10


@pytest.mark.slow
def test_read_of_a_corrupt_record_uses_other_replicas_and_triggers_repair() -> None:
    facts: list[Fact] = []
    world = populated_cluster(facts)
    node = world.host("n2").node
    assert node is not None
    key = next(
        key
        for key in (b"key%d" % i for i in range(KEYS))
        if "n2" in node.placement.ring.owners[partition_of(key, 64)]
    )
    disk = world.host("n2").disk
    assert disk.try_corrupt_record(partition_of(key, 64), key)
    answers: list[Response | None] = []
    world.ask("n2", GetRequest(key), answers.append)
    assert world.run_until(lambda: bool(answers), 2 * SECOND)
    assert isinstance(answers[0], ReadResponse)
    assert {s.value for s in answers[0].versions.siblings} == {key[3:]}
    assert world.run_until(
        lambda: not disk.corrupt_partition_key_pairs(), 2 * DEMO.repair.exchange_period_us
    )


@pytest.mark.slow
def test_node_with_corrupt_metadata_restarts_and_refills_every_partition() -> None:
    world = Small(4)
    world.until(world.agreed, 5, "a ring")
    for i in range(KEYS):
        world.call("n1", PutRequest(b"key%d" % i, b"%d" % i))
    world.run(0.5)
    world.kill("n1")
    world.hosts[NodeId("n1")].disk.durable.metas["memory"] = b"\xc1 nonsense"
    world.start("n1")  # The node has no seeds, so only its corrupt metadata lists the peers.
    assert len(world.node("n1").transfers.receiving) == 64
    assert RecordCorrupted("memory", -1, 1) in world.told(RecordCorrupted, by="n1")
    world.until(world.agreed, 30, "the others to find it again")
    for i in range(KEYS):
        response = world.call("n1", GetRequest(b"key%d" % i))
        assert isinstance(response, ReadResponse)
        assert {s.value for s in response.versions.siblings} == {b"%d" % i}
    request = world.ask("n1", SnapshotQuery())
    snapshot = world.replies[request]
    assert isinstance(snapshot, Fact)
    assert isinstance(snapshot.payload, SnapshotTaken)
