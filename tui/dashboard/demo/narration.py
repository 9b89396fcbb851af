"""Writes the guide strip, and chooses the views that each step lights.

In the guided demo, the strip tells the whole story. Above the full dashboard, it has only the next
step and its remarks.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from cluster.observe.health.findings import assess_health
from cluster.observe.health.formation import is_forming
from cluster.observe.view.screen_names import TAB_DIGITS, ScreenName
from cluster.util.grammar import counted
from tui.dashboard.demo import outcomes
from tui.dashboard.demo.introduction import WELCOME
from tui.dashboard.demo.model import Step
from tui.dashboard.demo.outcomes import Outcome, describe, filled
from tui.dashboard.demo.progress import Progress, Run
from tui.dashboard.demo.proof import failure_texts, live_figures, measured_proof
from tui.dashboard.demo.remarks import countdown_texts, hold_texts, note_texts, position_texts
from tui.dashboard.demo.situation import Situation, needed_repairs
from tui.explain.expected import expected_findings
from tui.guided import STEP_OMISSIONS, Narration, StepCaption, StepPicture
from tui.scene import Scene

_PATH_TABS: Final[tuple[ScreenName, ...]] = ("overview", "key", "ring", "compare")
"""The tabs on which steps take place. The others have a strip only while an experiment waits."""
_SIMULATED: Final = (
    "That is the state of your cluster. The splits below are separate simulations.",
    "That is your cluster. The splits below are simulations.",
)


def is_guiding(scene: Scene, progress: Progress) -> bool:
    """Return whether the user follows the guided demo, and isn't busy with something else."""
    is_paused = scene.frozen or (scene.simulated is not None and scene.simulated.paused)
    if not progress.is_guided or is_paused or scene.followed_key:
        return False
    is_running = progress.run is not None and progress.run.phase != "ended"
    return is_running or not needed_repairs(scene.view)


def narrate(
    scene: Scene, screen: ScreenName, step: Step, progress: Progress, *, is_guided: bool
) -> Narration | None:
    """Return a tab's strip. It tells the story only with `is_guided`, on the tab of the step."""
    run = progress.run
    if screen not in _PATH_TABS:
        return _reminder(scene, step, progress)
    narration = Narration(
        step.texts,
        step.key_count,
        click=None if step.command is None else "continue",
        is_alarmed=_has_unexpected_alarm(scene, screen, run),
    )
    if not is_guided or screen != progress.tab:
        return _with_failures(_with_remarks(narration, scene, screen, progress), scene, progress)
    if run is None:
        narration = _with_welcome(narration, scene, progress)
    elif progress.shows_summary:
        narration = _with_summary(narration, scene, progress)
    else:
        narration = _with_experiment(narration, scene, run)
    narration = _with_failures(narration, scene, progress)
    return narration._replace(focus=()) if narration.is_alarmed else narration


def _with_failures(narration: Narration, scene: Scene, progress: Progress) -> Narration:
    """Add the number of requests that have failed in the current part of the demo."""
    run, texts = progress.shown_run, ()
    if run is not None and (run.phase != "ended" or progress.is_guided):
        texts = failure_texts(scene, run)
    elif progress.is_guided and progress.other_failures.count:
        texts = (f"{counted(progress.other_failures.count, 'request')} failed.",)
    # The progress describes the present.
    return narration if scene.frozen else narration._replace(failures=texts)


def _reminder(scene: Scene, step: Step, progress: Progress) -> Narration | None:
    """Say how to return to a waiting experiment, because a clicker's keys might scroll this tab."""
    run = progress.run
    if run is None or run.phase == "ended":
        return None
    subject = run.subject if progress.active_run is not None else "The demo"
    waiting = f"{subject} is waiting. Press |{TAB_DIGITS[progress.tab]}|"
    texts, key_count = (f"{waiting} to return to it.", f"{waiting}."), 1
    if step.command is not None:
        texts = f"{waiting} to return to it, or |c| to continue.", f"{waiting} or |c|."
        key_count = 2
    return _with_failures(Narration(texts, key_count, click=progress.tab), scene, progress)


