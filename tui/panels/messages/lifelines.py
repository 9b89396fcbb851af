"""The lower half of the Overview's columns: a lifeline for each node, and the steps of a picture."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.observe.traces.sequence import CLIENT
from cluster.observe.traces.sequence_row import UNFINISHED_HEADS
from cluster.util.glyphs import SETS
from cluster.util.text_width import text_width
from tui.draw.frame import CellStyle, Frame, intern_style
from tui.draw.panel import Box, first_fitting, fit
from tui.explain.write_steps import DiagramRow, has_client
from tui.panels.cards.column_cards import header_style
from tui.panels.cards.columns import Column, ColumnLayout
from tui.panels.messages.sequence_diagram import highlight_box
from tui.panels.messages.step_labels import (
    CLIENT_LABEL,
    client_x,
    labels_of,
    margin_label,
    spans_of,
)
from tui.panels.messages.step_rows import BLANK
from tui.scene import Scene


def paint_lifelines(
    frame: Frame,
    scene: Scene,
    layout: ColumnLayout,
    box: Box,
    steps: Sequence[DiagramRow],
    *,
    names: bool = True,
) -> None:
    """Draw the names in the first row of `box`, and the lifelines below them. Each side on which
    the steps have a client gets a lifeline for that client.
    """
    thread = intern_style(CellStyle("thread"))
    calls = [link for step in steps for link in step.links if CLIENT in link[:2]]
    for x in {client_x(layout, link) for link in calls}:
        column = next(column for column in layout.columns if column.centre > x)
        name_x = column.centre - text_width(f" {column.label} ") // 2
        _paint_client_name(frame, layout, x, box, end=name_x if names else column.x)
        frame.vertical_line(x, box.y + 1, box.height - 1, "│", thread)
    nodes = layout.pictured_nodes(scene)
    for column in layout.columns:
        is_down = not column.counts_others and nodes.states[column.nodes[0]].condition == "down"
        is_selected = not column.counts_others and column.nodes[0] == scene.selected
        ink = intern_style(CellStyle("selection")) if is_selected else thread
        frame.vertical_line(column.centre, box.y + 1, box.height - 1, "╎" if is_down else "│", ink)
        if names:
            _paint_name(frame, column, box.y, header_style(scene, nodes, column))


def _paint_name(frame: Frame, column: Column, y: int, style: CellStyle) -> None:
    label = first_fitting([f" {column.label} "], column.width) or fit(column.label, column.width)
    left = column.centre - text_width(label) // 2
    frame.text(left, y, label, style.fg, bg=style.bg, bold=True)
    if not column.counts_others:
        frame.add_hitbox(left, y, text_width(label), 1, column.nodes[0])


def _paint_client_name(frame: Frame, layout: ColumnLayout, x: int, row: Box, *, end: int) -> None:
    start = max([row.x, *(wall + 1 for wall in layout.walls if wall < x)])
    label = first_fitting([CLIENT_LABEL, CLIENT_LABEL.strip(), "app", "cl"], end - start)
    left = max(start, min(x - len(label) // 2, end - len(label)))
    frame.text(left, row.y, label, "title", bg="done.bg", bold=True)


def paint_margin_heading(
    frame: Frame, layout: ColumnLayout, y: int, steps: Sequence[DiagramRow]
) -> None:
    """Say from when the margin's times count, in the row of the lifelines' names."""
    if any(step.margin for step in steps) and not has_client(steps):
        first = layout.columns[0]
        room = first.centre - text_width(f" {first.label} ") // 2 - layout.gutter.x
        frame.text(layout.gutter.x, y, first_fitting(["since fault"], room), "faint")


def paint_steps(
    frame: Frame,
    scene: Scene,
    layout: ColumnLayout,
    box: Box,
    steps: tuple[DiagramRow, ...],
    highlighted: int | None,
) -> None:
    """Draw one step in each row of `box`. The steps come from `step_rows`."""
    has_margins = not has_client(steps)
    for y, step in zip(range(box.y, box.bottom), steps, strict=False):
        step = _with_own_tick(scene, step)
        _paint_arrows(frame, scene, layout, y, step)
        labels = labels_of(layout, step)
        if has_margins and step.margin:
            labels.append(margin_label(layout, step))
        for x, text, style in labels:
            frame.text(x, y, text, style.fg, bg=style.bg, bold=style.bold)
    if highlighted is not None:
        highlight_step(frame, scene, box, steps, highlighted)


def highlight_step(
    frame: Frame, scene: Scene, box: Box, steps: Sequence[DiagramRow], index: int
) -> None:
    """Highlight one of the steps that `paint_steps` has drawn. Blank rows don't count."""
    rows = [y for y, step in enumerate(steps, box.y) if step is not BLANK]
    for y in rows[index : index + 1]:
        frame.text(box.x, y, SETS[scene.glyphs].here, "selection", bold=True)
        highlight_box(frame, Box(box.x, y, box.width, 1))


def _with_own_tick(scene: Scene, step: DiagramRow) -> DiagramRow:
    """Return the step with the tick of the glyph set, which the cards use too."""
    tick = SETS[scene.glyphs].yes
    if tick == "✓":
        return step

    def translate(labels: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(label.replace("✓", tick) for label in labels)

    remark = step.remark and step.remark._replace(labels=translate(step.remark.labels))
    marks = tuple(mark._replace(labels=translate(mark.labels)) for mark in step.marks)
    return step._replace(remark=remark, marks=marks, note=translate(step.note))


def _paint_arrows(
    frame: Frame, scene: Scene, layout: ColumnLayout, y: int, step: DiagramRow
) -> None:
    spans = spans_of(layout, step)
    if not spans:
        return
    ends = [x for span in spans for x in (span.start, span.end)]
    left, right = min(ends), max(ends)
    shaft = "─" if not step.is_reply else "." if scene.glyphs == "ascii" else "╌"
    receivers, ink = {span.end for span in spans}, intern_style(CellStyle(step.role))
    for x in set(range(left + 1, right)).difference(layout.walls, receivers):
        frame.set_cell(x, y, "┼" if x in ends else shaft, ink)
    for span in spans:
        head = UNFINISHED_HEADS.get(span.link.ending, "▶" if span.end > span.start else "◀")
        frame.text(
            span.head, y, head, "bad" if span.link.ending == "lost" else step.role, bold=True
        )
