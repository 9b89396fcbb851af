"""Plays a scenario, and records each frame together with the state of the data.

Each seed draws 3 to 12 nodes, 1 to 5 replicas, an architecture, and two or three overlapping
faults. The test writes one key to every partition before the first fault, and looks for those keys
on the simulated disks once per second. After the nodes have detected a fault, it also reads and
writes every partition through each side.

A warning that requests can time out is accepted only if the simulator has a faulty link or an
absent worker. After the last fault has ended, the badge must be healthy within 30 seconds, unless
enough disks were erased to lose a write.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from functools import cached_property
from typing import Final

from cluster.config import SECOND
from cluster.sim.interactive.commands import Setup
from cluster.values.fault_actions import parse_fault, toggle_if_repeated
from cluster.values.fault_state import FaultRefusedError
from cluster.values.members import ALIVE, SUSPECT, NodeId
from tests.system.truth.data import Requests, marker_holders
from tests.system.truth.outputs import banner_of
from tests.system.truth.runs.run import FORMED_US, Run
from tests.system.truth.runs.scenarios import Scenario, parse_step
from tui.draw.frame import Frame
from tui.scene import Scene
from tui.tabs.registry import paint_screen

SETTLED_S: Final = 4
"""Seconds after a command from which requests are compared with the screens."""
PROBES_MAX: Final = 3
"""Maximum number of times that the requests are sent after one wait."""
HEALING_S: Final = 30
"""Seconds after the end of all faults within which the badge must be healthy."""


class Observation:
    """One frame, and the state of the disks at its time."""

    def __init__(self, run: Run) -> None:
        self.scene = Scene(run.view, run.world.now, faults="all")
        self.holders = marker_holders(run.world)
        self.running = set(run.truths[-1].running)
        self.missing = {p for p, names in self.holders.items() if names.isdisjoint(self.running)}
        """The partitions whose marker no running node has."""

    @cached_property
    def recovery_tab(self) -> str:
        return "\n".join(paint_screen("recovery", self.scene, 120, 36).lines())

    @cached_property
    def overview(self) -> Frame:
        return paint_screen("overview", self.scene, 120, 36)

    @cached_property
    def narrow_overview(self) -> Frame:
        return paint_screen("overview", self.scene, 80, 24)

    @cached_property
    def verdict(self) -> str:
        """The badge and the verdict, as they are drawn in 80 columns."""
        banner = banner_of(self.narrow_overview)
        return f"{banner.badge} {banner.text}"


class ScenarioRun(Run):
    def __init__(self, scenario: Scenario) -> None:
        setup = Setup(
            seed=scenario.seed,
            nodes=scenario.nodes,
            rooms=scenario.rooms,
            architecture=scenario.architecture,
            answers_per_s=scenario.operations_per_s,
            replicas=scenario.replicas,
            partitions=scenario.partitions,
            background_writes=True,
            rotate_writes=True,
        )
        super().__init__(setup)
        self.cards_checked = 0
        """Number of drawn values that were compared with a disk."""
        self.scenario = scenario
        self._must_repeat_requests = False
        self.partitions = set(range(self.world.config.ring.partitions))
        self.observations: list[Observation] = []
        self.requests: dict[frozenset[NodeId], Requests] = {}
        """The requests that were sent through each side between the last two observations."""

    def scenes(self) -> Iterator[Scene]:
        """Yield a scene each second. Requests are sent in the last second of each long wait."""
        self._advance(FORMED_US - SECOND)
        markers = Requests(self.world, NodeId("n1"))
        markers.write("marker")
        self._advance(SECOND)
        assert markers.written == self.partitions
        self.observations.append(Observation(self))
        for step in self.scenario.steps:
            if isinstance(step, str):
                self._apply_command(step)
                continue
            self._must_repeat_requests = False
            for second in range(1, step + 1):
                yield self._observe_next_second(sends_requests=SETTLED_S <= second == step)
            for _ in range(PROBES_MAX - 1):
                if self._must_repeat_requests:
                    yield self._observe_next_second(sends_requests=True)

    def scenes_every(self, interval_us: int, count: int) -> Iterator[Scene]:
        """Yield further scenes after the last step."""
        for _ in range(count):
            self._advance(interval_us)
            yield Observation(self).scene

    def _apply_command(self, command: str) -> None:
        action = parse_step(command, self.world)
        try:
            self.simulation.apply_action(toggle_if_repeated(action))
        except FaultRefusedError:
            # The screens must show an unchanged cluster after a refusal.
            if not self.scenario.refuses(action):
                raise

    def _observe_next_second(self, *, sends_requests: bool) -> Scene:
        self.requests = {}
        if sends_requests and self._are_faults_detected():
            self.requests = self._send_requests()
        self._advance(SECOND)
        if self.requests and self.scenario.architecture == "primary":
            self._advance(SECOND)  # The master serves one request at a time.
        self.observations.append(Observation(self))
        # Requests that overlap a change can match either frame. A transfer after a ring change can
        # even begin and end between the two frames.
        self._must_repeat_requests = bool(self.requests) and self._has_verdict_changed()
        if self.requests and self._has_ring_changed():
            self.requests, self._must_repeat_requests = {}, True
        return self.observations[-1].scene

    def _has_ring_changed(self) -> bool:
        span_us = self.world.now - self.observations[-2].scene.now
        first, *later = (
            {name: node.ring.digest for name, node in truth.running.items()}
            for truth in self.last(span_us)
        )
        return any(rings != first for rings in later)

    def _has_verdict_changed(self) -> bool:
        before, after = (re.sub(r"\b\d+", "", each.verdict) for each in self.observations[-2:])
        return before != after

    def end_all_faults(self) -> str:
        """End the remaining faults, wait for a healthy badge, and return the last verdict."""
        for fault in self.active_faults():
            self.simulation.faults.try_heal_fault(fault.number)
        self._start_departed_founders()
        verdict = ""
        for _ in range(HEALING_S):
            self._advance(SECOND)
            verdict = Observation(self).verdict
            if "HEALTHY" in verdict:
                break
        return verdict

    def _start_departed_founders(self) -> None:
        """Start each founder that has left, because it counts as a failed voter until it returns."""
        if self.scenario.architecture != "majority":
            return
        for name in self.world.config.architecture.founders:
            if f"leave {name}" in self.scenario.steps and not self.world.host(name).running:
                self.simulation.apply_action(parse_fault(f"start {name}"))

    def can_have_lost_data(self) -> bool:
        """Return whether a write quorum of disks was erased, or a master discarded writes."""
        erased = {loss.node for loss in self.simulation.faults.losses}
        if self.scenario.architecture == "failover" and self.view.masters.discards:
            return True
        if self.scenario.architecture in ("single", "primary", "failover"):
            # These acknowledge a write that only the master or one worker has.
            return any(
                name in node.ring.members
                for truth in self.truths
                for node in truth.running.values()
                for name in erased
            )
        if self.scenario.architecture == "majority":
            return 2 * len(erased) >= self.scenario.nodes
        return len(erased) >= self.world.config.data.write_quorum

    def has_lost_a_write_quorum(self) -> bool:
        """Return whether enough owners of a partition to acknowledge a write were ever absent."""
        for truth in self.truths:
            for side in truth.sides:
                for owners in truth.running[min(side)].ring.owners:
                    if len(set(owners) - side) >= self.world.config.data.write_quorum:
                        return True
        return False

    def was_owned_by_absent_node(self, partition: int, side: Collection[NodeId]) -> bool:
        """Return whether an erased disk, or a node outside `side`, can have had writes to a partition."""
        absent = set(self.world.hosts).difference(side)
        absent.update(loss.node for loss in self.simulation.faults.losses)
        rings = (node.ring for truth in self.truths for node in truth.running.values())
        return any(not absent.isdisjoint(ring.owners[partition]) for ring in rings)

    def partly_received(self, side: Collection[NodeId]) -> set[int]:
        """Return the partitions whose transfer to a node waits, and has fetched only some sources."""
        nodes = (self.world.host(name).node for name in side)
        rows = (row for node in nodes if node is not None for row in node.transfers.status_rows())
        return {row.partition for row in rows if row.state == "waiting"}

    def _are_faults_detected(self) -> bool:
        """Return whether each node considers exactly the nodes of its side alive. Until then,
        requests wait for timeouts.
        """
        for side in self.truths[-1].sides:
            for name in side:
                node = self.world.host(name).node
                assert node is not None
                for peer in self.world.hosts:
                    state = node.members.state(peer)
                    if state is SUSPECT or (state is ALIVE) != (peer in side):
                        return False
        return True

    def _send_requests(self) -> dict[frozenset[NodeId], Requests]:
        sent: dict[frozenset[NodeId], Requests] = {}
        for side in sorted(self.truths[-1].sides, key=min):
            # A node at a cut link is the most likely one to fail.
            is_cut = self.world.network.is_cut
            ends = [a for a in side if any(is_cut(a, b) or is_cut(b, a) for b in side)]
            requests = sent[side] = Requests(self.world, self.rng.choice(sorted(ends or side)))
            requests.read_markers()
            requests.write("probe")
        return sent
