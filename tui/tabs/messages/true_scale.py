"""The true-scale diagram of a story.

The diagram has a lane for each node, a symbol for each step, and a slope for each message from its
departure to its arrival. Time runs to the right in proportion, except that idle periods are cut out.
When the diagram is rotated, time runs down with one row for each moment. Selecting a step dims all
steps that are neither its causes nor its effects.

A message with no reported arrival is dotted, and ends in a cross before the receiver's lane.
Symbols are drawn over slopes, and slopes over lanes. A zoomed diagram clips slopes at its edges.
"""

from __future__ import annotations

from collections import Counter
from functools import partial
from typing import Final

from msgspec import Struct

from cluster.facts.envelope import Fact, FactId
from cluster.facts.node import (
    HintStored,
    MemberChanged,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
    ProbeMissed,
    SuspicionConfirmed,
    SuspicionRaised,
)
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.traces.causal_trace import CausalTrace, ConcurrentGossip, TraceStep
from cluster.observe.traces.sequence import FAMILY_ROLES
from cluster.observe.traces.trace_text import step_label
from cluster.observe.view.message_rates import message_family_of
from cluster.util.glyphs import SETS
from cluster.util.quantities import latency
from cluster.values.members import MemberState, NodeId
from tui.draw.axis import EventOrderAxis, TimeAxisWithBreaks, build_axis_with_breaks
from tui.draw.frame import (
    DOTS_X,
    DOTS_Y,
    CellStyle,
    CellXY,
    ColourRole,
    DotRaster,
    Frame,
    Point,
    intern_style,
)
from tui.draw.panel import fit
from tui.panels.parts import node_name_colour
from tui.scene import Scene
from tui.trace_selection import visible_step_range

AT_ONCE_US: Final = 50
SPREAD: Final = 7
"""Maximum number of rows between two lanes."""
TIMES: Final = 12
"""Width of the time margin in the rotated diagram."""
LANE_LEAST: Final = 9
LANE_MOST: Final = 26
"""Maximum number of columns between two lanes of the rotated diagram."""


class TraceLayout(Struct, frozen=True):
    axis: TimeAxisWithBreaks | EventOrderAxis
    rows: dict[NodeId, int]
    """The row of each lane, or its column in the rotated diagram."""
    folded: tuple[NodeId, ...]
    steps: tuple[TraceStep, ...]
    """The steps that are drawn."""
    shown: tuple[int, int]
    """The range of those steps in the story."""
    top: int
    bottom: int
    """The rows of lanes and slopes, both included."""

    @property
    def is_rotated(self) -> bool:
        """Whether the diagram is rotated, so that the lanes are vertical."""
        return isinstance(self.axis, EventOrderAxis)

    def to_screen_xy(self, time_pos: int, lane_pos: int) -> CellXY:
        """Convert a position along the time axis and across the lanes to (x, y)."""
        return (lane_pos, time_pos) if self.is_rotated else (time_pos, lane_pos)


def event_time_us(fact: Fact) -> int:
    """Return an event's timestamp, rounded for drawing. The rounding gives the same time to events
    that one input caused.
    """
    return fact.hlc // AT_ONCE_US * AT_ONCE_US


def step_time_us(step: TraceStep) -> int:
    return event_time_us(step.fact)


