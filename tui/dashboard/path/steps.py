"""Chooses the next step of the path."""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND
from cluster.values.fault_actions import FaultAction
from tui.commands import PressKey
from tui.dashboard.path.fault_steps import fault_step, key_label
from tui.dashboard.path.model import Progress, Step, press
from tui.keys import PROGRAM, STARTING_US
from tui.names import SCREEN_TITLES, Action, ScreenName
from tui.offers.experiments import EXPERIMENTS, ExperimentName, possible_experiments
from tui.offers.faults import split_offers
from tui.offers.lost_hint import choose_victim, lost_hint_offers, replicas_of
from tui.scene import PathLine, Scene
from tui.screens.ring.explanations import fits_join_result
from tui.status.details.fork_picture import fork_picture
from tui.status.details.short_values import shortened
from tui.status.health.formation import is_forming
from tui.status.state.assessment import assess
from tui.status.state.incident_accounts import incident_accounts, unresolved_incidents
from tui.status.stories.last_join import last_join_result

_REPORTED_US: Final = 2 * SECOND
"""Time after a recovery in which the nodes can still report how the followed key was repaired."""
_REPAIR_PICTURES: Final = frozenset(("hint", "anti-entropy", "read repair"))


def next_step(scene: Scene, screen: ScreenName, progress: Progress, size: tuple[int, int]) -> Step:
    """Return the step to offer on a screen. `size` is that of a tab without the step's line."""
    if scene.frozen:
        return press("live", PressKey("live"), "to return to the live demo", "to return")
    if scene.simulated is not None and scene.simulated.paused:
        return press("freeze", PressKey("freeze"), "to run the simulation")
    if scene.experiment_step:
        return Step((f"{scene.experiment_step} Esc stops.", scene.experiment_step))
    if step := _step_of_tab(scene, screen, progress):
        return step
    step = (
        _wait_for_start(scene, progress)
        or fault_step(scene, progress)
        or _wait_for_recovery(scene, progress)
        or _offer_result(scene, progress, size)
        or _start_experiment(scene, progress)
    )
    if screen == "home" or step.action in SCREEN_TITLES or step == _ending(scene):
        return step
    # The other steps lead to pictures on the Overview.
    back = _open("home", f"{step.deadline}to continue on the Overview", "for the Overview")
    return back._replace(is_between=step.is_between)


def open_experiments(scene: Scene, progress: Progress) -> list[ExperimentName]:
    possible = possible_experiments(scene, may_wipe=progress.may_wipe)
    return list(filter(progress.is_open, possible))


def path_line(scene: Scene, step: Step, progress: Progress, note: str = "") -> PathLine:
    position = "" if step.wait == "start" else _position_text(scene, progress)
    return PathLine(step.texts, step.key_count, position, note)


def _position_text(scene: Scene, progress: Progress) -> str:
    names = possible_experiments(scene, may_wipe=progress.may_wipe)
    remaining = list(filter(progress.is_open, names))
    current = progress.attempt if progress.attempt in names else next(iter(remaining), None)
    if current is None:
        return f"{len(progress.seen.intersection(names))} of {len(names)} seen"
    number = len(names) - len({*remaining, current}) + 1
    return f"{number} of {len(names)}: {EXPERIMENTS[current]}"


def _open(tab: Action, *effects: str) -> Step:
    return press(tab, PressKey(tab), *effects)


def _step_of_tab(scene: Scene, screen: ScreenName, progress: Progress) -> Step | None:
    """Return the step that belongs to the picture of the open tab, if the user hasn't seen it."""
    view = scene.view
    if screen == "key" and progress.is_open("fork"):
        if fork_picture(view, scene.inspection, scene.now) is None:
            return None
        texts = "Look at how the two writes became siblings.", "Look at the siblings."
        return progress.wait_for("picture", *texts)
    if screen == "ring" and "join result" not in progress.seen:
        if last_join_result(view, scene.now) is None:
            return None
        texts = "Look at which replicas the join moved.", "Look at the join's result."
        return progress.wait_for("picture", *texts)
    if screen != "compare" or "compare" not in open_experiments(scene, progress):
        return None
    if "compare" in progress.watching:
        texts = "Look at what each design served and lost.", "Look at the results."
        return Step(texts, wait="picture")
    if scene.compare.playing:
        texts = "Wait until all five designs have run.", "Wait for the results."
        return progress.wait_for("compare", *texts)
    effects = "to give five designs the same fault", "to compare"
    return press("run", PressKey("run"), *effects)._replace(experiment="compare", is_between=True)


def _wait_for_start(scene: Scene, progress: Progress) -> Step | None:
    view = scene.view
    awaits_value = bool(view.followed.key) and not (view.followed.was_stored or scene.followed_key)
    # A node that is added at once belongs to the initial cluster, so no join would be drawn.
    is_young = all(scene.now < node.started_at + STARTING_US for node in view.nodes.values())
    is_starting = awaits_value or is_young or is_forming(view, scene.now)
    if view.marks or view.episodes.ids or not is_starting:
        return None
    return progress.wait_for("start", "Wait for the cluster to form.")


