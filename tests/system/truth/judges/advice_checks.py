"""The rules for the headline and the steps that `status` prints, in any state of a cluster."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator

from cluster.observe.health.advice import advice_steps, printed_advice
from cluster.observe.health.advice_step import AdviceStep
from cluster.observe.health.findings import assess_health, entry_of
from cluster.observe.health.symptoms import Symptom
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.observe.view.model import ClusterView
from cluster.observe.view.status_line import StatusLine
from cluster.values.observer.findings import Finding

_START = re.compile(r"\b[Ss]tart (?:or reconnect )?((?:n\d(?:, | and )?)+)")
_SINGLE_PHRASES = ("stop all nodes", "--accept-loss")


def printed_steps(view: ClusterView, now: int) -> list[AdviceStep]:
    return printed_advice(view, now, advice_steps(view, now), verdict(view, now).full_text)


def printed_actions(view: ClusterView, now: int) -> list[str]:
    return [action for step in printed_steps(view, now) for action in step.actions]


def advice_errors(
    view: ClusterView, now: int, *, running: Collection[str], stopped: Collection[str] = ()
) -> Iterator[str]:
    """Yield the broken rules. `running` has the nodes that the observer can read, and `stopped` has
    the nodes whose peers have received their announcement of a stop.
    """
    line, steps = verdict(view, now), printed_steps(view, now)
    text = " ".join(step.text for step in steps)
    for headline in (line, brief_verdict(view, now, 110), brief_verdict(view, now, 66)):
        yield from _repeated_facts(headline)
    for span in line.spans:
        if (sentence := line.full_text[span.start : span.end]) in text:
            yield f"a step repeats the headline: {sentence}"
    yield from (f"two steps have {each!r}" for each in _SINGLE_PHRASES if text.count(each) > 1)
    for index, step in enumerate(steps):
        yield from _step_errors(view, step, running, stopped)
        if step.is_destructive and any(s.action for s in steps[index:]):
            yield f"a repair follows the last resort: {step.text}"
    report = assess_health(view, now)
    if report.state == "DEGRADED" and report.outcome != "problem":
        yield "the badge is DEGRADED, but there is no alarm"


def _step_errors(
    view: ClusterView, step: AdviceStep, running: Collection[str], stopped: Collection[str]
) -> Iterator[str]:
    started = [re.findall(r"n\d", names) for names in _START.findall(step.text)]
    if step.action == "restart":
        started += ([name] for name in step.nodes)
    if any(set(running).issuperset(names) for names in started):
        yield f"a step starts a running node: {step.text}"
    if step.action in ("restart", "check-host"):
        in_use = {view.nodes[name].gossip for name in running}
        if any(view.nodes[name].gossip in in_use for name in step.nodes if name not in running):
            yield f"a step uses the address of another member: {step.text}"
    gives_up = "masterless forget --at" in step.text or "empty data directory" in step.text
    if gives_up and any(f"If {name} " in step.text for name in stopped):
        yield f"a step gives up a node that has stopped cleanly: {step.text}"


def _repeated_facts(line: StatusLine) -> Iterator[str]:
    facts = Counter(line.full_text[span.start : span.end] for span in line.spans)
    facts.update(fact for span in line.spans for fact in _facts_of(span.finding))
    yield from (f"{fact!r} is stated twice: {line.full_text}" for fact in facts if facts[fact] > 1)


def _facts_of(finding: Finding) -> list[str]:
    if finding.code == "crash-loop" or finding.subcode in ("crashes", "restarts", "earlier"):
        return [f"{name} restarts" for name in finding.nodes]
    is_absence = entry_of(finding).kinds & (Symptom.ABSENCE | Symptom.FAILURE)
    is_removal = "node-removed" in (finding.code, finding.subcode)
    if is_absence or is_removal or finding.code in ("nodes-not-back", "still-gone"):
        return [f"{name} is absent" for name in finding.nodes]
    return []
