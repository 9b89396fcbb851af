"""Values that describe the runtime system of one Erlang node: its limits, locks and naming."""

from __future__ import annotations

from typing import Literal, NamedTuple

from cluster.values.members import NodeId

Resource = Literal["atoms", "processes", "ports", "files"]


class ResourceUse(NamedTuple):
    """The current use of a resource whose limit is fixed when the node starts."""

    resource: Resource
    used: int
    limit: int


class GlobalLock(NamedTuple):
    """A lock in the lock table of `global`."""

    resource: str
    """The resource that the lock protects, formatted for display."""
    holder: str
    """The pid of the process that holds the lock, as it appears on its own node."""
    node: NodeId
    is_registry_lock: bool = False
    """Whether this is the lock that `global` itself takes to register a name or to admit a node."""
    held_s: float = 0.0
    """Seconds between the first and the latest read that found the lock, without a release."""


class DistributionSettings(NamedTuple):
    """The settings that decide which other nodes a node can connect to."""

    long_names: bool | None = None
    """True for `-name`, False for `-sname`, and None if the node didn't report it."""
    protocol: str = "inet_tcp"
    """The value of `-proto_dist`."""


class TickSettings(NamedTuple):
    """The settings with which a node detects a silent peer."""

    time_s: int
    """The value of `net_ticktime`."""
    intensity: int = 4
    """The value of `net_tickintensity`."""
    is_changing: bool = False
    """Whether the node is in the transition to `time_s`. Until that ends, the node tolerates the
    longer of its two times, and sends the ticks of the shorter one.
    """

    @property
    def interval_s(self) -> float:
        """Seconds between the node's ticks on an idle connection."""
        return self.time_s / self.intensity

    @property
    def longest_silence_s(self) -> float:
        """Seconds for which the node can send nothing. It omits the tick after a message."""
        return 2 * self.interval_s
