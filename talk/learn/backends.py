"""The talk's backends, extended with the reads and writes of a lesson and with its timing profile."""

from __future__ import annotations

import asyncio
from typing import Final, Protocol

from msgspec.structs import replace

from cluster.config import MS, ProfileName
from cluster.lab.lab_facts import LabError
from cluster.sim.interactive.manual_requests import ManualRequest, ReplicaQuery, stored_versions
from cluster.values.faults import FaultOrder
from cluster.values.members import NodeId
from talk.deck.model import Act, ClusterSpec
from talk.learn.lesson import KEY_VERBS
from talk.stage.backend import ActResult, Progress, TalkBackend, TalkBackendError
from talk.stage.live import LiveBackend
from talk.stage.simulated import SimulatedBackend
from tui.dashboard.key_inspector import read_replica
from tui.sources.http_keys import HttpKeyStore
from tui.sources.simulated_keys import build_key_replicas, with_result
from tui.view.key_inspection import KeyCopy
from tui.view.key_operation import KeyOperation, describe_operation
from tui.view.model import ClusterView, NodeView

NO_CLUSTER: Final = "The lesson's cluster is not running."


class LessonBackend(TalkBackend, Protocol):
    operations: list[KeyOperation]
    """The finished reads and writes of cues. The session clears the list at each step."""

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


async def _perform_key_action(backend: LessonBackend, action: Act) -> ActResult:
    key, *value, node = action.args
    kind = "put" if action.verb == "write" else "get"
    operation = await backend.send(
        KeyOperation(kind, key, "".join(value), NodeId(node), backend.now)
    )
    backend.operations.append(operation)
    return ActResult(describe_operation(operation))


class LiveLessonBackend(LiveBackend):
    profile: ProfileName = "lesson"

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.operations: list[KeyOperation] = []

    async def _start_cluster(self, spec: ClusterSpec) -> None:
        await super()._start_cluster(spec)
        if not spec.answers_per_s and (demo := self._demo) is not None:
            # A demo always starts its workload, whose writes would be replayed instead of probes.
            await self._wait_for_writes(demo, 1)
            await demo.workload.pause()

    async def perform(self, act: Act, progress: Progress) -> ActResult:
        if act.verb in KEY_VERBS:
            return await _perform_key_action(self, act)
        return await super().perform(act, progress)

    async def send(self, operation: KeyOperation) -> KeyOperation:
        name = operation.node
        address = self._demo.http_addresses_by_node().get(name) if self._demo else None
        if address is None:
            return replace(operation, outcome="failed", detail=f"{name} is not running")
        view = ClusterView(nodes={name: NodeView(name, window=address)})
        return await HttpKeyStore().perform(operation, view)

    async def inject(self, fault: FaultOrder, *nodes: NodeId) -> str:
        if self._demo is None:
            raise LabError(NO_CLUSTER)
        return await self._demo.inject(fault, *nodes)

    async def copies(self, key: str) -> tuple[KeyCopy, ...]:
        if (demo := self._demo) is None:
            return ()
        addresses = demo.http_addresses_by_node()

        async def query(name: NodeId) -> KeyCopy:
            if not demo.lab.is_running(name) or name not in addresses:
                return KeyCopy(name, 0, error="not running")
            return await read_replica(name, addresses[name], key)

        return tuple(await asyncio.gather(*map(query, demo.names())))

    def exited_nodes(self) -> frozenset[NodeId]:
        if (demo := self._demo) is None:
            return frozenset()
        return frozenset(name for name in demo.names() if not demo.lab.is_running(name))


class SimulatedLessonBackend(SimulatedBackend):
    profile: ProfileName | None = "lesson"

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.operations: list[KeyOperation] = []
        self._requests = 0

    async def perform(self, act: Act, progress: Progress) -> ActResult:
        if act.verb in KEY_VERBS:
            return await _perform_key_action(self, act)
        return await super().perform(act, progress)

    async def send(self, operation: KeyOperation) -> KeyOperation:
        if (watched := self._watched) is None:
            return replace(operation, outcome="failed", detail=NO_CLUSTER)
        self._requests += 1
        key, value = operation.key.encode(), operation.value.encode()
        watched.act(ManualRequest(self._requests, operation.kind, operation.node, key, value))
        while not (results := watched.requests.take_results()):  # A request always times out.
            self.play(10 * MS)
        return with_result(operation, results[0])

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
