"""The value types that describe an external system beyond the membership of its nodes.

Adapters return these values in a `cluster.observe.polling.poll.Poll`, and facts carry them to the dashboard.
Field order is part of the recording format. Add new fields at the end, each with a default.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from cluster.values.members import NodeId

NOT_REPORTED: Final = -1
"""The value of a counter or rate that the system doesn't report."""


class GroupView(Struct, frozen=True, array_like=True):
    """The members of one group, as seen by one node.

    A group is a set of nodes that a library tracks separately from the cluster's membership.
    """

    kind: str
    """The system's term for this kind of group, such as "Horde registry" or "PubSub shard"."""
    name: str
    members: tuple[NodeId, ...]
    """The nodes that the reporting node considers live members, including itself if it is one."""
    down: tuple[NodeId, ...] = ()
    """The nodes that the reporting node still lists as members, but considers dead."""


class RingTerms(Struct, frozen=True, array_like=True):
    """The terms that a system uses for the parts of a ring.

    Each term is singular. It is in lower case unless the system capitalizes it.
    """

    ring: str = "ring"
    """The thing that has a ring of its own, such as "keyspace" or "database"."""
    range: str = "range"
    """A contiguous part of the ring, such as "token range" or "shard"."""
    replica: str = "replica"
    """A node's part in a range, such as "copy" or "owner"."""
    key: str = "key"
    """The value that is hashed, such as "partition key" or "document id"."""
    quorum: str = "quorum"


class RingLayout(Struct, frozen=True, array_like=True, cache_hash=True):
    """The exact ranges of one ring and their owners, as one node sees them.

    Range `i` contains the positions after `ends[i - 1]`, up to and including `ends[i]`. Range 0
    starts at `lowest`, and also contains the positions after the last end. A gap is a range without
    owners. Two nodes agree on a ring if their layouts are equal, so `members` must be sorted.
    `cluster.observe.rings.ring_ranges.build_layout` returns a layout in this form.
    """

    members: tuple[NodeId, ...]
    """All owners, and all members that could own ranges but own none. An owner doesn't have to be a
    node of the cluster.
    """
    ends: tuple[int, ...]
    """The last position of each range, in ascending order."""
    owners: tuple[tuple[int, ...], ...]
    """The owners of each range, as indexes into `members`."""
    lowest: int = 0
    highest: int = 2**32 - 1
    """The last position on the ring. Positions must fit in a signed 64-bit integer."""
    replicas: int = 1
    """Configured number of owners for each range."""
    quorum: int = 0
    """Number of live owners that a range needs for a quorum, or 0 if the system has no quorums."""
    hash_function: str = ""
    """A key of `cluster.observe.rings.key_hashes.KEY_HASHES`, or an empty string if keys can't be looked up."""
    terms: RingTerms = RingTerms()
    hex_digits: int = 0
    """Number of hexadecimal digits with which the system writes a position, or 0 for decimal."""


class PeerTraffic(Struct, frozen=True, array_like=True, gc=False):
    """A node's cumulative counters for its connection to one peer, and the current send queue.

    A counter may restart from zero when the connection is replaced.
    """

    messages_sent: int = NOT_REPORTED
    bytes_sent: int = NOT_REPORTED
    queued_bytes: int = NOT_REPORTED
    """Number of bytes that are waiting to be sent to the peer."""


class NamedProcess(Struct, frozen=True, array_like=True, gc=False):
    """A process that is registered under a name that should be unique in the cluster."""

    registry: str
    """The scope in which the name is unique, such as "Shop.Registry" or ":global"."""
    name: str
    node: NodeId
    """The node on which the process runs."""
    process: str = ""
    """The process ID for display. It must not depend on which node reported the process."""
    restarted_by: str = ""
    """The supervisor that restarts the process on another node after a failure, or an empty string
    if none is known.
    """


StageState = Literal["waiting", "running", "done", "manual"]
"""The state of a recovery stage. A "waiting" stage will start automatically. A "manual" stage
doesn't happen unless an operator acts.
"""


