"""Tests of hint expiry, removal of surplus replicas, and speculative reads."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, MS, SECOND
from cluster.facts.node import CopiesDropped, HintsExpired, MetricsReported
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse, WriteResponse
from cluster.protocol.store.ring import partition_of
from cluster.values.members import MemberState, NodeId
from tests.support.world import World

STUBBORN = replace(DEMO.membership, evict_after_us=600 * SECOND)
"""Membership settings under which dead nodes stay on the ring."""


def ring(size: int = 5, hint_window_us: int = 0) -> World:
    config = DEMO
    if hint_window_us:
        data = replace(DEMO.data, hint_window_us=hint_window_us)
        config = replace(DEMO, data=data, membership=STUBBORN)
    world = World(size, config=config)
    world.until(world.agreed, 5, "a ring")
    return world


def put(world: World, at: str, key: bytes, value: bytes) -> None:
    response = world.call(at, PutRequest(key, value))
    assert isinstance(response, WriteResponse)
    assert response.outcome == "ok", response


def holders(world: World, key: bytes) -> set[NodeId]:
    partition = partition_of(key, 64)
    return {n for n, host in world.hosts.items() if host.disk.record(partition, key) is not None}


def keys(count: int) -> list[bytes]:
    return [b"key%d" % i for i in range(count)]


# --- hints ---------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_hint_is_not_dropped_on_restart() -> None:
    world = ring()
    gone = world.owners(b"key0")[0]
    world.kill(gone)
    world.until(lambda: world.all_see(gone, MemberState.DEAD), 5)
    at = world.live()[0].name
    for key in keys(30):
        put(world, at, key, b"v")
    world.run(0.5)
    before = {
        n.name: n.hints.counts_by_target() for n in world.live() if n.hints.counts_by_target()
    }
    assert before
    for name in before:
        world.kill(name)
        world.start(name)
        assert world.node(name).hints.counts_by_target() == before[name]


@pytest.mark.slow
def test_hint_expiry_is_reported_and_the_record_still_reaches_its_owner() -> None:
    world = ring(hint_window_us=3 * SECOND)
    gone = world.owners(b"key0")[0]
    world.kill(gone)
    world.until(lambda: world.all_see(gone, MemberState.DEAD), 5)
    at = world.live()[0].name
    for key in keys(40):
        put(world, at, key, b"v")
    world.run(0.5)
    owed = sum(node.hints.count_for_target(gone) for node in world.live())
    held = {key: holders(world, key) for key in keys(40)}
    assert owed > 0
    world.until(lambda: world.drained(), 6, "the hints to expire")
    world.run(0.1)  # A node reports the expiry once its disk has committed the removal.
    expired = world.told(HintsExpired)
    assert sum(e.count for e in expired) == owed
    assert all(e.target == gone and 0 < e.oldest_at < world.now - 3 * SECOND for e in expired)
    assert {key: holders(world, key) for key in keys(40)} == held
    world.start(gone)
    mine = [key for key in keys(40) if gone in world.owners(key)]
    world.until(lambda: all(gone in holders(world, key) for key in mine), 10, "the way home")
    world.until(lambda: all(holders(world, k) == set(world.owners(k)) for k in keys(40)), 10)


@pytest.mark.slow
def test_unexpired_hint_is_kept() -> None:
    world = ring(hint_window_us=60 * SECOND)
    gone = world.owners(b"key0")[0]
    world.kill(gone)
    world.until(lambda: world.all_see(gone, MemberState.DEAD), 5)
    put(world, world.live()[0].name, b"key0", b"v")
    world.run(20)
    assert not world.drained()
    assert world.told(HintsExpired) == []


@pytest.mark.slow
def test_three_node_cluster_delivers_hints_to_a_restarted_node() -> None:
    """The cluster has no fallback node that could store the hints."""
    world = World(3, config=replace(DEMO, membership=STUBBORN))
    world.until(world.agreed, 5, "a ring")
    world.kill("n3")
    world.until(lambda: world.all_see("n3", MemberState.DEAD), 5)
    for number, key in enumerate(keys(40)):
        put(world, f"n{number % 2 + 1}", key, b"v")
    world.run(0.5)
    assert sum(node.hints.count_for_target(NodeId("n3")) for node in world.live()) == 40
    world.start("n3")
    world.until(lambda: all("n3" in holders(world, key) for key in keys(40)), 3, "its hints")
    world.until(lambda: world.drained(), 3)


# --- surplus replicas ----------------------------------------------------------------------------


@pytest.mark.slow
def test_former_owner_drops_its_replicas_once_every_owner_has_them() -> None:
    world = ring(4)
    for key in keys(120):
        put(world, "n1", key, b"v")
    world.start("n5", ("n1",))
    world.until(lambda: world.agreed() and len(world.node("n1").placement.ring.members) == 5, 10)

    def at_home() -> bool:
        return all(holders(world, key) == set(world.owners(key)) for key in keys(120))

    assert not at_home()
    world.until(at_home, 20, "only owners to hold copies")
    assert sum(c.keys for c in world.told(CopiesDropped)) > 0
    for key in keys(120):
        response = world.call("n5", GetRequest(key, r=3))
        assert isinstance(response, ReadResponse)
        assert {s.value for s in response.versions.siblings} == {b"v"}


@pytest.mark.slow
def test_no_replica_is_dropped_while_an_owner_is_down() -> None:
    world = ring(4)
    for key in keys(120):
        put(world, "n1", key, b"v")
    world.start("n5", ("n1",))
    world.until(lambda: len(world.node("n1").placement.ring.members) == 5, 10)
    world.kill("n5")
    before = {key: holders(world, key) - {NodeId("n5")} for key in keys(120)}
    world.run(6)  # Wait for less than the eviction timeout, so that n5 stays on the ring.
    foreign = [key for key in keys(120) if "n5" in world.owners(key)]
    assert foreign
    for key in foreign:
        assert holders(world, key) - {NodeId("n5")} == before[key]


@pytest.mark.slow
def test_replica_count_never_drops_during_a_rebalance() -> None:
    world = ring(4)
    for key in keys(100):
        put(world, "n1", key, b"v")
    world.run(1)
    world.start("n5", ("n1",))
    world.start("n6", ("n1",))
    for _ in range(400):
        world.run(0.05)
        assert all(len(holders(world, key)) >= 3 for key in keys(100))
    assert world.told(CopiesDropped)


@pytest.mark.slow
def test_write_during_a_rebalance_is_not_dropped_with_the_old_replica() -> None:
    world = ring(4)
    for key in keys(60):
        put(world, "n1", key, b"old")
    world.start("n5", ("n1",))
    for i in range(600):
        put(world, f"n{i % 4 + 1}", b"key%d" % (i % 60), b"new%d" % i)
    world.until(lambda: world.agreed() and world.drained(), 20)
    world.run(10)
    for number, key in enumerate(keys(60)):
        response = world.call("n5", GetRequest(key, r=3))
        assert isinstance(response, ReadResponse)
        values = {s.value for s in response.versions.siblings}
        assert {b"new%d" % i for i in range(number, 600, 60)} <= values


# --- speculative reads ---------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("speculative", [True, False])
def test_one_slow_replica_does_not_slow_a_read(speculative: bool) -> None:
    after = DEMO.data.speculate_after_us if speculative else DEMO.data.replica_timeout_us
    config = replace(DEMO, data=replace(DEMO.data, speculate_after_us=after))
    world = World(5, config=config)
    world.until(world.agreed, 5, "a ring")
    put(world, "n1", b"key", b"v")
    world.run(0.5)
    reader = world.owners(b"key")[0]
    slow = world.node(reader).placement.read_targets(partition_of(b"key", 64))[1]
    world.pause(slow)
    started = world.now
    response = world.call(reader, GetRequest(b"key"))
    took = world.now - started
    assert isinstance(response, ReadResponse)
    assert slow not in response.replicas
    if speculative:
        assert len(response.replicas) == 2
        assert after <= took <= after + 10 * MS
        world.run(0.3)
        assert sum(p.rates.speculated for p in world.told(MetricsReported, by=reader)) == 1
    else:
        assert took >= DEMO.data.replica_timeout_us


@pytest.mark.slow
def test_timely_reads_send_no_speculative_requests() -> None:
    world = ring()
    for key in keys(20):
        put(world, "n1", key, b"v")
        response = world.call("n2", GetRequest(key))
        assert isinstance(response, ReadResponse)
    world.run(0.5)
    assert sum(p.rates.speculated for p in world.told(MetricsReported)) == 0


@pytest.mark.slow
def test_speculative_read_still_satisfies_the_requested_quorum() -> None:
    world = ring()
    put(world, "n1", b"key", b"v")
    world.run(0.5)
    reader = world.owners(b"key")[0]
    slow = world.node(reader).placement.read_targets(partition_of(b"key", 64))[1]
    world.pause(slow)
    request = world.ask(reader, GetRequest(b"key", r=3, pr=3))
    world.run(0.5)
    assert request not in world.replies
    world.resume(slow)
    world.run(0.1)
    response = world.replies[request]
    assert isinstance(response, ReadResponse)
    assert response.primaries == 3
