"""The membership matrix as filled tiles: one row per observer, and one column per observed node."""

from __future__ import annotations

from string import ascii_letters
from typing import Final, NamedTuple

from cluster.observe.state.assessment import assess
from cluster.observe.state.data.coverage import has_left
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import (
    MemberViews,
    disagrees_with_majority,
    member_agreement,
)
from cluster.observe.state.nodes.liveness import announced_stops
from cluster.observe.state.nodes.member_views import agreeing_peer_counts
from cluster.observe.state.system import engine_info, has_suspect_state
from cluster.observe.view.model import NodeView
from cluster.observe.view.node_labels import abbreviate_name, abbreviate_names
from cluster.util.glyphs import SETS
from cluster.util.grammar import join_spaced
from cluster.util.text_width import clip, fitting_suffix, text_width
from cluster.values.members import MemberState, NodeId
from tui.draw.frame import Frame, StyledText, StyledVariants
from tui.draw.panel import Box, first_fitting, fit, paint_panel
from tui.explain.ring_state import sides_in_order
from tui.panels.members.matrix_groups import paint_grouped_matrix
from tui.panels.members.table import current_master_cell
from tui.panels.parts import node_name_colour, paint_master_symbol, state_glyph
from tui.scene import Scene

FIXED_ROWS: Final = 3
"""Rows of the panel besides the tiles: the border and the column names."""
_FIXED_COLUMNS: Final = 10
"""Columns of a narrow panel besides the tiles: the border and the row names."""
_TILE_WIDTH_MAX: Final = 20
_TILE_HEIGHT_MAX: Final = 8
_HEADING_WIDTH: Final = 5
_SHORT_NAME_MAX: Final = 8
_NAME_MAX: Final = 16
_FOLLOWS_WIDTH: Final = 13
_FILLS: Final = {"alive": ("title", "node.bg"), "suspect": ("badge", "warn"), "dead": ("badge", "bad")}  # fmt: skip


class _Tile(NamedTuple):
    labels: tuple[str, ...]
    """Variants of the label, longest first."""
    role: str
    fill: str = ""
    differs: bool = False


class _Grid(NamedTuple):
    """The geometry of the matrix. `step_x` and `step_y` include the gap between tiles."""

    left: int
    tiles_x: int
    top: int
    step_x: int
    step_y: int
    tile_width: int
    follows_x: int
    """0 if the cluster has no masters."""
    roomy: bool


def node_labels(scene: Scene, width: int) -> dict[str, str]:
    """Return a label of at most `width` characters for each node. A long name is shortened to the
    part that distinguishes it from the other names.
    """
    names = list(scene.view.nodes)
    hostless = {name.partition("@")[0] for name in names}
    if len(hostless) == len(names):
        width = min(width, max(map(text_width, hostless), default=width))
    if engine_info(scene.view) is None and max(map(text_width, names), default=0) > width:
        width = min(width, scene.label_width)
    short = abbreviate_names(names, width)
    if width <= 3 and (not short or any("…" in label for label in short.values())):
        return {
            name: fitting_suffix(name.partition("@")[0].lstrip(ascii_letters), width)
            or clip(name, width)
            for name in names
        }
    return short or {name: abbreviate_name(name, width) for name in names}


def paint_matrix_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the matrix. If a tile for each pair of nodes doesn't fit, neighbouring nodes share cells."""
    membership = member_agreement(scene.view, scene.now)
    grid = _fit_matrix_geometry(scene, box.inset(2, 1))
    status, role = _membership_agreement_label(scene, membership)
    inner = paint_panel(
        frame,
        box,
        "Membership views",
        subtitle="each row is one node's view" if grid is not None else "",
        status=status,
        status_role=role,
        legend=_matrix_legend(scene, membership, one_tile_per_node=grid is not None),
    )
    if grid is None:
        paint_grouped_matrix(frame, scene, inner, membership)
        return
    _paint_headings(frame, scene, grid)
    labels = node_labels(scene, grid.tiles_x - grid.left - (3 if grid.follows_x else 1))
    for row, node in enumerate(scene.view.nodes.values()):
        y = grid.top + 1 + row * grid.step_y
        _paint_row(frame, scene, grid, y, node, labels[node.name])
        frame.add_hitbox(inner.x, y, inner.width, grid.step_y, node.name)


