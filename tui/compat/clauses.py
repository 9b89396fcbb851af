"""The alarms and the parts of the verdict in releases 04459d9 and 72649a08, built from findings."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any, Final, NamedTuple

from msgspec import Struct

from cluster.values.findings import Finding
from cluster.values.members import NodeId
from tui.status.details.next_steps import full_finding_text
from tui.status.health.checks import check_failing_operations, check_key_availability
from tui.status.health.refusals import add_rejected_request_findings
from tui.status.health.secrets import find_secret_mismatch, lone_node_secret_mismatch
from tui.status.health.statements import drop_none, info_finding, long_text, short_text
from tui.status.health.verdict import SHORT_MAX, TEXT_MAX
from tui.status.state.agreement import MemberViews, member_agreement
from tui.status.text.finding_text import fitted_text_and_is_complete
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


returning_clauses = _converting(as_clauses)
returning_a_clause = _converting(lambda finding: as_clauses(finding) or NONE)
returning_a_phrase = _converting(lambda finding: Clause(long_text(finding), short_text(finding)))
"""Decorator for a function whose old result had no final period."""


def extending_clauses(current: Callable[..., tuple[Tone, list[Finding]]]) -> Callable[..., Any]:
    """Wrap a function that adds findings to the verdict, so that it takes and returns clauses."""

    def extend(
        view: ClusterView, now: int, tone: Tone, clauses: list[Clause]
    ) -> tuple[Tone, list[Clause]]:
        line = [_as_finding(clause) for clause in clauses]
        given = dict(zip(map(id, line), clauses, strict=True))
        tone, extended = current(view, now, tone, line)
        return tone, [given.get(id(finding)) or as_clauses(finding) for finding in extended]

    return extend


def _as_finding(clause: Clause) -> Finding:
    # A clause has no code, so those releases recognized this statement by its text.
    is_replica_count = clause.text.startswith("Every key has ")
    code = "replicas-available" if is_replica_count else "recovery-progress"
    return info_finding(code, clause.text.removesuffix("."), clause.short)


@extending_clauses
def with_refusals(
    view: ClusterView, now: int, tone: Tone, line: list[Finding]
) -> tuple[Tone, list[Finding]]:
    judged = member_agreement(view, now)
    failing = check_failing_operations(view, judged, now), check_key_availability(view, judged, now)
    return add_rejected_request_findings(view, now, tone, line, drop_none(*failing))


def secrets_clause(view: ClusterView, judged: MemberViews, now: int) -> Clause | None:
    mismatch = find_secret_mismatch(view, judged, now)
    return as_clauses(mismatch.alarm if mismatch else lone_node_secret_mismatch(view, now))


def trouble_clause(view: ClusterView, now: int, trouble: Finding) -> Clause:
    age = duration(now - trouble.since) if 0 < trouble.since < now - 1_000_000 else ""
    text, _ = fitted_text_and_is_complete(trouble, TEXT_MAX - 1, view.nodes, age)
    short, _ = fitted_text_and_is_complete(trouble, SHORT_MAX, view.nodes, brief=True)
    return Clause(f"{text}.", short)
