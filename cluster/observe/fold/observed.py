"""Folds the facts about an external system's groups, rings, traffic and named processes, and about
the certificates and the failed requests of masterless nodes.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.client.failure_table import FAILURE_TABLE
from cluster.facts.observer import (
    CertificatesObserved,
    ChecksSkipped,
    EvidenceObserved,
    FailuresObserved,
    GroupsObserved,
    NamesObserved,
    RecoveryObserved,
    RingsObserved,
    TrafficObserved,
)
from cluster.observe.state.observed import ring_title, skipped_text, stage_progress_text
from cluster.observe.state.requirements import replicas_in_state
from cluster.observe.view.leader_history import with_observed_leaders
from cluster.observe.view.model import ObservedState
from cluster.observe.view.request_failures import nodes_by_cause, observed_failures
from cluster.observe.view.rooms import RECOVERIES_MAX
from cluster.observe.view.status_line import Phrase
from cluster.runtime.http_api.http_client import api_failure
from cluster.util.grammar import counted, joined
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence, Replica
from cluster.values.observer.observed import NodeRecovery, ObservedGroup, ObservedRing

Observation = (
    GroupsObserved
    | RingsObserved
    | TrafficObserved
    | NamesObserved
    | RecoveryObserved
    | ChecksSkipped
    | EvidenceObserved
    | CertificatesObserved
    | FailuresObserved
)


def apply_observation(state: ObservedState, payload: Observation, at: int = 0) -> ObservedState:
    """Return the state after one fact, whose time is `at`."""
    match payload:
        case GroupsObserved():
            return replace(state, groups=payload.groups)
        case RingsObserved():
            return replace(state, rings=payload.rings, ring_total=payload.total)
        case TrafficObserved():
            return replace(state, links=payload.links)
        case NamesObserved():
            current = {*state.processes}.difference(payload.removed).union(payload.added)
            processes = sorted(current, key=lambda p: (p.registry, p.name, p.node, p.process))
            return replace(state, processes=tuple(processes), process_total=payload.total)
        case RecoveryObserved(recovery=recovery):
            others = [each for each in state.recoveries if each.subject != recovery.subject]
            current = [*others, recovery] if recovery.stages else others
            current.sort(key=lambda each: each.began)
            return replace(state, recoveries=tuple(current[-RECOVERIES_MAX:]))
        case ChecksSkipped():
            return replace(state, skipped_checks=payload.checks)
        case EvidenceObserved():
            leaders = state.leaders
            if payload.evidence is not None:
                leaders = with_observed_leaders(leaders, payload.evidence, at)
            return replace(state, evidence=payload.evidence, leaders=leaders)
        case CertificatesObserved():
            return replace(state, certificates=payload.certificates)
        case FailuresObserved():
            return replace(state, failures=payload.failures)


def describe_observed_change(before: ObservedState, payload: Observation) -> Phrase | None:
    """Return a log line that describes the most important change in an observation.

    Return None if the observation contains only routine changes.
    """
    match payload:
        case GroupsObserved():
            return _describe_group_change(before.groups, payload.groups)
        case RingsObserved():
            return _describe_removed_rings(before, payload) or _describe_ring_change(
                before.rings, payload.rings
            )
        case RecoveryObserved():
            return _describe_recovery_change(before.recoveries, payload.recovery)
        case ChecksSkipped():
            new = [check for check in payload.checks if check not in before.skipped_checks]
            if before.skipped_checks and not payload.checks:
                return Phrase("All health checks run again", "good")
            return Phrase(skipped_text(new[0]), "warn") if new else None
        case EvidenceObserved():
            return _describe_replica_change(before.evidence, payload.evidence)
        case CertificatesObserved() | FailuresObserved():
            return _describe_failure_change(before, apply_observation(before, payload))
        case TrafficObserved() | NamesObserved():
            return None


def _describe_failure_change(before: ObservedState, after: ObservedState) -> Phrase | None:
    """Return a log line with every node whose requests fail for a new reason, or work again.

    `HttpConnectionProbed` has the lines about an HTTP API that fails for all clients.
    """
    old, new = observed_failures(before), observed_failures(after)
    changed = {
        name: failure
        for name, failure in new.items()
        if not api_failure(failure) and (name not in old or old[name].kind != failure.kind)
    }
    sentences: list[str] = []
    causes = nodes_by_cause(changed)
    if len(causes) > 1:  # A narrow screen drops the end of a line, so all names come first.
        labels = [f"{name}: {FAILURE_TABLE[each.kind].label}" for name, each in changed.items()]
        sentences.append(f"Requests to {joined(list(changed))} fail; {'; '.join(labels)}")
    else:
        sentences += [f"On {joined(names, len(names))}, {cause}" for cause, names in causes.items()]
    # A certificate is also missing from a report if its node has stopped.
    missing = {each.node for each in before.certificates} - {
        each.node for each in after.certificates
    }
    ended = [name for name in old if name not in (*new, *missing) and not api_failure(old[name])]
    if ended:
        sentences.append(f"Requests to {joined(ended)} work again")
    if not sentences:
        return None
    return Phrase(". ".join(sentences), "warn" if changed else "good")


def _describe_replica_change(old: Evidence | None, new: Evidence | None) -> Phrase | None:
    """Return a log line about the replicas that have become outdated, or are current again."""
    if new is None:
        return None
    before, after = _stalled_replicas(old or Evidence(())), _stalled_replicas(new)
    changed = [
        each
        for name, each in after.items()
        if name not in before or before[name].state != each.state
    ]
    if worst := [each for each in changed if each.state == "diverged"] or changed:
        names = [each.node for each in worst]
        return Phrase(f"The data on {joined(names)} is {worst[0].label}", "warn")
    current = {each.node for each in replicas_in_state(new, "current")}
    for state in ("behind", "diverged", "unknown"):
        current.difference_update(each.node for each in replicas_in_state(new, state))
    # A promotion makes a replica current without giving it the missing data.
    current.difference_update(_promoted_nodes(old or Evidence(()), new))
    if names := [name for name in before if name in current]:
        return Phrase(f"The data on {joined(names)} is current again", "good")
    return None


def _promoted_nodes(old: Evidence, new: Evidence) -> set[NodeId]:
    """Return the nodes that now lead data whose leader was another node, or that is new."""

    def leaders(evidence: Evidence) -> set[tuple[NodeId, str]]:
        replicas = (each for required in evidence.requirements for each in required.replicas)
        return {(each.node, each.subject) for each in replicas if each.role == "leader"}

    return {node for node, _ in leaders(new) - leaders(old)}


def _stalled_replicas(evidence: Evidence) -> dict[NodeId, Replica]:
    """Return a replica of each node that lacks data for another reason than an ordinary catch-up."""
    replicas = (*replicas_in_state(evidence, "behind"), *replicas_in_state(evidence, "diverged"))
    return {each.node: each for each in replicas if not each.is_catching_up}


def _describe_group_change(
    old: tuple[ObservedGroup, ...], new: tuple[ObservedGroup, ...]
) -> Phrase | None:
    previous = {(group.kind, group.name): group.opinions for group in old}
    for group in new:
        before, opinions = previous.get((group.kind, group.name)), group.opinions
        if before is None:
            continue
        title = f"{group.kind} {group.name}"
        if len(opinions) > 1 and len(before) == 1:
            return Phrase(f"The nodes disagree on the members of {title}", "warn")
        if len(opinions) == 1 and (len(before) > 1 or before[0].members != opinions[0].members):
            return Phrase(f"{title} has {counted(len(opinions[0].members), 'member')}")
    return None


def _describe_removed_rings(before: ObservedState, payload: RingsObserved) -> Phrase | None:
    """Return a log line about rings that have disappeared, such as a deleted database."""
    names = {name for ring in payload.rings for name in ring.names}
    if len(names) < payload.total:  # A missing name might only have been left out of the list.
        return None
    removed = [name for ring in before.rings for name in ring.names if name not in names]
    if not removed:
        return None
    more = f" and {len(removed) - 1:,} more" if len(removed) > 1 else ""
    return Phrase(
        f"No node lists {before.rings[0].layout.terms.ring} {removed[0]}{more} any longer"
    )


def _describe_ring_change(
    old: tuple[ObservedRing, ...], new: tuple[ObservedRing, ...]
) -> Phrase | None:
    previous = {name: ring for ring in old for name in ring.names}
    for ring in new:
        before = previous.get(ring.names[0])
        if before is None:
            continue
        if before.all_nodes_agree and not ring.all_nodes_agree:
            return Phrase(f"The nodes disagree on {ring_title(ring)}", "warn")
        if ring.all_nodes_agree and not before.all_nodes_agree:
            return Phrase(f"The nodes agree on {ring_title(ring)} again", "good")
        if ring.all_nodes_agree and ring.layout != before.layout:
            return Phrase(f"The owners of {ring_title(ring)} changed")
    return None


def _describe_recovery_change(old: tuple[NodeRecovery, ...], new: NodeRecovery) -> Phrase | None:
    same = (each for each in old if (each.subject, each.began) == (new.subject, new.began))
    known = {(stage.label, stage.state) for each in same for stage in each.stages}
    for stage in new.stages:
        if (stage.label, stage.state) in known or stage.state not in ("done", "manual"):
            continue
        text = ", ".join(
            filter(None, (f"{new.subject}: {stage.label}", stage_progress_text(stage)))
        )
        if stage.state == "manual":
            return Phrase(text, "warn")
        return Phrase(f"{text}, finished in {duration(stage.ended_at - stage.started_at)}", "good")
    return None
