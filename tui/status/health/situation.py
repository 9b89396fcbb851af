"""Describes the main situation of a cluster as statements, in the order in which the verdict reads.

The effect on clients comes first. Only reported facts are stated: "no write lost" requires an audit,
and "killed" requires a report from the fault injector. Without that report, a node is only silent.
Each short form is a complete sentence, because the dashboard shows it.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident
from cluster.values.findings import Finding
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import RingTable
from tui.status.health.checks import nodes_with_failing_api, nodes_with_minority_ring, ring_digests
from tui.status.health.incidents import (
    down_since_first_poll,
    has_failed_again,
    incident_findings,
    netsplit_findings,
    one_way_link_cuts_finding,
    partition_transfers_finding,
    refuses_connections,
    request_rate_finding,
    split_sides_text,
)
from tui.status.health.masters import (
    agreed_master_finding,
    master_health_findings,
    replica_layout_finding,
)
from tui.status.health.secrets import lone_node_secret_mismatch
from tui.status.health.silent_nodes import peerless_node_finding, silent_nodes_finding
from tui.status.health.statements import (
    drop_none,
    info_finding,
    pending_hints_finding,
    reword_alarm,
)
from tui.status.state.agreement import (
    MemberViews,
    NodeGroups,
    is_live,
    is_node_monitored,
    split_sides,
)
from tui.status.state.coverage import (
    ReplicaShortfall,
    is_serving,
    masters_without_replica,
    most_common_ring,
    worst_replica_shortfall,
)
from tui.status.state.masters import architecture_of
from tui.status.state.observed import is_adapter_detached
from tui.status.state.placement import ring_health
from tui.status.state.system import dead_node_label, engine_info, nodes_not_replicating
from tui.status.text.event_log import fault_text, member_status_text
from tui.status.text.external_systems import recently_started_nodes_text
from tui.status.text.incident_summary import incident_state_label
from tui.view.format import (
    Tone,
    capitalized,
    counted,
    duration,
    format_ring_share,
    join_spaced,
    joined,
    with_verb,
)
from tui.view.model import LAB, ClusterView, NodeView

FRESH_US: Final = 20_000_000
"""Microseconds for which the verdict mentions a node that joined or left."""
RECOVERED_US: Final = 10_000_000
"""Microseconds for which the verdict mentions a finished incident, unless something newer happens.
"""
COMING_US: Final = 5_000_000
"""Microseconds within which a node that started with the rest of the cluster is expected to join.
"""
JOINING_US: Final = 3_000_000
"""Maximum difference in start time, in microseconds, between nodes that count as founding members.
"""
LINKS_MISSING: Final = "links-missing"
_NUMBER_WORDS: Final = {2: "two", 3: "three", 4: "four", 5: "five"}


class HealthContext(NamedTuple):
    """The inputs for building the cluster's health summary: the cluster view, and values that are
    precomputed from it.
    """

    view: ClusterView
    now: int
    membership: MemberViews
    counts: tuple[int, ...]
    """The number of partitions for each number of serving owners."""
    gone: tuple[NodeId, ...]
    """Nodes that their peers have marked as dead or removed, or whose process has exited."""
    alarms: list[Finding]

    def find_alarm(self, subcode: str) -> Finding | None:
        """Return the alarm with this subcode, if one of the common health checks raised it."""
        own = (finding for finding in self.alarms if finding not in self.view.adapter_findings)
        return next((finding for finding in own if finding.subcode == subcode), None)


def main_health_findings(context: HealthContext) -> tuple[Tone, list[Finding]]:
    """Return the severity of the cluster's situation and the main messages that describe it."""
    view, now = context.view, context.now
    if is_adapter_detached(view):  # The adapter's finding explains why.
        return "warn", []
    if no_reports := context.find_alarm("no-reports"):
        return _no_node_reporting_findings(context, no_reports)
    if unconnected := context.find_alarm("no-peers"):
        return "warn", [unconnected]
    if secret := context.find_alarm("secrets-differ") or lone_node_secret_mismatch(view, now):
        return "bad" if len(view.nodes) > 1 else "warn", [secret]
    unlinked = {name for t in view.adapter_findings if t.code == LINKS_MISSING for name in t.nodes}
    if not unlinked and (forming := cluster_startup_finding(context)):
        late = absent_nodes_finding(context)
        return (
            ("warn", drop_none(late, live_replicas_finding(context)))
            if late
            else ("plain", [forming])
        )
    master_result = master_health_findings(view, now, context.membership)
    if master_result is not None:
        tone, clauses = master_result
        return tone, drop_none(
            *clauses, live_replicas_finding(context), request_rate_finding(view, now)
        )
    split = split_sides(view, now) or _asymmetric_split_groups(context.membership)
    if split:
        return "bad", netsplit_findings(view, now, split)
    open_incidents = [i for i in view.incidents if not i.ended]
    # The adapter reports members that never responded. No node has declared them dead.
    away = (name for t in view.adapter_findings if t.code == "member-away" for name in t.nodes)
    absent = {name for name in away if name in view.nodes and not view.nodes[name].reported_at}
    if (unlinked or absent) and all(
        i.subject in absent or (i.subject in unlinked and is_live(view.nodes[i.subject], now))
        for i in open_incidents
    ):
        text = f"{counted(len(context.membership.observers), 'node is', 'nodes are')} reachable"
        return "warn", [info_finding("nodes-answering", text)]
    # A node's own failure comes before a split that isn't detected yet, or that is healed.
    open_incidents = [i for i in open_incidents if not i.sides] or open_incidents
    if len(open_incidents) > 1:
        return _multi_incident_findings(context, open_incidents)
    if open_incidents:
        tone, clauses = incident_findings(
            view, now, context.membership, open_incidents[0], context.gone
        )
        if _has_keys_at_risk(context):
            tone = "bad"
        clauses = drop_none(one_way_link_cuts_finding(view), *clauses)
        return tone, _add_replica_finding(context, clauses)
    return _steady_state_findings(context)


