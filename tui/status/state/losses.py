"""The evidence that data is lost or out of reach, which the assessment collects."""

from __future__ import annotations

from cluster.analysis.incidents.stranded import unavailable_partitions
from cluster.values.members import MemberState, NodeId, natural_sort_key
from tui.status.state.agreement import MemberViews, is_live
from tui.view.model import ClusterView


def partitions_only_on_failed_nodes(
    view: ClusterView, membership: MemberViews
) -> dict[NodeId, frozenset[int]]:
    """Return the partitions whose new owners started empty, by the failed node that has their data.
    A node that an operator has forgotten is omitted.
    """
    return {
        incident.subject: partitions
        for incident in view.incidents
        if incident.stranded
        and membership.majority_state(incident.subject) not in (None, MemberState.LEFT)
        and (partitions := unavailable_partitions(incident, view.incidents))
    }


def nodes_with_lost_data(view: ClusterView, now: int) -> tuple[NodeId, ...]:
    """Return the nodes that restarted with empty data directories. The result is empty unless so
    many nodes did so that keys might have been lost.
    """
    live = [node for node in view.nodes.values() if is_live(node, now)]
    new = {name for node in live for name in node.new_disks}
    needed = max((node.write_quorum for node in live), default=0)
    if len(new) < needed or not any(node.unproven and node.name in new for node in live):
        return ()  # Every write still exists on at least one other disk.
    return tuple(sorted(new, key=natural_sort_key))


def write_audit_ran_before_recovery(view: ClusterView) -> bool:
    """Return whether the last check for lost writes ran before the cluster had recovered from a
    failure.

    If so, the writes that it couldn't read might still exist. A write that fallback nodes accepted
    is readable everywhere only after hinted handoff.
    """
    if any(node.architecture != "masterless" for node in view.nodes.values()):
        return False  # Without hints, an unreadable write is lost.
    return any(not i.ended or i.ended >= view.audited_at for i in view.incidents)
