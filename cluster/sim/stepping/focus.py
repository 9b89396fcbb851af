"""The operations that step mode follows: their messages, timers, progress and replicas."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from cluster.masters.replication import write_stamp_of
from cluster.messages import GetRequest, Ping, ReadResponse, WriteResponse
from cluster.sim.network import RESPONSE_TIMEOUT_US
from cluster.sim.simulator import Host, World
from cluster.sim.stepping.contents import summarize, values_of
from cluster.sim.stepping.gate import Flight, MessageGate
from cluster.store.operations import Operation
from cluster.store.ring import partition_of
from cluster.values.members import NodeId
from cluster.values.steps import CLIENT, StepReplica, StepTimer
from cluster.values.versions import EMPTY, Versions, includes_versions, was_ever_written

_PROBE_TIMERS = {
    "ping": "{node} asks others to probe {target}",
    "probed": "{node} gives up on {target}",
    "nack": "{node} sends a nack for {target}",
}


class Call(Struct, eq=False):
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

    def finish(self, response: object, *, write_sent: bool) -> None:
        """Record the result. Without a response, a write that was sent might have been applied."""
        if isinstance(response, ReadResponse):
            self.result = f"returned {summarize(response)}"
        elif isinstance(response, WriteResponse) and response.outcome == "ok":
            self.result = "succeeded"
        elif response is None and not write_sent:
            self.result = "failed without a response"
        elif response is None or isinstance(response, WriteResponse):
            self.result = "ended with an unknown outcome"
        else:
            self.result = summarize(response)


class Probe(Struct, eq=False):
    """A probe that the user follows."""

    sender: str
    target: str
    started: bool = False

    @property
    def label(self) -> str:
        return f"the probe of {self.target} by {self.sender}"


class Focus:
    """Decides which messages and timers belong to the user's operations."""

    def __init__(self, world: World, gate: MessageGate) -> None:
        self._world, self._gate = world, gate
        self.calls: list[Call] = []
        self.latest: Call | Probe | None = None
        self._pings: list[tuple[str, Ping]] = []
        """The followed pings, each with its sender."""

    @property
    def keys(self) -> list[bytes]:
        return list(dict.fromkeys(call.key for call in self.calls))

    def forget_finished(self) -> None:
        """Stop following the probes, and the reads and writes that have no message in flight."""
        in_flight = {flight.key for flight in self._gate.flights if flight.followed}
        self.calls = [call for call in self.calls if not call.result or call.key in in_flight]
        self.latest, self._pings = self.calls[-1] if self.calls else None, []

    def classify(self, flight: Flight) -> None:
        """Mark a new message as followed if it belongs to an operation. The gate has already marked
        the responses to followed messages. The read that precedes a put isn't followed.
        """
        body, cause, probe = flight.body, self._gate.delivering, self.latest
        if isinstance(body, Ping):
            if isinstance(probe, Probe) and not probe.started:
                probe.started = (flight.sender, flight.receiver) == (probe.sender, probe.target)
                flight.followed = probe.started
            flight.followed |= cause is not None and cause.followed and cause.kind == "ping-req"
            if flight.followed:
                self._pings.append((flight.sender, body))
        elif flight.kind == "ping-req":
            probes = ((sender, ping.number) for sender, ping in self._pings)
            flight.followed = (flight.sender, getattr(body, "number", 0)) in probes
        elif flight.kind == "heartbeat":
            self._classify_heartbeat(flight)
        elif flight.kind == "read" or isinstance(getattr(body, "request", None), GetRequest):
            flight.followed = self._is_reading(flight.key)
        elif flight.kind in ("request", "forward", "write", "repair", "hint"):
            flight.followed = flight.key in self.keys

    def _classify_heartbeat(self, flight: Flight) -> None:
        """Follow the heartbeats with which a majority's master confirms a read."""
        if self._world.config.architecture.kind != "majority":
            return
        for host, op in self._operations():
            if host.name == flight.sender and isinstance(op.request, GetRequest):
                ahead = self._gate.blocker(flight)
                flight.key = op.request.key
                repeats = ahead is not None and ahead.followed and ahead.kind == "heartbeat"
                flight.followed |= self._is_reading(flight.key) and not repeats

    def _is_reading(self, key: bytes) -> bool:
        return any(call.reads and call.key == key and not call.result for call in self.calls)

    def _operations(self) -> Iterator[tuple[Host, Operation]]:
        """Yield the open operations on the followed keys, on all nodes."""
        keys = self.keys
        for host in self._world.hosts.values():
            if host.node is not None:
                operations = host.node.coordinator.operations.open.values()
                yield from ((host, op) for op in operations if op.request.key in keys)

    # --- timers and progress ---------------------------------------------------------------------

    def timers(self) -> list[StepTimer]:
        """Return the timeouts that the operations and the held messages depend on, soonest first."""
        now = self._world.now
        due = [
            (call.deadline, CLIENT, f"client gives up the {'read' if call.reads else 'write'}")
            for call in self.calls
            if not call.result
        ]
        local = [*self._operation_deadlines(), *self._probe_deadlines()]
        due += [(h.clock.world(at, now), h.name, label) for h, at, label in local if h.running]
        due += [
            (f.arrived_at + RESPONSE_TIMEOUT_US, f.sender, f"{f.sender}-{f.receiver} TCP times out")
            for f in self._gate.waiting()
            if f.fate == "held" and f.shares_connection and self._gate.blocker(f) is None
        ]
        return [
            StepTimer(node, label, at - now) for at, node, label in sorted(set(due)) if at > now
        ]

    def _operation_deadlines(self) -> Iterator[tuple[Host, int, str]]:
        for host, op in self._operations():
            assert host.node is not None
            name, config = host.name, host.node.config.data
            reads = isinstance(op.request, GetRequest)
            silent = ", ".join(n for n in op.pending if n != name and n not in op.replaced)
            if op.executing and silent:
                if reads and op.candidates and not op.answered:
                    delay = host.node.coordinator.reads.speculation_delay()
                    yield host, op.started + delay, f"{name} asks another replica"
                at = op.executing_since + config.replica_timeout_us
                yield host, at, f"{name} gives up on {silent}"
            if not op.answered and not op.suboperation:
                at = op.started + config.operation_timeout_us
                yield host, at, f"{name} times out the {'read' if reads else 'write'}"

    def _probe_deadlines(self) -> Iterator[tuple[Host, int, str]]:
        for sender, ping in self._pings:
            host = self._world.host(sender)
            for timer, label in _PROBE_TIMERS.items():
                if at := host.timers.get((timer, str(ping.number))):
                    yield host, at, label.format(node=sender, target=ping.target)

    def progress(self) -> str:
        """Return the state of the latest operation, as the rest of a sentence."""
        latest = self.latest
        if isinstance(latest, Probe):
            node = self._world.host(latest.sender).node
            state = node.members.state(NodeId(latest.target)) if node is not None else None
            if any(host.name == latest.sender for host, _, _ in self._probe_deadlines()):
                return "waits for an ack"
            view = f", and {latest.sender} considers it {state.word}" if state is not None else ""
            return f"{'has ended' if latest.started else 'was not sent'}{view}"
        if latest is None or latest.result:
            return latest.result if latest else ""
        if (host := self._world.hosts.get(NodeId(latest.node))) is not None and host.paused:
            return f"waits for {latest.node}, which is paused"
        if latest.prepares:
            return "waits for the read of its causal context"
        for _, op in self._operations():
            missing, reads = op.w - len(op.done), isinstance(op.request, GetRequest)
            if op.request.key != latest.key or op.answered or reads != latest.reads:
                continue
            if self._searches(op):
                return "has found no value, and waits for the other nodes"
            if missing > 0:
                return (
                    f"waits for {missing} more {'value' if reads else 'ack'}{'s' * (missing > 1)}"
                )
            if self._world.config.architecture.kind == "majority" and not op.relayed_to:
                return "waits for acks from a majority"
        return "has no result yet"

    def searching_nodes(self) -> set[str]:
        """Return the nodes whose read asks more than R nodes, because it has found no value."""
        return {host.name for host, op in self._operations() if self._searches(op)}

    def _searches(self, op: Operation) -> bool:
        asks_all = op.values and op.pending and not op.candidates and not op.answered
        exceeds_quorum = len(op.values) + len(op.pending) > op.w
        reads = isinstance(op.request, GetRequest)
        return bool(reads and asks_all and exceeds_quorum and not was_ever_written(op.versions))

    # --- replicas --------------------------------------------------------------------------------

    def stored(self, key: bytes) -> dict[str, Versions]:
        """Return the versions of a key on each disk that has the key."""
        partition = partition_of(key, self._world.config.ring.partitions)
        records = ((n, host.disk.record(partition, key)) for n, host in self._world.hosts.items())
        return {name: record.versions for name, record in records if record is not None}

    def replicas(self, key: bytes, followed: list[Flight]) -> Iterator[StepReplica]:
        """Yield the owners of a key, and the other nodes that store it."""
        world, stored = self._world, self.stored(key)
        partition = partition_of(key, world.config.ring.partitions)
        nodes = [host.node for host in world.hosts.values() if host.node is not None]
        owners = nodes[0].placement.ring.owners[partition] if nodes else ()
        for name in dict.fromkeys((*owners, *stored)):
            host, versions = world.host(name), stored.get(name, EMPTY)
            newest = all(self._includes(versions, other) for other in stored.values())
            hints = [to for to, _, hinted in host.disk.durable.hints if hinted == key]
            writes = [
                flight
                for flight in followed
                if (flight.receiver, flight.key) == (name, key) and flight.kind in _WRITE_KINDS
            ]
            notes = (
                "" if newest or not writes else _WRITE_NOTES.get(writes[-1].fate, ""),
                f"keeps a hint for {', '.join(hints)}" if hints else "",
                "" if name in owners else "not an owner",
                "down" if host.node is None else "paused" if host.paused else "",
            )
            note = ", ".join(filter(None, notes))
            yield StepReplica(name, values_of(versions), versions.context, newest, note)

    def _includes(self, versions: Versions, other: Versions) -> bool:
        """Return whether a replica is at least as new as another one."""
        if self._world.config.architecture.kind in ("failover", "majority"):
            return write_stamp_of(versions) >= write_stamp_of(other)
        return includes_versions(versions, other)


_WRITE_KINDS = ("write", "repair", "hint")
_WRITE_NOTES = {
    "sent": "a write is in flight",
    "waiting": "a write is in flight",
    "held": "its write is held",
    "dropped": "its write was dropped",
    "lost": "its write was lost",
}