def _with_remarks(
    narration: Narration, scene: Scene, screen: ScreenName, progress: Progress
) -> Narration:
    run = progress.run
    if run is None or scene.frozen:  # The progress describes the present.
        return narration
    # Esc releases a hold only on the Overview.
    hold = hold_texts(scene, progress) if screen == "overview" else ()
    narration = narration._replace(hold=hold, note=note_texts(scene, run))
    if run.phase == "ended":
        return narration
    narration = narration._replace(heading=position_texts(run), experiment=run.experiment.name)
    if run.made_moves and screen == progress.tab:  # A small window has the step's picture too.
        wanted = run.made_moves[-1].picture
        picture = StepPicture(designs=wanted.designs, states_choice=wanted.states_choice)
        narration = narration._replace(read=run.read, write=run.write, picture=picture)
    return narration


def _with_welcome(narration: Narration, scene: Scene, progress: Progress) -> Narration:
    heading = "Guided demo"
    if not is_forming(scene.view, scene.now):  # The experiments depend on the members.
        heading += f": {counted(len(progress.experiments(scene)), 'experiment')}"
    kind = "live" if scene.simulated is None and not scene.simulated_nodes else "simulated"
    caption = describe(WELCOME, Situation(scene.view, scene.now, kind=kind))
    return narration._replace(heading=(heading,), caption=caption)


def _with_experiment(narration: Narration, scene: Scene, run: Run) -> Narration:
    experiment, made = run.experiment, run.made_moves
    at = replace(run.situation(scene.view, scene.now), compare=scene.compare)
    narration = narration._replace(
        heading=position_texts(run),
        dots=(
            sum(move.key is not None for move in made),
            sum(move.key is not None for move in experiment.moves),
        ),
        note=_quorum_texts(scene, at),
        caption=describe(possible_outcomes(run), at),
        experiment=experiment.name,
        proof=measured_proof(scene, run),
        figures=live_figures(scene, since=run.began),
        began=run.began,
        omits=STEP_OMISSIONS,
    )
    if not made:
        return narration
    move = made[-1]
    countdown = () if move.operation == "release" else countdown_texts(scene)
    return narration._replace(
        hold=countdown or filled(move.remark, at),
        focus=move.focus,
        picture=move.picture,
        read=run.read,
        write=run.write,
        proof=_SIMULATED if move.operation == "compare" else narration.proof,
    )


def _quorum_texts(scene: Scene, at: Situation) -> tuple[str, ...]:
    """Say that the experiment's writes ignore a write quorum that the user has chosen."""
    if not at.replicas or scene.quorums.w in (0, at.quorum):
        return ()
    own = f"The demo writes with W={at.quorum}"
    return f"{own}. W={scene.quorums.w} applies to your own writes.", f"{own}."


def possible_outcomes(run: Run) -> tuple[Outcome, ...]:
    """Return the possible outcomes of the user's latest key, or the sentences for the wait."""
    made = run.made_moves
    if not made:
        return (Outcome("The next problem", (f"The next problem: {run.experiment.problem}.",)),)
    if run.has_result:
        return made[-1].outcomes
    return () if run.wait.caption is None else (run.wait.caption,)


def summary_outcome(progress: Progress) -> Outcome:
    if any(experiment.leaves_replicas_different for experiment, _ in progress.lessons):
        return outcomes.EVENTUAL_CONSISTENCY
    return outcomes.LESSONS if progress.lessons else outcomes.NO_LESSONS


def _with_summary(narration: Narration, scene: Scene, progress: Progress) -> Narration:
    narration = narration._replace(
        heading=("Summary",),
        caption=StepCaption(),
        figures=live_figures(scene, since=scene.now),
        omits=STEP_OMISSIONS,
    )
    lessons = progress.lessons
    if not progress.awaits_summary(scene.now):
        narration = narration._replace(
            caption=describe([summary_outcome(progress)], Situation(scene.view, scene.now))
        )
    return narration._replace(
        focus=("summary",) if lessons else (),
        summary=tuple((move.solves, move.outcomes[0].term) for _, move in lessons),
        further_topics=outcomes.FURTHER_TOPICS,
    )


def _has_unexpected_alarm(scene: Scene, screen: ScreenName, run: Run | None) -> bool:
    """Return whether the verdict has an alarm that the running experiment doesn't explain."""
    alarms = assess_health(scene.view, scene.now, expected_findings(scene, screen)).alarms
    if run is None or run.phase in ("finished", "ended"):
        return bool(alarms)
    is_split = run.experiment.moves[0].operation == "split"
    for alarm in alarms:
        is_own = is_split or {*alarm.nodes} <= {run.victim, run.wiped}
        if alarm.code not in run.experiment.alarms or (alarm.code == "member-away" and not is_own):
            return True
    return False
