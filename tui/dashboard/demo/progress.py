"""The user's place on the path. The runner changes it, and the guide strip reads it."""

from __future__ import annotations

import asyncio
from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import Literal

from cluster.config import HeldTimer
from cluster.observe.traces.causal_trace import CausalTrace
from cluster.observe.view.model import ClusterView
from cluster.observe.view.screen_names import ScreenName
from cluster.values.members import NOBODY, NodeId
from tui.actions.model import Offer, StartExperiment
from tui.dashboard.demo.capabilities import Permissions, capabilities_of
from tui.dashboard.demo.experiments import EXPERIMENTS
from tui.dashboard.demo.failures import FailureCount
from tui.dashboard.demo.interruptions import FaultWatch
from tui.dashboard.demo.introduction import INTRODUCTIONS
from tui.dashboard.demo.moves import BRIEF_WAIT, Experiment, Move, Wait
from tui.dashboard.demo.situation import Situation
from tui.guided import ShownRead
from tui.scene import Scene

Phase = Literal["preparing", "offering", "moving", "finished", "ended"]
"""The state of a run. A `finished` run still holds its result, and an `ended` one doesn't."""


@dataclass
class Run:
    """One performance of an experiment."""

    experiment: Experiment
    place: tuple[int, int]
    """The experiment's number, which is 0 for the introduction, and the number of experiments."""
    is_held: bool
    """Whether the writer and the nodes' timers wait. If not, only the faults and the tabs need a key."""
    began: int
    victim: NodeId
    granted: int
    """Number of moves for which the user has pressed a key."""
    phase: Phase = "preparing"
    index: int = 0
    finished_count: int = 0
    """Number of moves that belong to the steps with a result."""
    offers_repetition: bool = False
    """Whether the next key makes the current move again."""
    repetitions: int = 0
    step_began: int = 0
    moved_at: int = 0
    performed_count: int = 0
    """Number of moves whose operation is complete, although its result might still be awaited."""
    wiped: NodeId = NOBODY
    read: ShownRead | None = None
    """The read of the current step."""
    end_reason: str = ""
    """The clause that says why the run ended before its result, or an empty string."""
    ended_at: int = 0
    keeps_hold: bool = False
    """Whether an ended run keeps dead nodes on the ring until the cluster has recovered."""
    restarts_victim: bool = False
    """Whether an ended run still has to restart its victim."""
    watch: FaultWatch = field(default_factory=FaultWatch)
    failures: FailureCount = field(default_factory=FailureCount)
    write: CausalTrace | None = None
    """The latest write that was the result of a step."""
    has_failed_request: bool = False
    """Whether one of the run's own reads or writes has failed."""
    first_fault: asyncio.Task[None] | None = None
    """The fault of a shortcut such as `k`, which is queued at once and needs no preparation."""

    @property
    def move(self) -> Move:
        return self.experiment.moves[self.index]

    @property
    def is_introduction(self) -> bool:
        return not self.place[0]

    @property
    def subject(self) -> str:
        """The run's name at the start of a sentence."""
        return "The introduction" if self.is_introduction else f"Experiment {self.place[0]}"

    @property
    def made_moves(self) -> tuple[Move, ...]:
        """The moves that have begun, or that the user's key is about to begin."""
        return self.experiment.moves[: min(self.granted, self.index + 1)]

    @property
    def move_of_step(self) -> Move:
        """The first move of the step that the user's latest key has begun."""
        index = max(0, len(self.made_moves) - 1)
        return self.experiment.moves[self.experiment.step_of(index).start]

    @property
    def wait(self) -> Wait:
        """The wait of the step that the current move belongs to."""
        return self.experiment.moves[self.experiment.step_of(self.index).start].wait

    @property
    def has_result(self) -> bool:
        """Whether the user's latest key has its result, so that the next key can act."""
        return 0 < len(self.made_moves) <= self.finished_count

    @property
    def has_performed_move(self) -> bool:
        return self.performed_count > self.index

    @property
    def offers(self) -> tuple[str, ...]:
        """The wordings of what the next key does in this run."""
        if self.offers_repetition and self.move.repetition is not None:
            return self.move.repetition.offers
        return self.move.offers

    @property
    def awaits_key(self) -> bool:
        return self.phase == "offering" and (self.offers_repetition or self.granted <= self.index)

    def situation(self, view: ClusterView, now: int) -> Situation:
        return Situation(view, now, self.victim, self.wiped, self.moved_at, read=self.read)

    def needs_key(self, move: Move) -> bool:
        if move.key is None:
            return False
        return self.is_held or move.operation not in ("write", "release")


