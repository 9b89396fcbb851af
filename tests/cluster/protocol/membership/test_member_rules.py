"""The rules for member records, evictions and disks (`cluster.protocol.membership.membership` and `disks`)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.facts.node import MemberChanged, SuspicionRefuted, TransfersQueued
from cluster.protocol.inputs import (
    AcceptLossCommand,
    DnsChanged,
    DrainCommand,
    ForgetCommand,
    TimerFired,
)
from cluster.protocol.membership.membership import LEFT_RETENTION_US
from cluster.protocol.membership.moves import move_token
from cluster.protocol.messages import Gossip, Ping, PushPull
from cluster.values.losses import Loss
from cluster.values.members import NodeId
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


def test_dead_member_keeps_its_partitions_until_it_is_evicted():
    node = ScriptedNode()
    node.mark(B, DEAD)
    assert ("ring",) not in node.timers
    node.fire("evict", B, late_us=node.config.membership.stall_us)
    node.update_ring()
    assert node.core.placement.ring.owners == ((A, C, D),)


def test_half_of_the_ring_cannot_evict_a_member():
    node = ScriptedNode(members=(A, B, C, D))
    node.mark(C, SUSPECT)
    node.mark(D, DEAD)
    node.fire("evict", D)
    assert node.members.state(D) is DEAD
    node.mark(C, ALIVE)
    node.fire("evict", D)
    assert node.members.state(D) is REMOVED


@pytest.mark.parametrize("state", [SUSPECT, DEAD])
def test_recovery_cancels_the_timers_of_a_member(state):
    node = ScriptedNode()
    node.mark(B, state)
    node.mark(B, ALIVE)
    assert [timer for timer in node.timers if B in timer] == []
    assert [fact.old for fact in node.facts(MemberChanged)] == [ALIVE, state]


def test_node_that_has_left_no_longer_takes_part():
    node = ScriptedNode()
    node.mark(B, DEAD)
    node.members.leave()
    departure = node.members.own_record
    node.mark(A, SUSPECT)
    node.handle(DnsChanged((), member_record(STRANGER).gossip, departure.http_address))
    for timer in (("probe",), ("push-pull",), ("reconnect",), ("evict", B)):
        node.fire(*timer)
    assert node.recipients(object) == []
    assert (node.members.own_record, node.members.state(B)) == (departure, DEAD)


def test_unchanged_addresses_are_not_announced():
    node = ScriptedNode()
    own = node.members.own_record
    node.handle(DnsChanged((), own.gossip, own.http_address))
    assert node.members.own_record == own


def test_unknown_member_is_dead_by_gossip_but_only_suspect_by_push_pull():
    node = ScriptedNode(members=(A, B))
    node.receive(
        B,
        PushPull((member_record(C, DEAD), member_record(E)), True),
        records=(member_record(D, DEAD),),
    )
    assert [node.members.state(name) for name in (C, D, E)] == [SUSPECT, DEAD, ALIVE]


@pytest.mark.parametrize(
    ("state", "epoch", "elapsed"),
    [(ALIVE, EPOCH, SECOND), (SUSPECT, EPOCH, 0), (ALIVE, EPOCH + 1, 0)],
)
def test_age_of_a_state_restarts_with_a_new_state_or_boot(state, epoch, elapsed):
    node = ScriptedNode()
    node.now = node.members.since[B] + SECOND
    node.mark(B, state, epoch=epoch)
    assert node.now - node.members.since[B] == elapsed


def test_packet_from_an_unknown_boot_is_not_attributed_to_the_known_boot():
    node = ScriptedNode()
    node.receive(B, Ping(1, A, commits=9), epoch=EPOCH + 1)
    node.receive(C, Ping(1, A, commits=9))
    assert list(node.members.last_heard) == [C]
    assert [node.members.disks.highest_commit_count(member_record(name)) for name in (B, C)] == [
        0,
        9,
    ]


@pytest.mark.parametrize(("state", "corrected"), [(ALIVE, [B]), (DEAD, [B]), (LEFT, [])])
def test_record_of_an_earlier_boot_is_corrected_without_a_new_incarnation(state, corrected):
    node = ScriptedNode()
    node.receive(B, Gossip(), records=(member_record(A, state, epoch=EPOCH - 1),))
    assert (node.recipients(Gossip), node.members.own_record.incarnation) == (corrected, 0)


def test_accused_node_gossips_a_higher_incarnation_and_raises_its_health_score():
    node = ScriptedNode()
    node.mark(A, SUSPECT, incarnation=4, accuser=B)
    refutation = node.members.own_record
    assert (refutation.state, refutation.incarnation, node.members.health.score) == (ALIVE, 5, 1)
    node.fire("probe")
    assert refutation in node.sends(Ping)[0].packet.records


def test_record_that_does_not_accuse_this_node_is_not_refuted():
    node = ScriptedNode()
    node.receive(B, Gossip(), records=(member_record(A),))
    assert node.recipients(Gossip) == node.facts(SuspicionRefuted) == []


def test_only_a_new_removal_from_the_ring_restarts_the_transfers():
    node = ScriptedNode()
    for state, restarts in ((DEAD, 0), (REMOVED, 1), (REMOVED, 0)):
        node.mark(A, state, incarnation=0)
        assert len(node.facts(TransfersQueued)) == restarts


@pytest.mark.parametrize(("state", "result"), [(ALIVE, ALIVE), (SUSPECT, SUSPECT), (DEAD, LEFT)])
def test_only_a_dead_member_can_be_declared_lost_by_a_peer_or_an_operator(state, result):
    node = ScriptedNode()
    node.mark(B, state)
    node.mark(C, state)
    node.mark(B, LEFT, accuser=D)
    node.ask(ForgetCommand((C,)))
    assert (node.members.state(B), node.members.state(C)) == (result, result)


def test_lost_member_stays_lost_after_a_restart_unless_it_shows_a_new_disk():
    node = ScriptedNode()
    node.mark(B, DEAD)
    node.ask(ForgetCommand((B,)))
    node.restart()
    node.mark(B, ALIVE, epoch=EPOCH + 1, disk=0)
    assert node.members.state(B) is LEFT
    assert node.members.reason_cannot_forget(B) == "unknown"


@pytest.mark.parametrize(("disk", "accepted"), [(4, False), (5, True), (6, True), (0, True)])
def test_member_cannot_return_to_a_disk_that_is_known_to_be_older(disk, accepted):
    node = ScriptedNode()
    node.mark(B, DEAD, disk=5)
    node.mark(B, ALIVE, epoch=EPOCH + 1, disk=disk)
    assert node.members.is_alive(B) == accepted


@pytest.mark.parametrize(
    ("epoch", "dead", "halts"),
    [(EPOCH, (), []), (EPOCH, (B, C, D), ["forgotten"]), (EPOCH - 1, (), ["forgotten"])],
)
def test_running_node_with_a_majority_ignores_that_it_was_declared_lost(epoch, dead, halts):
    node = ScriptedNode()
    for name in dead:
        node.mark(name, DEAD)
    node.mark(A, LEFT, accuser=E, epoch=epoch, disk=EPOCH + 1)
    assert node.halts == halts


def test_restart_clears_suspicions_and_restarts_evictions():
    node = ScriptedNode()
    for name, state in ((B, SUSPECT), (C, DEAD), (E, LEFT)):
        node.mark(name, state)
    node.update_ring()
    node.restart()
    assert (node.members.state(B), node.members.state(C)) == (ALIVE, DEAD)
    assert [timer for timer in node.timers if timer[0] == "evict"] == [("evict", C)]


@pytest.mark.parametrize(
    ("fields", "age_us", "newcomer", "kept"),
    [
        ({}, LEFT_RETENTION_US, ALIVE, C),
        ({}, LEFT_RETENTION_US - 1, ALIVE, B),
        ({}, LEFT_RETENTION_US, LEFT, B),
        ({"draining": False}, LEFT_RETENTION_US, ALIVE, B),
        ({"state": DEAD}, LEFT_RETENTION_US, ALIVE, B),
        ({"accuser": D}, LEFT_RETENTION_US, ALIVE, B),
    ],
)
def test_full_table_discards_only_a_drained_member_that_left_long_ago(
    fields, age_us, newcomer, kept, monkeypatch
):
    monkeypatch.setattr("cluster.protocol.membership.membership.MEMBERS_MAX", 2)
    node = ScriptedNode(members=(A,))
    node.mark(B, **{"state": LEFT, "draining": True, **fields})
    node.now += age_us
    node.mark(C, newcomer)
    assert list(node.members.records) == [A, kept]


def test_full_list_of_lost_members_takes_only_a_newer_one(monkeypatch):
    monkeypatch.setattr("cluster.protocol.membership.membership.FORGOTTEN_MAX", 1)
    node = ScriptedNode(members=(A,))
    for name, epoch, kept in ((B, 5, B), (C, 5, B), (D, 6, D)):
        node.mark(name, LEFT, accuser=E, epoch=epoch)
        assert list(node.members.records) == [A, kept]
    node.mark(E, ALIVE, epoch=1)
    assert node.members.is_alive(E)


def with_new_disks(*names: NodeId) -> ScriptedNode:
    node = ScriptedNode()
    for name in names:
        node.mark(name, ALIVE, disk=5)
        node.mark(name, ALIVE, epoch=EPOCH + 1, disk=EPOCH + 1)
    return node


def test_old_disks_are_remembered_until_every_new_disk_has_recovered():
    node = with_new_disks(B, C)
    replaced, record = node.members.replaced, node.members.records[B]
    node.receive(B, PushPull((), True, whole=True))
    node.receive(C, PushPull((), True, whole=False))
    assert replaced.member_record_to_persist(record).disk == 5
    node.receive(C, PushPull((), True, whole=True))
    node.restart()
    assert node.members.records[B] == record


@pytest.mark.parametrize(
    ("state", "fields", "tracked"),
    [
        (LEFT, {"draining": True}, ()),
        (LEFT, {"accuser": D}, ()),
        (LEFT, {}, (B, C)),
        (ALIVE, {"draining": True}, (B, C)),
    ],
)
def test_new_disk_need_not_recover_once_it_has_left_drained_or_is_lost(state, fields, tracked):
    node = with_new_disks(B, C)
    node.mark(C, DEAD)
    node.mark(C, state, **fields)
    node.receive(B, PushPull((), True, whole=True))
    assert node.members.replaced.member_names() == tracked


@pytest.mark.parametrize("was_seen_alive", [True, False])
def test_old_disk_of_a_member_that_has_left_is_remembered_while_a_loss_awaits_it(was_seen_alive):
    node = ScriptedNode()
    node.mark(C, ALIVE, disk=5)
    if was_seen_alive:
        node.mark(C, ALIVE, epoch=EPOCH + 1, disk=EPOCH + 1)
    node.mark(C, LEFT, epoch=EPOCH + 1, disk=EPOCH + 1, draining=True)
    loss = Loss(0, ((C, 5),), serial=1, needed=1)
    for losses in ((loss,), ()):
        node.receive(B, PushPull((), True, whole=True, losses=losses))
        assert node.members.replaced.member_names() == (C,)
    node.ask(AcceptLossCommand())
    node.receive(B, PushPull((), True, whole=True, losses=()))
    assert node.members.replaced.member_names() == ()


def test_node_that_gives_up_its_transfers_by_draining_does_not_report_complete_data():
    node = ScriptedNode()
    node.core.transfers.restart_all()
    node.ask(DrainCommand(on=True))
    node.update_ring()
    node.receive(B, PushPull((), False))
    assert not node.messages(PushPull)[-1].whole


def test_drained_member_is_expected_to_return_with_a_new_disk():
    node = ScriptedNode()
    node.mark(B, LEFT, draining=True)
    node.mark(B, ALIVE, epoch=EPOCH + 1, disk=EPOCH + 1)
    assert node.members.replaced.member_names() == ()


def test_commit_counts_are_kept_for_each_disk_and_boot():
    counts = ScriptedNode().members.disks
    for epoch, commits in ((1, 5), (2, 9), (2, 7)):
        counts.record_commits(member_record(B, epoch=epoch), commits)
    counts.record_commits(member_record(C), 1)
    assert [counts.commit_count_before_restart(member_record(B, epoch=n)) for n in (1, 2, 3)] == [
        0,
        5,
        9,
    ]
    new_disk = replace(member_record(B), disk=3)
    assert counts.highest_commit_count(new_disk) == 0
    assert counts.commit_count_before_restart(new_disk) == 0
    counts.record_commits(new_disk, 2)
    assert counts.highest_commit_count(new_disk) == 2


def test_commit_counts_are_discarded_at_the_limit(monkeypatch):
    monkeypatch.setattr("cluster.protocol.membership.disks.DISKS_MAX", 1)
    counts = ScriptedNode().members.disks
    counts.record_commits(member_record(B), 5)
    counts.record_commits(member_record(C), 5)
    assert counts.highest_commit_count(member_record(B)) == 0


@pytest.mark.parametrize("field", ["known_commits", "earlier_commits"])
@pytest.mark.parametrize(("commits", "halts"), [(4, ["older-copy"]), (5, []), (0, [])])
def test_node_halts_if_a_peer_has_seen_more_commits_than_it_counts(field, commits, halts):
    node = ScriptedNode()
    node.restart(commits=commits)
    concerns = move_token(node.members.own_record)
    node.receive(B, PushPull((), True, concerns=concerns, **{field: 5}))
    assert node.halts == halts


@pytest.mark.parametrize("timer", ["suspect", "evict"])
def test_outdated_timer_does_not_affect_a_live_member(timer):
    node = ScriptedNode()
    node.handle(TimerFired((timer, B), node.now))
    assert node.members.state(B) is ALIVE
