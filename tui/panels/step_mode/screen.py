"""The Messages tab in step mode: the sequence so far, the choices, the replicas and the last step."""

from __future__ import annotations

from typing import Final

from cluster.observe.wording.key_operations import describe_operation
from cluster.sim.stepping.steps import StepState
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_tab_row, paint_timeline_and_footer
from tui.chrome.verdict_bar import ROW
from tui.draw.frame import Frame
from tui.draw.panel import Box, RemainingBox, first_fitting, fit, paint_badge, paint_panel
from tui.draw.wrapping import wrap
from tui.panels.step_mode.choices import (
    paint_next_step_menu,
    paint_replicas,
    paint_selection_details,
    replica_panel_height,
)
from tui.panels.step_mode.sequence import paint_sequence
from tui.scene import Scene
from tui.step_mode import StepModeView

SENTENCE_ROWS_MAX: Final = 5
_SIDE_COLUMNS: Final = (38, 44)
"""Width of the list of choices on a narrow and on a wide terminal."""
_FULL_SIZE_MIN: Final = (60, 15)
"""Smallest width and height of the body that has room for all panels."""
_WIDE: Final = 110
_TALL: Final = 27
"""Height of the body from which the replicas get a row of panels of their own."""
_PORTRAIT: Final = (80, 18)
"""A box that is narrower and at least as high, as on a phone, has its panels in one column."""
_CHOICE_ROWS: Final = 8
_SEQUENCE_ROWS_MIN: Final = 8


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame, steps = Frame(width, height), scene.stepping
    assert steps is not None
    body = body_box(width, height)
    if width < _FULL_SIZE_MIN[0] or body.height < _FULL_SIZE_MIN[1] or _is_portrait(body):
        paint_compact_layout(frame, scene, body)
    else:
        _paint_panels(frame, scene, steps, body)
    paint_tab_row(frame, scene, "messages")
    paint_banner(frame, steps)
    paint_timeline_and_footer(frame, scene, "messages")
    return frame


def _paint_panels(frame: Frame, scene: Scene, steps: StepModeView, body: Box) -> None:
    box, width = _paint_last_step_text(frame, scene, body, steps.state, titled=True), body.width
    side = _SIDE_COLUMNS[width >= _WIDE]
    if body.height >= _TALL:
        box, replicas = box.split_bottom(replica_panel_height(steps.state, box))
        left, right = box.split_left(width - side)
    else:
        left, right = box.split_left(width - side)
        left, replicas = left.split_bottom(replica_panel_height(steps.state, left))
    paint_sequence(frame, scene, steps, left)
    paint_replicas(frame, scene, steps.state, replicas)
    choices, selected = right.split_bottom(min(12, right.height // 2))
    paint_next_step_menu(frame, scene, steps, choices)
    paint_selection_details(frame, steps, selected)


def _is_portrait(box: Box) -> bool:
    return box.width < _PORTRAIT[0] and box.height >= _PORTRAIT[1]


def _paint_stacked_layout(frame: Frame, scene: Scene, steps: StepModeView, box: Box) -> None:
    """Draw the sequence if it fits, and below it the choices and the replicas."""
    choices, replicas = box.split_bottom(replica_panel_height(steps.state, box))
    if scene.surface == "web page":  # The host lists the choices.
        paint_sequence(frame, scene, steps, choices)
        paint_replicas(frame, scene, steps.state, replicas)
        return
    if choices.height >= _SEQUENCE_ROWS_MIN + _CHOICE_ROWS:
        sequence, choices = choices.split_bottom(_CHOICE_ROWS)
        paint_sequence(frame, scene, steps, sequence)
    paint_next_step_menu(frame, scene, steps, choices)
    paint_replicas(frame, scene, steps.state, replicas)


def paint_compact_layout(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw only the choices, the replicas and the last step, for a box of about 80 by 11 cells.
    A narrow box has no room for the replicas, unless it is high enough for a column of panels.
    """
    if (steps := scene.stepping) is not None:
        is_portrait = _is_portrait(box)
        box = _paint_last_step_text(frame, scene, box, steps.state, titled=False)
        if not steps.state.history and not steps.pending_items:
            paint_sequence(frame, scene, steps, box)
            return
        if is_portrait:
            _paint_stacked_layout(frame, scene, steps, box)
            return
        if box.width < _FULL_SIZE_MIN[0]:
            paint_next_step_menu(frame, scene, steps, box)
            return
        left, right = box.split_left(box.width // 2)
        paint_next_step_menu(frame, scene, steps, left)
        paint_replicas(frame, scene, steps.state, right)


def paint_banner(frame: Frame, steps: StepModeView) -> None:
    """Draw the status row, with the state of the latest operation."""
    state = steps.state
    frame.text(0, ROW, " " * frame.width, bg="warn.bg")
    x = paint_badge(frame, 0, ROW, f"STEP {state.steps}", "warn") + 1
    status = f"{state.operation} {state.progress}." if state.operation else "Step mode is on."
    x = frame.text(x, ROW, fit(status, frame.width - x - 1), "title", bg="warn.bg", bold=True)
    hints = (" Time stands still until your next step.", " Time stands still.")
    frame.text(x, ROW, first_fitting(hints, frame.width - x - 1), bg="warn.bg")


def _paint_last_step_text(
    frame: Frame, scene: Scene, box: Box, state: StepState, *, titled: bool
) -> RemainingBox:
    """Draw the explanation of the last step at the bottom of `box`, and return the rest of the box."""
    rows = max(1, min(SENTENCE_ROWS_MAX, box.height // 3))
    stale = [op for op in scene.own_requests.finished if op.missed and op.step == state.serial]
    text = " ".join((*map(describe_operation, stale), state.sentence))
    lines = wrap(text, max(10, box.width - 4), max_lines=rows, break_on_hyphens=False)
    rest, area = box.split_bottom(max(2, len(lines)) + 2 * titled)
    area = paint_panel(frame, area, "Last step") if titled else area.inset(2, 0)
    frame.write_lines(area.x, area.y, lines[: area.height], "warn" if stale else "")
    return rest