def heading_width(scene: Scene, box: Box) -> int:
    """Return the columns that the panel has for the name above each column of tiles."""
    grid = _fit_matrix_geometry(scene, box.inset(2, 1))
    return min(_SHORT_NAME_MAX, grid.step_x - 1) if grid is not None else _SHORT_NAME_MAX


def narrowest_matrix_width(scene: Scene) -> int:
    """Return the panel width from which each pair of nodes with short names has a clear tile."""
    follows = _FOLLOWS_WIDTH if architecture_of(scene.view) != "masterless" else 0
    heading = max([2, *map(text_width, node_labels(scene, _HEADING_WIDTH).values())])
    return _FIXED_COLUMNS + follows + (heading + 1) * len(scene.view.nodes)


def _fit_matrix_geometry(scene: Scene, box: Box) -> _Grid | None:
    count = len(scene.view.nodes)
    if not count or box.height - 1 < count:
        return None
    follows = _FOLLOWS_WIDTH if architecture_of(scene.view) != "masterless" else 0
    roomy = box.width - follows >= 9 + 5 * count
    longest = min(
        max(map(text_width, scene.view.nodes)), _NAME_MAX if box.width >= 100 else _SHORT_NAME_MAX
    )
    label = max(longest + (3 if follows else 1), 9 if roomy else 6)
    step_x = min(_TILE_WIDTH_MAX, (box.width - label - follows) // count)
    if step_x < 2:
        return None
    step_y = max(1, min(_TILE_HEIGHT_MAX, (box.height - 1) // count, step_x // 2))
    width = label + count * step_x + follows
    left = box.x + (box.width - width) // 2
    top = box.y + (box.height - 1 - count * step_y) // 2
    tile_width = step_x - (2 if step_x >= 11 else 1)
    follows_x = left + label + count * step_x if follows else 0
    return _Grid(left, left + label, top, step_x, step_y, tile_width, follows_x, roomy)


def _membership_agreement_label(scene: Scene, membership: MemberViews) -> StyledVariants:
    if membership.sides:
        sides = " | ".join(join_spaced(side, 4) for side in sides_in_order(scene))
        return [f"split: {sides}", f"split: {len(membership.sides)} sides", "split"], "bad"
    count = len(membership.observers)
    if count < 2:
        return (["only one view"], "muted") if count else (["no node reports"], "warn")
    largest = 1 + max(agreeing_peer_counts(scene.view, membership).values())
    if largest == count:
        tick = SETS[scene.glyphs].yes
        return [f"{tick} all {count} views agree", f"{tick} views agree"], "good"
    if largest == 1:
        return ["all views differ", "views differ"], "warn"
    return [f"{largest} of {count} views agree", "views differ"], "warn"


def _matrix_legend(
    scene: Scene, membership: MemberViews, *, one_tile_per_node: bool
) -> list[StyledText]:
    """Return the legend of the membership matrix. The legend always explains the system's
    main states. Other symbols are explained only if they appear.
    """
    glyphs, nodes = SETS[scene.glyphs], scene.view.nodes
    entries = [
        (glyphs.alive, "alive", "alive"),
        (glyphs.suspect, "suspect", "suspect"),
        (glyphs.dead, "dead", "dead"),
    ]
    beliefs = (belief for name in membership.observers for belief in nodes[name].beliefs.values())
    if not has_suspect_state(scene.view) and all(b.state != MemberState.SUSPECT for b in beliefs):
        del entries[1]
    stopped = announced_stops(scene.view)
    if stopped and stopped.issuperset(assess(scene.view, scene.now).down):
        entries[-1] = (glyphs.dead, "dead", "stopped")
    if any(
        _differs_from_its_side(nodes[name], peer, membership)
        for name in membership.observers
        for peer in membership.opinions_on_netsplit_side_of(name)
    ):
        reference = "its side" if membership.network_groups else "majority"
        entries.append((glyphs.differs, "warn", f"differs from {reference}"))
    if one_tile_per_node and len(membership.observers) < len(nodes):
        entries.append((glyphs.silent, "faint", "no report"))
    rows = [nodes[name].beliefs for name in membership.observers]
    if any(len(row) < len(nodes) - 1 for row in rows):
        entries.append((glyphs.joining, "joining", "unknown"))
    if any(membership.majority_state(name) is MemberState.LEFT for name in nodes):
        entries.append((glyphs.left, "muted", "left"))
    return [[(symbol, role), (f" {word}", "muted")] for symbol, role, word in entries]


def _paint_headings(frame: Frame, scene: Scene, grid: _Grid) -> None:
    frame.text(grid.left, grid.top, "view of" if grid.roomy else "view", "muted")
    labels = node_labels(scene, grid.step_x - 1)
    for column, name in enumerate(scene.view.nodes):
        role = node_name_colour(scene, name)
        x = grid.tiles_x + column * grid.step_x + (grid.tile_width - text_width(labels[name])) // 2
        frame.text(x, grid.top, labels[name], role, bold=True)
    if grid.follows_x:
        frame.text(grid.follows_x, grid.top, "follows", "muted")


def _paint_row(frame: Frame, scene: Scene, grid: _Grid, y: int, node: NodeView, label: str) -> None:
    membership, middle = member_agreement(scene.view, scene.now), y + (grid.step_y - 1) // 2
    reporting, selected = node.name in membership.observers, node.name == scene.selected
    x = grid.left + (2 if grid.follows_x else 0)
    if selected:
        frame.text(grid.left - 1, middle, SETS[scene.glyphs].here, "selection", bold=True)
    role = "selection" if selected else "title" if reporting else "faint"
    frame.text(x, middle, label, role, bold=True)
    if grid.follows_x:
        paint_master_symbol(frame, scene, grid.left, middle, node)
        master, role = current_master_cell(scene, node)
        frame.text(grid.follows_x, middle, fit(master, _FOLLOWS_WIDTH), role)
    for column, other in enumerate(scene.view.nodes):
        tile = _peer_state_tile(scene, node, other, membership)
        _paint_tile(frame, scene, grid, grid.tiles_x + column * grid.step_x, y, tile)


def _differs_from_its_side(observer: NodeView, peer: NodeId, membership: MemberViews) -> bool:
    """Return whether a node disagrees with the nodes that it can reach. An isolated node has none."""
    if (observer.name,) in membership.network_groups:
        return False
    opinions = membership.opinions_on_netsplit_side_of(observer.name)
    return disagrees_with_majority(observer, opinions[peer])


def _peer_state_tile(
    scene: Scene, observer: NodeView, peer: NodeId, membership: MemberViews
) -> _Tile:
    glyphs = SETS[scene.glyphs]
    if peer == observer.name:
        return _Tile(("self", glyphs.left), "faint")
    if observer.name not in membership.observers:
        symbol = glyphs.left if has_left(observer, membership) else glyphs.silent
        return _Tile((symbol,), "faint", "bar.bg")
    odd = _differs_from_its_side(observer, peer, membership)
    belief = observer.beliefs.get(peer)
    if belief is None:
        return _Tile((f"{glyphs.joining} unknown", glyphs.joining), "joining", "bar.bg", odd)
    symbol, role = state_glyph(glyphs, belief.state)
    # Without colour, all fills look alike, so only the problems are filled.
    plain = role not in _FILLS or (role == "alive" and not scene.colour)
    role, fill = (role, "bar.bg") if plain else _FILLS[role]
    word = belief.label_of(peer)
    return _Tile((f"{symbol} {word}", symbol), role, fill, odd)


def _paint_tile(frame: Frame, scene: Scene, grid: _Grid, x: int, y: int, tile: _Tile) -> None:
    """Draw a tile with its label in the middle. Half blocks leave a gap between the rows."""
    width, rows = grid.tile_width, grid.step_y
    middle = y + (rows - 1) // 2
    reach = max(0, rows - 2) // 2
    if tile.fill:
        for row in range(middle - reach, middle + reach + 1):
            frame.text(x, row, " " * width, bg=tile.fill)
        if scene.colour and scene.glyphs != "ascii" and (rows == 2 or (rows > 1 and rows % 2)):
            frame.text(x, middle + reach + 1, "▀" * width, tile.fill)
            if rows > 2:
                frame.text(x, y, "▄" * width, tile.fill)
    label = first_fitting(tile.labels, width)
    bold = tile.role in ("title", "badge")
    frame.text(x + (width - len(label)) // 2, middle, label, tile.role, bg=tile.fill, bold=bold)
    if tile.differs:
        frame.text(x - 1, middle, SETS[scene.glyphs].differs, "warn", bold=True)