def _asymmetric_split_groups(membership: MemberViews) -> NodeGroups:
    """Return the groups of nodes in an asymmetric network split, or an empty tuple if there is
    none.

    In such a split, a running node is marked as dead by its peers, but still considers them alive.
    """
    alone = [side[0] for side in membership.network_groups if len(side) == 1]
    suspected = (name for name in alone if name in membership.suspicions)
    dead = any(membership.majority_state(name) is MemberState.DEAD for name in suspected)
    return membership.network_groups if dead else ()


# --- no open incident ----------------------------------------------------------------------------


def _no_node_reporting_findings(
    context: HealthContext, alarm: Finding
) -> tuple[Tone, list[Finding]]:
    """Describe a cluster in which no node reports, because it is either starting or down."""
    nodes = context.view.nodes.values()
    if not nodes:
        text = "No node has reported yet"
        return "plain", [reword_alarm(alarm, text, text)]
    newest = max((n.reported_at for n in nodes), default=0)
    starting = sum(1 for n in nodes if n.process == "starting" or n.process == "running")
    if not newest:
        count = f"{len(nodes)} nodes are" if len(nodes) != 1 else "1 node is"
        state = "starting" if starting else "known, but no report has arrived"
        return "plain", [reword_alarm(alarm, f"{count} {state}", f"{count} {state}")]
    age = duration(context.now - newest)
    text = f"No node is reporting; the last report is {age} old"
    return "bad", [reword_alarm(alarm, text, f"No node has reported for {age}")]


