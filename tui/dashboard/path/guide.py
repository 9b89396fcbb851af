"""Keeps the user's progress on the path, and performs its steps."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.config import SECOND
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from tui.commands import PressKey
from tui.dashboard.actions import FaultQueue
from tui.dashboard.feed import FactFeed
from tui.dashboard.lost_hint import LostHintExperiment
from tui.dashboard.path.misses import explain_miss
from tui.dashboard.path.model import WAIT_LIMITS_US, Progress, Step
from tui.dashboard.path.steps import next_step, open_experiments, path_line
from tui.dashboard.state import DashboardState
from tui.names import Action, ScreenName
from tui.offers.experiments import ExperimentName
from tui.offers.model import OfferCommand
from tui.scene import Scene
from tui.screens.overview.chapters import cluster_time_us
from tui.status.details.caption.moment import reading_us
from tui.status.state.assessment import assess
from tui.status.state.incident_accounts import unresolved_incidents

_LOOK_US: Final = 5 * SECOND // 2
"""Time for which a picture must be on the screen."""
_FRAME_US_MAX: Final = SECOND
"""Longest time that one frame adds to a picture, because a suspended dashboard shows nothing."""
_EFFECT_US: Final = 3 * SECOND
"""Time in which the nodes' reports show the effect of a performed step."""
_WHY_BOTH: Final = "Read repair acts at once, but only anti-entropy repairs unread keys."
_NO_PATH: Final = "No step is offered here."
_NOTHING_TO_DO: Final = "There is no step to perform yet."


