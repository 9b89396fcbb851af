"""The rules of push/pull, of the cluster identity, and of the list of founders."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.facts.node import MemberChanged
from cluster.protocol.inputs import ForgetCommand
from cluster.protocol.membership.founders import CONFLICT_MARGIN_US
from cluster.protocol.membership.identity import NEWCOMER
from cluster.protocol.membership.join import NOTICE_INTERVAL_US
from cluster.protocol.membership.moves import move_token
from cluster.protocol.messages import Ack, Fetch, FetchPage, Gossip, Ping, PushPull
from tests.cluster.protocol.membership.lone_node import EPOCH, member_record
from tests.support.scripted import (
    ALIVE,
    DEAD,
    LEFT,
    REMOVED,
    STRANGER,
    SUSPECT,
    A,
    B,
    C,
    D,
    E,
    ScriptedNode,
)

SEED = member_record(B).gossip
OLDER, YOUNGER = "0-aa", "0f-bb"
"""The identities of two other clusters."""
MAJORITY = {"kind": "majority", "founders": (A, B, C)}


def joining(**settings) -> ScriptedNode:
    node = ScriptedNode(members=(A,), **settings)
    node.restart(seeds=(SEED,))
    return node


def test_removal_is_repeated_after_its_member_has_returned_and_the_peer_has_restarted():
    node = ScriptedNode(members=(A, B, C))
    node.mark(B, REMOVED)
    removal = node.members.records[B].precedence_key
    node.mark(B, ALIVE)
    node.restart()
    node.sends(PushPull)
    node.receive(B, PushPull((node.members.records[B],), False))
    assert [view.removal for view in node.messages(PushPull) if view.answer] == [removal]


def test_node_fetches_its_partitions_again_until_it_has_stored_its_removal():
    node = ScriptedNode(members=(A, B, C))
    removal = replace(node.members.own_record, state=REMOVED).precedence_key

    def is_receiving_after_restart() -> bool:
        node.restart()
        concerns = move_token(node.members.own_record)
        node.receive(B, PushPull((member_record(B),), True, concerns=concerns, removal=removal))
        return bool(node.core.transfers.receiving)

    assert is_receiving_after_restart()
    assert is_receiving_after_restart()
    for source in (B, C):
        node.receive(source, FetchPage(node.expect(Fetch, source).number, 0, (), True, True))
    node.fire("remember")
    assert not is_receiving_after_restart()


def test_request_is_answered_with_the_list_from_before_the_merge():
    node = ScriptedNode(members=(A,))
    node.mark(B, REMOVED)
    moved = replace(member_record(B, incarnation=9), gossip=member_record(E).gossip)
    node.receive(B, PushPull((member_record(C), moved), False))
    (response,) = node.sends(PushPull)
    assert [record.state for record in response.packet.body.records] == [ALIVE, REMOVED]
    assert (response.address, node.members.state(B)) == (moved.gossip, ALIVE)
    assert [fact.via for fact in node.facts(MemberChanged)[-2:]] == ["pushpull", "gossip"]


def test_commit_count_in_an_ack_is_reported_to_the_next_boot_of_its_sender():
    node = ScriptedNode()
    node.receive(B, Ack(1, B, commits=9))
    node.receive(B, PushPull((member_record(B, epoch=EPOCH + 1),), False, commits=3))
    assert node.expect(PushPull, B).earlier_commits == 9


def test_response_reports_the_commits_that_the_requester_had_before():
    node = ScriptedNode()
    node.receive(B, PushPull((member_record(B),), True, commits=9))
    node.receive(B, PushPull((member_record(B, epoch=EPOCH + 1),), False, commits=3))
    response = node.expect(PushPull, B)
    assert (response.known_commits, response.earlier_commits) == (9, 9)


def test_periodic_exchange_goes_to_a_live_member_and_is_not_a_join():
    node = joining()
    assert node.expect(PushPull, "").joins
    node.mark(B, ALIVE)
    node.mark(C, DEAD)
    node.fire("push-pull")
    assert not node.expect(PushPull, B).joins


def test_each_seed_is_contacted_once_and_the_own_address_never():
    node = ScriptedNode(members=(A,))
    node.restart(seeds=(member_record(A).gossip, SEED, SEED))
    assert [send.address for send in node.sends(PushPull)] == [SEED]


def test_reconnection_also_sends_a_datagram_with_the_accusation():
    node = ScriptedNode()
    node.mark(B, DEAD)
    node.mark(C, SUSPECT)
    node.fire("reconnect")
    assert node.recipients(PushPull) == [B]
    assert node.sends(Gossip)[0].packet.records == (node.members.records[B],)


@pytest.mark.parametrize(
    ("state", "epoch", "notices"),
    [
        (SUSPECT, EPOCH, 2),
        (REMOVED, EPOCH, 2),
        (ALIVE, EPOCH - 1, 2),
        (LEFT, EPOCH, 0),
        (DEAD, EPOCH + 1, 0),
    ],
)
def test_accused_or_replaced_sender_is_notified_at_a_limited_rate(state, epoch, notices):
    node = ScriptedNode()
    node.mark(B, state)
    for _ in range(3):
        node.receive(B, Gossip(), epoch=epoch)
        node.now += NOTICE_INTERVAL_US // 2
    assert node.recipients(Gossip) == [B] * notices


@pytest.mark.parametrize(
    ("body", "notice"),
    [
        (PushPull((member_record(C), member_record(B)), False), PushPull),
        (PushPull((), True), Gossip),
        (Ping(1, A), Gossip),
    ],
)
def test_lost_member_is_notified_in_a_form_that_it_accepts(body, notice):
    node = ScriptedNode()
    node.mark(B, DEAD)
    node.ask(ForgetCommand((B,)))
    node.receive(B, body)
    assert [send.address for send in node.sends(notice)] == [member_record(B).gossip]


def test_only_requests_of_another_cluster_get_an_empty_response_at_a_limited_rate():
    node = ScriptedNode()
    for body in (Gossip(), PushPull((), True)):
        node.receive(STRANGER, body, identity=OLDER)
    assert node.recipients(PushPull) == []
    for _ in range(3):
        node.receive(STRANGER, PushPull((), False), identity=OLDER)
        node.now += NOTICE_INTERVAL_US // 2
    assert node.expect(PushPull, STRANGER, STRANGER).records == ()


@pytest.mark.parametrize(("identity", "adopted"), [(OLDER, True), (YOUNGER, False), ("", False)])
def test_lower_identity_of_a_known_process_is_adopted_and_stored(identity, adopted):
    node = ScriptedNode()
    node.receive(B, Ping(1, A), identity=identity)
    assert node.recipients(Ack) == [B]
    node.restart()
    assert (node.core.identity.cluster_id == identity) == adopted


@pytest.mark.parametrize(
    ("members", "identity", "listed", "accepted"),
    [
        pytest.param((A, B), OLDER, [member_record(A)], True, id="both-remember-each-other"),
        pytest.param((A, B), OLDER, [member_record(A, epoch=7)], False, id="same-names-only"),
        pytest.param((A, C), OLDER, [member_record(A)], False, id="unknown-sender"),
        pytest.param((A,), OLDER, [member_record(A, epoch=7)], True, id="lost-disk"),
        pytest.param(
            (A,), OLDER, [replace(member_record(A), gossip=SEED)], False, id="other-address"
        ),
        pytest.param((A,), OLDER, [], False, id="lone-founder"),
        pytest.param((A,), "", [member_record(D)], False, id="cluster-without-identity"),
    ],
)
def test_other_identity_is_accepted_only_with_evidence_of_one_cluster(
    members, identity, listed, accepted
):
    node, sender = ScriptedNode(members=members), member_record(B, epoch=EPOCH + 1)
    node.disconnect(B, refused=True)
    node.receive(
        B, PushPull((sender, *listed), True, partitions=1), identity=identity, epoch=sender.epoch
    )
    assert (sender in node.members.all_records()) == accepted


def test_joining_node_adopts_even_a_younger_identity():
    node = joining()
    node.receive(B, PushPull((member_record(B),), True, joins=True, partitions=1), identity=YOUNGER)
    assert node.core.identity.cluster_id == YOUNGER


def test_newcomer_prefix_does_not_make_an_identity_foreign():
    node = ScriptedNode()
    node.receive(STRANGER, Ping(1, A), identity=NEWCOMER + node.core.identity.cluster_id[1:])
    assert node.recipients(Ack) == [STRANGER]


@pytest.mark.parametrize(
    ("members", "seeds", "answer", "halts"),
    [
        ((A,), (SEED,), True, ["partitions-differ"]),
        ((A,), (SEED,), False, []),
        ((A,), (), True, []),
        ((A, C), (SEED,), True, []),
    ],
)
def test_other_partition_count_halts_only_a_new_node_that_asked_to_join(
    members, seeds, answer, halts
):
    node = ScriptedNode(members=members)
    node.restart(seeds=seeds)
    node.receive(B, PushPull((member_record(B),), answer, joins=True, partitions=8), identity=OLDER)
    assert (node.halts, node.members.state(B)) == (halts, None)


def test_other_founders_are_rejected_and_remembered_for_a_limited_time():
    node = ScriptedNode(members=(A,), architecture=MAJORITY)
    node.receive(B, PushPull((member_record(C), member_record(B)), False, founders=(A, B)))
    (response,) = node.sends(PushPull)
    assert (response.address, response.packet.body.records) == (SEED, ())
    assert node.members.founders.conflicting_nodes() == (B,)
    node.now += node.config.membership.reconnect_max_us + CONFLICT_MARGIN_US
    node.fire("gossip")
    assert node.members.founders.conflicting_nodes() == ()


def test_founders_of_an_unrelated_cluster_are_no_conflict():
    node = ScriptedNode(architecture=MAJORITY)
    node.receive(STRANGER, PushPull((), False, founders=(D,)), identity=OLDER)
    assert node.members.founders.conflicting_nodes() == ()


@pytest.mark.parametrize(
    ("members", "established", "halts"),
    [((A,), True, ["founders-differ"]), ((A,), False, []), ((A, C), True, [])],
)
def test_other_founders_halt_only_a_new_node_at_an_established_cluster(members, established, halts):
    node = ScriptedNode(members=members)
    node.receive(B, PushPull((), True, founders=(B,), established=established))
    assert node.halts == halts


def test_oldest_conflict_is_forgotten_at_the_limit(monkeypatch):
    monkeypatch.setattr("cluster.protocol.membership.founders.CONFLICTS_MAX", 2)
    founders = ScriptedNode(architecture=MAJORITY).members.founders
    for name in (B, C, D):
        assert not founders.verify_peer_checksum(founders.checksum + 1, name)
    assert founders.conflicting_nodes() == (C, D)
