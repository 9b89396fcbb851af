"""Combines the states of the brokers into one cluster, and finds the usable replicas in it."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import NamedTuple

from cluster.observe.polling.findings import connected_components
from cluster.values.members import NodeId
from masterless.adapters.erlang.rabbitmq.state import Broker, FullQueue, Phase, ReplicaSet
from masterless.adapters.erlang.replies import NodeStates, UnreachableNodes


class QueueAvailability(NamedTuple):
    """The replicas that a queue or Raft group can use on the best side of any partition."""

    replicas: ReplicaSet
    usable: frozenset[NodeId]
    needed: int
    stopped: frozenset[NodeId] = frozenset()
    """The running brokers whose replica has stopped."""

    @property
    def spare_replicas(self) -> int:
        """Number of usable replicas that can fail. It is negative if too few are usable."""
        return len(self.usable) - self.needed


class BrokerCluster:
    """The responding brokers, and what is known about the members that don't respond."""

    def __init__(self, states: NodeStates, unreachable: UnreachableNodes) -> None:
        self.nodes = states
        self.unreachable = unreachable
        self.brokers: Mapping[NodeId, Broker] = {
            name: state.broker for name, state in sorted(states.items()) if state.broker
        }
        lists = {name: self.brokers[name].members for name in self.nodes_in_phase("running")}
        groups = connected_components(
            filter(lists.get, lists), lambda x, y: y in lists[x] and x in lists[y]
        )
        groups.sort(key=lambda group: (-len(group), -len(lists[group[0]])))
        self.groups = groups
        """The running brokers, grouped by the cluster that they belong to. The first group is the
        inspected cluster.
        """
        self.outsiders = frozenset(name for group in groups[1:] for name in group)
        self.serving = [name for name in lists if name not in self.outsiders]
        sources = groups[0] if groups else self.brokers
        self.members = frozenset(n for name in sources for n in self.brokers[name].members)

    def nodes_in_phase(self, phase: Phase) -> list[NodeId]:
        return [name for name, broker in self.brokers.items() if broker.phase == phase]

    def format_command(self, tool: str, node: NodeId, action: str) -> str:
        """Format a command line that runs `action` on `node` with the RabbitMQ tool `tool`."""
        long_names = self.nodes[node].distribution.long_names if node in self.nodes else None
        if long_names is None:
            long_names = "." in node.partition("@")[2]
        return f"{tool}{' --longnames' if long_names else ''} -n {shlex.quote(node)} {action}"

    def format_commands(self, tool: str, nodes: Iterable[NodeId], action: str) -> str:
        """List one command for each node. Each command is useful even if another one fails."""
        return " and ".join(self.format_command(tool, node, action) for node in nodes)

    def serving_peers(self, observer: NodeId) -> frozenset[NodeId]:
        """Return the cluster's running brokers that `observer` can reach, including itself."""
        state = self.nodes[observer]
        return frozenset(
            name
            for name in {observer, *state.connected} - self.unreachable.hung
            if (name in self.serving or name not in self.brokers)
            and (not state.mnesia_nodes or name in state.mnesia_nodes)
        )

    @cached_property
    def queue_availability(self) -> list[QueueAvailability]:
        """The availability of each queue and Raft group, in alphabetical order."""
        sides: dict[frozenset[NodeId], set[ReplicaSet]] = {}
        for name in self.serving:
            sides.setdefault(self.serving_peers(name), set()).update(
                self.brokers[name].replica_sets
            )
        best: dict[tuple[str, str, str], QueueAvailability] = {}
        for peers, replica_sets in sides.items():
            for replicas in replica_sets:
                found = self._availability_among(replicas, peers)
                key = replicas.virtual_host, replicas.name, replicas.raft_name
                if key not in best or found.spare_replicas > best[key].spare_replicas:
                    best[key] = found
        return [best[key] for key in sorted(best)]

    @cached_property
    def full_queues(self) -> dict[ReplicaSet, FullQueue]:
        """The queues that reject new messages or might reject them, in alphabetical order."""
        reports = {
            (queue.virtual_host, queue.name): queue
            for name in self.serving
            for queue in self.brokers[name].full_queues
        }
        queues = (each.replicas for each in self.queue_availability)
        return {
            queue: reports[queue.virtual_host, queue.name]
            for queue in queues
            if (queue.virtual_host, queue.name) in reports
        }

    def _availability_among(
        self, replicas: ReplicaSet, peers: frozenset[NodeId]
    ) -> QueueAvailability:
        impaired: dict[NodeId, str] = {
            name: impairment
            for name in replicas.members & self.brokers.keys()
            if (impairment := self.brokers[name].impaired.get(replicas.raft_name))
        }
        if leader := self.brokers.get(replicas.leader):
            for name in leader.non_voters.get(replicas.raft_name, ()):
                impaired.setdefault(name, "non-voting")
        if replicas.kind == "stream":
            # The other replicas of a stream stop while it has no writer, and return with it.
            has_writer = replicas.leader in peers and replicas.leader not in impaired
            impaired = {n: why for n, why in impaired.items() if has_writer or n == replicas.leader}
        voters = sum(impaired.get(n) not in ("joining", "non-voting") for n in replicas.members)
        usable = (replicas.members & peers).difference(impaired if replicas.is_live else peers)
        if usable:  # Electing replicas count, unless no replica has a leader.
            usable |= {name for name, why in impaired.items() if why == "electing"} & peers
        needed = voters // 2 + 1 if replicas.needs_majority else 1
        stopped = frozenset(name for name, why in impaired.items() if why == "stopped")
        if replicas.kind == "stream":  # A broken link stops a replica, and has its own finding.
            stopped = frozenset(name for name in stopped if peers <= self.serving_peers(name))
        return QueueAvailability(replicas, usable, needed, stopped)
