"""The screen that is shown before any node has reported: what is being started, and its progress.

Only observed facts are drawn. A node's place is empty until its process runs, and it is filled when
the node's first report arrives.
"""

from __future__ import annotations

from math import cos, pi, sin
from typing import Final

from cluster.observe.view.model import NodeView
from cluster.util.glyphs import SETS
from tui.chrome.footer import paint_footer
from tui.chrome.indicator import paint_indicator_and_get_left_x, playback_indicator
from tui.chrome.prompt import paint_prompt_overlay
from tui.chrome.tabs import BAR
from tui.draw.frame import DOTS_X, DOTS_Y, CellStyle, DotRaster, Frame, intern_style
from tui.draw.panel import Box, fit, paint_panel
from tui.scene import Scene
from tui.sheets.sheet import wrap_styled

NAMED_MAX: Final = 16
"""The most nodes whose names fit on the circle."""
_CIRCLE_ROWS: Final = range(6, 21)


def paint_startup_screen(
    scene: Scene,
    width: int,
    height: int,
    status_text: str,
    expected_nodes: int,
    *,
    show_count: bool = True,
) -> Frame:
    """Draw the startup screen. It shows a circle with a position for each expected node, and the
    current startup step below the circle.
    """
    frame = Frame(width, height)
    frame.text(0, 0, " masterless".ljust(width), "title", bg=BAR, bold=True)
    if scene.frozen:
        paint_indicator_and_get_left_x(frame, 0, playback_indicator(scene), BAR)
    nodes = scene.view.nodes.values()
    total = max(expected_nodes, len(nodes))
    reporting = sum(node.connected for node in nodes)
    inner = paint_panel(
        frame,
        Box(0, 1, width, height - 2),
        "Starting" if expected_nodes else "Waiting for the cluster",
        subtitle=fit(scene.source, width // 2),
        status=(f"{reporting} of {total} nodes reporting",) if total and show_count else (),
    )
    lines = wrap_styled(status_text, inner.width)[: inner.height]
    rows = min(inner.height - len(lines) - 3, inner.width // 2 - 4, _CIRCLE_ROWS[-1])
    y = inner.y + (inner.height - len(lines)) // 2
    if rows in _CIRCLE_ROWS:
        y -= (rows + 1) // 2
        _paint_node_circle(frame, scene, Box((width - 2 * rows) // 2, y, 2 * rows, rows), total)
        y += rows + 1
    for row, line in enumerate(lines, y):
        frame.write_spans((width - len(line[0][0])) // 2, row, line)
    if scene.typing is not None:
        paint_prompt_overlay(frame, scene.typing, scene)
    else:
        paint_footer(frame, scene, "overview", only_actions=() if scene.frozen else ("quit",))
    return frame


def _paint_node_circle(frame: Frame, scene: Scene, box: Box, node_count: int) -> None:
    dots = DotRaster(box.width, box.height)
    ink = intern_style(CellStyle("border"))
    cx, cy = box.width * DOTS_X / 2, box.height * DOTS_Y / 2
    radius = min(cx, cy) - 2
    steps = round(pi * radius)
    for step in range(steps):
        angle = 2 * pi * step / steps
        dots.draw_dot(cx + radius * cos(angle), cy + radius * sin(angle), ink)
    dots.copy_to_frame(frame, box.x, box.y, scene.glyphs)
    nodes = list(scene.view.nodes.values())
    for place in range(node_count):
        angle = 2 * pi * place / node_count - pi / 2
        x = box.x + round((cx + radius * cos(angle)) / DOTS_X)
        y = box.y + int((cy + radius * 0.98 * sin(angle)) / DOTS_Y)
        label, role, bg = _node_label_fg_and_bg(scene, nodes[place] if place < len(nodes) else None)
        frame.text(x - len(label) // 2, y, label, role, bg=bg, bold=bool(bg))


def _node_label_fg_and_bg(scene: Scene, node: NodeView | None) -> tuple[str, str, str]:
    """Return the text, the colour role and the background for one node's position on the startup
    circle.
    """
    glyphs = SETS[scene.glyphs]
    if node is None:
        return f" {glyphs.joining} ", "faint", ""
    if len(scene.view.nodes) > NAMED_MAX:
        return (glyphs.alive, "good", "") if node.connected else (glyphs.silent, "faint", "")
    if node.connected:
        return f" {node.name} ", "title", "node.bg"
    return f" {node.name} ", "joining" if node.process == "running" else "faint", ""
