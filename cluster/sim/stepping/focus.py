"""The operations that step mode follows: their messages, timers, progress and replicas."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from cluster.node.masters.replication import write_stamp_of
from cluster.node.node import Node
from cluster.protocol.messages import GetRequest, Ping, ReadResponse, WriteResponse
from cluster.protocol.records.versions import (
    EMPTY,
    Versions,
    contains_or_supersedes,
    was_ever_written,
)
from cluster.protocol.store.operations import Operation
from cluster.protocol.store.ring import Ring, partition_of
from cluster.sim.hosts import Host
from cluster.sim.network import RESPONSE_TIMEOUT_US
from cluster.sim.simulator import World
from cluster.sim.stepping.contents import (
    display_values,
    format_state,
    format_values,
    join_words,
    stored_values,
    summarize_message,
)
from cluster.sim.stepping.gate import MessageGate, SentMessage
from cluster.sim.stepping.steps import CLIENT, StepReplica, StepTimer
from cluster.values.members import SUSPECT, NodeId

_PROBE_TIMERS = {
    "ping": ("ping timeout", "asks other nodes to ping {target}"),
    "probed": ("probe timeout", "concludes that its probe of {target} has failed"),
    "nack": ("nack timeout", "reports with a nack that {target} has not responded"),
}
"""The name of each timer of a probe, and what its node does when it fires."""
_Deadline = tuple[Host, int, str, str]
"""A timer's node, its time on that node's clock, its name, and what the node does when it fires."""


class UserRequest(Struct, eq=False):
    """A read or a write of the user."""

    label: str
    key: bytes
    reads: bool
    deadline: int
    """The time at which the client gives up."""
    result: str = ""
    """What the client learned, as the rest of a sentence. Empty while the client waits."""
    node: str = ""
    """The node that the client talks to."""
    prepares: bool = False
    """Whether a write still waits for the read that fetches its causal context."""
    request: SentMessage | None = None
    flights: list[SentMessage] = []
    """The followed messages that were sent while this was the latest operation."""

    @property
    def title(self) -> str:
        """The label at the start of a sentence. A command keeps its case."""
        return self.label

    def finish(self, response: object, *, write_sent: bool) -> None:
        """Record the result. Without a response, a write that was sent might have been applied."""
        if isinstance(response, ReadResponse):
            self.result = f"returned {format_values(response.versions)}"
        elif isinstance(response, WriteResponse) and response.outcome == "ok":
            self.result = "was saved"
        elif response is None and not write_sent:
            self.result = "failed without a response"
        elif response is None or isinstance(response, WriteResponse):
            self.result = "ended with an unknown outcome"
        else:
            self.result = summarize_message(response)


class Probe(Struct, eq=False):
    """A probe that the user follows."""

    sender: str
    target: str
    started: bool = False
    flights: list[SentMessage] = []

    @property
    def label(self) -> str:
        return f"the probe of {self.target} by {self.sender}"

    @property
    def title(self) -> str:
        return f"The probe of {self.target} by {self.sender}"


class RequestTracker:
    """Decides which messages and timers belong to the user's operations."""

    def __init__(self, world: World, gate: MessageGate) -> None:
        self._world, self._gate = world, gate
        self.calls: list[UserRequest] = []
        self.latest: UserRequest | Probe | None = None
        self._pings: list[tuple[str, Ping]] = []
        """The followed pings, each with its sender."""
        self._last_ring: Ring | None = None

    @property
    def tracked_keys(self) -> list[bytes]:
        return list(dict.fromkeys(call.key for call in self.calls))

    def forget_finished(self) -> None:
        """Stop following the probes, and the reads and writes that have no message in flight."""
        in_flight = {flight.key for flight in self._gate.flights if flight.followed}
        self.calls = [call for call in self.calls if not call.result or call.key in in_flight]
        self.latest, self._pings = self.calls[-1] if self.calls else None, []

    def track_if_related(self, message: SentMessage) -> None:
        """Mark a new message as followed if it belongs to an operation. The gate has already marked
        the responses to followed messages. The read that precedes a put isn't followed.
        """
        body, cause, probe = message.body, self._gate.delivering, self.latest
        if isinstance(body, Ping):
            if isinstance(probe, Probe) and not probe.started:
                probe.started = (message.sender, message.receiver) == (probe.sender, probe.target)
                message.followed = probe.started
            message.followed |= cause is not None and cause.followed and cause.kind == "ping-req"
            if message.followed:
                self._pings.append((message.sender, body))
        elif message.kind == "ping-req":
            probes = ((sender, ping.number) for sender, ping in self._pings)
            message.followed = (message.sender, getattr(body, "number", 0)) in probes
        elif message.kind == "heartbeat":
            self._track_read_heartbeat(message)
        elif message.kind == "read" or isinstance(getattr(body, "request", None), GetRequest):
            message.followed = self._has_open_read(message.key)
        elif message.kind in ("request", "forward", "write", "repair", "hint"):
            message.followed = message.key in self.tracked_keys
        if message.followed and self.latest is not None:
            self.latest.flights.append(message)

    def _track_read_heartbeat(self, message: SentMessage) -> None:
        """Follow the heartbeats with which a majority's master confirms a read."""
        if self._world.config.architecture.kind != "majority":
            return
        for host, op in self._open_operations():
            if host.name == message.sender and isinstance(op.request, GetRequest):
                ahead = self._gate.first_message_ahead_of(message)
                message.key = op.request.key
                repeats = ahead is not None and ahead.followed and ahead.kind == "heartbeat"
                message.followed |= self._has_open_read(message.key) and not repeats

    def _has_open_read(self, key: bytes) -> bool:
        return any(call.reads and call.key == key and not call.result for call in self.calls)

    def _open_operations(self) -> Iterator[tuple[Host, Operation]]:
        """Yield the open operations on the followed keys, on all nodes."""
        keys = self.tracked_keys
        for host in self._world.hosts.values():
            if host.node is not None:
                operations = host.node.coordinator.operations.open.values()
                yield from ((host, op) for op in operations if op.request.key in keys)

    def is_queued_at_master(self) -> bool:
        """Return whether an operation waits behind other requests in a running master's queue."""
        operations = list(self._open_operations())
        return not any(op.suboperation for _, op in operations) and any(
            host.running and host.node is not None and host.node.policy.queued()
            for host, _ in operations
        )

    # --- timers and progress ---------------------------------------------------------------------

    def pending_timers(self) -> list[StepTimer]:
        """Return the timeouts that the operations and the held messages depend on, soonest first."""
        now = self._world.now
        due = [
            (call.deadline, CLIENT, f"client's {_operation_name(call.reads)} timeout", _CLIENT_EFFECTS[call.reads])
            for call in self.calls
            if not call.result
        ]  # fmt: skip
        for host, at, name, action in (*self._operation_deadlines(), *self._probe_deadlines()):
            if host.running:
                node = host.name
                due.append(
                    (host.clock.to_sim_us(at, now), node, f"{name} on {node}", f"{node} {action}")
                )
        for f in self._gate.waiting_messages():
            if (
                f.fate == "held"
                and f.uses_peer_tcp
                and self._gate.first_message_ahead_of(f) is None
            ):
                link, at = f"{f.sender}-{f.receiver}", f.arrived_at + RESPONSE_TIMEOUT_US
                effect = f"the {link} connection closes, and all messages on it are lost"
                due.append((at, f.sender, f"TCP timeout on {link}", effect))
        return [
            StepTimer(node, label, at - now, effect)
            for at, node, label, effect in sorted(set(due))
            if at > now
        ]

    def _operation_deadlines(self) -> Iterator[_Deadline]:
        for host, op in self._open_operations():
            assert host.node is not None
            config, reads = host.node.config.data, isinstance(op.request, GetRequest)
            silent = join_words([n for n in op.pending if n != host.name and n not in op.replaced])
            if op.executing and silent:
                if reads and op.candidates and not op.answered:
                    at = op.started + host.node.coordinator.reads.speculation_delay()
                    yield host, at, "slow-read timer", "sends the read to one more node"
                at = op.executing_since + config.replica_timeout_us
                action = f"treats {silent} as unresponsive, and tries another node if it can"
                yield host, at, "replica timeout", action
            if not op.answered and not op.suboperation:
                at = op.started + config.operation_timeout_us
                action = f"stops waiting, and {'ends the read' if reads else 'reports an unknown outcome'}"
                yield host, at, f"{_operation_name(reads)} timeout", action

    def _probe_deadlines(self) -> Iterator[_Deadline]:
        for sender, ping in self._pings:
            host = self._world.host(sender)
            for timer, (name, action) in _PROBE_TIMERS.items():
                if at := host.timers.get((timer, str(ping.number))):
                    yield host, at, name, action.format(target=ping.target)

    def describe_progress(self) -> str:
        """Return the state of the latest operation, as the rest of a sentence."""
        latest = self.latest
        if isinstance(latest, Probe):
            return self._describe_probe_progress(latest)
        if latest is None or latest.result:
            return latest.result if latest else ""
        if (host := self._world.hosts.get(NodeId(latest.node))) is not None and host.paused:
            return f"waits for {latest.node}, which is paused"
        if latest.prepares:
            return "waits for the read of its causal context"
        if (request := latest.request) is not None and request.fate != "delivered":
            return f"waits for its request to reach {latest.node}"
        if request is not None and request.reply is not None:
            return "waits for its reply to reach the client"
        return self._describe_request_progress(latest)

    def _describe_probe_progress(self, probe: Probe) -> str:
        if any(host.name == probe.sender for host, *_ in self._probe_deadlines()):
            return "waits for an ack"
        node = self._world.host(probe.sender).node
        if node is None or (state := node.members.state(NodeId(probe.target))) is None:
            return "has ended" if probe.started else "was not sent"
        view = f"{probe.sender} considers {probe.target} {format_state(state)}"
        if probe.started:
            return f"has ended, and {view}"
        return f"was not sent, because {view}" if state > SUSPECT else "was not sent"

    def _describe_request_progress(self, latest: UserRequest) -> str:
        """Return what the nodes that work on a read or a write are waiting for."""
        progress = "waits for its result"
        for host, op in self._open_operations():
            missing, reads = op.quorum - len(op.done), isinstance(op.request, GetRequest)
            if op.request.key != latest.key or op.answered or reads != latest.reads:
                continue
            if self._queries_extra_replicas(op):
                return "has found no value, and waits for the other nodes"
            if missing > 0:
                return (
                    f"waits for {missing} more {'value' if reads else 'ack'}{'s' * (missing > 1)}"
                )
            if self._world.config.architecture.kind == "majority" and not op.relayed_to:
                return "waits for acks from a majority"
            if host.name == latest.node and (nodes := op.relayed_to or join_words([*op.pending])):
                progress = f"waits for a response from {nodes}"
        return progress

    def nodes_querying_extra_replicas(self) -> set[str]:
        """Return the nodes whose read asks more than R nodes, because it has found no value."""
        return {
            host.name for host, op in self._open_operations() if self._queries_extra_replicas(op)
        }

    def _queries_extra_replicas(self, op: Operation) -> bool:
        asks_all = op.values and op.pending and not op.candidates and not op.answered
        exceeds_quorum = len(op.values) + len(op.pending) > op.quorum
        reads = isinstance(op.request, GetRequest)
        return bool(reads and asks_all and exceeds_quorum and not was_ever_written(op.versions))

    # --- roles and replicas ----------------------------------------------------------------------

    def roles_by_node(self) -> dict[str, str]:
        """Return the part that each node plays in the latest operation."""
        latest, architecture = self.latest, self._world.config.architecture.kind
        if latest is None:
            return {}
        if isinstance(latest, Probe):
            helpers = {f.receiver: "helper" for f in latest.flights if f.kind == "ping-req"}
            return helpers | {latest.sender: "prober", latest.target: "target"}
        owners = self._owners(latest.key)
        roles = dict.fromkeys(owners, "worker" if architecture == "primary" else "replica")
        if architecture != "masterless":
            masters = (node.policy.rule().master for node in self._nodes())
            return (
                {latest.node: "entry point"} | roles | {name: "master" for name in masters if name}
            )
        sent = [f for f in latest.flights if f.kind == _operation_name(latest.reads)]
        roles = {flight.receiver: "fallback" for flight in sent} | roles
        roles[latest.node] = (
            "coordinator" if latest.reads or latest.node in owners else "entry point"
        )
        return roles | {flight.sender: "coordinator" for flight in sent}

    def describe_expected_read(self, key: bytes) -> str:
        """Return a sentence about a read of a key at this moment. It prefers a stale replica."""
        architecture, stored = self._world.config.architecture.kind, self.versions_by_node(key)
        partition = partition_of(key, self._world.config.ring.partitions)
        nodes = [node for node in self._nodes() if self._world.host(node.name).running]
        nodes.sort(key=lambda node: self._is_newest(stored.get(node.name, EMPTY), stored))
        for node in nodes:
            name, versions = node.name, stored.get(node.name, EMPTY)
            result = f'"{format_values(versions)}"' if display_values(versions) else "no value"
            if node.policy.rule().leads and architecture in ("primary", "majority"):
                source = "a worker" if architecture == "primary" else "a majority"
                return f"The master {name} answers a read only after {source} has responded."
            if node.policy.rule().leads:
                return f"A read through the master {name} would return {result}."
            has_partition = (
                node.placement.owns(partition) and partition not in node.coordinator.reads.receiving
            )
            if architecture == "masterless" and has_partition and not node.members.leaving:
                if not was_ever_written(versions):
                    return (
                        f"{name} has no value, so a read through {name} would ask the other nodes."
                    )
                return f"A read with R=1 through {name} would return {result}."
        if architecture in ("failover", "majority"):
            return "No master can serve a read. Leave step mode to let a node take over."
        return "" if architecture == "masterless" else "No master can serve a read."

    def _nodes(self) -> list[Node]:
        return [host.node for host in self._world.hosts.values() if host.node is not None]

    def cache_ring(self) -> None:
        """Keep the ring, so that the replicas stay known if the next step kills the last node."""
        self._last_ring = self._ring()

    def _ring(self) -> Ring | None:
        return next((node.placement.ring for node in self._nodes()), self._last_ring)

    def _owners(self, key: bytes) -> tuple[str, ...]:
        partition, ring = partition_of(key, self._world.config.ring.partitions), self._ring()
        return ring.owners[partition] if ring is not None else ()

    def versions_by_node(self, key: bytes) -> dict[str, Versions]:
        """Return the versions of a key on each disk that has the key."""
        partition = partition_of(key, self._world.config.ring.partitions)
        records = ((n, host.disk.record(partition, key)) for n, host in self._world.hosts.items())
        return {name: record.versions for name, record in records if record is not None}

    def replica_states(self, key: bytes, messages: list[SentMessage]) -> Iterator[StepReplica]:
        """Yield the owners of a key, and the other nodes that store it."""
        world, stored, owners = self._world, self.versions_by_node(key), self._owners(key)
        for name in dict.fromkeys((*owners, *stored)):
            host, versions = world.host(name), stored.get(name, EMPTY)
            newest = self._is_newest(versions, stored)
            hints = [to for to, _, hinted in host.disk.durable.hints if hinted == key]
            writes = [
                flight
                for flight in messages
                if (flight.receiver, flight.key) == (name, key) and flight.kind in _WRITE_KINDS
            ]
            notes = (
                "down" if host.node is None else "paused" if host.paused else "",
                "" if newest or not writes else _WRITE_NOTES.get(writes[-1].fate, ""),
                f"keeps a hint for {', '.join(hints)}" if hints else "",
                "" if name in owners or hints or not owners else "not a replica",
            )
            note = ", ".join(filter(None, notes))
            yield StepReplica(name, stored_values(versions), versions.context, newest, note)

    def _is_newest(self, versions: Versions, versions_by_node: dict[str, Versions]) -> bool:
        """Return whether a replica is at least as new as all stored ones."""
        if self._world.config.architecture.kind in ("failover", "majority"):
            return all(
                write_stamp_of(versions) >= write_stamp_of(v) for v in versions_by_node.values()
            )
        return all(contains_or_supersedes(versions, other) for other in versions_by_node.values())


def _operation_name(is_read: bool) -> str:
    return "read" if is_read else "write"


_CLIENT_EFFECTS = {
    True: "the client stops waiting, and the read fails",
    False: "the client stops waiting, and can't know the outcome of a write that it has sent",
}
_WRITE_KINDS = ("write", "repair", "hint")
_WRITE_NOTES = {
    "sent": "a write is in flight",
    "waiting": "a write is in flight",
    "held": "its write is held",
    "dropped": "its write was dropped",
    "lost": "its write was lost",
}
