"""The simulated cluster and the measurement helpers that the do/don't pairs share.

`ExperimentCluster` records the steps of an experiment. `SuspicionRecorder` counts suspicions and nodes
marked as dead. `QuizClient` opens rooms and compares their scores with the acknowledged answers.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from random import Random
from typing import Final

from msgspec.structs import replace

from cluster.config import DEMO, SECOND, Config, ObserveConfig
from cluster.experiments.pairs.model import DesignVariant, ExperimentRun
from cluster.facts.envelope import Fact
from cluster.facts.node import MemberChanged, SuspicionRaised
from cluster.node.rooms.process import RoomProcess
from cluster.protocol.inputs import Request
from cluster.protocol.messages import PutRequest, Refusal, RoomRequest, RoomResponse
from cluster.protocol.store.ring import partition_of
from cluster.sim.clients.rooms import build_room_call
from cluster.sim.cluster import (
    CONCURRENT_REQUESTS,
    NotReachedError,
    SimulatedCluster,
    TimedResponse,
)
from cluster.sim.simulator import FactWatcher, World
from cluster.values.members import MemberState, NodeId
from cluster.values.rooms import Durability

NODES: Final = 5
QUIET: Final = replace(
    DEMO, observe=ObserveConfig(metrics_period_us=SECOND, traced_messages_per_s=0)
)
"""The demo configuration with message tracing disabled. Metrics reports still contain all totals.
"""
NEVER_US: Final = 24 * 3_600 * SECOND
NO_TREES: Final = replace(QUIET.repair, exchange_period_us=NEVER_US, rebuild_period_us=NEVER_US)
"""Repair configuration that disables anti-entropy, so that only hinted handoff repairs replicas."""
AGREED_WITHIN_US: Final = 30 * SECOND
PROGRESS_EVERY: Final = 500
"""Number of responses between two progress reports."""


class ExperimentCluster(SimulatedCluster):
    """A simulated cluster for an experiment that compares a flawed design with a correct one. Each
    cluster runs one of the two designs. Its nodes are named n1, n2 and so on.
    """

    def __init__(
        self,
        pair_run: ExperimentRun,
        variant: DesignVariant,
        size: int,
        config: Config = QUIET,
        watcher: FactWatcher | None = None,
    ) -> None:
        """Start the nodes and wait until they agree on the hash ring. `watcher` is called with
        every event that the nodes report, including those during startup.
        """
        super().__init__(World(pair_run.seed, config))
        if watcher is not None:
            self.world.watchers.append(watcher)
        self.way: DesignVariant = variant
        self._pair_run = pair_run
        self._began = self.world.now
        self.start_initial_nodes(size)
        self.wait_until_stable()
        self.log_step(f"{size} nodes form a cluster")

    def log_step(self, text: str) -> None:
        """Add a step to the experiment's record, at the current simulated time."""
        self._pair_run.log_step(self.way, self.world.now - self._began, text)

    def wait_until_stable(self) -> None:
        """Wait until all nodes agree on the ring and have received the partitions that they own."""
        self.wait(
            self.has_converged, AGREED_WITHIN_US, "the nodes agree on the ring and finish transfers"
        )

    def send_batch(
        self,
        requests: Iterable[tuple[str, Request]],
        progress_label: str = "",
        concurrency: int = CONCURRENT_REQUESTS,
    ) -> list[TimedResponse]:
        """Send a batch of requests and return their responses. `progress_label` is the label for progress
        messages, such as "keys written".
        """

        def report_progress(count: int) -> None:
            if progress_label and count % PROGRESS_EVERY == 0:
                self._pair_run.report_progress(self.way, f"{count:,} {progress_label}")

        return self.send_requests(requests, concurrency, report_progress)

    def write(
        self, puts: Iterable[tuple[str, PutRequest]], concurrency: int = CONCURRENT_REQUESTS
    ) -> None:
        """Send write requests. Raises NotReachedError unless every write is acknowledged."""
        answers = self.send_batch(puts, "keys written", concurrency)
        written = sum(answer.is_write_ack for answer in answers)
        if written != len(answers):
            raise NotReachedError(
                f"only {written} of {len(answers)} keys were written, although no fault was "
                "injected"
            )

    def send_or_raise(self, name: str, request: Request) -> None:
        """Send a request that is expected to succeed. Raises NotReachedError if the node rejects
        it.
        """
        (answer,) = self.send_requests([(name, request)])
        if isinstance(answer.response, Refusal):
            raise NotReachedError(f"{name} rejected the request: {answer.response.detail}")

    def random_owned_keys(self, owner: str, rng: Random) -> Iterator[bytes]:
        """Yield an endless sequence of random keys that the given node owns."""
        placement = self.node(owner).placement
        partitions = self.world.config.ring.partitions
        while True:
            key = b"q%08x" % rng.getrandbits(32)
            if placement.owns(partition_of(key, partitions)):
                yield key


