"""The tile with a node's name, which starts its row in a large picture."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.masters import architecture_of, master_status_of
from cluster.observe.state.nodes.node_states import NodeState
from cluster.observe.view.model import NodeView
from cluster.observe.view.node_labels import abbreviate_names
from cluster.util.glyphs import SETS
from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting
from tui.draw.tiles import FILLS, MASTER_FILL, paint_outline, paint_tile
from tui.scene import Scene, supports_half_blocks

TILE_WIDTH: Final = 10


def has_master(scene: Scene) -> bool:
    """Return whether the cluster's architecture has a master with followers."""
    return architecture_of(scene.view) not in ("masterless", "single")


def paint_node_tile(frame: Frame, scene: Scene, node: NodeView, state: NodeState, box: Box) -> None:
    """Draw a tile with a node's name, coloured according to the node's state.

    If the node is dead and there is enough room, the tile is drawn as an outline.
    """
    name = abbreviate_names(scene.view.nodes, box.width - 4).get(node.name, node.name)
    fill = FILLS.get(state.theme_role, "done.bg")
    if not state.healthy:
        name = f"{state.glyph(scene.glyphs)} {name}"
    elif is_master(scene, node):
        name = (
            first_fitting([f"{name} master", f"{SETS[scene.glyphs].crown} {name}"], box.width - 2)
            or name
        )
        fill = MASTER_FILL
    if state.has_failed and box.height >= 3:
        odd_rows = box.height if box.height % 2 else box.height - 1
        paint_outline(frame, box._replace(height=odd_rows), [name], "bad")
    else:
        paint_tile(frame, box, [name], fill, half_blocks=supports_half_blocks(scene))


def is_master(scene: Scene, node: NodeView) -> bool:
    return has_master(scene) and master_status_of(scene.view, node, scene.now) == "acting"
