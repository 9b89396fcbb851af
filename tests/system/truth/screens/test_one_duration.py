"""A dashboard that watched a recovery, a later one and `incidents` give it the same duration."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from cluster.analysis.incidents.model import Incident
from cluster.config import MS, ArchitectureName
from cluster.facts.node import FaultHealed, FaultInjected
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.protocol.inputs import FaultChanged
from cluster.protocol.messages import PutRequest
from masterless.cli.text.incidents import history_of_running_nodes
from tests.system.truth.runs.delivery import CONNECT_US, Delivery
from tests.system.truth.runs.late_observer import LateObserver, Schedule

FAULTS = {
    "kill": [("kill", "n4"), 3.1, ("start", "n4")],
    "pause": [("pause", "n4"), 4.1, ("resume", "n4")],
    "split": [("split", "n4", "n5"), 4.1, ("heal",)],
}
SIDES = ("n1", "n2", "n3"), ("n4", "n5")


class Observers(LateObserver):
    """A cluster that a dashboard watches from before the first fault."""

    def __init__(
        self,
        seed: int,
        architecture: ArchitectureName = "masterless",
        connect_us: tuple[int, int] = CONNECT_US,
    ) -> None:
        super().__init__(Schedule([], seed=seed, architecture=architecture))
        self._delivery = Delivery(self.world, connect_us)
        self._write()
        self.play([1])

    def _write(self) -> None:
        request = PutRequest(f"key/{self.now}".encode(), b"x", "text/plain", {})
        self.world.ask("n1", request, lambda _: None)
        self.world.after(150 * MS, self._write)

    def report_cuts(self, *, healed: bool) -> None:
        """Make the nodes report a split one after another, as the demo's real nodes do."""
        for side, others in (SIDES, SIDES[::-1]):
            for name in side:
                self.play([0.002])
                cut = FaultChanged("cut", others, "", healed=healed, active_faults=())
                self.world._deliver_input(self.world.host(name), cut)

    def assert_one_recovery(self) -> Incident:
        self.play([5])
        watched = fold(ClusterView(), self._delivery.deliver(self._facts)).incidents
        listed = history_of_running_nodes(self.failure_history(), self.now).incidents
        assert boundaries(watched) == boundaries(listed) == boundaries(self.dashboard().incidents)
        return watched[0]


def boundaries(incidents: Sequence[Incident]) -> tuple[int, int, int]:
    (incident,) = (each for each in incidents if not each.false_alarm)
    assert incident.ended
    return incident.stage("back").began, incident.stage("returned").ended, incident.ended


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("architecture", ["masterless", "failover", "majority"])
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("seed", range(6))
def test_observers_agree(seed: int, fault: str, architecture: ArchitectureName) -> None:
    observers = Observers(seed, architecture)
    observers.play(FAULTS[fault])
    repaired_at = observers.now
    incident = observers.assert_one_recovery()
    if fault != "split":  # No node can know when an unannounced split healed.
        assert incident.stage("back").began == repaired_at


@pytest.mark.slow
def test_observers_agree_if_the_dashboard_misses_the_first_report() -> None:
    observers = Observers(1, connect_us=(300 * MS, 400 * MS))
    observers.play(FAULTS["kill"])
    observers.assert_one_recovery()


@pytest.mark.slow
def test_observers_agree_although_only_the_demo_knows_its_command() -> None:
    observers = Observers(1)
    observers.world.emit(FaultInjected("partition", "n4", SIDES[0]))
    observers.report_cuts(healed=False)
    observers.play(FAULTS["split"])
    observers.world.emit(FaultHealed("partition", "n4", SIDES[0]))
    observers.report_cuts(healed=True)
    observers.assert_one_recovery()
