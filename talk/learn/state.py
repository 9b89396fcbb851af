"""The reader's position in a lesson, as a state machine without I/O and without a clock.

Two positions are tracked. `current` is the step that the cluster has reached, and `shown` is the
step on the screen. Going back changes only `shown`, so no action is ever repeated or undone.

If the reader changes the cluster in a way that the lesson didn't ask for, the lesson is on a
detour. To continue, the session starts a new cluster and replays the completed actions.
"""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from cluster.observe.view.key_operation import KeyOperation
from talk.learn.lesson import Lesson, LessonStep
from talk.slideshow.claims import ClaimResult

IsNewStep = bool
Phase = Literal["preparing", "ready", "running", "failed"]
NextLessonAction = Literal["wait", "choose", "act", "rebuild", "reveal", "advance", "finish"]
"""What has to happen before the reader sees the next page."""


class StepOutcome(Struct, frozen=True):
    """The measured result of a step."""

    results: tuple[ClaimResult, ...] = ()
    operations: tuple[KeyOperation, ...] = ()
    error: str = ""
    """The reason why the cue didn't finish, or an empty string."""

    @property
    def is_as_expected(self) -> bool:
        return not self.error and all(claim.state == "held" for claim in self.results)


class LessonState:
    def __init__(self, lesson: Lesson) -> None:
        self.lesson = lesson
        self.phase: Phase = "preparing"
        self.current = self.shown = 0
        self.showing_result = False
        self.choices: dict[int, int] = {}
        """The index of the reader's answer, by step."""
        self.outcomes: dict[int, StepOutcome] = {}
        self.goals: tuple[ClaimResult, ...] = ()
        """The current state of each claim of an open challenge."""
        self.latest_operation: KeyOperation | None = None
        """The reader's latest finished read or write during an open challenge."""
        self.hint = 0
        """The number of the challenge's hint that is shown, from 1, or 0 for none."""
        self.detour = ""
        """A description of the reader's latest unplanned change, or an empty string."""
        self.error = ""
        """The reason why the cluster couldn't be started."""

    @property
    def step(self) -> LessonStep:
        """The step on the screen."""
        return self.lesson.steps[self.shown]

    @property
    def is_awaiting_user(self) -> bool:
        """Whether the step on the screen is still waiting for the reader's answer or action."""
        return self.phase == "ready" and self.step.has_result and self.shown not in self.outcomes

    @property
    def is_complete(self) -> bool:
        """Whether the reader has reached the last page."""
        last = len(self.lesson.steps) - 1
        return self.current == last and (
            last in self.outcomes or not self.lesson.steps[-1].has_result
        )

    @property
    def has_actions_left(self) -> bool:
        remaining = enumerate(self.lesson.steps[self.current :], start=self.current)
        return any(step.cue is not None and index not in self.outcomes for index, step in remaining)

    @property
    def next_action(self) -> NextLessonAction:
        if self.phase in ("preparing", "running"):
            return "wait"
        if self.phase == "failed" or self.detour:
            return "rebuild"
        if self.is_awaiting_user:
            if self.step.choices and self.shown not in self.choices:
                return "choose"
            return "act" if self.step.cue is not None else "reveal"
        if self.step.has_result and not self.showing_result:
            return "reveal"
        return "finish" if self.shown == len(self.lesson.steps) - 1 else "advance"

    def select_adjacent_answer(self, direction: int) -> None:
        """Select the next or the previous answer. An answer is final once the step has run."""
        if self.is_awaiting_user and self.step.choices:
            before = self.choices.get(self.shown, -1 if direction > 0 else 0)
            self.choices[self.shown] = (before + direction) % len(self.step.choices)

    @property
    def has_unsolved_challenge(self) -> bool:
        return self.is_awaiting_user and self.step.is_challenge and not self.detour

    @property
    def has_failed_challenge(self) -> bool:
        """Whether the open challenge can no longer be solved on this cluster."""
        return self.has_unsolved_challenge and any(goal.state == "broken" for goal in self.goals)

    @property
    def has_open_question(self) -> bool:
        return self.is_awaiting_user and bool(self.step.choices) and not self.detour

    def go_to_next_page(self) -> IsNewStep:
        """Go to the next page, unless the lesson is waiting for something else to happen first.

        Return whether a new step has begun.
        """
        if self.next_action == "reveal":
            self.outcomes.setdefault(self.shown, StepOutcome())
            self.showing_result = True
        elif self.next_action == "advance":
            self.shown, self.showing_result = self.shown + 1, False
            if self.shown > self.current:
                self.current = self.shown
                return True
        return False

    @property
    def can_go_back(self) -> bool:
        return self.phase == "ready" and not self.detour and (self.shown > 0 or self.showing_result)

    def go_back(self) -> None:
        if not self.can_go_back:
            return
        if self.showing_result:
            self.showing_result = False
        else:
            self.shown -= 1
            self.showing_result = self.step.has_result

    def begin_action(self) -> None:
        assert self.next_action == "act"
        self.phase = "running"

    def end_action(self, outcome: StepOutcome) -> None:
        self.outcomes[self.current] = outcome
        self.phase, self.showing_result, self.goals, self.hint = "ready", True, (), 0

    def record_unplanned_change(self, description: str) -> None:
        """Record an unplanned change to the cluster.

        The change is ignored if the lesson has no actions left, or during a challenge.
        """
        if self.has_actions_left and not self.has_unsolved_challenge:
            self.detour = description

    def begin_cluster_rebuild(self) -> None:
        self.phase, self.detour, self.error = "preparing", "", ""

    def end_cluster_rebuild(self, error: str = "") -> None:
        self.phase, self.error = "failed" if error else "ready", error
