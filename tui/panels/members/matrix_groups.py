"""The membership matrix of a large cluster, in which neighbouring nodes share a row or a column.

A cell shows the worst state that any observer of its row reports for any node of its column, so
grouping never hides a problem.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.observe.state.nodes.agreement import MemberViews, member_agreement
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted, join_spaced
from cluster.util.quantities import age
from cluster.util.text_width import text_width
from cluster.values.members import MemberState, NodeId
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, first_fitting, fit
from tui.panels.parts import state_glyph
from tui.scene import Scene

_ROUND_SIZES: Final = (1, 2, 5, 10, 20, 25, 50, 100, 250, 500, 1_000)
_WORST_FIRST: Final = (MemberState.SUSPECT, MemberState.DEAD, MemberState.REMOVED, MemberState.LEFT)
"""A suspicion comes first because it is the most recent kind of problem."""
_LABEL_WIDTH: Final = 10
_LAG_WIDTH: Final = 6
_TEXT_ROWS: Final = 4
"""Rows for the scale, the column names, the selection and the summary."""


class NodeGroups(Struct, frozen=True):
    """The grouping of nodes in the membership matrix of a large cluster. Each column is a group of
    observed nodes, and each row is a group of observers.
    """

    columns: tuple[tuple[NodeId, ...], ...]
    rows: tuple[tuple[NodeId, ...], ...]


def group_nodes_to_fit(
    names: list[NodeId], observers: list[NodeId], columns: int, rows: int
) -> NodeGroups:
    """Group adjacent nodes so that the matrix has at most `columns` columns and `rows` rows. Only
    the last group can be smaller.
    """
    return NodeGroups(_chunk_node_names(names, columns), _chunk_node_names(observers, rows))


def _chunk_node_names(names: list[NodeId], groups_max: int) -> tuple[tuple[NodeId, ...], ...]:
    needed = -(-len(names) // max(1, groups_max))
    size = next((size for size in _ROUND_SIZES if size >= needed), needed)
    return tuple(tuple(names[i : i + size]) for i in range(0, len(names), size))


def paint_grouped_matrix(frame: Frame, scene: Scene, box: Box, membership: MemberViews) -> None:
    """Draw the membership matrix of a large cluster, in which several nodes share each row and
    column.
    """
    columns = box.width - _LABEL_WIDTH - _LAG_WIDTH
    if not membership.observers or columns < 1 or box.height <= _TEXT_ROWS:
        if box.height and scene.view.nodes:
            frame.write_spans(box.x, box.y, summarize_unhealthy_nodes(membership, box.width))
        return
    names, observers = list(scene.view.nodes), list(membership.observers)
    groups = group_nodes_to_fit(names, observers, columns, box.height - _TEXT_ROWS)
    frame.text(box.x, box.y, first_fitting(_group_size_captions(scene, groups), box.width), "muted")
    x, step = box.x + _LABEL_WIDTH, min(2, columns // len(groups.columns))
    columns_per_name = 10 // step
    name_width = 1 + max(map(text_width, names))
    if name_width * len(names) <= columns:
        step, columns_per_name = name_width, 1
    right = x + step * len(groups.columns) + _LAG_WIDTH
    for column in range(0, len(groups.columns), columns_per_name):
        name = fit(groups.columns[column][0], 9)
        if x + column * step + text_width(name) < right - 3:
            frame.text(x + column * step, box.y + 1, name, "faint")
    frame.text_right(right, box.y + 1, "lag", "muted")
    y = box.y + 2
    for row in groups.rows:
        label = first_fitting([f"{row[0]}–{row[-1]}"] * (len(row) > 1), _LABEL_WIDTH - 1)
        label = label or fit(row[0] + "…" * (len(row) > 1), _LABEL_WIDTH - 1)
        frame.text(box.x, y, label, "selection" if scene.selected in row else "title", bold=True)
        _paint_cells(frame, scene, Box(x, y, step, 1), row, groups)
        since = min((at for name in row if (at := membership.stale_since(name))), default=0)
        frame.text_right(
            right, y, age(scene.now - since) if since else "–", "warn" if since else "faint"
        )
        if len(row) == 1:
            frame.add_hitbox(box.x, y, box.width, 1, row[0])
        y += 1
    for column, members in enumerate(groups.columns):
        if scene.selected is not None and scene.selected in members:
            frame.text(x + column * step, y, "^" if scene.glyphs == "ascii" else "▴", "selection")
            frame.text(box.x, y, fit(scene.selected, _LABEL_WIDTH - 1), "selection", bold=True)
    frame.write_spans(box.x, y + 1, summarize_unhealthy_nodes(membership, box.width))


def _group_size_captions(scene: Scene, groups: NodeGroups) -> list[str]:
    """Return a caption that says how many nodes share each row and column, in several lengths."""
    nodes, views = counted(len(groups.columns[0]), "node"), counted(len(groups.rows[0]), "view")
    scale = f"{nodes} per column, {views} per row"
    sample = scene.view.sample
    watched = f"; {len(sample.watched)} of {sample.nodes:,} sampled" if sample is not None else ""
    return [f"{scale}, worst state shown{watched}", f"{scale}{watched}", scale]


def _paint_cells(
    frame: Frame, scene: Scene, first_cell: Box, row_nodes: tuple[NodeId, ...], groups: NodeGroups
) -> None:
    glyphs, membership = SETS[scene.glyphs], member_agreement(scene.view, scene.now)
    differing = {
        name
        for observer in row_nodes
        if not membership.network_groups or membership.stale_since(observer)
        for name in membership.differing.get(observer, ())
    }
    for column, members in enumerate(groups.columns):
        state = _worst_state(scene, row_nodes, members)
        symbol, role = (glyphs.joining, "joining") if state is None else state_glyph(glyphs, state)
        if state is MemberState.ALIVE and not differing.isdisjoint(members):
            symbol, role = glyphs.differs, "warn"
        filled = role in ("suspect", "dead")
        x, text = first_cell.x + column * first_cell.width, symbol.ljust(first_cell.width)
        frame.text(x, first_cell.y, text, "badge" if filled else role, bg=role if filled else "")


def _worst_state(
    scene: Scene, observers: tuple[NodeId, ...], members: tuple[NodeId, ...]
) -> MemberState | None:
    """Return the worst membership state that any node in `observers` reports for any node in
    `members`. Return None if an observer doesn't know one of the members.
    """
    states: set[MemberState] = set()
    for observer in observers:
        beliefs = scene.view.nodes[observer].beliefs
        for name in members:
            belief = beliefs.get(name)
            if belief is not None:
                states.add(belief.state)
            elif name != observer:
                return None
    return next((state for state in _WORST_FIRST if state in states), MemberState.ALIVE)


def summarize_unhealthy_nodes(membership: MemberViews, width: int) -> StyledText:
    """List the nodes that the majority doesn't consider alive."""
    by_state: dict[str, list[NodeId]] = {}
    for name, subject in membership.subjects.items():
        if subject.majority is not None and subject.majority.state is not MemberState.ALIVE:
            by_state.setdefault(subject.majority.state.name.lower(), []).append(name)
    states = "; ".join(f"{join_spaced(names)} {word}" for word, names in by_state.items())
    majority = f"majority view: {states or 'all nodes alive'}"
    text = majority if membership.observers else "no node reports"
    return [(fit(text, width), "warn" if states else "muted")]
