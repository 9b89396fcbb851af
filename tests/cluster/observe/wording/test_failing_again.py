"""Tests that a node that fails again during recovery gets a second incident."""

from __future__ import annotations

from random import Random

import pytest
from msgspec.structs import replace

from cluster.analysis.incidents.log import IncidentLog, update_incident_log
from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.state.nodes.agreement import is_live, member_agreement
from cluster.observe.view.model import LAB, OBSERVER, ClusterView
from cluster.observe.view.status_line import StatusLine
from cluster.observe.wording.incident_summary import summary
from cluster.sim.interactive.commands import AdvanceTime, Setup
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.values.fault_actions import parse_fault
from cluster.values.members import MemberState, NodeId
from tests.cluster.observe.diagnoses import figures, shown
from tests.tui.story import DEAD_STATE, KILLED, N4, STARTED, SUSPECT, Teller, fall, mourn, opening
from tests.tui.story import MS as STORY_MS

AGAIN = STARTED + 600 * STORY_MS
"""A time at which n4 has rejoined but its hints are not yet delivered."""


def back_with_hints() -> Teller:
    """Return a fake cluster in which n4 was killed and has rejoined, but hasn't received the hints
    that its peers stored for it.
    """
    teller = Teller()
    opening(teller, KILLED)
    fall(teller)
    mourn(teller, KILLED + 750 * STORY_MS, STARTED)
    teller.start(N4, STARTED)
    alive = teller.member_record(N4, MemberState.ALIVE)
    steps = [(0, "n1", "n4"), (57, "n3", "n4"), (88, "n2", "n1"), (139, "n5", "n3")]
    teller.spread(STARTED + 260 * STORY_MS, alive, steps, "pushpull")
    teller.beat(STARTED + 250 * STORY_MS, AGAIN)
    return teller


def booked(facts: tuple[Fact, ...]) -> IncidentLog:
    book = IncidentLog()
    for fact in facts:
        book = update_incident_log(book, fact)
    return book


def said(facts: tuple[Fact, ...]) -> StatusLine:
    view = fold(ClusterView(), list(facts))
    return verdict(view, view.at)


def returned(line: StatusLine) -> set[NodeId]:
    """Return the nodes that the status line reports as having rejoined."""
    codes = ("node-back", "node-recovered", "node-returning")
    return {name for *_, finding in line.spans if finding.code in codes for name in finding.nodes}


@pytest.mark.slow
def test_kill_during_hint_delivery_opens_a_new_incident() -> None:
    teller = back_with_hints()
    teller.kill(N4, AGAIN)
    teller.beat(AGAIN, AGAIN + 250 * STORY_MS)
    teller.kill(N4, AGAIN + 300 * STORY_MS)  # A duplicate report adds no incident.
    first, second = booked(teller.sorted()).incidents
    assert first.interrupted
    assert (first.ended, second.began, second.fault) == (AGAIN, AGAIN, "kill")
    assert second.stage("silent").wait_code == "detection"
    assert figures(summary(first, AGAIN))[-1] == "6.6"
    assert shown(said(teller.sorted()))[0] == "node-failed/killed"
    assert not returned(said(teller.sorted()))


@pytest.mark.slow
def test_wording_of_the_summary_of_a_return() -> None:
    teller = back_with_hints()
    teller.kill(N4, AGAIN)
    first = booked(teller.sorted()).incidents[0]
    assert summary(first, AGAIN).endswith("rejoined and failed again after 6.6 s")
    stages = tuple(replace(s, ended=0) if s.name == "one view" else s for s in first.stages)
    assert summary(replace(first, interrupted=False, stages=stages), AGAIN).endswith(
        " returned after 6.1 s"
    )


@pytest.mark.slow
def test_second_death_opens_an_incident_from_the_suspicion() -> None:
    teller = back_with_hints()
    heard = len(booked(teller.sorted()).incidents)
    teller.deaf[N4] = AGAIN
    teller.down.add(N4)
    everybody = [(0, "n2", ""), (50, "n1", "n2"), (80, "n5", "n2"), (120, "n3", "n1")]
    teller.spread(AGAIN + 100 * STORY_MS, teller.member_record(N4, SUSPECT, "n2"), everybody)
    teller.beat(AGAIN, AGAIN + 500 * STORY_MS)
    assert len(booked(teller.sorted()).incidents) == heard, "a suspicion may pass"
    teller.spread(AGAIN + 900 * STORY_MS, teller.member_record(N4, DEAD_STATE, "n2"), everybody)
    teller.beat(AGAIN + 500 * STORY_MS, AGAIN + 2_000 * STORY_MS)
    first, second = booked(teller.sorted()).incidents
    assert first.interrupted
    assert second.stage("suspected").began == AGAIN + 100 * STORY_MS
    assert second.stage("dead").began == AGAIN + 900 * STORY_MS
    assert second.stage("dead").ended == AGAIN + 1_020 * STORY_MS
    assert not returned(said(teller.sorted()))


