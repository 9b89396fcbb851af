"""One test for each rule of quorum writes (`cluster.protocol.store.writes`; Dynamo, sections 4.5 and 4.6)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import RECEIPTS_MAX, SECOND
from cluster.facts.node import OperationFinished, SiblingsKept
from cluster.protocol.inputs import RequestAbandoned
from cluster.protocol.messages import (
    DeleteRequest,
    Forward,
    Forwarded,
    PutRequest,
    Refusal,
    ReplicaWrite,
    ReplicaWritten,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import CounterAdd, SetAdd
from cluster.protocol.records.receipts import derive_write_id, issue_receipt
from cluster.protocol.records.room_records import Checkpoint, encode_checkpoint
from cluster.protocol.records.versions import EMPTY, Versions, put, total_value_bytes
from cluster.sim.simulator import START
from cluster.values.rooms import CONTENT_TYPE, Token, room_key
from tests.support.scripted import (
    DEAD,
    KEY,
    KEY2,
    MEMBERS,
    NEW,
    OLD,
    SUSPECT,
    A,
    B,
    C,
    D,
    E,
    ScriptedNode,
    version,
)

PUT = PutRequest(KEY, b"value")
STORED = WriteResponse("ok", (A, B), 2, {}, 1)
REJECTED = Refusal(503, "overload", "")


def writing(request: PutRequest = PUT, members=MEMBERS) -> tuple[ScriptedNode, int]:
    """Return an owner that has stored and sent a write, and the number of that write."""
    node = ScriptedNode(members=members)
    node.ask(request)
    return node, node.expect(ReplicaWrite, B, C).number


def test_write_is_acknowledged_once_and_stays_open_for_the_last_replica():
    node, number = writing()
    assert node.replies == []
    node.receive(B, ReplicaWritten(number))
    assert node.core.coordinator.operations.open
    node.receive(C, ReplicaWritten(number))
    assert node.reply() == WriteResponse("ok", (A, B), 2, node.stored().context, 1)
    assert not node.core.coordinator.operations.open


def test_own_replica_counts_only_when_it_is_durable():
    node = ScriptedNode()
    with node.slow_disk():
        node.ask(PUT)
        node.receive(B, ReplicaWritten(node.expect(ReplicaWrite, B, C).number))
        assert node.replies == []
    assert node.reply().outcome == "ok"


def test_duplicate_or_unrequested_acknowledgement_does_not_count():
    node, number = writing(replace(PUT, w=3))
    for sender in (B, B, D):
        node.receive(sender, ReplicaWritten(number))
    node.time_out_operations()
    assert node.reply().outcome == "maybe written"


def test_fallback_node_does_not_count_towards_the_primary_quorum():
    node, number = writing(replace(PUT, pw=2))
    node.disconnect(B)
    node.receive(D, ReplicaWritten(number))
    assert node.replies == []
    node.receive(B, ReplicaWritten(number))
    assert node.reply().replicas == (A, D, B)


def test_write_is_not_stored_if_too_few_replicas_are_reachable_for_the_primary_quorum():
    node = ScriptedNode(members=(A, B, C))
    node.mark(C, DEAD)
    node.ask(replace(PUT, pw=3))
    assert (node.reply().error, node.stored()) == ("no quorum", EMPTY)


def test_slow_replica_gets_a_fallback_node_even_after_the_response():
    node, number = writing()
    node.receive(B, ReplicaWritten(number))
    started = node.now
    node.fire("ops")
    assert node.now - started == node.config.data.replica_timeout_us
    assert node.expect(ReplicaWrite, D).hint_for == C
    node.time_out_operations()
    assert node.reply().outcome == "ok"


def test_each_replica_is_replaced_once_and_the_hint_keeps_its_target():
    node, number = writing()
    node.disconnect(B)
    node.receive(B, ReplicaWritten(number, "disk full"))
    assert node.expect(ReplicaWrite, D).hint_for == B
    node.receive(D, ReplicaWritten(number, "disk full"))
    assert node.expect(ReplicaWrite, E).hint_for == B
    assert node.replies == []


def test_coordinator_stores_the_hint_if_no_fallback_node_is_left():
    node = ScriptedNode(members=(A, B, C))
    node.mark(C, DEAD)
    node.ask(PUT)
    assert (node.recipients(ReplicaWrite), node.stored_hints()) == ([B], [(C, KEY)])


def test_suspect_still_gets_writes_and_a_dead_owner_is_replaced():
    node = ScriptedNode()
    node.mark(B, SUSPECT)
    node.mark(C, DEAD)
    node.ask(PUT)
    assert node.expect(ReplicaWrite, B, D).hint_for == C


def test_fallback_node_of_a_dead_owner_counts_as_reachable():
    node = ScriptedNode()
    node.mark(C, DEAD)
    node.ask(replace(PUT, w=3))
    assert node.expect(ReplicaWrite, B, D).hint_for == C


def test_fenced_write_fails_without_a_fallback_node():
    node, number = writing()
    node.receive(B, ReplicaWritten(number, "fenced", fence=7))
    assert (node.reply().fence, node.recipients(ReplicaWrite)) == (7, [])


def test_fence_after_the_response_only_closes_the_write():
    node, number = writing()
    node.receive(B, ReplicaWritten(number))
    node.receive(C, ReplicaWritten(number, "fenced", fence=7))
    assert node.reply().outcome == "ok"
    assert not node.core.coordinator.operations.open


@pytest.mark.parametrize(("token", "fence"), [(4, 5), (6, 0)])
def test_replica_blocks_the_write_of_a_room_with_an_older_token(token, fence):
    def checkpoint(number: int) -> Versions:
        value = encode_checkpoint(Checkpoint("quiz", "checkpoint", Token(number, B, 1), b"", b""))
        return put(EMPTY, {}, f"owner{number}", value, CONTENT_TYPE, START)

    node, key = ScriptedNode(), room_key("lobby")
    node.store(checkpoint(5), key)
    node.receive(B, ReplicaWrite(7, 0, key, checkpoint(token)))
    assert node.expect(ReplicaWritten, B).fence == fence


@pytest.mark.parametrize("response", [STORED, replace(STORED, outcome="maybe written"), REJECTED])
def test_other_node_forwards_to_a_live_replica_and_returns_its_response(response):
    node = ScriptedNode(E)
    node.mark(A, SUSPECT)
    node.ask(PUT)
    node.receive(B, Forwarded(node.expect(Forward, B).number, response))
    assert (node.reply(), node.stored(), node.recipients(Forward)) == (response, EMPTY, [])
    assert (node.facts(OperationFinished)[0].outcome == "ok") == (response is STORED)


def test_entry_point_reports_the_copies_that_the_coordinator_counted():
    node = ScriptedNode(E)
    node.ask(PUT)
    sloppy = replace(STORED, replicas=(A, D), primaries=1)
    node.receive(A, Forwarded(node.expect(Forward, A).number, sloppy))
    (result,) = node.facts(OperationFinished)
    assert (result.replicas, result.primaries) == ((A, D), 1)


def test_forwarded_write_is_never_forwarded_again():
    node = ScriptedNode(E)
    node.receive(D, Forward(7, PUT))
    node.receive(A, ReplicaWritten(node.expect(ReplicaWrite, A, B, C).number))
    response = node.expect(Forwarded, D).response
    assert (response.replicas, response.primaries) == ((E, A), 1)


def test_second_forward_is_a_repeat_of_the_same_write():
    node = ScriptedNode(E)
    node.ask(PUT)
    first = node.expect(Forward, A).request.write_id
    node.time_out_replicas()
    second = node.expect(Forward, B).request.write_id
    assert first.write == second.write
    assert first.age_us == 0 < second.age_us


@pytest.mark.parametrize(("responder", "repeated_to"), [(A, [A]), (B, [])])
def test_first_replica_learns_that_its_write_was_repeated(responder, repeated_to):
    node = ScriptedNode(E)
    node.ask(PUT)
    node.disconnect(A)
    node.receive(responder, Forwarded(node.expect(Forward, A, B).number, STORED))
    assert (node.reply(), node.recipients(Forward)) == (STORED, repeated_to)


def test_outcome_is_unknown_when_every_forward_is_lost():
    node = ScriptedNode(E)
    node.ask(PUT)
    for owner in (A, B, C):
        node.disconnect(owner)
    node.time_out_operations()
    assert node.reply().outcome == "maybe written"


def test_increment_is_forwarded_to_one_replica_only():
    node = ScriptedNode(E)
    node.ask(UpdateRequest(KEY, CounterAdd(1)))
    node.time_out_operations()
    assert (node.recipients(Forward), node.reply().outcome) == ([A], "maybe written")


def test_write_of_a_disconnected_client_continues_without_a_reply():
    node = ScriptedNode()
    node.ask(PutRequest(KEY2, b"other"))
    node.handle(RequestAbandoned(node.ask(PUT)))
    for write in node.messages(ReplicaWrite):
        node.receive(B, ReplicaWritten(write.number))
    assert node.reply().context == node.stored(KEY2).context
    node.disconnect(C)
    assert node.expect(ReplicaWrite, D, D).key == KEY


@pytest.mark.parametrize("limit", [{"siblings_max": 2}, {"record_bytes_max": 10}])
def test_siblings_may_reach_their_limits_but_not_exceed_them(limit):
    node = ScriptedNode(data=limit)
    for _ in range(3):
        node.ask(PUT)
    assert (node.reply().error, len(node.stored().siblings)) == ("too many siblings", 2)
    assert [fact.count for fact in node.facts(SiblingsKept)] == [2]


def test_context_may_reach_its_limit_but_not_exceed_it():
    node = ScriptedNode(data={"context_entries_max": 2})
    node.ask(replace(PUT, context={"x": 1}))
    node.ask(replace(PUT, context={"y": 1}))
    assert node.reply().error == "context too long"


def test_replica_reports_only_the_siblings_that_its_merge_creates():
    node = ScriptedNode()
    for versions in (OLD, NEW, version(1, b"concurrent", "other")):
        node.store(versions)
    assert [fact.count for fact in node.facts(SiblingsKept)] == [2]


def test_known_write_is_acknowledged_only_when_its_first_copy_is_durable():
    node = ScriptedNode()
    with node.slow_disk():
        node.store(NEW)
        node.receive(B, ReplicaWrite(7, 0, KEY, NEW))
        assert node.recipients(ReplicaWritten) == []
    assert node.expect(ReplicaWritten, B).refused == ""


def only_replica() -> ScriptedNode:
    """Return a node that needs no peer for the read before an update."""
    return ScriptedNode(members=(A,), data={"read_quorum": 1, "write_quorum": 1})


@pytest.mark.parametrize(
    "write", [replace(PUT, context=OLD.context), UpdateRequest(KEY, CounterAdd(1))]
)
def test_repeat_gets_no_new_version_and_reports_the_context_of_its_first_attempt(write):
    node, write, write_id = only_replica(), replace(write, w=1), derive_write_id(1)
    node.ask(replace(write, write_id=write_id))
    first = node.reply()
    node.ask(write)
    later = node.reply()
    node.ask(replace(write, write_id=write_id.for_retry(1)))
    assert (node.reply().context, node.stored().context) == (first.context, later.context)
    node.ask(write)
    assert node.stored().context.keys() == first.context.keys(), "the replica keeps its actor"


@pytest.mark.parametrize(
    ("write", "age_us", "outcome"),
    [
        (UpdateRequest(KEY, SetAdd(("new",))), SECOND, "maybe written"),
        (UpdateRequest(KEY, SetAdd(("new",))), 0, "ok"),
        (UpdateRequest(KEY, SetAdd((0,))), SECOND, "ok"),
        (UpdateRequest(KEY2, SetAdd(("new",))), SECOND, "ok"),
        (DeleteRequest(KEY, OLD.context), SECOND, "ok"),
    ],
)
def test_repeated_update_that_might_have_lost_its_receipt_must_not_change_the_value(
    write, age_us, outcome
):
    node = only_replica()
    for number in range(RECEIPTS_MAX + 2):
        node.ask(UpdateRequest(KEY, SetAdd((number,)), write_id=derive_write_id(number)))
    node.restart()
    node.ask(replace(write, write_id=replace(derive_write_id("lost"), age_us=age_us)))
    assert node.reply().outcome == outcome


@pytest.mark.parametrize(("write", "receipts"), [(PUT, 1), (UpdateRequest(KEY, CounterAdd(1)), 2)])
def test_write_without_an_identity_gets_a_receipt_only_as_an_update_after_a_receipt(
    write, receipts
):
    node = only_replica()
    for write_id in (None, derive_write_id(1), None):
        node.ask(replace(write, write_id=write_id))
    assert len(node.stored().receipts) == receipts


def test_write_stores_the_receipts_that_it_carries():
    node = ScriptedNode()
    receipt = issue_receipt((), derive_write_id(1), ("room", 1), START)
    node.ask(replace(PUT, receipts=(receipt,)))
    assert node.stored().receipts == (receipt,)


def test_repeated_additions_of_one_element_do_not_grow_a_set_without_bound():
    node, sizes = only_replica(), []
    for number in range(40):
        node.ask(UpdateRequest(KEY, SetAdd(("x",)), write_id=derive_write_id(number)))
        sizes.append(total_value_bytes(node.stored()))
    assert sizes[0] < sizes[1], "an addition with an identity keeps the earlier dots"
    assert sizes != sorted(sizes)


@pytest.mark.parametrize(("key", "fenced"), [(room_key("lobby"), True), (KEY, False)])
def test_coordinator_checks_the_fencing_token_of_a_room_only(key, fenced):
    node = ScriptedNode()
    for number in (5, 4):
        value = encode_checkpoint(Checkpoint("quiz", "checkpoint", Token(number, B, 1), b"", b""))
        node.receive(E, Forward(number, PutRequest(key, value, CONTENT_TYPE, w=1)))
    assert isinstance(node.expect(Forwarded, E, E).response, Refusal) == fenced
