"""One test for each rule of `cluster.store.rejoin` and `cluster.membership.absences`."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.api.routes_monitoring import not_ready_reason
from cluster.effects import PutMeta
from cluster.inputs import (
    DrainCommand,
    ForgetCommand,
    KeyCoverageQuery,
    LeaveCommand,
    SnapshotQuery,
)
from cluster.messages import (
    REJOIN_NUMBER,
    DrainAnswer,
    DrainAsk,
    Forward,
    Forwarded,
    GetRequest,
    Gossip,
    PushPull,
    PutRequest,
    Refusal,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    ReplicaWritten,
    RoomRequest,
)
from cluster.node import SAVED_STATE, decode_saved_state
from cluster.values.members import NodeId
from cluster.values.versions import EMPTY
from tests.scripted import ALIVE, DEAD, KEY, LEFT, OLD, A, B, C, D, E, ScriptedNode

REQUEST = DrainAsk(REJOIN_NUMBER, ())
ADMISSION = DrainAnswer(REJOIN_NUMBER, "", (), ())


def returning(*members: NodeId) -> ScriptedNode:
    """Return A, which has restarted after a completed leave."""
    node = ScriptedNode(members=members or (A, B, C, D))
    node.store(OLD)
    node.disk.durable.apply((PutMeta("left", b"drained"),))
    node.restart()
    node.update_ring()
    return node


def also_waits(node: ScriptedNode, name: NodeId, *awaited: NodeId) -> None:
    node.mark(name, ALIVE, draining=True)
    node.receive(name, replace(ADMISSION, awaited=awaited))
    node.fire("rejoin")


def established() -> ScriptedNode:
    """Return A, which has heard from all members, and has seen D leave and start again."""
    node = ScriptedNode(members=(A, B, C, D))
    node.receive(B, PushPull((), answer=True))
    for name in (C, D):
        node.receive(name, Gossip())
    node.mark(D, LEFT, draining=True)
    node.mark(D, ALIVE, draining=True)
    return node


def is_on_ring(node: ScriptedNode) -> bool:
    node.update_ring()
    return node.name in node.core.placement.ring.members


def saved_state_of(node: ScriptedNode, name: NodeId):
    state = decode_saved_state(node.disk.durable.metas[SAVED_STATE])
    return next(claim.state for claim in state.claims if claim.name == name)


# --- the returning node ---------------------------------------------------------------------------


def test_node_that_has_left_stays_off_the_ring_until_one_member_admits_it():
    node = returning()
    assert node.expect(DrainAsk, B, C, D) == REQUEST
    node.fire("rejoin", late_us=10**12)
    node.expect(DrainAsk, B, C, D)
    assert not is_on_ring(node)
    node.receive(C, ADMISSION)
    assert is_on_ring(node)
    assert node.stored() == EMPTY


def test_waiting_node_rejects_requests_and_names_the_absent_members():
    node = returning()
    also_waits(node, B, A, C, D)
    for request in (GetRequest(KEY), PutRequest(KEY, b"v"), RoomRequest("call", "lobby")):
        node.ask(request)
        refusal = node.reply()
        assert (refusal.status, refusal.error) == (503, "rejoining")
        assert [name for name in (B, C, D) if name in refusal.detail] == [C, D]
    node.ask(SnapshotQuery())
    assert f"{C}, {D}" in not_ready_reason(node.reply().payload)
    node.ask(KeyCoverageQuery())
    assert node.reply().obstacle


def test_waiting_node_stores_no_replica_and_proves_no_absence():
    node = returning()
    node.receive(B, ReplicaWrite(7, 0, KEY, OLD, NodeId("")))
    assert node.expect(ReplicaWritten, B).refused
    assert node.stored() == EMPTY
    node.receive(B, ReplicaRead(8, 0, KEY))
    assert node.expect(ReplicaValue, B).receiving


def test_write_that_a_waiting_owner_rejects_is_forwarded_to_the_next_owner():
    node = ScriptedNode(E)
    node.ask(PutRequest(KEY, b"v"))
    (first,) = node.sends(Forward)
    node.receive(first.to, Forwarded(first.packet.body.number, Refusal(503, "rejoining", "")))
    assert len(node.sends(Forward)) == 1
    assert not node.replies


def test_restart_does_not_end_the_wait():
    node = returning()
    node.restart()
    assert not is_on_ring(node)


def test_node_joins_only_after_its_mark_is_cleared_on_disk():
    node = returning()
    node.disk.full = True
    node.receive(B, ADMISSION)
    node.disk.full = False
    assert not is_on_ring(node)
    node.receive(B, ADMISSION)
    node.store(OLD)
    node.restart()
    assert is_on_ring(node)
    assert node.stored() == OLD


def test_wait_ends_when_every_other_member_waits_or_is_forgotten():
    node = returning()
    also_waits(node, B, A)
    node.mark(C, DEAD)
    node.mark(D, LEFT)
    node.ask(ForgetCommand((C,)))
    node.fire("rejoin")
    assert not is_on_ring(node)
    node.ask(ForgetCommand((D,)))
    node.fire("rejoin")
    assert is_on_ring(node)


def test_wait_continues_while_a_waiting_peer_knows_another_member():
    node = returning(A, B)
    also_waits(node, B, A, E)
    assert not is_on_ring(node)
    node.sends(DrainAsk)
    node.fire("rejoin")
    node.expect(DrainAsk, B)


def test_waiting_peer_is_asked_again_once_it_has_been_admitted():
    node = returning(A, B, C)
    also_waits(node, B, A, C)
    node.sends(DrainAsk)
    node.fire("rejoin")
    node.expect(DrainAsk, C)
    node.mark(B, ALIVE, draining=False)
    node.expect(DrainAsk, B)


def test_peer_that_stopped_while_it_waited_is_awaited_again():
    node = returning(A, B, C)
    also_waits(node, B, A)
    node.mark(B, DEAD)
    node.mark(C, DEAD)
    node.ask(ForgetCommand((C,)))
    node.fire("rejoin")
    assert not is_on_ring(node)


def test_waiting_node_contacts_a_member_that_left_with_its_data():
    node = returning()
    node.mark(D, LEFT)
    node.sends(PushPull)
    node.fire("reconnect")
    assert [send.address for send in node.sends(PushPull)] == [node.members.address(D)]


def test_undoing_a_drain_does_not_end_the_wait_and_admission_does_not_end_a_drain():
    node = returning()
    node.ask(DrainCommand(True))
    node.ask(DrainCommand(False))
    assert not is_on_ring(node)
    node.ask(DrainCommand(True))
    node.receive(B, ADMISSION)
    assert not is_on_ring(node)


def test_waiting_node_leaves_at_once_even_if_it_is_being_admitted():
    node = returning()
    with node.slow_disk():
        node.receive(B, ADMISSION)
        node.ask(LeaveCommand())
    assert node.members.own_claim.has_left_drained
    assert node.members.is_returning
    assert node.disk.meta("left")


def test_leave_keeps_the_epoch_of_the_data_directory():
    first_disk = ScriptedNode().members.own_claim.disk
    node = returning()
    node.restart()
    own = node.members.own_claim
    assert (own.directory_epoch, own.disk) == (first_disk, own.epoch)


def test_lost_data_after_a_leave_makes_a_new_directory():
    node = returning()
    node.receive(B, ADMISSION)
    node.restart(restored=True)
    node.restart()
    assert node.members.own_claim.directory_epoch == node.core.epoch - 1


def test_waiting_node_does_not_report_that_it_has_all_its_data():
    assert not any(view.whole for view in returning().messages(PushPull)[-3:])


# --- the admitting node ---------------------------------------------------------------------------


def test_member_admits_only_after_it_has_stored_the_return():
    node = established()
    with node.slow_disk():
        node.receive(D, REQUEST)
        assert not node.sends(DrainAnswer)
    assert node.expect(DrainAnswer, D) == ADMISSION
    node.disk.full = True
    node.receive(D, REQUEST)
    assert not node.sends(DrainAnswer)


def test_every_member_stores_a_return_that_it_hears_of():
    assert saved_state_of(established(), D) is ALIVE


def test_member_does_not_admit_a_process_that_it_does_not_list():
    node = established()
    node.mark(D, LEFT, draining=True)
    node.receive(D, REQUEST)
    assert not node.sends(DrainAnswer)


def test_waiting_node_admits_no_other_node():
    node = returning()
    node.receive(B, REQUEST)
    assert node.expect(DrainAnswer, B).awaited == (B, C, D)


def test_new_node_admits_only_after_it_has_heard_from_every_member():
    node = ScriptedNode(members=(A, B, C, D))
    node.restart()
    node.receive(B, PushPull((), answer=True))
    node.receive(D, REQUEST)
    assert not node.sends(DrainAnswer)
    node.receive(C, Gossip())
    node.receive(D, REQUEST)
    assert node.expect(DrainAnswer, D) == ADMISSION


def test_established_member_admits_after_a_restart_while_the_others_are_down():
    node = established()
    node.restart()
    node.receive(D, REQUEST)
    assert node.expect(DrainAnswer, D) == ADMISSION


def test_member_is_new_again_when_it_joins_an_older_cluster():
    node = established()
    node.receive(B, Gossip(), identity="0")
    node.receive(D, REQUEST)
    assert not node.sends(DrainAnswer)


# --- the awaited members --------------------------------------------------------------------------

DRAINED, KEPT_DATA = (LEFT, True), (LEFT, False)
CRASHED, CRASHED_IN_DRAIN = (DEAD, False), (DEAD, True)


@pytest.mark.parametrize(
    ("state_of_c", "state_of_d", "awaited"),
    [
        (DRAINED, DRAINED, ()),
        (CRASHED, CRASHED, ()),  # The ring shows these absences.
        (CRASHED, DRAINED, ()),
        (KEPT_DATA, (ALIVE, False), ()),  # One node can't have every copy.
        (KEPT_DATA, KEPT_DATA, (C, D)),
        (KEPT_DATA, CRASHED, (C, D)),
        (KEPT_DATA, DRAINED, (C,)),  # C might have readmitted D.
        (CRASHED_IN_DRAIN, DRAINED, (C,)),
        ((ALIVE, True), DRAINED, (C,)),  # Only hearsay says that C is alive.
    ],
)
def test_members_are_awaited_if_they_might_have_every_copy(state_of_c, state_of_d, awaited):
    node = ScriptedNode(members=(A, B, C, D))
    for name, (state, draining) in ((C, state_of_c), (D, state_of_d)):
        node.mark(name, state, draining=draining)
    assert node.core.rejoin.awaited_members() == awaited


def test_absent_key_names_the_members_that_left_with_their_data():
    node = ScriptedNode(members=(A, B, C, D))
    node.mark(C, LEFT)
    node.mark(D, LEFT)
    node.update_ring()
    node.ask(GetRequest(KEY))
    node.receive(B, ReplicaValue(node.expect(ReplicaRead, B).number, EMPTY, False, True))
    assert node.reply().out_of_reach == (C, D)