class RecoveryStage(Struct, frozen=True, array_like=True, gc=False):
    """One step of an external system's recovery from the failure of a node."""

    subject: NodeId
    """The node that failed."""
    label: str
    """The system's name for the stage, at most 16 characters long, such as "Copies catch up"."""
    state: StageState
    detail: str = ""
    """One sentence that describes the stage. For a "manual" stage, it says what to do."""
    done: int = 0
    total: int = 0
    """Amount of work in the stage, or 0 if it is unknown."""
    unit: str = ""
    """Plural noun for `done` and `total`, such as "copies"."""
    started_at: int = 0
    """Start time in microseconds since the Unix epoch. If it is 0, the time of the first poll that
    reports the stage as running is used.
    """
    ended_at: int = 0
    """End time in microseconds since the Unix epoch. If it is 0, the time of the first poll that
    reports the stage as done is used.
    """
    after_return: bool = False
    """Whether the stage can start only after the node has returned."""


class SkippedCheck(Struct, frozen=True, array_like=True, gc=False):
    """A health check that an adapter couldn't perform."""

    subject: str
    """A noun phrase that completes "Could not check ...", such as "the alarms"."""
    reason: str
    """A clause that says why, such as "permission denied"."""
    nodes: tuple[NodeId, ...] = ()
    """The nodes on which the check failed. Empty if the check concerns the whole cluster."""
    is_lasting: bool = False
    """Whether the check is known to fail until an operator changes something, such as a permission.
    `status --wait` waits for any other check.
    """


# --- cluster-wide values, which are derived from the reports of all nodes --------------------------


class GroupOpinion(Struct, frozen=True, array_like=True):
    """One view of a group's membership, and the nodes that report this view."""

    observers: tuple[NodeId, ...]
    members: tuple[NodeId, ...]
    down: tuple[NodeId, ...] = ()


class ObservedGroup(Struct, frozen=True, array_like=True):
    """A group's membership, as reported by all responding nodes that run the group."""

    kind: str
    name: str
    opinions: tuple[GroupOpinion, ...]
    """The distinct views, most common first."""


class RingOpinion(Struct, frozen=True, array_like=True):
    """One layout of a ring, and the nodes that use it."""

    observers: tuple[NodeId, ...]
    layout: RingLayout


class ObservedRing(Struct, frozen=True, array_like=True):
    """A named ring, or a set of named rings that have identical layouts.

    Rings are combined only if every node reports the same layout for them.
    """

    names: tuple[str, ...]
    """The first few names in alphabetical order, with the system's own rings last."""
    count: int
    """Number of rings, which can exceed the number of names."""
    opinions: tuple[RingOpinion, ...]
    """The distinct layouts, most common first."""
    missing_on: tuple[NodeId, ...] = ()
    """The nodes that report other rings, but not this one."""

    @property
    def layout(self) -> RingLayout:
        """The layout that most nodes use."""
        return self.opinions[0].layout

    @property
    def all_nodes_agree(self) -> bool:
        """Whether all nodes that have the ring use the same layout."""
        return len(self.opinions) == 1


class LinkTraffic(Struct, frozen=True, array_like=True, gc=False):
    """The traffic in one direction between two nodes, as the sender measures it."""

    source: NodeId
    target: NodeId
    messages_per_s: float = NOT_REPORTED
    bytes_per_s: float = NOT_REPORTED
    queued_bytes: int = NOT_REPORTED
    hints: int = 0
    """The hints that the source stores for the target."""


class ProcessMove(Struct, frozen=True, array_like=True, gc=False):
    """A record of the restart of a named process that was running on a failed node."""

    registry: str
    name: str
    restarted_by: str
    node: NodeId
    """The node on which the process runs now, or an empty string if it hasn't been seen again."""
    at: int
    """Time of the first poll that showed the process again, or 0."""


class NodeRecovery(Struct, frozen=True, array_like=True):
    """Measurements of how an external system recovered from a node's most recent failure."""

    subject: NodeId
    began: int
    """Time of the node's last response, or of the first poll that showed the failure."""
    stages: tuple[RecoveryStage, ...]
    moves: tuple[ProcessMove, ...] = ()
    """The first few named processes that the node ran. Those that haven't restarted come first."""
    processes: int = 0
    """Number of named processes that the node ran."""
    destinations: tuple[tuple[NodeId, int], ...] = ()
    """Number of those processes that each node runs now."""
