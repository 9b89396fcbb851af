"""The lower half of the Overview's columns: a lifeline for each node, and the steps of a picture."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from cluster.values.members import NodeId
from tui.draw.frame import CellStyle, Frame, intern_style
from tui.draw.panel import Box, first_fitting, fit, paint_badge
from tui.glyphs import SETS
from tui.scene import Scene
from tui.screens.messages.sequence_diagram import highlight_box
from tui.screens.overview.cards import header_style
from tui.screens.overview.columns import Column, ColumnLayout
from tui.status.details.write_steps import Link, Remark, Step
from tui.status.stories.sequence import CLIENT
from tui.view.text_width import text_width

_CLIENT_LABEL: Final = " client "
_BADGE_PADDING: Final = 3
_TALL_FROM: Final = 18
"""Rows from which the steps are three rows apart, instead of at most two."""


def paint_lifelines(
    frame: Frame,
    scene: Scene,
    layout: ColumnLayout,
    box: Box,
    steps: Sequence[Step],
    *,
    names: bool = True,
) -> None:
    """Draw the names in the first row of `box`, and the lifelines below them. Each side on which
    the steps have a client gets a lifeline for that client.
    """
    thread = intern_style(CellStyle("thread"))
    calls = [link for step in steps for link in step.links if CLIENT in link[:2]]
    for x in {_client_x(layout, link) for link in calls}:
        _paint_client_name(frame, layout, x, box if names else box._replace(y=box.y + 1))
        frame.vertical_line(x, box.y + 2 - names, box.height - 2 + names, "│", thread)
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


def _paint_client_name(frame: Frame, layout: ColumnLayout, x: int, row: Box) -> None:
    start = max([row.x, *(wall + 1 for wall in layout.walls if wall < x)])
    end = min(column.centre for column in layout.columns if column.centre > x) - 2
    label = first_fitting([_CLIENT_LABEL, _CLIENT_LABEL.strip(), "cl"], end - start)
    frame.text(max(start, x - len(label) // 2), row.y, label, "title", bg="done.bg", bold=True)


def _client_x(layout: ColumnLayout, call: Link) -> int:
    """Return the position of a client, which stands on the side of the node that it calls."""
    node = call.target if call.source == CLIENT else call.source
    centre = next((column.centre for column in layout.columns if node in column.nodes), 0)
    walls = [x for x in layout.walls if x < centre]
    if not walls:
        return layout.gutter.x + (1 if layout.gutter.width < 12 else len(_CLIENT_LABEL) // 2)
    lane = min(column.x for column in layout.columns if column.x > walls[-1]) - walls[-1]
    return walls[-1] + max(1, lane // 3)


def paint_steps(
    frame: Frame,
    scene: Scene,
    layout: ColumnLayout,
    box: Box,
    steps: tuple[Step, ...],
    highlighted: int | None,
) -> None:
    """Draw the steps on the lifelines."""
    positions = {name: column.centre for column in layout.columns for name in column.nodes}
    placed = _steps_with_rows(box, steps)
    has_client = any(CLIENT in link[:2] for step, _ in placed for link in step.links)
    for step, row in placed:
        for link in step.links:
            if CLIENT in link[:2]:
                positions[CLIENT] = _client_x(layout, link)
        step = _with_own_tick(scene, step)
        if not has_client:
            row = _paint_margin(frame, layout, row, step)
        if step.marks:
            _paint_marks(frame, layout, row, step.marks)
        elif step.note:
            _paint_note(frame, layout, row, step)
        else:
            _paint_step(frame, scene, row, step, positions, layout.walls)
    if highlighted is not None:
        highlight_step(frame, scene, layout, box, steps, highlighted)


def highlight_step(
    frame: Frame, scene: Scene, layout: ColumnLayout, box: Box, steps: tuple[Step, ...], index: int
) -> None:
    """Highlight one of the steps that `paint_steps` has drawn."""
    for step, row in _steps_with_rows(box, steps)[index : index + 1]:
        if not (step.margin and layout.gutter.x == row.x):
            frame.text(row.x, row.y, SETS[scene.glyphs].here, "selection", bold=True)
        highlight_box(frame, row)


def _steps_with_rows(box: Box, steps: tuple[Step, ...]) -> list[tuple[Step, Box]]:
    """Give each step a row of `box`. If the steps don't fit, the first ones and the result remain."""
    if not steps or box.height < 1:
        return []
    if len(steps) > box.height:
        steps = (*steps[: box.height - 1], steps[-1])
    spacing = max(1, min(2 + (box.height >= _TALL_FROM), (box.height + 1) // len(steps)))
    top = box.y + min(1, box.height - (len(steps) - 1) * spacing - 1)
    return [(step, Box(box.x, top + i * spacing, box.width, 1)) for i, step in enumerate(steps)]


def _with_own_tick(scene: Scene, step: Step) -> Step:
    """Return the step with the tick of the glyph set, which the cards use too."""
    tick = SETS[scene.glyphs].yes
    if tick == "✓":
        return step

    def translate(labels: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(label.replace("✓", tick) for label in labels)

    remark = step.remark and step.remark._replace(labels=translate(step.remark.labels))
    marks = tuple(mark._replace(labels=translate(mark.labels)) for mark in step.marks)
    return step._replace(remark=remark, marks=marks, note=translate(step.note))


def _paint_margin(frame: Frame, layout: ColumnLayout, row: Box, step: Step) -> Box:
    """Write a step's time and stage to the left of the lifelines, and return the rest of the row."""
    first = layout.columns[0]
    is_marked = any(mark.node in first.nodes for mark in step.marks)
    end = first.x if is_marked else first.centre
    text = first_fitting(step.margin, end - layout.gutter.x - 1)
    if not text:
        return row
    right = frame.text(layout.gutter.x, row.y, text, "faint")
    return row.split_left(right - row.x)[1]


def _paint_marks(frame: Frame, layout: ColumnLayout, row: Box, marks: Sequence[Remark]) -> None:
    """Draw each mark on its node's lifeline. The column of the remaining nodes counts its marks."""
    for column in layout.columns:
        own = [mark for mark in marks if mark.node in column.nodes]
        if not own:
            continue
        labels, width = own[0].labels, column.width
        if column.counts_others:
            labels = f"{len(own)} nodes", f"×{len(own)}"
        elif len(marks) == 1:  # A single mark can cover the neighbouring lifelines.
            start, end = _free_range(row, range(column.centre, column.centre + 1), layout.walls)
            width = max(width, 2 * min(column.centre - start, end - column.centre))
        label = first_fitting(labels, width) or "*"  # The margin and the caption name the decision.
        label = first_fitting([f" {label} ", label], width)
        x = column.centre - text_width(label) // 2
        frame.text(x, row.y, label, "badge", bg=own[0].role, bold=True)


def _paint_note(frame: Frame, layout: ColumnLayout, row: Box, step: Step) -> None:
    """Write a text across the lifelines, as close to their middle as the row allows."""
    label = first_fitting(step.note, row.width - 3) or fit(step.note[-1], row.width - 3)
    width = text_width(label) + 2
    x = (layout.columns[0].centre + layout.columns[-1].centre - width + 1) // 2
    frame.text(max(row.x + 1, min(x, row.right - width)), row.y, f" {label} ", step.role)


def _paint_step(
    frame: Frame,
    scene: Scene,
    row: Box,
    step: Step,
    positions: dict[NodeId, int],
    walls: tuple[int, ...],
) -> None:
    links = [link for link in step.links if link.source in positions and link.target in positions]
    spans = [_span_of(link, positions, walls) for link in links]
    ends = [x for span in spans for x in span]
    if not ends:
        if step.remark is not None and step.remark.node in positions:
            x = positions[step.remark.node]
            _paint_remark(frame, row, step.remark, range(x, x + 1), walls)
        return
    left, right = min(ends), max(ends)
    shaft = "─" if not step.is_reply else "." if scene.glyphs == "ascii" else "╌"
    frame.text(left + 1, row.y, shaft * (right - left - 1), step.role)
    marks = {left, right}.difference(walls)
    for link, (start, end) in zip(links, spans, strict=True):
        if start == end:  # Both nodes share the column of the remaining nodes.
            continue
        head_x, head = (end - 1, "▶") if end > start else (end + 1, "◀")
        head = {"arrived": head, "lost": "✕", "in flight": "●"}[link.ending]
        frame.text(head_x, row.y, head, "bad" if link.ending == "lost" else step.role, bold=True)
        if left < start < right:
            frame.text(start, row.y, "┼", step.role)
        if left < end < right and step.at:
            frame.text(end, row.y, "│", "thread")
        marks |= {start, head_x}
    room = max(left - row.x - 2, row.right - right - 1)
    decision = step.remark if step.remark is not None and step.remark.is_decision else None
    if decision is not None and not first_fitting(decision.labels, room - _BADGE_PADDING):
        both = [f"{step.labels[-1]}  {label}" for label in decision.labels]
        step = step._replace(labels=(*both, *step.labels), remark=None)
    points_left = spans[0][0] == right
    if step.at and len({link.target for link in links}) == 1 < len(links):
        # Between two senders, the label would seem to be a message from one of them to the other.
        marks -= {start for start, _ in spans if left < start < right}
    if step.at and len({link.source for link in links}) == 1 < len(links):
        _paint_label_at_source(frame, row, step, positions[links[0].source], sorted(marks))
        return
    left, right = _paint_label(frame, row, step, sorted(marks), walls, points_left=points_left)
    if step.remark is None:
        return
    if step.at and step.remark.node in positions:  # Beside the other end, it would name that node.
        is_left = positions[step.remark.node] == min(ends)
        row = row._replace(width=right - row.x) if is_left else row.split_left(left - 2 - row.x)[1]
    _paint_remark(frame, row, step.remark, range(left, right), walls)


def _span_of(link: Link, positions: dict[NodeId, int], walls: tuple[int, ...]) -> tuple[int, int]:
    """Return the start and the end of an arrow. A message that the split dropped ends at the wall."""
    start, end = positions[link.source], positions[link.target]
    crossed = [x for x in walls if min(start, end) < x < max(start, end)]
    if link.ending == "lost" and crossed:
        return start, min(crossed) if end > start else max(crossed)
    return start, end


def _paint_label_at_source(frame: Frame, row: Box, step: Step, x: int, marks: list[int]) -> None:
    """Write the label of one node's messages to several nodes on the sender's lifeline. Between two
    receivers, it would seem to be a message from one of them to the other.
    """
    start = max((mark + 1 for mark in marks if mark < x), default=row.x + 1)
    end = min((mark for mark in marks if mark > x), default=row.right)
    label = first_fitting(step.labels, end - start) or fit(step.labels[-1], end - start)
    label = first_fitting([f" {label} ", label], end - start)
    left = max(start, min(x - text_width(label) // 2, end - text_width(label)))
    frame.text(left, row.y, label, "badge", bg=step.role, bold=True)


def _paint_label(
    frame: Frame,
    row: Box,
    step: Step,
    marks: list[int],
    walls: tuple[int, ...],
    *,
    points_left: bool,
) -> tuple[int, int]:
    """Write the label on the longest piece of the shaft, or else beside its head. `marks` are the
    positions that it must not cover. Return the range of the row that is now in use.
    """
    left, right = marks[0], marks[-1] + 1
    gaps = [(after - before - 1, before + 1) for before, after in pairwise(marks)]
    length, start = max(gaps, key=lambda gap: gap[0], default=(0, left))
    is_bold = not step.is_reply or step.links[0].target == CLIENT
    if label := first_fitting(step.labels, length - 2):
        label = f" {label} "
    else:
        label = first_fitting(step.labels, length)
    if label:
        frame.text(start + (length - text_width(label)) // 2, row.y, label, step.role, bold=is_bold)
        return left, right
    label = step.labels[-1]
    start, end = _free_range(row, range(left, right), walls)
    room_left, room_right = left - start - 1, end - right - 1
    if walls and max(room_left, room_right) < text_width(label) <= end - start - 3:
        # Beyond the wall, the label would seem to belong to the other side.
        x = left + 2 if points_left else right - 2 - text_width(label)
        x = max(start, min(x, end - text_width(label)))
        return min(left, x), max(right, frame.text(x, row.y, label, step.role, bold=is_bold))
    prefers_left = points_left and text_width(label) <= room_left
    if not prefers_left and (text_width(label) <= room_right or room_right >= room_left):
        label = f" {fit(label, room_right)}" if room_right > 1 else ""
        return left, frame.text(right, row.y, label, step.role, bold=is_bold)
    label = f"{fit(label, room_left)} "
    frame.text_right(left, row.y, label, step.role, bold=is_bold)
    return left - text_width(label), right


def _free_range(row: Box, used: range, walls: tuple[int, ...]) -> tuple[int, int]:
    """Return the start and the end of the cells around `used` that no wall separates from them."""
    start = max([row.x + 1, *(x for x in walls if x < used.start)]) + 1
    return start, min([row.right, *(x for x in walls if x >= used.stop)])


def _paint_remark(
    frame: Frame, row: Box, remark: Remark, used: range, walls: tuple[int, ...]
) -> None:
    """Write a remark beside the `used` cells, where it can say the most without covering a wall."""
    left, right = used.start, used.stop
    padding = _BADGE_PADDING if remark.is_decision else 1
    start, end = _free_range(row, used, walls)
    after = first_fitting(remark.labels, end - right - padding)
    before = first_fitting(remark.labels, left - start - padding)
    if not after and not before:
        after = first_fitting(remark.labels, row.right - right - padding)
    label = max(after, before, key=len)
    if not label:
        return
    x = right + 1 if label == after else left - text_width(label) - padding
    if remark.is_decision:
        paint_badge(frame, x, row.y, label, remark.role)
    else:
        end = frame.text(x - 1, row.y, f" {label}", remark.role)
        if end < row.right and end not in walls:
            frame.text(end, row.y, " ")
