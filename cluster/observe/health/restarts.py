"""Decides whether nodes can be stopped: what would fail, and what a rolling restart waits for."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Literal, NamedTuple

from cluster.config import TimeUs
from cluster.observe.health.findings import alarms, assess_health, is_member_state
from cluster.observe.health.order import rule_for
from cluster.observe.health.problems.connectivity.other_clusters import check_seeds
from cluster.observe.health.problems.evidence import (
    format_first_and_n_more,
    single_point_of_failure_finding,
    unknown_replica_checks,
)
from cluster.observe.health.problems.nodes.instability import check_stability
from cluster.observe.health.problems.nodes.slow_nodes import check_slow_nodes
from cluster.observe.health.problems.voters import reason_to_wait_for_voters
from cluster.observe.health.statements import drop_none, sorted_nodes
from cluster.observe.health.verdict import verdict
from cluster.observe.state.assessment import Assessment, assess
from cluster.observe.state.nodes.diagnoses import FAILED_DISK
from cluster.observe.state.nodes.pods import reason_to_wait_for_pods, terminating_nodes
from cluster.observe.state.nodes.service import drain_of
from cluster.observe.state.observed import skipped_text
from cluster.observe.state.requirements import (
    UnmetRequirement,
    fault_tolerance,
    needed_unknown_replicas,
    replicas_in_state,
    unmet_requirements,
)
from cluster.observe.state.system import engine_info, traits_of
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.wording.finding_text import uncapitalize
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.quantities import duration
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.evidence import Caveat, Evidence, Requirement
from cluster.values.observer.observed import SkippedCheck


class NodeStopImpact(NamedTuple):
    """The effect of stopping some nodes."""

    outcome: Literal["safe", "fails", "unknown"]
    failures: list[UnmetRequirement]
    failovers: list[str]
    """The subjects that would be interrupted until another node has taken over."""
    unverified: list[SkippedCheck]
    """The reasons why the outcome is unknown."""


def predict_stop_impact(view: ClusterView, now: int, stopped: Collection[NodeId]) -> NodeStopImpact:
    """Return what would fail if the `stopped` nodes stopped now."""
    stopped = {*stopped, *terminating_nodes(view)}
    assessment = assess_health(view, now)
    evidence, unknown = assessment.evidence, list(assessment.unverified)
    failures = unmet_requirements(evidence, stopped)
    broken = [each.requirement for each in failures]
    failovers = [
        r.subject for r in evidence.requirements if r.leader in stopped and r not in broken
    ]
    if any(requirement.kind == "quorum" for requirement in broken):
        failovers = []  # No node can take over without a quorum.
    if unknown:
        return NodeStopImpact("unknown", failures, failovers, unknown)
    if any(requirement.kind != "operation" for requirement in broken):
        return NodeStopImpact("fails", failures, failovers, [])
    doubts = list(unknown_replica_checks(needed_unknown_replicas(evidence, stopped)))
    if failures:
        # A list of interrupted operations alone would imply that requests keep working.
        return NodeStopImpact("unknown" if doubts else "fails", failures, failovers, doubts)
    if evidence.members and set(evidence.members) <= set(stopped):
        everything = UnmetRequirement(Requirement("data", "all requests", ()))
        return NodeStopImpact("fails", [everything], [], [])
    blockers = {name for requirement in evidence.requirements for name in requirement.blockers}
    for alarm in assessment.alarms:
        is_local = alarm.code == "writes-refused" and blockers.issuperset(alarm.nodes)
        is_local |= alarm.code == "links-missing" and stopped.issuperset(alarm.nodes)
        ends_with_stop = is_local and bool(alarm.nodes)
        if rule_for(alarm.code).blocks_prediction and not ends_with_stop:
            reason = uncapitalize(alarm.impact, view.nodes)
            unknown.append(SkippedCheck("the remaining nodes", reason))
    unknown += doubts
    unknown += _doubts_about_successor(assess(view, now), stopped)
    unknown += _doubts_about_unread_nodes(assess(view, now), evidence, stopped)
    effect = assessment.effect
    unserved = {name for name, outcome in effect.outcomes.items() if outcome != "served"} - stopped
    if unserved and not unknown:
        unknown.append(SkippedCheck("the remaining nodes", uncapitalize(effect.text, view.nodes)))
    if not evidence.members:
        unknown.append(SkippedCheck("the remaining nodes", "the members are unknown"))
    return NodeStopImpact("unknown" if unknown else "safe", [], failovers, unknown)


def _doubts_about_successor(assessment: Assessment, stopped: set[NodeId]) -> list[SkippedCheck]:
    """Check the nodes that can replace a `failover` master. The choice ignores their disks."""
    failed = [name for name in assessment.nodes_with(*FAILED_DISK) if name not in stopped]
    if (
        assessment.architecture != "failover"
        or stopped.isdisjoint(assessment.masters)
        or not failed
    ):
        return []
    reason = f"{joined(failed)} cannot store writes, but might take over"
    return [SkippedCheck("the next master", reason)]


def _doubts_about_unread_nodes(
    assessment: Assessment, evidence: Evidence, stopped: set[NodeId]
) -> list[SkippedCheck]:
    """Check whether requests would depend on running nodes that sent no report. Such a node might
    reject clients, or have a failed disk.
    """
    unread = [name for name in assessment.nodes_with("unread") if name not in stopped]
    if not unread or not unmet_requirements(evidence, stopped.union(unread)):
        return []
    reason = f"requests would depend on {joined(unread)}, which can't be read"
    return [SkippedCheck("the remaining nodes", reason)]


def stop_caveats(evidence: Evidence, stopped: Collection[NodeId]) -> list[Caveat]:
    """Return the risks, warnings and assumptions that concern the stop of some nodes."""
    return [c for c in evidence.caveats if not c.nodes or not set(c.nodes).isdisjoint(stopped)]


def failure_notes(requirement: Requirement) -> list[str]:
    """Return the sentences that explain a failure, starting with the replicas that don't count."""
    outdated = {*requirement.nodes}.difference(requirement.usable_nodes)
    replicas = [each for each in requirement.replicas if each.node in outdated]
    return [*(f"{r.node} doesn't count, because {r.reason}" for r in replicas), *requirement.notes]