def cluster_startup_finding(context: HealthContext) -> Finding | None:
    """Return the progress of a cluster that is forming, or None if it has formed.

    In an external system only reachable nodes count, because an unreachable one might not be new.
    """
    view, now, membership = context.view, context.now, context.membership
    known = view.nodes.values()
    left = {s for n in known for s, b in n.beliefs.items() if b.state is MemberState.LEFT}
    nodes = [
        n for n in known
        if not n.departed and n.process != "gone" and n.name not in left
        and is_node_monitored(view, n.name)
        and (is_live(n, now) or engine_info(view) is None)
    ]  # fmt: skip
    if any(m.kind in ("suspect", "dead", "fault") for m in view.marks):
        return None
    first = min((n.started_at for n in nodes if n.started_at), default=now)
    if nodes_with_failing_api(view, membership):
        return None
    met = [
        n for n in nodes
        if is_live(n, now) and (len(nodes) == 1 or any(
            b.state is MemberState.ALIVE for b in n.beliefs.values()))
    ]  # fmt: skip
    rings_agree = len(ring_digests(view, membership)) <= 1 or nodes_with_minority_ring(
        view, membership
    )
    # The founders have no data to copy, but they serve a partition only after its transfer.
    is_setting_up = (
        engine_info(view) is None
        and any(n.filling for n in nodes)
        and all(first <= n.started_at <= first + JOINING_US for n in nodes)
        and all(n.previous_ring is None for n in nodes)
        and not any(n.waiting_on or n.refused_at for n in nodes)
        and not any(t.keys or t.state == "cancelled" for n in nodes for t in n.transfers.values())
    )
    complete = len(met) == len(nodes) and membership.all_agree and rings_agree
    complete = complete and not is_setting_up
    if complete or now - first > FRESH_US:
        return None
    return _join_progress_finding(context, nodes, met)


def _join_progress_finding(
    context: HealthContext, nodes: list[NodeView], connected: list[NodeView]
) -> Finding | None:
    """Describe the progress of a cluster's startup. `connected` lists the nodes that have discovered a
    peer.
    """
    if not connected:
        text = f"{len(nodes)} nodes are up and discovering each other"
        text = text if len(nodes) > 1 else "1 node is up"
        return info_finding("nodes-starting", text, subcode="searching")
    joined_text = f"{len(nodes)} nodes have joined"
    if len(connected) < len(nodes):
        missing = [n.name for n in nodes if n not in connected]
        short = f"{len(connected)} of {joined_text}"
        text = f"{short}; the cluster is waiting for {joined(missing)}"
        return info_finding("nodes-starting", text, short, subcode="joining", nodes=missing)
    if any(peer.name != n.name and peer.name not in n.beliefs for n in connected for peer in nodes):
        text = f"{joined_text}; every member is known to {context.membership.agreeing_node_count} of them"
        return info_finding("nodes-starting", text, joined_text, subcode="meeting")
    if not context.membership.all_agree:
        return None
    if len(nodes) == 1:
        text = short = "1 node is creating its ring"
    elif len(ring_digests(context.view, context.membership)) == 1:
        text = short = f"{joined_text} and are setting up their replicas"
    else:
        text = f"{joined_text} and are converging on one ring"
        short = f"{len(nodes)} nodes are converging on one ring"
    return info_finding("nodes-starting", text, short, subcode="settling")


def absent_nodes_finding(context: HealthContext) -> Finding | None:
    """Return a message about nodes that didn't come back when the cluster was restarted. It appears
    only after the other nodes have joined.
    """
    known = context.view.nodes.values()
    first = min((n.started_at for n in known if n.started_at), default=context.now)
    missing = [
        n.name for n in known
        if not is_live(n, context.now) and n.process not in ("starting", "running")
        and context.membership.majority_state(n.name) in (MemberState.SUSPECT, MemberState.DEAD, MemberState.REMOVED)
    ]  # fmt: skip
    if not missing or context.now - first < COMING_US:
        return None
    count = len(context.membership.observers)
    short = f"{with_verb(missing, 'has', 'have')} not rejoined"
    text = f"{short}; {count} of {count + len(missing)} nodes {'is' if count == 1 else 'are'} up"
    return info_finding("nodes-not-back", text, short, nodes=missing)


