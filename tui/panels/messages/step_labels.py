"""Places the texts of one row on the lifelines, so that a text's position tells what it is about.

- An arrow's label is on its shaft. If it doesn't fit there, it is a badge where the arrow starts.
- A remark about one node touches that node's lifeline.
- A note is a band across the lifelines.

No text covers a wall. A text that has no such place is omitted, and a value is never cut.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from cluster.observe.traces.sequence import CLIENT
from cluster.util.grammar import counted
from cluster.util.text_width import text_width
from tui.draw.frame import CellStyle
from tui.draw.panel import first_fitting, fit
from tui.explain.write_steps import DiagramRow, Link, Remark
from tui.panels.cards.columns import Column, ColumnLayout

CLIENT_LABEL: Final = " client "
_BAND: Final = "bar.bg"
_OVERHANG: Final = 2
"""Cells by which a plain remark can pass the next lifeline."""


class Label(NamedTuple):
    x: int
    text: str
    style: CellStyle

    @property
    def cells(self) -> range:
        return range(self.x, self.x + text_width(self.text))


class Span(NamedTuple):
    """The two ends of one arrow."""

    start: int
    end: int
    link: Link

    @property
    def head(self) -> int:
        return self.end - 1 if self.end > self.start else self.end + 1


def client_x(layout: ColumnLayout, call: Link) -> int:
    """Return the position of a client, which stands on the side of the node that it calls."""
    centre = layout.lifeline_of(call.target if call.source == CLIENT else call.source) or 0
    walls = [x for x in layout.walls if x < centre]
    if not walls:
        return layout.gutter.x + (1 if layout.gutter.width < 12 else len(CLIENT_LABEL) // 2)
    lane = min(column.x for column in layout.columns if column.x > walls[-1]) - walls[-1]
    return walls[-1] + max(1, lane // 3)


def spans_of(layout: ColumnLayout, step: DiagramRow) -> list[Span]:
    """Return the arrows between different lifelines. A message that hasn't arrived ends at a wall."""
    spans: dict[tuple[int, int], Span] = {}
    for link in step.links:
        start, end = (
            client_x(layout, link) if name == CLIENT else layout.lifeline_of(name)
            for name in (link.source, link.target)
        )
        if start is None or end is None or start == end:
            continue
        crossed = [x for x in layout.walls if min(start, end) < x < max(start, end)]
        if crossed and link.ending != "arrived":
            end = min(crossed) if end > start else max(crossed)
        spans.setdefault((start, end), Span(start, end, link))
    return list(spans.values())


def labels_of(layout: ColumnLayout, step: DiagramRow) -> list[Label]:
    """Return all texts of a row, except for its margin."""
    if step.marks:
        return list(_mark_labels(layout, step))
    if step.note:
        return [_note_label(layout, step)]
    spans = spans_of(layout, step)
    labels = (_arrow_label(layout, step, spans), remark_label(layout, step)) if spans else ()
    return [label for label in labels if label is not None]


def margin_width(layout: ColumnLayout) -> int:
    return layout.columns[0].centre - layout.gutter.x - 1


def margin_label(layout: ColumnLayout, step: DiagramRow) -> Label:
    """Return the text to the left of the lifelines. The row's other labels leave room for it."""
    width = margin_width(layout)
    text = first_fitting(step.margin, width) or fit("".join(step.margin[-1:]), width)
    return Label(layout.gutter.x, text, CellStyle("faint"))


def _side_of(layout: ColumnLayout, x: int, step: DiagramRow) -> range:
    """Return the cells that no wall separates from `x`, without those of the row's margin."""
    left, last = margin_label(layout, step).cells.stop + 1, layout.columns[-1]
    start = max([left, *(wall + 1 for wall in layout.walls if wall < x)])
    return range(start, min([last.x + last.width, *(wall for wall in layout.walls if wall > x)]))


def _padded(text: str, width: int) -> str:
    return first_fitting([f" {text} "], width) or text


