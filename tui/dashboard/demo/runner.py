"""Performs the experiments, one at a time.

Each run is one task. A run is never cancelled in the middle of a fault. Instead, `stop` marks it as
ended, and the task notices that at its next wait. The task then releases the writer and the timers,
unless another run has taken them over.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final, Protocol

from cluster.client.demo_key.writer import WriterOrder
from cluster.config import SECOND, HeldTimer
from cluster.lab.lab_facts import LabError
from cluster.observe.view.key_operation import KeyOperation
from cluster.runtime.tasks import TaskSet, cancel_and_wait
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from tui.actions.faults import smaller_half
from tui.actions.model import StartExperiment
from tui.dashboard.actions import FaultQueue
from tui.dashboard.compare_player import CompareController
from tui.dashboard.demo.capabilities import Permissions
from tui.dashboard.demo.clients import read_coordinator, second_key, write_coordinators
from tui.dashboard.demo.moves import USUAL_TIMERS, Move
from tui.dashboard.demo.progress import Progress, Run
from tui.dashboard.demo.requests import complete_trace, latest_write, shown_read
from tui.dashboard.demo.situation import Situation, needed_repairs
from tui.dashboard.feed import FactFeed
from tui.dashboard.key_tab.key_controls import KeyValueControls
from tui.dashboard.selection import open_screen
from tui.dashboard.state import DashboardState
from tui.keymap import is_supported
from tui.scene import Scene

_POLL_S: Final = 0.05
_PATIENCE_US: Final = 60 * SECOND
"""Longest wait for the cluster. The time for which the dashboard is suspended doesn't count."""
_REPORTS_US: Final = 3 * SECOND
"""Longest wait for the nodes' reports of something that has already happened."""
_RESUME: Final = WriterOrder("resume")


class WriterControl(Protocol):
    async def order_writer(self, order: WriterOrder) -> str:
        """Pass an order to the demo's writer, and return the writer's key. Raises LabError."""
        ...


class _EndedError(Exception):
    """The run has been marked as ended."""


async def _sleep_briefly() -> None:
    await asyncio.sleep(_POLL_S)


