"""The texts beside the path's line: the position, what a hold keeps waiting, and why a run ended."""

from __future__ import annotations

from cluster.config import HeldTimer
from tui.dashboard.path.model import Step
from tui.dashboard.path.progress import Progress, Run
from tui.offers.model import StartExperiment
from tui.scene import PathLine, Scene
from tui.screens.panels.forecast import upcoming_events
from tui.status.state.assessment import assess
from tui.view.format import joined


def path_line(scene: Scene, step: Step, progress: Progress) -> PathLine:
    line = PathLine(step.texts, step.key_count)
    if scene.frozen:  # The progress describes the present.
        return line
    run = progress.run
    return line._replace(
        position=_position_texts(scene, step, progress),
        hold=_hold_texts(scene, progress, run) if run is not None else (),
        note=_note_texts(scene, run) if run is not None else (),
        is_experiment=run is not None and run.phase != "ended",
    )


def _position_texts(scene: Scene, step: Step, progress: Progress) -> tuple[str, ...]:
    """Name the experiment on the screen. The first screen has that of its own step."""
    run, first = progress.run, progress.next_experiment(scene)
    if run is not None and run.phase != "ended":
        title, (number, count) = run.experiment.title, run.place
    elif run is None and first is not None and isinstance(step.command, StartExperiment):
        title, (number, count) = first.title, progress.place_of(first, scene)
    else:
        return ()
    position = f"Experiment {number} of {count}"
    return f"{position}: {title}", position


def _hold_texts(scene: Scene, progress: Progress, run: Run) -> tuple[str, ...]:
    """Describe the most important thing that would have happened without the hold."""
    if "anti-entropy" in progress.timers:
        return _held("Anti-entropy", "Anti-entropy", _releasing_key(run, "anti-entropy"))
    if "removal" in progress.timers:
        nodes = [name for each in upcoming_events(scene) if each.is_held for name in each.nodes]
        if nodes:
            subject = f"The removal of {joined(nodes)} from the ring"
            return _held(subject, "Node removal", _releasing_key(run, "removal"))
    if progress.timers and run.phase in ("offering", "finished"):
        return (f"Writes of {scene.view.followed.key} wait; Esc resumes.",)
    return ()


def _releasing_key(run: Run, timer: HeldTimer) -> str:
    return "c" if run.phase == "offering" and timer not in run.move.timers else "Esc"


def _held(subject: str, short_subject: str, key: str) -> tuple[str, ...]:
    return (
        f"{subject} is on hold; {key} releases it.",
        f"{short_subject} is held; {key} releases it.",
    )


def _note_texts(scene: Scene, run: Run) -> tuple[str, ...]:
    if run.end_reason:
        sentence = f"Experiment {run.place[0]} ended, because {run.end_reason}."
        return sentence, f"Ended: {run.end_reason}."
    if run.phase == "finished" and run.conclusion:
        return (run.conclusion,)
    assessment = assess(scene.view, scene.now)
    if run.phase == "moving" and run.wiped and assessment.unreadable:
        cause = f"{run.victim} was killed and {run.wiped} was wiped"
        return (
            f"Reads need {assessment.read_quorum} replicas, but {cause}.",
            f"Reads fail because {cause}.",
        )
    return ()
