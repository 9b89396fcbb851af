"""Collects the steps that an operator can take for a masterless cluster, in any architecture.

A rule names its advice, which takes the rank of the rule's finding. Advice also runs without such a
finding, because a step can be due before the nodes agree that something has failed. It then takes
the rank of its mildest rule, so that the step doesn't move when that finding appears. Steps are derived
only on request, because most frames don't show them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.observe.health.advice_step import AdviceStep, Case, applicable_steps, step_sentence
from cluster.observe.health.findings import Entry, assess_health
from cluster.observe.health.order import RANKS, RULES, rank_of, rule_for
from cluster.observe.health.rule import Advice
from cluster.observe.state.assessment import assess
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView
from cluster.util.memo import cached
from cluster.values.observer.findings import Finding

_MILDEST_RANKS: Final = {advice: RANKS[rule.name] for rule in RULES for advice in rule.advice}
"""For all advice, the rank of the last rule that names it."""


def operator_advice(view: ClusterView, now: int) -> list[str]:
    """Return the full text of each action."""
    return [action for step in advice_steps(view, now) for action in step.actions]


@cached()
def advice_steps(view: ClusterView, now: int) -> Sequence[AdviceStep]:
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
    return _in_order(steps)


def printed_advice(
    view: ClusterView, now: int, steps: Sequence[AdviceStep], headline: str = ""
) -> list[AdviceStep]:
    """Combine `steps` with the alarms' own steps, for an output that has one list of actions.

    Each action appears once. `steps` are omitted if they would begin with a last resort.
    """
    combined = [*_steps_of_alarms(view, now, headline), *(steps if applicable_steps(steps) else ())]
    distinct: list[AdviceStep] = []
    seen: set[str] = set()
    for step in _in_order(combined):
        if actions := tuple(action for action in step.actions if action not in seen):
            distinct.append(step._replace(text=" ".join(actions), parts=actions))
            seen.update(actions)
    return distinct


def _steps_of_alarms(view: ClusterView, now: int, headline: str) -> Iterator[AdviceStep]:
    """Yield the steps of each alarm. The first one also states the problem, unless `headline` does."""
    if engine_info(view) is not None:
        return
    for alarm in assess_health(view, now).alarms:
        if not (alarm.cause and alarm.steps):
            continue
        first, *later = (step_sentence(step, view.nodes) for step in alarm.steps)
        if alarm.cause not in headline:
            first = f"{alarm.impact}: {alarm.cause}. {first}"
        yield AdviceStep(first, nodes=alarm.nodes)
        if later:
            is_destructive = rule_for(alarm.code, alarm.subcode).has_last_resort
            yield AdviceStep.of_parts(later, nodes=alarm.nodes, is_destructive=is_destructive)


def _in_order(steps: Sequence[AdviceStep]) -> list[AdviceStep]:
    """Sort the steps by urgency. No step of a notice comes between a repair and its last resorts."""
    ordered = sorted(steps, key=_urgency)
    repair = next((index for index, step in enumerate(ordered) if step.action), len(ordered))
    return ordered[:repair] + sorted(ordered[repair:], key=lambda step: step.repeats_notice)


def _urgency(step: AdviceStep) -> int:
    if step.precedes_warnings:
        return -1
    if step.at_risk:
        return 0
    return 2 if step.is_destructive or not step.applies_now else 1
