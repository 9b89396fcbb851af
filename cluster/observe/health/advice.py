"""Collects the steps that an operator can take for a masterless cluster, in any architecture.

A rule names its advice, which takes the rank of the rule's finding. Advice also runs without such a
finding, because a step can be due before the nodes agree that something has failed. It then takes
the rank of its mildest rule, so that the step doesn't move when that finding appears. Steps are derived
only on request, because most frames don't show them.
"""

from __future__ import annotations

from typing import Final

from cluster.observe.health.advice_step import AdviceStep, Case
from cluster.observe.health.findings import Entry, assess_health
from cluster.observe.health.order import RANKS, RULES, rank_of
from cluster.observe.health.rule import Advice
from cluster.observe.state.assessment import assess
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView
from cluster.values.observer.findings import Finding

_MILDEST_RANKS: Final = {advice: RANKS[rule.name] for rule in RULES for advice in rule.advice}
"""For all advice, the rank of the last rule that names it."""


def operator_advice(view: ClusterView, now: int) -> list[str]:
    """Return the full text of each action."""
    return [action for step in advice_steps(view, now) for action in step.actions]


def advice_steps(view: ClusterView, now: int) -> list[AdviceStep]:
    """Return the steps in the order of their findings, with warnings first and last resorts last.

    An external system has none, because its findings contain their next steps.
    """
    if engine_info(view) is not None:
        return []
    report, assessment = assess_health(view, now), assess(view, now)
    # The step for a lasting headline precedes those for its passing symptoms.
    lasting = [entry.finding for entry in report.entries[:1] if entry.rule.absorbs]

    def position_of(entry: Entry) -> int:
        if entry.finding in lasting:
            return -1
        if entry.rule.advised_as:
            return RANKS[entry.rule.advised_as]
        return rank_of(entry.finding.code, entry.finding.subcode)

    findings_by_advice: dict[Advice, list[Finding]] = {}
    positions: dict[Advice, int] = {}
    for entry in sorted(report.checked, key=position_of):
        for advice in entry.rule.advice:
            findings_by_advice.setdefault(advice, []).append(entry.finding)
            positions.setdefault(advice, position_of(entry))
    for advice, rank in _MILDEST_RANKS.items():
        positions.setdefault(advice, rank)
    alarms = [alarm for alarm in report.alarms if alarm.subcode != "seed"]
    steps: list[AdviceStep] = []
    for advice in sorted(positions, key=positions.__getitem__):
        steps += advice(Case(assessment, findings_by_advice.get(advice, []), alarms))
    return sorted(steps, key=_urgency)


def _urgency(step: AdviceStep) -> int:
    if step.at_risk:
        return 0
    return 2 if step.is_destructive or not step.applies_now else 1
