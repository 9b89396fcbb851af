"""The table of the Membership panel: one row per node.

    node  state    1 2 3 4 5  replicas  hints  ops/s
    n2    ● alive  ● · ✕ ● ●        35     12  ▂▂▂▃▂▂      80

The numbered columns show what the row's node believes about each other node. The Members tab omits
them, because it has the matrix.
The other columns are added in order of importance while they fit, and only if the cluster reports
their figure. The remaining width shows a history (operations, or who acted as master) or the details
that an external system reports.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache, partial
from typing import Final, NamedTuple

from cluster.observe.details.detail_labels import display_label
from cluster.observe.details.node_detail import master_label_of
from cluster.observe.state.data.coverage import has_left, most_common_ring
from cluster.observe.state.data.placement import role_according_to_peers
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import (
    MemberViews,
    is_live,
    is_node_monitored,
    member_agreement,
)
from cluster.observe.state.nodes.node_states import NodeState, node_states
from cluster.observe.state.rates import current_latency, current_rate, format_rate
from cluster.observe.state.system import engine_info, reports_metric
from cluster.observe.view.model import NodeView
from cluster.observe.view.node_labels import abbreviate_names
from cluster.observe.view.screen_names import ScreenName
from cluster.observe.view.series import max_across_series, node_series, operations_per_second
from cluster.util.glyphs import SETS
from cluster.util.quantities import age, short_number
from cluster.util.text_width import text_width
from cluster.values.members import UNKNOWN_ADDRESS, NodeId
from tui.draw.axis import TimeAxis
from tui.draw.frame import (
    CellStyle,
    ColourRole,
    Frame,
    ScreenLink,
    StyledSpan,
    StyledText,
    intern_style,
    style_by_id,
)
from tui.draw.panel import Box, first_fitting
from tui.draw.sparkline import paint_sparkline, sparkline_text
from tui.draw.wrapping import spans_width
from tui.explain.ring_state import has_masters, master_role_name, ring_state, shorten
from tui.panels.parts import paint_master_symbol, state_glyph
from tui.scene import Scene

_GAP: Final = 2
_LAST_NUMBER: Final = re.compile(r"\d+(?=\D*$)")
_HISTORY_MIN: Final = 11
"""Columns that are reserved for the history before optional figures are added."""
_DETAILS_MIN: Final = 30
_SPANS_S: Final = (60, 45, 30, 20, 15, 10, 5, 3, 2)
"""Time spans of a history. The longest one that the data fills is used."""
_ELECTED: Final = ("single", "failover", "majority")
"""Architectures in which one node at a time should be the master of all keys."""


class MemberRows(NamedTuple):
    """The values that all rows of the panel are computed from."""

    scene: Scene
    membership: MemberViews
    states: dict[NodeId, NodeState]
    replicas: dict[NodeId, int]
    """The number of partition replicas per node. Empty if the cluster has no meaningful ring."""
    labels: dict[NodeId, str]
    """The name of each node, shortened to fit."""
    name_width: int
    has_masters: bool
    is_roomy: bool = True
    """Whether the column of the states is as wide as most states, so that it rarely changes."""


def summarize_members(scene: Scene, name_width: int) -> MemberRows:
    view, membership = scene.view, member_agreement(scene.view, scene.now)
    states = node_states(view, scene.now)
    ring = most_common_ring(view.nodes, scene.now)
    partitioned = ring is not None and ring.partitions > 1 and architecture_of(view) not in _ELECTED
    if max(map(text_width, view.nodes), default=0) > name_width:
        name_width = min(name_width, scene.label_width)
    short = abbreviate_names(view.nodes, name_width)
    labels = {name: short.get(name) or shorten(name, name_width) for name in view.nodes}
    owned = ring_state(scene).owned if partitioned else {}
    replicas = {name: len(partitions) for name, partitions in owned.items()}
    longest = max(map(text_width, labels.values()), default=0)
    is_roomy = engine_info(view) is None
    return MemberRows(
        scene, membership, states, replicas, labels, longest, has_masters(scene), is_roomy
    )


def current_master_cell(scene: Scene, node: NodeView) -> StyledSpan:
    """Return a table cell that names a node's current master and election term. The result is the
    text and its colour role.
    """
    text = master_label_of(node)
    if not is_live(node, scene.now):
        is_down = node_states(scene.view, scene.now)[node.name].condition == "down"
        return "–" if is_down else text, "faint"
    return text, "crown" if node.rule.leads else "" if node.rule.master else "bad"


def state_label(members: MemberRows, name: NodeId) -> StyledText:
    state = members.states[name]
    role = "muted" if state.healthy else state.theme_role
    return [(state.glyph(members.scene.glyphs), state.theme_role), (f" {state.label}", role)]


def paint_row_background(frame: Frame, members: MemberRows, name: NodeId, row: Box) -> None:
    """Tint the row of a failed or selected node, and make it a click target."""
    role = members.states[name].theme_role
    selected = name == members.scene.selected
    tint = {"dead": "bad.bg", "suspect": "warn.bg"}.get(role, "selected.bg" if selected else "")
    if tint and 0 <= row.y < frame.height:
        inks = frame.inks[row.y]
        for x in range(max(0, row.x), min(row.right, frame.width)):
            ink = style_by_id(inks[x])
            if not ink.bg:
                front = "muted" if ink.fg == "faint" else ink.fg
                inks[x] = intern_style(CellStyle(front, tint, ink.bold, ink.mark))
    frame.add_hitbox(*row, name)


def paint_node_name(frame: Frame, members: MemberRows, name: NodeId, x: int, y: int) -> None:
    if name == members.scene.selected:
        frame.text(x - 1, y, SETS[members.scene.glyphs].here, "selection", bold=True)
        frame.text(x, y, members.labels[name], "badge", bg="selection", bold=True)
    else:
        frame.text(x, y, members.labels[name], "title", bold=True)


# --- columns --------------------------------------------------------------------------------------


class TableColumn(NamedTuple):
    title: str
    cell: Callable[[MemberRows, NodeView], StyledText]
    link: ScreenName | None = None
    align_right: bool = True
    is_essential: bool = False
    """Whether an operator needs the column more than the figures of the process and the disk."""


@lru_cache(maxsize=8)
def _peer_column_headings(names: tuple[NodeId, ...], *, prefer_names: bool) -> tuple[str, ...]:
    """Return a heading of at most three columns for each node.

    If `prefer_names` is true, a heading is the node's short name if all names have one. Otherwise it is
    the number in the node's name or, if the names have no distinct numbers, the node's position.
    """
    short = abbreviate_names(names, 3) if prefer_names else {}
    if short and all("…" not in label for label in short.values()):
        return tuple(short.values())
    digits = [_LAST_NUMBER.search(name.partition("@")[0]) for name in names]
    for length in (1, 2, 3):
        numbers = tuple(match.group()[-length:] for match in digits if match)
        if len({*numbers}) == len(names):
            return numbers
    return tuple(str((index + 1) % 10) for index in range(len(names)))


def _peer_states_cell(
    headings: tuple[str, ...], indent: str, members: MemberRows, node: NodeView
) -> StyledText:
    glyphs, membership = SETS[members.scene.glyphs], members.membership
    marks: StyledText = [(indent, "")] if indent else []
    for heading, (name, subject) in zip(headings, members.scene.view.nodes.items(), strict=True):
        belief = node.beliefs.get(name)
        if name == node.name or has_left(subject, membership):
            mark = "·", "faint"
        elif node.name not in membership.observers:
            mark = "–", "faint"
        elif belief is None:
            mark = glyphs.joining, "joining"
        else:
            mark = state_glyph(glyphs, belief.state)
        marks += [(mark[0].rjust(len(heading)), mark[1]), (" ", "")]
    return marks[:-1]


def _seen_alive_by_cell(members: MemberRows, node: NodeView) -> StyledText:
    subject = members.membership.subjects[node.name]
    text = f"{subject.observers - subject.accusers} of {subject.observers}"
    if not subject.observers or has_left(node, members.membership):
        return [("–", "faint")]
    return [(text, "suspect" if subject.accusers else "")]


def _master_cell(members: MemberRows, node: NodeView) -> StyledText:
    return [current_master_cell(members.scene, node)]


def _replica_count_cell(members: MemberRows, node: NodeView) -> StyledText:
    state = members.states[node.name]
    count = members.replicas.get(node.name)  # A node outside the ring has no entry.
    text = "none" if count == 0 else f"{count or 0:,}"
    return [(text, "" if state.healthy else state.theme_role)]


def count_cell(
    count_of: Callable[[NodeView], int], role: ColourRole, members: MemberRows, node: NodeView
) -> StyledText:
    """Format a count that a node reports. A count above zero gets the colour `role`."""
    if not is_live(node, members.scene.now):
        return [("–", "faint")]
    count = count_of(node)
    return [(f"{count:,}" if count < 100_000 else short_number(count), role if count else "faint")]


def _last_heard_cell(members: MemberRows, node: NodeView) -> StyledText:
    view, now = members.scene.view, members.scene.now
    heard = [view.nodes[name].heard.get(node.name, 0) for name in members.membership.observers]
    last = node.reported_at if len(view.nodes) == 1 else max(heard, default=0)
    return [(age(now - last) if last else "–", "")]


def _p99_latency_cell(members: MemberRows, node: NodeView) -> StyledText:
    now = members.scene.now
    p99 = current_latency([node], now, 99) if is_live(node, now) else None
    return [("–", "faint")] if p99 is None else [(format_rate(p99), "")]


def _view_columns(members: MemberRows, width: int) -> Iterator[TableColumn]:
    """Yield the columns about the nodes' views of each other and of their master."""
    view = members.scene.view
    count = len(view.nodes)
    is_external, room = engine_info(view) is not None, max(14, width // 3)
    headings = (
        _peer_column_headings(tuple(view.nodes), prefer_names=is_external) if count <= room else ()
    )
    if count > 1 and headings and len(title := " ".join(headings)) < room:
        lead = "sees " * is_external
        yield TableColumn(
            lead + title, partial(_peer_states_cell, headings, " " * len(lead)), "members", False
        )
    elif count > 1:
        yield TableColumn("seen alive by", _seen_alive_by_cell, "members")
    if members.has_masters:
        yield TableColumn(
            master_role_name(members.scene), _master_cell, None, False, is_essential=True
        )


def _figure_columns(members: MemberRows) -> Iterator[TableColumn]:
    """Yield the figures that this cluster reports, the most important first."""
    view, kind = members.scene.view, architecture_of(members.scene.view)
    if members.replicas and engine_info(view) is None:
        yield TableColumn("replicas", _replica_count_cell, "ring")
    if view.observed.processes and view.observed.rings:  # The picture has the shares of the ring.
        names = Counter(process.node for process in view.observed.processes)
        yield TableColumn("names", partial(count_cell, lambda node: names[node.name], ""), "rooms")
    if reports_metric(view, "hints") and kind == "masterless":
        hints = partial(count_cell, lambda node: node.hint_count, "warn")
        yield TableColumn("hints", hints, "node", is_essential=True)
    if reports_metric(view, "hints") and kind == "primary":
        queue = partial(count_cell, lambda node: node.queue, "warn")
        yield TableColumn("queue", queue, "node", is_essential=True)
    if reports_metric(view, "keys"):
        yield TableColumn("   keys", partial(count_cell, lambda node: node.keys, ""))
    if engine_info(view) is not None and reports_metric(view, "heard"):
        yield TableColumn("last heard", _last_heard_cell)
    if reports_metric(view, "latencies"):
        yield TableColumn("p99 ms", _p99_latency_cell)


def usual_columns(members: MemberRows, width: int) -> list[TableColumn]:
    """Return the columns about the nodes' views, and then their figures."""
    return [*_view_columns(members, width), *_figure_columns(members)]


def leading_width(members: MemberRows, names: Sequence[NodeId]) -> int:
    """Return the width of the names and the states, with the gap that follows them."""
    state_width = max(spans_width(state_label(members, name)) for name in names)
    least = 9 if members.is_roomy else 0
    return _name_column_width(members) + max(least, state_width) + 1


def _name_column_width(members: MemberRows) -> int:
    return max(4, members.name_width + 2 * members.has_masters) + _GAP


def column_width(members: MemberRows, names: Sequence[NodeId], column: TableColumn) -> int:
    """Return the width of a column, with the gap that follows it."""
    cells = (column.cell(members, members.scene.view.nodes[name]) for name in names)
    return max(len(column.title), *map(spans_width, cells)) + _GAP


def fitting_table_columns(
    members: MemberRows, names: Sequence[NodeId], columns: Sequence[TableColumn], room: int
) -> list[TableColumn]:
    """Return the columns that fit, if each one gets room before the later ones."""
    fitting: list[TableColumn] = []
    for column in columns:
        if (width := column_width(members, names, column)) <= room:
            fitting.append(column)
            room -= width
    return fitting


def columns_beside_history(
    members: MemberRows, names: Sequence[NodeId], width: int, *, with_views: bool = True
) -> list[TableColumn]:
    """Return the usual columns that fit. Only the first one can take the room of the history."""
    columns = usual_columns(members, width) if with_views else list(_figure_columns(members))
    room = width - leading_width(members, names)
    first = fitting_table_columns(members, names, columns[:1], room + _GAP)
    room -= sum(column_width(members, names, column) for column in first)
    room -= _HISTORY_MIN if engine_info(members.scene.view) is None else _DETAILS_MIN
    return [*first, *fitting_table_columns(members, names, columns[1:], room)]


def paint_table(
    frame: Frame,
    members: MemberRows,
    box: Box,
    names: Sequence[NodeId],
    columns: Sequence[TableColumn],
    *,
    paint_rest: Callable[[Frame, MemberRows, Box, Sequence[NodeView], int], None],
) -> None:
    """Draw a header and one row for each of the given nodes. `paint_rest` fills the remaining width."""
    scene = members.scene
    nodes = [scene.view.nodes[name] for name in names]
    x = box.x + _name_column_width(members)
    frame.text(box.x, box.y, "node", "faint")
    frame.text(x, box.y, "state", "faint")
    for y, node in enumerate(nodes, box.y + 1):
        paint_node_name(frame, members, node.name, box.x, y)
        paint_master_symbol(frame, scene, box.x + members.name_width + 1, y, node)
        frame.write_spans(x, y, state_label(members, node.name))
    x = box.x + leading_width(members, names)
    for column in columns:
        cells = [column.cell(members, node) for node in nodes]
        width = max(len(column.title), *map(spans_width, cells))
        if x + width <= box.right:
            _paint_column(frame, column, cells, names, Box(x, box.y, width, box.height))
            x += width + _GAP
    paint_rest(frame, members, Box(x, box.y + 1, box.right - x, len(nodes)), nodes, box.y)
    for y, name in enumerate(names, box.y + 1):
        paint_row_background(frame, members, name, Box(box.x - 1, y, box.width + 2, 1))


def _paint_column(
    frame: Frame, column: TableColumn, cells: list[StyledText], names: Sequence[NodeId], box: Box
) -> None:
    frame.text(
        box.right - len(column.title) if column.align_right else box.x, box.y, column.title, "faint"
    )
    for y, (name, cell) in enumerate(zip(names, cells, strict=True), box.y + 1):
        width = spans_width(cell)
        x = box.right - width if column.align_right else box.x
        frame.write_spans(x, y, cell)
        if column.link is not None:
            frame.add_hitbox(x, y, width, 1, ScreenLink(column.link, name))


# --- the remaining width --------------------------------------------------------------------------


def paint_history_column(
    frame: Frame, members: MemberRows, box: Box, nodes: Sequence[NodeView], title_row: int | None
) -> None:
    """Draw each node's recent history or details in the remaining width of its row. `title_row` is
    None if the table has no header.
    """
    scene = members.scene
    engine = engine_info(scene.view)
    span_s = _history_span_s(scene)
    if engine is not None:
        titles = (f"reported by {engine.engine}", "details")
        for y, node in enumerate(nodes, box.y):
            frame.text(box.x, y, _join_details_to_fit(scene, node, box.width), "muted")
    elif architecture_of(scene.view) in _ELECTED:
        titles = (f"acted as master, last {span_s} s", "acted as master", "as master")
        _paint_leadership_timeline(frame, scene, box, nodes, span_s * 1_000_000)
    else:
        paint_load_column(frame, members, box, nodes, title_row)
        return
    if title_row is not None:
        frame.text(box.x, title_row, first_fitting(titles, box.width), "faint")


def paint_load_column(
    frame: Frame, members: MemberRows, box: Box, nodes: Sequence[NodeView], title_row: int | None
) -> None:
    """Draw each node's operations per second, with their recent history if there is room."""
    span_s = _history_span_s(members.scene)
    unit = "/s" if title_row is None else ""
    _paint_rate_sparklines(frame, members.scene, box, nodes, span_s * 1_000_000, unit)
    if title_row is not None:
        titles = (f"ops/s, last {span_s} s", "ops/s")
        frame.text(box.x, title_row, first_fitting(titles, box.width), "faint")


def _history_span_s(scene: Scene) -> int:
    first = min((n.samples[0].at for n in scene.view.nodes.values() if n.samples), default=0)
    return next((span for span in _SPANS_S if scene.now - first >= span * 1_000_000), 1)


def _format_ops_rate(scene: Scene, node: NodeView) -> str:
    rate = current_rate([node], scene.now, operations_per_second)
    return format_rate(rate) if rate is not None and is_live(node, scene.now) else ""


def _paint_rate_sparklines(
    frame: Frame, scene: Scene, box: Box, nodes: Sequence[NodeView], span_us: int, unit: str
) -> None:
    """Draw a sparkline and the current rate for each node. The sparklines share one scale."""
    rates = [_format_ops_rate(scene, node) for node in nodes]
    rate_width = max(3, *map(len, rates)) + len(unit)
    if box.width < rate_width:
        return
    columns = box.width - rate_width - 1
    histories = [
        node_series(node, scene.now, columns, operations_per_second, span_us) for node in nodes
    ]
    top = max_across_series(histories)
    for y, (node, rate, history) in enumerate(zip(nodes, rates, histories, strict=True), box.y):
        if not is_node_monitored(scene.view, node.name):
            frame.text(box.x, y, first_fitting(("not sampled",), box.width), "faint")
            continue
        paint_sparkline(
            frame,
            (box.x, y),
            sparkline_text(history, 1.5 * top, scene.glyphs),
            "band",
            scene.glyphs,
        )
        frame.text_right(box.right, y, f"{rate}{unit}" if rate else "–", "" if rate else "faint")


def _paint_leadership_timeline(
    frame: Frame, scene: Scene, box: Box, nodes: Sequence[NodeView], span_us: int
) -> None:
    """Draw when each node acted as master. Periods with two simultaneous masters are drawn as full
    blocks.
    """
    if box.width < 4:
        return
    start = scene.now - span_us
    axis = TimeAxis(0, box.width, start, span_us)
    columns: dict[NodeId, set[int]] = {}
    for term in scene.view.masters.terms:
        end = term.ended or scene.now
        if end > start:
            covered = range(axis.column(term.began), axis.column(end) + 1)
            columns.setdefault(term.node, set()).update(covered)
    glyphs = SETS[scene.glyphs]
    full = "#" if scene.glyphs == "ascii" else "█"
    for y, node in enumerate(nodes, box.y):
        frame.text(box.x, y, "·" * box.width, "rule")
        for column in columns.get(node.name, ()):
            shared = sum(column in others for others in columns.values()) > 1
            shape, role = (full, "bad") if shared else (glyphs.bar, "crown")
            frame.text(box.x + column, y, shape, role, bold=True)


def node_details(scene: Scene, node: NodeView) -> list[str]:
    """Return the tags and figures that a node of an external system reports."""
    details = [f"{key}={value}" for key, value in node.tags.items()]
    if is_live(node, scene.now):
        details += [f"{display_label(label)} {value}" for label, value in node.extras]
        if reports_metric(scene.view, "operations") and (rate := _format_ops_rate(scene, node)):
            details.append(f"{rate} ops/s")
    else:
        details += map(" ".join, role_according_to_peers(scene.view, node.name, scene.now).items())
    if node.gossip not in ("", UNKNOWN_ADDRESS) and (
        node.engine_info is None or not node.engine_info.metrics
    ):
        details.append(node.gossip)
    return details


def _join_details_to_fit(scene: Scene, node: NodeView, width: int) -> str:
    text = ""
    for detail in node_details(scene, node):
        text = first_fitting((f"{text}  {detail}" if text else detail, text), width)
    return text
