"""Describes a slide's cues, and the effect of the next key press, for the presenter."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile
from typing import Final

from cluster.util.quantities import duration, number
from talk.deck.model import (
    Act,
    ClusterSpec,
    Cue,
    Diagram,
    Freeze,
    Hold,
    Say,
    Show,
    Slide,
    Step,
    Wait,
)
from talk.presenter.follower import StepTiming, TalkTimingTracker
from talk.presenter.model import CueStepLine, LineState
from talk.slideshow.director import CueProgress, DeckRunner

_StateAndDetail = tuple[LineState, str]
CUES_MAX: Final = 60
"""Maximum number of cue steps to list for one slide."""


def describe_step(step: Step) -> str:
    """Describe a cue step for the presenter."""
    match step:
        case Act(verb=verb, args=args):
            return " ".join((verb, *args))
        case Wait(predicate=predicate):
            return f"wait until {predicate.text}"
        case Hold():
            return "hold"
        case Say(text=text):
            return f"caption “{text}”"
        case Show(live=live):
            return f"show {describe_diagram(live)}" if live is not None else "hide the diagram"
        case Freeze(on=on):
            return "freeze the diagram" if on else "unfreeze the diagram"
        case _:
            return f"sleep for {duration(step.us)}"


def describe_diagram(diagram: Diagram) -> str:
    return f"{diagram.kind} {diagram.subject}".rstrip()


def cue_status_lines(
    director: DeckRunner, tracker: TalkTimingTracker, now: int, slowdown: float
) -> list[CueStepLine]:
    """Return a status line for each step of the current slide's cues. `now` is the cluster's clock."""
    result: list[CueStepLine] = []
    ahead = False
    for place, run in enumerate(director.runs):
        timing = tracker.steps[place] if place < len(tracker.steps) else {}
        for index, step in enumerate(run.cue.steps):
            text = describe_step(step)
            if run.state != "pending" and index <= run.at:
                step_timing = timing.get(index, StepTiming(-1.0, 0))
                if index < run.at:
                    state, detail = _finished_step_status(step, step_timing.took_us, slowdown)
                else:
                    state, detail = _current_step_status(run, step, now, slowdown)
                result.append(CueStepLine(state, text, detail, step_timing.began_s))
            elif run.has_ended:
                result.append(CueStepLine("skipped", text, "not run"))
            else:
                detail = _describe_upcoming_step(run, index, is_revisit=director.is_revisit)
                result.append(CueStepLine("then" if ahead else "next", text, detail))
                ahead = True
    return result[:CUES_MAX]


def _describe_upcoming_step(run: CueProgress, step_index: int, *, is_revisit: bool) -> str:
    step = run.cue.steps[step_index]
    if run.state == "pending" and step_index == 0:
        return describe_trigger(run.cue, is_revisit=is_revisit)
    if isinstance(step, Wait):
        return f"within {number(step.within_us / 1e6)} s"
    return "press space" if isinstance(step, Hold) else ""


def describe_trigger(cue: Cue, *, is_revisit: bool) -> str:
    trigger = cue.trigger
    if is_revisit or trigger.kind == "key":
        return "press space"
    if trigger.kind == "after":
        return f"{number(trigger.delay_us / 1e6)} s after the slide is entered"
    if trigger.predicate is not None:
        return f"when {trigger.predicate.text}"
    return "on entering the slide"


def _current_step_status(
    run: CueProgress, step: Step, now: int, slowdown: float
) -> _StateAndDetail:
    """Return what the presenter view shows for the step that a cue has reached."""
    match run.state:
        case "failed":
            return "failed", run.message or "the step failed"
        case "holding":
            return "now", "press space"
        case "waiting" | "late":
            state: LineState = "late" if run.state == "late" else "now"
            return state, _describe_wait(step, now - run.step_began, slowdown)
        case _:
            return "now", duration(max(0, now - run.step_began))


def _finished_step_status(step: Step, duration_us: int, slowdown: float) -> _StateAndDetail:
    match step:
        case Act():
            return "done", f"done in {duration(duration_us)}"
        case Wait(within_us=within):
            text = f"{duration(duration_us)}, limit {number(within / 1e6)} s"
            return ("late", f"late: {text}") if duration_us > within * slowdown else ("done", text)
        case Hold():
            return "done", f"held {duration(duration_us)}"
        case _:
            return "done", ""


def _describe_wait(step: Step, waited_us: int, slowdown: float) -> str:
    so_far = f"{max(0, waited_us) / 1e6:.1f} s"
    if not isinstance(step, Wait):
        return so_far
    allowed = f"{number(step.within_us / 1e6)} s"
    if slowdown >= 1.05:
        allowed += f" × {slowdown:.1f} on this machine"
    return f"{so_far} of {allowed}"


def _describe_next_action(steps: Sequence[Step]) -> str:
    """Describe the first action that comes before the next `hold` step. If there is no such action,
    describe the first step.

    The first step of a cue often only changes the diagram, but the speaker needs to know which
    fault the cue injects.
    """
    until_hold = takewhile(lambda step: not isinstance(step, Hold), steps)
    return describe_step(next((step for step in until_hold if isinstance(step, Act)), steps[0]))


def describe_space_bar_action(director: DeckRunner) -> str:
    """Describe what the space bar does now. This mirrors the logic of `DeckRunner.step_forward`."""
    reveals_static_text = director.slide.is_static and director.step < director.slide.steps
    if director.preparing and not reveals_static_text:
        return "no effect until the cluster is ready"
    if (awaited := director.awaited_cue) is not None:
        step_text = describe_step(awaited.step) if awaited.step is not None else "a cue"
        return f"no effect during “{step_text}”"
    runs = director.runs
    for run in runs:
        if run.state == "holding":
            then = run.cue.steps[run.at + 1 :]
            return f"continue: {_describe_next_action(then)}" if then else "release the hold"
    if director.step < director.slide.steps:
        lines = slide_text_lines(director.slide, director.step + 1)
        return f"reveal: {lines[0] if lines else 'more'}"
    for run in runs:
        if run.state == "pending" and (director.is_revisit or run.cue.trigger.kind == "key"):
            steps = run.cue.steps
            return f"run: {_describe_next_action(steps)}" if steps else "start a cue"
    return describe_next_slide(director)


def describe_next_slide(director: DeckRunner) -> str:
    following = director.next_slide
    if following is None:
        return "no effect on the last slide"
    if following.number - 1 == director.main_index:
        return f"return to the talk: {following.title}"
    return f"next slide: {following.title}"


def slide_text_lines(
    slide: Slide, reveal_step: int | None = None, *, full_code: bool = True
) -> list[str]:
    """Return a slide's content as unstyled lines.

    If `reveal_step` is given, include only the content that this step reveals. If `full_code` is false,
    abbreviate each code block to its first line.
    """
    result: list[str] = []
    for block in slide.blocks:
        if block.kind == "rule" or (reveal_step is not None and block.step != reveal_step):
            continue
        if block.kind == "table":
            result += ["  ".join(row) for row in block.rows]
            continue
        texts = ["".join(text for text, _ in runs) for runs in block.lines]
        if block.kind == "code":
            result += texts if full_code or len(texts) < 2 else [f"{texts[0]} …"]
            continue
        mark = f"{block.number}. " if block.kind == "number" else "▸ "
        paragraph = " ".join(texts)
        result.append(mark + paragraph if block.kind in ("item", "number") else paragraph)
    return result


def describe_cluster_setup(slide: Slide, spec: ClusterSpec | None) -> str:
    """Describe what happens to the cluster when a slide is entered."""
    parts: list[str] = []
    if slide.need is not None and spec is not None:
        parts.append(f"{spec.nodes} nodes, {spec.architecture}")
    for cue in slide.cues:
        acts = [step for step in cue.steps if isinstance(step, Act)]
        if cue.trigger.kind == "enter" and acts:
            parts.append(describe_step(acts[0]))
    return "; ".join(parts)
