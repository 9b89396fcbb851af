"""Marks the start of the ring and the position of a key's hash, for the guided demo.

The key's mark replaces the usual mark of its partition, so its `◆` can be on the band itself.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import tau
from typing import Final, NamedTuple

from cluster.observe.state.data.placement import HASH_COUNT, PartitionLocation, hash_position_text
from cluster.values.key_names import escape_key
from tui.draw.frame import ColourRole, Frame, StyledText
from tui.draw.panel import Box, first_fitting
from tui.explain.ring_state import highlighted_key_location, shorten
from tui.pictures.cluster.node_layout import overlaps_any
from tui.pictures.node_box import KEY_MARK
from tui.pictures.ring.band import RingGeometry
from tui.scene import Scene

_CELL_RADIUS_DOTS: Final = 2.5
"""The largest distance between a point and the centre of its cell."""
_KEY_WIDTHS: Final = (24, 12, 6)


class _Label(NamedTuple):
    x: int
    y: int
    text: str


def hashed_location(scene: Scene) -> PartitionLocation | None:
    """Return the key whose hash the current step marks, if it marks one."""
    return highlighted_key_location(scene) if scene.step_picture.marks_hash else None


def hash_legend(location: PartitionLocation, partitions: int, width: int) -> StyledText:
    figure = hash_position_text(location.key, partitions)
    keys = [shorten(escape_key(location.key), key_width) for key_width in _KEY_WIDTHS]
    equations = [f"hash({key}) = {figure}" for key in keys]
    variants = [f"{equations[0]} of the ring", *equations, f"hash = {figure}"]
    return [(first_fitting(variants, width), "")]


def paint_hash_marks(
    frame: Frame, band: RingGeometry, location: PartitionLocation, partitions: int
) -> list[Box]:
    """Draw both marks on a picture of the ring, and return their places. No mark covers a name."""
    names = [Box(hit.x, hit.y, hit.width, hit.height) for hit in frame.hits]
    turn = _turn_inside_partition(band, location, partitions)
    x, y = band.cell_at(turn)
    frame.text(x, y, KEY_MARK, "badge", bg="accent", bold=True)
    marks = [Box(x, y, 1, 1)]
    figure = hash_position_text(location.key, partitions)
    labels = _figure_labels(x, y, figure, prefers_right=turn < 0.5)
    marks += _paint_first_free(frame, labels, names, "accent")
    marks += _paint_first_free(frame, _start_labels(band), [*names, *marks], "selection")
    return marks


def _turn_inside_partition(
    band: RingGeometry, location: PartitionLocation, partitions: int
) -> float:
    """Return the hash as a fraction of the circle. A hash beside a boundary moves inwards, so that
    its cell doesn't belong to the next partition.
    """
    margin = min(0.5 / partitions, _CELL_RADIUS_DOTS / (tau * band.inner_radius))
    start, end = location.partition / partitions, (location.partition + 1) / partitions
    return max(start + margin, min(location.hash / HASH_COUNT, end - margin))


def _figure_labels(x: int, y: int, figure: str, *, prefers_right: bool) -> Iterator[_Label]:
    """Yield the places for the figure of a mark at (x, y), best first."""
    for padding in (" ", ""):
        text = padding.join(("", KEY_MARK, figure, ""))
        on_right = _Label(x - len(padding), y, text)
        text = padding.join(("", figure, KEY_MARK, ""))
        on_left = _Label(x + len(padding) + 1 - len(text), y, text)
        yield from (on_right, on_left) if prefers_right else (on_left, on_right)
    for row in (y + 1, y - 1):
        for shift in range(len(figure)):
            yield _Label(x - shift, row, figure)


def _start_labels(band: RingGeometry) -> Iterator[_Label]:
    """Yield the places for the label at the top of the ring, best first."""
    x, y = band.cell_at(0)
    yield _Label(x - 2, y, " 0% ▶ ")
    for shift in (-1, 0, -2, 1, -3):
        yield _Label(x + shift, y, "0%")


def _paint_first_free(
    frame: Frame, labels: Iterable[_Label], obstacles: Sequence[Box], role: ColourRole
) -> list[Box]:
    """Draw the first label that has room, and return its place. The result is empty if none has."""
    for x, y, text in labels:
        box = Box(x, y, len(text), 1)
        is_inside = x >= 0 and box.right <= frame.width and 0 <= y < frame.height
        if is_inside and not overlaps_any(box, obstacles):
            frame.text(x, y, text, "badge", bg=role, bold=True)
            return [box]
    return []
