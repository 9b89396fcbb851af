"""One run of a lesson, which connects the reader's position to a talk's `RunningTalk`."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.config import MS, SECOND, TimeUs
from cluster.experiments.pairs.model import ExperimentRecord
from cluster.facts.envelope import Fact
from cluster.observe.state.nodes.agreement import live_observers
from cluster.observe.view.key_operation import KeyOperation
from cluster.values.key_requests import Quorums
from cluster.values.members import NodeId
from talk.deck.model import Act, Wait
from talk.learn.backends import LessonBackend
from talk.learn.lesson import Lesson
from talk.learn.state import LessonState, StepOutcome
from talk.slideshow.claims import ClaimResult, describe_predicate, is_met
from talk.slideshow.evidence import KeyActivity
from talk.slideshow.performance import RunningTalk, SlideOutcome
from tui.explain.stale_reads import annotate_stale_read

TICK_US: Final = 100 * MS
UNKNOWN_US: Final = 5 * SECOND
"""Microseconds after the end of a cue within which a claim must become measurable."""
STILL_TICKS: Final = 3
"""Ticks after the end of a cue in step mode until its claims are decided."""
SETTLE_US: Final = 10 * SECOND
"""Maximum time in microseconds to wait for the initial transfers of a new cluster."""


def _mark_passed_if_met(result: ClaimResult) -> ClaimResult:
    """Return a claim as held if it is undecided but true at this moment."""
    predicate, measured = result.claim.predicate, result.measured
    is_true = result.state == "pending" and predicate and measured and is_met(predicate, measured)
    return replace(result, state="held") if is_true else result


class FactForwarder:
    """A listener that forwards the cluster's events from a `RunningTalk` to callbacks."""

    def __init__(
        self, on_facts: Callable[[Sequence[Fact]], None], on_new_cluster: Callable[[], None]
    ) -> None:
        self._on_facts, self._on_new_cluster = on_facts, on_new_cluster

    def renewed(self, now: TimeUs, label: str) -> None:  # noqa: ARG002
        self._on_new_cluster()

    def folded(self, facts: Sequence[Fact], now: TimeUs) -> None:  # noqa: ARG002
        self._on_facts(facts)

    def marked(self, label: str, now: TimeUs) -> None: ...

    def played(self, record: ExperimentRecord) -> None: ...

    def left(self, outcome: SlideOutcome) -> None: ...


