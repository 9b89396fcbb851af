"""Runs a simulation, builds the dashboard's view from its events, and records the simulator's
actual state for comparison.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import dropwhile
from random import Random
from typing import Final, NamedTuple, get_args

from cluster.config import MS, SECOND, ArchitectureName
from cluster.facts.envelope import Fact
from cluster.facts.node import MessageReceived, MessageSent
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.protocol.records.versions import Versions
from cluster.protocol.store.ring import Ring, partition_of
from cluster.sim.faults import TimedFault
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import HARMLESS, InteractiveSim
from cluster.sim.options import LOSSY_SCHEDULES, REPORTED_FAILURE_NODES, FaultProfile
from cluster.sim.simulator import START
from cluster.values.members import NodeId
from tests.system.truth.runs.delivery import Delivery
from tui.scene import Scene

STEP_US: Final = 125 * MS
FRAME_US: Final = 500 * MS
REPORT_US: Final = 750 * MS
"""Microseconds by which a screen may lag behind the simulator. Nodes report every 250 ms, and the
view's history is sampled at the same interval.
"""
FORMED_US: Final = 5 * SECOND
FAULTS_US: Final = 14 * SECOND
RECOVERY_US: Final = 6 * SECOND
LIGHT_LOSS_PER_MILLE: Final = 100
ARCHITECTURES: Final[tuple[ArchitectureName, ...]] = get_args(ArchitectureName)


class NodeTruth(NamedTuple):
    ring: Ring
    hints: int
    receiving: int
    hint_targets: frozenset[NodeId]


class Truth(NamedTuple):
    """The state of the simulator at one time, read from its hosts and its network."""

    at: int
    running: dict[NodeId, NodeTruth]
    """The nodes whose process exists and isn't paused."""
    sides: frozenset[frozenset[NodeId]]
    """The running nodes, grouped by their side of a network partition. No packet passes from one
    group to another.
    """
    has_faults: bool
    followed: dict[NodeId, Versions]
    """The record of the followed key on each disk that has one."""
    has_weak_links: bool
    """Whether a one-way cut, a delay or more than light loss can divide nodes whose links aren't cut."""
    corrupt: frozenset[NodeId]
    """The nodes whose record of the followed key is corrupt."""


