"""One test for each rule of hinted handoff (`cluster.protocol.store.hints`; Dynamo, section 4.6)."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from cluster.config import MS
from cluster.facts.node import HintsDelivered, HintsExpired, HintsHandedOver, HintStored
from cluster.protocol.effects import PutHint, PutRecord
from cluster.protocol.inputs import DrainCommand
from cluster.protocol.messages import PutRequest, ReplicaWrite, ReplicaWritten
from cluster.sim.disk import Disk
from tests.support.scripted import (
    ALIVE,
    DEAD,
    KEY,
    KEY2,
    KEY3,
    KEYS,
    LEFT,
    NEW,
    OLD,
    REMOVED,
    A,
    B,
    C,
    D,
    E,
    ScriptedNode,
)


def holder(*keys: bytes, **limits: int) -> ScriptedNode:
    """Return a fallback node that has hints for A."""
    node = ScriptedNode(D, data=limits)
    node.store(OLD, *keys, hint_for=A)
    return node


def deliver(node: ScriptedNode) -> ReplicaWrite:
    node.fire("hints", A)
    return node.expect(ReplicaWrite, A)


def test_record_and_hint_are_one_disk_write_that_precedes_the_acknowledgement(monkeypatch):
    node = ScriptedNode(D)
    enqueue = Mock(wraps=node.disk.enqueue_and_check_idle)
    monkeypatch.setattr(Disk, "enqueue_and_check_idle", enqueue)
    with node.slow_disk():
        node.receive(B, ReplicaWrite(7, 0, KEY, NEW, A))
        assert node.recipients(ReplicaWritten) == []
    batches = [{type(write) for write in call.args[0].writes} for call in enqueue.call_args_list]
    assert {PutRecord, PutHint} in batches
    assert node.expect(ReplicaWritten, B) == ReplicaWritten(7)


@pytest.mark.parametrize("name", [D, C], ids=["fallback", "replica"])
def test_hint_of_a_traced_write_is_reported_without_a_trace_budget(name):
    node = ScriptedNode(name, observe={"traced_messages_per_s": 0})
    node.receive(B, ReplicaWrite(7, 0, KEY, NEW, A))
    node.receive(B, ReplicaWrite(8, 0, KEY2, NEW, A), traced=True)
    assert node.facts(HintStored) == [HintStored(A, KEY2.decode(), 2)]


def test_hint_is_dropped_only_after_its_acknowledgement_and_the_record_stays():
    node = holder()
    write = deliver(node)
    assert (write.hint_for, node.stored_hints()) == ("", [(A, KEY)])
    node.receive(A, ReplicaWritten(write.number))
    assert (node.stored_hints(), node.stored()) == ([], OLD)
    assert node.facts(HintsDelivered) == [HintsDelivered(A, 1, 0)]
    node.fire("hints", A)
    assert ("hints", A) not in node.timers


def test_rejected_hint_is_kept_and_waits_for_the_retry_timer():
    node = holder()
    node.receive(A, ReplicaWritten(deliver(node).number, "disk full"))
    assert node.stored_hints() == [(A, KEY)]
    assert node.recipients(ReplicaWrite) == node.facts(HintsDelivered) == []
    assert deliver(node).key == KEY


def test_key_that_is_written_during_delivery_is_delivered_again():
    node = holder()
    write = deliver(node)
    node.store(NEW, hint_for=A)
    node.receive(A, ReplicaWritten(write.number))
    write = node.expect(ReplicaWrite, A)
    assert write.versions == NEW
    node.receive(A, ReplicaWritten(write.number))
    assert not node.core.hints.has_hint(0, KEY)


def test_target_has_one_batch_in_flight():
    node = holder(*KEYS, hint_batch=2)
    node.fire("hints", A)
    first, second = node.messages(ReplicaWrite)
    node.receive(A, ReplicaWritten(first.number))
    node.mark(A, ALIVE)
    assert node.recipients(ReplicaWrite) == []
    node.receive(A, ReplicaWritten(second.number))
    assert node.expect(ReplicaWrite, A).key == KEY3


def test_batch_that_timed_out_is_sent_again_and_its_late_response_is_ignored():
    node = holder()
    abandoned = deliver(node)
    deliver(node)
    node.receive(A, ReplicaWritten(abandoned.number))
    assert node.stored_hints() == [(A, KEY)]


def test_lost_connection_ends_the_batch_and_keeps_the_unacknowledged_hints():
    node = holder(KEY, KEY2)
    node.fire("hints", A)
    node.receive(A, ReplicaWritten(node.messages(ReplicaWrite)[0].number))
    node.disconnect(A)
    assert node.stored_hints() == [(A, KEY2)]


def test_hints_wait_for_their_target_and_are_sent_once_when_it_returns():
    node = holder()
    node.mark(A, DEAD)
    node.fire("hints", A)
    assert node.recipients(ReplicaWrite) == []
    node.now += MS
    node.mark(A, ALIVE)
    assert node.recipients(ReplicaWrite) == [A]
    node.fire("hints", A)
    assert node.recipients(ReplicaWrite) == []


def test_new_hint_does_not_postpone_the_delivery():
    node = holder()
    due = node.timers["hints", A]
    node.now += MS
    node.store(OLD, KEY2, hint_for=A)
    assert node.timers["hints", A] == due


def test_draining_node_passes_a_hint_to_the_first_other_live_node():
    node = holder()
    node.ask(DrainCommand(True))
    for owner in (A, B, C):
        node.mark(owner, DEAD)
    node.fire("hints", A)
    write = node.expect(ReplicaWrite, E)
    node.receive(E, ReplicaWritten(write.number))
    assert (write.hint_for, node.facts(HintsHandedOver)) == (A, [HintsHandedOver(A, 1, 0)])


def test_draining_node_keeps_a_hint_that_no_node_can_take():
    node = holder()
    for peer in (A, B, C, E):
        node.mark(peer, DEAD)
    node.ask(DrainCommand(True))
    node.fire("hints", A)
    assert node.stored_hints() == [(A, KEY)]
    node.mark(A, ALIVE)
    assert node.recipients(ReplicaWrite) == [A]


def test_hints_of_a_removed_target_go_to_the_other_current_owners():
    node = holder()
    node.mark(A, REMOVED)
    node.update_ring()
    assert node.stored_hints() == [(B, KEY), (C, KEY)]


def test_hint_that_arrives_after_its_target_left_is_also_reassigned():
    node = ScriptedNode(E)
    node.mark(A, LEFT)
    node.update_ring()
    node.store(OLD, hint_for=A)
    node.fire("hints", A)
    assert node.stored_hints() == [(B, KEY), (C, KEY), (D, KEY)]


def test_ring_change_keeps_the_hints_of_a_remaining_target():
    node = holder()
    node.mark(E, LEFT)
    node.update_ring()
    assert node.stored_hints() == [(A, KEY)]


@pytest.mark.parametrize(("key", "accepted"), [(KEY, True), (KEY2, False)])
def test_write_that_needs_a_hint_beyond_the_limit_is_rejected(key, accepted):
    node = holder(hints_max=1)
    node.receive(B, ReplicaWrite(7, 0, key, NEW, A))
    assert (node.expect(ReplicaWritten, B).refused == "") == accepted
    assert (node.stored(key) == NEW) == accepted


def test_coordinator_without_room_for_a_hint_sends_the_write_nowhere():
    node = holder(hints_max=1)
    node.mark(A, DEAD)
    node.ask(PutRequest(KEY2, b"new"))
    assert node.reply().error == "too many hints"
    assert node.recipients(ReplicaWrite) == []


def test_hint_expires_after_its_window_but_the_record_stays():
    node = holder()
    node.now += node.config.data.hint_window_us
    node.fire("hints", A)
    assert (node.stored_hints(), node.stored()) == ([], OLD)
    assert [fact.count for fact in node.facts(HintsExpired)] == [1]


def test_hint_that_expires_on_a_full_disk_is_removed_once_there_is_space():
    node = holder()
    node.now += node.config.data.hint_window_us
    node.store(OLD, KEY2, hint_for=A)

    # The disk rejects the removal of the older hint.
    node.disk.full = True
    node.fire("hints", A)
    assert (len(node.stored_hints()), node.facts(HintsExpired)) == (2, [])

    # The next retry removes it, although a newer hint is waiting too.
    node.disk.full = False
    node.fire("hints", A)
    assert node.stored_hints() == [(A, KEY2)]
    assert [fact.count for fact in node.facts(HintsExpired)] == [1]


def test_hint_whose_deletion_failed_is_delivered_again():
    node = holder()
    write = deliver(node)
    node.disk.full = True
    with node.slow_disk():
        node.receive(A, ReplicaWritten(write.number))
        node.fire("hints", A)
    assert deliver(node).key == KEY


def test_hint_without_a_readable_record_is_dropped():
    node = holder()
    node.disk.try_corrupt_record(0, KEY)
    node.fire("hints", A)
    assert node.stored_hints() == node.recipients(ReplicaWrite) == []


def test_key_has_a_hint_until_its_last_target_has_it():
    node = holder()
    node.store(OLD, hint_for=B)
    node.receive(A, ReplicaWritten(deliver(node).number))
    assert node.core.hints.has_hint(0, KEY)


def test_write_that_mistakes_this_node_for_an_owner_gets_hints_for_all_owners():
    node = holder()
    node.store(OLD)
    assert node.stored_hints() == [(A, KEY), (B, KEY), (C, KEY)]


def test_owner_stores_no_hint_for_itself():
    node = ScriptedNode()
    node.store(OLD, hint_for=A)
    assert node.stored_hints() == []
