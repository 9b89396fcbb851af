"""The rules for the admission, preconditions, timeouts and measurement of client operations."""

from __future__ import annotations

from unittest.mock import ANY

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, MS, SECOND
from cluster.facts.node import OperationFinished, OperationStarted
from cluster.protocol.inputs import ForgetCommand
from cluster.protocol.messages import (
    DeleteRequest,
    Forward,
    Forwarded,
    GetRequest,
    LocalReadResponse,
    Precondition,
    PutRequest,
    ReadResponse,
    Relay,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import CounterAdd, RegisterSet, SetAdd, SetRemove
from cluster.protocol.records.typed_records import apply_crdt_update, type_and_value
from cluster.protocol.records.versions import EMPTY, merge
from cluster.protocol.store.conditions import check_precondition
from cluster.protocol.store.operations import REQUESTED_TRACES_PER_S, ReplyTo
from tests.support.scripted import DEAD, DELETED, KEY, KEY2, NEW, OLD, A, B, C, D, E, ScriptedNode

REMOVAL = UpdateRequest(KEY, SetRemove(("x",)))
LIMITS = {"key_bytes_max": 6, "value_bytes_max": 2}


@pytest.mark.parametrize(
    ("invalid", "error"),
    [
        (GetRequest(b""), "empty key"),
        (GetRequest(b"1234567", here=True), "key too long"),
        (PutRequest(KEY, b"123"), "value too long"),
        (GetRequest(KEY, pr=4), "quorum too large"),
        (DeleteRequest(KEY, w=4), "quorum too large"),
        (DeleteRequest(KEY, pw=4), "quorum too large"),
        (DeleteRequest(b"room/a"), "reserved key"),
        (DeleteRequest(KEY, condition=Precondition(present=True)), "no conditions"),
    ],
)
def test_invalid_request_is_rejected_before_any_work(invalid, error):
    node = ScriptedNode(data=LIMITS)
    node.ask(invalid)
    assert (node.reply().error, node.recipients(object)) == (error, [])


def test_request_at_every_limit_is_accepted():
    node = ScriptedNode(data=LIMITS)
    node.ask(PutRequest(b"123456", b"12", w=3))
    assert node.recipients(ReplicaWrite) == [B, C]


def test_peer_may_forward_the_write_of_a_room():
    node = ScriptedNode()
    node.receive(E, Forward(7, DeleteRequest(b"room/a")))
    assert node.recipients(ReplicaWrite) == [B, C]


def test_overloaded_node_rejects_requests():
    node = ScriptedNode(data={"operations_max": 1})
    node.ask(GetRequest(KEY))
    node.ask(GetRequest(KEY))
    assert node.reply().error == "overload"


def test_node_that_has_left_rejects_requests():
    node = ScriptedNode()
    node.members.leave()
    node.ask(GetRequest(KEY))
    assert node.reply().error == "leaving"


@pytest.mark.parametrize(("name", "primaries"), [(A, 1), (E, 0)])
def test_local_read_contacts_no_other_replica(name, primaries):
    node = ScriptedNode(name)
    node.store(OLD)
    node.ask(GetRequest(KEY, here=True))
    hints_for = () if primaries else (A, B, C)
    assert node.reply() == LocalReadResponse(
        OLD, (name,), primaries, hints_for=hints_for, arrivals=ANY
    )


def test_one_timer_serves_each_operation_at_its_own_deadlines():
    node = ScriptedNode()
    started, events = node.now, []
    node.ask(DeleteRequest(KEY, OLD.context))
    node.now += MS
    node.ask(DeleteRequest(KEY2, OLD.context))
    for _ in range(4):
        node.fire("ops")
        events.append(((node.now - started) // MS, len(node.replies)))
    assert events == [(250, 0), (251, 0), (2_000, 1), (2_001, 2)]
    assert ("ops",) not in node.timers


def test_only_the_node_that_applies_a_removal_reads_first():
    node = ScriptedNode(E)
    node.ask(REMOVAL)
    assert (node.recipients(Forward), node.recipients(ReplicaRead)) == ([A], [])
    node.receive(D, Forward(7, REMOVAL))
    assert node.recipients(ReplicaRead) == [A, B, C]


@pytest.mark.parametrize("has_quorum", [True, False])
def test_addition_does_not_restore_a_value_whose_delete_its_read_has_seen(has_quorum):
    node = ScriptedNode(members=(A, B, C))
    old = apply_crdt_update(EMPTY, "writer", SetAdd(("old",)), 0, node.config.data)
    node.store(old)
    node.ask(UpdateRequest(KEY, SetAdd(("new",))))
    read = node.expect(ReplicaRead, B)
    node.receive(B, ReplicaValue(read.number, DELETED, receiving=not has_quorum))
    if not has_quorum:
        node.time_out_replicas()
    assert type_and_value(node.stored()) == ("set", ["new"])


def test_removal_waits_for_its_read_until_the_deadline_and_writes_nothing():
    node = ScriptedNode()
    node.ask(REMOVAL)
    node.time_out_replicas()
    assert node.replies == []
    node.time_out_operations()
    assert (node.reply().error, node.stored()) == ("no quorum", EMPTY)


@pytest.mark.parametrize("update", [RegisterSet("x"), SetAdd(("x",)), CounterAdd(1)])
def test_other_update_is_applied_without_waiting_for_slow_replicas(update):
    node = ScriptedNode()
    node.ask(UpdateRequest(KEY, update))
    assert node.recipients(ReplicaWrite) == []
    node.time_out_replicas()
    assert node.recipients(ReplicaWrite) == [B, C]


@pytest.mark.parametrize(
    ("condition", "satisfied_by"),
    [
        (Precondition(), [EMPTY, OLD, NEW, DELETED]),
        (Precondition(present=True), [OLD, NEW]),
        (Precondition(absent=True), [EMPTY, DELETED]),
        (Precondition(one_of=({}, OLD.context, DELETED.context)), [OLD, DELETED]),
        (Precondition(none_of=(OLD.context, DELETED.context)), [EMPTY, NEW, DELETED]),
    ],
)
def test_precondition_compares_versions_for_equality(condition, satisfied_by):
    write = DeleteRequest(KEY, condition=condition)
    states = (EMPTY, OLD, NEW, DELETED)
    assert [state for state in states if check_precondition(write, state) is None] == satisfied_by


def test_requested_traces_are_limited_per_second():
    node = ScriptedNode(observe={"traced_messages_per_s": 0})
    node.ask(GetRequest(KEY))
    assert node.facts(OperationStarted) == []
    for _ in range(2):
        for _ in range(REQUESTED_TRACES_PER_S + 1):
            node.ask(GetRequest(KEY, trace=True))
        assert len(node.facts(OperationStarted)) == REQUESTED_TRACES_PER_S
        node.now += SECOND


def test_client_can_opt_out_of_tracing():
    node = ScriptedNode()
    node.ask(PutRequest(KEY, b"", w=1, trace=False))
    assert node.facts(OperationStarted) == node.facts(OperationFinished) == []


@pytest.mark.parametrize("trace", [True, False])
@pytest.mark.parametrize(
    "write", [DeleteRequest(KEY, OLD.context, w=1), UpdateRequest(KEY, CounterAdd(1), w=1)]
)
def test_client_decides_whether_a_delete_or_an_update_is_traced(write, trace):
    node = ScriptedNode(observe={"traced_messages_per_s": 0}) if trace else ScriptedNode()
    node.ask(replace(write, trace=trace))
    assert len(node.facts(OperationStarted)) == int(trace)


def test_trace_counts_the_siblings_of_a_counter_as_one_value():
    node = ScriptedNode()
    sides = (
        apply_crdt_update(EMPTY, actor, CounterAdd(1), 1, DEMO.data) for actor in ("a.1", "b.1")
    )
    node.store(merge(*sides))
    node.ask(GetRequest(KEY, r=1))
    assert [each.siblings for each in node.facts(OperationFinished)] == [1]


def test_trace_reports_the_outcome_and_the_live_siblings():
    node = ScriptedNode()
    node.store(OLD)
    node.ask(GetRequest(KEY, r=1))
    node.ask(DeleteRequest(KEY, OLD.context, w=1))
    node.ask(GetRequest(KEY, r=1))
    finished = [(fact.outcome, fact.siblings) for fact in node.facts(OperationFinished)]
    assert finished == [("ok", 1), ("ok", 0), ("absent", 0)]
    assert node.replies[1].siblings == 0


def test_rates_count_only_the_operations_of_this_nodes_clients():
    node = ScriptedNode()
    node.ask(PutRequest(KEY, b"", w=1))
    node.receive(E, Forward(7, PutRequest(KEY, b"", w=1)))
    node.ask(GetRequest(KEY))
    node.time_out_operations()
    rates = node.core.coordinator.operations.latencies.take_interval_rates()
    assert (rates.puts, rates.gets, rates.failed) == (1, 1, 1)
    assert (rates.get_p99_us, sum(rates.get_times.values())) == (2 * SECOND, 1)


def test_internal_request_may_use_a_reserved_key_and_is_answered_by_a_callback():
    node, answered = ScriptedNode(), []
    coordinator = node.core.coordinator
    coordinator.operations.on_internal = lambda _, response: answered.append(type(response))
    coordinator.handle_request(ReplyTo(internal=1), GetRequest(b"room/a", r=1))
    coordinator.handle_request(ReplyTo(internal=2), DeleteRequest(b"room/a", w=1))
    node.fire("gossip")  # The next input performs the effects.
    assert (answered, node.replies) == ([ReadResponse, WriteResponse], [])


def test_successful_operation_is_not_counted_as_failed():
    node = ScriptedNode()
    node.ask(PutRequest(KEY, b"", w=1))
    assert node.core.coordinator.operations.latencies.take_interval_rates().failed == 0


def test_relayed_removal_is_forwarded_like_the_request_of_a_client():
    node = ScriptedNode(E)
    node.receive(D, Relay(7, REMOVAL))
    assert (node.recipients(Forward), node.recipients(ReplicaRead)) == ([A], [])


def test_response_for_a_member_that_was_discarded_meanwhile_is_dropped(monkeypatch):
    monkeypatch.setattr("cluster.protocol.membership.membership.FORGOTTEN_MAX", 0)
    node = ScriptedNode()
    node.receive(E, Forward(7, DeleteRequest(KEY)))
    node.mark(E, DEAD)
    node.ask(ForgetCommand((E,)))
    node.time_out_operations()
    assert node.recipients(Forwarded) == []
