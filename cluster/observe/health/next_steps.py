"""Describes a finding in full, and what must happen next for a cluster to recover."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.health.findings import assess_health
from cluster.observe.health.statements import long_text
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.system import engine_info, traits_of
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.finding_text import as_listed, describe_finding, headline
from cluster.util.grammar import joined
from cluster.values.observer.findings import Finding


def full_finding_text(view: ClusterView, finding: Finding) -> str:
    """Return the full description of a problem or notice.

    The remark that clients are still being served is kept only if an external system's adapter
    reported the problem.
    """
    if finding in view.adapter_findings:
        return describe_finding(as_listed(finding, view.adapter_findings))
    return (
        describe_finding(replace(finding, clients_served=False))
        if finding.alarm
        else long_text(finding)
    )


NOT_MOUNTED: Final = "if the disks were just not mounted, `status` explains how to recover the keys"


_WIPED: Final = (
    "Writes that were only on the wiped disks cannot be recovered.",
    "Wiped disks cannot be recovered.",
)


def outlook_text(view: ClusterView) -> str:
    """Return what an adapter predicts if no operator acts, or an empty string."""
    return next((f"{each.outlook}." for each in view.adapter_findings if each.outlook), "")


def diagnosed_step_texts(view: ClusterView, now: int) -> list[str]:
    """Return the next step of the worst problem that has one, in several lengths."""
    problems = assess_health(view, now).problems
    finding = next((each for each in problems if each.next_step), None)
    if finding is None:
        return []
    # While all requests succeed, the step can be to wait.
    is_urgent = not (finding.clients_served and traits_of(view.nodes).complete_findings)
    steps = [finding.next_step, finding.first_step, finding.short_step]
    texts = _next_step_text_variants(steps, "Action needed" if is_urgent else "Next step")
    if outlook := outlook_text(view):
        return [*(f"{outlook} {text}" for text in texts), *texts]
    return texts


def required_action_texts(view: ClusterView, now: int) -> list[str]:
    """Return descriptions, in several lengths, of what must happen next for the cluster to recover.

    The next step is either an action for the operator or an event that an external system's adapter
    predicts. Names and commands are never truncated in a description. The list is empty if the
    screens suggest a keyboard shortcut instead.
    """
    if engine_info(view) is None:
        assessment = assess_health(view, now)
        if (alarm := assessment.find_alarm("http-fails")) and (failing := alarm.nodes):
            if alarm.next_step:
                return _next_step_text_variants([alarm.next_step, alarm.short_step])
            endpoints = "its HTTP API" if len(failing) == 1 else "their HTTP APIs"
            restart = f"restart {joined(failing)}"
            return _next_step_text_variants(
                [f"{restart}, or restore access to {endpoints}", restart]
            )
        if not (assessment.find_alarm("possible-loss") or assessment.find_alarm("new-disks")):
            return []
        # A wipe is recorded only as a kill if the incident had already ended.
        if any(
            incident.wiped or incident.fault == "kill" for incident in incident_accounts(view, now)
        ):
            return list(_WIPED)
        return _next_step_text_variants([NOT_MOUNTED])
    if texts := diagnosed_step_texts(view, now):
        return texts
    outlooks = list(filter(None, [outlook_text(view)]))
    problems = assess_health(view, now).problems
    is_waiting = any(not incident.ended for incident in incident_accounts(view, now))
    unexplained = [each for each in problems if each.code != "member-away" or not is_waiting]
    if not unexplained:
        reminders = (
            f for f in view.adapter_findings if f.code == "recovery-progress" and f.next_step
        )
        steps = [step for each in reminders for step in (each.next_step, each.short_step)]
        return [*outlooks, *_next_step_text_variants(steps, "Next step")]
    texts = [full_finding_text(view, unexplained[0]), headline(unexplained[0], brief=True)]
    return [*outlooks, *(f"Unresolved: {text}." for text in texts), "A problem is unresolved."]


def _next_step_text_variants(steps: list[str], label: str = "Action needed") -> list[str]:
    return [f"{label}: {step}." for step in steps if step]
