"""The rules for the holders of a partition, and for the records of its loss."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.protocol.inputs import AcceptLossCommand, ForgetCommand
from cluster.protocol.messages import PushPull, TreeLeaves, TreeRoots
from cluster.protocol.store.losses import CLOSED_PER_PARTITION_MAX
from cluster.values.losses import Loss
from cluster.values.members import NodeId
from tests.cluster.protocol.membership.lone_node import EPOCH
from tests.support.scripted import (
    ALIVE,
    DEAD,
    LEFT,
    OLD,
    REMOVED,
    STRANGER,
    A,
    B,
    C,
    D,
    E,
    ScriptedNode,
)

LOSS = Loss(0, ((C, 0), (D, 0), (E, 0)), serial=1, needed=1)


def aware_of(*losses: Loss) -> ScriptedNode:
    """Return a node that has learned of losses from B. C, D and E are dead."""
    node = ScriptedNode()
    for name in (C, D, E):
        node.mark(name, DEAD)
    node.receive(B, PushPull((), True, losses=losses))
    return node


def states(node: ScriptedNode) -> list[str]:
    return [row.state for row in node.core.transfers.losses.status_rows()]


def holders(node: ScriptedNode) -> list[NodeId]:
    return [name for name, _ in node.core.transfers.holders.of(0)]


@pytest.mark.parametrize(
    ("epoch", "same_ring", "remaining"),
    [(EPOCH, True, [A, B, D]), (EPOCH, False, [A, B, C, D]), (EPOCH + 1, True, [A, B, C, D])],
)
def test_former_owner_is_a_holder_until_every_owner_has_filled_this_ring(
    epoch, same_ring, remaining
):
    node = ScriptedNode()
    earlier = node.core.placement.ring.digest
    node.mark(C, REMOVED)
    node.update_ring()
    current = node.core.placement.ring.digest
    for name in (B, E, STRANGER):
        node.core.transfers.on_peer_filled(name, EPOCH, current)
    assert holders(node) == [A, B, C, D]
    node.core.transfers.on_peer_filled(D, epoch, current if same_ring else earlier)
    assert holders(node) == remaining


def test_dead_owner_becomes_a_holder_only_when_it_returns():
    node = ScriptedNode()
    node.mark(D, DEAD)
    node.mark(C, REMOVED)
    node.update_ring()
    for state in (DEAD, ALIVE):
        node.mark(D, state)
        assert (D in holders(node)) == (state is ALIVE)


def test_member_that_left_drained_is_no_holder():
    node = ScriptedNode()
    node.mark(C, LEFT, draining=True)
    assert holders(node) == [A, B]


@pytest.mark.parametrize(("missing", "recorded"), [(2, 0), (3, 1)])
def test_empty_start_is_a_loss_only_if_every_replica_might_be_missing(missing, recorded):
    node = aware_of()
    node.core.transfers.losses.record_empty_start(0, set(LOSS.holders[:missing]))
    assert len(states(node)) == recorded


@pytest.mark.parametrize(
    ("needed", "disk", "state"), [(1, 0, "returning"), (2, 5, "unreachable"), (3, 5, "lost")]
)
def test_only_a_holder_with_the_same_disk_can_return_the_data(needed, disk, state):
    node = aware_of(replace(LOSS, needed=needed))
    node.mark(C, ALIVE, disk=disk)
    node.fire("losses")
    assert states(node) == [state]


@pytest.mark.parametrize(("returned", "is_certain"), [((), True), (((C, 0),), False)])
def test_loss_is_certain_only_if_no_holder_has_returned(returned, is_certain):
    node = aware_of(replace(LOSS, needed=2, returned=returned, started_empty=True))
    for name in (C, D, E):
        node.mark(name, ALIVE, disk=5)
    (row,) = node.core.transfers.losses.status_rows()
    assert (row.state, row.is_certain, row.might_be_empty) == ("lost", is_certain, is_certain)


def test_closed_loss_is_announced_and_saved_and_cannot_be_reopened_by_a_peer():
    node = aware_of(LOSS)
    node.fire("losses")
    assert node.recipients(PushPull) == []
    node.restart()
    node.sends(PushPull)
    node.ask(AcceptLossCommand(None))
    node.fire("losses")
    assert node.expect(PushPull, B).losses == (replace(LOSS, accepted=True),)
    node.receive(B, PushPull((), True, losses=(LOSS, replace(LOSS, partition=1))))
    assert (states(node), ("losses",) in node.timers) == ([], False)


def test_second_loss_of_the_same_holders_is_open_even_if_the_clock_is_behind():
    node = aware_of(replace(LOSS, serial=2**50, accepted=True))
    node.core.transfers.losses.record_empty_start(0, set(LOSS.holders))
    assert states(node) == ["unreachable"]


def test_only_closed_records_are_discarded_at_the_limit():
    count = CLOSED_PER_PARTITION_MAX + 1
    closed = [Loss(0, ((C, serial),), serial, 1, accepted=True) for serial in range(2, 2 + count)]
    assert aware_of(LOSS, *closed).core.transfers.losses.records == (LOSS, *closed[1:])


@pytest.mark.parametrize(("disk", "remaining"), [(0, []), (5, ["unreachable"])])
def test_holder_that_left_drained_has_returned_the_data_of_that_disk(disk, remaining):
    node = aware_of(LOSS)
    node.mark(C, LEFT, draining=True, disk=disk)
    node.fire("losses")
    assert states(node) == remaining


def test_own_data_has_returned_when_the_ring_has_settled_and_the_owners_confirm_it():
    node = aware_of(replace(LOSS, holders=((A, EPOCH), (C, 0))))
    node.store(OLD)
    for _ in range(4):
        node.fire("losses")
    assert not node.core.transfers.is_complete()
    node.now += node.config.repair.exchange_period_us
    node.fire("antientropy")
    node.receive(B, TreeLeaves(node.expect(TreeRoots, B).number))
    node.fire("losses")
    assert node.core.transfers.is_complete()


def test_loss_ends_when_every_missing_holder_is_forgotten():
    node = aware_of(LOSS)
    assert not node.core.transfers.losses.awaits_data_of(A)
    for name in (C, D, E):
        assert states(node)
        node.ask(ForgetCommand((name,)))
        node.fire("losses")
    assert states(node) == []


def test_holder_without_data_waits_for_the_ring_to_settle():
    node = ScriptedNode(E)
    node.receive(B, PushPull((), True, losses=(replace(LOSS, holders=((E, EPOCH),)),)))
    for _ in range(3):
        assert states(node) == ["returning"]
        node.fire("losses")
    assert states(node) == []


def test_pending_loss_counts_two_disks_of_one_member_once():
    node = aware_of()
    pending = Loss(0, ((C, 1), (C, 2), (D, 0)), serial=1, needed=2)
    node.core.transfers.unread_holders.add(pending)
    node.mark(C, ALIVE, disk=3)
    (loss,) = node.core.transfers.losses.of(0)
    assert (loss.holders, loss.needed) == (((C, 1), (D, 0)), 1)


@pytest.mark.parametrize(("first_disk", "is_certain"), [(0, True), (1, False)])
def test_empty_start_is_not_certain_if_a_holder_has_handed_its_data_over(first_disk, is_certain):
    node = ScriptedNode()
    for name in (C, D):
        node.mark(name, ALIVE, disk=2)
    node.mark(E, ALIVE, disk=2, first_disk=first_disk)
    node.core.transfers.losses.record_empty_start(0, {(C, 1), (D, 1), (E, 1)})
    assert any(row.is_certain for row in node.core.transfers.losses.status_rows()) == is_certain


def test_many_losses_of_one_partition_stay_accepted():
    count = CLOSED_PER_PARTITION_MAX + 1
    losses = tuple(Loss(0, ((C, disk),), serial=disk, needed=1) for disk in range(count))
    node = aware_of(*losses)
    node.ask(AcceptLossCommand())
    node.receive(B, PushPull((), True, losses=losses))
    assert not node.core.transfers.losses.is_lost(0)
