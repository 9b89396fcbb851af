"""The talk's backends, extended with the reads and writes of a lesson and with its timing profile.

The simulated backends use no threads, processes or sockets. `talk.learn.live` has the real one.
"""

from __future__ import annotations

import asyncio
from time import monotonic_ns
from typing import Final, Protocol

from msgspec.structs import replace

from cluster.config import MS, ProfileName
from cluster.observe.sources.simulated_keys import with_result
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.wording.key_operations import describe_operation
from cluster.sim.interactive.commands import UserAction
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.sim.interactive.session import InteractiveSim
from cluster.sim.stepping.gate import ActionSummary
from cluster.sim.stepping.steps import StepCommand, StepState
from cluster.values.key_requests import Quorums
from cluster.values.members import NodeId
from talk.slideshow.backends.backend import NO_CLUSTER, ManualBackend, TalkBackend
from talk.slideshow.backends.simulated import CATCH_UP_MAX_US, SimulatedBackend
from tui.step_mode import Steppable

_POLL_S: Final = 0.02


class LessonBackend(TalkBackend, ManualBackend, Steppable, Protocol):
    operations: list[KeyOperation]
    """The finished reads and writes, oldest first. The session clears the list for a new cluster."""
    quorums: Quorums
    """The quorums of a cue's reads and writes."""

    def exited_nodes(self) -> frozenset[NodeId]:
        """Return the nodes whose operating system process has exited."""
        ...


class SimulatedLessonBackend(SimulatedBackend):
    profile: ProfileName | None = "lesson"

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.operations: list[KeyOperation] = []
        self._sent: list[KeyOperation] = []
        """Every request, with its result once it has one. The index is the request's number."""
        self._finished_after: dict[int, int] = {}
        """For each index of `operations`, the number of actions that preceded the result."""

    @property
    def stepping(self) -> StepState | None:
        return self._watched.stepper.state() if self._watched is not None else None

    async def step_and_describe(self, command: StepCommand) -> ActionSummary:
        return self._apply_user_action(command)

    async def _send_scripted(self, world: InteractiveSim, operation: KeyOperation) -> ActionSummary:
        """Send a cue's request without following its key, because a lesson's view chooses the key."""
        if self.stepping is None:
            return describe_operation(await self.send_operation(operation))
        self._submit_and_get_index(world, operation)  # Later steps decide its outcome.
        return "sent the request"

    async def send_operation(self, operation: KeyOperation) -> KeyOperation:
        if (watched := self._watched) is None:
            return replace(operation, outcome="failed", detail=NO_CLUSTER)
        number = self._submit_and_get_index(watched, operation)
        while self._sent[number].outcome == "pending" and self._watched is watched:
            await (self.pass_time(10 * MS) if self.stepping is None else asyncio.sleep(_POLL_S))
        return self._sent[number]

    def _submit_and_get_index(self, simulation: InteractiveSim, operation: KeyOperation) -> int:
        self._sent.append(operation)
        self._apply_action(simulation, ManualRequest(len(self._sent) - 1, operation.request))
        return len(self._sent) - 1

    def _apply_action(self, world: InteractiveSim, action: UserAction) -> ActionSummary:
        message = super()._apply_action(world, action)
        while self.operations and self._finished_after[len(self.operations) - 1] > len(world.done):
            self.operations.pop()  # The step that finished this operation was undone.
        self._collect_results(world)
        return message

    def simulate_for(self, duration_us: int) -> None:
        super().simulate_for(duration_us)
        if self._watched is not None:
            self._collect_results(self._watched)

    def _collect_results(self, world: InteractiveSim) -> None:
        for result in world.requests.take_results():
            request = replace(self._sent[result.number], replicas=(), values=(), detail="")
            self._sent[result.number] = with_result(request, result)
            self._finished_after[len(self.operations)] = len(world.done)
            self.operations.append(self._sent[result.number])

    def exited_nodes(self) -> frozenset[NodeId]:
        return frozenset()  # A simulated node has no process.


class RealTimeSimLessonBackend(SimulatedLessonBackend):
    """A simulation that follows the wall clock, so that a reader can take a lesson on it."""

    _played_ns = 0

    async def pass_time(self, duration_us: int) -> None:
        await asyncio.sleep(duration_us / 1e6)
        before, self._played_ns = self._played_ns, monotonic_ns()
        self.simulate_for(min((self._played_ns - before) // 1_000, CATCH_UP_MAX_US))
