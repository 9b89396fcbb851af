"""The texts beside the next step: the position, what a hold keeps waiting, and why a run ended. Each
function returns several wordings, longest first.
"""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND
from cluster.observe.state.assessment import assess
from cluster.util.grammar import capitalized, joined, with_verb
from tui.dashboard.demo.progress import Progress, Run
from tui.explain.chapters import cluster_time_us
from tui.explain.forecast import upcoming_events
from tui.scene import Scene

_END_REASON_US: Final = 8 * SECOND
"""Time for which the strip says why a run ended early."""


def position_texts(run: Run) -> tuple[str, ...]:
    """Name the experiment by its problem, because its technique hasn't been explained yet."""
    position = "Introduction" if run.is_introduction else "Experiment {} of {}".format(*run.place)
    return f"{position}: {run.experiment.problem}", position


def hold_texts(scene: Scene, progress: Progress) -> tuple[str, ...]:
    """Describe the most important thing that would have happened without the hold."""
    if progress.active_run is not None and progress.active_run.move.pauses_clients:
        return progress.active_run.move.remark
    if progress.run is not None and progress.run.phase == "ended" and not progress.run.keeps_hold:
        return ()  # The release is on its way.
    if progress.active_run is None:
        if texts := _waiting_texts(scene, progress, needs_escape=True):
            return *texts, "Timers wait for Esc."
    elif texts := _waiting_texts(scene, progress, needs_escape=False):
        return f"{texts[0]} Esc ends the experiment.", *texts
    if progress.timers and progress.run and progress.run.phase == "finished":
        key = scene.view.followed.key
        return f"Writes of {key} wait; Esc resumes them.", f"{key} is held; Esc resumes writes."
    return ()


def _waiting_texts(scene: Scene, progress: Progress, *, needs_escape: bool) -> tuple[str, ...]:
    awaited = "Esc" if needs_escape else "you"
    run = progress.run
    if run is not None and "anti-entropy" in progress.timers:
        at = run.situation(scene.view, scene.now)
        if at.is_victim_back() and at.is_victim_outdated():
            return (f"The repair of {run.victim} waits for {awaited}.",)
    if "removal" not in progress.timers:
        return ()
    nodes = [name for each in upcoming_events(scene) if each.is_held for name in each.nodes]
    if not nodes:
        return ()
    remover = "majority" if assess(scene.view, scene.now).is_split else "cluster"
    removal = f"or the {remover} would remove {joined(nodes)}."
    staying = f"so {with_verb(nodes, 'stays a member', 'stay members')}."
    waiting = f"Timers wait for {awaited},"
    if needs_escape:
        return f"{waiting} {removal}", f"{waiting} {staying}"
    return f"{waiting} {removal}", f"Timers wait, {removal}", f"Timers wait, {staying}"


def countdown_texts(scene: Scene) -> tuple[str, ...]:
    """Announce a removal that isn't held, because the guided Recovery panel has no forecasts."""
    for each in upcoming_events(scene):
        if each.counts_down_to_removal and not each.is_early:
            return (f"{capitalized(each.when)}: {joined(each.nodes)} will be removed.",)
    return ()


def note_texts(scene: Scene, run: Run) -> tuple[str, ...]:
    """Explain a run's early end, above the full dashboard."""
    if run.end_reason and scene.now < run.ended_at + cluster_time_us(scene, _END_REASON_US):
        sentence = f"{run.subject} ended, because {run.end_reason}."
        return sentence, f"Ended: {run.end_reason}."
    return ()
