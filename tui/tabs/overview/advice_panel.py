"""The steps that an operator can take now, below the Overview's picture.

A step is never cut, because its end can be a warning. A warning can also be a step of its own, so a
step is shown only if all earlier steps are.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain
from typing import Final

from cluster.observe.health.advice_step import applicable_steps
from cluster.observe.health.findings import assess_health
from cluster.observe.state.system import is_inspected
from cluster.util.grammar import capitalized, counted
from cluster.values.observer.findings import Finding
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, paint_panel
from tui.draw.wrapping import wrap, wrap_step
from tui.explain.lasting import lasting_advice
from tui.scene import Scene
from tui.tabs.overview.diagnosis_panel import needs_operator

_ROWS_MAX: Final = 4
_MARK: Final = "→ "
Wordings = Sequence[str]
"""The forms of one step, longest first."""


def current_steps(scene: Scene) -> list[Wordings]:
    """Return the steps that apply now, in order. The demo has none, because it offers shortcuts."""
    if scene.walk is not None:
        return []
    view, now = scene.view, scene.now
    problems = assess_health(view, now).problems if needs_operator(scene) else ()
    urgent = [
        (_step_of(scene, each, is_in_banner=each is problems[0]),)
        for each in problems
        if each.next_step
    ]
    if not is_inspected(view):
        return list(urgent)
    steps = applicable_steps(lasting_advice(scene))
    advice = [step.shorter or (step.text,) for step in steps]
    warnings = sum(bool(step.at_risk) for step in steps)
    return list(dict.fromkeys((*advice[:warnings], *urgent, *advice[warnings:])))


def _step_of(scene: Scene, problem: Finding, *, is_in_banner: bool) -> str:
    """Return a problem's whole step, because its short step can lack a condition."""
    step = problem.next_step
    if not is_in_banner:
        step = f"{problem.short or problem.impact}: {step}"
    return f"{step if step.startswith(tuple(scene.view.nodes)) else capitalized(step)}."


def _lines(steps: Sequence[Wordings], width: int, rows: int) -> list[str]:
    """Return the leading steps that fit, each in its longest form that does. A command is broken
    across rows only if the step wouldn't appear otherwise.
    """
    lines: list[str] = []
    room = max(1, width - len(_MARK))
    for wordings in steps:
        forms = chain(
            (wrap_step(text, room) for text in wordings),
            (wrap(text, room, break_on_hyphens=False) for text in wordings),
        )
        fitting = next((form for form in forms if len(lines) + len(form) <= rows), None)
        if fitting is None:
            break
        lines += [_MARK + fitting[0], *(" " * len(_MARK) + line for line in fitting[1:])]
    return lines


def first_step_lines(scene: Scene, steps: Sequence[Wordings], width: int) -> list[str]:
    """Return the first step for a small screen. It gets a third row only if two aren't enough."""
    for rows in (2, 3):
        if lines := _lines(steps[:1], width, rows):
            return lines
    return [_reference(scene)]


def _reference(scene: Scene) -> str:
    return f"{_MARK}{'Press A' if scene.takes_keys else 'Run status'} to read the steps before you act."


def advice_panel_height(steps: Sequence[Wordings], width: int) -> int:
    return max(1, len(_lines(steps, width - 4, _ROWS_MAX))) + 2


def paint_advice_panel(frame: Frame, scene: Scene, box: Box) -> None:
    steps = current_steps(scene)
    lines = _lines(steps, box.width - 4, _ROWS_MAX)
    legend: list[StyledText] = []
    if hidden := len(steps) - sum(line.startswith(_MARK) for line in lines):
        legend.append([(counted(hidden, "more step"), "warn")])
    if scene.takes_keys:
        legend.append([("Press ", "muted"), ("A", "accent"), (" for the whole diagnosis", "muted")])
    inner = paint_panel(frame, box, "What to do", legend=legend)
    for y, line in enumerate(lines or [_reference(scene)], inner.y):
        frame.text(inner.x, y, line, "accent")
