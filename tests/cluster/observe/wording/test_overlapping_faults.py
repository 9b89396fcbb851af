"""Tests that reported durations and hint counts stay consistent when faults overlap."""

from __future__ import annotations

import re
from random import Random

import pytest

from cluster.analysis.incidents.model import Incident
from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import HintsDelivered
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.view.model import ClusterView
from cluster.observe.view.status_line import StatusLine
from cluster.observe.wording.incident_summary import summary
from cluster.sim.interactive.commands import AdvanceTime, Setup
from cluster.sim.interactive.session import WatchSession
from cluster.sim.simulator import START
from cluster.util.quantities import duration
from cluster.values.fault_actions import parse_fault
from tests.cluster.observe.diagnoses import diagnosis, figures


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("seed", range(20))
def test_ages_start_at_the_fault_and_every_hint_is_counted(seed: int) -> None:
    """The test injects faults into up to three nodes at once, with at most one fault per node."""
    rng = Random(seed)
    session = WatchSession(Setup(seed, 5 + seed % 3, duration_us=90 * SECOND, answers_per_s=10))
    view, at, then = ClusterView(), START, START + 7 * SECOND
    active_faults: dict[str, tuple[str, int]] = {}
    delivered: list[tuple[Fact, HintsDelivered]] = []
    checked = 0
    while at < START + 35 * SECOND:
        at += 250 * MS
        behind = True
        while behind:
            answer = session.handle_command(AdvanceTime(at, 10_000_000))
            view, behind = fold(view, answer.facts), answer.behind
            delivered += [
                (f, f.payload) for f in answer.facts if isinstance(f.payload, HintsDelivered)
            ]
        if at >= then and len(active_faults) < 2 + seed % 2:
            well = sorted(
                {f"n{i}" for i in range(1, 6 + seed % 3)} - active_faults.keys() - _recovering(view)
            )
            name, kind = rng.choice(well), rng.choice(("kill", "pause", "isolate"))
            answer = session.handle_command(parse_fault(f"{kind} {name}"))
            view, then = fold(view, answer.facts), at + rng.randint(4, 30) * 250 * MS
            active_faults[name] = kind, at
        elif at >= then:
            for name, (kind, _) in active_faults.items():
                ends = {"kill": "start", "pause": "resume", "isolate": "heal"}
                subject = "" if kind == "isolate" else name
                view = fold(
                    view, session.handle_command(parse_fault(f"{ends[kind]} {subject}")).facts
                )
            active_faults, then = {}, at + 12 * SECOND
        checked += _check_ages(verdict(view, at), active_faults, at)
        for incident in (i for i in view.incidents if i.fault):
            _check_counts(incident, delivered, at)
    assert checked > 10


def _check_ages(line: StatusLine, active_faults: dict[str, tuple[str, int]], now: int) -> int:
    """Check that each duration in the status line is measured from the start of its fault, and
    return the number of durations checked.
    """
    ages: list[tuple[str, int]] = []
    cuts = [since for kind, since in active_faults.values() if kind == "isolate"]
    for start, end, finding in line.spans:
        # The text after the semicolon lists rejoined nodes.
        text = line.full_text[start:end].partition(";")[0]
        if (
            finding.code in ("node-failed", "node-dead")
            or diagnosis(finding) == "several-failed/away"
        ):
            named = re.findall(r"(n\d)[^\d,]* (\d[\d.]* \w+)", text)
            ages += [(age, active_faults[name][1]) for name, age in named if name in active_faults]
        elif finding.code == "split-sides" and cuts:
            ages += [(age, min(cuts)) for age in re.findall(r" (\d[\d.]* \w+):", text)]
    assert [age for age, _ in ages] == [duration(now - since) for _, since in ages], line.text
    return len(ages)


def _check_counts(
    incident: Incident, delivered: list[tuple[Fact, HintsDelivered]], now: int
) -> None:
    """Check that the hint counts of the incident and its summary match the delivered hints."""
    if incident.sides:
        merge = incident.stage("returned")
        crossed = [
            (fact.at, payload.delivered)
            for fact, payload in delivered
            if incident.separates(fact.node, payload.target)
        ]
        until = merge.ended or now
        assert merge.count == sum(count for at, count in crossed if 0 < merge.began <= at <= until)
        return
    until = incident.ended or now
    reported = sum(
        payload.delivered
        for fact, payload in delivered
        if payload.target == incident.subject and incident.began < fact.at <= until
    )
    kept, given = incident.stage("hints").count, incident.stage("returned").count
    summary_text = summary(incident, now)
    assert given == reported, summary_text
    if not incident.ended or not incident.returned or incident.interrupted or incident.false_alarm:
        return
    assert incident.removed or given == kept, summary_text
    counts = [figure for figure in figures(summary_text) if "." not in figure]
    assert counts == [
        f"{count:,}" for count in (kept if incident.removed else 0, given) if count
    ], summary_text


def _recovering(view: ClusterView) -> set[str]:
    return {name for each in view.incidents if not each.ended for name in each.subjects}
