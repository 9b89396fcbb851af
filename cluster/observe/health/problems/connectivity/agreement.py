"""Checks whether the nodes agree on the membership and on the ring."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

from cluster.observe.health.absences import (
    absences_text,
    known_absence,
    still_degraded_text,
    unreported_members,
)
from cluster.observe.health.incidents import suspicions_text
from cluster.observe.health.problems.connectivity.splits import lone_node_advice
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.statements import info_finding, sorted_nodes
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.holds import held_timers
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.agreement import MemberViews
from cluster.observe.state.nodes.diagnoses import delayed_nodes, passing_suspects, slow_nodes
from cluster.observe.state.nodes.forgotten import find_forget_conflict
from cluster.observe.state.nodes.stability import MARGIN_US, recent_periods
from cluster.observe.state.system import LINKS_MISSING, engine_info, is_inspected
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.wording.comparison_wait import comparison_time_suffix
from cluster.observe.wording.event_log import member_status_text
from cluster.observe.wording.external_systems import recently_started_nodes_text
from cluster.util.grammar import joined, with_verb
from cluster.util.quantities import duration
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding

FRESH_US: Final = 20_000_000
"""Microseconds for which the verdict mentions a node that joined or left."""
JOINING_US: Final = 3_000_000
"""Maximum difference in start time, in microseconds, between nodes that count as founding members.
"""
COMPARING_US: Final = 300_000_000
"""Microseconds after a member's return in which a pending comparison belongs to its recovery."""


def check_membership(assessment: Assessment) -> Iterator[Finding]:
    """Report whether the nodes have the same member list."""
    membership = assessment.membership
    if membership.all_agree:
        if assessment.is_calm:
            yield _agreement_finding(assessment)
        return
    names = _disagreeing_nodes(assessment)
    if not names:
        return
    is_minority = 2 * len(names) < len(membership.observers)
    predicate = "with the majority about membership" if is_minority else "about membership"
    short = f"{with_verb(names, 'disagrees', 'disagree')} {predicate}"
    yield Finding(
        "views-differ",
        f"{with_verb(names, 'disagrees', 'disagree', len(names))} {predicate}",
        nodes=names,
        subcode="members-differ",
        summary=short,
        short=short,
    )
    if assessment.is_calm and not find_forget_conflict(assessment.view, assessment.now):
        yield from _spreading_update_findings(assessment)


def _disagreeing_nodes(assessment: Assessment) -> tuple[NodeId, ...]:
    """Return the nodes whose member lists differ, although no split, missing link or slow node
    explains that.
    """
    view, membership = assessment.view, assessment.membership
    if membership.sides or any(finding.code == LINKS_MISSING for finding in view.adapter_findings):
        return ()
    passing = passing_suspects(view, assessment.now)
    return tuple(
        name for name, disputed in membership.differing.items() if not passing.issuperset(disputed)
    )


def _spreading_update_findings(assessment: Assessment) -> Iterator[Finding]:
    membership = assessment.membership
    share = f"{membership.agreeing_node_count} of {len(membership.observers)}"
    yield info_finding("views-agreeing", f"{share} membership views agree")
    disputed = (each for each in membership.subjects.values() if each.since)
    subject = max(disputed, key=lambda each: (len(each.late), each.since), default=None)
    if subject is None or subject.newest is None:
        return
    age = duration(assessment.now - subject.since)
    change = member_status_text(subject.name, subject.newest.state)
    late = f"{with_verb(subject.late, 'has', 'have')} not learned that {change}"
    yield info_finding(
        "news-spreading", f"{late} ({age})", late, nodes=[*subject.late, subject.name]
    )


def _agreement_finding(assessment: Assessment) -> Finding:
    """State that the nodes agree, together with the latest change of the membership."""
    view, observers = assessment.view, assessment.membership.observers
    if len(view.nodes) == 1:
        return _peerless_node_finding(view, observers[0])
    left = unreported_members(assessment, MemberState.LEFT)
    if left := [name for name in left if _changed_recently(assessment, name)]:
        text = f"{with_verb(left, 'has', 'have')} left"
        return info_finding("nodes-agree", text, subcode="node-left", nodes=left)
    if removed := unreported_members(assessment, MemberState.REMOVED):
        text = f"{with_verb(removed, 'was', 'were')} removed from the ring"
        if any(known_absence(view, name) for name in removed):
            text = absences_text(view, assessment.now, dict.fromkeys(removed, "down"))
        detail = f"and {_agreement_text(assessment)}"
        short = still_degraded_text(view, assessment.now, removed)
        return info_finding(
            "nodes-agree", text, short, detail=detail, subcode="node-removed", nodes=removed
        )
    if started := _recently_started_nodes(assessment):
        text = f"{with_verb(started, 'has', 'have')} just started"
        if assessment.is_external:
            text = recently_started_nodes_text(view, started, assessment.now)
        return info_finding("nodes-agree", text, subcode="node-started", nodes=started)
    return info_finding("nodes-agree", _agreement_text(assessment))


