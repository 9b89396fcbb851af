"""Determines whether each replica of a queue has its messages, from the positions in their logs.

A replica is behind if its Raft index or stream offset is below the highest one of a replication
window earlier. Before version 3.13, the Raft indexes include entries that aren't on disk yet, so a
replica is also behind if messages are stuck in the mailbox of its log writer.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from cluster.values.members import NodeId
from cluster.values.observer.evidence import Replica, ReplicaCondition, ReplicaRole
from masterless.adapters.erlang.rabbitmq.cluster import BrokerCluster, QueueAvailability
from masterless.adapters.erlang.rabbitmq.state import LogPosition, ReplicaSet
from masterless.adapters.replication import MEASURING, LagTracker, Reading

TICK_ALLOWANCE_US: Final = 3_000_000
"""Additional time for a replica whose position is refreshed only every 5 seconds."""
_REASONS: Final[dict[ReplicaCondition, str]] = {
    "current": "",
    "unknown": MEASURING,
    "behind": "its log is several seconds behind, so it can't confirm new messages",
}


class PositionTracker:
    """A tracker that compares the replicas of each queue and Raft group in successive polls."""

    def __init__(self) -> None:
        self._trackers: dict[tuple[str, NodeId], LagTracker] = {}
        self.is_measuring = False
        """Whether further readings are needed."""

    def update(self, cluster: BrokerCluster) -> None:
        previous, self._trackers = self._trackers, {}
        for queue in cluster.queue_availability:
            positions = _positions(cluster, queue)
            if not positions:
                continue
            newest = max(positions, key=lambda name: max(positions[name]))
            target = Reading(cluster.brokers[newest].read_at, max(positions[newest]))
            for name, position in positions.items():
                key, broker = (queue.replicas.raft_name, name), cluster.brokers[name]
                at = broker.read_at - (TICK_ALLOWANCE_US if broker.has_delayed_positions else 0)
                self._trackers[key] = previous.get(key) or LagTracker()
                self._trackers[key].update(target, Reading(at, position.written))
        self.is_measuring = any(each.state == "unknown" for each in self._trackers.values())

    def replicas_of(self, cluster: BrokerCluster, queue: QueueAvailability) -> Iterator[Replica]:
        """Yield the state of each running replica. The caller supplies the subject."""
        replicas = queue.replicas
        for name in sorted(replicas.members | replicas.unsynchronized):
            broker = cluster.brokers.get(name)
            impairment = broker.impaired.get(replicas.raft_name) if broker else None
            role: ReplicaRole = "leader" if name == replicas.leader else "follower"
            if impairment in ("joining", "non-voting"):
                role = "non-voter"
            if impairment in ("recovering", "joining"):
                yield Replica(name, role, "behind", reason="it is catching up", is_recovering=True)
            elif name in replicas.unsynchronized:
                reason = "its mirror lacks the older messages"
                yield Replica(name, role, "behind", reason=reason, is_idle=True)
            elif _has_hung_log_writer(cluster, name, replicas):
                reason = "its write-ahead log is stalled, so it can't confirm new messages"
                yield Replica(name, role, "behind", reason=reason, next_step="check its disk")
            elif tracker := self._trackers.get((replicas.raft_name, name)):
                step = f"check the disk and the network of {name}" * (tracker.state == "behind")
                reason = _REASONS[tracker.state]
                yield Replica(name, role, tracker.state, reason=reason, next_step=step)
            elif name in queue.usable and replicas.needs_majority:
                yield Replica(name, role, "unknown", reason="its position in the log is unknown")
            elif name in queue.usable:
                yield Replica(name, role, "current")


def _has_hung_log_writer(cluster: BrokerCluster, name: NodeId, replicas: ReplicaSet) -> bool:
    """Return whether the process that writes a Raft replica's log has stopped working.

    Before RabbitMQ 3.13, a position includes the entries that are only in memory.
    """
    if not replicas.needs_majority or replicas.kind == "stream" or name not in cluster.nodes:
        return False
    writer = "ra_log_wal" if replicas.name else "ra_coordination_log_wal"
    return any(row.name == writer and row.consumed_nothing for row in cluster.nodes[name].processes)


def _positions(cluster: BrokerCluster, queue: QueueAvailability) -> dict[NodeId, LogPosition]:
    """Return the reported position of each replica that follows the log."""
    replicas = queue.replicas
    found: dict[NodeId, LogPosition] = {}
    for name in sorted(replicas.members & cluster.brokers.keys()):
        broker = cluster.brokers[name]
        follows = name in queue.usable or broker.impaired.get(replicas.raft_name) == "non-voting"
        for key in (replicas.raft_name, (replicas.virtual_host, replicas.name)):
            if follows and replicas.needs_majority and key in broker.positions:
                found[name] = broker.positions[key]
    return found
