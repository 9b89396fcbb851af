"""The state of the RabbitMQ broker on one Erlang node."""

from __future__ import annotations

from typing import Literal, NamedTuple

from cluster.values.members import NodeId

Phase = Literal["running", "starting", "paused", "stopped"]
"""What a broker is doing. A paused broker has stopped itself to handle a network partition."""


class Alarm(NamedTuple):
    resource: str
    """RabbitMQ's name of the resource: `memory`, `disk` or `file_descriptor_limit`."""
    node: NodeId


class ReplicatedQueue(NamedTuple):
    """A quorum queue or a stream. Both types are available only while a majority of their replicas
    is available.
    """

    virtual_host: str
    name: str
    members: frozenset[NodeId]
    """The nodes that have a replica."""
    raft_name: str = ""
    """The name of a quorum queue's Raft process on each member. Empty for a stream."""


class Broker(NamedTuple):
    """The latest state of one broker."""

    phase: Phase
    partition_handling: str = "ignore"
    """The setting `cluster_partition_handling`."""
    members: frozenset[NodeId] = frozenset()
    """All nodes of the RabbitMQ cluster, including those that are down."""
    alarms: frozenset[Alarm] = frozenset()
    queues: frozenset[ReplicatedQueue] = frozenset()
    replicas: frozenset[str] | None = None
    """The names of the Raft processes that run on the node, or None if they are unknown."""
    in_maintenance: bool = False