def _peerless_node_finding(view: ClusterView, name: NodeId) -> Finding:
    """Return a message about a node that knows no peers.

    A node of an external system is described as disconnected unless it is a master.
    """
    if engine_info(view) is None or view.nodes[name].rule.leads:
        return info_finding("lone-node", f"{name} is the only node", nodes=[name])
    text = f"{name} is not connected to any node"
    if any(finding.code == "was-connected" for finding in view.adapter_findings):
        return info_finding("lone-node", text, subcode="was-connected", nodes=[name])
    long = f"{text}; its earlier peers, if any, are unknown"
    return info_finding("lone-node", long, text, subcode="unconnected", nodes=[name])


def _agreement_text(assessment: Assessment) -> str:
    sample, count = assessment.view.sample, len(assessment.membership.observers)
    if sample is not None and sample.agreeing:
        return f"{sample.agreeing:,} of {sample.nodes:,} nodes agree on membership"
    if sample is not None:
        return f"{sample.nodes:,} nodes are running"
    if count == 1:
        return "1 node is up"
    return f"{count} nodes agree on membership"


def _changed_recently(assessment: Assessment, name: NodeId) -> bool:
    """Return whether any node's opinion of the named node changed within the last `FRESH_US`."""
    for node in assessment.view.nodes.values():
        if name in node.beliefs and assessment.now - node.beliefs[name].since < FRESH_US:
            return True
    return False


def _recently_started_nodes(assessment: Assessment) -> list[NodeId]:
    """Return the nodes that recently joined a running cluster, or that restarted before their
    absence was detected.
    """
    view = assessment.view
    excluded: set[NodeId] = set()
    for incident in incident_accounts(view, assessment.now):
        excluded.update(incident.subjects)
    for check in view.observed.skipped_checks:
        excluded.update(check.nodes)  # Such a node might not have reported its start time.
    live = assessment.live_nodes
    after = max(assessment.now - FRESH_US, first_start(live, default=0) + JOINING_US)
    return [node.name for node in live if node.started_at > after and node.name not in excluded]


def check_comparisons(assessment: Assessment) -> Iterator[Finding]:
    """Report the last stage of a recovery from the nodes' state, because `status` reads no history.
    A node discards its comparison with a member when that member returns.
    """
    if not assessment.is_calm or not is_inspected(assessment.view):
        return
    live = {node.name: node for node in assessment.live_nodes}
    unchecked: dict[NodeId, int] = {}
    for node in live.values():
        since = max(node.started_at + JOINING_US, assessment.now - COMPARING_US)
        for each in node.trees:
            peer, belief = live.get(each.peer), node.beliefs.get(each.peer)
            if peer is None or belief is None or each.is_in_sync or belief.since < since:
                continue
            if _has_only_refuted(assessment, peer, belief.since):
                continue
            if peer.incarnation or peer.returned_empty or 0 < peer.disk < peer.epoch:
                unchecked[peer.name] = belief.since  # Otherwise, the peer has only joined.
    if names := sorted_nodes(unchecked):
        text = f"Anti-entropy is still checking the replicas of {joined(names)}"
        text += comparison_time_suffix(assessment.view, assessment.now - min(unchecked.values()))
        if "anti-entropy" in held_timers(assessment.view):
            text = f"The replicas of {joined(names)} haven't been checked yet"
        yield info_finding("replicas-unchecked", text, nodes=names)


def _has_only_refuted(assessment: Assessment, peer: NodeView, at: int) -> bool:
    """Return whether a member's apparent return at a time is its refutation of a suspicion that a slow
    or unstable node caused. A delayed node itself returns only when its delay ends.
    """
    view, since = assessment.view, at - MARGIN_US
    if peer.started_at > since:
        return False
    if peer.name in delayed_nodes(view):
        return True
    culprits = slow_nodes(view, assessment.now)
    for period in recent_periods(view, assessment.now):
        if period.kind == "node" and period.was_active_at(at):
            culprits.update(period.nodes)
    if not culprits or peer.name in culprits:
        return False
    witnesses = (
        node for name, node in view.incident_log.cluster.nodes.items() if name not in culprits
    )
    lost = (probe for witness in witnesses for probe in witness.links.lost)
    return not any(probe.target == peer.name and probe.heard_at > since for probe in lost)


