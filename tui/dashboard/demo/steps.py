"""Chooses the next step of the path."""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND
from cluster.observe.health.formation import is_forming
from cluster.observe.view.screen_names import ScreenName
from cluster.util.grammar import joined
from cluster.values.members import NodeId
from tui.action_names import Action
from tui.actions.commands import PressKey
from tui.actions.model import AdvanceExperiment, StartExperiment
from tui.dashboard.demo.experiments import RECOVERY
from tui.dashboard.demo.fault_steps import fault_step
from tui.dashboard.demo.model import Step, press
from tui.dashboard.demo.moves import BRIEF_WAIT, Experiment, Move
from tui.dashboard.demo.outcomes import filled
from tui.dashboard.demo.progress import Progress, Run
from tui.dashboard.demo.situation import Situation
from tui.keymap import PROGRAM
from tui.scene import Scene

_PREPARATION_US: Final = 3 * SECOND
"""Time in which the preparation of an experiment usually ends, so that it needs no text."""
_EXPLORE: Final = "Press |c| to explore."
"""The wording of the summary's step that leaves room for a count of failed requests."""


def next_step(
    scene: Scene, screen: ScreenName, progress: Progress, *, is_guided: bool = False
) -> Step:
    """Return the step to offer on a screen. `is_guided` adds the introduction and the summary."""
    if scene.frozen:
        return press("live", PressKey("live"), "to return to the live demo", "to return")
    if scene.simulated is not None and scene.simulated.paused:
        return press("freeze", PressKey("freeze"), "to run the simulation")
    if (run := progress.active_run) is not None:
        return _step_of_run(scene, screen, run)
    if (step := fault_step(scene)) is not None:
        if screen == "compare":  # That tab rejects the shortcuts of faults.
            return press(
                "overview", PressKey("overview"), "to continue on the Overview", "to go back"
            )
        return step
    if not progress.passed and is_forming(scene.view, scene.now):
        return Step(("Wait for the cluster to form.",))
    # A result stays with its offer. The next experiment itself waits for the recovery.
    shows_result = is_guided and progress.run is not None and progress.run.phase == "finished"
    if (at := Situation(scene.view, scene.now)).open_incidents and not shows_result:
        return _recovery_step(at)
    return _step_between_runs(scene, screen, progress, is_guided=is_guided)


def needs_another_key(scene: Scene) -> bool:
    """Return whether the followed key is the user's, so that no experiment may write it."""
    return bool(scene.followed_key) or Situation(scene.view, scene.now).has_foreign_value()


def victim_of(scene: Scene, experiment: Experiment) -> NodeId:
    """Return the selected node if the experiment can use it, and otherwise a suitable node."""
    at, selected = Situation(scene.view, scene.now), scene.selected
    if selected is not None and scene.view.nodes[selected].process == "running":
        # At the first fault that misses its key, the writer switches to a key of the failed node.
        can_switch = experiment.moves[0].key == "kill" and not scene.view.followed.replaces
        if selected in at.replicas or can_switch or not at.replicas:
            return selected
    return at.suggest_victim(needs_room=experiment.wipes)


def _recovery_step(at: Situation) -> Step:
    if not at.unresponsive:
        return Step(RECOVERY.texts)
    verb = "responds" if len(at.unresponsive) == 1 else "respond"
    return Step((f"Wait until {joined(at.unresponsive)} {verb} again.",))


def _step_of_run(scene: Scene, screen: ScreenName, run: Run) -> Step:
    at = run.situation(scene.view, scene.now)
    if run.phase == "preparing" and run.first_fault is None:
        if not at.has_recovered():
            return _recovery_step(at)
        if not (run.granted and scene.now <= run.began + _PREPARATION_US):
            is_ready = run.experiment.is_ready(at)
            return Step(BRIEF_WAIT.texts if is_ready else run.experiment.unready_texts)
    if run.offers_repetition:
        return press("continue", AdvanceExperiment(), *_effects(run.offers, at))
    if run.granted > run.index:
        return Step(run.wait.texts)
    action = _key_of(run.move, scene, screen, run.victim)
    return press(action, AdvanceExperiment(), *_effects(run.offers, at))


