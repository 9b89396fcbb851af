"""The panel that shows what each node stores for a lesson's key."""

from __future__ import annotations

from talk.pictures.tiles import TextAndStyle
from tui.draw.frame import Frame
from tui.draw.panel import Box, fit, paint_panel
from tui.glyphs import SETS
from tui.scene import Scene
from tui.status.details.key_detail import (
    compare_with_replicas,
    format_context,
    key_hash_partition_and_owners,
    value_text,
)
from tui.status.state.coverage import most_common_ring, node_state
from tui.status.state.masters import architecture_of, leaders
from tui.view.key_inspection import KeyCopy


def paint_key_panel(
    frame: Frame,
    scene: Scene,
    box: Box,
    key: str,
    copies: tuple[KeyCopy, ...],
    *,
    show_versions: bool = False,
) -> None:
    """Draw one row per node. Without a key, a row has only the node's state. If `show_versions` is true,
    a row has the key's version vector instead of the node's role.
    """
    view = scene.view
    _, partition, replicas = key_hash_partition_and_owners(
        key, most_common_ring(view.nodes, scene.now)
    )
    masterless, masters = architecture_of(view) == "masterless", leaders(view, scene.now)
    status = (f"partition {partition}",) if key and masterless and partition >= 0 else ()
    title = f"Who stores {key}?" if key else "Nodes"
    inner = paint_panel(frame, box, title, tab="key" if key else None, status=status)
    by_node = {copy.node: copy for copy in copies}
    for y, name in zip(range(inner.y, inner.bottom), view.nodes, strict=False):
        state, copy = node_state(view, name, scene.now), by_node.get(name, KeyCopy(name, 0))
        frame.text(inner.x, y, state.glyph(scene.glyphs), state.theme_role)
        frame.text(inner.x + 2, y, name, "title", bold=True)
        if name == scene.selected:
            frame.text(inner.x + 1, y, f"{SETS[scene.glyphs].here}{name}", "selection", bold=True)
        frame.add_hitbox(inner.x, y, 5, 1, name)
        if not key:
            frame.text(inner.x + 6, y, view.nodes[name].process, "muted")
            continue
        if show_versions:
            role = fit(format_context(copy.held.context), 9) if copy.held else "", "accent"
        elif not masterless:
            role = "master" * (name in masters), "crown"
        elif name in replicas:
            role = "◆ replica", "accent"
        else:
            role = ("◇ hint", "warn") if copy.held is not None and copy.held.siblings else ("", "")
        frame.text(inner.x + 6, y, *role)
        text, colour = _value_text_and_style(copy, copies)
        frame.text(inner.x + 16, y, fit(text, inner.width - 16), colour)


def _value_text_and_style(copy: KeyCopy, copies: tuple[KeyCopy, ...]) -> TextAndStyle:
    if copy.held is None:
        return copy.error or "…", "bad" if copy.error else "faint"
    values = [value_text(sibling) for sibling in copy.held.siblings]
    if not values:
        return "no copy", "faint"
    if compare_with_replicas(copy, copies) == "behind":
        return f"{' and '.join(values)} (old)", "warn"
    return " and ".join(values), "warn" if values[1:] else "title"
