"""Tests of CRDT values in a simulated cluster."""

from __future__ import annotations

from random import Random
from typing import cast

import pytest

from cluster.protocol.effects import DropRecord
from cluster.protocol.inputs import RequestId
from cluster.protocol.messages import (
    Forward,
    Forwarded,
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    ReplicaWrite,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import (
    CounterAdd,
    LwwSet,
    MapUpdate,
    RegisterSet,
    SetAdd,
    SetRemove,
    Update,
)
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import merge
from cluster.protocol.store.ring import partition_of
from cluster.values.members import MemberState, NodeId
from tests.support.world import World

NAMES = ("n1", "n2", "n3", "n4", "n5")


def non_owners(world: World, key: bytes) -> list[str]:
    """Return the nodes that don't own the key."""
    return [name for name in sorted(world.hosts) if name not in world.owners(key)]


def update(world: World, at: str, key: bytes, change: Update) -> WriteResponse:
    response = world.call(at, UpdateRequest(key, change))
    assert isinstance(response, WriteResponse), response
    return response


def read(world: World, at: str, key: bytes) -> tuple[str, object] | None:
    response = world.call(at, GetRequest(key))
    assert isinstance(response, ReadResponse), response
    return type_and_value(response.versions)


@pytest.mark.slow
def test_concurrent_updates_through_all_nodes_converge(world: World) -> None:
    asked = [
        world.ask(at, UpdateRequest(b"score", CounterAdd(i + 1))) for i, at in enumerate(NAMES)
    ]
    world.until(lambda: all(r in world.replies for r in asked), 3, "answers")
    world.run(0.1)
    for at in NAMES:
        assert read(world, at, b"score") == ("counter", 15)
    update(world, "n3", b"score", CounterAdd(-5))
    world.run(0.1)
    assert read(world, "n4", b"score") == ("counter", 10)


@pytest.mark.slow
def test_each_type_is_read_back_with_its_type_and_value(world: World) -> None:
    update(world, "n1", b"set", SetAdd(("b", "a", 3)))
    update(world, "n1", b"map", MapUpdate("points", CounterAdd(2)))
    update(world, "n1", b"map", MapUpdate("tags", SetAdd(("x",))))
    update(world, "n1", b"register", RegisterSet("one"))
    update(world, "n1", b"lww", LwwSet("last"))
    world.run(0.1)
    assert read(world, "n2", b"set") == ("set", [3, "a", "b"])
    assert read(world, "n2", b"map") == ("map", {"points": 2, "tags": ["x"]})
    assert read(world, "n2", b"register") == ("register", ["one"])
    assert read(world, "n2", b"lww") == ("lww", "last")


@pytest.mark.slow
def test_update_of_another_type_is_rejected_and_stores_nothing(world: World) -> None:
    update(world, "n1", b"key", CounterAdd(1))
    world.run(0.1)
    for request in (UpdateRequest(b"key", SetAdd(("x",))), PutRequest(b"key", b"blind")):
        refused = world.call("n2", request)
        assert isinstance(refused, Refusal)
        assert (refused.status, refused.error) == (409, "does not fit")
    assert read(world, "n3", b"key") == ("counter", 1)
    response = world.call("n1", GetRequest(b"key"))
    assert isinstance(response, ReadResponse)
    replaced = world.call("n1", PutRequest(b"key", b"v", context=response.versions.context))
    assert isinstance(replaced, WriteResponse)
    world.run(0.1)
    after = world.call("n2", GetRequest(b"key"))
    assert isinstance(after, ReadResponse)
    assert [s.value for s in after.versions.siblings] == [b"v"]


@pytest.mark.slow
def test_put_with_a_reserved_crdt_content_type_is_rejected(world: World) -> None:
    forged = PutRequest(b"key", b"\x92\x80\x92\x80\x90", "Application/VND.masterless.counter")
    refused = world.call("n1", forged)
    assert isinstance(refused, Refusal)
    assert refused.status == 400


@pytest.mark.slow
def test_updates_from_both_sides_of_a_partition_are_merged(world: World) -> None:
    world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    world.run(12)
    for i in range(10):
        update(world, "n1", b"score", CounterAdd(1))
        update(world, "n4", b"score", CounterAdd(100))
        update(world, "n2", b"set", SetAdd((i,)))
        update(world, "n5", b"set", SetAdd((i + 5,)))
    update(world, "n2", b"set", SetRemove((5,)))
    world.heal()
    world.until(lambda: world.agreed() and world.drained(), 20, "one view again")
    for at in NAMES:
        assert read(world, at, b"score") == ("counter", 1_010)
        assert read(world, at, b"set") == ("set", list(range(15)))


@pytest.mark.slow
def test_update_with_a_lost_response_is_indeterminate_and_not_retried(
    world: World,
) -> None:
    key = b"score"
    at = non_owners(world, key)[0]
    for owner in world.owners(key):
        world.cut(owner, at)
    response = world.call(at, UpdateRequest(key, CounterAdd(1)))
    assert isinstance(response, WriteResponse)
    assert response.outcome == "maybe written"
    assert len([p for a, _, p in world.sent if a == at and isinstance(p.body, Forward)]) == 1
    world.heal()
    world.until(lambda: world.agreed() and world.drained(), 20, "calm")
    assert read(world, world.owners(key)[0], key) == ("counter", 1)


@pytest.mark.slow
def test_put_with_a_lost_response_is_forwarded_again(world: World) -> None:
    key = b"score"
    at = non_owners(world, key)[0]
    world.cut(world.owners(key)[0], at)
    response = world.call(at, PutRequest(key, b"v"))
    assert isinstance(response, WriteResponse)
    assert response.outcome == "ok"
    assert any(isinstance(p.body, Forwarded) for _, _, p in world.sent)


@pytest.mark.slow
def test_dot_is_not_reused_after_a_failed_disk_write(world: World) -> None:
    """A failed disk write is rolled back locally, but the peers already have its version identifier
    (dot). Reusing that dot would lose an update.

    Without `Replica.retire_writer_ids`, the counter reads 2 or 3, depending on the replica.
    """
    key = b"score"
    owner = world.owners(key)[0]
    update(world, owner, key, CounterAdd(1))
    world.run(0.1)
    world.hosts[owner].disk.full = True
    first = world.call(owner, UpdateRequest(key, CounterAdd(1)))
    assert isinstance(first, WriteResponse)
    world.hosts[owner].disk.full = False
    second = world.call(owner, UpdateRequest(key, CounterAdd(1)))
    assert isinstance(second, WriteResponse)
    world.until(lambda: world.agreed() and world.drained(), 20, "calm")
    world.run(1)
    held = [world.node(name).replica.read(partition_of(key, 64), key) for name in world.owners(key)]
    whole = merge(merge(held[0], held[1]), held[2])
    assert type_and_value(whole) == ("counter", 3)
    assert {read(world, at, key) for at in NAMES} <= {("counter", 3)}
    dots: dict[tuple[str, int], set[bytes | None]] = {}
    for _, _, packet in world.sent:
        if isinstance(packet.body, ReplicaWrite):
            for s in packet.body.versions.siblings:
                dots.setdefault((s.actor, s.counter), set()).add(s.value)
    assert all(len(contents) == 1 for contents in dots.values())


@pytest.mark.slow
@pytest.mark.parametrize("how", ["restarted", "wiped", "dropped and got it back"])
def test_replica_uses_a_new_actor_after_a_restart_wipe_or_drop(world: World, how: str) -> None:
    key = b"score"
    partition = partition_of(key, 64)
    owner = world.owners(key)[0]

    def actors() -> set[str]:
        held = world.node(owner).replica.read(partition, key)
        return {actor for actor in held.context if actor.startswith(f"{owner}.")}

    for _ in range(3):
        update(world, owner, key, CounterAdd(1))
    before = actors()
    assert len(before) == 1
    world.run(0.1)
    if how == "dropped and got it back":
        world.change_disk(owner, DropRecord(partition, key))
        world.call(owner, GetRequest(key))  # Read repair restores the record.
    else:
        world.kill(owner)
        world.run(0.5)
        world.start(owner, ("n1" if owner != "n1" else "n2",), wipe=how == "wiped")
    world.until(lambda: world.agreed() and world.drained(), 20, "calm")
    update(world, owner, key, CounterAdd(1))
    world.run(0.1)
    assert len(actors() - before) == 1
    assert {read(world, at, key) for at in NAMES} == {("counter", 4)}


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", range(6))
def test_counters_and_sets_are_exact_under_random_faults(seed: int) -> None:
    print(f"seed {seed}")
    rng = Random(seed)
    world = World(5, seed=seed)
    world.until(world.agreed, 20, "a ring")
    keys = [b"c%d" % i for i in range(4)]
    asked: list[tuple[RequestId, bytes, int]] = []
    for _ in range(6):
        fault = rng.choice(["kill", "pause", "partition", "full", "wipe"])
        victim = rng.choice(sorted(world.hosts))
        if fault in ("kill", "wipe"):
            world.kill(victim)
        elif fault == "pause":
            world.pause(victim)
        elif fault == "partition":
            names = sorted(world.hosts)
            rng.shuffle(names)
            world.partition(tuple(names[:2]), tuple(names[2:]))
        else:
            world.hosts[victim].disk.full = True
        for _ in range(int(rng.choice([1, 4, 12]) / 0.1)):
            at = rng.choice([n.name for n in world.live()])
            key = rng.choice(keys)
            number = len(asked)
            asked.append((world.ask(at, UpdateRequest(key, CounterAdd(1))), key, number))
            asked.append((world.ask(at, UpdateRequest(b"set", SetAdd((number,)))), b"set", number))
            world.run(0.1)
        if fault in ("kill", "wipe"):
            others = tuple(n for n in sorted(world.hosts) if n != victim)
            world.start(victim, others[:1], wipe=fault == "wipe")
        elif fault == "pause":
            world.resume(victim)
        world.heal()
        world.hosts[NodeId(victim)].disk.full = False
        world.until(lambda: world.agreed() and world.drained(), 40, f"calm after {fault} {victim}")
    world.run(3)
    sure: dict[bytes, set[int]] = {key: set() for key in [*keys, b"set"]}
    maybe: dict[bytes, set[int]] = {key: set() for key in [*keys, b"set"]}
    for request, key, number in asked:
        answer = world.replies.get(request)
        if isinstance(answer, WriteResponse) and answer.outcome == "ok":
            sure[key].add(number)
        elif not isinstance(answer, Refusal):
            maybe[key].add(number)
    assert sum(map(len, sure.values())) > 100
    for key in keys:
        found = read(world, rng.choice(NAMES), key)
        assert found is not None
        assert isinstance(found[1], int)
        assert len(sure[key]) <= found[1] <= len(sure[key]) + len(maybe[key])
    found = read(world, rng.choice(NAMES), b"set")
    assert found is not None
    shown = cast("list[int]", found[1])
    assert sure[b"set"] <= set(shown) <= sure[b"set"] | maybe[b"set"]


@pytest.mark.slow
def test_counter_accepts_updates_while_an_owner_is_dead(world: World) -> None:
    key = b"score"
    gone = world.owners(key)[0]
    world.kill(gone)
    world.until(lambda: world.all_see(gone, MemberState.DEAD), 5)
    live = [n.name for n in world.live()]
    for i in range(20):
        assert update(world, live[i % 4], key, CounterAdd(1)).outcome == "ok"
    world.start(gone)
    world.until(lambda: world.agreed() and world.drained(), 10, "hints to drain")
    assert read(world, gone, key) == ("counter", 20)
