"""A node's own statement of the requests that it can't serve."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from cluster.values.members import NodeId
from cluster.values.snapshot import PathProblem


class Availability(Struct, frozen=True, array_like=True, gc=False):
    """The partitions for which requests through a node fail at the default quorums.

    The node counts on the disks and the replicas of its peers, because only they know their state.
    """

    unreadable: int = 0
    """Number of partitions whose stored keys the node can't read."""
    unwritable: int = 0
    """Number of partitions that the node can't write."""
    reason: str = ""
    """The cause of those failures, as a clause about the node, such as "it is stopping"."""
    silent_peers: tuple[NodeId, ...] = ()
    """The live members that don't respond over their direct link."""
    blocked_ports: tuple[PathProblem, ...] = ()
    """The peers to which the node can't connect, although it uses a connection from them."""
    stopped_keepers: tuple[NodeId, ...] = ()
    """The absent members that are off the ring with their data, so that the node awaits all absent
    members.
    """

    def without_failures(self) -> Availability:
        return replace(self, unreadable=0, unwritable=0, reason="")