def _steady_state_findings(context: HealthContext) -> tuple[Tone, list[Finding]]:
    """Describe a cluster that has no ongoing failure. The messages can cover membership agreement,
    partition transfers, nodes that don't report, or the latest recovery.
    """
    view, membership, now = context.view, context.membership, context.now
    last = view.incidents[-1] if view.incidents else None
    filling = [node for node in view.nodes.values() if node.filling and is_live(node, now)]
    silent = [
        n.name for n in view.nodes.values()
        if not is_live(n, now) and membership.majority_state(n.name) is MemberState.ALIVE
        and is_node_monitored(view, n.name)
    ]  # fmt: skip
    owners, rates = live_replicas_finding(context), request_rate_finding(context.view, context.now)
    filling = [node for node in filling if node.name not in nodes_not_replicating(view)]
    if not membership.all_agree:
        return "warn", drop_none(*_membership_mismatch_findings(context), owners, rates)
    if failing := context.find_alarm("http-fails"):
        return "bad", drop_none(_append_available_nodes(context, failing), owners, rates)
    agree = _membership_agreement_finding(context)
    cut = _link_fault_finding(context)
    if cut:
        return "warn", drop_none(cut, agree, owners, rates)
    if filling and not any(refuses_connections(view, name) for name in silent):
        clause = partition_transfers_finding(filling)
        return "warn", drop_none(
            agree, clause, None if _all_owners_serve(context) else owners, rates
        )
    if silent:
        tone, clause = silent_nodes_finding(view, now, membership, silent)
        return tone, drop_none(clause, owners, rates)
    if stopped := _stopped_nodes_without_reports(context):
        text = f"{with_verb(stopped, 'has', 'have')} stopped"
        long = f"{text}, and no sampled node has noticed yet"
        clause = info_finding("node-silent", long, text, subcode="unsampled", nodes=stopped)
        return "warn", drop_none(clause, owners, rates)
    if last is not None and _is_latest_cluster_change(context, last):
        _, clauses = incident_findings(
            view, now, membership, _choose_incident_to_report(view, last), context.gone
        )
        return "good", drop_none(*clauses, owners, rates)
    lacking = replica_shortfall(context)
    missing = lacking.wanted - lacking.have if lacking is not None else 0
    tone: Tone = "good" if missing <= 0 else "warn" if missing == 1 else "bad"
    return tone, drop_none(agree, owners, rates)


def _stopped_nodes_without_reports(context: HealthContext) -> list[NodeId]:
    """Return the stopped nodes that have no incident yet, because they never reported."""
    return [
        name for name, node in context.view.nodes.items()
        if node.process in ("gone", "paused") and not is_node_monitored(context.view, name)
        and context.membership.majority_state(name) is MemberState.ALIVE
    ]  # fmt: skip


def _is_latest_cluster_change(context: HealthContext, incident: Incident) -> bool:
    """Return whether an incident ended recently and no membership change has happened since."""
    if not incident.ended or not 0 <= context.now - incident.ended < RECOVERED_US:
        return False
    live = [context.view.nodes[name] for name in context.membership.observers]
    return all(b.since <= incident.ended for n in live for b in n.beliefs.values())


def _choose_incident_to_report(view: ClusterView, last: Incident) -> Incident:
    """Choose which of several overlapping incidents to report. The choice is the last injected
    fault or, if there is none, the incident with the most hints.

    Incidents overlap because an isolated node marks its peers as dead, which opens incidents that
    end together with that node's own incident.
    """
    at_once = [
        i for i in view.incidents if i.returned and i.began <= last.ended and i.ended >= last.began
    ]
    return max(
        [last, *at_once],
        key=lambda i: (
            i.began if i.fault else 0,
            i.stage("returned").count + i.stage("hints").count,
        ),
    )


def _append_available_nodes(context: HealthContext, alarm: Finding) -> Finding:
    """Add advice to the alarm about failing HTTP APIs. The advice names the nodes that clients can
    use instead.
    """
    rest = [name for name in context.membership.observers if name not in alarm.nodes]
    if not rest:
        return alarm
    others = f"{with_verb(rest, 'is', 'are')} available"
    return reword_alarm(alarm, f"{alarm.summary}; {others}", alarm.short)


def _recently_started_nodes(context: HealthContext) -> list[NodeId]:
    """Return the nodes that recently joined a running cluster, or that restarted before their
    absence was detected.
    """
    live = [context.view.nodes[name] for name in context.membership.observers]
    first = min((n.started_at for n in live if n.started_at), default=0)
    failed = {name for incident in context.view.incidents for name in incident.subjects}
    # A node with a skipped check may not have reported its start time.
    unchecked = {name for check in context.view.observed.skipped_checks for name in check.nodes}
    return [
        n.name for n in live
        if n.name not in failed and n.name not in unchecked
        and n.started_at > max(context.now - FRESH_US, first + JOINING_US)
    ]  # fmt: skip


