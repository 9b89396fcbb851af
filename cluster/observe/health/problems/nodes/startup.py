"""Checks whether the nodes report at all, and whether a new cluster is still forming."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.observe.health.absences import unreported_members
from cluster.observe.health.problems.connectivity.agreement import (
    FRESH_US,
    JOINING_US,
    first_start,
    nodes_with_minority_ring,
    ring_digests,
)
from cluster.observe.health.problems.nodes.unread_nodes import nodes_with_failing_api
from cluster.observe.health.rule import Rule, family
from cluster.observe.health.statements import diagnosed_finding, info_finding
from cluster.observe.health.symptoms import Symptom
from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.agreement import is_live, is_node_monitored
from cluster.observe.state.nodes.connection import is_disconnected
from cluster.observe.state.nodes.liveness import COMING_US, has_exited, is_kept_waiting
from cluster.observe.state.nodes.service import WaitingToJoin, service_of
from cluster.observe.state.observed import is_adapter_detached
from cluster.observe.state.system import LINKS_MISSING, is_inspected, nodes_reported_by_adapter
from cluster.observe.view.model import ClusterView, NodeView
from cluster.util.grammar import counted, joined, singular_or_plural, with_verb
from cluster.util.quantities import duration
from cluster.values.members import MemberState, NodeId
from cluster.values.observer.findings import Finding

LOST_US: Final = 10_000_000
"""Microseconds for which the verdict mentions facts that the dashboard missed."""
ERRORS_MAX: Final = 2
"""Maximum number of similar errors that one alarm quotes."""


def check_reports(assessment: Assessment) -> Iterator[Finding]:
    """Report a cluster in which no node reports, because it is either starting or down."""
    view = assessment.view
    if assessment.membership.observers or is_adapter_detached(view):
        return
    alarm = _no_node_reporting_alarm(view)
    if newest := max((node.reported_at for node in view.nodes.values()), default=0):
        age = duration(assessment.now - newest)
        text = f"No node is reporting; the last report is {age} old"
        short = f"No node has reported for {age}"
        if view.is_stopped and not assessment.is_external and not alarm.cause:
            alarm = replace(alarm, impact="All reads and writes fail", cause="no node is running")
            text = short = f"{alarm.impact}: {alarm.cause}"
            yield info_finding("nobody-reports", text, subcode="none-running")
        if is_disconnected(view, assessment.now) and not alarm.next_step:
            alarm = replace(alarm, next_step=_reconnection_step(view))
        yield replace(alarm, summary=text, short=short)
        return
    yield alarm
    count = counted(len(view.nodes), "node is", "nodes are")
    if any(node.process in ("starting", "running") for node in view.nodes.values()):
        yield info_finding("nodes-starting", f"{count} starting", subcode="launching")
    elif view.nodes:
        yield info_finding(
            "nodes-starting", f"{count} known, but no report has arrived", subcode="unreported"
        )
    else:
        yield info_finding("nodes-starting", "No node has reported yet", subcode="unreported")


def _reconnection_step(view: ClusterView) -> str:
    if view.launcher:  # No network is between the observer and its user's own demo.
        return "check the terminal in which you started the cluster"
    return "check this computer's network, and that the nodes are running"


def _no_node_reporting_alarm(view: ClusterView) -> Finding:
    """Return the alarm for a cluster without reports, with the error of each node as its cause."""
    alarm = Finding("nobody-reports", "no node is reporting", subcode="no-reports")
    failed = [node for node in view.nodes.values() if node.poll_error]
    if not failed:
        return alarm
    steps = {"refused": "start the nodes", "auth": "check the user name and the password"}
    kind, *others = {node.poll_failure for node in failed}
    step = (not others and steps.get(kind)) or "check that the nodes are running and reachable"
    errors = list(dict.fromkeys(node.poll_error for node in failed))
    cause = "; ".join(errors)
    if len(errors) > ERRORS_MAX and not others:
        cause = f"{errors[0]}; {len(failed) - 1} other nodes have the same kind of error"
    return replace(alarm, cause=cause, short_cause=errors[0], next_step=step)


def check_missed_facts(assessment: Assessment) -> Iterator[Finding]:
    view = assessment.view
    if view.lost and assessment.now - view.lost_at < LOST_US:
        yield info_finding("facts-missed", f"The dashboard missed {counted(view.lost, 'event')}")


def check_waiting_nodes(assessment: Assessment) -> Iterator[Finding]:
    """Report the empty nodes that wait for their cluster. The node's own reason names what it awaits."""
    if assessment.keepers:
        return  # `check_keepers` names the absent members.
    by_reason: dict[str, list[NodeId]] = {}
    for node in assessment.live_nodes:
        if any(other.has_same_members for other in node.other_clusters):
            continue  # `check_other_clusters` has the way out.
        service = service_of(node)
        is_overdue = is_kept_waiting(assessment.view, node, assessment.now)
        if isinstance(service, WaitingToJoin) and is_overdue:
            by_reason.setdefault(service.reason, []).append(node.name)
    for reason, names in by_reason.items():
        impact = f"{with_verb(names, 'is', 'are')} waiting to join"
        cause = reason if len(names) == 1 else f"each reports that {reason}"
        yield diagnosed_finding(
            "node-waiting",
            impact,
            cause,
            nodes=tuple(names),
            next_step="start the awaited nodes, or correct --join",
        )


