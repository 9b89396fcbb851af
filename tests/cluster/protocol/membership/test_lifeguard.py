"""Tests of Lifeguard: a node that might itself be unhealthy suspects its peers more slowly."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, LAN, SECOND, Config
from cluster.facts.node import HealthChanged, MetricsReported, SuspicionConfirmed, SuspicionRaised
from cluster.protocol.effects import Effect, Send, SetTimer
from cluster.protocol.inputs import LinkClosed, ProcessMeasured
from cluster.protocol.membership.suspicion import suspicion_timeout_us
from cluster.protocol.messages import Ack, Gossip, Nack, Ping, PingReq
from cluster.values.members import Address, MemberState, NodeId
from tests.cluster.protocol.membership.lone_node import Lone, facts, member_record, packet, sends

ALIVE, SUSPECT = MemberState.ALIVE, MemberState.SUSPECT
SWIM = DEMO.membership


def tuned(**changes: Any) -> Config:
    return replace(DEMO, membership=replace(DEMO.membership, **changes))


def health(effects: list[Effect]) -> list[HealthChanged]:
    return [f for f in facts(effects) if isinstance(f, HealthChanged)]


def failed_probe(one: Lone, *nacks: str) -> list[Effect]:
    """Simulate a ping that times out. The nodes in `nacks` report that their pings failed too."""
    target = next(to for to, kind in sends(one.fire("probe")) if kind == "Ping")
    one.fire("ping", "1")
    for helper in nacks:
        if helper != target:
            one.hear(packet(helper, Nack(1, NodeId(target))))
    return one.fire("probed", "1")


def due(effects: list[Effect], *timer: str) -> int:
    return next(e.due for e in effects if isinstance(e, SetTimer) and e.timer == timer)


# --- nacks -----------------------------------------------------------------------------------------


def test_proxy_sends_a_nack_after_80_percent_of_the_probe_timeout() -> None:
    for config in (DEMO, LAN):
        assert config.membership.nack_after_us == config.membership.probe_timeout_us * 8 // 10
    one = Lone("n2", "n3")
    request = PingReq(77, NodeId("n3"), Address("10.0.0.3:7000"), nack=True)
    effects = one.hear(packet("n2", request))
    assert due(effects, "nack", "1") == one.now + SWIM.nack_after_us
    sent = [s for s in one.fire("nack", "1") if isinstance(s, Send)]
    assert [(s.to, s.packet.body) for s in sent] == [("n2", Nack(77, NodeId("n3")))]


def test_ack_after_a_nack_is_still_relayed() -> None:
    one = Lone("n2", "n3")
    one.hear(packet("n2", PingReq(77, NodeId("n3"), Address("10.0.0.3:7000"), nack=True)))
    one.fire("nack", "1")
    assert ("n2", "Ack") in sends(one.hear(packet("n3", Ack(1, NodeId("n3")))))


def test_a_proxy_whose_ping_was_answered_sends_no_nack() -> None:
    one = Lone("n2", "n3")
    one.hear(packet("n2", PingReq(77, NodeId("n3"), Address("10.0.0.3:7000"), nack=True)))
    one.hear(packet("n3", Ack(1, NodeId("n3"))))
    assert one.fire("nack", "1") == []


def test_nacks_are_not_requested_when_disabled() -> None:
    one = Lone("n2", "n3", config=tuned(nacks=False))
    one.fire("probe")
    asked = [s.packet.body for s in one.fire("ping", "1") if isinstance(s, Send)]
    assert [isinstance(body, PingReq) and body.nack for body in asked] == [False]


# --- local health score ----------------------------------------------------------------------------


def test_each_missing_nack_raises_the_health_score() -> None:
    one = Lone("n2", "n3", "n4", "n5")
    assert health(failed_probe(one)) == [HealthChanged(0, 3, "unheard")]


def test_failed_probe_with_all_nacks_does_not_raise_the_score() -> None:
    one = Lone("n2", "n3", "n4", "n5")
    effects = failed_probe(one, "n2", "n3", "n4", "n5")
    assert health(effects) == []
    assert any(isinstance(f, SuspicionRaised) for f in facts(effects))


def test_duplicate_nack_counts_once() -> None:
    one = Lone("n2", "n3", "n4")
    target = next(to for to, _ in sends(one.fire("probe")))
    helper = next(n for n in ("n2", "n3", "n4") if n != target)
    one.fire("ping", "1")
    one.hear(packet(helper, Nack(1, NodeId(target))))
    one.hear(packet(helper, Nack(1, NodeId(target))))
    assert health(one.fire("probed", "1")) == [HealthChanged(0, 1, "unheard")]


def test_failed_probe_without_proxies_counts_once() -> None:
    assert health(failed_probe(Lone("n2"))) == [HealthChanged(0, 1, "failed")]
    alone = Lone("n2", "n3", "n4", config=tuned(nacks=False))
    assert health(failed_probe(alone)) == [HealthChanged(0, 1, "failed")]


def test_successful_probe_lowers_the_score_but_not_below_zero() -> None:
    one = Lone("n2")
    failed_probe(one)
    one.fire("probe")
    assert health(one.hear(packet("n2", Ack(2, NodeId("n2"))))) == [HealthChanged(1, 0, "answered")]
    one.fire("probe")
    assert health(one.hear(packet("n2", Ack(3, NodeId("n2"))))) == []


def test_refuting_a_suspicion_raises_the_score() -> None:
    one = Lone("n2")
    effects = one.hear(packet("n2", Gossip(), member_record("n1", SUSPECT, accuser=NodeId("n2"))))
    assert health(effects) == [HealthChanged(0, 1, "refuted")]


def test_event_loop_lag_raises_the_score_up_to_its_maximum() -> None:
    one = Lone("n2")
    well = one.node.handle(ProcessMeasured(SWIM.health_lag_us, 0), one.now)
    late = [one.node.handle(ProcessMeasured(SWIM.health_lag_us + 1, 0), one.now) for _ in range(9)]
    assert health(well) == []
    reported = [change for effects in late for change in health(effects)]
    assert [c.new for c in reported] == [1, 2, 3]
    assert {c.why for c in reported} == {"late"}
    metrics_report = next(f for f in facts(one.fire("pulse")) if isinstance(f, MetricsReported))
    assert metrics_report.health == SWIM.health_max == 3


# --- effects of the score ----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("scaling", "period", "timeout"), [("none", 1, 1), ("interval", 3, 1), ("both", 3, 3)]
)
def test_unhealthy_node_scales_its_probe_timing_as_configured(
    scaling: str, period: int, timeout: int
) -> None:
    one = Lone("n2", config=tuned(probe_scaling=scaling))
    for _ in range(2):
        one.node.handle(ProcessMeasured(SECOND, 0), one.now)
    effects = one.fire("probe")
    assert due(effects, "probe") == one.now + period * SWIM.probe_period_us
    assert due(effects, "probed", "1") == one.now + period * SWIM.probe_period_us
    assert due(effects, "ping", "1") == one.now + timeout * SWIM.probe_timeout_us


def test_refused_connection_is_handled_regardless_of_the_health_score() -> None:
    one = Lone("n2", "n3")
    one.node.handle(ProcessMeasured(SECOND, 0), one.now)
    peer = Address("10.0.0.2:7000")
    effects = one.node.handle(LinkClosed(peer, "closed"), one.now)
    assert due(effects, "probed", "1") == one.now + 2 * SWIM.probe_period_us
    one.now += 1_000
    effects = one.node.handle(LinkClosed(peer, "refused"), one.now)
    assert due(effects, "probed", "1") == one.now - 1_000 + SWIM.probe_period_us


# --- evidence for a suspicion ------------------------------------------------------------------------


@pytest.mark.parametrize("reason", ["closed", "refused", "timeout"])
def test_lost_link_triggers_a_probe_but_never_a_state_change(reason: str) -> None:
    one = Lone("n2", "n3")
    effects: list[Effect] = []
    for _ in range(20):
        lost = LinkClosed(Address("10.0.0.2:7000"), reason)
        effects += one.node.handle(lost, one.now)
        one.now += 1_000
    assert sends(effects).count(("n2", "Ping")) == 1
    assert one.belief("n2").state is ALIVE
    one.hear(packet("n2", Ack(1, NodeId("n2"))))
    one.now += SWIM.probe_period_us
    one.fire("probed", "1")
    assert one.belief("n2").state is ALIVE


# --- suspicion timeouts and the buddy system -----------------------------------------------------------


def test_fixed_suspicion_timeout_ignores_confirmations() -> None:
    one = Lone("n2", "n3", "n4", "n5", config=tuned(suspicion="fixed"))
    suspect = member_record("n5", SUSPECT, accuser=NodeId("n2"))
    effects = one.hear(packet("n2", Gossip(), suspect))
    raised = next(f for f in facts(effects) if isinstance(f, SuspicionRaised))
    assert raised.deadline == one.now + SWIM.suspicion_min_us
    effects = one.hear(packet("n3", Gossip(), replace(suspect, accuser=NodeId("n3"))))
    assert not [f for f in facts(effects) if isinstance(f, SuspicionConfirmed)]


def test_ping_omits_the_suspicion_without_the_buddy_system() -> None:
    one = Lone("n2", config=tuned(buddy=False, retransmit_mult=0))
    one.hear(packet("n3", Gossip(), member_record("n2", SUSPECT, accuser=NodeId("n3"))))
    one.fire("gossip")
    ping = next(e for e in one.fire("probe") if isinstance(e, Send))
    assert isinstance(ping.packet.body, Ping)
    assert ping.packet.records == ()


@pytest.mark.parametrize(("members", "least", "most"), [(10, 4, 24), (100, 8, 48), (1000, 12, 72)])
def test_suspicion_timeout_grows_logarithmically_as_in_memberlist(
    members: int, least: int, most: int
) -> None:
    config = LAN.membership
    others, k = members - 1, config.suspicion_confirmations
    assert suspicion_timeout_us(config, "silent", 0, others, members) == most * SECOND
    assert suspicion_timeout_us(config, "silent", k, others, members) == least * SECOND
    between = suspicion_timeout_us(config, "silent", 1, others, members)
    assert least * SECOND < between < most * SECOND


@pytest.mark.parametrize("members", range(1, 11))
def test_suspicion_timeout_is_unscaled_for_up_to_ten_members(members: int) -> None:
    assert suspicion_timeout_us(SWIM, "silent", 2, 9, members) == SWIM.suspicion_min_us
    assert suspicion_timeout_us(SWIM, "silent", 0, 9, members) == SWIM.suspicion_max_us
    assert suspicion_timeout_us(SWIM, "refused", 0, 9, members) == SWIM.crash_suspicion_us
