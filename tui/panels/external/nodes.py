"""The Nodes tab of an external system: a table that compares the figures of all nodes."""

from __future__ import annotations

from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.nodes.node_states import node_states
from tui.draw.frame import Frame
from tui.draw.panel import Box, paint_panel
from tui.draw.table import Column, paint_table
from tui.explain.filtering import filtered_nodes, names_around_selection
from tui.explain.node_fields import external_system_fields
from tui.explain.ring_state import node_labels
from tui.panels.events.panel import paint_events_panel
from tui.panels.external.picture import paint_cluster_panel
from tui.panels.parts import node_name_colour
from tui.scene import Scene


def paint_nodes_screen(frame: Frame, scene: Scene, body: Box) -> None:
    rows = len(scene.view.nodes) + 3
    table, rest = body.split_top(rows if body.height >= rows + 5 else body.height)
    _paint_node_statistics(frame, scene, table)
    paint_overview_panels(frame, scene, rest)


def paint_overview_panels(frame: Frame, scene: Scene, box: Box) -> None:
    """Fill spare space with the latest events, and with the cluster picture unless it is a ring."""
    has_picture = box.height >= 11 and box.width >= 100 and not scene.view.observed.rings
    picture, events = box.split_left(min(box.width // 2, 2 * box.height + 4) * has_picture)
    paint_cluster_panel(frame, scene, picture)
    paint_events_panel(frame, scene, events)


def _paint_node_statistics(frame: Frame, scene: Scene, box: Box) -> None:
    everyone = [node.name for node in filtered_nodes(scene)]
    rows = max(1, box.height - 3)
    names = names_around_selection(everyone, scene.selected, rows)
    hidden = len(everyone) - len(names)
    inner = paint_panel(
        frame,
        box,
        "Nodes",
        subtitle="as each node reports itself",
        status=["enter shows all details"] * scene.takes_keys,
        legend=[[(f"{hidden:,} more", "muted")]] * (hidden > 0),
    )
    if not names:
        return
    nodes, states = (
        [scene.view.nodes[name] for name in names],
        node_states(scene.view, scene.now),
    )
    labels = node_labels(tuple(scene.view.nodes), max(6, inner.width // 5))
    figures = [
        {field.label: field.value for field in external_system_fields(node)} for node in nodes
    ]
    roles = ["" if is_live(node, scene.now) else "faint" for node in nodes]
    paint_table(frame, inner, [
        Column("node", [(labels[n], node_name_colour(scene, n)) for n in names]),
        Column("state", [(f"{states[n].glyph(scene.glyphs)} {states[n].label}", states[n].theme_role) for n in names]),
        *(
            Column(label, [(row.get(label, ""), role) for row, role in zip(figures, roles, strict=True)])
            for label in dict.fromkeys(label for row in figures for label in row)
        ),
    ], shrink_first_column=False)  # fmt: skip
    for y, name in enumerate(names, inner.y + 1):
        frame.add_hitbox(inner.x, y, inner.width, 1, name)
