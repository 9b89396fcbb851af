"""Turns the flags in a node's report into its one state of service.

Callers match on the result instead of reading the flags, so every output draws the same conclusion
from a node that reports several of them.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.observe.view.model import NodeView
from cluster.values.snapshot import DrainRow


class Serving(Struct, frozen=True):
    """The node takes its usual part in requests."""


class WrongOptions(Struct, frozen=True):
    """The node rejects requests, because its options differ from those of its cluster."""


class WaitingToJoin(Struct, frozen=True):
    """The node has no data, and rejects requests until a member admits it."""

    reason: str


class Drained(Struct, frozen=True):
    """The node is transferring its partitions to other nodes, or has finished that."""

    progress: DrainRow


Service = Serving | WrongOptions | WaitingToJoin | Drained
_SERVING: Final = Serving()


def service_of(node: NodeView) -> Service:
    """Return the state of a node at its last report."""
    if node.has_wrong_options:
        return WrongOptions()
    if node.rejoin_wait:
        return WaitingToJoin(node.rejoin_wait)
    if node.drain is not None:
        return Drained(node.drain)
    return _SERVING


def accepts_requests(node: NodeView) -> bool:
    """Return whether a running node responds to clients and peers with its data."""
    match service_of(node):
        case Serving() | Drained():
            return True
        case WrongOptions() | WaitingToJoin():
            return False


def has_wrong_options(node: NodeView) -> bool:
    return isinstance(service_of(node), WrongOptions)


def is_waiting_to_join(node: NodeView) -> bool:
    return isinstance(service_of(node), WaitingToJoin)


def drain_of(node: NodeView) -> DrainRow | None:
    """Return the progress of the node's drain or leave, or None if it has none."""
    service = service_of(node)
    return service.progress if isinstance(service, Drained) else None
