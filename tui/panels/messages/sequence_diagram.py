"""Draws a sequence diagram: one lifeline for each participant, with time running down.

      ms   client        n1          n2
     0.0      ├─ put tea ▶│           │
     0.2      │           ├write tea ▶│
     1.9      │   1st ack: its own    │
     2.3      │           │◀ 2nd ack ╌┤
     2.3      │   ✓ quorum: 2 of 3    │

Labels are above the arrows if there are enough rows, and inside the arrows otherwise. A diagram
that is still too tall scrolls to keep one row in view.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import cache
from itertools import pairwise
from typing import Final, Literal, NamedTuple

from msgspec.structs import replace

from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.traces.sequence import CLIENT, SequenceDiagram, SequenceRow
from cluster.observe.traces.sequence_row import UNFINISHED_HEADS
from cluster.observe.view.node_labels import abbreviate_name, abbreviate_names
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from tui.draw.frame import CellStyle, Frame, StyleId, intern_style, style_by_id
from tui.draw.panel import Box, OmittedCount, first_fitting, paint_badge
from tui.explain.ring_state import ring_state
from tui.scene import Scene
from tui.trace_selection import ROW_TARGET

LANE_GAP_MIN: Final = 8
LANE_GAP_MAX: Final = 26
"""Columns between two lifelines."""
ALL_NODES_MAX: Final = 7
"""Number of nodes up to which those that take no part also get a lifeline."""
TIME_COLUMNS: Final = 7
"""Width of the margin that holds the times."""

_ROW_HEIGHTS: Final = ((4, 3), (3, 2), (2, 2), (2, 1))
"""Heights of an arrow and of a chip, from the most spacious layout to the tightest."""
_NOTE_BACKGROUNDS: Final = {"good": "good.bg", "warn": "warn.bg", "bad": "bad.bg"}


class Lifeline(NamedTuple):
    name: NodeId
    state: Literal["client", "up", "doubtful", "down"]
    glyph: str = ""
    side: int = 0
    """The side of a network split. A wall is drawn where it changes."""
    label: str = ""
    """The text of the heading, if it isn't the name."""


