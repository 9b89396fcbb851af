"""Decides what caused the problems of a rollback. It does no I/O.

A rollback lets an old node meet new nodes, and also the data that they wrote. Only the first kind of
problem can occur in an upgrade, so only that kind fails the check. Both kinds look alike: an old
server crashes, and reads fail. After the first problem, the *recheck* therefore restarts every node
on the old version. A problem that remains doesn't need a running node of the new version.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final, Literal, NamedTuple

from msgspec import Struct

from cluster.config import TimeUs
from cluster.values.members import NodeId
from cluster.values.observer.writes import WriteSpan
from masterless.mix.data import FaultResult
from masterless.mix.deploy_comparison import DeployProblem, Period, compare
from masterless.mix.failures import ENDS_SERIES, Failure
from masterless.mix.timeline import TimelineEvent

RECHECK_TITLE: Final = "restart all on the old version"
RollbackOutcome = Literal[
    "passed", "versions-conflict", "not-started", "new-data", "restart-errors", "incomplete"
]


class RollbackResult(Struct, frozen=True):
    outcome: RollbackOutcome
    failures: list[Failure]
    """Everything that went wrong before any recheck, whether or not it fails the check."""
    problems: list[DeployProblem]
    tolerated: list[DeployProblem]
    injected: list[str]
    faults: list[FaultResult]
    timeline: list[TimelineEvent]
    unverified: list[str]


class Recheck(NamedTuple):
    """The state of the cluster after every node was restarted on the old version."""

    failures: Sequence[Failure]
    has_problems: bool
    """Whether errors occur that the control didn't have."""
    failed_writes: Sequence[WriteSpan]


def has_mixed_problems(control: Sequence[Period], rollback: Sequence[Period]) -> bool:
    """Return whether errors occurred while nodes of both versions were running.

    The errors of an old node during a restart don't count, because it might be loading new data.
    """
    old_version = next(iter(control[0].versions.values()))
    mixed: list[Period] = []
    for period in rollback:
        new_nodes = {node for node, version in period.versions.items() if version != old_version}
        if new_nodes and old_version in period.versions.values():
            mixed.append(period if period.is_steady else _only_on(period, new_nodes))
    return bool(compare(control, mixed).problems)


def _only_on(period: Period, nodes: set[NodeId]) -> Period:
    result = replace(period, symptoms={})
    for symptom, occurrences in period.symptoms.items():
        for node in nodes.intersection(occurrences.by_node):
            result.add(symptom, node, occurrences.text, count=occurrences.by_node[node])
    return result


def judge_recheck(recheck: Recheck, *, began: TimeUs, has_mixed_errors: bool) -> RollbackOutcome:
    """Return the cause of the problems in a rollback that `began` with all writes readable."""
    if recheck.has_problems or any(failure.code in ENDS_SERIES for failure in recheck.failures):
        return "new-data"
    if any(span.state == "unreadable" for span in recheck.failed_writes):
        return "new-data"
    # No restart brings back the writes that a conflict has destroyed, so they prove nothing.
    lacks_earlier_writes = any(span.first_at < began for span in recheck.failed_writes)
    if lacks_earlier_writes and not has_mixed_errors:
        return "new-data"
    return "versions-conflict"
