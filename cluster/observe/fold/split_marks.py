"""Recognises a network split in the cuts that the nodes report.

`fault split` gives each node its own rule, and no fact describes the whole command. The timeline
marks the first of these reports at once, and renames the mark when the rules add up to a split.
"""

from __future__ import annotations

from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.sides import groups_after_cuts
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.observe.view.model import TimelineMark
from cluster.observe.wording.event_log import fault_fact_text
from cluster.values.members import MemberState, NodeId


def is_reported_cut(fact: Fact) -> bool:
    """Return whether a node reports the start or the end of a cut in its own transport."""
    payload = fact.payload
    if not isinstance(payload, FaultInjected | FaultHealed):
        return False
    return payload.kind == "cut" and payload.subject == fact.node


def split_mark(fact: Fact, before: ObservedCluster, after: ObservedCluster) -> TimelineMark | None:
    """Return a mark if a node's cut has completed a split, or if its heal has ended the split."""
    if not is_reported_cut(fact):
        return None
    sides_before, sides_after = _count_sides(before, fact.node), _count_sides(after, fact.node)
    if isinstance(fact.payload, FaultInjected) and sides_after > sides_before:
        label = fault_fact_text(FaultInjected("partition", fact.node))
        return TimelineMark(fact.at, label, "fault", short_label="split")
    if isinstance(fact.payload, FaultHealed) and sides_before > sides_after == 1:
        label = fault_fact_text(FaultHealed("partition", fact.node))
        return TimelineMark(fact.at, label, "heal", short_label="healed")
    return None


def _count_sides(cluster: ObservedCluster, reporter: NodeId) -> int:
    """Count the groups that the cuts leave. A stopped member can't connect two groups, but it can be
    a group of its own.
    """
    node = cluster.node(reporter)
    peers = {name for name, each in node.opinions.items() if each.state is not MemberState.LEFT}
    members = frozenset((reporter, *peers, *cluster.live_nodes))
    running = members - (node.accused_members() - cluster.live_nodes)
    return max(len(groups_after_cuts(cluster.cuts, names)) for names in (members, running))
