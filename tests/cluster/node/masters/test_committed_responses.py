"""The rule that every response of an elected master rests on committed data."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.node.masters.replication import write_stamp_of
from cluster.protocol.messages import (
    Accept,
    Accepted,
    DeleteRequest,
    GetRequest,
    Heartbeat,
    HeartbeatAck,
    Precondition,
    PutRequest,
    UpdateRequest,
)
from cluster.protocol.records.crdt import CounterAdd, MapUpdate, SetAdd
from cluster.protocol.records.receipts import derive_write_id, issue_receipt
from cluster.protocol.records.versions import Versions, with_receipts
from cluster.sim.simulator import START
from tests.cluster.node.masters.scripted_voter import (
    acknowledge,
    finish_reading,
    follower,
    master,
    send_copy,
    stamped,
    stand,
    tick,
    vote,
)
from tests.support.scripted import KEY, KEY2, B, C, D, ScriptedNode

FIRST = stamped(1, 1)
PUT = PutRequest(KEY, b"value")
IF_ABSENT = replace(PUT, condition=Precondition(absent=True))
IF_FIRST = replace(PUT, context=FIRST.context, condition=Precondition(one_of=(FIRST.context,)))
IF_PRESENT = replace(PUT, condition=Precondition(present=True))
INCREMENT = UpdateRequest(KEY, CounterAdd(1))
LIMITS = {"value_bytes_max": 400}

each_conflict = pytest.mark.parametrize(
    ("cause", "declined", "error"),
    [
        pytest.param(PUT, IF_ABSENT, "changed", id="if absent"),
        pytest.param(PUT, IF_FIRST, "changed", id="if unchanged"),
        pytest.param(DeleteRequest(KEY), IF_PRESENT, "changed", id="if present"),
        pytest.param(
            PUT, DeleteRequest(KEY, condition=Precondition(absent=True)), "changed", id="delete"
        ),
        pytest.param(
            INCREMENT,
            replace(INCREMENT, condition=Precondition(absent=True)),
            "changed",
            id="update",
        ),
        pytest.param(PUT, INCREMENT, "does not fit", id="plain value"),
        pytest.param(UpdateRequest(KEY, SetAdd(("a",))), INCREMENT, "does not fit", id="type"),
        pytest.param(
            UpdateRequest(KEY, MapUpdate("field", SetAdd(("a",)))),
            UpdateRequest(KEY, MapUpdate("field", CounterAdd(1))),
            "does not fit",
            id="field type",
        ),
        pytest.param(
            UpdateRequest(KEY, SetAdd(("a" * 200,))),
            UpdateRequest(KEY, SetAdd(("b" * 200,))),
            "does not fit",
            id="size",
        ),
    ],
)


def ask(node: ScriptedNode, request) -> None:
    node.now += MS
    node.ask(request)
    finish_reading(node)


def write(node: ScriptedNode, request) -> Accept:
    ask(node, request)
    return node.expect(Accept, B, C, D)


def commit(node: ScriptedNode, accept: Accept):
    node.receive(B, Accepted(accept.number, accept.term))
    return node.reply()


def confirm_master(node: ScriptedNode) -> None:
    """Acknowledge a new heartbeat, without acknowledging any write."""
    tick(node)
    acknowledge(node, seq=1)


def read(node: ScriptedNode) -> Versions:
    ask(node, GetRequest(KEY))
    acknowledge(node)
    return node.reply().versions


@each_conflict
def test_declined_write_waits_for_the_commit_of_its_cause(cause, declined, error):
    node = master(data=LIMITS)
    accept = write(node, cause)
    ask(node, declined)
    confirm_master(node)
    assert node.replies == []
    assert commit(node, accept).outcome == "ok"
    confirm_master(node)
    assert (node.reply().error, node.recipients(Accept)) == (error, [])


@each_conflict
def test_declined_write_waits_for_a_heartbeat_that_was_sent_after_it(cause, declined, error):
    node = master(data=LIMITS)
    commit(node, write(node, cause))
    tick(node)
    earlier = node.messages(Heartbeat)[-1]
    ask(node, declined)
    node.receive(B, HeartbeatAck(2, earlier.seq, earlier.round))
    assert node.replies == []
    acknowledge(node)
    assert node.reply().error == error


@pytest.mark.parametrize("is_committed", [False, True])
@pytest.mark.parametrize("ending", ["timeout", "later term"])
def test_declined_write_without_a_majority_is_unavailable_and_not_written(ending, is_committed):
    node = master()
    accept = write(node, PUT)
    if is_committed:
        node.receive(B, Accepted(accept.number, 2))
    ask(node, IF_ABSENT)
    if ending == "timeout":
        node.time_out_operations()
    else:
        node.receive(B, HeartbeatAck(3, 0, 1))
    node.receive(B, Accepted(accept.number, 2))
    _, declined = node.replies
    assert (declined.status, declined.error) == (503, "no master")


def test_condition_on_a_missing_key_waits_for_a_majority():
    node = master()
    ask(node, IF_PRESENT)
    assert node.replies == []
    acknowledge(node)
    assert node.reply().error == "changed"


def test_declined_write_waits_only_for_the_write_that_it_has_seen():
    node = master({KEY: FIRST})
    earlier, seen = write(node, PUT), write(node, PUT)
    ask(node, IF_ABSENT)
    write(node, PUT)
    write(node, replace(PUT, key=KEY2))
    commit(node, earlier)
    confirm_master(node)
    assert node.replies == []
    commit(node, seen)
    confirm_master(node)
    assert node.reply().error == "changed"


def test_declined_writes_that_have_timed_out_are_forgotten():
    node = master()
    write(node, PUT)
    for _ in range(3):
        ask(node, IF_ABSENT)
        node.time_out_operations()
    assert len(node.core.policy._writes._keys[KEY].declined) == 1


def test_unverifiable_repeat_is_held_like_a_refusal():
    receipt = replace(issue_receipt((), derive_write_id(1), ("master", 1), START), serial=9)
    node = master({KEY: with_receipts(FIRST, (receipt,))})
    ask(node, replace(PUT, write_id=derive_write_id(2).for_retry(5 * SECOND)))
    assert node.replies == []
    acknowledge(node)
    assert node.reply().outcome == "maybe written"


@pytest.mark.parametrize("request_", [PUT, DeleteRequest(KEY, {"read": 1}), INCREMENT])
def test_repeat_of_an_uncommitted_write_waits_for_a_majority(request_):
    node, write_id = master(), derive_write_id(1)
    write(node, replace(request_, write_id=write_id))
    repeat = write(node, replace(request_, write_id=write_id.for_retry(1)))
    confirm_master(node)
    assert node.replies == []
    assert commit(node, repeat).outcome == "ok"


def test_repeat_that_times_out_does_not_reveal_the_version_of_another_write():
    node, write_id = master(), derive_write_id(1)
    first = commit(node, write(node, replace(PUT, write_id=write_id)))
    write(node, PUT)
    write(node, replace(PUT, write_id=write_id.for_retry(1)))
    node.time_out_operations()
    assert node.replies[-1].context == first.context


def test_write_after_an_uncommitted_creation_does_not_create_the_key():
    node = master()
    first, second = write(node, PUT), write(node, PUT)
    assert [commit(node, accept).created for accept in (second, first)] == [False, True]


def after_recovery_that_rewrites(record: Versions, term: int = 2) -> ScriptedNode:
    node = follower({KEY: record})
    if term > 2:
        node.receive(B, HeartbeatAck(term - 1, 0, 1))
    vote(node, stand(node))
    send_copy(node, B, {})
    acknowledge(node)
    assert write_stamp_of(node.stored()).term == term
    return node


def test_recoveries_do_not_change_the_version_that_clients_see():
    node = after_recovery_that_rewrites(FIRST)
    assert read(node).context == FIRST.context
    node = after_recovery_that_rewrites(node.stored(), term=3)
    assert read(node).siblings == FIRST.siblings
    written = commit(node, write(node, IF_FIRST))
    assert read(node).context == written.context != FIRST.context
    ask(node, IF_FIRST)
    acknowledge(node)
    assert node.reply().error == "changed"


def test_repeat_after_a_recovery_returns_the_version_that_a_read_returns():
    write_id = derive_write_id(1)
    (dot,) = FIRST.context.items()
    node = after_recovery_that_rewrites(
        with_receipts(FIRST, (issue_receipt((), write_id, dot, START),))
    )
    repeated = commit(node, write(node, replace(PUT, write_id=write_id.for_retry(1))))
    assert repeated.context == read(node).context == FIRST.context
