"""Adds the guide strip to each frame, and handles the keys that perform its steps."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from cluster.observe.health.formation import is_forming
from cluster.observe.state.incident_accounts import unresolved_incidents
from cluster.values.members import NodeId
from tui.action_names import Action
from tui.actions.model import OfferCommand, StartExperiment
from tui.chrome.guide_strip import GUIDED_MIN
from tui.dashboard.actions import FaultQueue
from tui.dashboard.demo.model import Step
from tui.dashboard.demo.narration import is_guiding, narrate
from tui.dashboard.demo.pages import Page, Pages
from tui.dashboard.demo.runner import ExperimentRunner
from tui.dashboard.demo.situation import Situation, needed_repairs
from tui.dashboard.demo.steps import needs_another_key, next_step, victim_of
from tui.dashboard.state import DashboardState
from tui.scene import Scene

_NO_PATH: Final = "No step is offered here."
_NOTHING_TO_DO: Final = "There is no step to perform now."
_TOO_EARLY: Final = "Wait for the result, and then press the key again."
_NO_EARLIER_STEP: Final = "There is no earlier step."
_NO_ROOM: Final = f"Earlier steps need a window of {GUIDED_MIN.width}x{GUIDED_MIN.height}."
_RELEASED: Final = "The hold has ended, so the demo's writes and timers run again."


def has_path(scene: Scene) -> bool:
    return scene.is_own_demo and scene.stepping is None and scene.walk is None


class Guide:
    def __init__(
        self,
        state: DashboardState,
        faults: FaultQueue,
        runner: ExperimentRunner,
        run: Callable[[OfferCommand], None],
    ) -> None:
        self._state, self._faults, self._runner = state, faults, runner
        self._run = run
        self._recovering: NodeId | None = None
        """The selected node, if it has an unresolved incident."""
        self._pages = Pages()
        self._has_room = True
        """Whether the window is large enough for the guided demo."""

    @property
    def shows_earlier_step(self) -> bool:
        return self._pages.steps_back > 0

    def page(self, scene: Scene, width: int, height: int) -> Page:
        """Return the tab to draw, and its scene with the guide strip. After PgUp, they are those of
        an earlier step.
        """
        self._has_room = width >= GUIDED_MIN.width and height >= GUIDED_MIN.height
        if not (self._has_room and has_path(scene)):
            self._pages.steps_back = 0
        if not has_path(scene):
            return Page(self._state.selection.screen, scene)
        if not scene.frozen:
            scene = self._end_selection_after_recovery(scene)
        return self._pages.displayed(self._record_live_page(scene))

    def remember_step(self, scene: Scene) -> None:
        """Keep the current step before a key acts, because no frame might have shown it yet."""
        if has_path(scene):
            self._record_live_page(scene)

    def _record_live_page(self, scene: Scene) -> Page:
        screen, progress = self._state.selection.screen, self._runner.progress
        if not scene.frozen:
            progress.count_failures(scene.view)
        is_guided = self._is_guiding(scene)
        step = next_step(scene, screen, progress, is_guided=is_guided)
        narration = narrate(scene, screen, step, progress, is_guided=is_guided)
        live = Page(screen, replace(scene, narration=narration))
        self._pages.record(progress.place, live)
        return live

    def try_turn_page(self, action: Action) -> bool:
        """Handle a shortcut on an earlier step. Only `c` and PgUp move by one step. The others return
        to the present, because the user can't see what they would act on.
        """
        if not self.shows_earlier_step or action in ("quit", "suspend"):
            return False
        if action == "older":
            self.go_back()
        elif action in ("continue", "newer"):
            self._pages.steps_back -= 1
        else:
            self._pages.steps_back = 0
        return True

    def go_back(self) -> None:
        """Show the previous step, or say why that isn't possible."""
        if not self._has_room:
            self._state.show_notice(_NO_ROOM)
        elif not self._pages.try_go_back():
            self._state.show_notice(_NO_EARLIER_STEP)

    def _is_guiding(self, scene: Scene) -> bool:
        return self._has_room and has_path(scene) and is_guiding(scene, self._runner.progress)

    def try_perform(self, action: Action, scene: Scene) -> bool:
        """Handle `c`, or a shortcut that starts an experiment. The other shortcuts of a step
        do their usual work, and `ExperimentRunner.try_adopt` recognizes their faults.
        """
        if action == "continue":
            self._continue(scene)
            return True
        if not has_path(scene) or scene.frozen or self._state.selection.screen == "compare":
            return False
        if action == "kill":
            return self._try_start_with_kill(scene)
        step = self._step(scene)
        if action == step.action and isinstance(step.command, StartExperiment):
            self._run(step.command)
            return True
        if action == step.action:
            self._select(step.node)
        return False

    def try_escape(self, scene: Scene) -> bool:
        """Leave the guide, and end the experiment and its hold. On tabs that show neither, Esc keeps
        its meaning of "back".
        """
        progress, screen = self._runner.progress, self._state.selection.screen
        shows_guide = self._is_guiding(scene) and screen == progress.tab
        shows_hold = shows_guide or (screen == "overview" and not scene.frozen)
        is_waiting = progress.active_run is not None or bool(progress.timers)
        if shows_guide and not is_waiting and scene.selected is None:
            progress.is_guided = False
            return True
        if not (has_path(scene) and shows_hold and is_waiting):
            return False
        if progress.active_run is None:
            self._state.show_notice(_RELEASED)
        self._runner.escape()
        return True

    def _step(self, scene: Scene) -> Step:
        screen, progress = self._state.selection.screen, self._runner.progress
        return next_step(scene, screen, progress, is_guided=self._is_guiding(scene))

    def _continue(self, scene: Scene) -> None:
        if not has_path(scene):
            self._state.show_notice(_NO_PATH)
            return
        step = self._step(scene)
        progress = self._runner.progress
        if step.command is not None and not self._faults.is_injecting:
            self._select(step.node)
            self._run(step.command)
        elif progress.active_run is not None or progress.awaits_summary(scene.now):
            self._state.show_notice(_TOO_EARLY)
        else:
            self._state.show_notice(_NOTHING_TO_DO)

    def _try_start_with_kill(self, scene: Scene) -> bool:
        """Let `k` start the first experiment in any intact cluster, whatever the strip offers. If that
        isn't possible, give the shortcut a node to kill.
        """
        progress, at = self._runner.progress, Situation(scene.view, scene.now)
        if needed_repairs(scene.view) or is_forming(scene.view, scene.now):
            return False
        run = progress.active_run
        if run is not None and run.is_introduction:
            run = None
        node = scene.selected or (run and run.victim) or at.suggest_victim()
        self._select(node)
        is_paused = scene.simulated is not None and scene.simulated.paused
        is_busy = run is not None or bool(at.open_incidents) or self._faults.is_injecting
        if is_busy or is_paused or needs_another_key(scene):
            return False
        for experiment in progress.experiments(scene):
            if experiment.moves[0].key == "kill" and victim_of(scene, experiment) == node:
                self._run(StartExperiment(experiment.name, node, keeps_tab=True))
                return True
        return False

    def _select(self, node: NodeId | None) -> None:
        if node:
            self._state.selection = replace(self._state.selection, selected=node)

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
