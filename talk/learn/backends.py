"""The talk's backends, extended with the reads and writes of a lesson and with its timing profile.

The simulated backends use no threads, processes or sockets. `talk.learn.live` has the real one.
"""

from __future__ import annotations

import asyncio
from time import monotonic_ns
from typing import Final, Protocol

from msgspec.structs import replace

from cluster.config import MS, ProfileName
from cluster.lab.lab_facts import LabError
from cluster.sim.interactive.manual_requests import ReplicaQuery, stored_versions
from cluster.values.faults import FaultOrder
from cluster.values.members import NodeId
from talk.deck.model import Act
from talk.learn.lesson import KEY_VERBS
from talk.stage.backend import ActResult, Progress, TalkBackend, TalkBackendError
from talk.stage.simulated import CATCH_UP_MAX_US, SimulatedBackend
from tui.commands import parse_quorums
from tui.sources.simulated_keys import build_key_replicas, to_request, with_result
from tui.view.key_inspection import KeyCopy
from tui.view.key_operation import KeyOperation, Quorums, describe_operation

NO_CLUSTER: Final = "The lesson's cluster is not running."


class LessonBackend(TalkBackend, Protocol):
    operations: list[KeyOperation]
    """The finished reads and writes, oldest first. The session clears the list for a new cluster."""
    quorums: Quorums
    """The quorums of a cue's reads and writes."""

    async def send(self, operation: KeyOperation) -> KeyOperation:
        """Send a read or a write to its node, and return the operation with its result."""
        ...

    async def inject(self, fault: FaultOrder, *nodes: NodeId) -> str:
        """Inject a fault that is not part of a cue. Raise `LabError` if it is rejected."""
        ...

    async def copies(self, key: str) -> tuple[KeyCopy, ...]:
        """Return the data that each node stores for a key. This method is read-only."""
        ...

    def exited_nodes(self) -> frozenset[NodeId]:
        """Return the nodes whose operating system process has exited."""
        ...


async def perform_key_action(backend: LessonBackend, action: Act) -> ActResult:
    """Perform one of the `KEY_VERBS`."""
    if action.verb == "quorum":
        backend.quorums = parse_quorums(" ".join(action.args))
        return ActResult("set the quorums")
    key, *value, node = action.args
    kind = "put" if action.verb == "write" else "get"
    r, w = backend.quorums.r, backend.quorums.w
    operation = KeyOperation(kind, key, "".join(value), NodeId(node), backend.now, r=r, w=w)
    return ActResult(describe_operation(await backend.send(operation)))


class SimulatedLessonBackend(SimulatedBackend):
    profile: ProfileName | None = "lesson"

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.operations: list[KeyOperation] = []
        self.quorums = Quorums()
        self._requests = 0

    async def perform(self, act: Act, progress: Progress) -> ActResult:
        if act.verb in KEY_VERBS:
            return await perform_key_action(self, act)
        return await super().perform(act, progress)

    async def send(self, operation: KeyOperation) -> KeyOperation:
        if (watched := self._watched) is None:
            return replace(operation, outcome="failed", detail=NO_CLUSTER)
        self._requests += 1
        watched.act(to_request(self._requests, operation))
        while not (results := watched.requests.take_results()):  # A request always times out.
            await self.pass_time(10 * MS)
        self.operations.append(with_result(operation, results[0]))
        return self.operations[-1]

    async def inject(self, fault: FaultOrder, *nodes: NodeId) -> str:
        if self._watched is None:
            raise LabError(NO_CLUSTER)
        try:
            return self._inject_fault(self._watched, fault, ",".join(nodes))
        except TalkBackendError as error:
            raise LabError(str(error)) from None

    async def copies(self, key: str) -> tuple[KeyCopy, ...]:
        if (watched := self._watched) is None:
            return ()
        names = tuple(map(NodeId, watched.faults.expected))
        stored = stored_versions(watched.world, ReplicaQuery(key.encode(), names))
        return build_key_replicas(names, stored, self.now)

    def exited_nodes(self) -> frozenset[NodeId]:
        return frozenset()  # A simulated node has no process.


class PacedLessonBackend(SimulatedLessonBackend):
    """A simulation that follows the wall clock, so that a reader can take a lesson on it."""

    _played_ns = 0

    async def pass_time(self, duration_us: int) -> None:
        await asyncio.sleep(duration_us / 1e6)
        before, self._played_ns = self._played_ns, monotonic_ns()
        self.play(min((self._played_ns - before) // 1_000, CATCH_UP_MAX_US))
