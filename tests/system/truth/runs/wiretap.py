"""Records what really happens in a simulation: its packets, its clients' calls and its nodes' states.

The record never reads a fact, so it can judge what the dashboard derives from the facts.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, NamedTuple

from cluster.config import MS
from cluster.facts.node import MessageReceived, MessageSent
from cluster.protocol.inputs import PacketReceived
from cluster.protocol.messages import Compound, GetRequest, PushPull, ReplicaValue, ReplicaWrite
from cluster.protocol.records.typed_records import decode_crdt_state, type_and_value
from cluster.protocol.records.versions import EMPTY, Sibling, Versions, node_of_actor
from cluster.protocol.store.ring import partition_of
from cluster.sim.disk import SYNC_US
from cluster.sim.faults import TimedFault
from cluster.sim.hosts import Host
from cluster.sim.interactive.commands import SimCommand
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.members import NOBODY, NodeId
from tests.system.truth.runs.schedules import ScheduleRun


class Message(NamedTuple):
    at: int
    body: Any
    records: tuple


class Gain(NamedTuple):
    """A packet after which its receiver had further values of the followed key."""

    at: int
    source: NodeId
    target: NodeId
    values: tuple[str, ...]
    bodies: tuple


class Rewrite(NamedTuple):
    """An input that replaced a corrupt record. `source` is empty if the input was no packet."""

    at: int
    source: NodeId
    target: NodeId
    key: bytes


@dataclass
class Call:
    """A client's request to one node."""

    at: int
    node: NodeId
    request: Any
    response: Any = None
    answered_at: int = 0


def _typed_words(value) -> str:
    return (", ".join(map(str, value)) or "{}") if isinstance(value, list) else str(value)


def text_of(sibling: Sibling) -> str:
    if sibling.value is None:
        return "tombstone"
    state = decode_crdt_state(sibling)
    if state is not None:
        return _typed_words(state.json_value())
    return sibling.value.decode(errors="replace")


def sibling_values(versions: Versions | None) -> tuple[str, ...]:
    siblings = versions.siblings if versions else ()
    if all(each.value is None for each in siblings):
        siblings = siblings[:1]  # The screens show concurrent deletes as one.
    return tuple(sorted(map(text_of, siblings)))


def values_of(versions: Versions | None) -> tuple[str, ...]:
    """Return a record's values and its tombstone. The siblings of a CRDT are one value."""
    typed = type_and_value(versions) if versions else None
    return (_typed_words(typed[1]),) if typed else sibling_values(versions)


def _tombstones_of(versions: Versions | None) -> set[Sibling]:
    return {each for each in (versions or EMPTY).siblings if each.value is None}


def _bodies_of(packet) -> tuple:
    return packet.body.messages if isinstance(packet.body, Compound) else (packet.body,)