def lay_out_trace(
    scene: Scene, trace: CausalTrace, origin: CellXY, size: tuple[int, int]
) -> TraceLayout:
    """Lay out the node lanes and the time axis of a trace. `origin` is (x, y) and `size` is (width,
    height), in cells.
    """
    if scene.trace_selection.turned:
        return _lay_out_rotated(scene, trace, origin, size)
    (x, y), (width, height) = origin, size
    rows = max(1, height - 1)
    participants = _participating_nodes(scene, trace)
    drawn = _busiest_nodes(trace, participants, max(1, (rows + 1) // 2))
    gap = max(1, min(SPREAD, (rows - 1) // (len(drawn) - 1))) if len(drawn) > 1 else 1
    wide = width >= 100
    end = max(x + 12, x + width - (20 if wide else 12))
    first, after = visible_step_range(trace, scene.trace_selection)
    steps = trace.steps[first:after]
    times = [step_time_us(step) for step in steps]
    axis = build_axis_with_breaks(times, x + 8, end, 12 if wide else 8, 14 if wide else 9)
    lanes = {name: y + 1 + origin * gap for origin, name in enumerate(drawn)}
    folded = tuple(name for name in participants if name not in lanes)
    ends = min(lanes.values()), max(lanes.values())
    return TraceLayout(axis, lanes, folded, steps, (first, after), *ends)


def _lay_out_rotated(
    scene: Scene, trace: CausalTrace, origin: CellXY, size: tuple[int, int]
) -> TraceLayout:
    """Lay out the trace diagram with time running downward. If not all rows fit, the rows around
    the selected step are shown.
    """
    (x, y), (width, height) = origin, size
    rows = max(1, height - 1)
    participants = _participating_nodes(scene, trace)
    room = max(1, width - TIMES - 2)
    drawn = _busiest_nodes(trace, participants, max(1, room // LANE_LEAST))
    gap = min(LANE_MOST, room // len(drawn))
    first, after = visible_step_range(trace, scene.trace_selection)
    while after - first > 1 and len(_unique_step_times_us(trace, first, after)) > rows:
        first, after = visible_step_range(trace, scene.trace_selection, after - first - 1)
    times = _unique_step_times_us(trace, first, after)
    item = max(1, min(3, (rows - 1) // max(1, len(times) - 1)))
    axis = EventOrderAxis(times, y + 1, item)
    lanes = {name: x + TIMES + origin * gap for origin, name in enumerate(drawn)}
    folded = tuple(name for name in participants if name not in lanes)
    return TraceLayout(
        axis, lanes, folded, trace.steps[first:after], (first, after), y + 1, axis.last_row
    )  # fmt: skip


def _unique_step_times_us(trace: CausalTrace, start_index: int, end_index: int) -> tuple[int, ...]:
    return tuple(sorted({step_time_us(step) for step in trace.steps[start_index:end_index]}))


def _participating_nodes(scene: Scene, trace: CausalTrace) -> list[NodeId]:
    participants = [name for name in scene.view.nodes if name in trace.participants]
    return participants + [name for name in trace.participants if name not in participants]


def _busiest_nodes(trace: CausalTrace, names: list[NodeId], limit: int) -> list[NodeId]:
    """Return the `limit` nodes with the most steps, in the order of `names`."""
    if len(names) <= limit:
        return names
    steps = Counter(step.fact.node for step in trace.steps)
    ranked = sorted(names, key=lambda name: (name != trace.about, -steps[name]))[:limit]
    return [name for name in names if name in ranked]


WORD_LEAST: Final = 8
"""Minimum length of a truncated label."""
_SHORTER: Final = {"pingreq": "probes"}
"""Short lane labels for received messages, by message kind."""


def paint_trace_diagram(
    frame: Frame,
    scene: Scene,
    trace: CausalTrace,
    layout: TraceLayout,
    gossip: list[ConcurrentGossip],
) -> None:
    """Draw the diagram of a trace, with one line per node and the messages between the nodes. Steps
    that are unrelated to the selected step are dimmed.
    """
    for name in layout.rows:
        took_part = any(step.fact.node == name for step in trace.steps)
        _paint_node_lifeline(frame, scene, layout, name, in_trace=took_part)
    crosses = _paint_message_lines(frame, scene, trace, layout, gossip)
    if isinstance(layout.axis, TimeAxisWithBreaks):
        _paint_axis_breaks(frame, scene, layout, layout.axis)
        _paint_axis_times(frame, layout, layout.axis)
    else:
        _paint_row_times(frame, layout.axis)
    _paint_step_symbols(frame, scene, trace, layout)
    for x, y, role in crosses:
        frame.text(x, y, SETS[scene.glyphs].no, role, bold=True)


def _steps_related_to_selection(scene: Scene, trace: CausalTrace) -> frozenset[FactId] | None:
    chosen = scene.trace_selection.step
    return (
        trace.causes_and_effects(chosen) if chosen is not None and trace.find_step(chosen) else None
    )


def _paint_row_times(frame: Frame, axis: EventOrderAxis) -> None:
    """Label each row with the time since the start of the trace."""
    for at in axis.times:
        text = "0" if at == axis.start_us else f"+{latency(at - axis.start_us)}"
        frame.text_right(TIMES - 2, axis.column(at), text, "muted")


def _paint_axis_times(frame: Frame, layout: TraceLayout, axis: TimeAxisWithBreaks) -> None:
    """Label each segment of the time axis with its start time, and each omitted idle period with
    its duration.
    """
    y = min(layout.rows.values()) - 1
    free = 0
    for place, piece in enumerate(axis.pieces):
        text = "0" if not place else f"+{latency(piece.since - axis.start_us)}"
        if piece.left >= free:
            free = frame.text(piece.left, y, text, "muted") + 1
        if place < len(axis.cuts):
            cut = axis.cuts[place]
            wide = cut.right - cut.left >= 12
            label = f"{latency(cut.us)} gap" if wide else latency(cut.us)
            if cut.left + 1 >= free:
                free = frame.text(cut.left + 1, y, label[: cut.right - cut.left], "faint") + 1
    last = axis.pieces[-1]
    text = f"+{latency(last.until - axis.start_us)}"
    if last.until > last.since and last.right - len(text) > free:
        frame.text_right(last.right, y, text, "muted")


def _paint_node_lifeline(
    frame: Frame, scene: Scene, layout: TraceLayout, name: NodeId, *, in_trace: bool
) -> None:
    """Draw the line that represents one node in the trace diagram. A node that took part in the
    trace is drawn as running, even if it failed later.
    """
    known = name in scene.view.nodes and not in_trace
    state = node_state(scene.view, name, scene.now) if known else None
    glyphs = SETS[scene.glyphs]
    is_down = state is not None and state.condition == "down"
    if layout.is_rotated:
        x = layout.rows[name]
        end = frame.text(x, layout.top - 1, fit(name, LANE_LEAST - 4), node_name_colour(scene, name),
                         bold=True)  # fmt: skip
        if state is not None and not state.healthy:
            frame.text(
                end + 1, layout.top - 1, state.glyph(scene.glyphs), state.theme_role, bold=True
            )
        mark = "|" if scene.glyphs == "ascii" else "┆" if is_down else "│"
        frame.vertical_line(
            x, layout.top, layout.bottom - layout.top + 1, mark, intern_style(CellStyle("rule"))
        )
        frame.add_hitbox(x, layout.top - 1, LANE_LEAST - 2, 1, name)
        return
    y = layout.rows[name]
    frame.text(1, y, fit(name, 4), node_name_colour(scene, name), bold=True)
    if state is not None and not state.healthy:
        frame.text(6, y, state.glyph(scene.glyphs), state.theme_role, bold=True)
    line = f"{glyphs.cut} " if is_down else glyphs.line
    left = layout.axis.column(layout.axis.start_us) - 1
    width = frame.width - 1 - left
    frame.text(left, y, (line * width)[: max(0, width)], "rule")
    frame.add_hitbox(0, y, 7, 1, name)


def _paint_axis_breaks(
    frame: Frame, scene: Scene, layout: TraceLayout, axis: TimeAxisWithBreaks
) -> None:
    """Draw a dotted line across the lanes wherever an idle period is omitted from the time axis."""
    mark = "┆" if scene.glyphs != "ascii" else ":"
    top, bottom = layout.top, layout.bottom
    for cut in axis.cuts:
        for y in range(top - 1, bottom + 1):
            if y >= top or frame.chars[y][cut.left] == " ":
                frame.text(cut.left, y, mark, "faint")
        for y in layout.rows.values():
            frame.text(cut.left + 1, y, " " * (cut.right - cut.left - 1))


_LineStyle = tuple[ColourRole, ColourRole, int, float]
LostMessageMarks = list[tuple[int, int, str]]
"""The column, row and role of the cross of each lost message."""


class MessageLine(Struct, frozen=True):
    """A message between two lanes, with its times as they are drawn."""

    source: NodeId
    to: NodeId
    sent: int
    received: int | None
    lost: bool


def _paint_message_lines(
    frame: Frame,
    scene: Scene,
    trace: CausalTrace,
    layout: TraceLayout,
    gossip: list[ConcurrentGossip],
) -> LostMessageMarks:
    """Draw the messages, and return the positions of the crosses for lost messages."""
    dots = DotRaster(frame.width, layout.bottom - layout.top + 1)
    crosses: LostMessageMarks = []
    highlighted = _steps_related_to_selection(scene, trace)
    paint_line = partial(
        _paint_message_line, dots, layout, _median_message_line_length(trace, layout)
    )
    for item in gossip:
        slope = MessageLine(item.sent.node, item.to, event_time_us(item.sent),
                  None if item.received is None else event_time_us(item.received), item.lost)  # fmt: skip
        crosses += paint_line(slope, ("faint", "faint", 0, 2.0))
    for arrow in trace.arrows:
        sent, arrival = trace.find_step(arrow.sent), trace.find_step(arrow.received)
        if sent is None:
            continue
        received = None if arrival is None else step_time_us(arrival)
        slope = MessageLine(sent.fact.node, arrow.to, step_time_us(sent), received, arrow.lost)
        is_highlighted = highlighted is None or arrow.sent in highlighted
        role = "bad" if arrow.lost else FAMILY_ROLES[message_family_of(arrow.kind)]
        rank = (3 if is_highlighted else 1) + (1 if arrow.lost else 0)
        pen = (role if is_highlighted else "rule", "bad" if is_highlighted else "faint", rank, 1.0)
        crosses += paint_line(slope, pen)
    for slope in (*inferred_gossip_lines(trace), *inferred_replication_lines(trace)):
        crosses += paint_line(slope, ("muted", "faint", 0, 3.0))
    dots.copy_to_frame(frame, 0, layout.top, scene.glyphs)
    return [cross for cross in crosses if 0 <= cross[0] < frame.width]


def inferred_gossip_lines(trace: CausalTrace) -> list[MessageLine]:
    """Return lines to draw for messages that were not traced. Such a message is inferred when a
    node learned of a membership change from another node.
    """
    arrived = {arrow.received for arrow in trace.arrows}
    slopes: list[MessageLine] = []
    for place, step in enumerate(trace.steps):
        change = step.fact.payload
        if not isinstance(change, MemberChanged) or change.reporter in (step.fact.node, ""):
            continue
        if any(cause in arrived for cause in step.causes):
            continue
        known = [
            item for item in trace.steps[:place]
            if item.fact.node == change.reporter and isinstance(item.fact.payload, MemberChanged)
        ]  # fmt: skip
        at = step_time_us(step)
        since = min(at, step_time_us(known[-1])) if known else at
        slopes.append(MessageLine(change.reporter, step.fact.node, since, at, lost=False))
    return slopes


def inferred_replication_lines(trace: CausalTrace) -> list[MessageLine]:
    """Return lines to draw for replication messages that were not traced, one per replica. Each
    line spans the whole duration of the write.
    """
    begun = step_time_us(trace.steps[0])
    return [
        MessageLine(step.fact.node, name, begun, step_time_us(step), lost=False)
        for step, name in trace.untraced_replicas
    ]


def is_message_drawable(layout: TraceLayout, message: ConcurrentGossip) -> bool:
    """Return whether a background message, such as gossip, can be drawn in the trace diagram. Both
    of its nodes must be shown, and the time axis must cover its times.
    """
    ends = [message.sent] if message.received is None else [message.sent, message.received]
    lanes = message.sent.node in layout.rows and message.to in layout.rows
    return lanes and all(layout.axis.covers(event_time_us(end)) for end in ends)


def _paint_message_line(
    dots: DotRaster, layout: TraceLayout, default_length: int, line: MessageLine, style: _LineStyle
) -> LostMessageMarks:
    """Draw one message. `style` contains the line's colour role, the colour role of the cross for a
    lost message, the drawing priority and the dot spacing.
    """
    if line.source not in layout.rows or line.to not in layout.rows:
        return []
    role, crossed, rank, every = style
    span = _visible_start_end_fractions(layout, line)
    if span is None:
        return []
    here, there = layout.rows[line.source], layout.rows[line.to]
    along0 = layout.axis.column(line.sent)
    along1 = along0 + default_length if line.received is None else layout.axis.column(line.received)
    if layout.is_rotated:
        along1 = min(along1, layout.bottom)
    ends = (along0, here), (along1, there)
    if line.received is not None and span != (0.0, 1.0):
        ends = tuple((along, here + (there - here) * part)
                     for along, part in zip((along0, along1), span, strict=True))  # fmt: skip
    start, end = (_cell_centre(layout, *item) for item in ends)
    if line.received is None:
        end = _lost_message_line_end(start, end, rotated=layout.is_rotated)
        every = max(3.0, every)
    dots.draw_line(start, end, intern_style(CellStyle(role)), priority=rank, spacing=every)
    if not line.lost:
        return []
    x, y = int(end[0]) // DOTS_X, int(end[1]) // DOTS_Y + layout.top
    return [(min(x, dots.width - 2), y, crossed)]


def _visible_start_end_fractions(
    layout: TraceLayout, line: MessageLine
) -> tuple[float, float] | None:
    """Return the visible part of a message's path as fractions from 0 to 1, or None if none is
    visible.
    """
    since, until = step_time_us(layout.steps[0]), step_time_us(layout.steps[-1])
    received = line.sent if line.received is None else line.received
    if max(line.sent, received) < since or min(line.sent, received) > until:
        return None
    if received <= line.sent:
        return 0.0, 1.0
    took = received - line.sent
    return max(0.0, (since - line.sent) / took), min(1.0, (until - line.sent) / took)


def _cell_centre(layout: TraceLayout, time_pos: float, lane_pos: float) -> Point:
    """Return the centre of a cell, in dots."""
    x, y = (lane_pos, time_pos) if layout.is_rotated else (time_pos, lane_pos)
    return x * DOTS_X + 1.0, (y - layout.top) * DOTS_Y + 1.5


def _median_message_line_length(trace: CausalTrace, layout: TraceLayout) -> int:
    """Return the median length of the message lines in a trace. Lost messages are drawn with this
    length.
    """
    lengths: list[int] = []
    for arrow in trace.arrows:
        sent, arrival = trace.find_step(arrow.sent), trace.find_step(arrow.received)
        if sent is not None and arrival is not None:
            start, end = (layout.axis.column(step_time_us(step)) for step in (sent, arrival))
            lengths.append(end - start)
    lengths.sort()
    least, most = (1, 3) if layout.is_rotated else (3, 24)
    return max(least, min(most, lengths[len(lengths) // 2])) if lengths else most // 2


def _lost_message_line_end(start: Point, end: Point, *, rotated: bool) -> Point:
    """Return the point at which the line of a lost message ends. The line stops just short of the
    receiving node.
    """
    (x0, y0), (x1, y1) = start, end
    short = 2 * DOTS_X / max(1.0, abs(x1 - x0)) if rotated else DOTS_Y / max(1.0, abs(y1 - y0))
    far = max(0.5, 1.0 - short)
    return x0 + (x1 - x0) * far, y0 + (y1 - y0) * far


def symbol_colour_and_priority(scene: Scene, step: TraceStep) -> tuple[str, str, int]:
    """Return a step's symbol, its colour role, and its priority among the steps in the same cell."""
    glyphs = SETS[scene.glyphs]
    match step.fact.payload:
        case OperationStarted():
            return glyphs.alive, "title", 5
        case OperationFinished(outcome=outcome):
            good = outcome in ("ok", "absent")
            return (glyphs.yes, "good", 9) if good else (glyphs.no, "bad", 9)
        case MessageSent():
            return glyphs.alive, "title", 1
        case MessageReceived():
            return glyphs.here, "title", 2
        case HintStored():
            return glyphs.joining, "warn", 6
        case ProbeMissed():
            return glyphs.silent, "warn", 7
        case MemberChanged(record=record):
            if record.state is MemberState.SUSPECT:
                return glyphs.suspect, "suspect", 8
            if record.state is MemberState.ALIVE:
                return glyphs.alive, "alive", 4
            return glyphs.dead, "dead", 8
        case SuspicionRaised() | SuspicionConfirmed():
            return glyphs.suspect, "suspect", 3
        case _:
            return glyphs.left, "muted", 3


def _paint_step_symbols(
    frame: Frame, scene: Scene, trace: CausalTrace, layout: TraceLayout
) -> None:
    """Draw a symbol for each step, with a label where one fits. If steps share a cell, only the
    most important step is drawn.
    """
    chosen, highlighted = scene.trace_selection.step, _steps_related_to_selection(scene, trace)
    cells: dict[tuple[int, int], list[TraceStep]] = {}
    for step in layout.steps:
        across = layout.rows.get(step.fact.node)
        if across is not None:
            x, y = layout.to_screen_xy(layout.axis.column(step_time_us(step)), across)
            cells.setdefault((y, x), []).append(step)
    for (y, x), steps in cells.items():
        best = max(steps, key=lambda step: symbol_colour_and_priority(scene, step)[2])
        glyph, role, _ = symbol_colour_and_priority(scene, best)
        bright = highlighted is None or any(step.id in highlighted for step in steps)
        here = any(step.id == chosen for step in steps)
        frame.text(x, y, glyph, "selection" if here else role if bright else "faint",
                   bg="selected.bg" if here else "", bold=bright)  # fmt: skip
    for (y, x), steps in sorted(cells.items()):
        end = min([*_obstacle_columns_right_of(layout, x), *(other for row, other in cells if row == y and other > x),
                   frame.width - 1])  # fmt: skip
        ranked = sorted(steps, key=lambda step: -symbol_colour_and_priority(scene, step)[2])
        labelled = next((step.fact for step in ranked if step_label(step.fact)), None)
        bright = highlighted is None or any(step.id in highlighted for step in steps)
        if labelled is not None and (label := _fit_event_label(labelled, trace.about, end - x - 3)):
            frame.text(x + 1, y, f" {label} ", "" if bright else "faint")


def _fit_event_label(fact: Fact, implied_node: NodeId, width: int) -> str:
    """Return the longest form of a step's label that fits in `width` columns."""
    full_label = step_label(fact)
    kind = fact.payload.kind if isinstance(fact.payload, MessageReceived) else ""
    for label in (full_label, step_label(fact, implied_node), _SHORTER.get(kind, full_label)):
        if len(label) <= width:
            return label
    return fit(full_label, width) if width >= WORD_LEAST else ""


def _obstacle_columns_right_of(layout: TraceLayout, x: int) -> list[int]:
    """Return the columns to the right of `x` that a label must not cover."""
    if isinstance(layout.axis, TimeAxisWithBreaks):
        return [cut.left for cut in layout.axis.cuts if cut.left > x]
    return [column for column in layout.rows.values() if column > x]
