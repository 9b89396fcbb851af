"""Runs "Lose a hint" and "Lose a hint, then read", which make anti-entropy or a read repair a key.

An experiment only injects ordinary faults and sends ordinary requests. The pictures come from the
nodes' reports, so they show whichever mechanism really made the repair. A stopped experiment finishes
its current fault, and leaves the cluster as it then is.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final, Protocol

from cluster.config import MS, SECOND
from cluster.demo_key.writer import WriterOrder
from cluster.lab.lab_facts import LabError
from cluster.runtime.tasks import TaskSet, cancel_and_wait
from cluster.values.fault_actions import FaultAction
from cluster.values.members import MemberState, NodeId
from tui.dashboard.actions import FaultQueue
from tui.dashboard.feed import FactFeed
from tui.dashboard.key_controls import KeyValueControls
from tui.dashboard.selection import open_screen
from tui.dashboard.state import DashboardState
from tui.offers.lost_hint import (
    choose_reader,
    choose_victim,
    faulty_nodes,
    is_safe_to_lose_hint,
    replicas_of,
)
from tui.offers.model import LoseHint
from tui.status.details.key_copies import NodeCopy, key_copies
from tui.status.details.pictures.key_repairs import MECHANISMS
from tui.status.state.assessment import assess
from tui.view.key_operation import KeyOperation

_POLL_S: Final = 0.01
_DETECTION_US: Final = 4_300 * MS
_HINT_US: Final = 5_500 * MS
_WIPE_US: Final = 4_200 * MS
_RESTART_US: Final = 4 * SECOND
_RESULT_US: Final = 4 * SECOND
"""Reading times of the steps. The first three must end before the killed node leaves the ring."""
_PATIENCE_US: Final = 15 * SECOND
"""Longest wait for the effect of a step."""


class WriterControl(Protocol):
    async def order_writer(self, order: WriterOrder) -> str:
        """Pass an order to the demo's writer, and return the writer's key. Raises LabError."""
        ...


class _StoppedError(Exception):
    """The experiment can't continue. The message is a clause that says why."""


