"""Writes the names in the slices of a small ring, and the legend of their marks.

 n4          n1│n5         A slice lists its replicas in order of preference. A symbol before
✕n1          n2│           a name shows a problem or a new replica. In a split, the names
+n6                        stand on their sides of a wall.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from itertools import product, zip_longest
from typing import Final, NamedTuple

from cluster.observe.state.data.placement import PartitionLocation, RingDiff
from cluster.observe.state.nodes.diagnoses import FAILED_DISK
from cluster.util.glyphs import SETS
from cluster.util.grammar import join_spaced
from cluster.util.memo import IdentityCache
from cluster.util.text_width import text_width
from cluster.values.key_names import escape_key
from tui.draw.frame import CellStyle, Frame, StyledText
from tui.draw.panel import INVERTED, first_fitting
from tui.explain.ring_state import (
    ring_state,
    short_node_labels,
    shorten,
)
from tui.panels.ring.sliced_ring import (
    REPLICA_ROLES,
    ReplicaState,
    SlicedRing,
    SliceReplica,
    replica_symbol,
)
from tui.panels.ring.summary import ClusterSummary
from tui.pictures.node_box import KEY_MARK
from tui.pictures.ring.band import RingGeometry
from tui.pictures.ring.slices import Slice, SliceRow, SliceText, draw_slices
from tui.scene import Scene

_LABEL_WIDTHS: Final = (11, 7, 5)
_KEY_WIDTHS: Final = (20, 14, 10, 7, 5)
_STRETCH_MAX: Final = 1.2
"""Ratio of height to width up to which a narrow ring grows to make room for its names."""
_STRETCHED_WIDTH_MAX: Final = 30
_NUMBERED_ROWS_MIN: Final = 21
"""Height of a ring from which a fourth row in each slice stays clear of the spokes."""
_WALL_STYLE: Final = CellStyle("bad", bold=True)
_BLANK: Final = CellStyle()


_PICTURES: Final = IdentityCache[Frame | None](8)


def draw_sliced_ring(
    scene: Scene,
    summary: ClusterSummary,
    ring: SlicedRing,
    followed: tuple[PartitionLocation, ...],
    *,
    size: tuple[int, int],
    has_numbers: bool = False,
    is_sparse: bool = False,
    labels_keys: bool = True,
) -> Frame | None:
    """Return a cached picture of at most `size`, or None if the names don't fit. With `has_numbers`,
    each slice starts with its partition's number if there is room. With `is_sparse`, a slice without
    a followed key names only the replicas that have a symbol. Without `labels_keys`, a followed
    key only highlights the names in its slice.
    """

    def draw() -> Frame | None:
        geometry = slice_geometry(*size)
        keys = {each.partition: _key_labels(followed, each.partition) for each in followed}
        named = _without_plain_names(ring, keys) if is_sparse and keys else ring
        for form in _forms(
            scene, has_numbers=has_numbers and geometry.height >= _NUMBERED_ROWS_MIN
        ):
            slices = tuple(
                Slice(
                    arc,
                    _rows(scene, form, named, partition, partition in keys),
                    keys.get(partition, ()) if labels_keys else (),
                )
                for partition, arc in enumerate(summary.arcs)
            )
            if picture := draw_slices(geometry, slices, scene.glyphs):
                return picture
        return None

    options = size, has_numbers, is_sparse, labels_keys
    key = followed, options, scene.selected, scene.glyphs, len(scene.view.nodes)
    return _PICTURES.get_for_all((summary, ring), (key, scene.label_width), draw)


def _without_plain_names(ring: SlicedRing, kept: Container[int]) -> SlicedRing:
    partitions = (
        tuple(each for each in replicas if partition in kept or each.state != "up")
        for partition, replicas in enumerate(ring.partitions)
    )
    return ring._replace(partitions=tuple(partitions))


def slice_geometry(width: int, height: int) -> RingGeometry:
    """Return the largest ring that fits. Only a narrow ring is taller than it is wide."""
    stretch = 1.0
    if width <= _STRETCHED_WIDTH_MAX:
        stretch = max(1.0, min(2 * height, int(width * _STRETCH_MAX) // 2 * 2) / max(1, width))
    rows = min(height, round(width * stretch / 2))
    if rows > _NUMBERED_ROWS_MIN:  # A large ring can afford a margin.
        rows = min(rows, (width - 2) // 2)
    if rows % 2 == 0:  # The horizontal spokes need a row of their own.
        rows += 1 if rows < min(height, _NUMBERED_ROWS_MIN) else -1
    return RingGeometry(width, rows, is_wide=True, stretch=stretch, has_slices=True)


class _Form(NamedTuple):
    """One of the ways to write the names, from roomy to narrow."""

    labels: dict[str, str]
    is_padded: bool
    has_number: bool


def _forms(scene: Scene, *, has_numbers: bool) -> Iterator[_Form]:
    numbers = (True, False) if has_numbers else (False,)
    for width, has_number, is_padded in product(_LABEL_WIDTHS, numbers, (True, False)):
        labels = short_node_labels(scene, width)
        if not any(label.lstrip("…").isdigit() and label != name for name, label in labels.items()):
            yield _Form(labels, is_padded, has_number)


def _rows(
    scene: Scene, form: _Form, ring: SlicedRing, partition: int, is_followed: bool
) -> tuple[SliceRow, ...]:
    """Return the rows of one slice."""
    replicas = ring.partitions[partition]
    sides = sorted({each.side for each in replicas})
    if ring.side_count == 2:  # An empty side shows on which side of the wall the others are.
        sides = [0, 1]
    columns = [
        _column(scene, form, [each for each in replicas if each.side == side], ring, is_followed)
        for side in sides
    ]
    wall = SliceText("|" if scene.glyphs == "ascii" else "┃", _WALL_STYLE)
    rows: list[SliceRow] = []
    for cells in zip_longest(*columns):
        row: list[SliceText] = []
        for column, cell in zip(columns, cells, strict=True):
            blank = SliceText(" " * text_width(column[0].text) if column else "", _BLANK)
            row += [wall, cell or blank]
        rows.append(tuple(row[1:]))
    if form.has_number:
        # The key's label takes the outer end of the block.
        is_upper = not 0.25 <= (partition + 0.5) / len(ring.partitions) <= 0.75
        indent = " " * (ring.side_count == 1)
        number = (SliceText(f"{indent}#{partition}", CellStyle("faint")),)
        rows = [*rows, number] if is_upper else [number, *rows]
    return tuple(rows)


def _column(
    scene: Scene, form: _Form, replicas: Sequence[SliceReplica], ring: SlicedRing, is_followed: bool
) -> list[SliceText]:
    """Return the names of the replicas on one side, with equal widths."""
    symbols = [replica_symbol(each.state, scene.glyphs) for each in replicas]
    is_split = ring.side_count > 1
    # Without a split, a name stays in its place when it gets a symbol.
    symbol_width = 1 if any(symbols) or not is_split else 0
    label_width = max((text_width(form.labels[each.node]) for each in replicas), default=0)
    cells: list[SliceText] = []
    for replica, symbol in zip(replicas, symbols, strict=True):
        is_selected = replica.node == scene.selected
        if is_selected and not symbol and symbol_width:
            symbol = SETS[scene.glyphs].here
        label = form.labels[replica.node]
        padding = label_width - text_width(label) + (form.is_padded and not is_split)
        style = _name_style(replica.state, is_selected=is_selected, is_followed=is_followed)
        text = symbol.ljust(symbol_width) + label + " " * padding
        cells.append(SliceText(text, style, replica.node))
    return cells


def _name_style(state: ReplicaState, *, is_selected: bool, is_followed: bool) -> CellStyle:
    """Return the style of a name. A selected name keeps the colour of its state, and is underlined."""
    mark = "link" if is_selected else ""
    if state != "up":
        return CellStyle("badge", REPLICA_ROLES[state], bold=True, mark=mark)
    if is_selected:
        return CellStyle("badge", "selection", bold=True, mark=mark)
    return INVERTED if is_followed else CellStyle("plain", bold=True)


def _key_labels(followed: Sequence[PartitionLocation], partition: int) -> tuple[str, ...]:
    """Return the wordings of the label of a followed partition, longest first."""
    keys = [escape_key(each.key) for each in followed if each.key and each.partition == partition]
    if not keys:
        return (f" {KEY_MARK} ",)
    # The cards also name a key by its last part.
    last_parts = [key.rpartition("/")[2] or key for key in keys]
    names = [" ".join(shorten(key, width) for key in last_parts) for width in _KEY_WIDTHS]
    if len(keys) == 1:  # A word is clearer than a fragment, and the cards have the key's name.
        names = [names[0], "key"]
    texts = (text for name in names for text in (f" {KEY_MARK} {name} ", f"{KEY_MARK}{name}"))
    return tuple(dict.fromkeys(texts))


def marks_legend(scene: Scene, ring: SlicedRing, width: int) -> list[StyledText]:
    """Return a line for the wall, and for each symbol that isn't self-explanatory."""
    lines: list[StyledText] = []
    if ring.side_count > 1:
        sides = ring_state(scene).sides
        wall = "|" if scene.glyphs == "ascii" else "┃"
        names = f" {wall} ".join(join_spaced(side, 4) for side in sides)
        variants = [f"is the split: {names}", "marks the split"]
        lines.append([(f" {wall}", "bad"), (f" {first_fitting(variants, width - 3)}", "muted")])
    meanings: dict[ReplicaState, list[str]] = {
        "new": ["marks a new replica", "new replica"],
        "lagging": ["marks a node that is missing writes", "is missing writes"],
        "doubtful": ["marks a node that may be down", "may be down"],
    }
    nodes = ring_state(scene).states
    doubtful = (nodes[e.node] for each in ring.partitions for e in each if e.state == "doubtful")
    if all(state.diagnosis in FAILED_DISK for state in doubtful):
        meanings["doubtful"] = ["marks a node with a failing disk", "failing disk"]
    states = {each.state for replicas in ring.partitions for each in replicas}
    for state, variants in meanings.items():
        if state in states:
            symbol, text = replica_symbol(state, scene.glyphs), first_fitting(variants, width - 3)
            lines.append([(f" {symbol}", REPLICA_ROLES[state]), (f" {text}", "muted")])
    return lines


def balance_legend(move: RingDiff | None, width: int) -> list[StyledText]:
    """Explain why an old node has gained a replica in a join, if one has."""
    if move is None or not move.joined or move.left:
        return []
    takers = [name for name, gained in move.gained.items() if gained and name not in move.joined]
    if not takers:
        return []
    mark = f"+{takers[0]}" if len(takers) == 1 else "+ on old nodes"
    text = first_fitting(["evens out the load", "evens the load"], width - text_width(mark) - 3)
    return [[(mark, REPLICA_ROLES["new"]), (f" {text}", "muted")]] if text else []


def explanation_legend(ring: SlicedRing, width: int, rows: int) -> list[StyledText]:
    """Return the longest explanation of the slices that fits, or nothing."""
    count = len(ring.partitions)
    variants = (
        ("A slice is a partition of the keys,", "with the nodes that store it."),
        ("A slice is a partition,", "with the nodes that store it."),
        (f"{count} partitions, each" if count > 1 else "1 partition,", "with its replicas"),
        ("A slice names the nodes that store it.",),
        ("A slice names its replicas.",),
    )
    for lines in variants:
        if len(lines) <= rows and max(map(len, lines)) <= width:
            return [[(line, "muted")] for line in lines]
    return []