class SuspicionRecorder:
    """A collector that records when simulated nodes suspect a member or mark it as dead.

    Each reporting node counts separately, so five nodes that suspect one member count as five.
    """

    def __init__(self, world: World) -> None:
        self.accused = 0
        """Total number of suspicions that any node has raised."""
        self.ring_changes = 0
        """Number of times that a node removed a member from its ring or added one back."""
        self._suspects: set[tuple[NodeId, NodeId]] = set()
        """The (observer, subject) pair of every suspicion."""
        self._dead_since: dict[tuple[NodeId, NodeId], int] = {}
        """Time at which each observer first marked a subject as dead or removed, by (observer,
        subject).
        """
        world.watchers.append(self._on_fact)

    def _on_fact(self, fact: Fact) -> None:
        match fact.payload:
            case SuspicionRaised(subject):
                self.accused += 1
                self._suspects.add((fact.node, subject))
            case MemberChanged(record, old):
                if MemberState.DEAD <= record.state < MemberState.LEFT:
                    self._dead_since.setdefault((fact.node, record.name), fact.at)
                is_removed = record.state is MemberState.REMOVED
                self.ring_changes += is_removed is not (old is MemberState.REMOVED)
            case _:
                pass

    def count_suspecting_nodes(self, name: NodeId) -> int:
        """Return the number of nodes that have ever suspected the member."""
        return sum(subject == name for _, subject in self._suspects)

    def marked_dead_times(self, name: NodeId) -> list[int]:
        """Return the times at which nodes first marked the member as dead, one per node."""
        return [at for (_, subject), at in self._dead_since.items() if subject == name]


POINTS: Final = 10
OPEN_QUESTION: Final = {
    "number": 1,
    "question": "What is the capital of Australia?",
    "choices": ["Sydney", "Canberra"],
    "right": 1,
    "points": POINTS,
}


class QuizClient:
    """A client that plays quizzes on a cluster, and tracks how many points each quiz room has
    acknowledged.

    Every answer is correct, is worth the same points and comes from a new player. A room's total
    can therefore be compared exactly with the acknowledged points.
    """

    def __init__(self, cluster: ExperimentCluster) -> None:
        self._cluster = cluster
        self._players = 0
        self.acknowledged: dict[str, int] = {}
        """Acknowledged points, by room name."""

    def open_room(self, room: str, persistence: Durability, behaviour: str = "quiz") -> None:
        """Open a room and ask its question. Raises NotReachedError if the room cannot be opened."""
        node = self._cluster.expected[0]
        self._cluster.send_or_raise(node, RoomRequest(room, "open", b"{}", behaviour, persistence))
        self._cluster.send_or_raise(node, build_room_call(room, {"ask": OPEN_QUESTION}))
        self.acknowledged[room] = 0

    def submit_answers(self, node_room_pairs: list[tuple[str, str]]) -> None:
        """Submit a correct answer from a new player for each (node, room) pair."""
        requests: list[tuple[str, RoomRequest]] = []
        for node, room in node_room_pairs:
            self._players += 1
            body = {"player": f"player-{self._players}", "question": 1, "choice": 1}
            requests.append((node, build_room_call(room, {"answer": body})))
        for (_, room), answer in zip(
            node_room_pairs, self._cluster.send_batch(requests), strict=True
        ):
            if isinstance(answer.response, RoomResponse):
                reply = json.loads(answer.response.reply)
                if reply.get("right") and not reply["again"]:
                    self.acknowledged[room] += POINTS

    def query_total_points(self, node: str, room: str) -> tuple[int, RoomResponse]:
        """Return the total points that a quiz room reports, and the raw response. The request is
        sent to the node `node`.
        """
        (answer,) = self._cluster.send_requests(
            [(node, build_room_call(room, {"scores": {}}, idempotent=True))]
        )
        response = answer.response
        if not isinstance(response, RoomResponse):
            raise NotReachedError(f"{room} did not respond through {node}: {response}")
        return sum(json.loads(response.reply)["scores"].values()), response

    def running_instances(self, room: str) -> list[tuple[NodeId, RoomProcess]]:
        """Return the node and the process of every running instance of a room."""
        return [
            (node.name, node.rooms.running_processes[room])
            for node in self._cluster.running_nodes()
            if room in node.rooms.running_processes
        ]

    def has_single_instance(self, room: str) -> bool:
        """Return whether a room has exactly one running instance, and all nodes agree on where that
        instance runs.
        """
        instances = self.running_instances(room)
        if len(instances) != 1 or instances[0][1].status != "serving":
            return False
        return all(
            node.rooms.homes.assigned_node(room) == instances[0][0]
            for node in self._cluster.running_nodes()
        )