class LostHintExperiment:
    def __init__(
        self, state: DashboardState, feed: FactFeed, keys: KeyValueControls, faults: FaultQueue
    ) -> None:
        self.writer: WriterControl | None = None
        """Set only for a cluster whose data is temporary."""
        self.progress = ""
        """The line that says which step is running, or an empty string."""
        self.problem = ""
        """The reason why the latest experiment didn't end with its repair, or an empty string."""
        self.read_failure_cause = ""
        """The reason why reads can fail during the latest experiment, once it has wiped a node."""
        self._state, self._feed, self._keys, self._faults = state, feed, keys, faults
        self._tasks = TaskSet()
        self._key = self._stop_reason = ""
        self._affected: set[NodeId] = set()
        self._step_began = 0

    @property
    def is_available(self) -> bool:
        return self.writer is not None and not self._tasks and not self._faults.is_injecting

    @property
    def is_preparing(self) -> bool:
        """Whether an experiment has been started, and hasn't reached its first step yet."""
        return bool(self._tasks) and not (self._affected or self.problem)

    def start(self, command: LoseHint) -> None:
        if self.writer is None or not self.is_available:
            return
        self._stop_reason, self._affected = "", set()
        self.problem = self.read_failure_cause = ""
        self._keys.follow_demo_key()
        self._state.selection = open_screen(self._state.selection, "home")
        if (simulation := self._feed.simulation) is not None:
            simulation.turn(min(1.0, simulation.state().speed))
            simulation.press("live", self._feed.live_time())
        self._tasks.spawn(self._run(self.writer, command))

    def try_stop(self, reason: str) -> bool:
        """End the experiment before its next action. Return False if none is running."""
        if not self._tasks or self._stop_reason:
            return False
        self._stop_reason, self.progress = reason, ""
        return True

    async def close(self) -> None:
        await cancel_and_wait(*self._tasks)

    async def _run(self, writer: WriterControl, command: LoseHint) -> None:
        try:
            victim = await self._prepare(writer)
            await self._lose_hint(writer, victim)
            await self._repair(victim, reads=command.reads)
        except _StoppedError as error:
            self.problem = f"The experiment has ended, because {error}."
            self._state.show_notice(self.problem)
        except LabError as error:
            self.problem = f"The experiment has ended: {error}"
            self._state.show_notice(self.problem)
        self.progress, self._state.dirty = "", True
        with suppress(LabError):  # The writer's pause also expires.
            await writer.order_writer(WriterOrder("resume"))

    # --- The steps -------------------------------------------------------------------------------

    async def _prepare(self, writer: WriterControl) -> NodeId:
        """Stop the background writes, and return the replica that will miss a write."""
        self._key = await writer.order_writer(WriterOrder("pause"))
        replicas = replicas_of(self._feed.view, self._key)

        def is_replicated() -> bool:
            return all(self._copy_on(name).state == "current" for name in replicas)

        if not is_replicated():
            await writer.order_writer(WriterOrder("write"))
        await self._wait_for(is_replicated, f"{self._key} didn't reach all of its replicas")
        if not is_safe_to_lose_hint(self._feed.view, self._feed.live_time()):
            raise _StoppedError("the cluster is no longer healthy")
        return choose_victim(self._feed.view, replicas)

    async def _lose_hint(self, writer: WriterControl, victim: NodeId) -> None:
        self._begin_step(f"Step 1 of 4: kill {victim}, a replica of {self._key}.")
        await self._inject(FaultAction("kill", (victim,)))
        await self._finish_step(_DETECTION_US)

        self._begin_step(f"Step 2 of 4: write {self._key}, which leaves a hint for {victim}.")
        await writer.order_writer(WriterOrder("write"))
        await self._wait_for(lambda: bool(self._holders(victim)), "the write left no hint")
        await self._finish_step(_HINT_US)

        if not (holders := self._holders(victim)):
            raise _StoppedError("the hint is gone")
        holder = holders[0]
        self._begin_step(f"Step 3 of 4: wipe {holder}, which has that hint.")
        await self._inject(FaultAction("wipe", (holder,)))
        quorum = assess(self._feed.view, self._feed.live_time()).read_quorum
        self.read_failure_cause = (
            f"Reads need {quorum} replicas, but {victim} was killed and {holder} was wiped."
        )
        await self._inject(FaultAction("start", (holder,)))
        await self._finish_step(_WIPE_US)

    async def _repair(self, victim: NodeId, *, reads: bool) -> None:
        then = f"read {self._key}" if reads else "wait for anti-entropy"
        self._begin_step(f"Step 4 of 4: restart {victim}, and {then}.")
        await self._inject(FaultAction("start", (victim,)))
        if reads:
            await self._read_all_replicas(victim)
        await self._wait_for(lambda: self._copy_on(victim).is_newest, f"{victim} wasn't repaired")
        await self._finish_step(_RESTART_US)
        intended = MECHANISMS["read repair" if reads else "anti-entropy"]
        for arrival in self._copy_on(victim).arrivals[-1:]:
            if (actual := MECHANISMS[arrival.kind]) is not intended:
                self.problem = f"{actual.name} reached {victim} before {intended.name.lower()} did."
        self._begin_step(self.problem or f"Look at how {victim} was repaired.")
        await self._finish_step(_RESULT_US)

    async def _read_all_replicas(self, victim: NodeId) -> None:
        replicas = replicas_of(self._feed.view, self._key)
        reader = choose_reader(self._feed.view, replicas, victim)

        def is_seen_alive() -> bool:
            self._feed.apply_all_facts()  # The read races anti-entropy, so it can't wait for a frame.
            opinion = self._feed.view.nodes[reader].beliefs.get(victim)
            return opinion is not None and opinion.state is MemberState.ALIVE

        await self._wait_for(is_seen_alive, f"{victim} didn't rejoin")
        read = KeyOperation(
            "get", self._key, node=reader, at=self._feed.live_time(), r=len(replicas)
        )
        await self._keys.operations.perform(read, self._feed.view)

    def _copy_on(self, name: NodeId) -> NodeCopy:
        copies = key_copies(self._feed.view, self._key, self._feed.live_time())
        return copies.nodes.get(name, NodeCopy(name, "unknown"))

    def _holders(self, victim: NodeId) -> list[NodeId]:
        copies = map(self._copy_on, self._feed.view.nodes)
        return [each.node for each in copies if victim in each.hints_for and not each.is_replica]

    # --- Waiting ---------------------------------------------------------------------------------

    def _begin_step(self, line: str) -> None:
        self.progress, self._step_began, self._state.dirty = line, self._feed.live_time(), True

    async def _finish_step(self, reading_us: int) -> None:
        await self._try_wait(lambda: False, self._step_began + reading_us)

    async def _inject(self, fault: FaultAction) -> None:
        self._check_interruption()
        self._affected.update(fault.nodes)
        await self._faults.inject_in_turn(fault)

    async def _wait_for(self, condition: Callable[[], bool], failure: str) -> None:
        if not await self._try_wait(condition, self._feed.live_time() + _PATIENCE_US):
            raise _StoppedError(failure)

    async def _try_wait(self, condition: Callable[[], bool], deadline: int) -> bool:
        """Wait on the cluster's clock, which stands still in a paused simulation."""
        while True:
            self._check_interruption()
            if condition():
                return True
            if self._feed.live_time() >= deadline:
                return False
            await asyncio.sleep(_POLL_S)

    def _check_interruption(self) -> None:
        view = self._feed.view
        if self._stop_reason:
            raise _StoppedError(self._stop_reason)
        if self._keys.followed_key:
            raise _StoppedError("you chose a key")
        if self._keys.operations.stepping:
            raise _StoppedError("step mode is on")
        failures = (each for each in view.incidents if each.confirmed and not each.ended)
        if not self._affected.issuperset(
            {*faulty_nodes(view), *(each.subject for each in failures)}
        ):
            raise _StoppedError("another fault occurred")
