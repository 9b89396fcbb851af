"""Handles `M`, which replays the user's faults and writes on three designs in a worker process."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.experiments.compare.rerun import COMPARED_DESIGNS, DesignOutcome, Rerun
from cluster.runtime.tasks import TaskSet
from cluster.sim.workers import WorkerDiedError, WorkFailedError, start_worker
from cluster.values.action_history import ActionHistory
from tui.action_names import Action
from tui.compare_state import RerunState
from tui.dashboard.compare_player import start_failure
from tui.dashboard.feed import FactFeed
from tui.dashboard.key_tab.key_operations import KeyOperationRunner
from tui.dashboard.state import DashboardState
from tui.explain.rerun import plan_rerun, rerun_refusal
from tui.keymap import BY_ACTION

SIMULATION: Final = "cluster.experiments.compare.rerun_simulation:simulate_rerun"
NICE: Final = 5
"""The nice value of the worker process, which gives the dashboard priority for CPU time."""
_KEEP_TABLE: Final[tuple[Action, ...]] = ("quit", "suspend", "picture", "save")
_ONLY_CLOSE: Final[tuple[Action, ...]] = ("back", "older", "newer", "continue", "freeze")


class RerunController:
    def __init__(
        self,
        state: DashboardState,
        feed: FactFeed,
        operations: KeyOperationRunner,
        history: Callable[[], ActionHistory | None],
    ) -> None:
        self.table: RerunState | None = None
        """The table, while it covers the dashboard."""
        self._state, self._feed, self._operations = state, feed, operations
        self._history = history
        self._tasks = TaskSet()

    def refusal(self) -> str:
        """Return the reason why a replay can't start now, or an empty string."""
        if self._operations.busy:
            return "Wait for the result of your request."
        return rerun_refusal(self._history(), self._feed.view, self._feed.live_time())

    def start_or_swap_masters(self) -> None:
        if self.table is not None:
            self.table = replace(self.table, masters=self.table.masters[::-1])
            return
        self._feed.apply_all_facts()
        refusal, history = self.refusal(), self._history()
        self._state.show_notice(refusal)
        if history is not None and not refusal:
            self.table = plan_rerun(history, self._feed.view, self._feed.live_time())
            self._tasks.spawn(self._simulate(self.table))

    def try_handle_action(self, action: Action) -> bool:
        """Close the table for another shortcut. Return True if that shortcut must do nothing else,
        because the user couldn't see what it would act on.
        """
        if self.table is None or action in ("rerun", *_KEEP_TABLE):
            return False
        self.close()
        return action in _ONLY_CLOSE or BY_ACTION[action].injects_fault

    def close(self) -> None:
        self.table = None
        for task in self._tasks:
            if not task.cancelling():  # A second cancellation would interrupt the worker's end.
                task.cancel()

    async def stop(self) -> None:
        """Close the table, and wait until its worker has exited."""
        self.close()
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def _simulate(self, table: RerunState) -> None:
        try:
            worker = start_worker(SIMULATION, DesignOutcome, nice=NICE, quiet=True)
        except OSError as error:
            self._update(error=f"The replay {start_failure(error)}.")
            return
        runs = (table.run_id(each, name) for name in table.masters for each in COMPARED_DESIGNS)
        outcomes = dict(table.outcomes)
        try:
            for design, master in dict.fromkeys(runs):
                outcome = await worker.request_async(Rerun(table.history, design, master, table.at))
                if outcome.refusal:
                    self._update(error=f"M can't repeat your actions, because {outcome.refusal}")
                    return
                outcomes = outcomes | {(design, master): outcome}
                self._update(outcomes=outcomes)
        except (WorkerDiedError, WorkFailedError):
            self._update(error="The simulation worker crashed.")
        finally:
            await worker.end()

    def _update(self, **changes: object) -> None:
        if self.table is not None:
            self.table = replace(self.table, **changes)
            self._state.request_repaint()