def _membership_agreement_finding(context: HealthContext) -> Finding:
    view, now, membership = context.view, context.now, context.membership
    live = len(membership.observers)
    away = {
        n: membership.majority_state(n) for n, node in view.nodes.items() if not is_live(node, now)
    }
    removed = [name for name, state in away.items() if state is MemberState.REMOVED]
    left = [name for name, state in away.items() if state is MemberState.LEFT]
    left = [name for name in left if _state_changed_recently(context, name)]
    if live == 1 and len(view.nodes) == 1:
        return peerless_node_finding(view, membership.observers[0])
    nodes = "1 node is up" if live == 1 else f"{live} nodes agree on membership"
    sample = view.sample
    if sample is not None:
        nodes = f"{sample.agreeing:,} of {sample.nodes:,} nodes agree on membership"
        nodes = nodes if sample.agreeing else f"{sample.nodes:,} nodes are running"

    def after(change: str, subcode: str, names: list[NodeId]) -> Finding:
        return info_finding(
            "nodes-agree", change, detail=f"and {nodes}", subcode=subcode, nodes=names
        )

    if left:
        return after(f"{with_verb(left, 'has', 'have')} left", "node-left", left)
    new = _recently_started_nodes(context)
    external = engine_info(view) is not None
    if new and not removed:
        started = f"{with_verb(new, 'has', 'have')} just started"
        text = recently_started_nodes_text(view, new, now) if external else started
        return after(text, "node-started", new)
    if removed:
        text = f"{with_verb(removed, 'was', 'were')} removed from the ring"
        return after(text, "node-removed", removed)
    if architecture_of(view) != "masterless":
        return agreed_master_finding(view, now, membership) or info_finding("nodes-agree", nodes)
    return info_finding("nodes-agree", nodes)


def _state_changed_recently(context: HealthContext, name: NodeId) -> bool:
    """Return whether any node's opinion of the named node changed within the last `FRESH_US`."""
    beliefs = [n.beliefs[name] for n in context.view.nodes.values() if name in n.beliefs]
    return context.now - max((b.since for b in beliefs), default=0) < FRESH_US


def _all_owners_serve(context: HealthContext) -> bool:
    """Return whether every member of the ring that is present in the cluster view is serving."""
    nodes, ring = context.view.nodes, most_common_ring(context.view.nodes, context.now)
    return not ring or all(
        is_serving(nodes[n], context.membership) for n in ring.members if n in nodes
    )


def _link_fault_finding(context: HealthContext) -> Finding | None:
    """Describe an injected network fault that has not yet caused any node to be suspected."""
    faults = [f for f in context.view.casebook.lives.faults if f.kind not in ("kill", "pause")]
    if not faults:
        return None
    if one_way := one_way_link_cuts_finding(context.view):
        return one_way
    fault = min(faults, key=lambda f: (f.id.node != LAB, f.at))
    age = duration(context.now - fault.at)
    if fault.kind == "partition":
        side = [name for name in context.view.nodes if name not in fault.peers]
        text = f"{join_spaced(side)} cannot reach {join_spaced(fault.peers)}"
    elif {f.subject for f in faults if f.kind == "loss"} >= context.view.nodes.keys():
        text = "Packets are being lost between all nodes"
    else:
        text = fault_text(fault.kind, fault.subject, fault.peers)
    long = f"{text} ({age}); no node is suspected yet"
    return info_finding("links-cut", long, text, subcode=fault.kind)


def _membership_mismatch_findings(context: HealthContext) -> list[Finding]:
    """Describe membership views that differ only because an update is still spreading."""
    membership = context.membership
    disputed = (each for each in membership.subjects.values() if each.since)
    subject = max(disputed, key=lambda each: (len(each.late), each.since), default=None)
    live = len(membership.observers)
    agreeing = info_finding(
        "views-agreeing", f"{membership.agreeing_node_count} of {live} membership views agree"
    )
    if subject is None or subject.newest is None:
        return [agreeing]
    age = duration(context.now - subject.since)
    change = member_status_text(subject.name, subject.newest.state)
    late = f"{with_verb(subject.late, 'has', 'have')} not learned that {change}"
    nodes = [*subject.late, subject.name]
    return [agreeing, info_finding("news-spreading", f"{late} ({age})", late, nodes=nodes)]


# --- effect on the data --------------------------------------------------------------------------