def _wait_for_recovery(scene: Scene, progress: Progress) -> Step | None:
    view = scene.view
    has_just_ended = any(
        scene.now < each.ended + _REPORTED_US for each in incident_accounts(view, scene.now)
    )
    is_recovering = has_just_ended or unresolved_incidents(view, scene.now)
    if is_recovering or progress.watching & _REPAIR_PICTURES:
        return progress.wait_for("recovery", "Look at the stages of the recovery.")
    is_joining = any(each.id.kind == "join" and not each.ended for each in view.episodes.active)
    awaits_join = progress.attempt == "join" and "join" not in progress.seen
    awaits_result = awaits_join and last_join_result(view, scene.now) is None
    if is_joining or awaits_result or "join" in progress.watching:
        return progress.wait_for("join", "Look at the new node's replicas.")
    return None


def _offer_result(scene: Scene, progress: Progress, size: tuple[int, int]) -> Step | None:
    """Offer the tab that explains what has just happened."""
    if "picture" in progress.expired:
        return None
    if progress.is_open("fork"):
        fork = fork_picture(scene.view, scene.inspection, scene.now)
        if fork is not None:
            values = tuple(value for card in fork.branches for value in card.values)
            names = " and ".join(shortened(value, values) for value in values)
            effects = f"to see why {names} became siblings", "to see the siblings"
            return _open("key", *effects)._replace(experiment="fork")
    if "join result" not in progress.seen and fits_join_result(scene, *size):
        effects = "to see how much the join moved", "to see what moved"
        return _open("ring", *effects)._replace(experiment="join")
    return None


def _start_experiment(scene: Scene, progress: Progress) -> Step:
    for name in open_experiments(scene, progress):
        if (step := _first_step(scene, progress, name)) is not None:
            return step
    return _ending(scene)


def _first_step(scene: Scene, progress: Progress, name: ExperimentName) -> Step | None:
    """Return the step that starts an experiment, or None if the path can't wait for it."""
    again = "to try again and " if name in progress.misses else "to "
    match name:
        case "failure" | "hint":
            step = _kill_step(scene, again)
        case "fork":
            effects = f"{again}split the network", "to split the nodes"
            step = next((press("continue", o.command, *effects) for o in split_offers(scene)), None)
        case "anti-entropy" | "read repair":
            step = _lost_hint_step(scene, name, again)
        case "join":
            step = press("add", FaultAction("add"), f"{again}add a node", "to add a node")
        case "compare":
            if scene.compare.playing and "compare" in progress.expired:
                return None
            step = _open("compare", "to compare this design with four others", "to compare designs")
            return step._replace(is_between=progress.attempt != name)
    if step is None:
        wait = progress.wait_for("health", "Wait until the next experiment is safe.")
        return wait._replace(is_between=True) if wait is not None else None
    return step._replace(experiment=name, is_between=True)


def _kill_step(scene: Scene, again: str) -> Step | None:
    view, assessment = scene.view, assess(scene.view, scene.now)
    running = [name for name, node in view.nodes.items() if node.process == "running"]
    suitable, role = assessment.masters, "which is the master"
    if assessment.architecture == "masterless" and view.followed.key:
        suitable = replicas_of(view, view.followed.key)
        role = f"which stores the key {key_label(scene)}"
    candidates = [name for name in suitable if name in running] or running
    if not candidates:
        return None
    node = scene.selected
    if node is None or node not in running:
        node = choose_victim(view, candidates) if view.incidents else candidates[0]
    effects = [f"{again}kill {node}", f"to kill {node}"]
    if node in suitable:
        effects.insert(0, f"{effects[0]}, {role}")
    return press("kill", FaultAction("kill", (node,)), *effects)._replace(node=node)


def _lost_hint_step(scene: Scene, name: ExperimentName, again: str) -> Step | None:
    repairer = "a read" if name == "read repair" else "anti-entropy"
    for offer in lost_hint_offers(scene):
        if offer.id == name:
            effect = f"{again}lose a hint, so that {repairer} has to repair the key"
            short = f"{again}see {repairer} repair the key"
            return press("continue", offer.command, effect, short, "to lose a hint")
    return None


def _ending(scene: Scene) -> Step:
    if not scene.tutorial:
        texts = f"Done. Run {PROGRAM} learn for the tutorial.", "Done."
        return Step(texts, is_between=True)
    texts = ("Done. Press |t| for the tutorial.",)
    if scene.offers_talk:
        texts = ("Done. Press |t| for the tutorial, or |T| for the talk.", *texts)
    return Step(texts, PressKey("tutorial"), "tutorial", is_between=True)
