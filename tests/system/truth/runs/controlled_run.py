"""A simulation that the dashboard's own controls drive."""

from __future__ import annotations

from cluster.config import MS
from cluster.observe.sources.simulated_keys import with_result
from cluster.sim.interactive.manual_requests import ManualRequest
from tests.system.truth.judges.walk_checks import DashboardRun
from tests.system.truth.runs.scenarios import Scenario
from tests.system.truth.runs.schedules import Schedule


class ControlledRun(DashboardRun):
    """Connects the dashboard's controls to the simulation, as `SimSource` does."""

    def __init__(self, *, may_hold=False, **options) -> None:
        options = {"partitions": 8, "operations_per_s": 0, "seed": 1} | options
        self._results = []
        super().__init__(Schedule(Scenario((), **options)))
        dashboard = self.dashboard
        dashboard.faults.injector = dashboard.keys.operations.store = self
        dashboard.experiments.attach_writer(self, may_wipe=True, may_hold=may_hold)

    async def apply_fault(self, request) -> str:
        self.send(request)
        return ""

    async def order_writer(self, order) -> str:
        self.send(order)
        return self.session.simulation.background.writer.key

    async def perform(self, operation, _view):
        self._results.clear()
        self.send(ManualRequest(1, operation.request))
        while not self._results:
            self.advance(10 * MS)
        return with_result(operation, self._results[0])

    def respond_to(self, command):
        response = super().respond_to(command)
        self._results += response.results
        return response