def check_startup(assessment: Assessment) -> list[Finding]:
    """Report the progress of a cluster that is forming and has had no failure yet."""
    view, membership = assessment.view, assessment.membership
    if assessment.is_split or nodes_reported_by_adapter(view, LINKS_MISSING):
        return []
    if any(mark.kind in ("suspect", "dead", "fault") for mark in view.marks):
        return []
    if nodes_with_failing_api(view, membership):
        return []
    nodes = _expected_nodes(assessment)
    if assessment.now - first_start(nodes, default=assessment.now) > FRESH_US:
        return []
    progress = _join_progress(assessment, nodes) or _ring_progress(assessment, nodes)
    if progress is None:
        return []
    return [_absent_nodes_finding(assessment) or progress]


def _expected_nodes(assessment: Assessment) -> list[NodeView]:
    """Return the nodes that should join. In an external system only reachable nodes count, because
    an unreachable one might not be new.
    """
    view = assessment.view
    left: set[NodeId] = set()
    for node in view.nodes.values():
        left.update(
            name for name, belief in node.beliefs.items() if belief.state is MemberState.LEFT
        )
    expected: list[NodeView] = []
    for node in view.nodes.values():
        if node.departed or has_exited(view, node.name, assessment.now) or node.name in left:
            continue
        if assessment.is_external and not is_live(node, assessment.now):
            continue
        if is_inspected(view) and assessment.diagnoses[node.name] == "unread":
            continue  # Its peers show that the node has joined.
        if is_node_monitored(view, node.name):
            expected.append(node)
    return expected


def _join_progress(assessment: Assessment, nodes: list[NodeView]) -> Finding | None:
    """Describe the nodes that are still discovering each other."""
    missing: list[NodeId] = []
    for node in nodes:
        has_peer = any(belief.state is MemberState.ALIVE for belief in node.beliefs.values())
        if not is_live(node, assessment.now) or (len(nodes) > 1 and not has_peer):
            missing.append(node.name)
    if missing and len(missing) == len(nodes):
        text = singular_or_plural(
            nodes, "1 node is up", f"{len(nodes)} nodes are up and discovering each other"
        )
        return info_finding("nodes-starting", text, subcode="searching", nodes=missing)
    all_joined = f"{len(nodes)} nodes have joined"
    if missing:
        short = f"{len(nodes) - len(missing)} of {all_joined}"
        text = f"{short}; the cluster is waiting for {joined(missing)}"
        return info_finding("nodes-starting", text, short, subcode="joining", nodes=missing)
    if assessment.membership.all_agree:
        return None
    names = {node.name for node in nodes}
    if all(names <= {node.name, *node.beliefs} for node in nodes):
        return None
    text = f"{all_joined}; every member is known to {assessment.membership.agreeing_node_count} of them"
    return info_finding("nodes-starting", text, all_joined, subcode="meeting")