class Guide:
    def __init__(
        self,
        state: DashboardState,
        feed: FactFeed,
        faults: FaultQueue,
        lost_hint: LostHintExperiment,
        run: Callable[[OfferCommand], None],
    ) -> None:
        self.progress = Progress()
        self.step: Step | None = None
        """The step of the latest frame."""
        self._state, self._feed, self._faults, self._lost_hint = state, feed, faults, lost_hint
        self._run = run
        self._note = ""
        self._shown_us: Counter[str] = Counter()
        """The time for which each picture has been on the screen."""
        self._painted_at = self._step_since = self._attempt_since = self._performed_at = 0
        self._performed: Step | None = None
        self._situation: tuple[ScreenName, int] = ("home", 0)
        """The open tab, and the time of the latest fault or heal."""
        self._recovering: NodeId | None = None
        """The selected node, if it has an unresolved incident."""

    def lead(self, scene: Scene, size: tuple[int, int]) -> Scene:
        """Choose the step for the next frame, and return the scene with its line."""
        if not scene.is_own_demo or scene.stepping is not None or scene.walk is not None:
            self.step = None
            return scene
        if scene.frozen:  # The past must not change the progress.
            self.step = next_step(scene, self._state.selection.screen, self.progress, size)
            return replace(scene, path=path_line(scene, self.step, self.progress))
        scene = self._end_selection_after_recovery(scene)
        self.progress.may_wipe = self._lost_hint.writer is not None
        step = self._choose_step(scene, size)
        if self.step is None or (step.wait, step.action) != (self.step.wait, self.step.action):
            self._step_since = scene.now
        self.step = step
        note = self._note
        if scene.experiment_step and assess(scene.view, scene.now).unreadable:
            note = self._lost_hint.read_failure_cause
        return replace(scene, path=path_line(scene, step, self.progress, note))

    def count_pictures(self, scene: Scene, pictures: set[str]) -> None:
        """Record the pictures that the user can see in the frame that was just painted."""
        progress, now = self.progress, self._feed.live_time()
        elapsed = min(max(0, now - self._painted_at), cluster_time_us(scene, _FRAME_US_MAX))
        self._painted_at = now
        for name in progress.watching & pictures:
            self._shown_us[name] += elapsed
            if self._shown_us[name] >= cluster_time_us(scene, _LOOK_US):
                self._mark_as_seen(name)
        progress.watching = pictures - progress.seen

    def try_perform(self, action: Action) -> bool:
        """Perform the step for `c`, and return True. For the step's own shortcut, only select the
        step's node and record the attempt, because the shortcut does the rest.
        """
        step = self.step
        if step is None or step.command is None or self._is_taking_effect(step):
            if action == "continue":
                self._state.show_notice(_NO_PATH if step is None else _NOTHING_TO_DO)
            return action == "continue"
        if action != "continue" and (action != step.action or self._has_selected_other_node(step)):
            return False
        now = self._feed.live_time()
        if not isinstance(step.command, PressKey) or step.action in ("undo", "run"):
            self._performed, self._performed_at = step, now
        if step.is_between and step.experiment is not None:
            self._begin_attempt(step.experiment, now)
        if step.node is not None:
            self._state.selection = replace(self._state.selection, selected=step.node)
        if action != "continue":
            return False
        self.step = None  # The command can be a shortcut, which must not perform this step again.
        self._run(step.command)
        self.step = step
        return True

    def forget_attempt(self) -> None:
        """Drop the running attempt and the times, because a simulation has been rewound."""
        self.progress.attempt = self.step = self._performed = None
        self.progress.expired.clear()

    def _has_selected_other_node(self, step: Step) -> bool:
        """Return whether the step's shortcut would now act on a node that the line doesn't name."""
        selected = self._state.selection.selected
        if step.action not in ("kill", "pause") or not isinstance(step.command, FaultAction):
            return False
        return selected is not None and selected not in step.command.nodes

    def _is_taking_effect(self, step: Step) -> bool:
        """Return whether the user has performed this step, and the view doesn't show that yet."""
        if self._performed is None or step.command != self._performed.command:
            return False
        now = self._feed.live_time()
        if self._faults.is_injecting or self._lost_hint.is_preparing:
            self._performed_at = now
        return now < self._performed_at + _EFFECT_US

    def _choose_step(self, scene: Scene, size: tuple[int, int]) -> Step:
        progress, shown, screen = self.progress, self.step, self._state.selection.screen
        faults = (mark.at for mark in scene.view.marks if mark.kind in ("fault", "heal"))
        situation = screen, max(faults, default=0)
        if situation[1] != self._situation[1]:
            progress.expired.clear()
        if situation != self._situation:
            self._situation, self._step_since = situation, scene.now
        elif shown is not None and shown.wait is not None:
            waited = scene.now - self._step_since
            if waited >= cluster_time_us(scene, WAIT_LIMITS_US[shown.wait]):
                progress.expired.add(shown.wait)
            elif not shown.command and waited < cluster_time_us(scene, reading_us(shown.texts[0])):
                return shown
        step = next_step(scene, screen, progress, size)
        if self._performed is not None:
            if step.is_between and self._is_taking_effect(self._performed):
                return shown or step
            if step.command != self._performed.command and not self._lost_hint.is_preparing:
                self._performed = None
        if step.is_between and progress.attempt is not None:
            self._end_attempt(scene, progress.attempt)
            return next_step(scene, screen, progress, size)
        # The user's own fault is an attempt if the path would have offered the same experiment.
        name = None if step.is_between or progress.attempt else step.experiment
        if name is not None and name in open_experiments(scene, progress)[:1]:
            self._begin_attempt(name, scene.now)
        return step

    def _begin_attempt(self, name: ExperimentName, now: int) -> None:
        self.progress.attempt, self._attempt_since, self._note = name, now, ""
        self.progress.expired.clear()

    def _end_attempt(self, scene: Scene, name: ExperimentName) -> None:
        self.progress.attempt = None
        if name not in self.progress.seen:
            self.progress.misses.append(name)
            problem = self._lost_hint.problem
            self._note = explain_miss(
                scene, name, since=self._attempt_since, repair_problem=problem
            )

    def _mark_as_seen(self, picture: str) -> None:
        seen, repairs = self.progress.seen, {"anti-entropy", "read repair"}
        seen.add(picture)
        if picture in repairs and repairs <= seen:
            self._note = _WHY_BOTH
        elif picture in self.progress.misses:
            self._note = ""  # The user has found the picture in a walk, or with their own fault.

    def _end_selection_after_recovery(self, scene: Scene) -> Scene:
        """Clear the selection once its node has recovered, so that it doesn't compete for attention."""
        selected, selection = scene.selected, self._state.selection
        has_failed = self._recovering is not None and self._recovering == selected
        self._recovering = None
        if selected is None:
            return scene
        subjects = {each.subject for each in unresolved_incidents(scene.view, scene.now)}
        if selected in subjects or scene.view.nodes[selected].process != "running":
            self._recovering = selected
        elif has_failed and selection.screen != "node":
            self._state.selection = replace(selection, selected=None)
            return replace(scene, selected=None)
        return scene