def choose_lifelines(scene: Scene, diagram: SequenceDiagram, width: int) -> tuple[Lifeline, ...]:
    """Return the lifelines that fit in `width` columns, from left to right."""
    capacity = max(1, (width - 5) // LANE_GAP_MIN + 1)
    ends = Counter(name for row in diagram.rows for name in (row.source, row.target))
    has_client = ends.pop(CLIENT, 0) > 0
    side_of = _netsplit_side_by_node(scene, diagram)
    wanted = dict.fromkeys([*(name for name, _ in ends.most_common()), *diagram.roles])
    wanted |= dict.fromkeys([CLIENT] if has_client else [])
    nodes = scene.view.nodes
    if len(nodes) <= ALL_NODES_MAX and len(wanted.keys() | nodes.keys()) <= capacity:
        wanted |= dict.fromkeys(nodes)
    for name, side in side_of.items():
        if all(side_of.get(other) != side for other in wanted):
            wanted[name] = None
    lanes = [_node_lifeline(scene, diagram, name, side_of) for name in list(wanted)[:capacity]]
    lanes.sort(key=lambda lane: (lane.side, len(lane.name), lane.name))
    return tuple(lanes)


def _netsplit_side_by_node(scene: Scene, diagram: SequenceDiagram) -> dict[NodeId, int]:
    """Return each node's side of a network split. The client is on the side of its entry point.

    The result is empty if the trace predates the split: it ended earlier, or one of its messages
    crossed between the sides.
    """
    split_at = max(
        (each.began for each in incident_accounts(scene.view, scene.now) if each.sides), default=0
    )
    if all(row.fact.at < split_at for row in diagram.rows):
        return {}
    groups = ring_state(scene).sides
    if not groups:
        return {}
    side_of = {name: side for side, group in enumerate(groups) for name in group}
    crossed = any(
        side_of[row.source] != side_of[row.target]
        for row in diagram.rows
        if not row.lost and row.source in side_of and row.target in side_of
    )
    if crossed:
        return {}
    return side_of | {CLIENT: side_of.get(diagram.rows[0].fact.node, 0)}


def _node_lifeline(
    scene: Scene, diagram: SequenceDiagram, name: NodeId, netsplit_sides: dict[NodeId, int]
) -> Lifeline:
    last_side = 0 if name == CLIENT else max(netsplit_sides.values(), default=0)
    side = netsplit_sides.get(name, last_side)
    if name != CLIENT and name in diagram.senders:
        return Lifeline(name, "up", side=side)  # The story can be older than the node's failure.
    return present_lifeline(scene, name)._replace(side=side)


def present_lifeline(scene: Scene, name: NodeId) -> Lifeline:
    """Return the lifeline of the client, or of a node in its present state."""
    state = node_states(scene.view, scene.now).get(name)
    if state is None or state.healthy:
        return Lifeline(name, "client" if name == CLIENT else "up")
    look = "down" if state.condition == "down" else "doubtful"
    return Lifeline(name, look, state.glyph(scene.glyphs))


class DiagramStyle(NamedTuple):
    focus: int = 0
    """The row to keep in view."""
    selected: int | None = None
    played: int | None = None
    """The number of rows that have played. Later rows are dimmed."""
    detailed: bool = False
    """Whether to draw the times and the roles, and to make the rows clickable."""
    ascii: bool = False
    stepping: bool = False
    """Whether to always draw the roles, and to put a label beside an arrow that is too short for it."""
    times: tuple[str, ...] = ()
    """A text for the margin of each row, for a diagram that isn't `detailed`."""
    long_labels: bool = False
    """Whether to spread the lifelines over the whole width."""
    targets: tuple[str, ...] = ()
    """The click target of each row's arrow, or an empty string for a row without one."""


def paint_diagram(
    frame: Frame,
    box: Box,
    diagram: SequenceDiagram,
    lifelines: Sequence[Lifeline],
    style: DiagramStyle,
) -> OmittedCount:
    """Draw the diagram in `box`, and return the number of rows that were left out."""
    margin = TIME_COLUMNS if style.detailed else max(map(len, style.times), default=0)
    area = Box(box.x + margin, box.y, box.width - margin, box.height)
    names = {lane.name for lane in lifelines}
    indexes = [i for i, row in enumerate(diagram.rows) if {row.source, row.target} <= names]
    if area.width < LANE_GAP_MIN or area.height < 2 or not (indexes or (style.stepping and names)):
        return len(diagram.rows)
    has_room = style.detailed and area.height > len(indexes) + 1
    with_roles = bool(diagram.roles) and (has_room or style.stepping)
    columns, gap = _lifeline_columns_and_gap(area, lifelines, style)
    header = area.y + (1 if with_roles else 0)
    if with_roles:
        _paint_node_roles(frame, area, diagram, columns, gap)
    _paint_lifelines(frame, area._replace(y=header, height=area.bottom - header), lifelines, style)
    if style.detailed:
        frame.text_right(area.x - 1, header, "ms", "muted")
    placed = _visible_row_indexes_and_heights(
        diagram, indexes, area.bottom - header - 1, style.focus
    )
    walls = _wall_columns(lifelines, columns)
    y = header + 1
    for index, height in placed:
        row, line = diagram.rows[index], y + height - 1
        dimmed = style.played is not None and index >= style.played
        if row.is_arrow and row.source != row.target:
            _paint_arrow(frame, area, row, _arrow_ends(row, columns, walls), line, label_above=height > 1, dimmed=dimmed, style=style)  # fmt: skip
        else:
            _paint_lifeline_note(frame, area, row, columns[row.source], line, dimmed=dimmed)
        if style.detailed:
            offset = row.fact.at - diagram.rows[0].fact.at if row.is_timed else None
            _paint_time_offset(frame, box, line, offset, selected=index == style.selected)
            frame.add_hitbox(box.x, y, box.width, height, f"{ROW_TARGET}{index}")
        elif style.times:
            frame.text(box.x, line, style.times[index], "muted")
        if style.targets and style.targets[index]:
            left, right = sorted((columns[row.source], columns[row.target]))
            frame.add_hitbox(left, y, right - left + 1, height, style.targets[index])
        if index == style.selected:
            top = max(y, line - 1) if row.is_arrow else line
            highlight_box(frame, Box(box.x, top, box.width, line - top + 1))
        y += height
    return len(diagram.rows) - len(placed)


def highlight_box(frame: Frame, box: Box) -> None:
    """Highlight a box as selected. Cells that already have a background colour keep it."""
    for inks in frame.inks[max(0, box.y) : box.bottom]:
        columns = slice(max(0, box.x), max(0, box.right))
        inks[columns] = map(_highlighted_style, inks[columns])


@cache
def _highlighted_style(style_id: StyleId) -> StyleId:
    style = style_by_id(style_id)
    return style_id if style.bg else intern_style(style._replace(bg="selected.bg"))


def _lifeline_columns_and_gap(
    area: Box, lanes: Sequence[Lifeline], style: DiagramStyle
) -> tuple[dict[NodeId, int], int]:
    """Return the column of each lifeline, and the distance between two of them."""
    spaces = len(lanes) - 1
    longest = max(len(lane.label or lane.name or "client") for lane in lanes)
    edge = max(6 if style.detailed else 0, longest // 2 + 1)
    edge = max(2, min(edge, area.width // (2 * len(lanes)), (area.width - spaces * LANE_GAP_MIN) // 2))  # fmt: skip
    gap_max = area.width if style.long_labels else LANE_GAP_MAX
    gap = min(gap_max, (area.width - 2 * edge) // spaces if spaces else area.width)
    left = area.x + (area.width - spaces * gap) // 2
    return {lane.name: left + place * gap for place, lane in enumerate(lanes)}, gap


def _centered_label_x(area: Box, column: int, length: int) -> int:
    """Return the starting column of a label that is centered on `column` and kept inside the area."""
    return max(area.x, min(column - length // 2, area.right - length))


def _paint_node_roles(
    frame: Frame, area: Box, diagram: SequenceDiagram, columns: dict[NodeId, int], gap: int
) -> None:
    for name, role in diagram.roles.items():
        short = {"coordinator": "coord.", "entry point": "entry"}.get(role, role)
        if name not in columns:
            continue
        # A label that is pushed in from the edge of the area would touch its neighbour.
        to_edge = min(columns[name] - area.x, area.right - columns[name])
        if label := first_fitting((role, short), min(gap - 1, gap // 2 + to_edge - 1)):
            frame.text(_centered_label_x(area, columns[name], len(label)), area.y, label, "muted")


def _paint_lifelines(
    frame: Frame, area: Box, lanes: Sequence[Lifeline], style: DiagramStyle
) -> None:
    columns, gap = _lifeline_columns_and_gap(area, lanes, style)
    room = max(2, gap - 4)
    names = abbreviate_names([lane.label or lane.name for lane in lanes if lane.name], room)
    for lane in lanes:
        x = columns[lane.name]
        if lane.state == "client":
            label = " client " if gap > LANE_GAP_MIN + 1 else "client"
        else:
            name = lane.label or lane.name
            label = f" {lane.glyph}{names.get(name) or abbreviate_name(name, room)} "
        left = _centered_label_x(area, x, len(label))
        match lane.state:
            case "client" | "up":
                background = "done.bg" if lane.state == "client" else "node.bg"
                frame.text(left, area.y, label, "title", bg=background, bold=True)
            case "doubtful" | "down":
                paint_badge(frame, left, area.y, label[1:-1], "bad" if lane.state == "down" else "warn")  # fmt: skip
        if lane.name:
            frame.add_hitbox(left, area.y, len(label), 1, lane.name)
        line = "╎" if lane.state == "down" else "│"
        frame.vertical_line(x, area.y + 1, area.height - 1, line, intern_style(CellStyle("thread")))
    for x in _wall_columns(lanes, columns):
        for y in range(area.y + 1, area.bottom):
            frame.text(x, y, "#" if style.ascii else "╏", "bad", bold=True)


def _wall_columns(lanes: Sequence[Lifeline], columns: dict[NodeId, int]) -> list[int]:
    return [
        (columns[before.name] + columns[after.name]) // 2
        for before, after in pairwise(lanes)
        if before.side != after.side and before.name
    ]


def _arrow_ends(
    row: SequenceRow, columns: dict[NodeId, int], walls: Sequence[int]
) -> tuple[int, int]:
    """Return the columns at which an arrow starts and ends. A lost message ends at the first wall."""
    start, end = columns[row.source], columns[row.target]
    crossed = [x for x in walls if row.lost and min(start, end) < x < max(start, end)]
    return start, min(crossed, key=lambda x: abs(x - start), default=end)


def _visible_row_indexes_and_heights(
    diagram: SequenceDiagram, row_indexes: list[int], max_height: int, focus_row: int
) -> list[tuple[int, int]]:
    """Return the index and the height of each row that is drawn."""
    for arrow_height, chip_height in _ROW_HEIGHTS:
        placed = [
            (i, arrow_height if diagram.rows[i].is_arrow else chip_height) for i in row_indexes
        ]
        if sum(height for _, height in placed) <= max_height:
            return placed
    last = sum(index <= focus_row for index in row_indexes)
    first = max(0, min(last - max_height, len(row_indexes) - max_height))
    return [(index, 1) for index in row_indexes[first : first + max_height]]


def paint_large_row(
    frame: Frame,
    area: Box,
    row: SequenceRow,
    columns: dict[NodeId, int],
    y: int,
    *,
    ascii_only: bool,
) -> None:
    """Draw one row for a projector. An arrow has a heavy shaft, and a badge as its label."""
    start, end = columns[row.source], columns[row.target]
    if start == end:
        _paint_lifeline_note(frame, area, row, start, y, dimmed=False)
        return
    bare = replace(row, labels=("",), role="bad" if row.lost else row.role)
    style = DiagramStyle(ascii=ascii_only)
    _paint_arrow(frame, area, bare, (start, end), y, label_above=False, dimmed=False, style=style)
    length = abs(end - start) - 2
    left = start + 1 if end > start else end + 2
    if not ascii_only:
        frame.text(left, y, ("━" if row.shape == "request" else "╍") * length, bare.role)
    if label := first_fitting(row.labels, length - 2):
        paint_badge(frame, left + (length - len(label) - 2) // 2, y, label, bare.role)


def _paint_arrow(
    frame: Frame,
    area: Box,
    row: SequenceRow,
    ends: tuple[int, int],
    y: int,
    *,
    label_above: bool,
    dimmed: bool,
    style: DiagramStyle,
) -> None:
    start, end = ends
    rightwards, length = end > start, abs(end - start) - 2
    role = "thread" if dimmed else row.role
    shaft = ("─" if row.shape == "request" else "." if style.ascii else "╌") * length
    left = start + 1 if rightwards else end + 2
    frame.text(start, y, "├" if rightwards else "┤", role)
    frame.text(left, y, shaft, role)
    head = UNFINISHED_HEADS.get(row.ending, "▶" if rightwards else "◀")
    head_role = "bad" if row.lost and not dimmed else role
    frame.text(end - 1 if rightwards else end + 1, y, head, head_role, bold=row.lost)
    text_role, bold = "faint" if dimmed else role, row.shape == "request" and not dimmed
    if label_above:
        room = area.right - start - 2 if rightwards else start - area.x - 1
        label = first_fitting(row.labels, min(room, max(length, 2 * LANE_GAP_MAX // 3) + 8))
        x = start + 1 if rightwards else start - text_width(label) - 2
        frame.text(x, y - 1, f" {label} "[: area.right - x], text_role, bold=bold)
        return
    # A single word is readable without padding.
    label = next(
        (each for each in row.labels if text_width(each) + 3 * (" " in each) <= length), ""
    )
    if not label and style.stepping:
        label, after = f" {row.labels[-1]} ", max(start, end) + 1
        x = after if after + len(label) <= area.right else min(start, end) - len(label)
        frame.text(x, y, label, text_role, bold=bold)
        return
    if label and text_width(label) + 2 <= length:
        label = f" {label} "
    frame.text(left + (length - text_width(label)) // 2, y, label, text_role, bold=bold)


def _paint_lifeline_note(
    frame: Frame, area: Box, row: SequenceRow, column: int, y: int, *, dimmed: bool
) -> None:
    label = first_fitting(row.labels, area.width - 2)
    if not label:
        return
    x = _centered_label_x(area, column, text_width(label) + 2)
    if dimmed:
        frame.text(x, y, f" {label} ", "faint")
    elif row.shape == "decision":
        paint_badge(frame, x, y, label, row.role)
    else:
        frame.text(x, y, f" {label} ", row.role, bg=_NOTE_BACKGROUNDS.get(row.role, "bar.bg"))


def _paint_time_offset(
    frame: Frame, box: Box, y: int, offset_us: int | None, *, selected: bool
) -> None:
    if offset_us is not None:
        text = f"{offset_us / 1000:.{1 if abs(offset_us) < 99_950 else 0}f}"
        role = "title" if selected else "muted"
        frame.text_right(box.x + TIME_COLUMNS - 1, y, text, role, bold=selected)
    if selected:
        frame.text(box.x, y, "▸", "title", bold=True)
