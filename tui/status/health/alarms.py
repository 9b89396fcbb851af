"""The findings that need an operator's action.

`status` exits with 1 if there is any, and its `--json` lists them as `reasons`.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.findings import AlarmCode, Finding, NoticeCode
from tui.status.health.checks import lost_disks, nodes_with_failing_api
from tui.status.health.findings import findings
from tui.status.state.agreement import agreement
from tui.status.state.legacy_findings import is_legacy
from tui.status.state.system import engine_info, traits_of
from tui.status.text.finding_text import describe, headline
from tui.status.text.statements import long_text
from tui.view.format import joined
from tui.view.model import ClusterView

WORDS: Final[dict[AlarmCode, str]] = {
    "queries-refused": "reads and writes are rejected for some or all keys",
    "owners-disagree": "nodes redirect clients in a loop, or two masters accept writes for the same keys",
    "writes-refused": "reads succeed, but writes are rejected",
    "data-lost": "acknowledged data is lost",
    "data-diverges": "the sides of a database accept writes that are not replicated between them",
    "move-stuck": "a migration of keys between two masters has stalled",
    "answers-slow": "reads and writes succeed, but their latency is high",
    "copies-missing": "some keys have only one replica, or a node can't store or replicate new data",
    "no-spare": "all requests succeed, but one more failure would cause an outage",
    "space-short": "writes will soon be rejected because space is running out",
    "too-few-owners": "too few nodes are available to read or write some or all keys",
    "application-stopped": "an application has stopped on a node that is still running",
    "messages-wait": "a process is not handling its messages, or can't keep up with them",
    "no-master": "there is no master, there are several, or some nodes follow a different master",
    "split": "the cluster is split into groups that consider each other dead",
    "links-missing": "two nodes are not connected, although other nodes are connected to both",
    "unconnected": "several nodes are up, but none is connected to another",
    "member-away": "a member is suspect, dead, removed, unresponsive or not serving clients",
    "views-differ": "the nodes disagree about membership or about partition ownership",
    "nobody-reports": "no node is reporting",
}
"""Descriptions of the codes in `reasons` of `status --json`, most severe first. Scripts depend on
the codes.
"""
NOTICES: Final[dict[NoticeCode, str]] = {
    "leader-changed": "a new leader was elected recently",
    "not-started": "a member was added but has not started",
    "versions-differ": "members run different versions",
    "slots-moving": "slots are migrating from one master to another",
    "not-connected": "a node on the same host is up, but no member is connected to it",
    "was-connected": "a node that might have been a remote shell has disconnected",
    "out-of-reach": "a node is unreachable from here, but its peers consider it alive",
    "began-empty": "all nodes restarted without data, and it is unknown whether they had any",
    "owns-nothing": "a member owns no part of the data",
    "uneven-ownership": "one node owns much more of a keyspace than another node",
}
"""Descriptions of the informational codes, which don't affect the exit status."""


def alarms(view: ClusterView, now: int) -> tuple[Finding, ...]:
    """Return the findings that need an operator's action, the worst first."""
    return tuple(finding for finding in findings(view, now) if finding.alarm)


def reason_text(view: ClusterView, finding: Finding) -> str:
    """Return the full description of a problem or notice.

    The remark that clients are still being served is kept only if an external system's adapter
    reported the problem.
    """
    if finding in view.troubles:
        return describe(finding)
    return describe(replace(finding, clients_served=False)) if finding.alarm else long_text(finding)


NOT_MOUNTED: Final = "if the disks were just not mounted, `status` explains how to recover the keys"


_SEE_STATUS: Final = ("Action needed: run `status` for the next step.", "Action needed.")


def required_action_text(view: ClusterView, now: int) -> str:
    """Return the longest description of what must happen next for the cluster to recover.

    Return an empty string if `required_action_texts` returns no descriptions.
    """
    return next(iter(required_action_texts(view, now)), "")


def required_action_texts(view: ClusterView, now: int) -> list[str]:
    """Return descriptions, in several lengths, of what must happen next for the cluster to recover.

    The next step is either an action for the operator or an event that an external system's adapter
    predicts. Screens show it when no recovery stage is pending. Names and commands are never
    truncated in a description. The list is empty if the screens suggest a keyboard shortcut
    instead.
    """
    if engine_info(view) is None:
        if failing := nodes_with_failing_api(view, agreement(view, now)):
            endpoints = "its HTTP API" if len(failing) == 1 else "their HTTP APIs"
            restart = f"restart {joined(failing)}"
            return _action_texts([f"{restart}, or restore access to {endpoints}", restart])
        return _action_texts([NOT_MOUNTED]) if lost_disks(view, now) else []
    outlooks = [f"{finding.outlook}." for finding in view.troubles if finding.outlook][:1]
    problems = [finding for finding in view.troubles if finding.alarm] or alarms(view, now)
    if finding := next((each for each in problems if each.next_step or is_legacy(each)), None):
        # A short step can refer to the cause, unless it names the nodes to start.
        is_complete = traits_of(view.nodes).complete_findings
        stands_alone = bool(finding.must_start) or is_complete
        steps = finding.next_step, finding.first_step, finding.short_step * stands_alone
        # While all requests succeed, the step can be to wait.
        is_urgent = not (finding.clients_served and is_complete)
        label = "Action needed" if is_urgent else "Next step"
        return [*outlooks, *_action_texts([finding.detail or headline(finding), *steps], label)]
    is_waiting = any(not incident.ended for incident in view.incidents)
    unexplained = [each for each in problems if each.code != "member-away" or not is_waiting]
    if not unexplained:
        reminders = (f for f in view.troubles if f.code == "recovery-progress" and f.next_step)
        steps = [step for each in reminders for step in (each.next_step, each.short_step)]
        return [*outlooks, *(_action_texts(steps, "Next step") if steps else ())]
    texts = (reason_text(view, unexplained[0]), headline(unexplained[0], brief=True))
    return [*outlooks, *(f"Unresolved: {text}." for text in texts), "A problem is unresolved."]


def _action_texts(steps: list[str], label: str = "Action needed") -> list[str]:
    return [*(f"{label}: {step}." for step in steps if step), *_SEE_STATUS]
