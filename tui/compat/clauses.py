"""The alarms and the parts of the verdict in releases 04459d9 and 72649a08, built from findings."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import wraps
from typing import Any, Final, NamedTuple, get_args

from msgspec import Struct

from cluster.values.findings import AlarmCode, Finding, NoticeCode
from cluster.values.members import NodeId
from tui.status.details.next_steps import full_finding_text
from tui.status.health.checks.clients import check_client_effect
from tui.status.health.checks.data import check_availability
from tui.status.health.checks.masters import check_discarded_writes, check_master
from tui.status.health.checks.replicas import check_replicas
from tui.status.health.checks.requests import check_disks, check_operations
from tui.status.health.checks.splits import check_split, split_service_findings, split_sides_finding
from tui.status.health.findings import assess_health, entry_of, worst_tone
from tui.status.health.rooms import check_room_service, room_health_findings
from tui.status.health.rule import Check
from tui.status.health.secrets import find_secret_mismatch, lone_node_secret_mismatch
from tui.status.health.statements import long_text, short_text
from tui.status.health.table import rule_for
from tui.status.health.verdict import SHORT_MAX, TEXT_MAX
from tui.status.state.agreement import MemberViews, NodeGroups, is_live
from tui.status.state.assessment import assess
from tui.status.state.masters import architecture_of
from tui.status.text.finding_text import fitted_wording
from tui.view.format import Tone, duration
from tui.view.model import ClusterView

Function = Callable[..., Any]


class Alarm(Struct, frozen=True, dict=True):
    """One reason for an operator to act. `text` has no final period."""

    word: str
    text: str
    nodes: tuple[NodeId, ...] = ()

    def __getattr__(self, name: str) -> Any:
        """Return a field of the finding behind this alarm, for programs written for version 0.2."""
        return getattr(vars(self).get("finding"), name)


def alarms(
    current: Callable[[ClusterView, int], tuple[Finding, ...]],
) -> Callable[[ClusterView, int], tuple[Alarm, ...]]:
    def as_alarm(view: ClusterView, finding: Finding) -> Alarm:
        alarm = Alarm(finding.code, full_finding_text(view, finding), finding.nodes)
        vars(alarm)["finding"] = finding
        return alarm

    return lambda view, now: tuple(as_alarm(view, finding) for finding in current(view, now))


class Clause(NamedTuple):
    """A sentence of the verdict, and its short form."""

    text: str
    short: str


NONE: Final = Clause("", "")


def as_clauses(value: Any) -> Any:
    """Replace each finding in a value, or in its nested lists and tuples, with a clause."""
    if isinstance(value, Finding):
        return Clause(f"{long_text(value)}.", short_text(value))
    return type(value)(map(as_clauses, value)) if type(value) in (list, tuple) else value


def _converting(convert: Callable[[Any], Any]) -> Callable[[Function], Function]:
    """Return a decorator that applies `convert` to the result of a function."""

    def decorate(current: Function) -> Function:
        @wraps(current)
        def call(*args: Any, **kwargs: Any) -> Any:
            return convert(current(*args, **kwargs))

        return call

    return decorate


returning_a_clause = _converting(lambda finding: as_clauses(finding) or NONE)
returning_a_phrase = _converting(lambda finding: Clause(long_text(finding), short_text(finding)))
"""Decorator for a function whose old result had no final period."""


def _tone_of(findings: list[Finding]) -> Tone:
    entries = list(map(entry_of, findings))
    return worst_tone("warn" if each.rule.severity == "warning" else each.tone for each in entries)


def _tone_and_clauses(value: Finding | list[Finding]) -> tuple[Tone, Any]:
    return _tone_of([value] if isinstance(value, Finding) else value), as_clauses(value)


returning_a_tone = _converting(_tone_and_clauses)
returning_tones = _converting(lambda findings: list(map(_tone_and_clauses, findings)))


def with_rooms(
    view: ClusterView, now: int, tone: Tone, clauses: list[Clause]
) -> tuple[Tone, list[Clause]]:
    findings = check_room_service(assess(view, now))
    position = 1
    if room_health_findings(view, now):
        tone = worst_tone([tone, _tone_of(findings)])
    elif tone != "good":
        position = len(clauses)
    return tone, [*clauses[:position], *as_clauses(findings), *clauses[position:]]


def with_refusals(
    view: ClusterView, now: int, tone: Tone, clauses: list[Clause]
) -> tuple[Tone, list[Clause]]:
    assessment = assess(view, now)
    findings = [
        *check_operations(assessment),
        *check_disks(assessment),
        *(each for each in check_client_effect(assessment) if each.code == "few-answered"),
    ]
    if _tone_of(findings) == "warn":
        # A clause has no code, so those releases recognized this statement by its text.
        clauses = [clause for clause in clauses if not clause.text.startswith("Every key has ")]
    return worst_tone([tone, _tone_of(findings)]), [*as_clauses(findings), *clauses]


def _first_clause(check: Check, view: ClusterView, now: int) -> Clause | None:
    return as_clauses(next(iter(check(assess(view, now))), None))


def keys_refused(view: ClusterView, judged: MemberViews, now: int) -> Clause | None:
    return _first_clause(check_availability, view, now) if judged.observers else None


def operations_fail(view: ClusterView, judged: MemberViews, now: int) -> Clause | None:
    return _first_clause(check_operations, view, now) if judged.observers else None


def copies(view: ClusterView, now: int, judged: MemberViews) -> Clause:
    del judged
    if architecture_of(view) == "masterless":
        return NONE
    return _first_clause(check_replicas, view, now) or NONE


def master_clauses(
    view: ClusterView, now: int, judged: MemberViews
) -> tuple[Tone, list[Clause]] | None:
    if architecture_of(view) == "masterless" or not judged.observers:
        return None
    checks = (check_master, check_discarded_writes, check_split)
    findings = [
        each.finding for each in assess_health(view, now).entries if each.rule.check in checks
    ]
    return None if _tone_of(findings) == "good" else _tone_and_clauses(findings)


def split_clauses(view: ClusterView, now: int, groups: NodeGroups) -> list[Clause]:
    assessment = assess(view, now)
    findings = [split_sides_finding(view, now, groups)]
    if assessment.is_split and not assessment.is_external:
        findings += split_service_findings(assessment)
    return as_clauses(findings)


WORDS: Final = {code: rule_for(code).description for code in get_args(AlarmCode)}
NOTICES: Final = {code: rule_for(code).description for code in get_args(NoticeCode)}


def secrets_clause(view: ClusterView, judged: MemberViews, now: int) -> Clause | None:
    mismatch = find_secret_mismatch(view, judged, now)
    return as_clauses(mismatch.alarm if mismatch else lone_node_secret_mismatch(view, now))


def trouble_clause(view: ClusterView, now: int, trouble: Finding) -> Clause:  # noqa: ARG001
    age = duration(now - trouble.since) if 0 < trouble.since < now - 1_000_000 else ""
    text = fitted_wording(trouble, TEXT_MAX - 1, age).text
    short = fitted_wording(trouble, SHORT_MAX, brief=True).text
    return Clause(f"{text}.", short)


def lacks_writable_disk_quorum(
    view: ClusterView, now: int, rejecting_nodes: Sequence[NodeId]
) -> bool:
    """Return whether too few disks accept writes to form a write quorum. `rejecting_nodes` lists the nodes
    whose disks reject writes.
    """
    live = sum(is_live(node, now) for node in view.nodes.values())
    needed = max((node.write_quorum for node in view.nodes.values()), default=0)
    return live - len(rejecting_nodes) < needed