def _centred(text: str, x: int, room: range, style: CellStyle) -> Label:
    """Return a label as close to `x` as the room allows."""
    width = text_width(text)
    return Label(max(room.start, min(x - width // 2, room.stop - width)), text, style)


def _style_of(remark: Remark) -> CellStyle:
    return (
        CellStyle("badge", remark.role, bold=True) if remark.is_decision else CellStyle(remark.role)
    )


def _arrow_label(layout: ColumnLayout, step: DiagramRow, spans: Sequence[Span]) -> Label | None:
    senders = {span.start for span in spans}
    # Between two receivers, the label would seem to be a message from one of them to the other.
    is_fan_out = len(senders) == 1 < len(spans)
    if not is_fan_out:
        shaft = _longest_shaft(layout, spans)
        # A label gives up a detail to leave some shaft, but it isn't reduced to one word for that.
        phrases = [label for label in step.labels if " " in label]
        if text := first_fitting(phrases, len(shaft) - 2) or first_fitting(step.labels, len(shaft)):
            is_bold = not step.is_reply or spans[0].link.target == CLIENT
            middle, style = shaft.start + len(shaft) // 2, CellStyle(step.role, bold=is_bold)
            return _centred(_padded(text, len(shaft) - 2), middle, shaft, style)
    if len(senders) > 1 or spans[0].link.source == CLIENT:
        return None
    x, heads = spans[0].start, [span.head for span in spans]
    between, reach = _room_between_lifelines(layout, step, x), layout.columns[0].width // 2 + 1
    start = max((head + 1 for head in heads if head < x), default=x - reach)
    stop = min((head for head in heads if head > x), default=x + reach + 1)
    room = range(max(start, between.start), min(stop, between.stop))
    text, style = first_fitting(step.labels, len(room)), CellStyle("badge", step.role, bold=True)
    return _centred(_padded(text, len(room)), x, room, style) if text else None


def _longest_shaft(layout: ColumnLayout, spans: Sequence[Span]) -> range:
    """Return the longest piece of a row's arrows that has no head and no wall."""
    ends = [x for span in spans for x in (span.start, span.end)]
    left, right = min(ends), max(ends)
    stops = {left, right, *(span.head for span in spans)}
    stops.update(wall for wall in layout.walls if left < wall < right)
    return max((range(a + 1, b) for a, b in pairwise(sorted(stops))), key=len)


def is_hint_arrow(step: DiagramRow) -> bool:
    """Return whether a step sends a write to a fallback node, with a remark about the absent node."""
    remark = step.remark
    if remark is None or remark.meaning is None or step.meaning is None:
        return False
    return remark.meaning.kind == "fallback" and remark.meaning.about == step.meaning.about


def with_remark_on_arrow(
    layout: ColumnLayout, step: DiagramRow, remark: Remark
) -> DiagramRow | None:
    """Return the step with a label that ends with the remark, or None if that doesn't fit."""
    merged = step._replace(labels=(f"{step.labels[0]} {remark.labels[-1]}",), remark=None)
    return merged if _arrow_label(layout, merged, spans_of(layout, step)) else None


def remark_label(layout: ColumnLayout, step: DiagramRow) -> Label | None:
    """Return the remark beside the end of an arrow, or None if it needs a row of its own."""
    remark, spans = step.remark, spans_of(layout, step)
    x = layout.lifeline_of(remark.node) if remark is not None else None
    ends = [end for span in spans for end in (span.start, span.end)]
    if remark is None or x is None or not ends or x not in (min(ends), max(ends)):
        return None
    if (label := _arrow_label(layout, step, spans)) is not None and x in label.cells:
        return None
    side, is_right = _side_of(layout, x, step), x == max(ends)
    room = side.stop - x - 1 if is_right else x - side.start
    padded = " {} "
    if not remark.is_decision:  # Without a fill, a long remark would seem to be the next node's.
        between = _room_between_lifelines(layout, step, x)
        distance = between.stop - x if is_right else x - between.start + 1
        room = min(room, distance + _OVERHANG)
        if is_hint_arrow(step):
            # Any node could be the fallback, so only the shortest wording may leave its column.
            room = min(room, distance - 1, max(distance // 2, text_width(remark.labels[-1]) + 1))
        padded = " {}" if is_right else "{} "
    if text := first_fitting([padded.format(text) for text in remark.labels], room):
        return Label(x + 1 if is_right else x - text_width(text), text, _style_of(remark))
    return None


_SOME_NODES: Final = ("others too", "more")
"""The texts of the remaining nodes' marks if a count would cover only the sampled nodes."""


def _mark_labels(layout: ColumnLayout, step: DiagramRow) -> Iterator[Label]:
    """Yield each mark on its node's lifeline. The column of the remaining nodes counts its marks."""
    marked: dict[Column, list[Remark]] = {}
    for column in layout.columns:
        if own := [mark for mark in step.marks if mark.node in column.nodes]:
            marked[column] = own
    rooms = {column: _room_of_mark(layout, step, column, marked) for column in marked}
    # Equal marks look equal, however much room each of them has.
    width = min((len(rooms[column]) for column in marked if not column.counts_others), default=0)
    for column, own in marked.items():
        texts, room = own[0].labels, rooms[column]
        if column.counts_others and len(step.marks) > 1:
            texts = _SOME_NODES if layout.is_sample else _combined_texts(own, len(column.nodes))
        limit = len(room) if column.counts_others else width
        text = first_fitting(texts, limit) or "*"  # The caption names the decision.
        yield _centred(_padded(text, limit), column.centre, room, _style_of(own[0]))


def _combined_texts(marks: Sequence[Remark], nodes: int) -> tuple[str, ...]:
    """Return the texts of the mark in a column of several nodes. Numbers of hints are added up,
    because a number of nodes would be misread beside them.
    """
    meanings = [mark.meaning for mark in marks if mark.meaning is not None]
    if hints := sum(each.count for each in meanings if each.kind == "hints kept"):
        return counted(hints, "hint"), str(hints)
    shared = [text for text in marks[0].labels if all(text in mark.labels for mark in marks)]
    count = len(marks)
    is_uniform = count == nodes and not any(each.count for each in meanings)
    texts = shared if is_uniform else [f"{text} on {counted(count, 'node')}" for text in shared]
    return *texts, counted(count, "node"), f"{count} of {nodes}", f"{count}/{nodes}"


def _room_of_mark(
    layout: ColumnLayout, step: DiagramRow, column: Column, marked: Container[Column]
) -> range:
    """Return the cells of a column, and those up to each neighbouring lifeline that has no mark."""
    room, index = _room_between_lifelines(layout, step, column.centre), layout.columns.index(column)
    start, stop = room.start, room.stop
    if any(other in marked for other in layout.columns[:index][-1:]):
        start = column.x
    if any(other in marked for other in layout.columns[index + 1 : index + 2]):
        stop = column.x + column.width
    return range(start, stop)


def _room_between_lifelines(layout: ColumnLayout, step: DiagramRow, x: int) -> range:
    """Return the cells around the lifeline at `x`, up to the neighbouring lifelines."""
    side, lifelines = _side_of(layout, x, step), [column.centre for column in layout.columns]
    start = max([side.start, *(other + 1 for other in lifelines if other < x)])
    return range(start, min([side.stop, *(other for other in lifelines if other > x)]))


def _note_label(layout: ColumnLayout, step: DiagramRow) -> Label:
    """Return a band across the lifelines. In a split, it is on the side of its nodes if they have
    one, and else on the widest side.
    """
    sides = {column: _side_of(layout, column.centre, step) for column in layout.columns}
    nodes = step.meaning.nodes if step.meaning is not None else ()
    own = {side for column, side in sides.items() if not set(nodes).isdisjoint(column.nodes)}
    room = max(own if len(own) == 1 else sides.values(), key=len)
    lifelines = [column.centre for column in layout.columns if column.centre in room]
    text = first_fitting(step.note, len(room)) or fit(step.note[-1], len(room))
    start = max(room.start, lifelines[0] - 1)
    padding = max(0, min(room.stop, lifelines[-1] + 2) - start - text_width(text))
    style = CellStyle(step.role, _BAND)
    if padding < 2:
        return _centred(
            _padded(text, len(room)), (lifelines[0] + lifelines[-1] + 1) // 2, room, style
        )
    return Label(start, " " * (padding // 2) + text + " " * (padding - padding // 2), style)
