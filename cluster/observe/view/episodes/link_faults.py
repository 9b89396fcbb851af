"""A cut link or a slow node, with the probes that show its effect. Such a fault has no stages, and it
often opens no incident. Recordings store these types, so they can only grow at their end.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from msgspec import Struct

from cluster.values.members import NodeId


class LinkFault(NamedTuple):
    kind: Literal["one-way cut", "cut", "delay"]
    nodes: tuple[NodeId, ...]
    """The slow node, or the two ends of a cut. A one-way cut drops the packets of the first end."""


class ProbeMessage(Struct, frozen=True, array_like=True, gc=False):
    """One traced message of a probe."""

    kind: str
    source: NodeId
    target: NodeId
    has_arrived: bool = True
    round_trip_us: int = 0
    """For the reply to a direct ping, the time since that ping by the prober's clock."""


class LinkEpisode(Struct, frozen=True, array_like=True, gc=False):
    fault: LinkFault
    began: int
    messages: tuple[ProbeMessage, ...] = ()
    """The best example that the nodes have traced so far, in causal order."""
