"""The state of the RabbitMQ broker on one Erlang node."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal, NamedTuple

from cluster.values.members import NOBODY, NodeId

Phase = Literal["running", "starting", "paused", "stopped"]
"""What a broker is doing. A paused broker has stopped itself to handle a network partition."""
MetadataStore = Literal["mnesia", "khepri", "migrating"]
"""The database that holds the cluster's metadata. A migration goes from Mnesia to Khepri."""
ReplicaKind = Literal[
    "quorum queue", "stream", "classic queue", "mirrored queue", "transient queue",
    "metadata store", "stream coordinator",
]  # fmt: skip
Impairment = Literal["stopped", "recovering", "electing", "joining", "non-voting"]
"""The reason why a replica on a running broker doesn't count towards a majority. A joining replica
becomes a voter when it has caught up. An electing replica has no leader, but can still vote.
"""


LogName = str | tuple[str, str]
"""The name of a Raft process, or the virtual host and the name of a queue."""


class LogPosition(NamedTuple):
    """The last entry that a replica has stored, and the last one that it knows to be committed."""

    written: int
    committed: int


class Alarm(NamedTuple):
    resource: str
    """RabbitMQ's name of the resource, such as `memory`, `disk` or `file_descriptor_limit`."""
    node: NodeId


class FullListener(NamedTuple):
    """A client port that has as many connections as it may accept."""

    port: int
    limit: int
    setting: str
    """The name of the setting that contains the limit."""


class FullQueue(NamedTuple):
    """A queue that rejects new messages, or might reject them, because of its `max-length`."""

    virtual_host: str
    name: str
    limit: int
    is_nearly_full: bool = False
    """Whether this is a quorum queue that has room, but still rejects its publishers if it was full."""
    is_held_by_dead_letters: bool = False
    """Whether the queue has so many undelivered dead letters that consumers can't make enough room."""


RESUME_SHARE: Final = 0.8
"""The share of its limit to which a full quorum queue must drain before its publishers can resume."""
TenantKind = Literal["vhost", "user"]


class Permission(NamedTuple):
    """A user, and a virtual host to which that user may connect."""

    user: str
    vhost: str


class TenantLimit(NamedTuple):
    """The number of connections that a virtual host or a user may have in the whole cluster."""

    kind: TenantKind
    name: str
    limit: int


class ReplicaSet(NamedTuple):
    """The replicas of a queue, or of one of RabbitMQ's own Raft groups."""

    kind: ReplicaKind
    members: frozenset[NodeId]
    """The nodes that have a replica. Mirrors that aren't synchronized are excluded."""
    leader: NodeId = NOBODY
    raft_name: str = ""
    """The name of the Raft or stream process on each member. Empty for classic queues."""
    virtual_host: str = ""
    name: str = ""
    is_live: bool = True
    """False if RabbitMQ has marked a classic or mirrored queue as crashed or stopped."""
    unsynchronized: frozenset[NodeId] = frozenset()
    """The mirrors that lack older messages."""

    @property
    def needs_majority(self) -> bool:
        return self.kind not in ("classic queue", "mirrored queue", "transient queue")


class Broker(NamedTuple):
    """The latest state of one broker."""

    phase: Phase
    partition_handling: str = "ignore"
    """The setting `cluster_partition_handling`, which has no effect with Khepri."""
    members: frozenset[NodeId] = frozenset()
    """All nodes of the RabbitMQ cluster, including those that are down. Empty if unknown."""
    alarms: frozenset[Alarm] = frozenset()
    replica_sets: frozenset[ReplicaSet] = frozenset()
    impaired: Mapping[str, Impairment] = {}
    """The local Raft and stream replicas that aren't usable, by `ReplicaSet.raft_name`."""
    in_maintenance: bool = False
    store: MetadataStore | None = None
    preferred_nodes: frozenset[NodeId] = frozenset()
    """The nodes that `pause_if_all_down` lists."""
    closed_ports: frozenset[int] = frozenset()
    """The client ports whose listeners are stopped or suspended."""
    stopped_virtual_hosts: frozenset[str] = frozenset()
    positions: Mapping[LogName, LogPosition] = {}
    """The positions of the local Raft and stream replicas."""
    read_at: int = 0
    """The time at which `positions` was read."""
    has_delayed_positions: bool = False
    """Whether the Raft positions come from a table that is refreshed only periodically."""
    non_voters: Mapping[str, frozenset[NodeId]] = {}
    """The members without a vote, for the groups that this broker leads and that lack a member."""
    version: str = ""
    """The version of RabbitMQ, or an empty string if the broker doesn't report it."""
    full_listeners: tuple[FullListener, ...] = ()
    tenant_connections: Mapping[TenantLimit, int] = {}
    """The number of this broker's connections that count towards each limit."""
    virtual_hosts: frozenset[str] = frozenset()
    permissions: frozenset[Permission] | None = None
    """None if the permissions are unknown. They are read only if some tenant has a limit."""
    localhost_users: Mapping[str, int] = {}
    """The number of this broker's connections for each user that is limited to localhost."""
    full_queues: frozenset[FullQueue] = frozenset()
    """The full queues that this broker leads."""