def setup_of(seed: int) -> Setup:
    """Return the simulation settings for a seed. Any 100 consecutive seeds cover every combination
    of architecture and fault schedule.
    """
    # `draw_wipes` covers the outages of `restarts`, and a rejected copy changes no screen.
    # `stops` has its own test, so that the other seeds keep their schedules.
    names = [name for name in get_args(FaultProfile) if name not in ("restarts", "copies", "stops")]
    faults = names[seed % len(names)]
    nodes = REPORTED_FAILURE_NODES.get(faults) or Random(seed).choice((3, 5, 5))
    architecture = ARCHITECTURES[(seed + seed // len(names)) % len(ARCHITECTURES)]
    return Setup(seed, nodes, faults, FAULTS_US, 2, architecture, answers_per_s=6)


class Run:
    def __init__(self, setup: Setup, episodes: tuple[TimedFault, ...] = ()) -> None:
        self.simulation = InteractiveSim(setup)
        self.world = self.simulation.world
        self._delivery = Delivery(self.world)
        self.rng = Random(setup.seed)
        self.view = ClusterView()
        self.truths: list[Truth] = []
        if episodes:
            self.simulation.faults.set_episodes(episodes)

    def scenes(self) -> Iterator[Scene]:
        """Yield a scene every `FRAME_US` while faults are injected, and then during the recovery
        after all faults are healed.
        """
        self._advance(FORMED_US)
        yield from self._scenes_for(self.simulation.setup.duration_us)
        self.simulation.faults.heal()
        yield from self._scenes_for(RECOVERY_US - SECOND)
        self.simulation.players.check_for_lost_writes()
        yield from self._scenes_for(SECOND)

    def _scenes_for(self, span_us: int) -> Iterator[Scene]:
        for _ in range(span_us // FRAME_US):
            self._advance(FRAME_US)
            selected = self.rng.choice([None, *self.view.nodes])
            yield Scene(self.view, self.world.now, selected, faults="all")

    def _advance(self, span_us: int) -> None:
        for _ in range(span_us // STEP_US):
            self.world.run(self.world.now + STEP_US)
            self.truths.append(self.truth())
        self.view = fold(self.view, list(filter(self.is_observed, self.take_facts())))

    def take_facts(self) -> list[Fact]:
        """Return the facts that have reached the dashboard since the last call."""
        return self._delivery.deliver(self.simulation.take_facts())

    def is_observed(self, fact: Fact) -> bool:
        # Skip the events about single messages, which are numerous and affect no checked value.
        return not isinstance(fact.payload, MessageSent | MessageReceived)

    def truth(self) -> Truth:
        running = {
            name: NodeTruth(
                node.placement.ring,
                sum(hints.count for hints in node.hints.counts_by_target()),
                len(node.transfers.receiving),
                frozenset(hints.target for hints in node.hints.counts_by_target()),
            )
            for name, host in self.world.hosts.items()
            if (node := host.node) is not None and not host.paused
        }
        is_cut, sides = self.world.network.is_cut, list[frozenset[NodeId]]()
        for name in running:
            near = [s for s in sides if any(not (is_cut(name, n) and is_cut(n, name)) for n in s)]
            sides = [*(s for s in sides if s not in near), frozenset({name}).union(*near)]
        # These schedules drop packets even when no other fault is active.
        is_lossy = self.simulation.setup.faults in LOSSY_SCHEDULES
        has_faults = is_lossy or bool(self.active_faults())
        return Truth(
            self.world.now,
            running,
            frozenset(sides),
            has_faults,
            self._followed(),
            self._has_weak_links(),
            self._corrupt(),
        )

    def _corrupt(self) -> frozenset[NodeId]:
        key = self.simulation.copies.key.encode()
        partition = partition_of(key, self.world.config.ring.partitions)
        hosts = self.world.hosts.values()
        return frozenset(h.name for h in hosts if h.disk.has_corrupt_record(partition, key))

    def _has_weak_links(self) -> bool:
        for fault in self.active_faults():
            is_one_way = fault.kind == "cut" and not fault.amount
            is_heavy_loss = fault.kind == "loss" and fault.amount > LIGHT_LOSS_PER_MILLE
            if is_one_way or is_heavy_loss or fault.kind == "delay":
                return True
        return False

    def _followed(self) -> dict[NodeId, Versions]:
        key = self.simulation.copies.key.encode()
        partition = partition_of(key, self.world.config.ring.partitions)
        records = {
            name: host.disk.record(partition, key) for name, host in self.world.hosts.items()
        }
        return {name: record.versions for name, record in records.items() if record}

    def active_faults(self) -> list[TimedFault]:
        """Return the faults that are in effect. A node that has joined or left isn't a fault."""
        episodes = self.simulation.faults.active_episodes()
        return [episode for episode in episodes if episode.kind not in HARMLESS]

    def has_unreliable_packets(self) -> bool:
        return any(fault.kind in ("loss", "delay") for fault in self.active_faults())

    def has_had_other_faults(self) -> bool:
        """Return whether anything but the active faults has ever been injected."""
        return len(self.simulation.faults.begun) > len(self.active_faults())

    def last(self, span_us: int = REPORT_US) -> list[Truth]:
        return self.truths[-(span_us // STEP_US) - 1 :]

    def lasting_split(self, span_us: int = REPORT_US) -> frozenset[frozenset[NodeId]]:
        """Return the sides of the network partition if it has been unchanged for the last `span_us`
        microseconds, and otherwise an empty set.
        """
        splits = {truth.sides for truth in self.last(span_us)}
        return sides if len(splits) == 1 and len(sides := splits.pop()) > 1 else frozenset()

    def lasting_down(self, span_us: int = REPORT_US) -> set[NodeId]:
        """Return the nodes that were down or paused for all of the last `span_us` microseconds."""
        return {*self.world.hosts}.difference(*(truth.running for truth in self.last(span_us)))

    def stranded_partitions(self) -> set[int]:
        """Return the partitions whose earliest writes can't be on any running node, because all of
        their original owners have been down since before the first ring change.
        """
        truths = self.truths[FORMED_US // STEP_US - 1 :]
        ring = next(iter(truths[0].running.values())).ring
        later = list(
            dropwhile(
                lambda t: all(n.ring.digest == ring.digest for n in t.running.values()), truths
            )
        )
        down = self.lasting_down().difference(*(truth.running for truth in later))
        return {p for p, owners in enumerate(ring.owners) if down.issuperset(owners)}

    def has_stopped_a_node(self) -> bool:
        return any(truth.running.keys() != self.world.hosts.keys() for truth in self.truths)

    def load_before(self, at: int) -> dict[NodeId, int]:
        """Return the number of replicas that each running node had just before this time."""
        running = next((t.running for t in reversed(self.truths) if t.at < at), {})
        return {name: node.ring.replica_counts().get(name, 0) for name, node in running.items()}

    def is_calm(self, span_us: int) -> bool:
        """Return whether the same nodes have run without any fault for the last `span_us`
        microseconds.
        """
        truths = self.last(span_us)
        return all(
            not t.has_faults and t.running.keys() == truths[0].running.keys() for t in truths
        )

    @property
    def elapsed_s(self) -> float:
        return (self.world.now - START - FORMED_US) / SECOND
