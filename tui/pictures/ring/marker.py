"""The marker of a key on the ring, with a label that names the key's replicas.

The mark is at the key's exact position. The label is attached to the mark if it fits there,
in one row or in two. Otherwise it takes the nearest free place outside the ring, which
is often a corner. A small ring already lists the replicas of each partition, so the key's name
goes beside that list.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import product
from math import dist
from typing import Final, NamedTuple

from cluster.util.text_width import pad_to_width, text_width
from tui.draw.frame import DOTS_X, DOTS_Y, CellXY, Frame
from tui.draw.panel import INVERTED, Box
from tui.pictures.cluster.diagram import RingMarker
from tui.pictures.cluster.node_layout import nearby_boxes, overlaps_any
from tui.pictures.node_box import KEY_MARK
from tui.pictures.ring.band import RingGeometry, band_cells

_NAMES_WIDTH_MAX: Final = 20
"""Columns above which the names of the replicas would hide too much of the picture."""


class PlacedMarker(NamedTuple):
    """The cell of a marker on the band, and the place and the rows of its label."""

    cell: CellXY
    box: Box
    rows: tuple[str, ...]


@lru_cache(maxsize=32)
def place_ring_marker(
    band: RingGeometry,
    marker: RingMarker,
    *,
    nodes: tuple[Box, ...],
    labels: tuple[Box, ...],
    marks: tuple[Box, ...],
) -> PlacedMarker:
    """Find a place for a marker's label that covers none of the `nodes` and `labels`. Only an
    attached label may cover the band and the `marks` of the owners.
    """
    cell = band.cell_at(marker.turn)
    # A label directly above or below a card would look like a part of that card.
    obstacles = [Box(n.x, n.y - 1, n.width, n.height + 2) if n.height > 1 else n for n in nodes]
    obstacles += labels
    names = " ".join(replica.label for replica in marker.replicas)
    initials = " ".join(replica.initial for replica in marker.replicas).strip()
    lists = [text for text in (names, initials) if 0 < len(text) <= _NAMES_WIDTH_MAX]
    for wordings in (list(product(marker.labels, lists)), list(product(marker.labels, [""]))):
        for label, replicas in wordings:
            for box, rows in _attached_labels(cell, label, replicas, is_right=marker.turn < 0.5):
                # A wider label would cut through the picture.
                if box.width <= band.width // 2 and _is_free(band, box, obstacles):
                    return PlacedMarker(cell, box, rows)
        for label, replicas in wordings:
            title = f" {KEY_MARK} {label} "
            rows = (title, f" {replicas} ") if replicas else (title,)
            if box := _nearest_blank_box(band, cell, rows, [*obstacles, *marks]):
                return PlacedMarker(cell, box, rows)
    return PlacedMarker(cell, Box(*cell, 1, 1), ())


@lru_cache(maxsize=32)
def place_beside_label(
    band: RingGeometry, marker: RingMarker, label: Box, obstacles: tuple[Box, ...]
) -> PlacedMarker:
    """Place a key's name next to the `label` that already lists the replicas of its partition."""
    for rows_away, key in product((1, band.height), marker.labels):
        text = pad_to_width(f" {KEY_MARK} {key} ", label.width)
        home = label._replace(width=text_width(text))
        for box in nearby_boxes(home, home.width, rows_away):
            if _is_free(band, box, obstacles, gap=0):
                return PlacedMarker((box.x + 1, box.y), box, (text,))
    return PlacedMarker((label.x, label.y), label, ())


def _attached_labels(
    cell: CellXY, label: str, names: str, *, is_right: bool
) -> Iterator[tuple[Box, tuple[str, ...]]]:
    """Yield the labels whose mark is at `cell`, best first."""
    x, y = cell
    shapes = [(f"{label}: {names}", ""), (label, names)] if names else [(label, "")]
    for title, second in shapes:
        width = max(text_width(title) + 4, text_width(second) + 2)
        for starts_at_mark in (is_right, not is_right):
            if starts_at_mark:
                left, first = x - 1, f" {KEY_MARK} {title} "
            else:
                left, first = (
                    x + 2 - width,
                    f"{' ' * (width - 3 - text_width(title))}{title} {KEY_MARK} ",
                )
            rows = (first, f" {second} ") if second else (first,)
            yield Box(left, y, width, len(rows)), rows
            # At the edge of the picture, the label may lose its outer margin.
            if starts_at_mark:
                yield Box(left, y, width - 1, len(rows)), tuple(row.rstrip() for row in rows)
            else:
                yield Box(left + 1, y, width - 1, len(rows)), tuple(row[1:] for row in rows)


def _nearest_blank_box(
    band: RingGeometry, cell: CellXY, rows: tuple[str, ...], obstacles: list[Box]
) -> Box | None:
    width = max(map(text_width, rows))
    home = Box(cell[0] - width // 2, cell[1], width, len(rows))
    covered = band_cells(band)
    for box in nearby_boxes(home, band.width // 3, band.height // 2):
        cells = ((x, y) for y in range(box.y, box.bottom) for x in range(box.x, box.right))
        # Inside the ring, the label would look like a node.
        middle = (box.x + box.width / 2) * DOTS_X, (box.y + box.height / 2) * DOTS_Y
        is_outside = dist(middle, band.centre) > band.inner_radius
        if is_outside and _is_free(band, box, obstacles) and covered.isdisjoint(cells):
            return box
    return None


def _is_free(band: RingGeometry, box: Box, obstacles: Sequence[Box], gap: int = 1) -> bool:
    if box.x < 0 or box.y < 0 or box.right > band.width or box.bottom > band.height:
        return False
    return not overlaps_any(box, obstacles, gap)


def paint_ring_marker(frame: Frame, marker: PlacedMarker) -> list[Box]:
    """Draw a marker and its label, and return the boxes that they cover."""
    frame.text(*marker.cell, KEY_MARK, INVERTED.fg, bg=INVERTED.bg, bold=True)
    for y, row in enumerate(marker.rows, start=marker.box.y):
        text = pad_to_width(row, marker.box.width)
        frame.text(marker.box.x, y, text, INVERTED.fg, bg=INVERTED.bg, bold=True)
    return [Box(*marker.cell, 1, 1), marker.box]
