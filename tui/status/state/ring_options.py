"""Groups the reporting nodes by the options from which they compute their rings."""

from __future__ import annotations

from cluster.values.members import NodeId
from cluster.values.ring_options import ring_options
from tui.status.state.assessment import Assessment


def nodes_by_ring_options(assessment: Assessment) -> dict[str, list[NodeId]]:
    """Return the groups, starting with that of the oldest process. A sound cluster has one."""
    groups: dict[str, list[NodeId]] = {}
    if assessment.is_external:
        return groups
    for node in sorted(assessment.live_nodes, key=lambda each: each.started_at):
        # Only a snapshot has the options, and earlier releases don't report their founders.
        is_known = node.write_quorum and (node.founders or node.architecture == "masterless")
        if is_known and node.ring is not None:
            options = ring_options(node.architecture, node.ring.replicas, node.founders)
            groups.setdefault(options, []).append(node.name)
    return groups
