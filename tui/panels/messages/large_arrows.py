"""Draws the steps of a story on the Overview's lifelines, and widens the steps in focus."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import paint_centred, paint_tile
from tui.explain.write_steps import DiagramRow, most_important
from tui.panels.cards.columns import ColumnLayout
from tui.panels.messages.lifelines import paint_steps
from tui.panels.messages.step_labels import Span, labels_of, remark_label, spans_of
from tui.scene import Scene, supports_half_blocks

_HEAD: Final = ("█▄ ", "███", "█▀ ")
_CROSS: Final = ("▀▄ ▄▀", "  █  ", "▄▀ ▀▄")
WIDE_ROWS: Final = 3
_WIDE_LENGTH_MIN: Final = 9


def paint_arrows(
    frame: Frame, scene: Scene, layout: ColumnLayout, box: Box, steps: Sequence[DiagramRow]
) -> None:
    """Draw the most important steps, and widen those that aren't dim."""
    steps = most_important(tuple(steps), box.height)
    wide = [step for step in steps if not step.is_dim]
    if len(wide) > 1 and box.height < len(steps) * (WIDE_ROWS + 1):
        wide = wide[-1:]  # Wide steps would touch, so only the result is wide.
    if box.height < len(steps) + WIDE_ROWS - 1:
        wide = []
    paint_rows(frame, scene, layout, box, steps, wide)


def paint_rows(
    frame: Frame,
    scene: Scene,
    layout: ColumnLayout,
    box: Box,
    steps: Sequence[DiagramRow],
    wide: Sequence[DiagramRow],
) -> None:
    """Draw steps that fit into `box`. Those in `wide` take three rows."""
    wide = wide if supports_half_blocks(scene) else ()
    heights = [WIDE_ROWS if step in wide else 1 for step in steps]
    spare_rows = box.height - sum(heights)
    gap = int(spare_rows >= len(steps))
    y = box.y + (spare_rows > 0)
    for step, height in zip(steps, heights, strict=True):
        spans, middle = spans_of(layout, step), y + height // 2
        if step.note and not step.is_dim:
            left, right = layout.columns[0].centre, layout.columns[-1].centre
            band = Box(left - 1, y, right - left + 3, height)
            text = first_fitting(step.note, band.width) or step.note[-1]
            paint_tile(frame, band, [text], step.role, half_blocks=True)
        elif height > 1 and step.marks:
            _paint_wide_marks(frame, layout, Box(box.x, y, box.width, height), step)
        elif height > 1 and _can_widen(spans):
            _paint_wide_arrow(frame, middle, step, spans)
            if (remark := remark_label(layout, step)) is not None:
                frame.text(remark.x, middle, remark.text, step.role, bold=True)
        else:
            paint_steps(frame, scene, layout, Box(box.x, middle, box.width, 1), (step,), None)
        y += height + gap


def wide_label(layout: ColumnLayout, step: DiagramRow) -> str:
    """Return the label that fits on a single wide arrow that has arrived."""
    length = max((abs(span.end - span.start) for span in spans_of(layout, step)), default=0)
    return first_fitting(step.labels, length - len(_HEAD[0]))


def _can_widen(spans: Sequence[Span]) -> bool:
    """Return whether a row is one long arrow, or an exchange between two nodes."""
    ends = {x for span in spans for x in (span.start, span.end)}
    return len(ends) == 2 and max(ends) - min(ends) >= _WIDE_LENGTH_MIN


def _paint_wide_marks(frame: Frame, layout: ColumnLayout, box: Box, step: DiagramRow) -> None:
    """Draw each mark as a tile below its node's card."""
    for label in labels_of(layout, step):
        middle = label.x + len(label.cells) // 2
        column = min(layout.columns, key=lambda column: abs(column.centre - middle))
        left = min(label.x, column.x)
        width = max(label.cells.stop, column.x + column.width) - left
        fill = label.style.bg or label.style.fg
        tile = box._replace(x=left, width=width)
        paint_tile(frame, tile, [label.text.strip()], fill, half_blocks=True)


def _paint_wide_arrow(frame: Frame, y: int, step: DiagramRow, spans: Sequence[Span]) -> None:
    """Draw one message, or an exchange between two nodes, as a bar with a large head."""
    left, right = sorted((spans[0].start, spans[0].end))
    for span in spans:
        is_lost = span.link.ending == "lost"
        head, role = (_CROSS, "bad") if is_lost else (_HEAD, step.role)
        # A cross lies on the lifeline, and a head ends before it.
        length = len(head[0]) // 2 + 1 if is_lost else len(head[0]) + 1
        if span.end > span.start:
            right -= length
            frame.write_lines(right + 1, y - 1, head, role)
        else:
            left += length
            frame.write_lines(left - len(head[0]), y - 1, (row[::-1] for row in head), role)
    shaft = Box(left, y, right - left + 1, 1)
    frame.text(left, y, " " * shaft.width, bg=step.role)
    label = first_fitting(step.labels, shaft.width)
    paint_centred(frame, shaft, y, label, "badge", bg=step.role, bold=True)
