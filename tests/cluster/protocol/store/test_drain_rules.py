"""One test for each rule of `cluster.protocol.store.drain`."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.node import DrainEnded, DrainProgressed
from cluster.protocol.inputs import DrainCommand, ForgetCommand, LeaveCommand, StopCommand
from cluster.protocol.messages import (
    DrainAnswer,
    DrainAsk,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    ReplicaWritten,
    TreeLeaves,
    TreeRoots,
)
from cluster.protocol.records.versions import EMPTY
from cluster.values.members import NodeId
from tests.support.scripted import (
    ALIVE,
    DEAD,
    KEY,
    LEFT,
    MEMBERS,
    OLD,
    REMOVED,
    STRANGER,
    A,
    B,
    C,
    D,
    ScriptedNode,
)


def draining(command=None, members=(A, B, C, D), *, has_data: bool = False) -> ScriptedNode:
    """Return the first owner, which has just left the ring and polled the new owners."""
    node = ScriptedNode(members=members)
    if has_data:
        node.store(OLD)
    node.ask(command or DrainCommand(True))
    node.update_ring()
    node.fire("drain")
    return node


def answer_poll(node: ScriptedNode, **fields) -> list[str]:
    """Respond to the latest poll as every owner, and return the outcome if the drain then ends."""
    for send in node.sends(DrainAsk):
        answer = DrainAnswer(send.packet.body.number, node.core.placement.ring.digest, (), ())
        node.receive(send.to, replace(answer, **fields))
    node.fire("drain")
    return [fact.outcome for fact in node.facts(DrainEnded)]


def confirm_copy(node: ScriptedNode, *owners: NodeId) -> None:
    for owner in owners:
        node.fire("antientropy")
        node.receive(owner, TreeLeaves(node.expect(TreeRoots, owner).number))


@pytest.mark.parametrize("unfinished", [{"receiving": (0,)}, {"digest": "other"}, {"number": 1}])
def test_drain_waits_until_every_live_owner_has_the_partition_in_the_same_ring(unfinished):
    node = draining()
    assert answer_poll(node, **unfinished) == []
    assert answer_poll(node) == ["drained"]
    assert node.core.drain.progress().done
    assert not node.members.leaving


def test_late_response_to_an_earlier_poll_does_not_count():
    node = draining()
    earlier_poll = node.sends(DrainAsk)
    node.fire("drain")
    for send in earlier_poll:
        digest = node.core.placement.ring.digest
        node.receive(send.to, DrainAnswer(send.packet.body.number, digest, (), ()))
    node.fire("drain")
    assert node.facts(DrainEnded) == []
    assert answer_poll(node) == ["drained"]


def test_owners_are_polled_only_after_the_ring_excludes_this_node():
    node = ScriptedNode()
    node.ask(DrainCommand(True))
    node.fire("drain")
    assert node.recipients(DrainAsk) == node.facts(DrainEnded) == []


@pytest.mark.parametrize(("dead", "outcome"), [((B,), ["drained"]), ((B, C), [])])
def test_drain_needs_a_write_quorum_of_live_owners(dead, outcome):
    node = draining(members=MEMBERS)
    for name in dead:
        node.mark(name, DEAD)
    assert answer_poll(node) == outcome
    assert B not in node.recipients(DrainAsk)


def test_one_live_owner_must_fetch_the_data_and_a_new_owner_is_preferred():
    node = draining(has_data=True)
    assert [ask.must_fetch for ask in node.messages(DrainAsk)] == [(), (), (0,)]
    node.mark(D, DEAD)
    node.fire("drain")
    assert [ask.must_fetch for ask in node.messages(DrainAsk)] == [(0,), ()]


def test_empty_or_fetched_partition_is_not_assigned():
    fetched = draining(has_data=True)
    answer_poll(fetched)
    for node in (draining(), fetched):
        assert node.expect(DrainAsk, B, C, D).must_fetch == ()


def test_drain_waits_until_an_owner_has_fetched_the_data_in_the_same_ring():
    node = draining(has_data=True)
    confirm_copy(node, B, C)
    assert answer_poll(node, digest="other") == []
    assert answer_poll(node, must_fetch=(0,)) == []
    assert answer_poll(node) == ["drained"]


def test_drain_waits_until_a_write_quorum_has_persisted_the_data():
    node = draining(has_data=True)
    assert node.timers["antientropy",] == node.now + node.config.repair.build_pause_us
    confirm_copy(node, B)
    assert answer_poll(node) == []
    confirm_copy(node, C)
    assert answer_poll(node) == ["drained"]


def test_drain_waits_for_its_hints():
    node = draining(has_data=True)
    confirm_copy(node, B, C)
    node.store(OLD, hint_for=B)
    assert answer_poll(node) == []
    node.fire("hints", B)
    node.receive(B, ReplicaWritten(node.expect(ReplicaWrite, B).number))
    assert answer_poll(node) == ["drained"]


def announcing_completion() -> ScriptedNode:
    node = draining()
    assert not node.members.own_record.is_drain_complete
    assert answer_poll(node) == ["drained"]
    assert node.members.own_record.is_drain_complete
    return node


def test_late_write_reopens_a_complete_drain_until_the_owners_have_it():
    node = announcing_completion()
    announced = node.members.own_record
    node.store(OLD)
    assert not node.members.own_record.is_drain_complete
    assert node.members.own_record.precedence_key > announced.precedence_key
    node.fire("drain")
    assert answer_poll(node) == []
    assert not node.core.drain.progress().done


def test_ring_change_withdraws_the_announced_completion():
    node = announcing_completion()
    node.mark(D, REMOVED)
    node.update_ring()
    assert not node.members.own_record.is_drain_complete
    node.fire("drain")
    assert answer_poll(node) == ["drained"]
    assert node.members.own_record.is_drain_complete


def restarted_after_completion() -> ScriptedNode:
    node = announcing_completion()
    node.restart()
    node.update_ring()
    return node


@pytest.mark.parametrize("drained", [announcing_completion, restarted_after_completion])
def test_undo_waits_until_two_owners_have_learned_that_the_completion_is_withdrawn(drained):
    node = drained()
    earlier_polls = node.sends(DrainAsk)
    node.replies.clear()
    node.ask(DrainCommand(False))
    poll, second_poll, *_ = node.sends(DrainAsk)
    assert poll.packet.records == (node.members.own_record,)
    assert node.members.own_record.might_have_unique_writes
    for send in earlier_polls:
        node.receive(send.to, DrainAnswer(send.packet.body.number, "", (), ()))
    for send in (poll, poll, second_poll):
        assert (node.replies, node.members.own_record.on_ring) == ([], False)
        node.receive(send.to, DrainAnswer(send.packet.body.number, "", (), ()))
    assert (node.replies, node.members.own_record.on_ring) == ([None], True)
    node.restart()
    assert node.members.own_record.on_ring


def test_owner_responds_to_an_undo_only_when_its_disk_has_stored_it():
    drained = announcing_completion()
    drained.sends(DrainAsk)
    drained.ask(DrainCommand(False))
    undo, *_ = drained.messages(DrainAsk)
    owner = ScriptedNode()
    with owner.slow_disk():
        owner.receive(B, undo)
        owner.receive(C, DrainAsk(7, ()))
        assert owner.recipients(DrainAnswer) == [C]
    assert owner.recipients(DrainAnswer) == [B]


@pytest.mark.parametrize("drained", [announcing_completion, restarted_after_completion])
def test_undo_is_refused_if_no_owner_responds(drained):
    node = drained()
    node.ask(DrainCommand(False))
    node.fire("drain", late_us=node.config.data.operation_timeout_us)
    assert node.replies[-1].error == "too few members"
    for send in node.sends(DrainAsk):
        node.receive(send.to, DrainAnswer(send.packet.body.number, "", (), ()))
    assert not node.members.own_record.on_ring


def test_undo_is_refused_at_once_while_all_owners_are_dead_until_they_are_forgotten():
    node = announcing_completion()
    for name in (B, C, D):
        node.mark(name, DEAD)
    node.ask(DrainCommand(False))
    assert node.replies[-1].error == "too few members"
    assert not node.members.own_record.might_have_unique_writes
    node.ask(ForgetCommand((B, C, D)))
    node.ask(DrainCommand(False))
    assert node.members.own_record.on_ring


@pytest.mark.parametrize("interruption", ["failures", "signal", "crash"])
def test_drained_node_stays_off_the_ring_after_an_interrupted_leave(interruption):
    node = announcing_completion()
    node.ask(LeaveCommand())
    node.mark(B, DEAD, accuser=B)  # This makes the node save its state.
    if interruption == "failures":
        node.mark(C, DEAD)
        node.fire("drain")
    elif interruption == "signal":
        node.ask(StopCommand())
    else:
        node.restart()
    assert node.members.own_record.draining
    assert not node.core.drain.is_leaving


def test_drained_node_returns_to_the_ring_after_a_complete_leave():
    node = announcing_completion()
    node.ask(LeaveCommand())
    node.fire("drain")
    node.restart()
    assert node.members.own_record.on_ring


def test_drain_waits_for_its_rooms():
    node = draining()
    node.core.drain.rooms = lambda: "a room to move"
    assert answer_poll(node) == []


@pytest.mark.parametrize(("removed", "assigned"), [(D, True), (B, False)])
def test_data_is_fetched_again_only_if_its_recipient_leaves_the_ring(removed, assigned):
    node = draining(has_data=True)
    answer_poll(node)
    node.mark(removed, REMOVED)
    node.update_ring()
    node.fire("drain")
    assert any(ask.must_fetch for ask in node.messages(DrainAsk)) == assigned


@pytest.mark.parametrize(("full", "discarded"), [(False, True), (True, False)])
def test_data_is_given_up_only_with_a_durable_mark(full, discarded):
    node = draining(LeaveCommand(), (A, B, C))
    node.disk.full = full
    answer_poll(node)
    own = node.members.own_record
    assert (own.state, own.draining, bool(node.disk.meta("left"))) == (LEFT, discarded, discarded)


@pytest.mark.parametrize("leaves", [True, False], ids=["leave", "misplaced-copy"])
def test_restart_claims_no_partition_that_was_discarded_after_a_rejected_commit(leaves):
    node = ScriptedNode(members=(A, B, C, D))
    node.store(OLD)
    assert node.core.transfers.source.complete == {0}
    node.ask(LeaveCommand() if leaves else DrainCommand(True))

    # The disk rejects the ring in which the node has given up its partition.
    node.disk.full = True
    node.update_ring()
    node.disk.full = False

    # The owners confirm the data, and the node discards it.
    while not node.core.trees.is_built(0):
        node.fire("trees")
    node.fire("drain")
    if leaves:
        confirm_copy(node, B, C)
        assert answer_poll(node) == ["drained"]
        node.restart()
    else:
        confirm_copy(node, B, C, D)
        node.fire("misplaced")
    assert node.stored() == EMPTY

    node.restart()
    assert not node.core.transfers.source.complete


@pytest.mark.parametrize("command", [LeaveCommand(), DrainCommand(False), StopCommand()])
def test_no_command_changes_a_leave_whose_drain_is_complete(command):
    node = draining(LeaveCommand())
    with node.slow_disk():
        assert answer_poll(node) == ["drained"]
        node.ask(command)  # The mark is still being stored.
    announced = node.members.own_record
    assert announced.has_left_drained
    node.ask(command)
    assert node.members.own_record == announced
    node.fire("left")
    assert (node.replies, node.halts) == ([None] * 3, ["left"])


@pytest.mark.parametrize("command", [DrainCommand(True), LeaveCommand()])
def test_unfinished_drain_or_leave_can_be_undone_once(command):
    node = draining(command)
    node.ask(DrainCommand(False))
    node.ask(DrainCommand(False))
    assert answer_poll(node) == ["undone"]
    assert ("drain",) not in node.timers


def test_progress_is_reported_when_it_changes_and_at_a_limited_rate():
    node = draining()
    assert len(node.facts(DrainProgressed)) == 1
    for reports in (1, 0):
        node.now += node.config.data.transfer_told_us
        node.fire("drain")
        assert len(node.facts(DrainProgressed)) == reports


def test_departed_member_exchanges_no_data_until_its_return_is_known():
    """No node waits for such a member before it removes a tombstone."""
    node = ScriptedNode()
    node.mark(B, LEFT, draining=True)
    new_epoch = node.members.records[B].epoch + 1
    node.receive(B, ReplicaWrite(7, 0, KEY, OLD), epoch=new_epoch)
    node.receive(B, ReplicaRead(9, 0, KEY), epoch=new_epoch)  # B would store what it reads.
    assert node.messages(ReplicaValue) == []
    assert (node.messages(ReplicaWritten), node.stored()) == ([], EMPTY)
    node.mark(B, ALIVE, epoch=new_epoch, disk=new_epoch)
    node.receive(B, ReplicaWrite(8, 0, KEY, OLD), epoch=new_epoch)
    assert node.stored() == OLD


def test_poll_from_a_stranger_is_ignored():
    node = ScriptedNode()
    node.receive(STRANGER, DrainAsk(7, (0,)))
    assert node.recipients(DrainAnswer) == []


def test_node_without_partitions_to_move_leaves_at_once():
    node = ScriptedNode(B, architecture={"kind": "single", "founders": (A,)})
    node.ask(LeaveCommand())
    node.fire("left")
    assert (node.replies, node.halts) == ([None], ["left"])


def test_owner_that_has_begun_to_drain_does_not_count_for_an_undo():
    node = announcing_completion()
    node.sends(DrainAsk)
    node.ask(DrainCommand(False))
    leaving, *staying = node.sends(DrainAsk)
    node.mark(leaving.to, ALIVE, draining=True)
    for send in (leaving, *staying):
        assert not node.members.own_record.on_ring
        node.receive(send.to, DrainAnswer(send.packet.body.number, "", (), ()))
    assert node.members.own_record.on_ring
