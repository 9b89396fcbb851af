"""The list in the centre of the band: the followed partition and its neighbours, with their replicas.

        partition  stored on
               43  ✕n4  n5  n1         A symbol marks a replica that has failed or is new. In a
        cart → 44  ✕n4  n5 +n6         split, a wall separates the replicas of different sides.
               45   n1  n3 ✕n4

The list has several forms. The painter takes the most detailed form that fits inside the circle.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import product
from math import hypot
from typing import Final, NamedTuple

from cluster.observe.state.data.placement import PartitionLocation, RingDiff, locate_partition
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.text_width import pad_to_width, text_width
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.draw.frame import DOTS_X, DOTS_Y, CellStyle, Frame
from tui.draw.panel import INVERTED, Box
from tui.explain.ring_state import (
    owners_on_other_netsplit_sides,
    ring_state,
    short_node_labels,
    shorten,
)
from tui.pictures.cluster.node_layout import overlaps_any
from tui.pictures.node_box import KEY_MARK
from tui.scene import Scene

_NEIGHBOURS_MAX: Final = 4
"""Number of partitions that a large ring lists on each side of the followed partition."""
_KEY_WIDTHS: Final = (32, 20, 14, 10, 7)
_KEY_WIDTH_MIN: Final = 4
_HEADING: Final = "partition"
_FAINT: Final = CellStyle("faint")
_MUTED: Final = CellStyle("muted")
_KEY: Final = CellStyle("accent", bold=True)


class _Span(NamedTuple):
    text: str
    style: CellStyle = _MUTED
    node: NodeId | None = None
    """The node that a click on the text selects."""


_Line = list[_Span]
_ARROW: Final = _Span(" →", INVERTED)


class ListedRing(NamedTuple):
    """A ring and the partitions that its list is about."""

    table: RingTable
    followed: tuple[PartitionLocation, ...]
    """The followed key or the selected partition, and then a key to compare it with."""
    move: RingDiff | None


def paint_partition_list(
    frame: Frame,
    scene: Scene,
    ring: ListedRing,
    *,
    radius: float,
    obstacles: Sequence[Box],
    with_neighbours: bool,
) -> None:
    """Draw the list in the middle of the frame, within a circle of `radius` braille dots."""
    reach = min(_NEIGHBOURS_MAX, max(1, int(radius) // 12), (ring.table.partitions - 1) // 2)
    for lines in _forms(scene, ring, reach if with_neighbours else 0):
        top = (frame.height - len(lines)) // 2
        rows = [
            Box((frame.width - _width(line)) // 2, y, _width(line), 1)
            for y, line in enumerate(lines, top)
        ]
        if all(_is_inside(frame, row, radius) and not overlaps_any(row, obstacles) for row in rows):
            for row, line in zip(rows, lines, strict=True):
                _paint_line(frame, row.x, row.y, line)
            return


def key_row_height(scene: Scene, ring: ListedRing, width: int) -> int:
    """Return the lines that `paint_key_row` needs for any key."""
    # Only in a split do some partitions have more nodes than others.
    numbers = range(ring.table.partitions if ring_state(scene).sides else 1)
    places = (_with_all_sides(scene, locate_partition(ring.table, each)) for each in numbers)
    replicas = _replicas(scene, ring, max(places, key=lambda each: len(each.replicas)), gap=0)
    start = _KEY_WIDTHS[-1] + len(f" → {_HEADING} {ring.table.partitions - 1} →")
    if start + _width(replicas) <= width:
        return 1
    return 1 + len(_wrap_spans([_ARROW, *replicas], width))


def paint_key_row(frame: Frame, scene: Scene, ring: ListedRing, box: Box) -> None:
    """Lead from the followed key to its partition and its nodes. In a narrow panel, the nodes
    continue on the next line.
    """
    if not ring.followed:
        return
    place = _with_all_sides(scene, ring.followed[0])
    key, number = escape_key(place.key), f" → {_HEADING} {place.partition}"
    for has_gaps in (True, False):
        nodes = [_ARROW]
        for span in _replicas(scene, ring, place, gap=0):
            if has_gaps and not span.text.startswith(" "):
                nodes.append(_Span(" ", INVERTED))
            nodes.append(span._replace(text=span.text.rstrip()))
        room = box.width - len(number) - (_width(nodes) if box.height == 1 else 0)
        start = _Span(shorten(key, room) + number, INVERTED)
        lines = [[start, *nodes]] if box.height == 1 else [[start], *_wrap_spans(nodes, box.width)]
        if len(lines) <= box.height and room >= min(text_width(key), _KEY_WIDTH_MIN):
            break
    width = max(map(_width, lines))
    margin = int(width + 2 <= box.width)
    for y, line in enumerate(lines[: box.height], box.y):
        x = box.x + (box.width - width) // 2
        _paint_line(frame, x - margin, y, [_Span(" " * (width + 2 * margin), INVERTED)])
        _paint_line(frame, x, y, line)


def _with_all_sides(scene: Scene, place: PartitionLocation) -> PartitionLocation:
    """Return a partition with the nodes that store it according to their own side's ring."""
    state = ring_state(scene)
    own = [name for name in place.replicas if place.partition in state.owned[name]]
    return place._replace(replicas=(*own, *owners_on_other_netsplit_sides(state, place)))