def _step_between_runs(
    scene: Scene, screen: ScreenName, progress: Progress, *, is_guided: bool
) -> Step:
    experiment = progress.next_experiment(scene)
    if experiment is not None:
        if is_guided and progress.run is None and screen == "overview":
            return _welcome_step(scene, progress, experiment)
        return _first_step(scene, screen, progress, experiment)
    if not is_guided or progress.run is None:
        return _ending(scene)
    if progress.awaits_summary(scene.now):
        return Step(BRIEF_WAIT.texts)
    if progress.shows_summary:
        return _summary_step(scene)
    return press("continue", AdvanceExperiment(), "for the summary")


def _welcome_step(scene: Scene, progress: Progress, first: Experiment) -> Step:
    command = StartExperiment(progress.introduction(scene).name)
    if first.moves[0].key != "kill":
        return press("continue", command, "for the guided demo")
    offer = f"Press |c| for the guided demo, or |k| to kill {victim_of(scene, first)}"
    return Step((f"{offer} now.", f"{offer}."), command, key_count=2)


def _first_step(
    scene: Scene, screen: ScreenName, progress: Progress, experiment: Experiment
) -> Step:
    number, _ = progress.place_of(experiment, scene)
    if needs_another_key(scene):  # The victim depends on that key, which isn't observed yet.
        start = f"to start experiment {number}"
        command = StartExperiment(experiment.name, waits_for_key=True)
        return press("continue", command, start)
    move, victim = experiment.moves[0], victim_of(scene, experiment)
    at = Situation(scene.view, scene.now, victim)
    effects = _effects(move.offers, at)
    if progress.passed or progress.run is not None:  # The screen still shows the previous subject.
        topic = f"for experiment {number}"
        effects = [*(f"{topic}: {offer}" for offer in filled(move.offers, at)), effects[-1]]
    command = StartExperiment(experiment.name, victim)
    return press(_key_of(move, scene, screen, victim), command, *effects)


def _effects(offers: tuple[str, ...], at: Situation) -> list[str]:
    return [f"to {offer}" for offer in filled(offers, at)]


def _key_of(move: Move, scene: Scene, screen: ScreenName, victim: NodeId) -> Action:
    """Return a move's own shortcut if it would have the same effect as `c`."""
    if move.operation in ("kill", "start") and scene.selected not in (None, victim):
        return "continue"
    if move.key is None or (screen != move.tab and move.operation != "open"):
        return "continue"
    return move.key


def _summary_step(scene: Scene) -> Step:
    if not scene.can("open tutorial"):
        tutorial = f"Run {PROGRAM} learn for the tutorial."
        texts = f"Press |c| for the full dashboard. {tutorial}", f"Press |c| to explore. {tutorial}"
        return Step((*texts, _EXPLORE), AdvanceExperiment(), key_count=1)
    others = "or |t| for the tutorial"
    if scene.can("open talk"):
        others = "|t| for the tutorial, or |T| for the talk"
    texts = f"Press |c| for the full dashboard, {others}.", f"Press |c| to explore, {others}."
    return Step((*texts, _EXPLORE), AdvanceExperiment(), key_count=3)


def _ending(scene: Scene) -> Step:
    if not scene.can("open tutorial"):
        return Step((f"Done. Run {PROGRAM} learn for the tutorial.", "Done."))
    texts = ("Done. Press |t| for the tutorial.",)
    if scene.can("open talk"):
        texts = ("Done. Press |t| for the tutorial, or |T| for the talk.", *texts)
    # One click too many must not open a list that a clicker can't close.
    return Step(texts, key_count=2)
