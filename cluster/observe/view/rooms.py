"""The rooms in a `ClusterView`: their instances, moves and recoveries. Recordings store the field names."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, Literal

import msgspec
from msgspec import Struct

from cluster.facts.envelope import Fact
from cluster.facts.node import StartReason
from cluster.values.members import NOBODY, NodeId
from cluster.values.rooms import Token
from cluster.values.snapshot import RoomState

if TYPE_CHECKING:
    NodeKey = NodeId | Any
    """The key of a table by node. The public API names nodes with `str`, and `Any` permits that lookup."""
else:
    NodeKey = NodeId


ROOMS_SEEN_MAX: Final = 20_000
"""Maximum number of rooms that are tracked individually, at about 1 kB each. Further rooms are only
counted.
"""
PLACES_MAX: Final = 4
"""Maximum number of instances per room. Those with the lowest tokens are dropped."""
TRAIL_MAX: Final = 4
"""Maximum number of facts that are kept per room."""
FLIGHTS_MAX: Final = 512
"""Maximum number of rooms whose latest move is kept."""
RECOVERIES_MAX: Final = 12
BURST_US: Final = 1_500_000
"""Similar room events of one node share a log line if they are at most this far apart."""


class RoomInstance(Struct, frozen=True):
    """One instance of a room, as its node reported it."""

    node: NodeId
    epoch: int
    """The node's epoch at the time of the report."""
    token: Token
    state: RoomState
    since: int
    """The time at which the instance entered this state."""
    bytes: int = 0
    """Size of the room's state, as last reported."""
    to: NodeId = NOBODY
    """The destination of a handoff."""
    superseded_at: int = msgspec.field(name="outrun", default=0)
    """The time at which a higher token superseded or fenced this instance, or 0."""


class RoomView(Struct, frozen=True):
    """The known state of one room."""

    name: str
    ring_position: int = msgspec.field(name="spot")
    """The room's position on the hash ring, from 0 to 2**32."""
    behaviour: str = ""
    instances: tuple[RoomInstance, ...] = msgspec.field(name="places", default=())
    """The room's instances. There are two if it runs on both sides of a split, and none while it
    has no host.
    """
    since: int = 0
    """The time at which the nodes in `instances` last changed."""
    why: StartReason | Literal[""] = ""
    """The reason for the last start. Empty if the room started before the dashboard connected."""
    took_us: int = 0
    """The duration of the last start."""
    lost_us: int = -1
    """The downtime during the last handoff, or -1 if there was no handoff."""
    trail: tuple[Fact, ...] = ()
    """The last `TRAIL_MAX` facts about the room, oldest first and without checkpoints."""
    keep: str = ""
    """The room's durability mode, or an empty string if no snapshot has reported it."""
    started_on: NodeId = NOBODY
    """The node whose instance started for the reason `why`, if known."""


RoomMoveKind = Literal["handoff", "death", "merge"]


class RoomMove(Struct, frozen=True):
    """A move of a room between nodes: a handoff, a takeover after a death, or a merge."""

    room: str
    ring_position: int = msgspec.field(name="spot")
    kind: RoomMoveKind
    source: NodeId
    to: NodeId
    began: int
    ended: int = 0
    """The time at which the move ended, or 0 while it is in progress."""
    bytes: int = 0
    lost_us: int = -1
    """The room's downtime, or -1 if it hasn't been reported."""
    abandoned: bool = msgspec.field(name="stayed", default=False)
    """Whether the move was abandoned, so that the room stayed on its source node."""


RecoveryBasis = Literal["killed", "gone", "paused", "believed dead"]
"""The event from which a recovery is timed: a kill by the lab, an observed exit, the pause of a
process that was then marked as dead, or the node's last sign of life.
"""


class RoomsRecovery(Struct, frozen=True):
    """The restart of a dead node's rooms on other nodes."""

    node: NodeId
    epoch: int
    began: int
    """The time at which the node was killed, paused, isolated or last heard from."""
    basis: RecoveryBasis
    rooms: int
    """Number of rooms that the node ran."""
    times: tuple[int, ...] = ()
    """For each recovered room, the microseconds from `began` until it served again, in ascending
    order.
    """
    nodes: tuple[NodeId, ...] = ()
    """The nodes that host the rooms now."""
    ended: int = 0
    """The time at which the last room recovered or the node proved to be alive, or 0."""

    @property
    def p50_us(self) -> int:
        """The median recovery time of the rooms that have recovered."""
        return self.times[(len(self.times) - 1) // 2] if self.times else 0

    @property
    def worst_us(self) -> int:
        """The longest recovery time so far."""
        return self.times[-1] if self.times else 0


BurstKind = Literal[
    "opened",
    "closed",
    "crashed",
    "restarted",
    "failed",
    "won",
    "lost",
    "fenced",
    "moved",
    "stayed",
    "died",
    "escalated",
]


class RoomEventBurst(Struct, frozen=True):
    """A group of similar room events that happened on one node in quick succession. The log shows
    the group as one line.
    """

    kind: BurstKind
    node: NodeId
    began: int
    at: int
    """The time of the latest event."""
    count: int
    rooms: tuple[str, ...]
    """The first two affected rooms."""
    others: tuple[NodeId, ...] = ()
    """The other nodes involved, in order of appearance."""
    worst_us: int = 0
    bytes: int = 0
    last: Fact | None = None
    """The latest fact. A burst of one event uses this fact's own log line."""


class RoomsView(Struct, frozen=True):
    """All known rooms."""

    by_name: dict[str, RoomView] = {}
    irregular: dict[str, None] = msgspec.field(name="odd", default={})
    """Names of the rooms that don't have exactly one serving instance. Health checks read only
    these.
    """
    instance_counts: dict[NodeId, int] = msgspec.field(name="held", default={})
    """Number of room instances on each node, including dead nodes."""
    latest_moves: dict[str, RoomMove] = msgspec.field(name="flights", default={})
    """The latest move of each room, in order of start time."""
    recoveries: tuple[RoomsRecovery, ...] = ()
    """The last `RECOVERIES_MAX` recoveries, oldest first."""
    bursts: dict[tuple[NodeId, BurstKind], RoomEventBurst] = {}
    """The bursts that can still grow."""
    unseen: int = 0
    """Number of facts that were ignored because `ROOMS_SEEN_MAX` was reached."""
