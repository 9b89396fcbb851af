"""Old interfaces of the experiments that compare a wrong design with a right one."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from random import Random
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.compat.adapters.simulator import Overheard
from cluster.compat.restore import with_renames
from cluster.compat.signatures import stand_in
from cluster.compat.tables import RENAMED
from cluster.config import SECOND, Config
from cluster.experiments.compare import simulated as compare
from cluster.experiments.compare.results import ArchitectureResult
from cluster.experiments.overlay import simulation as overlay_simulation
from cluster.experiments.overlay.hyparview import PROMOTE, SHUFFLE
from cluster.experiments.overlay.world import OverlaySimulation
from cluster.experiments.pairs import harness as pair_cluster
from cluster.experiments.pairs import model as pair_record
from cluster.experiments.pairs.harness import POINTS, QUIET, ExperimentCluster, QuizClient
from cluster.experiments.pairs.model import (
    AssertionResult,
    DesignVariant,
    ExperimentDefinition,
    ExperimentRecord,
    ExperimentRun,
    ProgressLogger,
)
from cluster.facts import Fact, MemberChanged, SuspicionRaised
from cluster.sim.cluster import SimulatedCluster, TimedResponse
from cluster.sim.simulator import World
from cluster.sim.workers import WorkerPool
from cluster.values.members import MemberState, NodeId

OVERLAY_TIMERS: Final = frozenset((PROMOTE, SHUFFLE))


def play(current: Any) -> Callable[..., ExperimentRecord]:
    """Wrap the bound method `Pair.run` so that it forwards extra arguments to the experiment
    function.
    """
    pair = current.__self__
    renames = RENAMED.get(pair.experiment.__module__, {}).get(pair.experiment.__name__, {})

    def wrapper(
        seed: int, progress: ProgressLogger | None = None, *args: Any, **kwargs: Any
    ) -> Any:
        def experiment(run: ExperimentRun) -> Any:
            return with_renames(pair.experiment, renames)(run, *args, **kwargs)

        return replace(pair, experiment=experiment).run(seed, progress)

    return wrapper


def play_overlay(seed: int, note: Any, peers: int = overlay_simulation.PEERS) -> Any:
    run: Any = ExperimentRun(seed)
    run.log_step = note
    return overlay_simulation.run_overlay_experiment(run, peers)


def pair(current: type[ExperimentDefinition]) -> Any:
    def create(
        name: str, number: int, dont: str, do: str, play: Callable[..., Any]
    ) -> ExperimentDefinition:
        def experiment(run: ExperimentRun) -> Any:
            outcome = play(run.seed, run._progress)
            run.steps.extend(outcome.steps)
            return outcome

        return current(name, number, dont, do, experiment)

    return stand_in(current, create)


def check(
    text: str,
    measured: float,
    relation: Any,
    bound: float,
    *,
    unit: str = "",
    of: int,
    of_what: str,
) -> AssertionResult:
    return pair_record.check_bound(text, (measured, relation, bound, unit), (of, of_what))


def room_call(room: str, body: dict[str, Any], *, again: bool = False) -> Any:
    return replace(pair_cluster.build_room_call(room, body), again=again)


def score(self: QuizClient, asks: list[tuple[str, str]]) -> int:
    """Send correct answers to quiz rooms, and return the number of answers that were acknowledged."""
    before = sum(self.acknowledged.values())
    self.submit_answers(asks)
    return (sum(self.acknowledged.values()) - before) // POINTS


def shows(self: TimedResponse, value: bytes) -> bool:
    return value.decode() in (self.values or ())


def owned_by(stage: ExperimentCluster, holder: str, rng: Random) -> Iterator[bytes]:
    return stage.random_owned_keys(holder, rng)


def compared_node(self: Any, name: str) -> Any:
    return SimulatedCluster(self.world).node(name)


class Stage(ExperimentCluster):
    """A simulated cluster that records the steps of an experiment in its own list."""

    def __init__(
        self,
        way: DesignVariant,
        seed: int,
        size: int,
        config: Config = QUIET,
        progress: ProgressLogger | None = None,
        watcher: Any = None,
        ear: Any = None,
    ) -> None:
        world = World(seed, config) if ear is None else Overheard(seed, config, (ear,))
        SimulatedCluster.__init__(self, world)
        if watcher is not None:
            world.watchers.append(watcher)
        self.way, self._pair_run, self._began = way, ExperimentRun(seed, progress), world.now
        self.names, self.steps = self.expected, self._pair_run.steps
        self.progress = progress or (lambda _line: None)
        self.start_initial_nodes(size)
        self.wait_until_stable()
        self.log_step(f"{size} nodes, all agree")

    nodes = ExperimentCluster.running_nodes

    @property
    def elapsed_us(self) -> int:
        return self.world.now - self._began

    def host(self, name: str) -> Any:
        return self.world.host(name)

    def join(self, name: str) -> None:
        self.start(name)

    def send(self, name: str, to: str, body: Any) -> None:
        self.world.send_as(name, to, body)

    def call(self, name: str, request: Any) -> Any:
        return self.send_batch([(name, request)])[0].response


class Beliefs:
    """Records when each node first suspected another node, or declared it dead."""

    def __init__(self) -> None:
        self.accused = self.ring_changes = 0
        self.suspected: dict[tuple[NodeId, NodeId], int] = {}
        self.dead: dict[tuple[NodeId, NodeId], int] = {}

    def forget(self) -> None:
        self.__init__()

    def hear(self, fact: Fact) -> None:
        payload = fact.payload
        if isinstance(payload, SuspicionRaised):
            self.accused += 1
            self.suspected.setdefault((fact.node, payload.subject), fact.at)
        elif isinstance(payload, MemberChanged):
            state = payload.claim.state
            if MemberState.DEAD <= state < MemberState.LEFT:
                self.dead.setdefault((fact.node, payload.claim.name), fact.at)
            self.ring_changes += (state, payload.old).count(MemberState.REMOVED) == 1

    def who_suspects(self, name: NodeId) -> list[NodeId]:
        return sorted(node for node, subject in self.suspected if subject == name)

    def who_buries(self, name: NodeId) -> list[NodeId]:
        return sorted(node for node, subject in self.dead if subject == name)


class DetectionTimes(Struct):
    """Detection times by kind of failure."""

    falls: dict[str, Any] = {}
    steps: tuple[pair_record.ExperimentStep, ...] = ()

    @property
    def silent(self) -> list[Any]:
        return [times for failure, times in self.falls.items() if failure != "killed"]


class Crew(WorkerPool[Any, ArchitectureResult]):
    """A pool of worker processes that run the simulations of an architecture comparison."""

    def __init__(self, jobs: int) -> None:
        super().__init__(compare.FUNCTION, ArchitectureResult, [{}] * max(1, jobs))

    def run_all(self, orders: Iterable[Any]) -> Iterator[Any]:  # pyrefly: ignore
        return super().run_all(orders)


def mix_views(world: OverlaySimulation, periods: int = 3) -> None:
    """Run the overlay for several shuffle periods. This function exists for backward compatibility."""
    world.run(periods * 10 * SECOND)