@dataclass
class Progress:
    permissions: Permissions = field(default_factory=Permissions)
    passed: set[str] = field(default_factory=set)
    """The names of the experiments that the user has started or skipped."""
    plan: list[Experiment] = field(default_factory=list)
    """The experiments that the path had before its own join, which can make others possible. It is
    empty until then.
    """
    run: Run | None = None
    """The latest run."""
    timers: tuple[HeldTimer, ...] = ()
    """The timers that this dashboard has ordered the nodes to hold."""
    is_guided: bool = False
    """Whether the guide strip leads the user. Anything that stops an experiment also ends that."""
    summary_at: int = 0
    """The time at which the user asked for the summary, or 0 if it isn't shown."""
    learned: set[str] = field(default_factory=set)
    """The `solves` of the moves that have had their intended result."""
    other_failures: FailureCount = field(default_factory=FailureCount)
    """The requests that have failed during the first screen, or during the summary."""

    @property
    def shows_summary(self) -> bool:
        return bool(self.summary_at)

    def awaits_summary(self, now: int) -> bool:
        """Return whether the summary is about to appear. Like any step, it outlasts a double click."""
        return self.shows_summary and now < self.summary_at + BRIEF_WAIT.shortest_us

    @property
    def shown_run(self) -> Run | None:
        """The latest run, unless the summary has replaced it."""
        return None if self.shows_summary else self.run

    def count_failures(self, view: ClusterView) -> None:
        """Attribute the newly failed requests to the current part of the demo."""
        if (run := self.shown_run) is not None:
            run.failures.update(view, since=run.began)
        else:
            self.other_failures.update(view, since=self.summary_at)

    def note_lesson(self, run: Run, at: Situation) -> None:
        """Remember a step's technique for the summary. Its report can arrive after the result."""
        for move in run.made_moves[-1:] if run.has_result else ():
            if move.solves and move.outcomes[0].has_happened(at):
                self.learned.add(move.solves)

    @property
    def lessons(self) -> list[tuple[Experiment, Move]]:
        """The moves that have had their intended result, in the order of the script."""
        moves = ((each, move) for each in EXPERIMENTS for move in each.moves)
        return [(each, move) for each, move in moves if move.solves in self.learned]

    @property
    def tab(self) -> ScreenName:
        """The tab that shows the current step."""
        if self.run is None or self.shows_summary or not self.run.made_moves:
            return "overview"
        return self.run.made_moves[-1].tab

    @property
    def place(self) -> Hashable:
        """A value that changes whenever the user goes to another step, or leaves the guide."""
        step = (
            None if self.run is None else (self.run.began, self.run.granted, self.run.repetitions)
        )
        return step, self.shows_summary, self.is_guided

    def show_summary(self, now: int) -> None:
        self.other_failures, self.summary_at = FailureCount(), now

    @property
    def active_run(self) -> Run | None:
        """The run that still has moves to make."""
        if self.run is None or self.run.phase in ("finished", "ended"):
            return None
        return self.run

    def experiments(self, scene: Scene) -> list[Experiment]:
        """Return the experiments that the cluster can show, in order."""
        cluster = capabilities_of(scene, self.permissions)
        possible = [each for each in EXPERIMENTS if each.is_possible(cluster)]
        return possible if cluster.holds_timers else [each.without_holds() for each in possible]

    def introduction(self, scene: Scene) -> Experiment:
        cluster = capabilities_of(scene, self.permissions)
        return next(each for each in INTRODUCTIONS if each.is_possible(cluster))

    def next_experiment(self, scene: Scene) -> Experiment | None:
        for experiment in self.experiments(scene):
            if experiment.name not in self.passed and (not self.plan or experiment in self.plan):
                return experiment
        return None

    def place_of(self, experiment: Experiment, scene: Scene) -> tuple[int, int]:
        experiments = self.plan or self.experiments(scene)
        return experiments.index(experiment) + 1, len(experiments)

    def choose(
        self, command: StartExperiment, scene: Scene
    ) -> tuple[Experiment, tuple[int, int]] | None:
        """Move the path to an experiment, and return it with its place. Return None if the cluster
        can't show it.
        """
        experiments = {each.name: each for each in self.experiments(scene)}
        if command.name == (introduction := self.introduction(scene)).name:
            return introduction, (0, len(experiments))
        experiment = experiments.get(command.name)
        if experiment is None:
            return None
        if command.waits_for_key or experiment not in self.plan:
            is_join = experiment.moves[0].operation == "add"
            self.plan = list(experiments.values()) if is_join else []
        place = self.place_of(experiment, scene)
        if command.waits_for_key:  # The path continues from an experiment that the user chose.
            self.passed = set(list(experiments)[: place[0]])
        self.passed.add(experiment.name)
        return experiment, place

    def menu_offers(self, scene: Scene) -> list[Offer]:
        """Return the offers that skip to an experiment or repeat it."""
        offers: list[Offer] = []
        for number, experiment in enumerate(self.experiments(scene), start=1):
            command = StartExperiment(experiment.name, waits_for_key=True)
            label = f"Experiment {number}: {experiment.title}"
            offers.append(Offer(experiment.name, label, "prompt", command))
        return offers
