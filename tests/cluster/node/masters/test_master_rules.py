"""The rules for the recovery, the writes and the reads of an elected master."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.node import MasterChosen, OperationFinished, TermBegan, TermEnded
from cluster.node.masters.replication import write_stamp_of
from cluster.protocol.inputs import AcceptLossCommand
from cluster.protocol.messages import (
    Accept,
    Accepted,
    CopyPage,
    CopyRequest,
    GetRequest,
    Heartbeat,
    HeartbeatAck,
    Precondition,
    PutRequest,
    UpdateRequest,
)
from cluster.protocol.records.crdt import CounterAdd
from cluster.protocol.records.receipts import derive_write_id, issue_receipt
from cluster.protocol.records.versions import EMPTY, Versions, scan_position, with_receipts
from cluster.sim.simulator import START
from cluster.values.members import NOBODY
from cluster.values.snapshot import FollowedMaster
from tests.cluster.node.masters.scripted_voter import (
    DAMAGE,
    ORIGIN,
    Rows,
    acknowledge,
    finish_reading,
    follower,
    heartbeat,
    master,
    new_node,
    role,
    send_copy,
    stamped,
    stand,
    tick,
    vote,
)
from tests.support.scripted import KEY, KEY2, KEYS, A, B, C, D, ScriptedNode

FIRST = stamped(1, 1)
PUT = PutRequest(KEY, b"value")


def recovering(rows: Rows | None = None) -> ScriptedNode:
    node = follower(rows)
    vote(node, stand(node))
    return node


def write(node: ScriptedNode, request: PutRequest = PUT) -> Accept:
    node.ask(request)
    finish_reading(node)
    return node.expect(Accept, B, C, D)


def read(node: ScriptedNode) -> Versions:
    node.now += MS
    node.ask(GetRequest(KEY))
    acknowledge(node, seq=1)
    return node.replies.pop().versions


def test_recovery_takes_the_latest_write_and_repeats_it_unless_a_majority_has_it():
    node = recovering(dict.fromkeys(KEYS, FIRST))
    send_copy(node, B, {KEY: FIRST, KEY2: stamped(1, 2)})
    assert [node.stored(key).siblings[0].value for key in KEYS] == [b"1.1", b"1.2", b"1.1"]
    assert [write_stamp_of(node.stored(key)).term for key in KEYS] == [1, 2, 2]


def test_winner_of_an_election_reports_the_votes_that_it_was_granted():
    elected = recovering().facts(MasterChosen)[-1]
    assert (elected.master, elected.voters) == (A, (A, B))


def test_master_serves_only_when_a_majority_has_the_recovered_data():
    node = recovering()
    send_copy(node)
    acknowledge(node, seq=0)
    tick(node)
    node.ask(PUT)
    assert node.reply().error == "no master"
    acknowledge(node, C)
    tick(node)
    assert node.facts(TermBegan) == [TermBegan(2)]


def test_master_does_not_serve_before_its_own_disk_has_the_recovered_data():
    node = recovering()
    node.disk.full = True
    with node.slow_disk():
        send_copy(node)
        for voter in (B, C):
            node.receive(voter, HeartbeatAck(2, 1, 1))
    assert node.facts(TermBegan) == node.facts(TermEnded) == []
    assert node.core.policy.rule().master == NOBODY


def test_master_that_is_damaged_while_it_stores_the_recovered_data_stays_silent():
    node = recovering()
    with node.slow_disk():
        send_copy(node)
        node.handle(DAMAGE)
    assert (node.recipients(Heartbeat), role(node)) == ([], "damaged")


def test_recovery_is_abandoned_if_it_reads_a_corrupt_local_record():
    node = recovering({KEY: FIRST})
    node.disk.try_corrupt_record(0, KEY)
    send_copy(node)
    assert node.recipients(Heartbeat) == []


def test_recovery_repeats_its_request_for_a_limited_time_and_offers_no_data():
    node = recovering()
    node.receive(D, CopyRequest(7, 2, 0, b""))
    node.receive(D, CopyPage(2, 0, (), True, 0))
    finish_reading(node)
    tick(node, 100)
    assert (node.recipients(CopyRequest), node.recipients(CopyPage)) == ([B] * 21, [])
    assert node.core.policy.rule().master == A
    tick(node)
    assert node.core.policy.rule().master == NOBODY


def test_heartbeat_lists_every_voter_that_has_had_a_copy():
    node = master()
    node.receive(C, HeartbeatAck(2, 1, 1))
    tick(node, 2)
    sent = node.messages(Heartbeat)[-1]
    assert (sent.enrolled, sent.origin, sent.founding, sent.confirmed) == (0b111, ORIGIN, False, 1)


@pytest.mark.parametrize(
    ("sender", "fields"),
    [(D, {}), (B, {"term": 1}), (B, {"counts": False}), (B, {"refused": "disk full"})],
)
def test_write_commits_only_with_a_majority_of_intact_voters_in_this_term(sender, fields):
    node = master()
    accepted = Accepted(write(node).number, 2)
    node.receive(sender, replace(accepted, **fields))
    assert node.replies == []
    node.receive(C, accepted)
    assert node.reply().replicas == (A, C)


def test_acknowledged_heartbeat_commits_the_writes_up_to_its_sequence_number():
    node = master()
    first, _ = write(node), write(node)
    node.receive(B, HeartbeatAck(2, first.seq, 1))
    assert node.reply().context == first.versions.context


def test_read_returns_the_latest_committed_write():
    node = master({KEY: FIRST})
    first, second, _ = write(node), write(node), write(node)
    assert read(node) == FIRST
    for committed in (second, first):
        node.receive(B, Accepted(committed.number, 2))
        assert read(node) == second.versions


def test_reads_wait_for_a_heartbeat_that_was_sent_after_they_arrived():
    """Ongaro 2014, section 6.4."""
    node = master({KEY: FIRST})
    node.ask(GetRequest(KEY))
    node.ask(GetRequest(KEY2))
    finish_reading(node)
    latest = node.expect(Heartbeat, B, C, D).round
    node.receive(B, HeartbeatAck(2, 1, latest - 1))
    assert node.replies == []
    node.receive(B, HeartbeatAck(2, 1, latest))
    assert [reply.versions for reply in node.replies] == [FIRST, EMPTY]
    assert [fact.outcome for fact in node.facts(OperationFinished)] == ["ok", "absent"]


def test_rejection_of_an_earlier_heartbeat_confirms_no_read():
    # B is in term 2 when it receives a delayed heartbeat from A's earlier term.
    voter = new_node(B)
    heartbeat(voter, A, term=2)
    rejection = heartbeat(voter, A, term=1, round=50)
    assert rejection.term == 2

    # A is the master again, and its heartbeat rounds have restarted.
    node = master({KEY: FIRST})
    node.receive(B, rejection)
    node.ask(GetRequest(KEY))
    assert node.replies == []
    acknowledge(node)
    assert [reply.versions for reply in node.replies] == [FIRST]


@pytest.mark.parametrize("term", [2, 3], ids=["confirmed", "deposed"])
def test_request_that_has_timed_out_is_not_answered_again(term):
    node = master({KEY: FIRST})
    node.ask(PUT)
    node.ask(GetRequest(KEY))
    node.time_out_operations()
    acknowledge(node, term=term)
    written, unread = node.replies
    assert (written.outcome, unread.error) == ("maybe written", "no answer")


def test_master_without_a_responding_majority_steps_down_and_ends_its_requests():
    node = master({KEY: FIRST})
    node.ask(PUT)
    node.ask(GetRequest(KEY))
    tick(node, 7)
    assert node.replies == []
    tick(node)
    unread, written = node.replies
    assert (unread.error, written.outcome) == ("no master", "maybe written")
    acknowledge(node, C)
    assert (len(node.facts(TermEnded)), node.core.policy.rule().leads) == (1, False)


def test_master_steps_down_when_a_follower_reports_a_later_term():
    node = master()
    node.receive(B, HeartbeatAck(3, 0, 1))
    assert node.core.policy.rule() == FollowedMaster(NOBODY, 3, False)


def test_corrupt_record_is_not_overwritten_as_if_it_were_absent():
    node = master({KEY: FIRST})
    node.disk.try_corrupt_record(0, KEY)
    node.ask(replace(PUT, condition=Precondition(absent=True)))
    finish_reading(node)
    assert node.recipients(Accept) == []


def test_uncommitted_writes_are_bounded_even_after_their_clients_have_timed_out():
    node = master(data={"operations_max": 1})
    write(node)
    node.time_out_operations()
    stored = node.stored()
    node.ask(replace(PUT, value=b"rejected"))
    assert node.replies[-1].error == "overload"
    assert (node.stored(), node.recipients(Accept)) == (stored, [])


@pytest.mark.parametrize(
    ("rejected", "error"),
    [
        (replace(PUT, condition=Precondition(absent=True)), "changed"),
        (replace(PUT, condition=Precondition(present=True), pw=1), "quorum fixed"),
        (UpdateRequest(KEY, CounterAdd(1), write_id=derive_write_id(1)), "does not fit"),
    ],
)
def test_rejected_write_is_not_replicated(rejected, error):
    node = master({KEY: FIRST})
    node.ask(rejected)
    tick(node)
    acknowledge(node)
    assert (node.reply().error, node.recipients(Accept)) == (error, [])


@pytest.mark.parametrize(
    ("fields", "cause"),
    [
        ({"condition": Precondition(absent=True)}, "already exists"),
        ({"condition": Precondition(one_of=({"another": 1},))}, "has changed"),
    ],
)
def test_failed_condition_names_its_cause(fields, cause):
    node = master({KEY: FIRST})
    node.ask(replace(PUT, **fields))
    tick(node)
    acknowledge(node)
    assert f"the key {cause}" in node.reply().detail


def test_repeated_write_keeps_its_version_and_does_not_undo_a_later_write():
    node, write_id = master(), derive_write_id(1)
    first = write(node, replace(PUT, write_id=write_id))
    later = write(node)
    repeat = write(node, replace(PUT, write_id=write_id.for_retry(1)))
    node.receive(B, Accepted(repeat.number, 2))
    assert node.reply().context == first.versions.context
    assert node.stored().siblings == later.versions.siblings


def with_blocked_key() -> ScriptedNode:
    node = recovering({KEY: FIRST})
    send_copy(node, unreadable=(scan_position(KEY),))
    tick(node, 5)  # C doesn't vote.
    finish_reading(node)
    acknowledge(node)
    return node


def test_key_with_too_few_readable_copies_is_blocked_and_left_alone():
    node = with_blocked_key()
    node.ask(PUT)
    assert (node.reply().error, node.stored()) == ("no quorum", FIRST)
    assert write(node, replace(PUT, key=KEY2))
    node.receive(C, CopyRequest(7, 2, 0, b""))
    finish_reading(node)
    assert node.expect(CopyPage, C).unreadable == (scan_position(KEY),)


@pytest.mark.parametrize(("voter", "leads"), [(B, True), (C, False)])
def test_master_with_a_blocked_key_serves_for_a_time_before_it_reads_a_new_voter(voter, leads):
    node = with_blocked_key()
    for _ in range(34):
        tick(node)
        acknowledge(node, voter)
    tick(node)
    assert node.core.policy.rule().leads == leads


@pytest.mark.parametrize(("create", "leads"), [(master, True), (with_blocked_key, False)])
def test_accepted_loss_ends_only_a_term_with_blocked_keys(create, leads):
    node = create()
    node.ask(AcceptLossCommand(None))
    assert node.core.policy.rule().leads == leads


@pytest.mark.parametrize(("age_us", "replicated"), [(2 * SECOND, []), (1, [B, C, D])])
def test_repeat_is_applied_only_if_the_receipts_reach_back_to_its_first_attempt(age_us, replicated):
    receipt = replace(issue_receipt((), derive_write_id(1), ("master", 1), START), serial=9)
    node = master({KEY: with_receipts(FIRST, (receipt,))})
    node.ask(replace(PUT, write_id=derive_write_id(2).for_retry(age_us)))
    assert node.recipients(Accept) == replicated


def test_recovery_with_an_unreadable_key_waits_for_a_further_voter():
    node = follower({KEY: FIRST})
    request = stand(node)
    for voter in (B, C):
        vote(node, request, voter)
    number = node.expect(CopyRequest, B, C).number
    for voter, unreadable in ((B, (scan_position(KEY),)), (C, ())):
        node.receive(voter, CopyPage(number, 0, (), True, 0, unreadable=unreadable))
        finish_reading(node)
    acknowledge(node)
    assert write(node).key == KEY


@pytest.mark.parametrize("does_vote_arrive", [True, False])
def test_recovery_waits_for_a_slow_vote_before_it_blocks_a_key(does_vote_arrive):
    """A voter with a slow disk would otherwise miss the recovery of every term."""
    node = follower({KEY: FIRST})
    request = stand(node)
    vote(node, request, B)
    send_copy(node, B, unreadable=(scan_position(KEY),))
    if does_vote_arrive:
        vote(node, request, C)
        send_copy(node, C, {KEY: FIRST})
    else:
        tick(node, 5)
        finish_reading(node)
    acknowledge(node)
    policy = node.core.policy
    assert (policy.rule().leads, policy.voting_state().blocked_keys == 0) == (
        True,
        does_vote_arrive,
    )


def test_master_keeps_no_value_in_memory_after_its_last_write_is_committed():
    node = master()
    node.receive(B, Accepted(write(node).number, 2))
    assert node.core.policy._writes._keys == {}
