"""The Ring panel: the slices of a small ring, or else one band with a list in its centre, and a
legend. The Overview uses the slices, but has a band of its own.

The panel answers one question: where does a key belong? The nodes and their messages are drawn
elsewhere.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.state.data.placement import PartitionLocation, locate_key
from cluster.observe.view.screen_names import ScreenName
from cluster.util.glyphs import SETS
from cluster.util.memo import IdentityCache, cached
from cluster.values.key_names import escape_key
from cluster.values.snapshot import RingTable
from tui.draw.frame import Frame, StyledSpan, StyledText
from tui.draw.panel import INVERTED, Box, first_fitting, paste_with_click_targets
from tui.draw.wrapping import wrap
from tui.explain.ring_state import highlighted_key_location, ring_state, shorten
from tui.panels.ring.band_legend import entry_lines, paint_legend_lines, short_entry
from tui.panels.ring.cluster_panel import paint_border, paint_ring_panel, ring_disagreement_legend
from tui.panels.ring.hash_marks import hash_legend, hashed_location, paint_hash_marks
from tui.panels.ring.partition_list import ListedRing, paint_partition_list
from tui.panels.ring.slice_labels import (
    balance_legend,
    draw_sliced_ring,
    explanation_legend,
    marks_legend,
    slice_geometry,
)
from tui.panels.ring.sliced_ring import SlicedRing, sliced_ring
from tui.panels.ring.summary import ClusterSummary, LegendEntry, needs_monochrome, summarise_cluster
from tui.pictures.cluster.node_layout import overlaps_any
from tui.pictures.node_box import KEY_MARK
from tui.pictures.ring.band import (
    Arc,
    RingGeometry,
    RingSegment,
    draw_ring,
    paint_replica_label,
    replica_label_boxes,
    with_full_names,
)
from tui.scene import Scene

_BAND_MIN: Final = Box(0, 0, 14, 5)
_LEGEND_ROWS: Final = 3
_LEGEND_HEIGHT_MIN: Final = 13
"""Rows inside the border from which the legend has rows of its own. Below that, it is in the border."""
_GUIDED_LEGEND_FROM: Final = 15
"""Height below which the guided demo gives the legend's rows to the slices."""
_NARROW_WIDTH_MAX: Final = 30
"""Width up to which the slices take a row of the legend."""
_LABELS_ACROSS: Final = 3
"""Number of labels that must fit across a small ring. Wider labels would hide its shape."""
_NUMBERED_MARK_RADIUS: Final = 28
"""Radius in dots from which the mark of a key has room for its partition's number."""
_MARK_KEY_WIDTH: Final = 5
_BORDER_MARGINS: Final = 5
"""Columns of the bottom border that a legend can't use."""
_EVEN: Final = IdentityCache[ClusterSummary](4)
_BANDS: Final = IdentityCache[Frame](4)


