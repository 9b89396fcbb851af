"""Draws a `ClusterDiagram` in terminal cells.

Layers are drawn in order of importance: the band, walls, nodes, the key's tag, other labels, arrows,
and last the links and unnamed nodes. Every node and label reserves its cells, and later layers avoid
reserved cells, so no label overlaps another. A label that finds no room is left out.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from math import atan2, hypot, tau
from typing import Final

from cluster.util.glyphs import SETS, GlyphSet
from cluster.util.text_width import text_width
from tui.draw.frame import DOTS_X, DOTS_Y, CellStyle, CellXY, DotRaster, Frame, Point, intern_style
from tui.draw.panel import Box
from tui.pictures.cluster.diagram import Arrow, ClusterDiagram, RingMarker
from tui.pictures.cluster.node_layout import (
    FULL_CARD,
    SMALL_CARD,
    SPLIT_LABEL,
    BoxSize,
    CardContent,
    LayoutArea,
    circle_layout,
    find_free_box_near,
    netsplit_dividers,
    overlaps_any,
    spread_node_positions,
)
from tui.pictures.node_box import FILLS, KEY_MARK, NodeBox, node_bounds, paint_node
from tui.pictures.ring.band import (
    RingGeometry,
    draw_ring,
    names_all_replicas,
    paint_replica_label,
    segment_label_boxes,
)
from tui.pictures.ring.marker import paint_ring_marker, place_beside_label, place_ring_marker

_HEADS: Final[dict[GlyphSet, str]] = {
    "braille": "▶▼◀▲",
    "block": "▶▼◀▲",
    "ascii": ">v<^",
}
"""Arrowheads for four directions, clockwise from the right. A diagonal triangle would leave a gap
between itself and its line.
"""
_NAMED_MAX: Final = 14
"""Number of nodes that get a box when there are too many to name all."""
_ARROW_CELLS_MIN: Final = 3
_ROUTED_LINKS_MAX: Final = 10
Polyline = tuple[Point, ...]


@lru_cache(maxsize=16)
def draw_cluster(drawing: ClusterDiagram, width: int, height: int) -> Frame:
    """Return a cached frame with the cluster picture, in which each node is clickable."""
    return _ClusterPainter(drawing, width, height).paint()


class _ClusterPainter:
    def __init__(self, drawing: ClusterDiagram, width: int, height: int) -> None:
        self.drawing = drawing
        self.nodes = [node for side in drawing.sides for node in side]
        self.marks = marks = segment_label_boxes(width, height, drawing.segments)
        self.band = band = RingGeometry(width, height, 1 if marks else 0)
        self.frame = draw_ring(band, drawing.arcs, drawing.glyphs, drawing.segments).copy()
        self.arena = LayoutArea(
            width,
            height,
            band.inner_radius - 0.5 if drawing.arcs else height * DOTS_Y / 2,
            enclosed=bool(drawing.arcs),
            sides=tuple(map(len, drawing.sides)),
            rotation=0.5 if drawing.ranges else 0.0,
        )
        self.walls = netsplit_dividers(self.arena)
        self.reserved: list[Box] = [*self.walls, *(box for box in marks if box.width > 2)]
        self.areas: dict[str, Box] = {}

    def paint(self) -> Frame:
        self._paint_split_dividers()
        unnamed = self._paint_nodes_and_list_unplaced()
        if self.drawing.pin is not None and self.drawing.arcs:
            self._paint_ring_marker(self.drawing.pin)
        self._paint_range_names()
        self._paint_arrows()
        self._paint_links()
        self._paint_unlabelled_nodes(unnamed)
        return self.frame

    # --- labels ----------------------------------------------------------------------------------

    def _is_unoccupied(self, box: Box, *, over_ring: bool = False) -> bool:
        frame = self.frame
        if box.x < 0 or box.right > frame.width or not 0 <= box.y < frame.height:
            return False
        if not over_ring and "".join(frame.chars[box.y][max(0, box.x - 1) : box.right + 1]).strip():
            return False
        return not overlaps_any(box, self.reserved, 1)

    def _place_label(
        self, text: str, candidates: Iterable[Box], style: CellStyle, *, over_ring: bool = False
    ) -> None:
        """Write a label in the first unoccupied box in `candidates`, if there is one."""
        for box in candidates:
            if self._is_unoccupied(box, over_ring=over_ring):
                self.frame.text(box.x, box.y, text, style.fg, bg=style.bg, bold=style.bold)
                self.reserved.append(box)
                return

    def _paint_ring_marker(self, marker: RingMarker) -> None:
        frame, segments = self.frame, self.drawing.segments
        if names_all_replicas(frame.width, frame.height, segments):
            index = int(marker.turn * len(segments))
            label, replicas = self.marks[index], segments[index].replicas
            paint_replica_label(frame, label, replicas, self.drawing.glyphs, is_followed=True)
            placed = place_beside_label(self.band, marker, label, tuple(self.reserved))
        else:
            nodes = tuple(self.areas.values())
            labels = tuple(box for box in self.reserved if box not in nodes)
            placed = place_ring_marker(
                self.band, marker, nodes=nodes, labels=labels, marks=self.marks
            )
        self.reserved += paint_ring_marker(frame, placed)

    def _paint_range_names(self) -> None:
        for part in self.drawing.ranges:
            if not part.owner:
                continue
            text, span = f" {part.owner} ", part.end - part.start
            cells = (
                self.band.cell_at(part.start + span * at) for at in (0.5, 0.35, 0.65, 0.2, 0.8)
            )
            last = self.frame.width - len(text)
            places = (Box(max(0, min(last, x - len(text) // 2)), y, len(text), 1) for x, y in cells)
            self._place_label(
                text, places, CellStyle("title", "done.bg", bold=True), over_ring=True
            )

    # --- nodes and walls -------------------------------------------------------------------------

    def _paint_split_dividers(self) -> None:
        for label in self.walls[:1]:
            self.frame.text(label.x, label.y, SPLIT_LABEL, "badge", bg="bad", bold=True)
        symbol = "┃" if len(self.drawing.sides) == 2 else "█"
        for cell in self.walls[1:]:
            self.frame.text(cell.x, cell.y, symbol, "bad", bold=True)

    def _paint_node(self, node: NodeBox, box: Box) -> None:
        paint_node(self.frame, node, box, use_colour=self.drawing.colour)
        self.areas[node.name] = node_bounds(node, box)
        self.reserved.append(self.areas[node.name])

    def _paint_nodes_and_list_unplaced(self) -> list[tuple[NodeBox, Point]]:
        """Draw as many nodes as possible as labelled boxes. Return the remaining nodes with their
        positions.
        """
        content = CardContent(
            label_width=max((text_width(node.label) for node in self.nodes), default=0),
            tag_width=self.drawing.tag_width,
            with_value=tuple(node.has_value_row for node in self.nodes),
            has_details=any(node.stored or node.share or node.tags for node in self.nodes),
        )
        boxes = circle_layout(self.arena, content)
        if boxes is not None:
            for node, box in zip(self.nodes, boxes, strict=True):
                self._paint_node(node, box)
            return []
        ends = {name for arrow in self.drawing.arrows for name in (arrow.sender, arrow.receiver)}

        def label_priority(node: NodeBox) -> tuple[bool, ...]:
            has_key = node.has_value_row or any(tag.symbol == KEY_MARK for tag in node.tags)
            down = node.condition == "down"
            return has_key, node.selected, down, bool(node.symbol), node.name in ends

        homes = list(zip(self.nodes, spread_node_positions(self.arena), strict=True))
        few = len(homes) <= _NAMED_MAX
        notable = [home for home in homes if few or any(label_priority(home[0]))]
        notable.sort(key=lambda home: label_priority(home[0]), reverse=True)
        for node, point in notable[:_NAMED_MAX]:
            label_width = text_width(node.label)
            cards = (FULL_CARD, SMALL_CARD) if node.has_value_row else ()
            sizes = [BoxSize(max(width, label_width + 2), height) for width, height in cards]
            for size in (*sizes, BoxSize(label_width + 3, 1)):
                if box := find_free_box_near(self.arena, point, size, self.reserved):
                    self._paint_node(node, box)
                    break
        return [home for home in homes if home[0].name not in self.areas]

    def _paint_unlabelled_nodes(self, unnamed: list[tuple[NodeBox, Point]]) -> None:
        """Draw the nodes that have no room for a name. Each node is one symbol, or one braille dot
        if the picture is crowded.
        """
        if not unnamed:
            return
        frame, glyphs = self.frame, self.drawing.glyphs
        dense = len(unnamed) > self.arena.radius**2 / 12
        dots = DotRaster(frame.width, frame.height)
        covered, healthy = self._reserved_cells(), intern_style(CellStyle("band"))
        for node, (x, y) in unnamed:
            column, row = int(x // DOTS_X), int(y // DOTS_Y)
            if (column, row) in covered or not frame.is_blank(column, row):
                continue
            if node.condition != "up":
                frame.text(column, row, node.symbol, FILLS[node.condition])
            elif dense:
                dots.draw_dot(x, y, healthy)
                continue
            else:
                frame.set_cell(column, row, SETS[glyphs].alive, healthy)
            frame.add_hitbox(column, row, 1, 1, node.name)
        dots.copy_to_frame(frame, 0, 0, glyphs, only_blank_cells=True)

    def _reserved_cells(self) -> set[CellXY]:
        return {
            (x, y)
            for box in self.reserved
            for x in range(box.x, box.right)
            for y in range(box.y, box.bottom)
        }

    # --- links and arrows ------------------------------------------------------------------------

    def _paint_links(self) -> None:
        if not self.drawing.links:
            return
        dots, covered = DotRaster(self.frame.width, self.frame.height), self._reserved_cells()
        # Many links are drawn straight, because routing them all would delay the frame.
        nodes = tuple(self.areas.values()) if len(self.drawing.links) <= _ROUTED_LINKS_MAX else ()
        for one, other in self.drawing.links:
            if one in self.areas and other in self.areas:
                source, target = self.areas[one], self.areas[other]
                points = _route_arrow(self.arena, source, target, nodes, False, False)
                visible = [point for point in points[::2] if _cell_at(point) not in covered]
                dots.draw_dots(
                    visible, intern_style(CellStyle("faint" if self.drawing.arrows else "band"))
                )
        dots.copy_to_frame(self.frame, 0, 0, self.drawing.glyphs, only_blank_cells=True)

    def _paint_arrows(self) -> None:
        frame, glyphs = self.frame, self.drawing.glyphs
        obstacles = tuple(self.reserved[len(self.walls) :])
        pairs = {(arrow.sender, arrow.receiver) for arrow in self.drawing.arrows}
        drawn: list[tuple[Arrow, Polyline]] = []
        for arrow in self.drawing.arrows:
            source, target = self.areas.get(arrow.sender), self.areas.get(arrow.receiver)
            if source is not None and target is not None and source != target:
                two_way = (arrow.receiver, arrow.sender) in pairs
                route = _route_arrow(self.arena, source, target, obstacles, two_way, arrow.lost)
                if route:
                    drawn.append((arrow, route if arrow.lost else _trim_to_arrowhead(route)))
        if not drawn:
            return
        dots, covered = DotRaster(frame.width, frame.height), self._reserved_cells()
        thick = self.arena.radius > 34 and glyphs == "braille"
        for rank, (arrow, route) in enumerate(drawn):
            points = [p for step, p in enumerate(route) if not arrow.lost or step % 6 < 4]
            if thick:
                steep = abs(route[-1][1] - route[0][1]) > abs(route[-1][0] - route[0][0])
                points += [(x + steep, y + (not steep)) for x, y in points]
            visible = [point for point in points if _cell_at(point) not in covered]
            dots.draw_dots(visible, intern_style(CellStyle(arrow.role)), rank)
        dots.copy_to_frame(frame, 0, 0, glyphs, only_blank_cells=True)
        for arrow, route in drawn:
            self._paint_arrowhead(arrow, route, covered)
        for arrow, route in drawn:
            self._paint_arrow_label(arrow, route)

    def _paint_arrowhead(self, arrow: Arrow, route: Polyline, occupied_cells: set[CellXY]) -> None:
        head = _HEADS[self.drawing.glyphs][_final_direction_in_quarter_turns(route)]
        symbol, role = (SETS[self.drawing.glyphs].no, "bad") if arrow.lost else (head, arrow.role)
        for x, y in map(_cell_at, reversed(route)):
            if (x, y) not in occupied_cells:
                self.frame.text(x, y, symbol, role, bold=True)
                self.reserved.append(Box(x, y, 1, 1))
                occupied_cells.add((x, y))
                return

    def _paint_arrow_label(self, arrow: Arrow, route: Polyline) -> None:
        width = len(arrow.label)
        cells = [_cell_at(route[int(len(route) * at)]) for at in (0.5, 0.35, 0.65, 0.2, 0.8)]
        shifts = [(2, 0), (-width - 1, 0), (3, 0), (-width - 2, 0), (-width // 2, -1)]
        shifts += [(-width // 2, 1), (1, -1), (-width, -1), (1, 1), (-width, 1)]
        places = (Box(x + dx, y + dy, width, 1) for x, y in cells for dx, dy in shifts)
        inside = (box for box in places if self.arena.contains(box))
        self._place_label(arrow.label, inside, CellStyle(arrow.role, bold=True))


def _centre(box: Box) -> Point:
    return (box.x + box.width / 2) * DOTS_X, (box.y + box.height / 2) * DOTS_Y


def _cell_at(point: Point) -> CellXY:
    return int(point[0] // DOTS_X), int(point[1] // DOTS_Y)


def _final_direction_in_quarter_turns(route: Polyline) -> int:
    """Return the direction of the last part of a route, as a number of clockwise quarter turns.
    Zero means that the route points to the right.
    """
    (x0, y0), (x1, y1) = route[max(0, len(route) - 6)], route[-1]
    return round(atan2(y1 - y0, x1 - x0) / tau * 4) % 4


def _trim_to_arrowhead(route: Polyline) -> Polyline:
    """Shorten a route whose end is mostly vertical, so that the line meets the base of the
    arrowhead. The shortened route stops where it enters its last row. Other routes are returned
    unchanged.
    """
    if not _final_direction_in_quarter_turns(route) % 2:
        return route
    last_row = _cell_at(route[-1])[1]
    end = next((i for i in reversed(range(len(route))) if _cell_at(route[i])[1] != last_row), None)
    return route if end is None else (*route[: end + 1], (route[end][0], route[end + 1][1]))


def _parabola_points(start: Point, end: Point, bend_dots: float) -> list[Point]:
    """Return points along a parabola from `start` to `end`, about one braille dot apart.

    The middle of the parabola is `bend_dots` dots to the right of the straight line.
    """
    dx, dy = end[0] - start[0], end[1] - start[1]
    length = hypot(dx, dy) or 1.0
    steps = int(length + 1.5 * abs(bend_dots)) + 1
    points: list[Point] = []
    for step in range(steps + 1):
        t = step / steps
        aside = 4 * t * (1 - t) * bend_dots / length
        points.append((start[0] + dx * t - dy * aside, start[1] + dy * t + dx * aside))
    return points


@lru_cache(maxsize=256)
def _route_arrow(
    area: LayoutArea,
    source: Box,
    target: Box,
    obstacles: tuple[Box, ...],
    two_way: bool,
    message_lost: bool,
) -> Polyline:
    """Return the points of an arrow between two nodes.

    The straightest path that avoids the obstacles is chosen. If no path avoids them all, the least
    obstructed path is chosen. Arrows in opposite directions bend away from each other. The arrow of
    a lost message ends at the line that divides a network split.
    """
    others = [box for box in obstacles if box not in (source, target)]
    routes: dict[int, Polyline] = {}
    for bend in (3, 7, 11, -7, 16, -12) if two_way else (0, 5, -5, 9, -9, 14, -14):
        points: list[Point] = []
        cells: dict[Box, bool] = {}
        for point in _parabola_points(_centre(source), _centre(target), bend):
            cell = Box(*_cell_at(point), 1, 1)
            if cell not in cells:
                if message_lost and overlaps_any(cell, netsplit_dividers(area)):
                    break
                cells[cell] = not overlaps_any(cell, (source, target))
            if cells[cell]:
                points.append(point)
        path = [cell for cell, visible in cells.items() if visible]
        faults = sum(overlaps_any(cell, others) or not area.contains(cell) for cell in path)
        faults += max(0, _ARROW_CELLS_MIN - len(path))
        routes.setdefault(faults, tuple(points))
        if not faults:
            break
    return routes[min(routes)]
