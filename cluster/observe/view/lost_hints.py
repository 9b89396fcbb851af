"""What the observer knows about hints that might never reach their target."""

from __future__ import annotations

from msgspec import Struct

from cluster.values.members import NodeId


class LostHints(Struct, frozen=True, gc=False):
    """The latest loss of hints for one node, and the progress of the repair that replaces them."""

    at: int
    """The time before which the lost hints were stored."""
    matched_peers: tuple[NodeId, ...] = ()
    """The peers with which anti-entropy has since found the node to agree on all earlier writes."""
    is_repaired: bool = False
    """Whether the node has matched every peer with which it shares a partition."""
