"""Delivers a simulation's facts in the way that the dashboard receives those of real nodes.

The simulator reports every fact at once and in order. A real observer (`cluster.observe.sources.live`) has one
stream for each process:

- A stream starts with a snapshot that is taken at connection. Earlier facts never arrive.
- A node sends a batch at most every `GATHER_S`, and each stream has its own changing delay.
- A pause holds back the unsent batch, and a kill loses it.
- On an overloaded machine, a stream is seconds late and polls time out. See `Delivery.overload`.

The facts of the launcher and its workload arrive at once, because they come from the dashboard's own
process. `polled_copies` models the followed key. The delays depend only on the simulation's seed, and
don't change the course of the simulation.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from math import log
from random import Random
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.analysis.node_clocks import to_local_time
from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import FactsLost, FaultHealed, FaultInjected, NodeStopped, SnapshotTaken
from cluster.facts.observer import (
    CopyObserved,
    DisksAudited,
    HttpConnectionLost,
    KeyFollowed,
    ProcessObserved,
)
from cluster.observe.view.model import LAB, OBSERVER
from cluster.runtime.http_api.routes_admin import GATHER_S
from cluster.sim.hosts import Host
from cluster.sim.interactive.commands import SimCommand, SimResponse
from cluster.sim.simulator import World
from cluster.values.members import NodeId
from tests.system.truth.runs.polled_copies import PolledCopies
from tests.tui.tabs.overview.simulated import SimulatedCluster

BATCH_US: Final = round(GATHER_S * SECOND)
CONNECT_US: Final = (20 * MS, 120 * MS)
"""Shortest and longest time from the start of a process until the observer is connected."""
DELAY_MEDIAN_US: Final = 15 * MS
DELAY_SIGMA: Final = 1.2
DELAY_MAX_US: Final = 240 * MS
"""Limit of a stream's log-normal delay. With the batches, half of the facts are 25 ms late and one
in a hundred is 0.25 s late, as with five real nodes on a busy computer.
"""
LATE_MAX_US: Final = BATCH_US + DELAY_MAX_US
"""Longest time that a fact of a running, connected node needs to arrive."""


class _InFlight(NamedTuple):
    sent_at: int
    arrives_at: int
    fact: Fact


class _Stream:
    """The connection to one process."""

    def __init__(self, snapshot: Fact, seed: int, *, is_reconnection: bool) -> None:
        self.snapshot = snapshot
        self._seed = seed
        self._in_flight: deque[_InFlight] = deque()
        self._held: list[Fact] = []
        self._sent_at = self._arrives_at = 0
        self._has_stopped_cleanly = False
        if is_reconnection:
            self.send(replace(snapshot, payload=FactsLost(0)), snapshot.at)
        self.send(snapshot, snapshot.at)

    def send(self, fact: Fact, now: int) -> None:
        """Add a fact to the next batch, after any facts that a pause has held back."""
        if now > self._sent_at:
            self._sent_at = max(now, self._sent_at + BATCH_US)
            self._arrives_at = max(self._arrives_at, self._sent_at + self._delay_us())
        for each in (*self._held, fact):
            self._in_flight.append(_InFlight(self._sent_at, self._arrives_at, each))
        self._held = []
        self._has_stopped_cleanly |= isinstance(fact.payload, NodeStopped)

    def hold_unsent(self, now: int) -> None:
        while self._in_flight and self._in_flight[-1].sent_at > now:
            self._held.insert(0, self._in_flight.pop().fact)

    def close(self, now: int) -> None:
        if not self._has_stopped_cleanly:
            self.hold_unsent(now)
        self._held = []
        self.send(replace(self.snapshot, payload=HttpConnectionLost(self.snapshot.node)), now)

    def take_arrived(self, now: int, late_us: int, not_before: int) -> Iterator[_InFlight]:
        while self._in_flight and self._in_flight[0].arrives_at + late_us <= now:
            each = self._in_flight.popleft()
            yield each._replace(arrives_at=max(each.arrives_at + late_us, not_before))

    def _delay_us(self) -> int:
        """Return the delay of the next batch. It changes once per second."""
        rng = Random(f"{self._seed}/delay/{self.snapshot.node}/{self._sent_at // SECOND}")
        return min(DELAY_MAX_US, round(rng.lognormvariate(log(DELAY_MEDIAN_US), DELAY_SIGMA)))


class Delivery:
    """The path from a simulation to its dashboard. Create it before the simulation runs."""

    def __init__(self, world: World, connect_us: tuple[int, int] = CONNECT_US) -> None:
        self._world = world
        self._connect_us = connect_us
        self._awaited: set[tuple[NodeId, int]] = set()
        """Each node and boot number to which a connection has been planned."""
        self._streams: dict[tuple[NodeId, int], _Stream] = {}
        """The stream of each node and epoch."""
        self._copies = PolledCopies(self._observe)
        self._arrived: list[Fact] = []
        self._observations = 0
        self._late_us: Mapping[NodeId, int] = {}
        self._late_since = 0
        world.watchers.append(lambda fact: self._plan_connection(world.hosts.get(fact.node)))
        for host in world.hosts.values():
            self._plan_connection(host)

    def deliver(self, facts: Iterable[Fact]) -> list[Fact]:
        """Take all new facts of the simulation, and return those that have arrived by now."""
        for fact in facts:
            if fact.node in (LAB, OBSERVER):
                self._receive_until(fact.at)
                self._on_local_fact(fact)
                continue
            stream = self._streams.get((fact.node, fact.epoch))
            is_published = not isinstance(fact.payload, SnapshotTaken)
            if stream is not None and is_published and fact.seq > stream.snapshot.seq:
                stream.send(fact, fact.at)
        self._receive_until(self._world.now)
        arrived, self._arrived = self._arrived, []
        return arrived

    def overload(self, late_us: Mapping[NodeId, int], timeouts: Iterable[NodeId]) -> None:
        """From now on, add a delay to some nodes' streams, and let the polls of some nodes time out."""
        self._late_us, self._late_since = late_us, self._world.now
        self._copies.timeouts = frozenset(timeouts)

    def _plan_connection(self, host: Host | None) -> None:
        if host is None or (host.name, host.boots) in self._awaited:
            return
        boot = host.boots
        self._awaited.add((host.name, boot))
        rng = Random(f"{self._world.seed}/connect/{host.name}/{boot}")
        self._world.after(rng.randint(*self._connect_us), lambda: self._connect(host, boot))

    def _connect(self, host: Host, boot: int) -> None:
        world = self._world
        if host.node is None or host.boots != boot:
            return
        if host.paused:
            world.after(BATCH_US, lambda: self._connect(host, boot))
            return
        snapshot = _snapshot_of(host, world.now)
        earlier = self._stream_at(host.name, world.now)
        stream = _Stream(snapshot, world.seed, is_reconnection=earlier is not None)
        self._streams[host.name, snapshot.epoch] = stream

    def _stream_at(self, name: NodeId, at: int) -> _Stream | None:
        """Return the latest stream that a node had opened by the time `at`."""
        for stream in reversed(self._streams.values()):
            if stream.snapshot.node == name and stream.snapshot.at <= at:
                return stream
        return None

    def _on_local_fact(self, fact: Fact) -> None:
        payload = fact.payload
        if isinstance(payload, KeyFollowed | CopyObserved):
            self._copies.on_simulated(payload, fact.at)
            return
        if isinstance(payload, DisksAudited):
            self._observe(payload, fact.at)
            return
        if isinstance(payload, FaultInjected | FaultHealed):
            self._copies.report_changes(fact.at)  # The demo reads the copies before each command.
        elif isinstance(payload, ProcessObserved):
            self._copies.on_process(payload, fact.at)
            stream = self._stream_at(payload.subject, fact.at)
            if stream is not None and payload.state == "paused":
                stream.hold_unsent(fact.at)
            elif stream is not None and payload.state == "gone":
                stream.close(fact.at)
        self._arrived.append(fact)

    def _receive_until(self, now: int) -> None:
        due: list[_InFlight] = []
        for (name, _), stream in self._streams.items():
            due += stream.take_arrived(now, self._late_us.get(name, 0), self._late_since)
        for _, at, fact in sorted(due, key=lambda each: each.arrives_at):
            self._copies.poll_until(at)
            if not isinstance(fact.payload, HttpConnectionLost):
                self._copies.connected[fact.node] = fact.epoch
                self._arrived.append(fact)
            elif self._copies.connected.get(fact.node) == fact.epoch:
                self._observe(fact.payload, at)
                self._copies.disconnect(fact.node, at)
        self._copies.poll_until(now)

    def _observe(self, payload: Payload, at: int) -> None:
        self._observations += 1
        self._arrived.append(Fact(OBSERVER, 1, self._observations, at, at, payload, (), "inferred"))


def _snapshot_of(host: Host, now: int) -> Fact:
    """Return a node's snapshot without giving the node an input."""
    outbox, local = host.node._out, host.clock.to_local_us(now)
    state, hlc = host.node._report.snapshot(), max(outbox._hlc, local)
    fact = Fact(host.name, outbox.epoch, outbox._seq, local, hlc, state)
    return to_local_time([fact], local - now)[0]


class StreamedCluster(SimulatedCluster):
    """A simulated cluster whose dashboard receives the facts as from real nodes."""

    @cached_property
    def delivery(self) -> Delivery:
        return Delivery(self.session.simulation.world)

    def respond_to(self, command: SimCommand) -> SimResponse:
        delivery = self.delivery  # It must be in place before the simulation runs.
        response = super().respond_to(command)
        return replace(response, facts=delivery.deliver(response.facts))
