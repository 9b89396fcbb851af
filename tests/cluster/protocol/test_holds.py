"""Tests that a hold delays its timers, and that it can't harm a cluster."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, HOLD_LEASE_US, SECOND
from cluster.protocol.inputs import DrainCommand, HoldCommand, SnapshotQuery
from cluster.protocol.messages import DeleteRequest, GetRequest, PutRequest
from cluster.protocol.store.ring import partition_of
from tests.support.world import World

KEY = b"cart"
PARTITION = partition_of(KEY, 64)
ALL_TIMERS = ("anti-entropy", "hint-expiry", "removal")
LEASE_S = HOLD_LEASE_US // SECOND
QUICK = replace(
    DEMO,
    membership=replace(DEMO.membership, evict_after_us=2 * SECOND),
    data=replace(DEMO.data, hint_window_us=2 * SECOND),
    reap=replace(DEMO.reap, tombstone_grace_us=2 * SECOND),
)


@pytest.fixture
def world() -> World:
    made = World(5, config=QUICK)
    made.until(made.agreed, 5, "a ring")
    made.run(1)  # The new nodes finish loading their partitions.
    return made


def wait(world: World, seconds: int, timers=None) -> None:
    """Let time pass. With `timers`, renew their hold on every running node."""
    for _ in range(seconds):
        for name, host in world.hosts.items():
            if timers is not None and host.running:
                world.call(name, HoldCommand(timers))
        world.run(1)


def snapshot(world: World, name: str):
    return world.call(name, SnapshotQuery()).payload


def stored(world: World, name: str) -> list[bytes]:
    record = world.hosts[name].disk.record(PARTITION, KEY)
    return [each.value for each in record.versions.siblings if each.value] if record else []


def miss_write(world: World, timers) -> tuple[str, str]:
    """Kill a replica, and write the key. Return that replica and another one."""
    victim, peer, _ = world.owners(KEY)
    world.kill(victim)
    wait(world, 1, timers)
    assert world.call(peer, PutRequest(KEY, b"tea")).outcome == "ok"
    wait(world, 5, timers)
    return victim, peer


@pytest.mark.slow
def test_dead_member_stays_on_the_ring_until_the_hold_ends(world) -> None:
    victim, peer = miss_write(world, ("removal",))
    assert victim in snapshot(world, peer).ring.members
    wait(world, 2, ())
    assert victim not in snapshot(world, peer).ring.members


@pytest.mark.slow
@pytest.mark.parametrize(("remaining", "is_removed"), [(("hint-expiry",), True), ((), False)])
def test_hold_that_releases_only_the_removal_skips_its_timeout(remaining, is_removed) -> None:
    membership = replace(QUICK.membership, evict_after_us=60 * SECOND)
    world = World(5, config=replace(QUICK, membership=membership))
    world.until(world.agreed, 5, "a ring")
    world.run(1)
    victim, peer = miss_write(world, ("hint-expiry", "removal"))
    wait(world, 1, remaining)
    assert (victim not in snapshot(world, peer).ring.members) == is_removed


@pytest.mark.slow
def test_held_hint_is_delivered_after_its_usual_expiry(world) -> None:
    victim, _ = miss_write(world, ALL_TIMERS)
    world.start(victim)
    wait(world, 2, ALL_TIMERS)
    assert stored(world, victim) == [b"tea"]


@pytest.mark.slow
def test_restarted_replica_without_a_hold_cannot_start_anti_entropy(world) -> None:
    victim, _ = miss_write(world, ("anti-entropy", "removal"))
    world.start(victim)
    wait(world, 8)
    assert stored(world, victim) == []
    wait(world, 4, ())
    assert stored(world, victim) == [b"tea"]


@pytest.mark.slow
def test_hold_expires_after_a_lease_of_running_time(world) -> None:
    wait(world, 1, ALL_TIMERS)
    for name in world.hosts:
        world.pause(name)
    wait(world, 10 * LEASE_S)
    for name in world.hosts:
        world.resume(name)
    wait(world, LEASE_S - 3)
    assert snapshot(world, "n1").held_timers == ALL_TIMERS
    wait(world, 3)
    expired = snapshot(world, "n1")
    assert (expired.held_timers, expired.hold_expired_at > 0) == ((), True)


@pytest.mark.slow
def test_hold_does_not_survive_a_restart(world) -> None:
    wait(world, 1, ALL_TIMERS)
    world.kill("n1")
    world.start("n1")
    assert snapshot(world, "n1").held_timers == ()


@pytest.mark.slow
def test_drain_finishes_during_a_hold(world) -> None:
    owner = world.owners(KEY)[0]
    world.call(owner, PutRequest(KEY, b"tea"))
    wait(world, 1, ALL_TIMERS)
    world.call(owner, DrainCommand(on=True))
    wait(world, 6, ALL_TIMERS)
    assert snapshot(world, owner).drain.done


@pytest.mark.slow
@pytest.mark.parametrize("timers", [ALL_TIMERS, ("anti-entropy", "removal")])
def test_deleted_key_does_not_return_after_a_long_hold(world, timers) -> None:
    victim, peer, _ = world.owners(KEY)
    world.call(peer, PutRequest(KEY, b"tea"))
    wait(world, 1)
    world.kill(victim)
    wait(world, 1, timers)
    context = world.call(peer, GetRequest(KEY)).versions.context
    assert world.call(peer, DeleteRequest(KEY, context)).outcome == "ok"
    wait(world, 20, timers)
    assert stored(world, victim) == [b"tea"]
    world.start(victim)
    wait(world, 10, timers)
    wait(world, 10, ())
    assert [name for name in world.hosts if stored(world, name)] == []