def replica_shortfall(context: HealthContext) -> ReplicaShortfall | None:
    return worst_replica_shortfall(context.view.nodes, context.membership, context.now)


def _has_keys_at_risk(context: HealthContext) -> bool:
    """Return whether some replicated keys have at most one available replica."""
    lacking = replica_shortfall(context)
    return lacking is not None and lacking.have <= 1 < lacking.wanted


def _add_replica_finding(context: HealthContext, findings: list[Finding]) -> list[Finding]:
    """Insert the message about available replicas into the list of status messages.

    The message comes first if keys are at risk. Otherwise it precedes the message about pending
    hints.
    """
    if _has_keys_at_risk(context):
        return drop_none(live_replicas_finding(context), *findings)
    hints = [finding for finding in findings if finding.code == "hints-waiting"]
    others = [finding for finding in findings if finding not in hints]
    return drop_none(*others, live_replicas_finding(context), *hints)


def live_replicas_finding(context: HealthContext) -> Finding | None:
    """Return how many replicas of the keys are available."""
    if architecture_of(context.view) != "masterless":
        return replica_layout_finding(context.view, context.now, context.membership)
    view, membership = context.view, context.membership
    ring = most_common_ring(view.nodes, context.now)
    if not context.counts or ring is None:
        return None
    lacking = replica_shortfall(context)
    divided = ring_health(view, ring, membership).divided if membership.network_groups else 0
    is_healed = any(i.sides and not i.ended and i.stage("back").began for i in view.incidents)
    if divided and not context.gone and not is_healed:
        text = f"The split divides {format_ring_share(ring, divided)}"
        return info_finding("replicas-reduced", text, subcode="divided")
    if lacking is None:
        return _full_replication_finding(ring)
    count, least, wanted = lacking
    if least and _is_rebalancing(context):
        return partition_transfers_finding([view.nodes[name] for name in membership.observers])
    noun = "node" if ring.led else "replica"  # "Replica" would exclude a partition's master.
    share = format_ring_share(ring, count)
    is_single = count == 1 and not ring.slots
    if least == 0:
        text = f"{capitalized(share)} {'lacks' if is_single else 'lack'} a reachable {noun}"
        return info_finding("replicas-reduced", text, subcode="none-left")
    one_missing = least == wanted - 1
    if one_missing and count == ring.partitions:
        text = f"Every key still has {least} of {wanted} {noun}s"
    else:
        text = f"{capitalized(share)} {'has' if is_single else 'have'} {least} of {wanted} {noun}s"
        text += "" if one_missing else " left"
    short = f"Writes still succeed with {least} of {wanted} replicas"
    return info_finding(
        "replicas-reduced",
        text,
        short if _writes_succeed(context, least) else "",
        subcode="one-missing" if one_missing else "several-missing",
    )


def _is_rebalancing(context: HealthContext) -> bool:
    """Return whether replicas are missing only because they are moving, and nothing has failed."""
    view = context.view
    return (
        engine_info(view) is None
        and all(incident.ended for incident in view.incidents)
        and _all_owners_serve(context)
        and any(view.nodes[name].filling for name in context.membership.observers)
    )


def _full_replication_finding(ring: RingTable) -> Finding:
    """Return the status message for a ring whose replicas are all available."""
    sizes = sorted({len(owners) for owners in ring.owners}) if ring.led else [ring.replicas]
    if sizes == [1]:
        return info_finding(
            "replicas-available", "Every key is stored on a single node", subcode="one-owner"
        )
    if alone := masters_without_replica(ring):
        short = f"{with_verb(alone, 'has', 'have')} no replica"
        text = f"Every key has a master; {short}"
        return info_finding("replicas-available", text, short, subcode="no-replica", nodes=alone)
    most = sizes[-1]
    if ring.led:
        count = f"{sizes[0]} to {most}" if len(sizes) > 1 else most
        return info_finding("replicas-available", f"Every key is replicated on {count} nodes")
    short = f"Every key has {_NUMBER_WORDS.get(most, most)} replicas"
    return info_finding("replicas-available", f"Every key has {most} of {most} replicas", short)