def _wrap_spans(spans: _Line, width: int) -> list[_Line]:
    lines: list[_Line] = [[]]
    for span in spans:
        if _width([*lines[-1], span]) > width:
            lines.append([])
        lines[-1].append(span)
    return lines


def _paint_line(frame: Frame, x: int, y: int, line: _Line) -> None:
    for text, style, node in line:
        if node is not None:
            frame.add_hitbox(x, y, text_width(text), 1, node)
        x = frame.text(x, y, text, style.fg, bg=style.bg, bold=style.bold)


def _width(line: _Line) -> int:
    return sum(text_width(span.text) for span in line)


def _is_inside(frame: Frame, row: Box, radius: float) -> bool:
    return hypot(row.width * DOTS_X / 2, (row.y + 0.5 - frame.height / 2) * DOTS_Y) <= radius


def _forms(scene: Scene, ring: ListedRing, reach: int) -> Iterator[list[_Line]]:
    """Yield the forms of the list, the most detailed first. `reach` is the largest number of
    neighbours on each side.
    """
    total = counted(ring.table.partitions, "partition")
    if len(ring.followed) > 1:
        yield from _comparisons(scene, ring)
    if not reach and not ring.followed:
        yield [[_Span(total)], [_Span("and their replicas", _FAINT)]]
        yield [[_Span(total)]]
        return
    location = ring.followed[0] if ring.followed else None
    key = escape_key(location.key) if location else ""
    titles = _key_titles(key)
    footer = [[], [_Span(f"of {total}", _FAINT)]]
    for count in range(reach, min(reach, 1) - 1, -1):
        rows = _neighbours(ring.table, location, count)
        yield [[], *_table(scene, ring, rows, key=key, has_heading=True), *footer]
        if key:
            yield [*titles[0], [], *_table(scene, ring, rows, has_heading=True), *footer]
    if reach:
        rows = _neighbours(ring.table, location, 1)
        for title, gap in product(titles[:-1] or titles, (1, 0)):
            yield [*title, [_Span(_HEADING, _FAINT)], *_table(scene, ring, rows, gap=gap)]
    location = location or locate_partition(ring.table, 0)
    place = [_Span(f"{_HEADING} {location.partition}", _FAINT)]
    replicas = _replicas(scene, ring, location, gap=0)
    yield from ([*title, place, replicas] for title in titles)
    yield from ([*title, place, *([span] for span in replicas)] for title in titles)
    if ring.followed:
        yield from ([*title, replicas] for title in titles)
        yield from titles


