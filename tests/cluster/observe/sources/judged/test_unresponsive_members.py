"""Tests of members that don't respond to polls although their peers consider them alive."""

from __future__ import annotations

from cluster.facts.observer import ProcessObserved
from cluster.observe.polling.errors import PollErrorKind
from cluster.observe.polling.poll import REFUSED, Poll, PolledNode, PolledState
from cluster.values.members import MemberState, NodeId
from tests.cluster.observe.sources.diagnosis import all_agree, reasons
from tests.cluster.observe.sources.judged.unheard import (
    LOST,
    NAMES,
    PLACE,
    SUSPECTLESS,
    Watch,
    lone_node,
)


def test_unpolled_members_are_not_reported_as_starting() -> None:
    watch = Watch()
    first = watch.look(NAMES[0]).verdict
    assert watch.fine
    assert (first.tone, first.spans[0].finding.code) == ("warn", "check-skipped")
    assert watch.look(NAMES[0], seconds=30).verdict == first


def test_member_that_stops_responding_is_not_reported_as_starting() -> None:
    watch = Watch().look(*NAMES, seconds=2)
    assert all_agree(watch.view, watch.at, 3)
    watch.look(*NAMES[:2], silent={LOST: "closed"})
    assert not watch.view.nodes[LOST].connected
    assert not watch.refusals
    assert watch.verdict.spans[0].finding.nodes == (LOST,)


def test_refused_connection_is_an_alarm_before_peers_notice() -> None:
    watch = Watch()
    watch.look(*NAMES, seconds=2)
    watch.look(*NAMES[:2], silent={LOST: "refused"}, seconds=1)
    assert reasons(watch.view, watch.at) == [("member-away", [LOST])]
    assert not watch.fine
    (incident,) = watch.view.incidents
    assert incident.subject == LOST
    assert incident.stage("silent").open
    assert LOST in watch.view.events[-1].text


def test_later_detection_by_peers_extends_the_same_incident() -> None:
    watch = Watch()
    watch.look(*NAMES, seconds=2)
    away: dict[NodeId, PollErrorKind] = {LOST: "refused"}
    watch.look(*NAMES[:2], silent=away, seconds=1)
    watch.look(*NAMES[:2], silent=away, seconds=1, lost=MemberState.DEAD)
    (incident,) = watch.view.incidents
    assert incident.stage("silent").ended
    assert incident.stage("dead").began
    watch.look(*NAMES, seconds=3)
    (incident,) = watch.view.incidents
    assert incident.ended
    assert watch.word(LOST) == "alive"


def test_refusal_at_a_known_address_is_detected_on_the_first_poll() -> None:
    watch = Watch()
    watch.look(*NAMES[:2], silent={NodeId(PLACE): "refused"})
    assert reasons(watch.view, watch.at) == [("member-away", [LOST])]
    assert not watch.fine
    assert watch.word(LOST) == "gone"


def test_refusal_is_reported_before_partition_transfers() -> None:
    watch = Watch()
    away: dict[NodeId, PollErrorKind] = {NodeId(PLACE): "refused"}
    watch.look(*NAMES[:2], silent=away, filling=(1, 2))
    assert watch.verdict.text.startswith(Watch().look(*NAMES[:2], silent=away).verdict.text)


def test_start_and_end_of_a_refusal_are_each_reported_once() -> None:
    watch = Watch()
    watch.look(*NAMES)
    away: dict[NodeId, PollErrorKind] = {LOST: "refused"}
    watch.look(*NAMES[:2], silent=away)
    assert [f.payload.state for f in watch.refusals if isinstance(f.payload, ProcessObserved)] == [
        "gone"
    ]
    watch.look(*NAMES[:2], silent=away)
    assert not watch.refusals
    watch.look(*NAMES)
    assert [f.payload.state for f in watch.refusals if isinstance(f.payload, ProcessObserved)] == [
        "running"
    ]
    watch.look(*NAMES, seconds=2)
    assert "0.75 s" in watch.verdict.text
    assert watch.fine


def test_refusal_by_a_member_that_left_is_ignored() -> None:
    watch = Watch()
    watch.look(*NAMES)
    away: dict[NodeId, PollErrorKind] = {LOST: "refused"}
    assert watch.look(*NAMES[:2], silent=away, lost=MemberState.LEFT).word(LOST) == "left"
    assert not watch.refusals


def test_refusal_that_the_peers_never_notice_stays_an_alarm() -> None:
    watch = Watch().look(*NAMES[:2], silent={NodeId(PLACE): "refused"}, seconds=40)
    assert reasons(watch.view, watch.at) == [("member-away", [LOST])]


def test_refusal_is_read_from_the_kind_and_not_from_the_message() -> None:
    watch = Watch().look(*NAMES)
    rows = {NAMES[0]: PolledNode(NAMES[0], {LOST: PolledState(MemberState.ALIVE)})}
    poll = Poll(watch.at, 250_000, rows, {LOST: REFUSED}, failures={LOST: "timeout"})
    assert not any(isinstance(fact.payload, ProcessObserved) for fact in watch.teller.diff(poll))


def test_refusal_by_a_port_mapper_does_not_mark_the_node_as_gone() -> None:
    watch = Watch(SUSPECTLESS)
    watch.look(*NAMES, seconds=2)
    watch.look(*NAMES[:2], silent={LOST: "refused"})
    assert not watch.refusals
    assert not watch.view.incidents


def test_lone_node_without_known_peers_has_no_incident() -> None:
    watch = lone_node()
    assert list(watch.view.nodes) == [NAMES[0]]
    assert not watch.view.incidents