def _writes_succeed(context: HealthContext, live_replicas: int) -> bool:
    """Return whether writes are known to work with this number of replicas. The replicas must form
    a quorum, and the workload's latest writes must all have succeeded.
    """
    view, load = context.view, context.view.load
    quorum = max((node.write_quorum for node in view.nodes.values()), default=0)
    measured = load is not None and load.successes > 0 and not view.load_failed
    return measured and 0 < quorum <= live_replicas and not context.membership.network_groups


# --- several incidents at once -------------------------------------------------------------------


def _multi_incident_findings(
    context: HealthContext, incidents: list[Incident]
) -> tuple[Tone, list[Finding]]:
    view, now, membership = context.view, context.now, context.membership
    down_again = [i.subject for i in incidents if has_failed_again(view, i, context.gone)]
    # Only outdated gossip marks these nodes as dead.
    still_running = {
        i.subject for i in incidents
        if (accusers := membership.suspicions.get(i.subject)) is not None
        and (not accusers or (i.stage("dead").began and not membership.network_groups))
    }  # fmt: skip
    away = [
        i for i in incidents
        if i.subject in down_again or (not i.stage("back").ended and i.subject not in still_running)
    ]  # fmt: skip
    by_state: dict[str, list[NodeId]] = {}
    for incident in incidents:
        state = "down again" if incident.subject in down_again else incident_state_label(incident)
        if state == "dead":
            state = dead_node_label(view.nodes.get(incident.subject))
        by_state.setdefault(state, []).append(incident.subject)
    short = "; ".join(
        f"{with_verb(names, 'is', 'are')} {state}" for state, names in by_state.items()
    )
    unseen = [i.subject for i in away if down_since_first_poll(view, i)]
    returned = _describe_rejoins(now, [i for i in incidents if i not in away])
    text = f"{_describe_downtimes(now, away, down_again, unseen)}{returned and f'; {returned}'}"
    core, subcode = (f"{len(away)} nodes are down" if len(away) > 1 else text), "away"
    if not away:
        core = text = returned
        subcode = "all-back"
    elif {i.fault for i in away} == {"partition"}:
        names = [i.subject for i in away]
        short, subcode = f"{joined(names)} cannot reach the other nodes", "cut-off"
        core = text = f"{short} ({duration(now - min(i.began for i in away))})"
    elif membership.network_groups and all(i.subject in membership.observers for i in away):
        short, subcode = split_sides_text(membership.network_groups), "split"
        core = text = f"{short} ({duration(now - min(i.began for i in away))})"
    lacking = replica_shortfall(context)
    fewest_replicas = lacking.have if lacking is not None else len(context.counts) - 1
    tone: Tone = "bad" if fewest_replicas <= 1 or len(away) > 1 else "warn"
    subjects = [i.subject for i in incidents]
    first = info_finding("several-failed", core, short, subcode=subcode, nodes=subjects)
    hints = sum(h.count for name in membership.observers for h in view.nodes[name].hints)
    clauses = drop_none(replace(first, summary=text), pending_hints_finding(hints))
    return tone, _add_replica_finding(context, clauses)


def _describe_downtimes(
    now: int,
    open_incidents: list[Incident],
    failed_again: list[NodeId],
    down_at_start: list[NodeId],
) -> str:
    """Describe how long each node has been down. The `down_at_start` nodes were down at the first poll."""
    if len(open_incidents) == 1:
        (incident,) = open_incidents
        if incident.subject in failed_again:
            return f"{incident.subject} is down again"
        if down_at_start:
            return f"{incident.subject} is down"
        return f"{incident.subject} has been down for {duration(now - incident.began)}"
    ages = [
        f"{i.subject} again"
        if i.subject in failed_again
        else i.subject
        if i.subject in down_at_start
        else f"{i.subject} for {duration(now - i.began)}"
        for i in open_incidents
    ]
    return f"{len(open_incidents)} nodes are down: {', '.join(ages)}" if open_incidents else ""


def _describe_rejoins(now: int, rejoined: list[Incident]) -> str:
    """Describe when each node rejoined."""
    ended = {i.subject: i.stage("back").ended for i in rejoined}
    ages = [
        f"{name} is rejoining"
        if not at
        else f"{name} has just rejoined"
        if now - at < 1_000
        else f"{name} rejoined {duration(now - at)} ago"
        for name, at in ended.items()
    ]
    return "; ".join(ages)