def _ring_progress(assessment: Assessment, nodes: list[NodeView]) -> Finding | None:
    """Describe nodes that know each other, but don't serve from one ring yet."""
    view, membership = assessment.view, assessment.membership
    if not membership.all_agree:
        return None
    if len(ring_digests(view, membership)) > 1 and not nodes_with_minority_ring(view, membership):
        text = f"{len(nodes)} nodes have joined and are converging on one ring"
        short = f"{len(nodes)} nodes are converging on one ring"
    elif assessment.is_external or not _is_setting_up(nodes, assessment.now):
        return None
    elif len(nodes) == 1 and nodes[0].awaits_seeds:
        short = f"{nodes[0].name} is waiting to join"
        text = f"{short}: it has found no other node of its --join list"
        return info_finding("nodes-starting", text, short, subcode="searching")
    elif len(nodes) == 1:
        text = short = "1 node is creating its ring"
    else:
        text = short = f"{len(nodes)} nodes have joined and are setting up their replicas"
    return info_finding("nodes-starting", text, short, subcode="settling")


def _is_setting_up(nodes: list[NodeView], now: int) -> bool:
    """Return whether the only transfers are those of the founders' empty partitions."""
    first = first_start(nodes, default=0)
    for node in nodes:
        if not 0 < node.started_at <= first + JOINING_US:
            return False
        # Founders briefly wait for each other to adopt the ring.
        is_stalled = node.waiting_on and now - first > COMING_US
        if node.previous_ring is not None or is_stalled or node.disk_error_at:
            return False
        if any(row.keys or row.state == "cancelled" for row in node.transfers.values()):
            return False
    return any(node.filling for node in nodes)


def _absent_nodes_finding(assessment: Assessment) -> Finding | None:
    """Describe the members that didn't come back in time when the cluster was restarted."""
    nodes, now, membership = assessment.view.nodes, assessment.now, assessment.membership
    absent = unreported_members(
        assessment, MemberState.SUSPECT, MemberState.DEAD, MemberState.REMOVED
    )
    missing = [name for name in absent if nodes[name].process not in ("starting", "running")]
    if not missing or now - first_start(nodes.values(), default=now) < COMING_US:
        return None
    up = membership.observers
    short = f"{with_verb(missing, 'has', 'have')} not rejoined"
    share = f"{len(up)} of {len(up) + len(missing)} nodes"
    text = f"{short}; {share} {singular_or_plural(up, 'is', 'are')} up"
    return info_finding("nodes-not-back", text, short, nodes=missing)


_silence = family(check_reports, "info", replaces=("nobody-reports/no-reports",))

RULES: Final = (
    Rule(
        "node-waiting",
        check_waiting_nodes,
        "warning",
        "A node has no data, and serves no requests until a peer with data has responded, or until "
        "every address in `--join` and every known member has.",
        explains=Symptom.STARTUP,
    ),
    Rule(
        "nodes-not-back",
        check_startup,
        "info",
        "Some members have not come back after the cluster restarted.",
        explains=Symptom.LOST_CONTACT,
        replaces=("nodes-agree/node-removed",),
        state="DEGRADED",
        screen="recovery",
        part="cause",
    ),
    Rule(
        "nobody-reports/no-reports",
        check_reports,
        "critical",
        "No node has reported recently.",
        state="NO DATA",
        needs_reports=False,
        kinds=Symptom.UNREADY,
    ),
    _silence(
        "nobody-reports/none-running",
        "Every node of the demo or the simulation is stopped or paused.",
        state="UNAVAILABLE",
    ),
    _silence(
        "nodes-starting/unreported",
        "No node has reported yet, and none is known to be running.",
        state="NO DATA",
        kinds=Symptom.STARTUP,
    ),
    Rule(
        "nodes-starting",
        check_startup,
        "info",
        "The nodes are starting and have not yet formed a complete cluster.",
        explains=Symptom.LOST_CONTACT
        | Symptom.UNREAD_NODE
        | Symptom.UNREADY
        | Symptom.NO_MASTER
        | Symptom.MASTER_AGREED
        | Symptom.REPLICA_COUNT
        | Symptom.RATES
        | Symptom.CLIENT_EFFECT,
        state="STARTING",
        screen="members",
        subcodes={
            "launching": "The processes are starting, and none has reported yet.",
            "searching": "No node has found a peer yet.",
            "joining": "Some nodes have not joined yet.",
            "meeting": "Some nodes don't know every member yet.",
            "settling": "The nodes are setting up their ring and their replicas.",
        },
        kinds=Symptom.STARTUP,
    ),
    Rule(
        "facts-missed",
        check_missed_facts,
        "info",
        "The dashboard missed some of the events that the nodes reported.",
        needs_reports=False,
        screen="events",
    ),
)
