"""The leave of version 0.15, whose data directories and membership records a node must still handle."""

from __future__ import annotations

from cluster.node.node import Node
from cluster.protocol.inputs import RequestId


def never_refuse_to_leave(node: Node) -> None:
    """Make a node leave with its data if too few members would remain, as version 0.15 did."""
    departure, leave = node.departure, node.departure.leave

    def leave_anyway(request: RequestId, *, drain: bool) -> None:
        if node.drain.refusal() is None:
            leave(request, drain=drain)
        else:
            departure._waiting.append(request)
            departure._announce_leave(drained=False)

    departure.leave = leave_anyway
