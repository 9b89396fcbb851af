"""Plays a scenario, and records each frame together with the state of the data."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import Final
from unittest.mock import patch

from cluster.config import SECOND
from cluster.sim.interactive import session
from cluster.sim.interactive.commands import Setup
from cluster.values.fault_actions import parse_fault, toggle_if_repeated
from cluster.values.members import ALIVE, SUSPECT, NodeId
from tests.tui.truth.data import Requests, marker_holders
from tests.tui.truth.run import FORMED_US, Run
from tests.tui.truth.scenarios import Scenario
from tui.scene import Scene
from tui.screens.registry import paint_screen

SETTLED_S: Final = 4
"""Seconds after a command from which requests are compared with the screens."""


class Observation:
    """One frame, and the state of the disks at its time."""

    def __init__(self, run: Run) -> None:
        self.scene = Scene(run.view, run.world.now, can_inject_faults=True)
        self.holders = marker_holders(run.world)
        self.running = set(run.truths[-1].running)
        self.missing = {p for p, names in self.holders.items() if names.isdisjoint(self.running)}
        """The partitions whose marker no running node has."""

    @cached_property
    def recovery_tab(self) -> str:
        return "\n".join(paint_screen("recovery", self.scene, 120, 36).lines())


class ScenarioRun(Run):
    def __init__(self, scenario: Scenario) -> None:
        setup = Setup(
            seed=scenario.seed,
            nodes=scenario.nodes,
            rooms=0,
            architecture=scenario.architecture,
            answers_per_s=scenario.operations_per_s,
            replicas=scenario.replicas,
        )
        with patch.object(session, "PARTITIONS", ((scenario.nodes, scenario.partitions),)):
            super().__init__(setup)
        self.scenario = scenario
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
                self.simulation.apply_action(toggle_if_repeated(parse_fault(step)))
                continue
            for second in range(1, step + 1):
                self.requests = {}
                if SETTLED_S <= second == step and self._are_faults_detected():
                    self.requests = self._send_requests()
                self._advance(SECOND)
                if self.requests and self.scenario.architecture == "primary":
                    self._advance(SECOND)  # The master serves one request at a time.
                self.observations.append(Observation(self))
                yield self.observations[-1].scene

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
            requests = sent[side] = Requests(self.world, self.rng.choice(sorted(side)))
            requests.read_markers()
            requests.write("probe")
        return sent
