"""The three links between three BEAM nodes, and which of them are left after one has broken."""

from __future__ import annotations

from itertools import combinations
from typing import Final

from cluster.observe.view.model import ClusterView
from cluster.util.glyphs import SETS
from cluster.values.members import MemberState, NodeId
from tui.draw.big_font import render_large_text
from tui.draw.frame import Frame
from tui.draw.panel import Box
from tui.draw.tiles import paint_centred, paint_tile
from tui.scene import Scene, supports_half_blocks

NODE_WIDTH: Final = 14
NODE_ROWS: Final = 3
WIDTH_MIN: Final = 60
ROWS_MIN: Final = 12


def paint_links(scene: Scene, broken: frozenset[NodeId], width: int, height: int) -> Frame | None:
    """Draw the nodes as a triangle. `broken` has the ends of the link that the slide broke. Return
    None unless there are three nodes and they fit.
    """
    names = sorted(scene.view.nodes)
    if len(names) != 3 or width < WIDTH_MIN or height < ROWS_MIN:
        return None
    frame = Frame(width, height)
    left, right, bottom = NODE_WIDTH // 2 + 2, width - NODE_WIDTH // 2 - 3, height - 2
    centres = dict(zip(names, [(left, 1), (right, 1), (width // 2, bottom)], strict=True))
    connected: set[NodeId] = set()
    for one, other in combinations(names, 2):
        label, role = "dropped by Erlang", "warn"
        is_up = _is_connected(scene.view, one, other)
        if is_up:
            label, role = "connected", "good"
            connected |= {one, other}
        elif {one, other} == broken:
            label, role = f"{SETS[scene.glyphs].no} the broken link", "bad"
        _paint_link(frame, scene, centres[one], centres[other], label, role, is_up=is_up)
    for name, (x, y) in centres.items():
        tile = Box(x - NODE_WIDTH // 2, y - NODE_ROWS // 2, NODE_WIDTH, NODE_ROWS)
        paint_tile(frame, tile, [name], "node.bg", half_blocks=supports_half_blocks(scene))
    inside = Box(left + 2, NODE_ROWS, right - left - 3, height - 2 * NODE_ROWS)
    _paint_count(frame, scene, inside, len(connected))
    return frame


def _is_connected(view: ClusterView, one: NodeId, other: NodeId) -> bool:
    beliefs = view.nodes[one].beliefs.get(other), view.nodes[other].beliefs.get(one)
    return all(belief is not None and belief.state is MemberState.ALIVE for belief in beliefs)


def _paint_link(
    frame: Frame,
    scene: Scene,
    start: tuple[int, int],
    end: tuple[int, int],
    label: str,
    role: str,
    *,
    is_up: bool,
) -> None:
    """Draw a link that goes down and then sideways. A link that is down has gaps."""
    block = "#" if scene.glyphs == "ascii" else "█"
    (x, top), (end_x, y) = start, end
    pitch, direction = 1 if is_up else 2, 1 if end_x > x else -1
    for row in range(y, top, -pitch):
        frame.text(x, row, 2 * block, role)
    for column in range(x, end_x, 2 * pitch * direction):
        frame.text(column, y, 2 * block, role)
    middle = (x + end_x) // 2
    if top != y:
        middle -= NODE_WIDTH // 4 * direction
    frame.text(middle - len(label) // 2 - 1, y, f" {label} ", "badge", bg=role, bold=True)


def _paint_count(frame: Frame, scene: Scene, box: Box, count: int) -> None:
    text = str(count)
    letters = (
        render_large_text(text, box.width, box.height - 2) if scene.glyphs != "ascii" else None
    )
    rows = [*(letters or [text]), "", "of the 3 nodes are connected"]
    frame.add_alt_text(text)
    for y, row in enumerate(rows, box.y + (box.height - len(rows)) // 2):
        paint_centred(frame, box, y, row, "good" if count == 3 else "bad", bold=True)
