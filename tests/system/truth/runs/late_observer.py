"""Plays a schedule of overlapping faults, and then opens an observer.

The observer receives what `inspect` receives: the history and the streams of the running nodes, and
the result of probing the other nodes. Nothing reports the faults themselves.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import DEMO, SECOND, ArchitectureName, Config
from cluster.facts.envelope import Fact
from cluster.facts.node import MessageReceived, MessageSent, MetricsReported, SnapshotTaken
from cluster.facts.observer import HttpConnectionProbed
from cluster.observe.fold.fold import fold
from cluster.observe.sources.history import first_view
from cluster.observe.view.model import OBSERVER, ClusterView
from cluster.protocol.inputs import SnapshotQuery
from cluster.runtime.http_api.http_client import HANGS
from cluster.runtime.incident_facts import IncidentFacts
from cluster.values.members import MemberState, NodeId
from masterless.api.simulation import Simulation
from masterless.cli.cluster_queries import FailureHistory
from tests.system.truth.runs.delivery import CONNECT_US, LATE_MAX_US, Delivery

Step = tuple[str, ...] | float
"""A method of `Simulation` with its nodes, or a number of seconds to wait."""
WHOLE_HISTORY: Final = 100_000
_REPAIRS: Final = {"kill": "start", "pause": "resume"}


class Schedule(NamedTuple):
    steps: Sequence[Step]
    nodes: int = 5
    architecture: ArchitectureName = "masterless"
    facts_max: int = WHOLE_HISTORY
    """Number of reports that each node retains."""
    seed: int = 1
    config: Config = DEMO
    without_snapshots: tuple[str, ...] = ()
    """The nodes that retain no snapshots, like those of the previous release."""


class SplitSide(NamedTuple):
    began: int
    ended: int
    nodes: set[str]


class LateObserver:
    """A simulated cluster after a schedule, and the views of the commands that then inspect it."""

    def __init__(self, schedule: Schedule) -> None:
        self._facts: list[Fact] = []
        self._without_snapshots = schedule.without_snapshots
        self._retained = defaultdict[tuple[NodeId, int], IncidentFacts](
            lambda: IncidentFacts(schedule.facts_max)
        )
        self.simulation = Simulation(
            schedule.nodes,
            seed=schedule.seed,
            architecture=schedule.architecture,
            config=schedule.config,
            on_fact=self._record,
        )
        self.world = self.simulation._world
        self.stopped_at: dict[NodeId, int] = {}
        """The time at which each node that isn't running was killed or paused."""
        self._first_stopped_at: dict[str, int] = {}
        self.split_sides: list[SplitSide] = []
        self.simulation.run(3)
        self.play(schedule.steps)

    def _record(self, fact: Fact) -> None:
        if not isinstance(fact.payload, MessageSent | MessageReceived | SnapshotTaken):
            self._facts.append(fact)
            self._retain(fact)

    def _retain(self, fact: Fact) -> None:
        """Do what a real node's driver does. A query would change the course of the simulation."""
        retained = self._retained[fact.node, fact.epoch]
        retained.append(fact)
        is_due = isinstance(fact.payload, MetricsReported) and retained.needs_snapshot
        if is_due and fact.node not in self._without_snapshots and hasattr(self, "world"):
            node = self.world.host(fact.node).node
            if node is not None:
                retained.append(replace(fact, payload=node._report.snapshot()))

    def play(self, steps: Sequence[Step]) -> None:
        for step in steps:
            if not isinstance(step, tuple):
                self.simulation.run(step)
                continue
            method, *names = step
            getattr(self.simulation, method)(*names)
            if method == "split":
                sides = set(names), set(self.simulation.nodes).difference(names)
                self.split_sides += [SplitSide(self.now, 0, side) for side in sides]
            elif method == "heal":
                self.world.network.heal()  # A test can also have impaired the links directly.
                self.split_sides = [s._replace(ended=s.ended or self.now) for s in self.split_sides]
            elif method in _REPAIRS:
                self.record_stop(names[0])
            elif method in _REPAIRS.values():
                del self.stopped_at[NodeId(names[0])]

    def record_stop(self, name: str) -> None:
        self._first_stopped_at.setdefault(name, self.now)
        self.stopped_at[NodeId(name)] = self.now

    @property
    def now(self) -> int:
        return self.world.now

    @property
    def paused(self) -> set[NodeId]:
        return {name for name, host in self.world.hosts.items() if host.paused}

    def states_of(self, name: NodeId) -> list[MemberState]:
        """Return the state that each other running node has for a member, from the node's memory."""
        hosts = [host for peer, host in self.world.hosts.items() if host.running and peer != name]
        states = [host.node.members.state(name) for host in hosts if host.node is not None]
        return [state for state in states if state is not None]

    def declared_dead(self) -> set[NodeId]:
        """Return the stopped nodes that every running node considers dead or removed."""
        return {n for n in self.stopped_at if min(self.states_of(n)) >= MemberState.DEAD}

    def had_stopped(self, name: NodeId, until: int) -> bool:
        return self._first_stopped_at.get(name, until) < until

    def silent_since(self, name: NodeId) -> int:
        """Return the time since which no running node has had contact with a stopped node."""
        for began, ended, side in self.split_sides:
            is_unobserved = name in side and side <= self.stopped_at.keys()
            if is_unobserved and began <= self.stopped_at[name] <= (ended or self.now):
                return began
        return self.stopped_at[name]

    def dashboard(self, watched_s: float = 0) -> ClusterView:
        """Open `inspect`, and return its view after it has watched for some seconds."""
        delivery, known = Delivery(self.world), len(self._facts)
        self.simulation.run((max(CONNECT_US) + LATE_MAX_US) / SECOND)
        streamed, known = delivery.deliver(self._facts[known:]), len(self._facts)
        snapshots = [each for each in streamed if isinstance(each.payload, SnapshotTaken)]
        view = asyncio.run(first_view(self._history(snapshots), streamed))
        self.simulation.run(watched_s)
        return fold(view, [*delivery.deliver(self._facts[known:]), *self._probes()])

    def status(self) -> ClusterView:
        return fold(ClusterView(), [*self._snapshots(), *self._probes()])

    def failure_history(self) -> FailureHistory:
        """Return the input of `incidents`."""
        snapshots = self._snapshots()
        facts = sorted(self._history(snapshots) + snapshots, key=lambda f: (f.hlc, f.node, f.seq))
        return FailureHistory(facts, [each.node for each in snapshots], list(self.stopped_at), {})

    def _snapshots(self) -> list[Fact]:
        snapshots: list[Fact] = []
        running = [name for name, host in self.world.hosts.items() if host.running]
        for name in running:
            self.world.ask(name, SnapshotQuery(), snapshots.append)
        self.world.run_until(lambda: len(snapshots) == len(running), SECOND)
        return snapshots

    def _history(self, snapshots: list[Fact]) -> list[Fact]:
        return [fact for each in snapshots for fact in self._retained[each.node, each.epoch].read()]

    def _probes(self) -> list[Fact]:
        probes = [HttpConnectionProbed(name, HANGS) for name in sorted(self.paused)]
        return [
            Fact(OBSERVER, 1, number, self.now, self.now, probe, (), "inferred")
            for number, probe in enumerate(probes, start=1)
        ]
