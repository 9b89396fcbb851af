"""Groups the reporting nodes by the options from which they compute their rings."""

from __future__ import annotations

from statistics import mode

from cluster.observe.state.assessment import Assessment
from cluster.observe.state.nodes.service import has_wrong_options
from cluster.observe.view.model import NodeView
from cluster.values.members import NodeId
from cluster.values.ring_options import ring_options


def nodes_by_ring_options(assessment: Assessment) -> dict[str, list[NodeId]]:
    """Return the groups, starting with that of the oldest process. A sound cluster has one."""
    groups: dict[str, list[NodeId]] = {}
    if assessment.is_external:
        return groups
    for node in sorted(assessment.live_nodes, key=lambda each: each.started_at):
        if options := _options_of(node):
            groups.setdefault(options, []).append(node.name)
    return groups


def prevailing_options(assessment: Assessment) -> str:
    """Return the architecture and fixed master that the nodes' own vote has chosen, or an empty
    string if no node reports one. While the nodes disagree, those in service decide.
    """
    nodes = sorted(assessment.live_nodes, key=lambda each: each.started_at)
    reporting = [node for node in nodes if node.cluster_options and _options_of(node)]
    serving = [node for node in reporting if not has_wrong_options(node)]
    return mode(node.cluster_options for node in serving or reporting) if reporting else ""


def _options_of(node: NodeView) -> str | None:
    """Return a node's ring options, or None if its snapshot or its release doesn't show them."""
    if not node.write_quorum or node.ring is None:
        return None
    replicas = node.configured_replicas
    if not replicas and node.ring.replicas < len(node.ring.members):
        replicas = node.ring.replicas
    is_known = replicas if node.architecture == "masterless" else node.founders
    return ring_options(node.architecture, replicas, node.founders) if is_known else None