def paint_band_panel(
    frame: Frame,
    scene: Scene,
    box: Box,
    tab: ScreenName | None = "ring",
    *,
    location: PartitionLocation | None = None,
    labels_segments: bool = True,
    numbers_slices: bool = False,
    earlier_ring: RingTable | None = None,
) -> None:
    """Draw the ring, and mark `location` or by default the followed key. A cluster whose keys have
    masters has no such ring, so the panel shows its nodes instead. The replicas that
    `earlier_ring` lacked are marked as new, and by default those of a recent change.
    """
    state = ring_state(scene)
    table = state.table
    if table is None or not state.has_band:
        paint_ring_panel(frame, scene, box, tab)
        return
    followed = _followed_places(scene, location)
    has_slices = state.has_slices and labels_segments
    if has_slices:
        panel = _slices_panel(
            scene, box, tab, followed, has_numbers=numbers_slices, earlier_ring=earlier_ring
        )
        if panel is not None:
            paste_with_click_targets(frame, panel, box.x, box.y)
            return
    summary = with_even_thickness(scene, summarise_cluster(scene, earlier_ring))
    inner, hashed = box.inset(1, 1), hashed_location(scene)
    legend_rows = _LEGEND_ROWS if inner.height >= _LEGEND_HEIGHT_MIN else 0
    band_rows = min(inner.height - legend_rows, inner.width // 2)
    picture, legend = inner.split_top(band_rows)
    spare_rows = max(0, legend.height - _LEGEND_ROWS - 1) // 2
    picture = picture._replace(y=picture.y + spare_rows)
    legend = legend.split_top(spare_rows + (legend.height > _LEGEND_ROWS + 1))[1]
    entries = [entry for entry in summary.entries if entry.partitions]
    in_border = [short_entry(scene, entry) for entry in reversed(entries[legend.height :])]
    if hashed is not None and not legend.height:
        in_border.insert(0, _hash_legend_line(hashed, table, box, legend))
    paint_border(frame, box, summary, ring_disagreement_legend(scene) + in_border, tab)
    if picture.width >= _BAND_MIN.width and picture.height >= _BAND_MIN.height:
        is_uniform = summary.status_kind == "healthy" and len(entries) == 1
        place = followed[0] if followed else None
        if hashed is None:
            _paint_legend(frame, scene, legend, entries, place, suggests_selection=is_uniform)
        else:
            paint_legend_lines(frame, legend, [_hash_legend_line(hashed, table, box, legend)])
        ring = ListedRing(table, followed, summary.move)
        _paint_band(frame, scene, picture, summary, ring, has_labels=labels_segments)


def _hash_legend_line(
    hashed: PartitionLocation, table: RingTable, panel: Box, legend: Box
) -> StyledText:
    """Return the legend of a hash for the legend's rows, or for the border if there are none."""
    width = legend.width - 1 if legend.height else panel.width - _BORDER_MARGINS
    return hash_legend(hashed, table.partitions, width)


def _followed_places(
    scene: Scene, location: PartitionLocation | None
) -> tuple[PartitionLocation, ...]:
    if (hashed := hashed_location(scene)) is not None:
        return (hashed,)
    table, places = ring_state(scene).table, [location or highlighted_key_location(scene)]
    if scene.compared_key and table is not None:
        places.append(locate_key(scene.view, table, scene.compared_key))
    return tuple(place for place in places if place is not None)


def draw_slices_panel(scene: Scene, box: Box, location: PartitionLocation | None) -> Frame | None:
    """Return the panel with slices, or None if their names don't fit."""
    return _slices_panel(scene, box, "ring", _followed_places(scene, location), has_numbers=False)


def _slices_panel(
    scene: Scene,
    box: Box,
    tab: ScreenName | None,
    followed: tuple[PartitionLocation, ...],
    *,
    has_numbers: bool,
    earlier_ring: RingTable | None = None,
) -> Frame | None:
    box = Box(0, 0, box.width, box.height)
    table, inner = ring_state(scene).table, box.inset(1, 1)
    if table is None or inner.width < _BAND_MIN.width or inner.height < _LEGEND_HEIGHT_MIN:
        return None
    summary = with_even_thickness(
        scene, summarise_cluster(scene, earlier_ring, highlights_band=False)
    )
    ring = sliced_ring(scene, table, summary.move)
    is_narrow = inner.width <= _NARROW_WIDTH_MAX
    is_low = scene.is_guided and inner.height < _GUIDED_LEGEND_FROM
    size = inner.width, inner.height - (0 if is_low else _LEGEND_ROWS - is_narrow)
    is_sparse = scene.is_guided and is_narrow
    hashed = hashed_location(scene)
    picture = draw_sliced_ring(
        scene,
        summary,
        ring,
        followed,
        size=size,
        has_numbers=has_numbers,
        is_sparse=is_sparse,
        labels_keys=hashed is None,
    )
    if picture is None:
        return None
    if hashed is not None:
        picture = picture.copy()
        paint_hash_marks(picture, slice_geometry(*size), hashed, table.partitions)
    legend = _divide_slices_panel(box, picture)[1]
    if hashed is None:
        lines = slices_legend(scene, summary, ring, legend.width - 1, legend.height)
    else:
        lines = [_hash_legend_line(hashed, table, box, legend)]
    # In a split, the slices show the ring of every side.
    in_border = ring_disagreement_legend(scene) if ring.side_count == 1 else []
    return _frame_slices(
        picture, summary, box, tab, tuple(map(tuple, lines)), tuple(map(tuple, in_border))
    )


def _divide_slices_panel(box: Box, picture: Frame) -> tuple[int, Box]:
    """Return the first row of the picture, and the area of the legend."""
    inner = box.inset(1, 1)
    spare_rows = max(0, inner.height - picture.height - _LEGEND_ROWS - 1) // 2
    legend = inner.split_top(spare_rows + picture.height)[1]
    return inner.y + spare_rows, legend.split_top(legend.height > _LEGEND_ROWS + 1)[1]


@cached(by_identity=2)
def _frame_slices(
    picture: Frame,
    summary: ClusterSummary,
    box: Box,
    tab: ScreenName | None,
    legend_lines: tuple[tuple[StyledSpan, ...], ...],
    in_border: tuple[tuple[StyledSpan, ...], ...],
) -> Frame:
    """Return the picture of the slices with its legend and its border."""
    panel, lines = Frame(box.width, box.height), list(map(list, legend_lines))
    top, legend = _divide_slices_panel(box, picture)
    paste_with_click_targets(panel, picture, legend.x, top)
    paint_legend_lines(panel, legend, lines)
    paint_border(panel, box, summary, [*map(list, in_border), *lines[legend.height :]], tab)
    return panel


def slices_legend(
    scene: Scene, summary: ClusterSummary, ring: SlicedRing, width: int, rows: int
) -> list[StyledText]:
    """Return the lines of the legend of the slices. Only the problems can exceed `rows`."""
    entries = [entry for entry in reversed(summary.entries) if entry.partitions]
    problems = [entry for entry in entries if entry.arc.role != "band"]
    marks = marks_legend(scene, ring, width)
    if (
        scene.is_guided
    ):  # Elsewhere, the line would displace the explanation while it is being read.
        marks += balance_legend(summary.move, width)
    counts = entry_lines(scene, problems, width, rows)
    if scene.is_guided and not rows:  # The border has room for one line.
        return marks[-1:] or counts[:1] or [[("slice = partition", "muted")]]
    if scene.omits.ring_legend and "ring" not in scene.focus:
        return counts + marks
    free_rows = rows - len(counts + marks)
    if (
        scene.omits.ring_legend and scene.shows_experiment
    ):  # The introduction had the long explanation.
        free_rows = min(1, free_rows)
    explanation = explanation_legend(ring, width, free_rows)
    complete = explanation + entry_lines(scene, entries, width, len(entries) + 1) + marks
    return (
        complete if len(complete) <= rows and not scene.is_guided else explanation + counts + marks
    )


def with_even_thickness(scene: Scene, summary: ClusterSummary) -> ClusterSummary:
    """Return a band without notches, if its colours and the marks of the replicas show the problems."""
    if needs_monochrome(scene):
        return summary

    def even(arc: Arc) -> Arc:
        return arc._replace(weight="full") if arc.weight == "half" else arc

    def convert() -> ClusterSummary:
        entries = tuple(entry._replace(arc=even(entry.arc)) for entry in summary.entries)
        return summary._replace(arcs=tuple(map(even, summary.arcs)), entries=entries)

    return _EVEN.get(summary, None, convert)


def _paint_band(
    frame: Frame,
    scene: Scene,
    box: Box,
    summary: ClusterSummary,
    ring: ListedRing,
    *,
    has_labels: bool,
) -> None:
    state = ring_state(scene)
    states = tuple((name, each.condition, each.cut_off) for name, each in state.states.items())
    nodes = states, tuple(map(tuple, state.sides)), scene.selected
    key = ring.followed, nodes, box.width, box.height, scene.glyphs, scene.colour, has_labels
    picture = _BANDS.get_for_all(
        (summary, ring.table),
        (key, hashed_location(scene)),
        lambda: _draw_band(scene, box, summary, ring, has_labels=has_labels),
    )
    paste_with_click_targets(frame, picture, box.x, box.y)


def _draw_band(
    scene: Scene, box: Box, summary: ClusterSummary, ring: ListedRing, *, has_labels: bool
) -> Frame:
    band = RingGeometry(box.width, box.height, is_wide=True)
    picture = draw_ring(band, summary.arcs, scene.glyphs, summary.segments).copy()
    # The simpler form of a sliced ring names only the replicas of the followed key.
    replaces_slices = has_labels and ring_state(scene).has_slices
    labels = ()
    if has_labels and not replaces_slices:
        labels = _paint_segment_labels(picture, scene, band, summary.segments, ring)
    if (hashed := hashed_location(scene)) is not None:
        marks = [*labels, *paint_hash_marks(picture, band, hashed, ring.table.partitions)]
    else:
        marks = labels or [
            paint_partition_mark(picture, band, ring, each) for each in ring.followed
        ]
    radius = band.inner_radius - 1
    with_neighbours = not labels and not replaces_slices
    paint_partition_list(
        picture, scene, ring, radius=radius, obstacles=marks, with_neighbours=with_neighbours
    )
    return picture


def paint_partition_mark(
    frame: Frame,
    band: RingGeometry,
    ring: ListedRing,
    place: PartitionLocation,
    obstacles: Sequence[Box] = (),
) -> Box:
    """Mark a partition on the band, and return the place of the mark. Beside an obstacle, the
    mark has only one cell.
    """
    partition = place.partition
    if band.radius >= _NUMBERED_MARK_RADIUS:
        text = f" {KEY_MARK} {partition} "
    elif len(ring.followed) > 1:  # The centre of a small ring has room for only one key.
        text = f" {shorten(place.key, _MARK_KEY_WIDTH)} "
    else:
        text = f" {KEY_MARK} "
    centre, y = band.cell_at((partition + 0.5) / ring.table.partitions)
    x = max(0, min(centre - len(text) // 2, band.width - len(text)))
    if overlaps_any(Box(x, y, len(text), 1), obstacles):
        x, text = centre, KEY_MARK
    frame.text(x, y, text, INVERTED.fg, bg=INVERTED.bg, bold=True)
    return Box(x, y, len(text), 1)


def _paint_segment_labels(
    frame: Frame,
    scene: Scene,
    band: RingGeometry,
    segments: tuple[RingSegment, ...],
    ring: ListedRing,
) -> tuple[Box, ...]:
    """Name the replicas on each segment of a small ring. Return the places of the labels, or
    nothing if they don't fit.
    """
    followed = {place.partition for place in ring.followed}
    named = tuple(map(with_full_names, segments))
    boxes = replica_label_boxes(band, named)
    if not boxes or boxes[0].width * _LABELS_ACROSS > band.width:
        return ()
    for partition, (box, segment) in enumerate(zip(boxes, named, strict=True)):
        is_followed = partition in followed
        paint_replica_label(frame, box, segment.replicas, scene.glyphs, is_followed=is_followed)
    return boxes


def _paint_legend(
    frame: Frame,
    scene: Scene,
    box: Box,
    entries: list[LegendEntry],
    location: PartitionLocation | None,
    *,
    suggests_selection: bool,
) -> None:
    """Draw one row for each style of the band, with its number of partitions, and one for the key.
    A band in one colour shows no owners, so a further row says how to see them.
    """
    room = box.width - 4
    lines = entry_lines(scene, entries, box.width - 1, box.height)
    if location is not None and location.key:
        key = escape_key(location.key)
        variants = [f"the partition of “{key}”", shorten(key, room)]
        lines.append([(f" {KEY_MARK}", "accent"), (f" {first_fitting(variants, room)}", "muted")])
    if suggests_selection and scene.takes_keys and scene.selected is None:
        advice = wrap("shows a node's partitions", max(1, room))
        if len(lines) + len(advice) <= box.height:
            lines.append([(f" {SETS[scene.glyphs].down}", "key"), (f" {advice[0]}", "muted")])
            lines += [[(f"   {rest}", "muted")] for rest in advice[1:]]
    paint_legend_lines(frame, box, lines)
