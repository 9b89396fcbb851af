"""The Ownership table: one row per node and one column per partition.

The table never samples. If there are more partitions than columns, each column covers a run of
partitions, and its mark says whether the node has a replica of all of them or only of some. With two
partitions per column, each has half of the cell. During a split, the rows are grouped by side.
A ring of slices has a table with wide columns, which is in `slice_table`.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from cluster.observe.state.assessment import assess
from cluster.observe.state.data.placement import (
    PartitionLocation,
    RingDiff,
    partitions_by_node,
    primary_partitions_by_node,
)
from cluster.util.glyphs import SETS, GlyphSet
from cluster.util.grammar import counted
from cluster.util.text_width import text_width
from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.draw.frame import Frame, StyledSpan, StyledText
from tui.draw.panel import Box, RemainingBox, TextVariants, first_fitting, paint_panel
from tui.explain.ring_state import (
    RingState,
    choose_rows_by_side,
    choose_visible_nodes,
    displayed_move,
    highlighted_key_location,
    ring_state,
    rows_by_side,
    table_labels,
)
from tui.panels.ownership.node_roles import paint_roles_panel
from tui.panels.ownership.slice_table import paint_slice_table
from tui.panels.parts import paint_wall_row
from tui.panels.ring.outdated import OWNERSHIP_ROLES
from tui.pictures.node_box import KEY_MARK, Condition
from tui.scene import Scene

_SUBTITLE: Final = "the ring, unrolled"
_FURTHER_WALLS_MAX: Final = 1
_PARTIAL: Final = "▒"
_HEIGHTS: Final = "▁▂▃▄▅▆"
_COLUMNS_MIN: Final = 64
"""Columns that the partitions get before the names become whole."""
_HALVES: Final = {(True, False): "▖", (False, True): "▗", (True, True): "▄"}


class _Row(NamedTuple):
    name: NodeId
    label: str
    condition: Condition
    selected: bool
    owned: frozenset[int]
    copied: frozenset[int]
    """The owned partitions whose master is another node."""
    filling: frozenset[int]
    divided: frozenset[int]
    """The owned partitions that another side of a split stores too."""
    gained: frozenset[int] = frozenset()


class _Grid(NamedTuple):
    """The mapping of partitions to columns."""

    partitions: int
    slots: int
    left: int
    per_column: int
    cells: int
    """Width of one column."""
    halves: bool = False
    """Whether each half of a cell shows one partition."""
    heights: bool = False
    """Whether the height of a mark shows how many of the column's partitions the node stores."""
    is_quiet: bool = False
    """Whether the table omits the counts, and draws the healthy replicas in grey."""

    @property
    def column_count(self) -> int:
        return -(-self.partitions // self.per_column)

    @property
    def right_edge_x(self) -> int:
        return self.left + self.column_count * self.cells

    @property
    def healthy_role(self) -> str:
        return "faint" if self.is_quiet else "band"

    def partition_x(self, partition: int) -> int:
        return self.left + partition // self.per_column * self.cells


def ownership_panel_size(scene: Scene) -> tuple[int, int]:
    """Return the width and height of a panel that shows every partition and every node."""
    state = ring_state(scene)
    if state.table is None:
        return 0, len(state.states) + 3
    labels = table_labels(scene, 0)
    width = max(map(text_width, labels.values()), default=0) + state.table.partitions + 4
    # The first wall can take the row of the partition numbers.
    further_walls = min(max(0, len(state.sides) - 2), _FURTHER_WALLS_MAX)
    return width, len(state.owned) + 3 + further_walls


def paint_ownership_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the Ownership table, or the role of each node if the cluster has no partitions."""
    paint_ownership(frame, scene, box, highlighted_key_location(scene))


def paint_ownership(
    frame: Frame,
    scene: Scene,
    box: Box,
    highlighted: PartitionLocation | None,
    move: RingDiff | None = None,
) -> RemainingBox:
    """Draw the Ownership panel with the column of one partition highlighted, and return the rows
    that the table leaves free. A table of slices marks `move`, or by default a recent change.
    """
    state, full = ring_state(scene), box._replace(height=0)
    ring = state.table
    if ring is None:
        paint_roles_panel(frame, scene, box)
        return full
    if state.has_slices:
        return paint_slice_table(
            frame, scene, box, ring, highlighted, move or displayed_move(scene)
        )
    width, height = box.width - 3, box.height - 2  # The table also uses the right margin.
    labels, grid = _labels_and_grid(scene, ring, width)
    status = _scale_texts(ring, grid)
    has_two_rings = state.owned != partitions_by_node(ring)
    if has_two_rings and height < len(state.owned) + max(
        2, len(state.sides) + 1
    ):  # The caption has no room.
        status = ["one ring per side"]
    subtitle, legend = (
        _SUBTITLE if state.has_ring else "",
        _ownership_legend(scene, ring, grid),
    )
    paint_panel(frame, box, "Ownership", subtitle=subtitle, status=status, legend=legend)
    if height < 2 or width - grid.left < 8 or min(box.x, box.y) < 0:
        return full
    members = [name for name in state.states if name in state.owned]
    has_axis = not state.sides or height >= len(members) + len(state.sides)
    replicas_of_key = highlighted.replicas if highlighted else ()
    names = choose_rows_by_side(scene, members, height - has_axis, replicas_of_key)
    rows = tuple(
        None if name is None else _build_node_row(scene, state, ring, name, labels[name])
        for name in names
    )
    hidden = len(set(members).difference(names))
    notes = _caption_variants(ring, grid, hidden)
    if not hidden and has_two_rings:
        notes = "Each side has its own ring, and a row shows the node's own.", "one ring per side"
    partition = highlighted.partition if highlighted else None
    table = _draw_table(
        grid, rows, partition, notes, scene.glyphs, width, height, has_axis=has_axis
    )
    _paste_table(frame, table, box, names, has_axis=has_axis)
    return box.inset(2, 1).split_top(len(rows) + has_axis + 1)[1]


def paint_quiet_ownership(
    frame: Frame, scene: Scene, box: Box, highlighted: PartitionLocation | None
) -> None:
    """Draw the table for a screen whose bars have the counts. The nodes get rows before the walls
    and the axis do.
    """
    state, move = ring_state(scene), displayed_move(scene)
    if (ring := state.table) is None:
        return
    width, height = box.width - 3, box.height - 2
    labels, grid = _labels_and_grid(scene, ring, width)
    grid = grid._replace(is_quiet=True)
    legend, members = _ownership_legend(scene, ring, grid), list(state.states)
    new = [*(move.joined if move else ()), *(highlighted.replicas if highlighted else ())]
    shown = choose_visible_nodes(scene, members, height, (), new=new)
    names = rows_by_side(scene, shown)
    free = height - (len(shown) < len(members))
    if len(names) > free:
        names = [name for name in names if name is not None]
    rows: list[_Row | None] = []
    for name in names:
        row = None if name is None else _build_node_row(scene, state, ring, name, labels[name])
        if row is not None and move is not None:
            row = row._replace(gained=move.gained.get(row.name, frozenset()))
        rows.append(row)
    if move is not None and move.replicas and scene.colour:
        legend.append([("■", "accent"), (" new replica", "muted")])
    status = _scale_texts(ring, grid)
    paint_panel(frame, box, "Ownership", subtitle=_SUBTITLE, status=status, legend=legend)
    notes = _caption_variants(ring, grid, len(members) - len(shown)) if free < height else ()
    partition, has_axis = highlighted.partition if highlighted else None, len(names) < free
    table = _draw_table(
        grid, tuple(rows), partition, notes, scene.glyphs, width, height, has_axis=has_axis
    )
    _paste_table(frame, table, box, names, has_axis=has_axis)


def _paste_table(
    frame: Frame, table: Frame, box: Box, names: Sequence[NodeId | None], *, has_axis: bool
) -> None:
    frame.paste(table, box.x + 2, box.y + 1)
    for y, name in enumerate(names, start=box.y + 1 + has_axis):
        if name is not None:
            frame.add_hitbox(box.x + 2, y, table.width, 1, name)


def _labels_and_grid(scene: Scene, ring: RingTable, width: int) -> tuple[dict[str, str], _Grid]:
    labels = table_labels(scene, width - min(ring.partitions, _COLUMNS_MIN) - 1)
    left = max(map(text_width, labels.values()), default=0) + 1
    room = max(1, width - left)
    cells = 2 if room >= 2 * ring.partitions + 4 else 1
    grid = _Grid(ring.partitions, ring.slots, left, -(-ring.partitions // room), cells)
    if not ring.led and scene.colour and scene.glyphs != "ascii":
        grid = grid._replace(halves=grid.per_column == 2, heights=grid.per_column > 2)
    return labels, grid


def _scale_texts(ring: RingTable, grid: _Grid) -> list[str]:
    unit = counted(grid.per_column, "partition")
    if ring.slots:
        unit = counted(grid.per_column * ring.slots // ring.partitions, "slot")
    return [f"one column = {unit}", f"{unit}/column"]


def _build_node_row(
    scene: Scene, state: RingState, ring: RingTable, name: NodeId, label: str
) -> _Row:
    node, owned = scene.view.nodes.get(name), state.owned.get(name, frozenset[int]())
    copied = owned - primary_partitions_by_node(ring)[name] if ring.led else frozenset[int]()
    filling = frozenset(node.filling_partitions if node else ())
    condition = state.conditions[name]
    divided = owned & assess(scene.view, scene.now).divided
    return _Row(name, label, condition, name == scene.selected, owned, copied, filling, divided)


def _replica_symbol(glyphs: GlyphSet) -> str:
    return "=" if glyphs == "ascii" else "□"


def _ownership_legend(scene: Scene, ring: RingTable, grid: _Grid) -> list[StyledText]:
    entries: list[tuple[str, str, str]] = []
    if ring.led:
        entries += [("■", "band", "master"), (_replica_symbol(scene.glyphs), "band", "replica")]
    if grid.heights:
        entries.append((_HEIGHTS[1::2], grid.healthy_role, "share of the column"))
    elif grid.per_column > 1 and not grid.halves:
        entries.append((_PARTIAL, grid.healthy_role, "part of the column"))
    if assess(scene.view, scene.now).divided:
        entries.append(("■", "warn", "stored on several sides"))
    if any(node.filling_partitions for node in scene.view.nodes.values()):
        entries.append((SETS[scene.glyphs].joining, "warn", "being transferred"))
    return [[(mark, role), (f" {text}", "muted")] for mark, role, text in entries]


def _caption_variants(ring: RingTable, grid: _Grid, hidden_node_count: int) -> TextVariants:
    """Return the caption below the table, in several lengths."""
    if hidden_node_count:
        more = counted(hidden_node_count, "more node")
        return f"{more}; a selected node is always listed", more
    marks = counted(ring.replicas, "mark")
    if ring.led or grid.per_column > 1:
        return (f"{marks} per partition",) if grid.halves else ()
    return (
        f"Every column has {marks}: one for each replica of the partition.",
        f"{marks} per column",
    )


def _ownership_symbol(row: _Row, partitions: Collection[int], glyphs: GlyphSet) -> StyledSpan:
    """Return the symbol and the colour role that show whether a node stores a range of partitions."""
    owned = row.owned.intersection(partitions)
    if not owned:
        return "." if glyphs == "ascii" else "·", "border"
    role = "selection" if row.selected and row.condition == "up" else OWNERSHIP_ROLES[row.condition]
    if role == "band" and not owned.isdisjoint(row.divided):
        role = "warn"
    if role == "band" and not owned.isdisjoint(row.gained):
        role = "accent"
    if len(owned) < len(partitions) or 0 < len(owned & row.copied) < len(owned):
        return _PARTIAL, role
    if row.condition == "down":
        return SETS[glyphs].dead, role
    if not owned.isdisjoint(row.filling):
        return "~" if glyphs == "ascii" and len(partitions) > 1 else SETS[glyphs].joining, "warn"
    return _replica_symbol(glyphs) if owned <= row.copied else "■", role


@lru_cache(maxsize=4)
def _draw_ownership_cells(
    grid: _Grid, rows: tuple[_Row | None, ...], glyphs: GlyphSet, width: int
) -> Frame:
    frame = Frame(width, len(rows))
    for y, row in enumerate(rows):
        if row is None:
            paint_wall_row(frame, 0, y, grid.right_edge_x, glyphs)
            continue
        if row.selected:
            frame.text(0, y, row.label, "badge", bg="selection", bold=True)
        else:
            role = "title" if row.condition == "up" else OWNERSHIP_ROLES[row.condition]
            frame.text(0, y, row.label, role, bold=True)
        for start in range(0, grid.partitions, grid.per_column):
            run = range(start, min(grid.partitions, start + grid.per_column))
            symbol, role = _ownership_symbol(row, run, glyphs)
            if grid.halves and symbol in ("■", _PARTIAL, SETS[glyphs].dead):
                symbol = _HALVES[start in row.owned, start + 1 in row.owned]
            elif grid.heights and symbol in ("■", _PARTIAL, SETS[glyphs].dead):
                share = len(row.owned.intersection(run)) * len(_HEIGHTS) // len(run)
                symbol = _HEIGHTS[max(0, share - 1)]
            frame.text(
                grid.partition_x(start), y, symbol, grid.healthy_role if role == "band" else role
            )
        if not grid.slots and not grid.is_quiet:
            _paint_replica_count(frame, grid.right_edge_x + 1, y, row)
    return frame


def _paint_replica_count(frame: Frame, x: int, y: int, row: _Row) -> None:
    """Draw the number of replicas that a node stores. The wording depends only on the available
    width, so all rows match.
    """
    text, room, down = f"{len(row.owned):>3}", frame.width - x - 1, row.condition == "down"
    if room >= len("000 replicas"):
        text += " replicas"
    frame.text(x, y, first_fitting([text], room), "bad" if down else "muted")


@lru_cache(maxsize=8)
def _draw_table(
    grid: _Grid,
    rows: tuple[_Row | None, ...],
    highlighted_partition: int | None,
    caption: TextVariants,
    glyphs: GlyphSet,
    width: int,
    height: int,
    *,
    has_axis: bool,
) -> Frame:
    frame, top = Frame(width, height), int(has_axis)
    if has_axis:
        _paint_partition_axis(frame, grid, highlighted_partition)
    frame.paste(_draw_ownership_cells(grid, rows, glyphs, width), 0, top)
    if highlighted_partition is not None:
        for y, row in enumerate(rows, start=top):
            if row is None:
                continue
            mark, role = _ownership_symbol(row, [highlighted_partition], glyphs)
            if (
                highlighted_partition in row.owned
                and row.condition != "down"
                and highlighted_partition not in row.filling
            ):
                mark, role = KEY_MARK, "accent"
            frame.text(
                grid.partition_x(highlighted_partition), y, mark, role, bg="bar.bg", bold=True
            )
    frame.text(grid.left, len(rows) + top, first_fitting(caption, width - grid.left), "faint")
    return frame


def _paint_partition_axis(frame: Frame, grid: _Grid, highlighted_partition: int | None) -> None:
    """Draw partition numbers along the Ownership table. The highlighted column is labelled first.
    The first, last and quarter positions are labelled where there is room.
    """
    size = grid.slots // grid.partitions or 1
    quarters = [0, grid.partitions - 1, *(grid.partitions * n // 4 for n in (2, 1, 3))]
    for partition in (
        quarters if highlighted_partition is None else [highlighted_partition, *quarters]
    ):
        number = partition * size + (size - 1 if partition == grid.partitions - 1 else 0)
        text = KEY_MARK if partition == highlighted_partition and grid.slots else str(number)
        x = min(grid.partition_x(partition), max(grid.left, grid.right_edge_x - len(text)))
        if not "".join(frame.chars[0][x - 1 : x + len(text) + 1]).strip():
            frame.text(x, 0, text, "accent" if partition == highlighted_partition else "faint")