def serves_despite_failures(view: ClusterView, now: int) -> bool:
    """Return whether absent nodes are the only problem of a cluster, and the reporting nodes are
    enough for all reads and writes. An adapter's alarms make that claim themselves.
    """
    assessment = assess(view, now)
    if not assessment.is_external and assessment.architecture != "masterless":
        return False
    if any(finding.alarm for finding in view.adapter_findings):
        return False
    report = assess_health(view, now)
    if not report.evidence.service or report.effect.is_impaired:
        return False
    problems = report.alarms
    if not problems or not all(map(is_member_state, problems)):
        return False
    if assessment.is_external and not all(each.clients_served for each in problems):
        return False
    absent = view.nodes.keys() - assessment.membership.observers
    are_absent = all(absent.issuperset(problem.nodes) for problem in problems)
    return are_absent and predict_stop_impact(view, now, absent).outcome == "safe"


def restart_warnings(view: ClusterView, now: int) -> list[str]:
    """Return the reasons why stopping a node might be unsafe, although waiting wouldn't help."""
    assessment = assess_health(view, now)
    fragile = drop_none(single_point_of_failure_finding(assessment.evidence))
    fragile += check_slow_nodes(assess(view, now))
    fragile += check_stability(assess(view, now))
    fragile += check_seeds(assess(view, now))
    return [f"{finding.impact}." for finding in fragile]