@pytest.mark.slow
def test_restart_that_the_node_forgot_is_not_an_interrupted_recovery() -> None:
    """A node keeps its failure history in memory and loses it in a crash. After n4 fails again,
    only its peers have a record of its earlier restart.
    """
    teller = back_with_hints()
    later = AGAIN + 60 * SECOND
    teller.beat(AGAIN, later)
    teller.deaf[N4] = later
    teller.down.add(N4)
    everybody = [(0, "n2", ""), (50, "n1", "n2"), (80, "n5", "n2"), (120, "n3", "n1")]
    teller.spread(later + 900 * STORY_MS, teller.member_record(N4, DEAD_STATE, "n2"), everybody)
    between = {f.epoch for f in teller.sorted() if f.node == N4 and f.at >= STARTED}
    lost = [
        f
        for f in teller.sorted()
        if f.node in (LAB, OBSERVER) or (f.node == N4 and f.epoch in between)
    ]
    first, second = booked(tuple(f for f in teller.sorted() if f not in lost)).incidents
    assert not first.interrupted
    assert first.ended < AGAIN
    assert first.returned
    assert not first.stage("one view").ended
    assert second.began > AGAIN
    assert all(each.at <= first.ended for each in first.milestones)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", range(6))
def test_dead_node_is_never_reported_as_back_or_omitted(seed: int) -> None:
    rng = Random(seed)
    nodes = 5 + 2 * (seed % 2)
    theatre = WatchSession(Setup(seed, nodes, "calm", 90 * SECOND))
    view, at, then = ClusterView(), START, START + 8 * SECOND
    while at < START + 45 * SECOND:
        at += 250 * MS
        behind = True
        while behind:
            answer = theatre.handle_command(AdvanceTime(at, 10_000_000, 1))
            view, behind = fold(view, answer.facts), answer.behind
        if at >= then:
            subject = f"n{rng.randint(1, nodes)}"
            verb = rng.choice(("split", "heal", "heal", "kill", "start", "isolate", "pause"))
            if verb == "heal":
                subject = ""
            # The simulator rejects some of these random faults.
            view = fold(view, theatre.handle_command(parse_fault(f"{verb} {subject}")).facts)
            then = at + rng.randint(1, 12) * 500 * MS
        _check(view, view.at)


@pytest.mark.slow
def test_short_verdict_merges_failures_instead_of_omitting_one() -> None:
    theatre = WatchSession(Setup(2, 5, "calm", 90 * SECOND))
    view, at = ClusterView(), START
    for seconds, fault in ((3, "kill n3"), (14, "pause n1"), (3, "kill n4")):
        at += seconds * SECOND
        behind = True
        while behind:
            answer = theatre.handle_command(AdvanceTime(at, 10_000_000, 1))
            view, behind = fold(view, answer.facts), answer.behind
        view = fold(view, theatre.handle_command(parse_fault(fault)).facts)
    short = verdict(view, view.at).short
    assert all(name in short for name in ("n1", "n3", "n4")), short


def _check(view: ClusterView, now: int) -> None:
    judged = member_agreement(view, now)
    gone: list[NodeId] = []
    for name, node in view.nodes.items():
        held = {
            view.nodes[other].beliefs[name].state
            for other in judged.observers
            if other != name and name in view.nodes[other].beliefs
        }
        off = bool(held) and held <= {MemberState.DEAD, MemberState.REMOVED}
        if (off and not is_live(node, now)) or (node.process == "gone" and node.epoch):
            gone.append(name)
    said = verdict(view, now)
    for text in (said.text, said.short) if gone and judged.observers else ():
        assert said.tone != "good", text
        for name in gone:
            assert name not in returned(said), text
            assert name in text or (len(gone) > 5 and str(len(gone)) in figures(text)), (name, text)
