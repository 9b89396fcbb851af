"""Finds the absent nodes that an operator must start before giving up any data.

Each node decides which members it awaits (`cluster.protocol.membership.absences`, `cluster.protocol.membership.admission`).
This module only combines the reports, and omits the nodes that are seen to be running.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.observe.view.model import NodeView
from cluster.values.members import LEFT, NodeId, natural_sort_key


def absent_keepers(live: Sequence[NodeView]) -> tuple[NodeId, ...]:
    """Return the absent members that might have the only copies of keys."""
    awaited = {name for node in live for name in node.awaited_members}
    awaited.difference_update(node.name for node in live)
    return tuple(sorted(awaited, key=natural_sort_key))


def former_members(live: Sequence[NodeView]) -> tuple[NodeId, ...]:
    """Return the nodes that were last seen to hand over their data and leave."""
    left_in: dict[NodeId, int] = {}
    for node in live:
        for name, belief in node.beliefs.items():
            if belief.state is LEFT and belief.is_draining:
                left_in[name] = max(left_in.get(name, 0), belief.epoch)
    for node in live:
        left_in.pop(node.name, None)
        for name, belief in node.beliefs.items():
            if belief.epoch > left_in.get(name, belief.epoch):
                del left_in[name]
    return tuple(sorted(left_in, key=natural_sort_key))
