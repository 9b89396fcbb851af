"""Dates the end of a stage by the nodes' own times, so that every observer finds the same end.

A dashboard receives each node's reports with a different delay, whereas `incidents` reads them in
order. The report that arrives last is therefore not always the one that ended the stage. Anti-entropy
counts only the comparisons after the end of Hinted handoff, so a few milliseconds can cost a whole round.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

from cluster.analysis.incidents.model import StageName
from cluster.analysis.incidents.observed.cluster import RECENT_US, ObservedCluster
from cluster.analysis.incidents.progress import Progress
from cluster.analysis.incidents.update import IncidentUpdate, Wait
from cluster.analysis.incidents.wait_text import format_names
from cluster.config import TimeUs
from cluster.values.members import NodeId

ProgressByNode = Mapping[NodeId, Progress]
WaitFinder = Callable[[ProgressByNode], Wait | None]
"""Returns what a stage waits for when the live nodes are in the given states, or None for nothing."""


def wait_for_reports(nodes: Collection[NodeId]) -> Wait:
    return Wait(f"the next report from {format_names(nodes)}", "reports", nodes)


def current_progress(cluster: ObservedCluster) -> dict[NodeId, Progress]:
    return {name: node.progress() for name, node in cluster.nodes.items() if cluster.is_live(name)}


def pending_partitions(nodes: ProgressByNode) -> dict[NodeId, int]:
    return {n: node.pending_partitions for n, node in nodes.items() if node.pending_partitions}


def hints_for(subject: NodeId, nodes: ProgressByNode) -> dict[NodeId, int]:
    return {n: node.hints[subject] for n, node in nodes.items() if node.hints.get(subject)}


def end_stage_or_wait(update: IncidentUpdate, name: StageName, find_wait: WaitFinder) -> None:
    """Record what an open stage waits for, or end it at the time when it first waited for nothing."""
    cluster = update.cluster
    if (wait := find_wait(current_progress(cluster))) is not None:
        update.wait_for(name, wait)
        return
    end = _first_step_without_wait(cluster, update[name].began, find_wait)
    if end is None:
        update.end_stage(name, update.fact.at, update.fact.node)
    elif overdue := _nodes_with_overdue_report(cluster, end.at):
        update.wait_for(name, wait_for_reports(overdue))
    else:
        update.end_stage(name, end.at, end.witness)


def reopen_catch_up_if_premature(update: IncidentUpdate, find_wait: WaitFinder) -> None:
    """Reopen the "returned" stage if a late report shows that work was left at its end."""
    stage, fact = update["returned"], update.fact
    if fact.at > stage.ended or not update.cluster.node(fact.node).steps:
        return
    if find_wait(current_progress(update.cluster)) is not None:
        update.reopen_stage("returned")
        update.reset_stage("trees clean")


class _End(NamedTuple):
    at: TimeUs
    witness: NodeId


def _first_step_without_wait(
    cluster: ObservedCluster, began: TimeUs, find_wait: WaitFinder
) -> _End | None:
    """Replay the live nodes' recent progress. Return None if it doesn't show the end, which is
    always the case for an external system.
    """
    # The stage might have waited for a node that has stopped since.
    stopped = (node for name, node in cluster.nodes.items() if not cluster.is_live(name))
    earliest = max([began, *(node.at + RECENT_US for node in stopped)])
    nodes = {name: Progress() for name in cluster.nodes if cluster.is_live(name)}
    changes: dict[TimeUs, dict[NodeId, Progress]] = {}
    for name in nodes:
        for step in cluster.node(name).steps:
            changes.setdefault(step.at, {})[name] = step
    for at in sorted(changes):
        nodes.update(changes[at])
        if at >= earliest and find_wait(nodes) is None:
            return _End(at, max(changes[at]))
    return None


def _nodes_with_overdue_report(cluster: ObservedCluster, before: TimeUs) -> list[NodeId]:
    """Return the live nodes whose status report from before a time is still on its way."""
    overdue: list[NodeId] = []
    for name in sorted(cluster.live_nodes):
        node = cluster.node(name)
        if max(node.at, node.reported_at + node.report_period_us) < before:
            overdue.append(name)
    return overdue