def first_start(nodes: Iterable[NodeView], default: int) -> int:
    """Return the earliest start time that one of the nodes reports."""
    return min((node.started_at for node in nodes if node.started_at), default=default)


def check_rings(assessment: Assessment) -> Iterator[Finding]:
    """Report rings that differ, unless differing member lists explain them."""
    view, membership, ring = assessment.view, assessment.membership, assessment.ring
    count = len(ring_digests(view, membership))
    if ring is None or count < 2 or _disagreeing_nodes(assessment):
        return
    outdated = nodes_with_minority_ring(view, membership)
    if not outdated:
        yield Finding("views-differ", f"{count} different rings are in use", subcode="rings-differ")
    elif membership.all_agree and not view.adapter_findings:
        text = f"{with_verb(outdated, 'has', 'have')} a different {ring.range_noun} table"
        yield info_finding("tables-differ", text, nodes=outdated)


def ring_digests(view: ClusterView, membership: MemberViews) -> set[str]:
    """Return the digests of the rings that the live nodes use."""
    tables = (view.nodes[name].ring for name in membership.observers)
    return {ring.digest for ring in tables if ring is not None}


def nodes_with_minority_ring(view: ClusterView, membership: MemberViews) -> list[NodeId]:
    """Return the nodes whose table of partition masters differs from that of the majority.

    A difference alone raises no alarm, because nodes update their tables one at a time whenever a
    slot moves. The adapter reports any effect on clients.
    """
    majority_ring = most_common_ring(view.nodes, view.at)
    if majority_ring is None or not majority_ring.led:
        return []
    node_rings = ((name, view.nodes[name].ring) for name in membership.observers)
    return [name for name, ring in node_rings if ring and ring.digest != majority_ring.digest]


def check_suspicions(assessment: Assessment) -> Iterator[Finding]:
    """Report the running nodes that their peers suspect, unless a split or a slow node explains that."""
    view, passing = assessment.view, passing_suspects(assessment.view, assessment.now)
    suspicions = assessment.membership.suspicions
    accused = {name: by for name, by in suspicions.items() if by and name not in passing}
    if accused and not assessment.is_split and view.sample is None:
        yield info_finding("accusations", suspicions_text(view, accused), nodes=accused)


_membership = family(check_membership, "info")
_agreement = partial(_membership, kinds=Symptom.UNREADY | Symptom.PASSING_NEWS, screen="members")
_change = partial(_agreement, dashboard="news")
_spreading = partial(_membership, screen="members", kinds=Symptom.DISAGREEMENT)

RULES: Final = (
    _change(
        "nodes-agree/node-removed",
        "A dead node has been removed from the ring.",
        replaces=("member-away/removed",),
        state="DEGRADED",
        per_node=True,
        part="cause",
    ),
    Rule(
        "views-differ/members-differ",
        check_membership,
        "warning",
        "The member lists of some nodes differ from those of the majority.",
        kinds=Symptom.DISAGREEMENT,
    ),
    Rule(
        "views-differ/rings-differ",
        check_rings,
        "warning",
        "The nodes use different rings.",
        kinds=Symptom.DISAGREEMENT,
    ),
    _spreading(
        "views-agreeing",
        "The finding reports how many nodes have the same view of the membership.",
        replaces=("views-differ/members-differ",),
        tone="warn",
    ),
    _spreading(
        "news-spreading",
        "Some nodes have not yet learned about a membership change.",
        is_fleeting=True,
    ),
    Rule(
        "replicas-unchecked",
        check_comparisons,
        "info",
        "A node has returned, and anti-entropy hasn't confirmed its replicas yet.",
        explains=Symptom.RECOVERED,
        state="RECOVERING",
        tone="good",
    ),
    _change("nodes-agree/node-left", "A node has left the cluster recently."),
    _change("nodes-agree/node-started", "A node has joined or restarted recently."),
    _agreement("nodes-agree", "All live nodes agree on the membership.", shown="if-alone"),
    _membership(
        "lone-node",
        "A node doesn't know any other node.",
        subcodes={
            "unconnected": "It is unknown whether the node ever had peers.",
            "was-connected": "The node had a peer recently.",
        },
        kinds=Symptom.UNREADY,
        advice=(lone_node_advice,),
    ),
    Rule(
        "tables-differ",
        check_rings,
        "info",
        "Some nodes have a different table of hash slots than the other nodes.",
        shown="always",
        screen="ring",
    ),
    Rule(
        "accusations",
        check_suspicions,
        "info",
        "The finding lists which nodes suspect other nodes or consider them dead.",
        is_fleeting=True,
        shown="always",
        per_node=True,
        screen="members",
        kinds=Symptom.ABSENCE,
    ),
)
