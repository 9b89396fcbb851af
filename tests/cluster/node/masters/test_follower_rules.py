"""The rules for copying a master and forwarding to it, and the rules of `failover` and `primary`."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.node import OperationFinished, TermEnded, WritesDiscarded
from cluster.node.masters.copying import read_sync_page
from cluster.node.masters.replication import WriteStamp, make_stamped_record
from cluster.protocol.inputs import AcceptLossCommand, Persisted
from cluster.protocol.membership.founders import SAVED_FOUNDERS
from cluster.protocol.messages import (
    Accept,
    Accepted,
    Compound,
    CopyPage,
    CopyRequest,
    Forward,
    GetRequest,
    HeartbeatAck,
    PutRequest,
    ReadResponse,
    Refusal,
    Relay,
    Relayed,
    VoteRequest,
    WriteResponse,
)
from cluster.protocol.records.receipts import derive_write_id, issue_receipt
from cluster.protocol.records.versions import EMPTY, scan_position, with_receipts
from cluster.protocol.store.ring import partition_of
from cluster.sim.simulator import START
from cluster.values.members import NOBODY, NodeId
from cluster.values.snapshot import FollowedMaster
from tests.cluster.node.masters.scripted_voter import (
    DAMAGE,
    finish_reading,
    follower,
    heartbeat,
    master,
    new_node,
    request_vote,
    send_copy,
    stamped,
    stand,
    tick,
)
from tests.support.scripted import (
    DEAD,
    KEY,
    KEY2,
    KEY3,
    KEYS,
    OLD,
    SUSPECT,
    A,
    B,
    C,
    D,
    ScriptedNode,
)

FIRST = stamped(1, 1)
PUT, GET = PutRequest(KEY, b"value"), GetRequest(KEY)


def replicate(node: ScriptedNode, seq: int, key=KEY, *, sender=B, term=1) -> None:
    node.receive(sender, Accept(7, term, seq, 0, key, stamped(term, seq, sender)))


def copying(**settings) -> ScriptedNode:
    node = new_node(**settings)
    heartbeat(node)
    return node


def promoted(name: NodeId = B) -> ScriptedNode:
    """Return the `failover` master of term 1."""
    node = new_node(name, "failover")
    tick(node, 20)
    assert node.core.policy.rule() == FollowedMaster(name, 1, True)
    return node


def test_follower_acknowledges_a_write_only_when_it_is_durable():
    node = follower()
    with node.slow_disk():
        replicate(node, 2)
        assert (node.recipients(Accepted), heartbeat(node, seq=2).seq) == ([], 1)
    assert (node.recipients(Accepted), heartbeat(node, seq=2).seq) == ([B], 2)


def test_write_that_commits_before_the_last_page_does_not_acknowledge_the_copy():
    node, missed = follower(), stamped(1, 2)
    heartbeat(node, seq=2)
    send_copy(node, B, {KEY: missed}, last=False, seq=2)
    with node.slow_disk():
        replicate(node, 3, KEY2)
        node.disk.try_begin_commit()
        send_copy(node, B, {KEY2: stamped(1, 3)}, seq=3)
        node.handle(Persisted(node.disk.finish_commit()[0]))
        assert (node.stored(), node.recipients(Accepted)) == (EMPTY, [B])
        assert heartbeat(node, seq=3).seq == 0
    assert (node.stored(), heartbeat(node, seq=3).seq) == (missed, 3)


def test_delayed_write_replaces_no_later_write():
    node = follower()
    for seq in (2, 3, 2):
        replicate(node, seq)
    assert (node.stored(), heartbeat(node, seq=3).seq) == (stamped(1, 3), 3)


@pytest.mark.parametrize(
    "gap",
    [
        pytest.param(lambda node: replicate(node, 3), id="write"),
        pytest.param(lambda node: heartbeat(node, seq=2), id="heartbeat"),
        pytest.param(lambda node: heartbeat(node, term=2), id="new-term"),
        pytest.param(lambda node: node.handle(DAMAGE), id="damage"),
    ],
)
@pytest.mark.parametrize("kind", ["majority", "failover"])
def test_follower_that_might_lack_a_write_copies_everything(kind, gap):
    node = follower(kind=kind)
    gap(node)
    assert node.recipients(CopyRequest) == [B]


def test_failed_disk_writes_restart_the_copy_once_after_a_pause():
    node = follower()
    node.disk.full = True
    with node.slow_disk():
        replicate(node, 2)
        replicate(node, 3)
    for _ in range(2):
        assert (heartbeat(node).seq, node.recipients(CopyRequest)) == (0, [])
        tick(node, 6)
        heartbeat(node)
        send_copy(node, B, {KEY: FIRST})


def test_write_after_a_rejected_one_does_not_complete_the_copy():
    node = follower()
    node.disk.full = True
    replicate(node, 2)
    node.disk.full = False
    replicate(node, 3)
    assert heartbeat(node).seq == 0


def test_copy_is_not_reported_as_durable_before_its_last_partition():
    node = copying(kind="failover", ring={"partitions": 2})
    send_copy(node)
    node.receive(B, Accept(7, 1, 2, partition_of(KEY, 2), KEY, stamped(1, 2)))
    assert heartbeat(node).seq == 0
    send_copy(node, partition=1, seq=5)
    assert heartbeat(node).seq == 2


def test_copy_of_an_earlier_term_does_not_count_when_it_becomes_durable():
    node = copying(kind="failover")
    with node.slow_disk():
        send_copy(node)
        replicate(node, 2)
        heartbeat(node, term=2)
        send_copy(node, seq=0)
    assert heartbeat(node, term=2, seq=0).seq == 0


def test_copy_keeps_the_writes_that_arrived_while_it_was_in_flight():
    node = copying()
    for seq, key in enumerate(KEYS, 2):
        replicate(node, seq, key)
    send_copy(node, B, {KEY: FIRST, KEY3: stamped(1, 9)})
    assert [node.stored(key) for key in KEYS] == [stamped(1, 2), stamped(1, 3), stamped(1, 9)]


def test_copy_keeps_a_write_of_the_same_input():
    """A `Compound` stands for the postponed messages of a restarted peer, which share one input."""
    node = copying()
    page = CopyPage(node.expect(CopyRequest, B).number, 0, ((KEY, FIRST),), True, 1)
    node.receive(B, Compound((Accept(7, 1, 2, 0, KEY, stamped(1, 2)), page)))
    assert (node.recipients(Accepted), node.stored()) == ([B], stamped(1, 2))


def test_page_has_a_write_of_the_same_input():
    node = master({KEY: FIRST})
    node.receive(B, Compound((Relay(5, PUT), CopyRequest(9, 2, 0, b""))))
    (write, *_) = node.messages(Accept)
    finish_reading(node)
    page = node.expect(CopyPage, B)
    assert (page.seq, page.records) == (write.seq, ((KEY, write.versions),))


def test_copy_discards_what_the_new_master_lacks_except_for_blocked_keys():
    node = follower(dict.fromkeys(KEYS, stamped(1, 5)))
    heartbeat(node, C, term=2)
    send_copy(node, C, {KEY: FIRST}, unreadable=(scan_position(KEY3),))
    assert [node.stored(key) for key in KEYS] == [FIRST, EMPTY, stamped(1, 5)]
    tick(node)
    assert node.core.policy.voting_state().corrupt_records == 0


def test_new_disk_counts_a_blocked_key_as_corrupt_until_the_loss_is_accepted():
    node = copying()
    send_copy(node, unreadable=(scan_position(KEY),))
    tick(node)
    assert node.core.policy.voting_state().corrupt_records == 1
    node.ask(AcceptLossCommand(None))
    assert node.core.policy.voting_state().corrupt_records == 0


def test_copy_continues_after_the_last_key_of_each_page():
    rows = dict.fromkeys(KEYS, FIRST)
    source, node = follower(rows, architecture={"survey_bytes": 1}), copying()
    for after in (b"", KEY, KEY2):
        request = node.expect(CopyRequest, B)
        assert request.after == after
        node.receive(B, read_sync_page(source.config, source.disk, request, 1))
    assert {key: node.stored(key) for key in KEYS} == rows


@pytest.mark.parametrize(
    ("sender", "fields"), [(C, {"seq": 9}), (B, {"number": 1, "seq": 9}), (B, {"partition": 1})]
)
def test_page_that_was_not_requested_is_ignored(sender, fields):
    node = copying(kind="failover")
    page = CopyPage(node.expect(CopyRequest, B).number, 0, ((KEY, FIRST),), True, 1)
    node.receive(sender, replace(page, records=(), **fields))
    node.receive(B, page)
    assert (node.stored(), heartbeat(node).seq) == (FIRST, 1)


@pytest.mark.parametrize(
    ("key", "versions"),
    [
        (b"", FIRST),
        (KEY, OLD),
        (KEY, replace(FIRST, context={})),
        (KEY, replace(FIRST, siblings=FIRST.siblings * 2)),
    ],
)
def test_record_that_no_master_could_have_written_is_not_stored(key, versions):
    node = copying()
    send_copy(node, B, {key: versions})
    node.receive(B, Accept(7, 1, 2, 0, key, versions))
    assert (node.stored(key), node.recipients(Accepted)) == (EMPTY, [])


@pytest.mark.parametrize("kind", ["majority", "failover"])
@pytest.mark.parametrize(("sender", "term"), [(C, 1), (B, 2)])
def test_write_is_ignored_until_a_heartbeat_has_introduced_its_master(kind, sender, term):
    node = follower(kind=kind)
    replicate(node, 2, sender=sender, term=term)
    assert node.stored() == EMPTY


def test_first_replicated_write_saves_the_founders_that_the_master_has_confirmed():
    # The master starts serving, and its first write precedes its next heartbeat.
    node = new_node()
    heartbeat(node, serves=False)
    replicate(node, 2)
    assert node.members.founders.established
    assert node.disk.meta(SAVED_FOUNDERS)


def test_voter_rejects_its_master_after_a_vote_in_a_later_term():
    node = follower()
    request_vote(node, C, 2)
    replicate(node, 2)
    assert (node.expect(Accepted, B).term, heartbeat(node).term, node.stored()) == (2, 2, EMPTY)


@pytest.mark.parametrize(
    "promise_later_term",
    [
        lambda node: request_vote(node, C, 2),
        lambda node: node.receive(C, HeartbeatAck(2, 0, 1)),
        stand,
    ],
    ids=["votes", "learns of the term", "becomes a candidate"],
)
def test_voter_stores_no_page_of_a_term_below_its_promise(promise_later_term):
    # The voter has missed a write, and requests a copy from the master of term 1.
    node = follower()
    heartbeat(node, seq=2)
    request = node.expect(CopyRequest, B)

    # The page arrives after the voter has promised term 2.
    promise_later_term(node)
    assert node.core.policy.rule().term == 2
    node.receive(B, CopyPage(request.number, 0, ((KEY, stamped(1, 2)),), True, 2))
    assert node.stored() == EMPTY


@pytest.mark.parametrize(
    ("sender", "term", "partition", "served"),
    [(B, 1, 0, [B]), (C, 1, 0, []), (B, 2, 0, []), (B, 1, 1, [])],
)
def test_voter_sends_its_data_only_to_its_candidate_in_that_term(sender, term, partition, served):
    node = follower()
    node.receive(sender, CopyRequest(7, term, partition, b""))
    finish_reading(node)
    assert node.recipients(CopyPage) == served


def test_voter_does_not_campaign_while_its_candidate_reads_its_data():
    node = follower()
    for _ in range(4):
        tick(node, 5)
        node.receive(B, CopyRequest(7, 1, 0, b""))
    assert node.recipients(VoteRequest) == []


@pytest.mark.parametrize(
    ("sent", "response", "outcome"),
    [
        (GET, ReadResponse(FIRST, (B,), 1), "ok"),
        (GET, ReadResponse(EMPTY, (B,), 1), "absent"),
        (GET, Refusal(503, "overload", ""), "failed"),
        (PUT, Refusal(503, "overload", ""), "not written"),
        (PUT, WriteResponse("ok", (B,), 1, {}, 1), "ok"),
        (PUT, WriteResponse("maybe written", (), 0, {}, 0), "maybe written"),
    ],
)
def test_only_the_response_of_the_master_ends_a_forwarded_request(sent, response, outcome):
    node = follower()
    node.ask(sent)
    relayed = Relayed(node.expect(Relay, B).number, response)
    node.receive(C, relayed)
    node.disconnect(C)
    assert node.replies == []
    node.receive(B, relayed)
    assert (node.reply(), node.facts(OperationFinished)[0].outcome) == (response, outcome)


@pytest.mark.parametrize("kind", ["single", "primary", "failover", "majority"])
def test_request_is_forwarded_once_and_a_silent_master_leaves_the_outcome_unknown(kind):
    node = new_node(C, kind)
    heartbeat(node, A)
    node.mark(A, SUSPECT)
    node.ask(PUT)
    node.time_out_operations()
    response = node.reply()
    assert (response.outcome, node.recipients(Relay)) == ("maybe written", [A])
    assert A in response.detail


def test_forwarded_request_is_not_forwarded_again():
    node = follower()
    node.receive(C, Relay(7, PUT))
    assert node.expect(Relayed, C).response.error == "not the master"


@pytest.mark.parametrize(
    ("sent", "outcome", "prefix"),
    [(GET, "failed", "not read"), (PUT, "not written", "not written")],
)
def test_request_without_a_known_master_gets_a_definite_error(sent, outcome, prefix):
    node = new_node()
    node.ask(sent)
    assert node.reply() == Refusal(503, "no master", f"{prefix}: no master is known")
    assert node.facts(OperationFinished)[0].outcome == outcome


@pytest.mark.parametrize(("state", "periods"), [(SUSPECT, 20), (DEAD, 10)])
def test_failover_waits_one_timeout_more_for_each_live_follower_with_a_lower_name(state, periods):
    node = follower(name=C, kind="failover")
    node.mark(A, state)
    tick(node, periods)  # The first tick is already due.
    assert not node.core.policy.rule().leads
    tick(node)
    assert node.core.policy.rule() == FollowedMaster(C, 2, True)


@pytest.mark.parametrize(
    ("rival", "term", "result"), [(A, 1, (A, 1, False)), (C, 1, (B, 2, True)), (C, 0, (B, 1, True))]
)
def test_master_with_the_lower_name_stays_in_a_term_above_its_rival(rival, term, result):
    node = promoted()
    heartbeat(node, rival, term=term)
    assert node.core.policy.rule() == FollowedMaster(*result)


@pytest.mark.parametrize(("rival", "silence_us", "chosen"), [(A, 0, A), (C, 0, B), (C, SECOND, C)])
def test_follower_changes_to_a_higher_name_only_if_its_master_is_silent(rival, silence_us, chosen):
    node = follower(name=D, kind="failover")
    node.now += silence_us
    heartbeat(node, rival)
    assert (node.core.policy.rule().master, node.facts(TermEnded)) == (chosen, [])


def test_deposed_master_reports_the_acknowledged_writes_that_it_discards():
    node = promoted()
    for key in KEYS:
        node.ask(replace(PUT, key=key))
        assert node.reply().replicas == (B,)
    heartbeat(node, A, term=2)
    later = make_stamped_record(WriteStamp(2, 1, A), b"later", "", node.now + 1)
    send_copy(node, A, {KEY: later, KEY2: stamped(0, 1, A)})
    assert node.facts(WritesDiscarded) == [WritesDiscarded(2, A)]
    heartbeat(node, A, term=3)
    send_copy(node, A)
    assert node.facts(WritesDiscarded) == [], "those writes belonged to another master"


@pytest.mark.parametrize("interruption", ["new term", "missed write", "takeover"])
def test_interrupted_copy_reports_the_writes_that_it_has_discarded(interruption):
    node = new_node(B, "failover", ring={"partitions": 2})
    tick(node, 20)
    key = next(key for key in KEYS if partition_of(key, 2) == 0)
    node.ask(replace(PUT, key=key))
    heartbeat(node, A, term=2)
    send_copy(node, A)  # Only the first partition arrives.
    assert (node.stored(key), node.facts(WritesDiscarded)) == (EMPTY, [])
    if interruption == "new term":
        heartbeat(node, A, term=3)
    elif interruption == "missed write":
        other_key = next(other for other in KEYS if partition_of(other, 2) == 0 and other != key)
        replicate(node, 5, other_key, sender=A, term=2)
    else:
        for _ in range(40):
            tick(node)
            if node.core.policy.rule().master == B:
                break
    assert node.facts(WritesDiscarded) == [WritesDiscarded(1, A)]


def test_discarded_write_that_was_never_acknowledged_is_not_reported():
    node = master({KEY: FIRST})
    node.ask(PUT)
    heartbeat(node, term=3)
    send_copy(node)
    assert (node.stored(), node.facts(WritesDiscarded)) == (EMPTY, [])


def test_only_the_master_of_the_requested_term_can_be_copied():
    node = promoted()
    node.receive(C, CopyRequest(7, 2, 0, b""))
    node.receive(C, CopyRequest(7, 1, 1, b""))
    node.receive(D, CopyRequest(7, 1, 0, b""))
    node.fire("policy", "read")
    assert node.recipients(CopyPage) == [D]
    heartbeat(node, A)
    node.receive(C, CopyRequest(7, 1, 0, b""))
    assert node.recipients(CopyPage) == []
    assert ("policy", "read") not in node.timers


def test_failed_write_of_a_master_is_not_read_and_reports_the_disk_error():
    node = promoted()
    node.disk.full = True
    node.ask(PUT)
    node.ask(GET)
    node.fire("policy", "read")
    assert node.reply().versions == EMPTY
    node.time_out_operations()
    assert node.reply().detail == "disk full"


def test_failover_term_survives_a_restart():
    node = promoted()
    node.restart()
    assert node.core.policy.rule() == FollowedMaster(NOBODY, 1, False)


def test_bounded_queue_never_executes_a_request_that_has_timed_out():
    node = new_node(kind="primary")
    node.ask(PUT)
    node.ask(PUT)
    node.time_out_operations()
    started, queued = node.replies
    assert (started.outcome, queued.error) == ("maybe written", "overload")
    assert len(node.recipients(Forward)) == 1


@pytest.mark.parametrize("copied", [True, False])
def test_follower_merges_the_receipts_of_a_write_that_it_already_has(copied):
    own, other = (issue_receipt((), derive_write_id(n), ("master", n), START) for n in (1, 2))
    node, repeat = follower({KEY: with_receipts(FIRST, (own,))}), with_receipts(FIRST, (other,))
    if copied:
        heartbeat(node, seq=2)
        send_copy(node, B, {KEY: repeat})
    else:
        node.receive(B, Accept(7, 1, 2, 0, KEY, repeat))
    assert node.stored().receipts == (own, other)


def test_follower_with_a_corrupt_record_keeps_its_master_and_ignores_an_accepted_loss():
    node = follower()
    node.handle(replace(DAMAGE, positions=(scan_position(KEY),)))
    node.ask(AcceptLossCommand(None))
    policy = node.core.policy
    assert (policy.rule().master, policy.voting_state().corrupt_records) == (B, 1)


def test_repair_is_saved_in_the_input_that_repeats_a_rejected_save():
    node = follower()
    node.disk.full = True
    node.handle(DAMAGE)
    node.disk.full = False
    send_copy(node)
    tick(node)
    assert node.core.policy.voting_state().role == "voter"
    node.restart()
    assert node.core.policy.voting_state().role == "voter"
