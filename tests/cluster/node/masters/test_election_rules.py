"""The rules of elections under `majority`. Sections refer to Ongaro 2014, and numbered rules to the
safety argument in `cluster.node.masters.majority`.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, MS
from cluster.facts.node import MasterChosen
from cluster.protocol.membership.founders import SAVED_FOUNDERS
from cluster.protocol.membership.moves import move_token
from cluster.protocol.messages import (
    CopyPage,
    CopyRequest,
    GetRequest,
    Heartbeat,
    HeartbeatAck,
    PushPull,
    PutRequest,
    Vote,
    VoteRequest,
)
from cluster.protocol.records.versions import EMPTY, scan_position
from cluster.values.members import NOBODY, NodeId
from cluster.values.snapshot import FollowedMaster
from tests.cluster.node.masters.scripted_voter import (
    DAMAGE,
    ORIGIN,
    campaign,
    finish_reading,
    follower,
    heartbeat,
    master,
    new_node,
    request_vote,
    role,
    send_copy,
    stamped,
    stand,
    tick,
    vote,
)
from tests.cluster.protocol.membership.lone_node import EPOCH, member_record
from tests.support.scripted import (
    ALIVE,
    DEAD,
    KEY,
    KEY2,
    REMOVED,
    SUSPECT,
    A,
    B,
    C,
    D,
    ScriptedNode,
)

TIMEOUT_US = DEMO.architecture.election_after_us


def is_granted(node: ScriptedNode, candidate: NodeId, term: int, *, pre_vote: bool = False) -> bool:
    request_vote(node, candidate, term, pre_vote=pre_vote)
    return node.expect(Vote, candidate).granted


def is_elected(node: ScriptedNode) -> bool:
    return node.core.policy.rule().master == node.name


def check_disk(node: ScriptedNode, *peers: NodeId) -> None:
    for peer in peers:
        concerns = move_token(node.members.own_record)
        node.receive(peer, PushPull((member_record(peer),), answer=True, concerns=concerns))


def test_voter_supports_one_candidate_per_term_even_across_a_restart():
    """Section 3.4."""
    node = follower()
    assert is_granted(node, C, 2)
    node.restart()
    check_disk(node, B, C)
    assert is_granted(node, C, 2)
    assert not is_granted(node, B, 2)
    assert not is_granted(node, C, 1)
    assert is_granted(node, B, 3)


def test_vote_is_granted_only_when_it_is_durable_and_a_failed_write_is_retried():
    node = follower()
    node.disk.full = True
    request_vote(node, C, 2)
    assert not is_granted(node, C, 2)
    node.disk.full = False
    tick(node)
    assert is_granted(node, C, 2)


def test_vote_is_withdrawn_if_a_later_term_starts_while_it_is_stored():
    node = follower()
    with node.slow_disk():
        request_vote(node, C, 2)
        request_vote(node, B, 3)
    assert [(sent.term, sent.granted) for sent in node.messages(Vote)] == [(2, False), (3, True)]


def test_pre_vote_needs_a_silent_master_and_a_later_term_and_promises_nothing():
    """Section 9.6."""
    node = follower()
    assert not is_granted(node, C, 2, pre_vote=True)
    node.now += TIMEOUT_US
    assert not is_granted(node, C, 1, pre_vote=True)
    assert is_granted(node, C, 2, pre_vote=True)
    assert node.core.policy.rule().term == 1


def test_master_yields_only_to_a_real_election_in_a_later_term():
    node = master()
    assert not is_granted(node, C, 3, pre_vote=True)
    assert not is_granted(node, C, 2)
    assert is_elected(node)
    assert is_granted(node, C, 3)
    assert not is_elected(node)


@pytest.mark.parametrize("pre_vote", [True, False])
def test_only_founders_vote_and_receive_votes(pre_vote):
    assert not is_granted(new_node(A), D, 1, pre_vote=pre_vote)
    assert not is_granted(new_node(D), A, 1, pre_vote=pre_vote)


def test_member_that_joined_later_is_never_a_candidate():
    node = new_node(D)
    assert (campaign(node), role(node)) == (None, "non-voter")


@pytest.mark.parametrize("foreign", [{"voters": 1}, {"origin": ORIGIN + 1}])
def test_node_with_other_founders_or_another_history_is_ignored(foreign):
    """Rule 1."""
    node = follower()
    request_vote(node, C, 2, **foreign)
    assert node.recipients(Vote) == []
    assert heartbeat(node, C, term=2, serves=False, **foreign) is None
    request = stand(node)
    vote(node, request, served=True, **foreign)
    assert (request.origin, is_elected(node), node.halts) == (ORIGIN, False, [])


def test_history_that_never_served_is_replaced_but_one_that_served_is_kept():
    node = new_node()
    heartbeat(node, serves=False)
    send_copy(node)
    tick(node)
    assert campaign(node).origin == 0
    assert heartbeat(node, C, term=2, origin=ORIGIN + 1)
    heartbeat(node, term=3)
    assert node.halts == ["other-history"]


def test_node_sends_its_origin_to_the_master_before_it_halts_for_another_history():
    node = follower()
    node.sends(PushPull)
    heartbeat(node, C, term=2, origin=ORIGIN + 1)
    assert node.expect(PushPull, C).origin == ORIGIN
    assert node.halts == ["other-history"]


@pytest.mark.parametrize(
    ("voter", "fields"),
    [
        (D, {}),
        (B, {"granted": False}),
        (B, {"intact": False}),
        (B, {"term": 1}),
        (B, {"pre_vote": True}),
    ],
)
def test_only_an_intact_founders_vote_in_this_election_counts(voter, fields):
    """Rule 2."""
    node = follower()
    request = stand(node)
    vote(node, request, voter, **fields)
    assert not is_elected(node)
    vote(node, request, C)
    vote(node, request, C)
    assert node.recipients(CopyRequest) == [C]


def test_two_of_four_voters_are_no_majority_even_if_one_was_removed():
    node = follower(architecture={"founders": (A, B, C, D)})
    node.mark(C, DEAD)
    node.mark(D, REMOVED)
    request = campaign(node)
    vote(node, request, B)
    assert node.recipients(VoteRequest) == []
    vote(node, request, C)
    assert node.recipients(VoteRequest) == [B, C]


def test_candidate_adopts_the_later_term_of_a_voter():
    node = follower()
    vote(node, stand(node), promised=9)
    assert node.core.policy.rule() == FollowedMaster(NOBODY, 9, False)


@pytest.mark.parametrize(
    "interruption",
    [
        pytest.param(lambda node: heartbeat(node, term=5), id="later-term"),
        pytest.param(lambda node: node.handle(DAMAGE), id="damage"),
    ],
)
def test_candidacy_can_end_while_the_own_vote_is_stored(interruption):
    node = follower()
    with node.slow_disk():
        vote(node, campaign(node))
        interruption(node)
    assert node.recipients(VoteRequest) == []


def test_paused_follower_waits_for_another_timeout():
    node = follower()
    node.fire("policy", "tick", late_us=2 * TIMEOUT_US)
    assert node.recipients(VoteRequest) == []


@pytest.mark.parametrize(("candidate", "postponed"), [(C, True), (D, False)])
def test_only_a_granted_vote_postpones_the_own_candidacy(candidate, postponed):
    node = follower()
    for term in range(2, 6):
        tick(node, 5)
        is_granted(node, candidate, term)
    assert (node.recipients(VoteRequest) == []) == postponed


@pytest.mark.parametrize(("name", "periods"), [(A, 7), (B, 9), (C, 11)])
def test_founders_of_a_new_cluster_become_candidates_in_order(name, periods):
    node = new_node(name)
    node.restart()
    started = node.now
    campaign(node)
    assert node.now - started == periods * 100 * MS


def test_only_voter_serves_alone():
    node = new_node(architecture={"founders": (A,)})
    tick(node, 8)
    finish_reading(node)
    tick(node)
    node.ask(PutRequest(KEY, b"value"))
    finish_reading(node)
    node.ask(GetRequest(KEY))
    assert node.replies[1].versions == node.stored() != EMPTY


@pytest.mark.parametrize("evidence", ["intact", "served", "restored"])
def test_empty_disks_do_not_found_a_cluster_that_a_voter_remembers(evidence):
    """Rule 3."""
    node = new_node()
    vote(node, campaign(node), C, **{"granted": False, "intact": False, evidence: True})
    vote(node, campaign(node), B, intact=False)
    assert node.recipients(VoteRequest) == []


@pytest.mark.parametrize(("established", "required"), [(True, ()), (False, (A, B))])
def test_empty_disks_do_not_found_a_cluster_that_any_member_remembers(established, required):
    node = new_node()
    node.receive(D, PushPull((), True, founders=(A, B, C), established=established))
    vote(node, campaign(node), intact=False)
    assert (node.recipients(VoteRequest) == []) == established
    assert node.core.policy.voting_state().required == required


def test_first_master_serves_only_when_every_first_founder_is_durably_intact():
    node = new_node()
    vote(node, stand(node, intact=False), intact=False)
    tick(node, 5)  # The election waits for C.
    send_copy(node)
    first = node.expect(Heartbeat, B, C, D)
    assert (first.founding, first.origin) == (True, EPOCH)
    for voter, serves in ((C, False), (B, True)):
        node.receive(voter, HeartbeatAck(1, 1, 1))
        assert node.core.policy.rule().leads == serves


@pytest.mark.parametrize(
    ("candidate", "founding", "serves", "result"),
    [
        (B, True, False, "voter"),
        (C, True, False, "empty"),
        (B, False, False, "empty"),
        (B, True, True, "empty"),
    ],
)
def test_only_a_voter_of_the_founding_is_intact_without_a_copy(candidate, founding, serves, result):
    node = new_node()
    is_granted(node, candidate, 1)
    assert heartbeat(node, founding=founding, serves=serves).counts == (candidate == B)
    assert role(node) == result


@pytest.mark.parametrize(
    ("fields", "wins"),
    [
        ({"enrolled": 0b011}, True),
        ({"enrolled": 0b111}, False),
        ({}, False),
        ({"restored": True}, True),
    ],
)
def test_unanimous_election_needs_a_surviving_copy_of_every_write_or_the_operator(fields, wins):
    """Rule 4."""
    node = follower()
    request = campaign(node)
    for voter in (B, C):
        assert node.recipients(VoteRequest) == []
        vote(node, request, voter, intact=False, **fields)
    assert bool(node.recipients(VoteRequest)) == wins


def test_winner_of_a_unanimous_election_reads_every_copy():
    node = follower()
    request = stand(node)
    for voter in (B, C):
        vote(node, request, voter, intact=False, restored=True)
    node.mark(C, DEAD)
    node.receive(B, CopyPage(node.expect(CopyRequest, B, C).number, 0, (), True, 0))
    finish_reading(node)
    assert node.recipients(Heartbeat) == []


def test_empty_disk_counts_only_after_copying_a_master_that_was_confirmed_since():
    """Rule 2."""
    node = new_node()
    heartbeat(node, round=5, confirmed=4)
    send_copy(node)
    response = heartbeat(node, round=6, confirmed=4)
    assert (response.counts, response.seq, role(node)) == (False, 0, "empty")
    assert heartbeat(node, round=7, confirmed=5).counts


def test_copy_needs_no_confirmation_after_the_own_vote():
    node = new_node()
    is_granted(node, B, 1)
    heartbeat(node, confirmed=0)
    send_copy(node)
    tick(node)
    assert (role(node), bool(node.disk.meta(SAVED_FOUNDERS))) == ("voter", True)


def test_damaged_disk_neither_votes_nor_is_read_until_it_has_copied_a_master():
    node = follower()
    node.receive(B, CopyRequest(7, 1, 0, b""))
    node.handle(DAMAGE)
    node.handle(replace(DAMAGE, positions=(scan_position(KEY),)))
    node.receive(B, CopyRequest(8, 1, 0, b""))
    finish_reading(node)
    assert (campaign(node), node.recipients(CopyPage), role(node)) == (None, [], "damaged")
    request_vote(node, B, 1)
    response = node.expect(Vote, B)
    assert (response.granted, response.intact) == (False, False)
    node.receive(B, CopyPage(node.messages(CopyRequest)[-1].number, 0, (), True, 1))
    assert heartbeat(node).counts
    assert (role(node), node.core.policy.rule().master) == ("voter", B)


def test_voter_with_a_corrupt_record_counts_and_names_the_record():
    """Rule 5."""
    node = follower({KEY: stamped(1, 1)})
    node.disk.try_corrupt_record(0, KEY)
    node.receive(B, CopyRequest(7, 1, 0, b""))
    finish_reading(node)
    assert [page.unreadable for page in node.messages(CopyPage)] == [(scan_position(KEY),)]
    request_vote(node, C, 2)
    response = node.expect(Vote, C)
    assert response.granted
    assert response.intact


def test_too_many_corrupt_records_damage_the_whole_disk(monkeypatch):
    monkeypatch.setattr("cluster.node.masters.election.UNREADABLE_KEYS_MAX", 1)
    node = follower()
    for key, result in ((KEY, "voter"), (KEY2, "damaged")):
        node.handle(replace(DAMAGE, positions=(scan_position(key),)))
        assert role(node) == result


def test_restarted_voter_follows_only_a_master_that_has_checked_its_disk():
    node = follower()
    node.restart()
    node.sends(PushPull)
    assert heartbeat(node) is heartbeat(node) is None
    assert node.recipients(PushPull) == [B]
    check_disk(node, B)
    assert heartbeat(node)


def test_restarted_voter_waits_a_limited_time_for_the_checks_of_other_voters():
    node = follower()
    node.restart()
    check_disk(node, B)
    assert not is_granted(node, B, 2)
    node.now += TIMEOUT_US
    assert not is_granted(node, C, 2)
    assert is_granted(node, B, 2)


def test_restarted_candidate_counts_only_voters_that_have_checked_its_disk():
    node = follower()
    node.restart()
    vote(node, campaign(node))
    assert node.recipients(VoteRequest) == []


def test_election_that_relies_on_a_restarted_voter_waits_a_limited_time_for_the_others():
    node = follower()
    vote(node, stand(node), current=False)
    tick(node, 4)
    assert not is_elected(node)
    tick(node)
    assert is_elected(node)


@pytest.mark.parametrize(("fields", "wins"), [({}, False), ({"intact": False}, True)])
def test_election_that_relies_on_a_restarted_voter_fails_if_an_intact_voter_objects(fields, wins):
    node = follower()
    request = stand(node)
    vote(node, request, B, current=False)
    vote(node, request, C, granted=False, **fields)
    assert is_elected(node) == wins


@pytest.mark.parametrize(
    ("current", "state", "waits"),
    [(False, SUSPECT, True), (False, DEAD, False), (True, ALIVE, False)],
)
def test_recovery_that_relies_on_a_restarted_voter_reads_every_reachable_voter(
    current, state, waits
):
    node = follower()
    request = stand(node)
    for voter in (B, C):
        vote(node, request, voter, current=current)
    node.mark(C, state)
    node.receive(B, CopyPage(node.expect(CopyRequest, B, C).number, 0, (), True, 0))
    finish_reading(node)
    assert (node.recipients(Heartbeat) == []) == waits


def test_idle_follower_writes_nothing_and_reports_nothing():
    node = follower()
    commits = node.disk.commits
    heartbeat(node)
    tick(node)
    assert (node.disk.commits, len(node.facts(MasterChosen))) == (commits, 1)