def reason_to_delay_restart(view: ClusterView, now: int) -> str:
    """Return the reason why a rolling restart must wait, or an empty string if there is nothing
    to wait for.

    Every member must own its partitions and have all their data. `status` considers a node healthy
    while it receives partitions, because no action is needed. However, the node can't serve reads
    for those partitions yet, so stopping another node would make them fail.

    An alarm or a skipped check that waiting can't end is no such reason, but it still decides the
    exit status.
    """
    assessment, evidence = assess(view, now), assess_health(view, now).evidence
    if not assessment.is_external and (reason := _reason_to_wait_for_join(assessment.live_nodes)):
        return reason
    if not all(rule_for(alarm.code, alarm.subcode).outlasts_wait for alarm in alarms(view, now)):
        return verdict(view, now).full_text
    if reason := reason_to_wait_for_pods(view):
        return reason
    if operations := fault_tolerance(evidence).operations:
        return f"In progress: {format_first_and_n_more(operations)}."
    if traits_of(view.nodes).fixed_owners and (reason := _pending_transfer_text(view)):
        return reason
    if behind := replicas_in_state(evidence, "behind"):
        return f"{with_verb([each.node for each in behind], 'is', 'are')} still behind."
    unknown = replicas_in_state(evidence, "unknown")
    if suspects := [each.node for each in unknown if each.is_suspect]:
        return f"{joined(suspects)} might be behind."
    if moving := sum(n.room_code.moving_count for n in assessment.live_nodes if n.room_code):
        return f"{counted(moving, 'room is', 'rooms are')} still moving."
    membership = assessment.membership
    if assessment.is_external or assessment.architecture != "masterless":
        return reason_to_wait_for_voters(view, membership)
    members = [
        n for n in view.nodes.values() if membership.majority_state(n.name) is not MemberState.LEFT
    ]
    ring_members = () if assessment.ring is None else assessment.ring.members
    if outside := [n.name for n in members if drain_of(n) is None and n.name not in ring_members]:
        return f"{with_verb(outside, 'has', 'have')} not joined the ring yet."
    # The backlog of a slow node lasts for as long as clients write.
    slow = {name for each in check_slow_nodes(assessment) for name in each.nodes}
    if backlogged := sorted_nodes(assessment.missing_writes - slow):
        return f"Hints for {joined(backlogged)} are still pending."
    return ""


def reason_to_wait_for_evidence(view: ClusterView, now: int) -> str:
    """Describe a skipped check that a later poll might perform, or return an empty string."""
    for check in assess_health(view, now).unverified:
        if not check.is_lasting:
            return f"{skipped_text(check)}."
    return ""


def _reason_to_wait_for_join(live: Sequence[NodeView]) -> str:
    """Describe a running node that no other member has admitted, or return an empty string."""
    for node in live:
        if node.awaits_seeds:
            return f"{node.name} is waiting to join, because no other node of its --join list has responded."
        beliefs = [peer.beliefs.get(node.name) for peer in live if peer.name in node.beliefs]
        if beliefs and all(belief is None or belief.epoch < node.epoch for belief in beliefs):
            return f"{node.name} is waiting to join, because no member has admitted it yet."
    return ""


def reason_to_wait_for_hints(view: ClusterView, now: int, failed_at: TimeUs) -> str:
    """Return the reason to wait for hints that an external system doesn't list yet, or an empty
    string. `failed_at` is the last time at which the cluster had a problem, or 0.
    """
    engine = engine_info(view)
    returned_at = max([failed_at, *(node.started_at for node in view.nodes.values())])
    if engine is None or not engine.hint_delay_us or now - returned_at >= engine.hint_delay_us:
        return ""
    delay = duration(engine.hint_delay_us)
    return f"A node has just returned, and its hints can take {delay} to appear."


def _pending_transfer_text(view: ClusterView) -> str:
    """Describe the data that an external ring is still transferring, or return an empty string."""
    for recovery in view.observed.recoveries:
        for stage in recovery.stages:
            if stage.state == "running":
                return f"{recovery.subject} is still recovering ({stage.label})."
    if behind := sorted({link.target for link in view.observed.links if link.hints}):
        return f"Hints for {joined(behind)} are still pending."
    return ""
