"""What an external system's adapter declares, and what its polls have shown.

Shared code calls these functions to learn how a system behaves, and never infers the system from its data.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal

from cluster.analysis.incidents.model import Incident
from cluster.config import TimeUs
from cluster.observe.view.model import ClusterView, NodeView
from cluster.util.memo import cached
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import EngineInfo, ReportedFigure, SystemTraits

FIRST_POLLS_US: Final = 5_000_000
"""Time after the first poll in which a problem can be found that began before it."""
LINKS_MISSING: Final = "links-missing"
_DEFAULT_TRAITS: Final = SystemTraits()


def engine_info(view: ClusterView) -> EngineInfo | None:
    """Return the name and capabilities of an external system, or None for a masterless cluster."""
    return external_system_info_of(view.nodes)


def poll_interval_us(view: ClusterView, at: int) -> int:
    """Return the polling interval that applied at a time, or 0 for a masterless cluster."""
    for replaced_at, interval_us in view.observed.earlier_poll_intervals:
        if at < replaced_at:
            return interval_us
    engine = engine_info(view)
    return engine.every_us if engine is not None else 0


def external_system_info_of(nodes: Mapping[NodeId, NodeView]) -> EngineInfo | None:
    """Return the external system that `nodes` belong to, or None if they are masterless nodes."""
    for node in nodes.values():
        if node.engine_info is not None:
            return node.engine_info
    return None


def traits_of(nodes: Mapping[NodeId, NodeView]) -> SystemTraits:
    """Return the declared behaviour of the system of `nodes`, or the defaults for masterless."""
    engine = external_system_info_of(nodes)
    if engine is None:
        return _DEFAULT_TRAITS
    return engine.traits or _DEFAULT_TRAITS


@cached()
def is_inspected(view: ClusterView) -> bool:
    """Return whether masterless nodes are observed from outside their demo, simulation or talk. The
    launcher of such nodes reports their processes, and no operator repairs them.
    """
    is_launched = any(node.process != "unknown" for node in view.nodes.values())
    return not is_launched and engine_info(view) is None


def is_locally_managed(view: ClusterView) -> bool:
    """Return whether masterless runs the nodes of an external system."""
    return traits_of(view.nodes).launched


def has_left(view: ClusterView, name: NodeId) -> bool:
    """Return whether a node has left on purpose. Only its peers report that of a launched node."""
    node = view.nodes.get(name)
    if node is None or node.departed or not is_locally_managed(view):
        return node is not None and node.departed
    beliefs = (peer.beliefs.get(name) for peer in view.nodes.values() if peer.connected)
    return node.has_closed_port and any(b and b.state is MemberState.LEFT for b in beliefs)


def dead_node_label(node: NodeView | None) -> Literal["dead", "paused", "silent"]:
    """Return the state of a node that its peers consider dead.

    A launched node isn't called dead while masterless knows that its process exists.
    """
    if node is None or not traits_of({node.name: node}).launched:
        return "dead"
    return (
        "paused" if node.process == "paused" else "silent" if node.process == "running" else "dead"
    )


def has_suspect_state(view: ClusterView) -> bool:
    """Return whether the nodes mark a peer as suspect before they declare it dead."""
    engine = engine_info(view)
    return engine is None or engine.suspects


def reports_metric(view: ClusterView, metric: ReportedFigure) -> bool:
    """Return whether the cluster reports the given metric."""
    engine = engine_info(view)
    return engine is None or metric in engine.metrics


def first_poll_at(view: ClusterView) -> TimeUs:
    """Return the time of the oldest snapshot of a node, or 0 if no node has responded."""
    return min((node.snapshot_at for node in view.nodes.values() if node.snapshot_at), default=0)


def never_responded(view: ClusterView, name: NodeId) -> bool:
    """Return whether a node of an external system has failed every poll since the first."""
    node = view.nodes.get(name)
    if node is None or node.reported_at or not node.silent_at:
        return False
    return node.silent_at <= first_poll_at(view) + FIRST_POLLS_US


def down_since_first_poll(view: ClusterView, incident: Incident) -> bool:
    """Return whether the node was already unresponsive at the first poll, so that the time of its
    failure is unknown.
    """
    if incident.began_earlier:
        return True
    # An earlier start is known if a peer reports when it last heard from the node.
    is_undated = abs(incident.began - first_poll_at(view)) <= FIRST_POLLS_US
    if is_undated and never_responded(view, incident.subject):
        return True
    beliefs = [n.beliefs.get(incident.subject) for n in view.nodes.values()]
    suspicions = [b for b in beliefs if b and MemberState.SUSPECT <= b.state <= MemberState.REMOVED]
    return (
        engine_info(view) is not None
        and bool(suspicions)
        and all(b.via == "boot" and b.since <= incident.began for b in suspicions)
    )


def detected_before_first_poll(view: ClusterView, incident: Incident) -> bool:
    """Return whether polling began too late to time the detection of a failure. The time of the
    failure itself can still be known from the peers' last contact.
    """
    if engine_info(view) is not None and 0 < incident.stage("dead").began <= first_poll_at(view):
        return True
    # A snapshot shows only when a node was declared dead, which leaves the suspicion no duration.
    suspicion = incident.stage("suspected")
    is_unobserved = 0 < suspicion.began == suspicion.ended == incident.stage("dead").began
    if engine_info(view) is None and is_unobserved and not incident.is_announced:
        return True
    return down_since_first_poll(view, incident)


def nodes_reported_by_adapter(view: ClusterView, code: str) -> set[NodeId]:
    """Return the nodes that the adapter's findings with this code involve."""
    names: set[NodeId] = set()
    for finding in view.adapter_findings:
        if finding.code == code:
            names.update(finding.nodes)
    return names


def causes_by_node(view: ClusterView, subcodes: tuple[str, ...]) -> dict[NodeId, str]:
    """Return the nodes that the adapter's findings with these subcodes involve, each with a cause."""
    findings = (finding for finding in view.adapter_findings if finding.subcode in subcodes)
    return {name: each.cause or each.impact for each in findings for name in each.nodes}


def nodes_not_replicating(view: ClusterView) -> frozenset[NodeId]:
    """Return the nodes that are missing data and are not replicating it."""
    names = nodes_reported_by_adapter(view, "copies-missing")
    evidence = view.observed.evidence
    for requirement in evidence.requirements if evidence is not None else ():
        behind = (each for each in requirement.replicas if each.state == "behind")
        names.update(each.node for each in behind if not each.is_catching_up)
    return frozenset(names)


def unready_nodes(view: ClusterView) -> set[NodeId]:
    """Return the nodes that an alarm names, and whose last poll failed with a `not-ready` error."""
    named = {name for finding in view.adapter_findings if finding.alarm for name in finding.nodes}
    return {
        name
        for name in named & view.nodes.keys()
        if view.nodes[name].poll_failure == "not-ready" and not view.nodes[name].connected
    }