def _comparisons(scene: Scene, ring: ListedRing) -> Iterator[list[_Line]]:
    """Yield lists of two keys, each above its partition."""
    for width, gap in product(_KEY_WIDTHS, (1, 0)):
        rows = _table(scene, ring, ring.followed, gap=gap)
        first, second = (
            [_Span(shorten(escape_key(each.key), width), _KEY)] for each in ring.followed
        )
        yield [first, rows[0], [], second, rows[1]]


def _key_titles(key: str) -> list[list[_Line]]:
    """Return the ways to name a key above the list, longest first."""
    if not key:
        return [[]]
    texts = dict.fromkeys(shorten(key, width) for width in _KEY_WIDTHS)
    return [[[_Span(f"{KEY_MARK} {text}", _KEY)]] for text in texts]


def _neighbours(
    table: RingTable, location: PartitionLocation | None, reach: int
) -> list[PartitionLocation]:
    middle = location.partition if location else reach
    numbers = range(middle - reach, middle + reach + 1)
    return [locate_partition(table, number % table.partitions) for number in numbers]


def _table(
    scene: Scene,
    ring: ListedRing,
    rows: Sequence[PartitionLocation],
    *,
    key: str = "",
    has_heading: bool = False,
    gap: int = 1,
) -> list[_Line]:
    """Return lines of equal width. With `key`, the followed row starts with that key."""
    followed = {each.partition for each in ring.followed}
    prefix = f" {key} → " if key else f" {KEY_MARK} " if has_heading else ""
    number_width = text_width(prefix) + len(str(ring.table.partitions - 1))
    lines: list[_Line] = []
    if has_heading:
        number_width = max(number_width, len(_HEADING))
        lines.append([_Span(f"{_HEADING:>{number_width}}  stored on", _FAINT)])
    for row in rows:
        is_followed = row.partition in followed
        number = f"{prefix if is_followed else ''}{row.partition}"
        number = " " * (number_width - text_width(number)) + number
        replicas = _replicas(scene, ring, row, gap=gap)
        lines.append([_Span(number, INVERTED if is_followed else _MUTED), *replicas])
    width = max(map(_width, lines)) + has_heading
    return [[*line, _Span(" " * (width - _width(line)), line[0].style)] for line in lines]


def _replicas(scene: Scene, ring: ListedRing, row: PartitionLocation, *, gap: int) -> _Line:
    """Return a partition's replicas in order of preference, or in a split by side. `gap` is the
    number of columns before the mark of each replica.
    """
    state, labels = ring_state(scene), short_node_labels(scene)
    is_followed = any(each.partition == row.partition for each in ring.followed)
    plain = INVERTED if is_followed else _MUTED
    width = max(text_width(labels[name]) for name in state.owned)
    side_of = {name: index for index, side in enumerate(state.sides) for name in side}
    names = sorted(row.replicas, key=lambda name: side_of.get(name, 0))
    line: _Line = []
    for previous, name in zip([*names[:1], *names], names, strict=False):
        symbol, role = _mark_and_role(scene, name, row.partition, ring.move)
        is_beyond_wall = side_of.get(previous) != side_of.get(name)
        wall = SETS[scene.glyphs].upright if is_beyond_wall else " "
        style = plain
        if role and is_followed:
            style = CellStyle("badge", role, bold=True)
        elif role:
            style = CellStyle(role, bold=True)
        elif name == scene.selected and not is_followed:
            style = CellStyle("selection", bold=True)
        if gap:
            line.append(_Span(wall, plain))
        prefix = symbol or (" " if gap else wall)
        line.append(_Span(prefix + pad_to_width(labels[name], width), style, name))
    return line


def _mark_and_role(
    scene: Scene, name: NodeId, partition: int, move: RingDiff | None
) -> tuple[str, str]:
    """Return the mark of a replica that has failed or is new, or empty strings."""
    state, glyphs = ring_state(scene), SETS[scene.glyphs]
    if state.conditions[name] == "down":
        return glyphs.dead, "bad"
    if move is not None and partition in move.gained.get(name, ()):
        return "+", "selection"
    if state.conditions[name] == "doubtful" and not state.states[name].cut_off:
        return glyphs.suspect, "warn"
    return "", ""
