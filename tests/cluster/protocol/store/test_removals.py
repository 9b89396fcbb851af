"""Tests that an element can be removed from a replicated set even through a replica that missed
the element's addition.
"""

from __future__ import annotations

import pytest

from cluster.protocol.effects import DropRecord, PutRecord
from cluster.protocol.messages import (
    GetRequest,
    ReadResponse,
    Refusal,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import (
    CounterAdd,
    MapRemove,
    MapUpdate,
    RegisterSet,
    SetAdd,
    SetRemove,
    Update,
)
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.store.ring import partition_of
from cluster.values.members import MemberState
from tests.support.world import World

pytestmark = pytest.mark.slow

KEY = b"list"
PARTITION = partition_of(KEY, 64)
MILK, NO_MILK = SetAdd(("milk",)), SetRemove(("milk",))


def apply(world: World, node: str, update: Update) -> None:
    response = world.call(node, UpdateRequest(KEY, update))
    assert isinstance(response, WriteResponse), response
    assert response.outcome == "ok"


def value(world: World) -> object:
    response = world.call(world.owners(KEY)[0], GetRequest(KEY, r=3))
    assert isinstance(response, ReadResponse)
    result = type_and_value(response.versions)
    assert result is not None
    return result[1]


def apply_without(world: World, update: Update, *stale: str) -> None:
    """Apply an update, and then roll it back on the nodes named in `stale`, as if they had missed
    it.
    """
    before = {name: host.disk.record(PARTITION, KEY) for name, host in world.hosts.items()}
    apply(world, next(name for name in world.owners(KEY) if name not in stale), update)
    world.run(0.02)
    for name, record in before.items():
        if name in stale:
            write = PutRecord(PARTITION, KEY, record) if record else DropRecord(PARTITION, KEY)
            world.change_disk(name, write)


@pytest.mark.parametrize("forwarded", [False, True])
@pytest.mark.parametrize(
    ("missed", "update", "expected"),
    [
        (MILK, NO_MILK, []),
        (MapUpdate("f", MILK), MapUpdate("f", NO_MILK), {}),
        (MapUpdate("f", CounterAdd(5)), MapRemove("f"), {}),
        (RegisterSet("a"), RegisterSet("b"), ["b"]),
        (MapUpdate("f", RegisterSet("a")), MapUpdate("f", RegisterSet("b")), {"f": ["b"]}),
    ],
)
def test_stale_replica_removes_the_write_that_it_missed(
    world: World, missed: Update, update: Update, expected: object, forwarded: bool
) -> None:
    owners = world.owners(KEY)
    apply_without(world, missed, owners[0])
    other = next(name for name in world.hosts if name not in owners)
    apply(world, other if forwarded else owners[0], update)
    assert value(world) == expected


@pytest.mark.parametrize("holder", [1, 2])
def test_removal_covers_an_addition_that_only_one_owner_has(world: World, holder: int) -> None:
    owners = world.owners(KEY)
    apply(world, owners[0], SetAdd(("bread",)))
    world.run(0.02)
    apply_without(world, MILK, *(name for name in owners if name != owners[holder]))
    apply(world, owners[0], NO_MILK)
    assert value(world) == ["bread"]


def test_removal_succeeds_while_one_owner_is_paused(world: World) -> None:
    first, _, last = world.owners(KEY)
    apply(world, first, MILK)
    world.pause(last)
    apply(world, first, NO_MILK)
    world.resume(last)
    assert value(world) == []


@pytest.mark.parametrize("detected", [False, True])
def test_removal_without_a_read_quorum_is_rejected(detected: bool) -> None:
    world = World(3)
    world.until(world.agreed, 5)
    apply(world, "n1", MILK)
    world.run(0.02)
    world.partition(("n1",), ("n2", "n3"))
    if detected:
        world.until(lambda: {world.sees("n1", n) for n in ("n2", "n3")} == {MemberState.DEAD}, 20)
    response = world.call("n1", UpdateRequest(KEY, NO_MILK, w=1))
    assert isinstance(response, Refusal)
    assert (response.status, response.error) == (503, "no quorum")
    record = world.hosts[world.node("n1").name].disk.record(PARTITION, KEY)
    assert record is not None
    assert type_and_value(record.versions) == ("set", ["milk"])


def test_register_is_set_without_a_read_quorum(world: World) -> None:
    first, *others = world.owners(KEY)
    for name in others:
        world.pause(name)
    apply(world, first, RegisterSet("a"))
