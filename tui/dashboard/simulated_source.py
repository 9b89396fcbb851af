"""The source of a simulated cluster: it runs the simulation's process and controls its clock.

Simulated time is paused, stepped, or runs at 0.1 to 100 times real time. A rewind replays the seed and
the user's actions. The source requests a slice of time thirty times per second, and requests the next
slice only when the previous one has arrived. A simulation that can't keep up therefore runs slower than
requested and reports its real speed. The simulator itself is imported after the first frame.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from time import perf_counter_ns
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from cluster.client.errors import RequestError
from cluster.client.results import KeyList
from cluster.facts.envelope import Fact
from cluster.lab.lab_facts import LabError
from cluster.observe.recording.playback import Notice
from cluster.observe.view.key_inspection import KeyCopy
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView, Simulated
from cluster.runtime.tasks import TaskSet
from cluster.sim.workers import WorkerDiedError, WorkerHandle, start_worker
from cluster.values.hot_key import HotKey
from cluster.values.members import NodeId
from tui.action_names import Action
from tui.keymap import BY_ACTION

if TYPE_CHECKING:
    from cluster.client.demo_key.writer import WriterOrder
    from cluster.sim.interactive.commands import Setup, SimCommand, SimResponse
    from cluster.sim.interactive.links import ReplayLink
    from cluster.sim.stepping.steps import StepCommand, StepState
    from cluster.values.action_history import ActionHistory
    from cluster.values.fault_actions import FaultRequest

SPEEDS: Final = (0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0)
SLICE_S: Final = 1 / 30
REWIND_PAUSE_S: Final = 0.01
"""Pause between two requests of a rewind, in which the dashboard folds the facts."""
WITHIN_US: Final = 30_000
"""Maximum real time for one request to the simulation, in microseconds. Longer requests would make
the display stutter.
"""
SAMPLING_MIN_SPEED: Final = 2.0
"""Speed above which traced messages are sampled. The sampling rate falls in proportion to the
speed.
"""
REWIND_STEP_US: Final = 5_000_000
"""Simulated microseconds that one press of the rewind shortcut goes back."""
SESSION: Final = "cluster.sim.interactive.session:WatchSession"
NICE: Final = 5
"""Nice value of the simulation process, which gives the dashboard priority for CPU time."""

FactSink = Callable[[Fact], None]


class SimError(Exception):
    """The simulation process is not running or has died."""


class SimSource:
    """A handle to a running cluster simulation. It delivers the simulation's events, controls the
    simulated clock and injects faults.
    """

    def __init__(self, setup: Setup, speed: float = 1.0, link: ReplayLink | None = None) -> None:
        self.setup = setup
        self.link = link
        """The link whose actions are replayed, if the simulation was started from one."""
        self.on_skipped: Callable[[str], None] = lambda _notice: None
        """Callback for an action of the link that the simulation rejected."""
        self.speed = speed
        self.paused = False
        self.pauses_at = link.until if link is not None else 0
        """The simulated time at which the link pauses the run, or 0 if no such pause is ahead."""
        self.is_at_shared_moment = False
        """Whether the link has paused the run, and the user has neither resumed it nor acted."""
        self.now = 0
        """Current simulated time in microseconds, or 0 before the simulation starts."""
        self.began = 0
        """Simulated time at which the simulation started."""
        self.events = 0
        self.reached = speed
        """Speed that the simulation actually achieved over about the last second."""
        self.rewinding_to = 0
        """Target time of the rewind in progress, or 0 if there is none."""
        self._rewind_pending = False
        """Whether the rewind request has yet to be sent to the simulation process."""
        self.on_again: Callable[[], None] = lambda: None
        """Callback for a restart of the simulation, which invalidates all earlier facts."""
        self.stepping: StepState | None = None
        """The state of step mode, or None if it is off."""
        self.on_step: Callable[[], None] = lambda: None
        """Callback for a change of `stepping`. It runs after the step's facts were passed on."""
        self.on_finished: Callable[[KeyOperation], KeyOperation] = lambda operation: operation
        """Callback that records and annotates each finished read or write, even a replayed one."""
        self.history: ActionHistory | None = None
        self._worker: WorkerHandle[SimCommand, SimResponse] | None = None
        self._request_lock = asyncio.Lock()
        self._on_fact: FactSink = lambda _fact: None
        self._target = 0.0
        self._speed_sample = (0, 0)
        self._tasks = TaskSet()
        self._key_to_observe = ""
        """The key that the user has chosen, until it is sent to the simulation process."""
        self._request_number = 0
        self._results: dict[int, asyncio.Future[KeyOperation | None]] = {}
        """The user's unfinished requests. A rewind ends them with None."""

    # --- fact source -----------------------------------------------------------------------------

    async def run(self, sink: FactSink) -> None:
        """Run the simulation and pass each fact to `sink` until the task is cancelled.

        Raises SimError if the simulation process dies.
        """
        from cluster.sim.interactive.commands import AdvanceTime, Replay, SimResponse

        self._on_fact = sink
        try:
            self._worker = start_worker(SESSION, SimResponse, nice=NICE)
            if (link := self.link) is None:
                await self._request(self.setup)
            else:
                await self._request(Replay(self.setup, link.actions, link.shown_from))
                self.rewinding_to = link.shown_from
            self._target = self.now
            last = perf_counter_ns()
            while True:
                await asyncio.sleep(REWIND_PAUSE_S if self.rewinding_to else SLICE_S)
                now = perf_counter_ns()
                elapsed_ns, last = now - last, now
                await self._send_key_to_observe()
                if self.rewinding_to:
                    await self._send_next_rewind_request()
                    last = perf_counter_ns()
                    continue
                self._pause_if_due()
                if self.paused:
                    continue
                self.is_at_shared_moment = False
                self._target += elapsed_ns / 1_000 * self.speed
                self._target = min(self._target, self.pauses_at or self._target)
                sample_every = max(1, round(self.speed / SAMPLING_MIN_SPEED))
                response = await self._request(
                    AdvanceTime(int(self._target), WITHIN_US, sample_every)
                )
                if response.behind:
                    self._target = response.now
                self._measure_speed(now)
        finally:
            await self.stop()

    def _pause_if_due(self) -> None:
        if 0 < self.pauses_at <= self.now:
            self.pauses_at, self.paused, self.is_at_shared_moment = 0, True, True

    def _end_pause_of_link(self, *, resumes: bool) -> None:
        """Forget the link's pause, because the user has replaced the rest of the link."""
        self.paused &= not (resumes and self.is_at_shared_moment)
        self.pauses_at, self.is_at_shared_moment = 0, False

    async def _send_next_rewind_request(self) -> None:
        """Send the simulation process the next request that is needed to rewind it.

        Only the main loop calls this method, so that the simulation can't run forward before the
        rewind request arrives.
        """
        from cluster.sim.interactive.commands import AdvanceTime, Rewind

        first, self._rewind_pending = self._rewind_pending, False
        to = self.rewinding_to
        response = await self._request(Rewind(to) if first else AdvanceTime(to, WITHIN_US, 1))
        self._target = response.now
        if (response.now >= to or response.stepping is not None) and not response.behind:
            self.rewinding_to = 0

    def _measure_speed(self, real_time_ns: int) -> None:
        sample_real_ns, sample_simulated_us = self._speed_sample
        if real_time_ns - sample_real_ns >= 1_000_000_000:
            if sample_simulated_us:
                self.reached = (
                    (self.now - sample_simulated_us) * 1_000 / (real_time_ns - sample_real_ns)
                )
            self._speed_sample = (real_time_ns, self.now)

    async def _request(self, request: SimCommand) -> SimResponse:
        from cluster.sim.interactive.commands import AdvanceTime, Rewind, UserAction

        async with self._request_lock:
            if self._worker is None:
                raise SimError("the simulation is not running")
            try:
                response = await self._worker.request_async(request)
            except WorkerDiedError:
                raise SimError("the simulation process died") from None
            if isinstance(request, UserAction | Rewind) and not response.refused:
                self._end_pause_of_link(resumes=not isinstance(request, Rewind))
            self.now, self.events = response.now, response.events
            self.began = self.began or response.now
            self.history = response.history or self.history
            if response.restarted:
                self.on_again()
            for fact in response.facts:
                self._on_fact(fact)
            self._complete_pending_key_requests(response)
            if response.stepping != self.stepping:
                self.stepping, self._target = response.stepping, response.now
                self.on_step()
            if response.refused and isinstance(request, AdvanceTime):
                self.on_skipped(
                    f"Skipped an action of the link: {response.refused.removesuffix('.')}."
                )
            return response

    # --- the clock -------------------------------------------------------------------------------

    def state(self) -> Simulated:
        rewind_progress = -1.0
        if self.rewinding_to:
            total_us = max(1, self.rewinding_to - self.began)
            replayed_us = 0 if self._rewind_pending else max(0, self.now - self.began)
            rewind_progress = min(1.0, replayed_us / total_us)
        paused = self.paused or self.stepping is not None
        return Simulated(self.setup.seed, self.speed, self.reached, paused, rewind_progress)

    def press(self, action: Action, displayed_us: int) -> Notice | None:
        from cluster.sim.interactive.session import STILL_REWINDING

        if self.rewinding_to and BY_ACTION[action].present:
            return STILL_REWINDING
        match action:
            case "freeze":
                self.paused = not self.paused
                return "Simulation paused." if self.paused else "Simulation resumed."
            case "live":
                self.paused = False
                return "Simulation resumed."
            case "step_back" | "previous_mark":
                self.paused = True  # Otherwise the history could expire while the user looks at it.
                return None
            case "slower" | "faster":
                index = min(range(len(SPEEDS)), key=lambda i: abs(SPEEDS[i] - self.speed))
                index += 1 if action == "faster" else -1
                return self.turn(SPEEDS[max(0, min(len(SPEEDS) - 1, index))])
            case "step_on" | "step_event":
                return self._start_single_step(whole_event=action == "step_event")
            case "rewind":
                return self.rewind(
                    displayed_us if displayed_us < self.now else self.now - REWIND_STEP_US
                )
            case _:
                return None

    def turn(self, speed: float) -> Notice:
        """Set the speed, clamped to the supported range, and return a notice for the user."""
        self.speed = max(SPEEDS[0], min(SPEEDS[-1], speed))
        self.reached, self._speed_sample = self.speed, (0, 0)
        return f"Speed: {self.speed:g} simulated seconds per second."

    def _start_single_step(self, *, whole_event: bool) -> Notice:
        from cluster.sim.interactive.commands import StepOnce

        self.paused = True
        unit = "event" if whole_event else "fact"
        self._tasks.spawn(self._run_step_command(StepOnce(unit, WITHIN_US)))
        return f"Stepped one {unit} forward ({self.events:,} events so far)."

    async def _run_step_command(self, request: SimCommand) -> None:
        self._target = (await self._request(request)).now

    def rewind(self, time_us: int) -> Notice:
        """Start rewinding to the simulated time `time_us`, and return a notice for the user.

        The simulation can then continue differently from that point.
        """
        from cluster.sim.interactive.session import STILL_REWINDING

        if self.rewinding_to or not self.began:
            return STILL_REWINDING
        self.rewinding_to = max(self.began + 1, min(time_us, self.now))
        self.paused = self._rewind_pending = True
        rewind_s = (self.now - self.rewinding_to) / 1e6
        return f"Rewinding {rewind_s:.1f} s by replaying seed {self.setup.seed} and your actions."

    # --- faults, reads and writes ----------------------------------------------------------------

    async def apply_fault(self, request: FaultRequest) -> Notice:
        """Inject a fault and return a description of it. Raises LabError if the fault is rejected."""
        response = await self._request(request)
        if response.refused:
            raise LabError(response.refused)
        return f"{response.message} (simulated)"

    async def order_writer(self, order: WriterOrder) -> str:
        """Pass an order to the demo's writer, and return the writer's key. Raises LabError."""
        return (await self._send_or_raise(order)).message

    async def point_clients(self, hot: HotKey) -> Notice:
        """Make the clients read a hot key, or use their usual keys again. Raises LabError."""
        return (await self._send_or_raise(hot)).message

    async def step_and_describe(self, command: StepCommand) -> Notice:
        """Apply a step command and return its explanation. Raises LabError if it is rejected."""
        response = await self._send_or_raise(command)
        self.paused &= command.verb != "run"
        return response.message

    async def _send_or_raise(self, command: SimCommand) -> SimResponse:
        try:
            response = await self._send_command_shielded(command)
        except SimError as error:
            raise LabError(str(error)) from None
        if response.refused:
            raise LabError(response.refused)
        return response

    async def perform(self, operation: KeyOperation, view: ClusterView) -> KeyOperation:  # noqa: ARG002
        """Read or write a key in the simulated cluster. The request can't complete while the
        simulation is paused.
        """
        from cluster.observe.sources.simulated_keys import with_result
        from cluster.sim.interactive.manual_requests import ManualRequest

        if self.rewinding_to or not self.began:
            return replace(operation, outcome="failed", detail="the simulation is not ready")
        self._request_number += 1
        number = self._request_number
        future = self._results[number] = asyncio.get_running_loop().create_future()
        try:
            await self._send_key_to_observe()  # The trace of an update begins at once.
            response = await self._send_command_shielded(ManualRequest(number, operation.request))
            if response.refused:
                return replace(operation, outcome="failed", detail=response.refused)
            return await self._await_result(future) or with_result(operation, None)
        except SimError as error:
            return replace(operation, outcome="failed", detail=str(error))
        finally:
            del self._results[number]

    async def _await_result(
        self, result: asyncio.Future[KeyOperation | None]
    ) -> KeyOperation | None:
        """Wait for a request, while the main loop advances the time."""
        return await result

    def _complete_pending_key_requests(self, response: SimResponse) -> None:
        from cluster.observe.sources.simulated_keys import operation_from_result

        results = {r.number: self.on_finished(operation_from_result(r)) for r in response.results}
        for number, future in self._results.items():
            if (response.restarted or number in results) and not future.done():
                future.set_result(results.get(number))

    def observe_key(self, key: str) -> None:
        """Report what each node stores for a key that the user has chosen."""
        self._key_to_observe = key

    async def _send_key_to_observe(self) -> None:
        from cluster.sim.interactive.commands import ObserveKey

        if self._key_to_observe:
            key, self._key_to_observe = self._key_to_observe, ""
            await self._send_command_shielded(ObserveKey(key))

    async def read_replicas(self, key: str, nodes: tuple[NodeId, ...]) -> tuple[KeyCopy, ...]:
        """Return what the nodes store under a key, without affecting the simulation."""
        from cluster.observe.sources.simulated_keys import build_key_replicas
        from cluster.sim.interactive.manual_requests import ReplicaQuery

        try:
            response = await self._send_command_shielded(ReplicaQuery(key.encode(), nodes))
        except SimError:
            return ()
        return build_key_replicas(nodes, response.stored, response.now)

    async def list_keys(
        self, _view: ClusterView, on_progress: Callable[[int, int], None]
    ) -> KeyList:
        """List the stored keys, without affecting the simulation. Raises RequestError."""
        from cluster.sim.interactive.commands import ListKeys

        command = ListKeys(begins=True, within_us=WITHIN_US)
        while True:
            try:
                status = (await self._send_command_shielded(command)).key_list
            except SimError as error:
                raise RequestError(str(error), "unreachable") from None
            assert status is not None
            if status.error:
                raise RequestError(status.error, "unreachable")
            if status.keys is not None:
                return KeyList(status.keys, status.gap, status.unread)
            on_progress(status.scanned, status.partitions)
            command = replace(command, begins=False)

    async def _send_command_shielded(self, request: SimCommand) -> SimResponse:
        """Send a request to the simulation process, and return the response.

        The response is consumed even if the caller is cancelled. Otherwise, the next request would
        receive it.
        """
        return await asyncio.shield(self._request(request))

    async def stop(self) -> None:
        """Stop the simulation process. This method is idempotent."""
        worker, self._worker = self._worker, None
        if worker is not None:
            await worker.end()