class Wiretap:
    def __init__(self, simulation: InteractiveSim) -> None:
        self._simulation = simulation
        world = self.world = simulation.world
        self.sent: dict[tuple[NodeId, NodeId], list[Message]] = defaultdict(list)
        self.delivered: dict[tuple[NodeId, NodeId], list[Message]] = defaultdict(list)
        self.calls: list[Call] = []
        self.gains: list[Gain] = []
        self.read_repairs: dict[NodeId, list[int]] = defaultdict(list)
        """The times at which a reply changed the coordinator's own record of a key that it read."""
        self.values: set[str] = set()
        """Every value that the followed key has had on any disk."""
        self.stamps: dict[str, tuple[NodeId, int]] = {}
        """For each value, its writer and the lead of its timestamp when it first reached a disk."""
        self.rewrites: list[Rewrite] = []
        self._changes: dict[tuple[NodeId, str], list[tuple[int, Any]]] = defaultdict(list)
        self._send, self._ask = world._send, world.ask
        world._send, world.ask = self._on_send, self._on_ask
        self._deliver_input, world._deliver_input = world._deliver_input, self._on_input
        world.packet_watchers.append(self._on_packet)
        world.watchers.append(self._on_fact)

    @property
    def key(self) -> bytes:
        """The followed key. The demo can choose another one when a fault begins."""
        return self._simulation.copies.key.encode()

    @property
    def faults(self) -> Sequence[TimedFault]:
        """The faults that are in effect."""
        return self._simulation.faults.active_episodes()

    def changes(self, node: NodeId, topic: str) -> list[tuple[int, Any]]:
        return self._changes[node, topic]

    def states(self, node: NodeId, topic: str, since: int, until: int) -> list[Any]:
        """Return the states that a node had in a period, starting with the one at its beginning."""
        changes = self.changes(node, topic)
        earlier = [state for at, state in changes if at < since]
        return [*earlier[-1:], *(state for at, state in changes if since <= at <= until)]

    def look_at_hosts(self) -> None:
        for host in self.world.hosts.values():
            self._note(host, self._state_of(host))

    def _on_send(self, host: Host, effect) -> None:
        self._record(self.sent, effect.to, effect.packet)
        self._send(host, effect)

    def _on_input(self, host: Host, event, *arguments, **options) -> None:
        unreadable = self._unreadable_keys(host)
        self._note_gains(host, event, *arguments, **options)
        source = event.packet.sender if isinstance(event, PacketReceived) else NOBODY
        for key in unreadable - self._unreadable_keys(host):
            self.rewrites.append(Rewrite(self.world.now, source, host.name, key))

    def _unreadable_keys(self, host: Host) -> set[bytes]:
        """Return the keys with a corrupt record that no pending write replaces."""
        disk = host.disk
        return {
            key
            for partition, key in disk.corrupt_partition_key_pairs()
            if disk._visible.records[partition].get(key) is disk.durable.records[partition][key]
        }

    def _note_gains(self, host: Host, event, *arguments, **options) -> None:
        """Compare the receiver's records before and after a packet."""
        if not isinstance(event, PacketReceived):
            self._deliver_input(host, event, *arguments, **options)
            return
        packet, now, read_keys = event.packet, self.world.now, set[bytes]()
        bodies = _bodies_of(packet)
        if host.node is not None and any(isinstance(body, ReplicaValue) for body in bodies):
            requests = (op.request for op in host.node.coordinator.operations.open.values())
            read_keys = {each.key for each in requests if isinstance(each, GetRequest)}
        before = {key: self._versions_on(host, key) for key in (self.key, *read_keys)}
        self._deliver_input(host, event, *arguments, **options)
        if any(before[key] != self._versions_on(host, key) for key in read_keys):
            self.read_repairs[host.name].append(now)
        had, has = values_of(before[self.key]), values_of(self._versions_on(host, self.key))
        if had != has:
            self._note(host, [("readable values", had), ("readable values", has)])
        had, has = (
            sibling_values(before[self.key]),
            sibling_values(self._versions_on(host, self.key)),
        )
        if _tombstones_of(self._versions_on(host, self.key)) - _tombstones_of(before[self.key]):
            had = tuple(value for value in had if value != "tombstone")
        if gained := tuple(value for value in has if value not in had):
            gain = Gain(now, packet.sender, host.name, gained, bodies)
            self.gains.append(self._credit_postponed_write(gain))

    def _credit_postponed_write(self, gain: Gain) -> Gain:
        """Return a gain with the write that carried its values. A push/pull carries no values, but
        it can admit a process whose writes the receiver has postponed.
        """
        if not all(isinstance(body, PushPull) for body in gain.bodies):
            return gain
        started_at, _ = self.changes(gain.target, "running")[-1]
        carriers: list[tuple[int, NodeId, ReplicaWrite]] = []
        for source in self.world.hosts:
            for at, body, _ in self.delivered[source, gain.target]:
                if at < started_at or not isinstance(body, ReplicaWrite):
                    continue
                if body.key == self.key and set(gain.values) <= set(sibling_values(body.versions)):
                    carriers.append((at, source, body))
        if not carriers:
            return gain
        _, source, write = min(carriers, key=lambda carrier: carrier[0])
        return gain._replace(source=source, bodies=(write,))

    def _versions_on(self, host: Host, key: bytes) -> Versions | None:
        """Return the versions of a key, including those that await their commit."""
        partition = partition_of(key, self.world.config.ring.partitions)
        record = host.disk._visible.records.get(partition, {}).get(key)
        return record.versions if record else None

    def _on_packet(self, host: Host, packet) -> None:
        self._record(self.delivered, host.name, packet)

    def _record(self, table, target: NodeId, packet) -> None:
        for body in _bodies_of(packet):
            records = (*packet.records, *(body.records if isinstance(body, PushPull) else ()))
            table[packet.sender, target].append(Message(self.world.now, body, records))

    def _on_ask(self, name: NodeId, request, then) -> None:
        call = Call(self.world.now, name, request)
        if hasattr(request, "key"):
            self.calls.append(call)

        def on_response(response) -> None:
            call.response, call.answered_at = response, self.world.now
            then(response)

        self._ask(name, request, on_response)

    def _on_fact(self, fact) -> None:
        """Look at a node whenever it has something to report, without reading that report."""
        host = self.world.hosts.get(fact.node)
        if host is None:
            self.look_at_hosts()
        elif isinstance(fact.payload, MessageSent | MessageReceived):
            # These facts are frequent, and only a value can be replaced before the next other one.
            self._note(host, [("values", self._values_on(host))])
        else:
            self._note(host, self._state_of(host))

    def _note(self, host: Host, states: Iterable[tuple[str, Any]]) -> None:
        for topic, state in states:
            changes = self._changes[host.name, topic]
            if not changes or changes[-1][1] != state:
                changes.append((self.world.now, state))

    def _values_on(self, host: Host) -> tuple[str, ...]:
        partition = partition_of(self.key, self.world.config.ring.partitions)
        record = host.disk.record(partition, self.key)
        values = values_of(record.versions if record else None)
        self.values.update(values)
        self._note(host, [("versions", record.versions if record else EMPTY)])
        for each in record.versions.siblings if record else ():
            value = text_of(each)
            stamp = NodeId(node_of_actor(each.actor)), each.written_at - self.world.now
            self.stamps.setdefault(value, stamp)
        return values

    def _state_of(self, host: Host) -> Iterator[tuple[str, Any]]:
        yield "values", self._values_on(host)
        yield "corrupt keys", {key for _, key in host.disk.corrupt_partition_key_pairs()}
        yield "disk", host.disk  # A wipe replaces it.
        yield "full disk", host.disk.full
        yield "slow disk", (host.disk.sync_us[0] - SYNC_US[0]) // MS
        yield "running", host.node is not None and not host.paused
        is_cut, name = self.world.network.is_cut, host.name
        links = {peer for peer in self.world.hosts if is_cut(name, peer) or is_cut(peer, name)}
        yield "cut links", links
        yield (
            "link faults",
            {(f.kind, f.subject) for f in self.faults if f.kind in ("loss", "delay")},
        )
        if (node := host.node) is None:
            return
        yield (
            "opinions",
            {name: record.state.label for name, record in node.members.records.items()},
        )
        yield "incarnation", node.members.own_record.incarnation
        yield "view", node.members.digest()
        yield "ring", node.placement.ring
        yield "draining", node.drain.is_active
        yield "hints", {each.target: each.count for each in node.hints.counts_by_target()}
        yield "receiving", frozenset(node.transfers.receiving)
        if node.policy is not None:
            yield "rule", node.policy.rule()
            yield "discarded", node.policy.discarded_writes()


class WiretappedRun(ScheduleRun):
    @cached_property
    def wiretap(self) -> Wiretap:
        return Wiretap(self.session.simulation)

    def send(self, command: SimCommand) -> bool:
        wiretap = self.wiretap  # It must be in place before the first packet.
        is_done = super().send(command)
        wiretap.look_at_hosts()
        return is_done
