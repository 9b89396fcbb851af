"""Decides which timers a demo is holding (see `cluster.protocol.holds`)."""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND, HeldTimer
from cluster.observe.view.model import ClusterView, NodeView

_DELIVERY_US: Final = 5 * SECOND
"""Time in which a node that has started receives the demo's hold, and reports it."""


def held_timers(view: ClusterView) -> set[str]:
    """Return the timers that any running node holds. While there are any, no picture expires."""
    timers: set[str] = set()
    for node in view.nodes.values():
        if node.held_timers and node.connected and not node.cannot_respond:
            timers.update(node.held_timers)
    return timers


def holds_timer(view: ClusterView, node: NodeView, timer: HeldTimer) -> bool:
    """Return whether a node holds a timer, or has only just started among nodes that hold it."""
    if timer in node.held_timers:
        return True
    return view.at < node.started_at + _DELIVERY_US and timer in held_timers(view)
