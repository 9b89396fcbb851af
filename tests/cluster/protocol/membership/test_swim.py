"""Tests of SWIM: probes, suspicion, death and recovery."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.facts.node import (
    MemberChanged,
    MetricsReported,
    ProbeMissed,
    StallNoticed,
    SuspicionConfirmed,
    SuspicionRaised,
    SuspicionRefuted,
)
from cluster.protocol.effects import CancelTimer, Halt, Reply, Send, SetTimer
from cluster.protocol.inputs import (
    JoinCommand,
    LeaveCommand,
    LinkClosed,
    RequestId,
    RequestReceived,
)
from cluster.protocol.messages import Ack, Gossip, Ping, PingReq, PushPull
from cluster.values.members import Address, MemberState, NodeId
from tests.cluster.protocol.membership.lone_node import (
    EPOCH,
    Lone,
    facts,
    member_record,
    packet,
    sends,
)
from tests.support.old_leave import never_refuse_to_leave
from tests.support.world import START, World

ALIVE, SUSPECT, DEAD = MemberState.ALIVE, MemberState.SUSPECT, MemberState.DEAD


def test_a_probe_pings_one_member_and_sets_both_of_its_deadlines() -> None:
    one = Lone("n2")
    effects = one.fire("probe")
    assert sends(effects) == [("n2", "Ping")]
    timers = [e for e in effects if isinstance(e, SetTimer)]
    assert timers == [
        SetTimer(("probe",), START + DEMO.membership.probe_period_us),
        SetTimer(("ping", "1"), START + DEMO.membership.probe_timeout_us),
        SetTimer(("probed", "1"), START + DEMO.membership.probe_period_us),
    ]


def test_an_ack_ends_the_probe() -> None:
    one = Lone("n2")
    one.fire("probe")
    effects = one.hear(packet("n2", Ack(1, NodeId("n2"))))
    assert CancelTimer(("probed", "1")) in effects
    assert facts(one.fire("probed", "1")) == []
    assert one.belief("n2").state is ALIVE


def test_unanswered_ping_is_retried_through_proxies_before_suspicion() -> None:
    one = Lone("n2", "n3", "n4")
    target = next(to for to, kind in sends(one.fire("probe")) if kind == "Ping")
    one.now += DEMO.membership.probe_timeout_us
    effects = one.fire("ping", "1")
    helpers = {"n2", "n3", "n4"} - {target}
    assert {to for to, kind in sends(effects) if kind == "PingReq"} == helpers
    assert any(isinstance(f, ProbeMissed) and f.target == target for f in facts(effects))
    assert one.belief(target).state is ALIVE


def test_an_ack_through_a_proxy_counts() -> None:
    one = Lone("n2", "n3")
    target = next(to for to, _ in sends(one.fire("probe")))
    other = "n3" if target == "n2" else "n2"
    one.fire("ping", "1")
    one.hear(packet(other, Ack(1, NodeId(target))))
    one.fire("probed", "1")
    assert one.belief(target).state is ALIVE


def test_proxy_pings_the_target_and_relays_the_ack() -> None:
    one = Lone("n2", "n3")
    request = PingReq(77, NodeId("n3"), Address("10.0.0.3:7000"))
    effects = one.hear(packet("n2", request))
    ping = next(s for s in effects if isinstance(s, Send))
    assert isinstance(ping.packet.body, Ping)
    effects = one.hear(packet("n3", Ack(ping.packet.body.number, NodeId("n3"))))
    relayed = next(s for s in effects if isinstance(s, Send))
    assert (relayed.to, relayed.packet.body) == ("n2", Ack(77, NodeId("n3")))


def test_a_period_without_any_answer_raises_a_suspicion_with_a_deadline() -> None:
    one = Lone("n2", "n3", "n4")
    target = next(to for to, _ in sends(one.fire("probe")))
    one.now += DEMO.membership.probe_period_us
    raised = [f for f in facts(one.fire("probed", "1")) if isinstance(f, SuspicionRaised)]
    assert [(r.subject, r.accuser, r.evidence) for r in raised] == [(target, "n1", "silent")]
    assert raised[0].deadline == one.now + DEMO.membership.suspicion_max_us


def test_confirmations_shorten_the_suspicion_timeout_from_max_to_min() -> None:
    one = Lone("n2", "n3", "n4", "n5")
    suspect = member_record("n5", SUSPECT, accuser=NodeId("n2"))
    one.hear(packet("n2", Gossip(), suspect))
    effects = one.hear(packet("n3", Gossip(), replace(suspect, accuser=NodeId("n3"))))
    effects += one.hear(packet("n4", Gossip(), replace(suspect, accuser=NodeId("n4"))))
    confirmed = [f for f in facts(effects) if isinstance(f, SuspicionConfirmed)]
    assert [c.confirmations for c in confirmed] == [1, 2]
    assert confirmed[0].deadline > confirmed[1].deadline
    assert confirmed[1].deadline == START + DEMO.membership.suspicion_min_us


def test_suspect_that_refutes_in_time_is_not_declared_dead() -> None:
    one = Lone("n2", "n3")
    one.hear(packet("n3", Gossip(), member_record("n2", SUSPECT, accuser=NodeId("n3"))))
    assert one.belief("n2").state is SUSPECT
    one.hear(packet("n3", Gossip(), member_record("n2", ALIVE, incarnation=1)))
    one.now += 60 * SECOND
    one.fire("suspect", "n2")
    assert one.belief("n2").state is ALIVE


def test_suspect_is_declared_dead_after_the_timeout() -> None:
    one = Lone("n2", "n3")
    one.hear(packet("n3", Gossip(), member_record("n2", SUSPECT, accuser=NodeId("n3"))))
    one.fire("suspect", "n2")
    assert one.belief("n2").state is DEAD


def test_stalled_node_ignores_overdue_probe_and_suspicion_timers() -> None:
    one = Lone("n2", "n3")
    one.fire("probe")
    one.hear(
        packet(
            "n3", Gossip(), member_record("n3"), member_record("n2", SUSPECT, accuser=NodeId("n3"))
        )
    )
    late = DEMO.membership.stall_us + 1
    one.now += 10 * SECOND
    effects = one.fire("suspect", "n2", late_us=late) + one.fire("probed", "1", late_us=late)
    assert one.belief("n2").state is SUSPECT
    assert one.belief("n3").state is ALIVE
    assert any(isinstance(e, SetTimer) and e.timer == ("suspect", "n2") for e in effects)
    assert StallNoticed(late) in facts(one.fire("probe", late_us=late))


def test_node_that_stalled_during_a_probe_retries_before_suspecting() -> None:
    one = Lone("n2", "n3")
    target = next(to for to, kind in sends(one.fire("probe")) if kind == "Ping")
    late = DEMO.membership.stall_us + 1
    asked_again = one.fire("ping", "1", late_us=late)
    assert (target, "Ping") in sends(asked_again)
    one.fire("probed", "1", late_us=late - 180_000)
    assert one.belief(target).state is ALIVE
    one.fire("ping", "2")
    one.fire("probed", "2")
    assert one.belief(target).state is SUSPECT


def test_only_the_accused_raises_its_own_incarnation() -> None:
    one = Lone("n2")
    effects = one.hear(
        packet("n2", Gossip(), member_record("n1", SUSPECT, 4, accuser=NodeId("n2")))
    )
    assert SuspicionRefuted(5, SUSPECT, NodeId("n2")) in facts(effects)
    assert one.belief("n1").incarnation == 5
    assert one.belief("n1").state is ALIVE


def test_dead_learned_by_push_pull_is_only_suspect() -> None:
    one = Lone("n2", "n3")
    view = PushPull(
        (member_record("n2"), member_record("n3", DEAD, accuser=NodeId("n2"))), answer=True
    )
    one.hear(packet("n2", view))
    assert one.belief("n3").state is SUSPECT


def test_gossip_about_an_invalid_name_is_ignored() -> None:
    one = Lone("n2")
    names = [NodeId(name) for name in ("app@fd00::1", "x" * 65, "n3")]
    records = tuple(replace(member_record("n3"), name=name) for name in names)
    effects = one.hear(packet("n2", PushPull((member_record("n2"), *records), answer=True)))
    assert [f.record.name for f in facts(effects) if isinstance(f, MemberChanged)] == ["n3"]


def test_refused_connection_starts_a_probe_and_shortens_the_suspicion() -> None:
    one = Lone("n2", "n3", "n4")
    effects = one.node.handle(LinkClosed(Address("10.0.0.2:7000"), "refused"), one.now)
    assert ("n2", "Ping") in sends(effects)
    assert one.belief("n2").state is ALIVE
    one.now += DEMO.membership.probe_period_us
    raised = [f for f in facts(one.fire("probed", "1")) if isinstance(f, SuspicionRaised)]
    assert raised[0].evidence == "refused"
    assert raised[0].deadline == one.now + DEMO.membership.crash_suspicion_us


def test_confirmation_shortens_the_suspicion_after_a_refused_connection() -> None:
    one = Lone("n2", "n3", "n4")
    one.node.handle(LinkClosed(Address("10.0.0.2:7000"), "refused"), one.now)
    one.now += DEMO.membership.probe_period_us
    began = one.now
    one.fire("probed", "1")
    one.now += DEMO.membership.gossip_period_us
    effects = one.hear(packet("n3", Gossip(), member_record("n2", SUSPECT, accuser=NodeId("n3"))))
    confirmed = [f for f in facts(effects) if isinstance(f, SuspicionConfirmed)]
    assert [f.deadline for f in confirmed] == [began + DEMO.membership.crash_confirmed_us]
    assert one.belief("n2").state is SUSPECT


def test_claim_from_an_earlier_epoch_is_ignored() -> None:
    one = Lone("n2")
    one.hear(packet("n2", Gossip(), member_record("n3", epoch=EPOCH + 5)))
    one.hear(packet("n2", Gossip(), member_record("n3", DEAD, 9, epoch=EPOCH)))
    assert one.belief("n3").state is ALIVE


def test_node_halts_on_a_later_epoch_of_its_own_name() -> None:
    one = Lone("n2")
    effects = one.hear(packet("n2", Gossip(), member_record("n1", epoch=EPOCH + 1)))
    assert [e.failed for e in effects if isinstance(e, Halt)] == [True]


def test_claim_from_the_far_future_is_ignored() -> None:
    one = Lone("n2")
    effects = one.hear(
        packet("n2", Gossip(), member_record("n1", epoch=2**50), member_record("n9", epoch=2**50))
    )
    assert not any(isinstance(e, Halt) for e in effects)
    assert NodeId("n9") not in one.node.members.records


def test_ping_to_a_suspect_carries_the_suspicion() -> None:
    one = Lone("n2")
    suspect = member_record("n2", SUSPECT, accuser=NodeId("n3"))
    one.hear(packet("n3", Gossip(), suspect))
    ping = next(e for e in one.fire("probe") if isinstance(e, Send))
    assert suspect in ping.packet.records


# --- whole clusters ------------------------------------------------------------------------------


@pytest.mark.slow
def test_five_nodes_that_join_through_one_seed_agree_within_a_second() -> None:
    world = World(5)
    assert world.until(world.agreed, 5, "one view") <= 1.0
    assert len(world.node("n5").placement.ring.members) == 5


@pytest.mark.slow
def test_two_clusters_merge_through_any_member() -> None:
    world = World(2)
    world.start("n3")
    world.start("n4", ("n3",))
    world.run(2)
    world.call("n4", JoinCommand(world.hosts[NodeId("n2")].address))
    world.until(lambda: world.agreed() and len(world.node("n3").members.records) == 4, 5, "one")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_killed_node_is_suspected_within_500_ms_and_dead_within_1500_ms(
    seed: int,
) -> None:
    world = World(5, seed=seed)
    world.until(world.agreed, 5)
    world.kill("n4")
    assert (
        world.until(lambda: SUSPECT in (n.members.state(NodeId("n4")) for n in world.live()), 5)
        <= 0.5
    )
    assert world.until(lambda: world.all_see("n4", DEAD), 5) <= 1.0


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_two_second_pause_is_tolerated_and_a_hang_is_dead_within_five_seconds(seed: int) -> None:
    world = World(5, seed=seed)
    world.until(world.agreed, 5)
    world.pause("n2")
    world.run(2)
    world.resume("n2")
    world.until(world.agreed, 2, "agreement after the pause")
    assert not [c for c in world.told(MemberChanged) if c.record.state >= DEAD]
    world.pause("n2")
    assert world.until(lambda: world.all_see("n2", DEAD), 6) <= 5.0
    world.resume("n2")
    assert world.until(lambda: world.all_see("n2", ALIVE), 6, "back") <= 1.0


@pytest.mark.slow
def test_restarted_node_gets_a_later_epoch() -> None:
    world = World(5)
    world.until(world.agreed, 5)
    first = world.node("n1").members.records[NodeId("n3")].epoch
    world.kill("n3")
    world.run(0.2)
    world.start("n3")
    world.until(lambda: world.agreed() and world.all_see("n3", ALIVE), 5, "the new life")
    assert world.node("n1").members.records[NodeId("n3")].epoch > first


@pytest.mark.slow
def test_a_graceful_leave_is_seen_as_left_and_never_as_failed() -> None:
    world = World(5)
    world.until(world.agreed, 5)
    request = world.ask("n5", LeaveCommand())
    world.until(lambda: world.all_see("n5", MemberState.LEFT), 2, "the farewell")
    world.until(lambda: request in world.replies, 2, "the end")
    world.run(3)
    seen = {c.record.state for c in world.told(MemberChanged) if c.record.name == "n5"}
    assert seen == {ALIVE, MemberState.LEFT}
    assert all(len(n.placement.ring.members) == 4 for n in world.live())


@pytest.mark.slow
def test_only_the_majority_side_removes_dead_members_from_the_ring() -> None:
    world = World(5)
    world.until(world.agreed, 5)
    ring = world.node("n1").placement.ring.digest
    world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    world.run(20)
    assert [n.placement.ring.digest for n in world.live()][:2] == [ring, ring]
    assert world.node("n4").placement.ring.members == ("n3", "n4", "n5")
    world.heal()
    world.until(lambda: world.agreed() and len(world.node("n1").placement.ring.members) == 5, 10)
    assert world.node("n4").placement.ring.digest == ring


@pytest.mark.slow
def test_a_partition_of_any_length_heals() -> None:
    world = World(3)
    world.until(world.agreed, 5)
    world.partition(("n1",), ("n2",), ("n3",))
    world.run(600)
    world.heal()
    world.until(lambda: world.agreed() and len(world.node("n1").members.peers(ALIVE)) == 2, 10)


def test_leaving_node_answers_each_leave_request_once() -> None:
    one = Lone("n2")
    never_refuse_to_leave(one.node)
    one.node.handle(RequestReceived(RequestId(9), LeaveCommand()), one.now)
    one.node.handle(RequestReceived(RequestId(10), LeaveCommand()), one.now)
    effects = one.fire("left")
    assert [e.id for e in effects if isinstance(e, Reply)] == [9, 10]
    assert [e.failed for e in effects if isinstance(e, Halt)] == [False]


def test_pulse_reports_each_probe_round_trip_once() -> None:
    one = Lone("n2", "n3")
    target = next(to for to, kind in sends(one.fire("probe")) if kind == "Ping")
    one.now += 3_000
    one.hear(packet(target, Ack(1, NodeId(target))))
    metrics_reports = [
        next(f for f in facts(one.fire("pulse")) if isinstance(f, MetricsReported))
        for _ in range(2)
    ]
    assert [metrics_report.round_trips for metrics_report in metrics_reports] == [
        {target: 3_000},
        {},
    ]


def test_indirect_ack_is_not_reported_as_a_round_trip() -> None:
    one = Lone("n2", "n3")
    target = next(to for to, kind in sends(one.fire("probe")) if kind == "Ping")
    helper = "n3" if target == "n2" else "n2"
    one.now += DEMO.membership.probe_timeout_us
    one.fire("ping", "1")
    one.hear(packet(helper, Ack(1, NodeId(target))))
    (metrics_report,) = [f for f in facts(one.fire("pulse")) if isinstance(f, MetricsReported)]
    assert metrics_report.round_trips == {}
