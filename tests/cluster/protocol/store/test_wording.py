"""Tests of the exact text of the store's errors, and of the status messages of its blocked tasks."""

from __future__ import annotations

import pytest

from cluster.config import DEMO, DataConfig
from cluster.facts.node import ReapingWaited, TransferWaited
from cluster.protocol.inputs import DrainCommand
from cluster.protocol.messages import DeleteRequest, PutRequest, Refusal, WriteResponse
from cluster.protocol.records.crdt import CounterAdd, MapUpdate, RegisterSet, SetAdd, Update
from cluster.protocol.records.typed_records import UpdateRejection, apply_crdt_update
from cluster.protocol.records.versions import EMPTY, Versions, merge
from cluster.protocol.store.replica import TYPED_VALUE_CONFLICT
from cluster.protocol.store.ring import PlanError, build_ring, plan_ring_change
from cluster.protocol.store.transfer import CANCELLED
from cluster.sim.simulator import NO_SPACE
from cluster.values.members import MemberState, NodeId
from tests.support.world import World

LIMITS = DataConfig(set_elements_max=3, map_fields_max=1, value_bytes_max=400)


def apply_update(update: Update, actor: str = "n1.1.1") -> Versions:
    versions = apply_crdt_update(EMPTY, actor, update, 1, LIMITS)
    assert isinstance(versions, Versions)
    return versions


COUNTER = apply_update(CounterAdd(1))


@pytest.mark.parametrize(
    ("versions", "update", "text"),
    [
        (COUNTER, SetAdd(("x",)), "the key contains a counter, not a set"),
        (
            merge(COUNTER, apply_update(SetAdd(("x",)), "n2.1.1")),
            CounterAdd(1),
            "the key contains conflicting values",
        ),
        (EMPTY, SetAdd((1, 2, 3, 4)), "the set would exceed the limit of 3 elements"),
        (
            apply_update(MapUpdate("a", CounterAdd(1))),
            MapUpdate("b", CounterAdd(1)),
            "the map would exceed the limit of 1 fields",
        ),
        (EMPTY, RegisterSet("x" * 500), "the value would have 525 bytes, but the limit is 400"),
    ],
)
def test_wording_of_rejected_updates(versions: Versions, update: Update, text: str) -> None:
    misfit = apply_crdt_update(versions, "n1.1.1", update, 1, LIMITS)
    assert isinstance(misfit, UpdateRejection)
    assert misfit.why.startswith(text)


@pytest.mark.parametrize(
    ("joins", "drains", "text"),
    [
        (("n1",), (), "n1 cannot join because it is already in the ring"),
        ((), ("n9",), "n9 cannot be drained because it is not in the ring"),
        ((), ("n1",), "would leave no nodes"),
    ],
)
def test_wording_of_invalid_plans(
    joins: tuple[NodeId, ...], drains: tuple[NodeId, ...], text: str
) -> None:
    slack = DEMO.ring.load_slack
    with pytest.raises(PlanError, match=text):
        plan_ring_change(build_ring((NodeId("n1"),), 4, 3, slack), joins, drains, 3, slack, [0] * 4)


def test_wording_of_fixed_messages() -> None:
    assert CANCELLED == "cancelled by the operator"
    assert NO_SPACE == "no space left on device"
    assert TYPED_VALUE_CONFLICT.detail.startswith("not written: the key contains a typed value")


def test_wording_of_a_write_without_a_quorum() -> None:
    response = World(1).call("n1", PutRequest(b"key", b"v"))
    assert isinstance(response, Refusal)
    assert response.detail.startswith("not written")


def form_cluster(size: int) -> World:
    world = World(size)
    world.until(world.agreed, 5, "a ring")
    return world


@pytest.mark.slow
def test_wording_of_a_waiting_transfer() -> None:
    world = form_cluster(3)
    world.call("n1", PutRequest(b"key", b"value", w=3))  # Otherwise, n4 waits for all members.
    world.kill("n2")
    world.kill("n3")
    world.until(lambda: world.all_see("n3", MemberState.DEAD), 5)
    world.start("n4", ("n1",))
    world.run(3)
    assert "n2 to return" in {fact.waiting_on for fact in world.told(TransferWaited)}


@pytest.mark.slow
def test_wording_of_waiting_tombstones() -> None:
    world = form_cluster(3)
    written = world.call("n1", PutRequest(b"key", b"v"))
    assert isinstance(written, WriteResponse)
    world.kill("n3")
    world.call("n1", DeleteRequest(b"key", written.context))
    world.until(lambda: bool(world.told(ReapingWaited)), 90)
    assert world.told(ReapingWaited)[0].waiting_on == "n3 to return"


@pytest.mark.slow
def test_wording_of_a_waiting_drain() -> None:
    world = form_cluster(4)
    world.call("n1", PutRequest(b"key", b"v"))
    owner = world.owners(b"key")[0]
    world.call(owner, DrainCommand(on=True))

    def waits_for_a_partition() -> bool:
        row = world.node(owner).drain.progress()
        return row is not None and " to receive partition " in row.waiting_on

    world.until(waits_for_a_partition, 5)