class LessonSession:
    """A running lesson and its cluster.

    Creating a session starts the cluster. Call `tick` once every `TICK_US` microseconds of cluster
    time.
    """

    def __init__(
        self, lesson: Lesson, backend: LessonBackend, listener: FactForwarder | None = None
    ) -> None:
        self.state = LessonState(lesson)
        self.backend = backend
        self.performance = RunningTalk(lesson.deck, backend, unattended=True)
        # With eager tasks, a simulated cluster starts before this returns.
        if listener is not None:
            self.performance.listeners.append(listener)
        self.reader_key = ""
        """The key that the reader follows. It is observed during steps that have no key."""
        self._exited = frozenset[NodeId]()
        self.is_starting = True
        """Whether the cluster is starting, or is still transferring its initial partitions."""
        self._settle_by: int | None = None
        self._still_ticks = 0
        self._first_operation = self._annotated = 0
        """Indexes into the backend's operations: where the step began, and the first new one."""
        self._enter_step(0)

    @property
    def operations(self) -> tuple[KeyOperation, ...]:
        """The reads and writes that have finished during the current step's action."""
        return tuple(self.backend.operations[self._first_operation :])

    @property
    def wait_description(self) -> str:
        """A description of what the lesson is waiting for."""
        director = self.performance.director
        if self.is_starting or (self.state.phase == "preparing" and not self.state.outcomes):
            return "Starting the lesson's cluster…"
        if self.state.phase == "preparing":
            return f"Repeating step {director.place + 1} on a new cluster…"
        caption = director.caption
        return caption if caption != self.state.step.instruction else "Measuring the result…"

    def advance_lesson(self) -> None:
        """Advance the lesson.

        Depending on the lesson's state, this rebuilds the cluster, runs the step's cue or shows the
        next page.
        """
        state = self.state
        if state.next_action == "rebuild":
            self._rebuild_cluster()
        elif state.next_action == "act":
            state.begin_action()
            self._still_ticks = 0
            self._first_operation = len(self.backend.operations)
            self.performance.step_forward()
        elif state.go_to_next_page():
            previous = state.outcomes.get(state.current - 1, StepOutcome())
            if not previous.is_as_expected and state.has_actions_left:
                self._rebuild_cluster()  # The remaining steps depend on the expected result.
            else:
                self._enter_step(state.current)

    def _rebuild_cluster(self) -> None:
        self.state.begin_cluster_rebuild()
        self.is_starting, self._settle_by = True, None
        self.backend.operations.clear()
        self.backend.quorums = Quorums()
        self._enter_step(0)

    def _enter_step(self, index: int) -> None:
        self._first_operation = len(self.backend.operations)
        self.performance.go_to_slide(index)

    def tick(self) -> None:
        performance, state = self.performance, self.state
        self._mark_stale_reads()
        if performance.slide_claims is not None:
            keys = KeyActivity(self.operations, self.backend.stepping)
            performance.slide_claims.set_key_activity(keys)
        performance.tick()
        if performance.director.preparing or (self.is_starting and not self._is_cluster_ready()):
            return
        self.is_starting = False
        self._observe_key()
        self._detect_node_exits()
        if state.phase == "preparing":
            self._continue_cluster_rebuild()
        elif state.phase == "running" and (outcome := self._current_step_outcome()) is not None:
            state.end_action(outcome)
        elif state.has_unsolved_challenge:
            self._check_challenge_goals()

    def _check_challenge_goals(self) -> None:
        """End the challenge as soon as all of its claims are true together."""
        self.state.goals = goals = tuple(map(_mark_passed_if_met, self.performance.claim_results))
        self.state.latest_operation = next(reversed(self.operations), None)
        if all(goal.state == "held" for goal in goals):
            self.state.end_action(StepOutcome(goals, self.operations[-1:]))

    def _mark_stale_reads(self) -> None:
        log = self.backend.operations
        for index in range(self._annotated, len(log)):
            log[index] = annotate_stale_read(log[index], log[:index], self.performance.view)
        self._annotated = len(log)

    def _detect_node_exits(self) -> None:
        """Record an unplanned change if a node's process exits between the lesson's actions.

        This happens, for example, if the process is killed from outside the tutorial.
        """
        state, before = self.state, self._exited
        self._exited = self.backend.exited_nodes()
        if state.phase != "ready" or state.detour or self._exited <= before:
            return
        cues = (step.cue for step in state.lesson.steps[: state.current + 1] if step.cue)
        acts = (step for cue in cues for step in cue.steps if isinstance(step, Act))
        # A node that leaves or drains can exit after its cue has ended.
        leaving = {node for act in acts if act.verb in ("leave", "drain") for node in act.args}
        if unexpected := sorted(self._exited - before - leaving):
            state.record_unplanned_change(f"The process of {unexpected[0]} exited unexpectedly.")

    def _is_cluster_ready(self) -> bool:
        """Return whether a new cluster is ready to be displayed.

        A cluster that is still starting would look as if it had failed.
        """
        nodes, now = self.performance.view.nodes, self.backend.now
        if self._settle_by is None:
            self._settle_by = now + SETTLE_US
        if self.performance.director.prepare_error or now >= self._settle_by:
            return True
        all_report = len(live_observers(nodes, now)) == len(nodes) > 0
        return all_report and not any(node.filling for node in nodes.values())

    def _continue_cluster_rebuild(self) -> None:
        """Continue rebuilding the cluster by replaying the actions that the user has completed.

        The rebuild ends when the cluster reaches the user's current step.
        """
        director, state = self.performance.director, self.state
        run = director.runs[0] if director.runs and director.place in state.outcomes else None
        if director.prepare_error:
            state.end_cluster_rebuild(director.prepare_error)
        elif run is not None and not run.has_ended:
            if run.state == "pending":
                self.performance.step_forward()
        elif director.place < state.current:
            self._enter_step(director.place + 1)
        else:
            state.end_cluster_rebuild()

    def _current_step_outcome(self) -> StepOutcome | None:
        """Return the result of the running step, or None if it isn't known yet."""
        (run,), results = self.performance.director.runs, self.performance.claim_results
        if not run.has_ended:
            return None
        now = self.backend.now
        if self.backend.stepping is not None:
            return self._outcome_while_single_stepping(run.message if run.state == "failed" else "")
        waiting = now < run.ended + UNKNOWN_US * self.backend.stretch
        for result in results:
            if result.state in ("pending", "unknown") and (waiting or now <= result.deadline):
                return None
        error = run.message if run.state == "failed" else ""
        if error and isinstance(run.step, Wait):
            error = f"The wait timed out. Expected {describe_predicate(run.step.predicate)}."
        return StepOutcome(results, self.operations, error)

    def _outcome_while_single_stepping(self, error: str) -> StepOutcome | None:
        """Decide the claims of a step that ends in step mode, once its facts have been folded."""
        performance = self.performance
        self._still_ticks += 1
        if self._still_ticks < STILL_TICKS or performance.slide_claims is None:
            return None
        performance.slide_claims.evaluate_end_claims(performance.view, self.backend.now)
        return StepOutcome(performance.claim_results, self.operations, error)

    def _observe_key(self) -> None:
        index = self.performance.director.place if self.state.phase != "ready" else self.state.shown
        if key := self.state.lesson.steps[index].tracked_key or self.reader_key:
            self.backend.observe_key(key)

    async def advance_one_tick(self) -> None:
        """Let one tick of cluster time pass."""
        await self.backend.pass_time(TICK_US)
        await asyncio.sleep(0)  # A simulation never suspends, but the cue's tasks have to run.
        self.tick()

    async def stop(self) -> None:
        await self.performance.stop()