class ExperimentRunner:
    def __init__(
        self,
        state: DashboardState,
        feed: FactFeed,
        keys: KeyValueControls,
        faults: FaultQueue,
        compare: CompareController,
    ) -> None:
        self.progress = Progress()
        self.pass_time: Callable[[], Awaitable[None]] | None = None
        """Replaces the sleep between two looks at the cluster, for a caller that drives its clock."""
        self._writer: WriterControl | None = None
        self._state, self._feed, self._keys, self._faults = state, feed, keys, faults
        self._compare = compare
        self._tasks = TaskSet()
        self._turn = asyncio.Lock()
        self._order: WriterOrder | None = _RESUME
        """The order that the writer is following, or None if the next order must be sent in any case."""
        self._second_key = ""

    def attach_writer(self, writer: WriterControl, *, may_wipe: bool, may_hold: bool) -> None:
        """Connect the demo's writer. Set `may_wipe` only if the nodes' data is temporary."""
        self._writer = writer
        self.progress.permissions = Permissions(
            has_writer=True, may_hold=may_hold, may_wipe=may_wipe
        )
        self.progress.is_guided = may_hold

    # --- The user's commands ---------------------------------------------------------------------

    def start(self, command: StartExperiment, scene: Scene) -> None:
        """Replace the current experiment. The new one first ends all active faults."""
        progress, may_hold = self.progress, self.progress.permissions.may_hold
        chosen = progress.choose(command, scene)
        if chosen is None:
            return
        experiment, place = chosen
        progress.is_guided, progress.summary_at = may_hold, 0
        if progress.run is not None:
            progress.run.phase = "ended"
        run = progress.run = Run(
            experiment=experiment,
            place=place,
            is_held=may_hold,
            began=self._feed.live_time(),
            victim=command.victim,
            granted=0 if command.waits_for_key else 1,
        )
        if not command.keeps_tab:
            self._open_tab(run.move)
        if self._writer is not None and self._keys.followed_key:
            self._keys.follow_demo_key()
        if may_hold and is_supported("run", scene):  # Its results are then ready for their steps.
            self._compare.ensure_carts()
        has_started = asyncio.Event()
        self._tasks.spawn(self._run_in_turn(run, has_started))
        at, fault = self._situation(run), self._fault_of(run, run.move)
        has_shortcut = run.granted > 0 and run.move.key != "continue"
        has_values = (
            self._writer is None or at.has_values()
        )  # The pause would keep the cards empty.
        is_prepared = has_values and at.has_recovered() and experiment.is_ready(at)
        if fault is not None and has_shortcut and is_prepared:
            run.first_fault = self._submit(run, fault)
        has_started.set()

    def advance(self) -> None:
        """Allow the move that the strip offers, and open its tab. After the last experiment, show the
        summary, and then leave the guide.
        """
        run = self.progress.active_run
        if run is None and self.progress.shows_summary:
            self.stop("the demo is over")
        elif run is None:
            self.progress.show_summary(self._feed.live_time())
            self._state.selection = open_screen(self._state.selection, "overview")
        elif run.phase == "offering":
            if run.offers_repetition:
                run.offers_repetition, run.finished_count = False, run.index
                run.repetitions += 1
            run.granted = run.index + 1
            self._open_tab(run.move)

    def try_adopt(self, fault: FaultAction) -> bool:
        """Treat a fault that the user has requested as the experiment's next move, if it is one."""
        run = self.progress.active_run
        if run is None:
            return False
        for index, move in enumerate(run.experiment.moves[run.index :], start=run.index):
            is_granted = index < run.granted
            if fault == self._fault_of(run, move) and (is_granted or move.key is not None):
                if is_granted:  # Repeating any other fault would only fail.
                    return move.operation != "add"
                if run.experiment.moves[index - 1].is_implied and index > run.granted:
                    self._state.show_notice(f"{run.victim} starts once it has missed a write.")
                run.granted = index + 1
                return True
            if not (is_granted or move.is_implied):
                break
        return False

    def stop(self, reason: str, *, keeps_hold: bool = False) -> None:
        """End the experiment, or release its result. `reason` completes "It ended, because".

        The removal of the experiment's victim can be overdue. With `keeps_hold`, it therefore stays
        held until the cluster has recovered, so that it doesn't surprise the user.
        """
        run, self.progress.is_guided = self.progress.run, False
        if run is None:
            return
        if self.progress.active_run is not None:
            run.end_reason, run.ended_at = reason, self._feed.live_time()
            run.keeps_hold = run.watch.has_faults
        run.keeps_hold = run.keeps_hold and keeps_hold
        run.phase = "ended"
        self._state.request_repaint()

    def escape(self, reason: str = "you pressed Esc") -> None:
        """End the experiment at the user's request. Between a wipe and the victim's return, reads
        would keep failing, so the victim is restarted first.
        """
        run = self.progress.active_run
        if run is not None and run.move.operation == "wipe" and run.phase == "moving":
            run.restarts_victim = True
        self.stop(reason)

    def on_rewind(self) -> None:
        """End the experiment, and any hold that the simulation's replay restores."""
        if self.progress.run is None:  # The simulation's first start is also a restart.
            return
        self.stop("the simulation was rewound")
        if self.progress.permissions.may_hold:
            self._order = None
            self._tasks.spawn(self._release(self.progress.run))

    async def close(self) -> None:
        await cancel_and_wait(*self._tasks)

    # --- One run ---------------------------------------------------------------------------------

    async def _run_in_turn(self, run: Run, has_started: asyncio.Event) -> None:
        async with self._turn:
            try:
                self._order = None  # Even a repeated pause leaves a key that a client has written.
                await self._pause(run, Move("look"))
                await has_started.wait()  # An eager task gets here before `start` has returned.
                if run.first_fault is None:
                    await self._prepare(run)
                if not run.is_held:
                    await self._send(_RESUME)
                for index, move in enumerate(run.experiment.moves):
                    run.index = index
                    await self._make_move(run, move)
                    while await self._try_offer_repetition(run, move):
                        await self._make_move(run, move)
                await self._keep_result(run)
            except _EndedError:
                pass
            except LabError as error:
                self._fail(run)
                self._state.show_notice(str(error))
            finally:
                run.phase = "ended"
            await self._release(run)

    async def _prepare(self, run: Run) -> None:
        """End the active faults, and wait until every replica has the demo's key."""
        self._feed.apply_all_facts()
        for repair in needed_repairs(self._feed.view):
            await self._submit(run, repair)
        await self._wait_for_cluster(run, Situation.has_recovered)
        if self._writer is not None:
            if self._situation(run).has_values():  # A write might still be on its way.
                await self._wait_for_reports(run, Situation.is_replicated)
            at = self._situation(run)
            if not (at.has_values() and at.is_replicated()):
                await self._writer.order_writer(WriterOrder("write"))
            await self._wait_for_cluster(run, lambda at: at.has_values() and at.is_replicated())
        await self._wait_for_cluster(run, run.experiment.is_ready)
        run.watch.end_move()
        if not run.victim:
            run.victim = self._situation(run).suggest_victim(needs_room=run.experiment.wipes)

    async def _make_move(self, run: Run, move: Move) -> None:
        if run.needs_key(move) and run.granted <= run.index:
            await self._offer(run, move)
        self._check_interruptions(run)
        step, is_begun = run.experiment.step_of(run.index), run.index == 0 and run.first_fault
        run.phase, run.moved_at = "moving", run.began if is_begun else self._feed.live_time()
        run.granted, run.read = max(run.granted, run.index + 1), None
        if run.index == step.start:
            run.step_began = run.moved_at
        if run.is_held:
            await self._pause(run, move)
        await (is_begun or self._perform(run, move))
        run.performed_count = run.index + 1
        await self._wait_for_cluster(run, move.is_done)
        run.watch.end_move()
        if run.index == step[-1]:
            due = run.step_began + run.wait.shortest_us
            await self._wait(run, lambda at: at.now >= due or run.granted > run.index + 1)
            run.finished_count = run.index + 1
            if move.operation == "write":
                run.write = latest_write(self._situation(run))

    async def _try_offer_repetition(self, run: Run, move: Move) -> bool:
        """Wait for the key that repeats a move. Return False if the move needs no repetition."""
        if move.repetition is None or not move.repetition.is_needed(self._situation(run)):
            return False
        run.phase, run.offers_repetition = "offering", True
        await self._wait(run, lambda _: not run.offers_repetition)
        return True

    async def _offer(self, run: Run, move: Move) -> None:
        """Wait for the move's key. The user can also open a tab with that tab's own shortcut."""

        def is_granted(at: Situation) -> bool:
            return run.granted > run.index or (move.operation == "open" and move.is_done(at))

        run.phase = "offering"
        await self._wait(run, is_granted)

    async def _keep_result(self, run: Run) -> None:
        run.phase = "finished"
        await self._wait(run, lambda _: not self.progress.timers)

    async def _release(self, run: Run) -> None:
        """Let the writer and the timers run again, unless another run has taken them over."""
        if run.first_fault is not None:  # Until then, the cluster would seem to have recovered.
            await run.first_fault
        if run.restarts_victim:
            await self._submit(run, FaultAction("start", (run.victim,)))
        self._feed.apply_all_facts()
        with suppress(LabError):  # The cluster is stopping.
            while self.progress.run is run and self._order != _RESUME:
                timers: tuple[HeldTimer, ...] = ()
                if run.keeps_hold and not self._situation(run).has_recovered():
                    timers = tuple(each for each in self.progress.timers if each in USUAL_TIMERS)
                if self._accepts_orders():
                    await self._send(WriterOrder("resume", timers))
                await asyncio.sleep(_POLL_S)

    # --- Operations ------------------------------------------------------------------------------

    def _fault_of(self, run: Run, move: Move) -> FaultAction | None:
        """Return the fault of a move that the user could also request without the path."""
        match move.operation:
            case "kill" | "start":
                return FaultAction(move.operation, (run.victim,))
            case "split":
                view = self._feed.view
                return FaultAction("split", smaller_half(view, view.followed.key))
            case "heal":
                return FaultAction("heal")
            case "add":
                return FaultAction("add")
            case "wipe" | "write" | "read" | "release" | "open" | "look" | "compare":
                return None

    async def _perform(self, run: Run, move: Move) -> None:
        at = self._situation(run)
        if (fault := self._fault_of(run, move)) is not None:
            await self._submit(run, fault)
        elif move.operation == "wipe":
            if not at.holder or at.view.nodes[at.holder].process != "running":
                raise LabError("None of the demo's own nodes has the hint.")
            run.wiped = at.holder
            await self._submit(run, FaultAction("wipe", (run.wiped,)))
            await self._submit(run, FaultAction("start", (run.wiped,)))
        elif move.operation == "write" and self._writer is not None and run.is_held:
            through = write_coordinators(at, move.side)
            await self._writer.order_writer(
                WriterOrder("write", through=through, merges=move.merges)
            )
            await self._wait_for_cluster(run, Situation.is_written)
            is_saved = self._situation(run).is_saved()
            run.has_failed_request |= not is_saved
            if not (move.may_fail or is_saved):
                self.stop("its write wasn't confirmed", keeps_hold=True)
            await self._wait_for_reports(run, Situation.is_write_reported)
        elif move.operation == "read":
            await self._read(run, read_coordinator(at, move.side, asks_victim=move.asks_victim))
        elif move.operation == "compare" and run.is_held:
            await self._wait(run, Situation.has_simulated_carts)
        elif move.operation == "compare":
            self._compare.try_select_schedule("split-2-3")
            self._compare.try_handle_action("run")

    async def _read(self, run: Run, node: NodeId) -> None:
        """Send one read with the cluster's quorum, and keep its answer for the picture."""
        before = self._situation(run)
        request = KeyOperation("get", before.view.followed.key, node=node, at=before.now)
        read = await self._keys.operations.perform(request, before.view)
        run.has_failed_request |= read.outcome == "failed"
        await self._wait_for_reports(run, lambda at: complete_trace(read, at) is not None)
        run.read = shown_read(read, before, self._situation(run))

    def _submit(self, run: Run, fault: FaultAction) -> asyncio.Task[None]:
        run.watch.expect(fault)
        on_failure, is_quiet = partial(self._fail, run), self.progress.is_guided
        return self._faults.submit_for_experiment(fault, self._feed.view, on_failure, is_quiet)

    def _fail(self, run: Run) -> None:
        if run.phase != "ended":
            self.stop("a step failed", keeps_hold=True)

    def _open_tab(self, move: Move) -> None:
        self._state.selection = open_screen(self._state.selection, move.tab)

    async def _pause(self, run: Run, move: Move) -> None:
        """Pause the writer with a move's timers and key, and wait until the cards have that key."""
        at, timers = self._situation(run), move.timers if run.is_held else ()
        if not at.is_masterless():  # A master's recovery needs a removal.
            timers = tuple(each for each in timers if each != "removal")
        key = second_key(at.view.followed.key, at.partition_count) if move.uses_second_key else ""
        earlier_key = self._second_key
        await self._send(WriterOrder("pause", timers, key, move.pauses_clients))
        if key != earlier_key:
            await self._wait_for_reports(run, lambda now: now.follows_another_key_than(at))

    async def _send(self, order: WriterOrder) -> None:
        is_new = order != self._order
        self._order, self.progress.timers = order, order.timers
        self._second_key = order.second_key
        if self._writer is not None and is_new:
            await self._writer.order_writer(order)

    def _accepts_orders(self) -> bool:
        """Return False while an order would disturb a rewind, or become a step of step mode."""
        simulation = self._feed.simulation
        is_rewinding = simulation is not None and simulation.state().rewind_progress >= 0
        return not (is_rewinding or self._keys.operations.stepping)

    # --- Waiting ---------------------------------------------------------------------------------

    def _situation(self, run: Run) -> Situation:
        return replace(
            run.situation(self._feed.view, self._feed.live_time()),
            screen=self._state.selection.screen,
            compare=self._compare.state,
        )

    async def _wait_for_cluster(self, run: Run, condition: Callable[[Situation], bool]) -> None:
        """Wait on the cluster's clock, which stands still in a paused simulation."""
        waited_us, polled_at = 0, self._feed.live_time()

        def is_met(at: Situation) -> bool:
            nonlocal waited_us, polled_at
            if condition(at):
                return True
            if not at.is_comparing():  # A comparison shows its own progress.
                waited_us += min(SECOND, at.now - polled_at)
            polled_at = at.now
            if waited_us > _PATIENCE_US:
                self.stop("the cluster took too long", keeps_hold=True)
            return False

        await self._wait(run, is_met)

    async def _wait_for_reports(self, run: Run, condition: Callable[[Situation], bool]) -> None:
        """Wait for reports that a step's picture needs, but that the step can do without."""
        deadline = self._feed.live_time() + _REPORTS_US
        await self._wait(run, lambda at: condition(at) or at.now >= deadline)

    async def _wait(self, run: Run, condition: Callable[[Situation], bool]) -> None:
        self._state.request_repaint()
        while True:
            self._check_interruptions(run)
            at = self._situation(run)
            self.progress.count_failures(at.view)
            self.progress.note_lesson(run, at)
            if condition(at):
                return
            await (self.pass_time or _sleep_briefly)()

    def _check_interruptions(self, run: Run) -> None:
        if run.phase != "ended":
            self._stop_if_disturbed(run, self._situation(run))
        if run.phase == "ended":
            raise _EndedError

    def _use_of_key(self, run: Run) -> str:
        """Return the clause that says how the user has come to follow a key."""
        operation = self._keys.operations.latest
        if operation is None or operation.at < run.began:
            return "you chose a key"
        return "you sent your own write" if operation.is_write else "you sent your own read"

    def _stop_if_disturbed(self, run: Run, at: Situation) -> None:
        if any(node.hold_expired_at > run.began for node in at.view.nodes.values()):
            self.stop("its hold expired")
        elif self._keys.operations.stepping:
            self.stop("step mode is on")
        elif self._keys.followed_key and self._writer is not None:
            self.stop(self._use_of_key(run), keeps_hold=True)
        elif run.phase != "preparing":
            if change := run.watch.foreign_change(at, since=run.began):
                self.stop(change, keeps_hold=True)
            elif at.has_foreign_value() and self._writer is not None:
                self.stop(f"another client wrote {at.key}", keeps_hold=True)
            elif obstacle := run.experiment.obstacle(at):
                self.stop(obstacle)
