"""A harness for tests with real processes: a local cluster, the quiz workload and an observer of
the nodes' events (facts).

Tests wait for conditions on the observed cluster state, with long deadlines, instead of sleeping.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from random import Random
from time import time_ns

from cluster.config import ArchitectureName
from cluster.facts.envelope import Fact
from cluster.facts.node import FaultHealed, FaultInjected, MemberChanged, SuspicionRaised
from cluster.facts.observer import ProcessObserved, WorkloadCounted
from cluster.lab.cluster import Lab, LabOptions
from cluster.lab.connections import PeerConnections
from cluster.lab.lab_facts import LabFactEmitter
from cluster.lab.quiz_load import Workload, WorkloadOptions
from cluster.observe.fold.fold import fold
from cluster.observe.health.verdict import verdict
from cluster.observe.sources.live import LiveSource
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.model import ClusterView, NodeView
from cluster.values.members import MemberState, NodeId
from tests.system.real.disk import DiskWatch

SEED = 2_024
KEPT = (
    FaultHealed,
    FaultInjected,
    MemberChanged,
    ProcessObserved,
    SuspicionRaised,
    WorkloadCounted,
)


def now() -> int:
    return time_ns() // 1_000


class Stage:
    """A cluster in which a test can inject faults and observe the result."""

    def __init__(
        self,
        nodes: int,
        *,
        answers_per_s: float = 40.0,
        seed: int = SEED,
        architecture: ArchitectureName = "masterless",
    ) -> None:
        self.facts: list[Fact] = []
        """The recorded events about faults, processes, suspicions, membership and the workload,
        including those from before a restart.
        """
        self.view = ClusterView()
        self._news = asyncio.Event()
        self.disk = DiskWatch()
        self._source = LiveSource()
        self._observing: asyncio.Task[None] | None = None
        witness = LabFactEmitter(self._take_lab)
        self.lab = Lab(LabOptions(nodes=nodes, architecture=architecture), witness)
        self.quiz = Workload(
            WorkloadOptions(answers_per_s=answers_per_s),
            witness,
            Random(seed),
            self.lab.addresses,
            PeerConnections(self.lab.cluster),
        )

    # --- observing -------------------------------------------------------------------------------

    def _take_lab(self, fact: Fact) -> None:
        self._source.learn_address_from(fact)
        self._take(fact)

    def _take(self, fact: Fact) -> None:
        self.view = fold(self.view, [fact])
        if isinstance(fact.payload, KEPT):
            self.facts.append(fact)
        self._news.set()

    async def until(self, condition: Callable[[], bool], what: str, within_s: float = 30.0) -> None:
        """Wait until the condition holds. On a timeout, report the observed state."""
        deadline = asyncio.get_running_loop().time() + within_s
        while not condition():
            left = deadline - asyncio.get_running_loop().time()
            if left <= 0:
                verdict_text = verdict(self.view, now()).text
                raise AssertionError(f"not within {within_s} s: {what}\nverdict: {verdict_text}")
            self._news.clear()
            try:
                async with asyncio.timeout(min(left, 0.1)):
                    await self._news.wait()
            except TimeoutError:
                pass

    # --- Observed state --------------------------------------------------------------------------

    def all_alive(self) -> bool:
        """Return whether all live nodes see every node as alive and use the same ring."""
        seen = node_states(self.view, now())
        if not set(self.lab.nodes.names()) <= set(seen):
            return False
        words = {seen[name].word for name in self.lab.nodes.names()}
        rings = {n.ring.digest for n in self.view.nodes.values() if n.ring and n.connected}
        return words == {"alive"} and self.agree() and len(rings) == 1

    def agree(self) -> bool:
        """Return whether all live nodes have the same membership view."""
        judged = member_agreement(self.view, now())
        return judged.all_agree and len(judged.observers) == len(self.lab.nodes.running())

    def state(self, name: NodeId) -> MemberState | None:
        """Return the membership state, such as alive or dead, that most nodes report for this node."""
        return member_agreement(self.view, now()).majority_state(name)

    def hints(self) -> int:
        """Return the total number of undelivered hints (hinted handoff) on all nodes."""
        return sum(depth.count for node in self._present() for depth in node.hints)

    def filling(self) -> int:
        """Return the total number of partitions that new owners are still receiving."""
        return sum(node.filling for node in self._present())

    def _present(self) -> list[NodeView]:
        """Return the last observed state of each node that is still in the cluster."""
        return [self.view.nodes[name] for name in self.lab.nodes.names() if name in self.view.nodes]

    def held(self, state: MemberState) -> list[tuple[NodeId, NodeId]]:
        """Return an (observer, member) pair for each time that one node changed another node's
        membership state to `state`, such as suspect or dead.
        """
        return [
            (fact.node, fact.payload.record.name)
            for fact in self.facts
            if isinstance(fact.payload, MemberChanged) and fact.payload.record.state is state
        ]

    def outages(self) -> list[int]:
        """Return the end time of each half second in which no write was acknowledged.

        Periods in which the disk stalled or the load generator got no CPU time are excluded.
        """
        counts = [
            (fact.at, fact.payload)
            for fact in self.facts
            if isinstance(fact.payload, WorkloadCounted) and fact.payload.acknowledged > 0
        ]
        return [
            at
            for (_, before), (_, one), (at, two) in zip(
                counts, counts[1:], counts[2:], strict=False
            )
            if two.acknowledged == before.acknowledged
            and max(one.interval_us, two.interval_us) < 400_000
            and not self.disk.stalled(at - one.interval_us - two.interval_us, at)
        ]

    async def answers(self, count: int) -> None:
        """Wait until the cluster has acknowledged `count` more writes of the load generator."""
        wanted = self.quiz.acknowledged + count
        await self.until(lambda: self.quiz.acknowledged >= wanted, f"{count} more answers")

    async def start(self) -> None:
        self.disk.start()
        self._observing = asyncio.create_task(self._source.run(self._take))
        await self.lab.start()
        await self.until(self.all_alive, "all nodes see all nodes")
        self.quiz.start()
        await self.answers(40)

    async def close(self) -> None:
        await self.quiz.stop()
        if self._observing is not None:
            self._observing.cancel()
            await asyncio.gather(self._observing, return_exceptions=True)
        await self.lab.stop()
        self.disk.stop()


@asynccontextmanager
async def stage(
    nodes: int = 5,
    *,
    answers_per_s: float = 40.0,
    seed: int = SEED,
    architecture: ArchitectureName = "masterless",
) -> AsyncGenerator[Stage]:
    """Start a cluster, wait until its nodes agree on the membership, and start the load."""
    made = Stage(nodes, answers_per_s=answers_per_s, seed=seed, architecture=architecture)
    try:
        await made.start()
        yield made
    finally:
        await made.close()
