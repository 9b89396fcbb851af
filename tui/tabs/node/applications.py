"""The applications screen: an Erlang node's applications, and the supervision tree of the selected one."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.observe.details.applications import (
    TreeLine,
    find_application,
    supervised_applications,
    supervision_tree_lines,
)
from cluster.observe.details.node_detail import summarize_node
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.model import NodeView
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.values.snapshot import RunningApplication, SupervisedProcess
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import APPLICATION, Frame
from tui.draw.panel import Box, fit, paint_panel
from tui.draw.wrapping import wrap, wrap_items
from tui.panels.parts import MAILBOX_LONG
from tui.scene import Scene
from tui.tabs.node.screen import displayed_node

_SIDE_BY_SIDE_WIDTH: Final = 120
_FIGURES_WIDTH: Final = 38
"""Columns for the type, the mailbox and the restarts of a process."""
_LIST_ROWS_MAX: Final = 3
"""Rows of applications when the list is above the tree."""


class _Columns(NamedTuple):
    name: int
    module: int
    """The column of the module name, or 0 if it doesn't fit."""
    kind: int
    right: int


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    name, box = displayed_node(scene), body_box(width, height)
    node = scene.view.nodes[name] if name is not None else None
    if node is None or not node.applications:
        paint_chrome(frame, scene, "applications", name or "")
        inner = paint_panel(frame, box, "Applications")
        if inner.height:
            text = "Only Erlang nodes report applications."
            frame.text(inner.x, inner.y, fit(text, inner.width), "faint")
        return frame
    sentence = summarize_node(scene.view, node.name, scene.now)
    paint_chrome(frame, scene, "applications", node.name, sentence)
    selected, running = (
        find_application(node, scene.selection.application),
        supervised_applications(node),
    )
    libraries = ", ".join(item.name for item in node.applications if not item.processes)
    if width >= _SIDE_BY_SIDE_WIDTH:
        side, tree = box.split_left(width // 4)
        rows = [[item] for item in running]
        library_lines = wrap(libraries, side.width - 4, max_lines=8, placeholder=" …")
    else:
        rows = wrap_items(running, lambda application: len(application.name) + 2, width - 4, gap=2)
        library_lines = wrap(libraries, max(4, width - 4), max_lines=1, placeholder=" …")
        side, tree = box.split_top(min(len(rows), _LIST_ROWS_MAX) + 2 + 3 * len(library_lines))
    listing, below = side.split_bottom(len(library_lines) + 2 if library_lines else 0)
    _paint_application_list(frame, scene, listing, rows, selected)
    inner = paint_panel(frame, below, "Libraries")
    frame.write_lines(inner.x, inner.y, library_lines[: inner.height], "faint")
    _paint_supervision_tree(frame, scene, tree, node, selected)
    return frame


def _paint_application_list(
    frame: Frame,
    scene: Scene,
    box: Box,
    rows: list[list[RunningApplication]],
    selected: RunningApplication | None,
) -> None:
    """Draw the applications that have processes, scrolled so that the selected one is visible."""
    height = max(0, box.height - 2)
    selected_row = next((index for index, row in enumerate(rows) if selected in row), 0)
    shown = rows[max(0, selected_row - height + 1) :][:height]
    total = sum(map(len, rows))
    hidden = total - sum(map(len, shown))
    legend = [[(f"… {hidden} more", "muted")]] * bool(hidden)
    inner = paint_panel(frame, box, "Applications", status=[str(total)], legend=legend)
    for y, row in enumerate(shown if inner.width > 2 else [], inner.y):
        x = inner.x
        for application in row:
            is_selected, label = application is selected, fit(application.name, inner.width - 2)
            if is_selected:
                frame.text(x, y, SETS[scene.glyphs].here, "selection", bold=True)
            frame.add_hitbox(x + 2, y, len(label), 1, APPLICATION + application.name)
            role = "selection" if is_selected else "title"
            x = frame.text(x + 2, y, label, role, bold=is_selected) + 2


def _paint_supervision_tree(
    frame: Frame, scene: Scene, box: Box, node: NodeView, application: RunningApplication | None
) -> None:
    lines = supervision_tree_lines(application.processes) if application is not None else []
    rows = max(0, box.height - 3)
    frame.scroll_max = max(0, len(lines) - rows)
    first = min(scene.selection.scroll, frame.scroll_max)
    below = frame.scroll_max - first
    live = is_live(node, scene.now)
    inner = paint_panel(
        frame,
        box,
        "Supervision tree",
        subtitle=f"{application.name} {application.version}" if application is not None else "",
        status=[node.name] if live else [f"last report of {node.name}", "last report"],
        status_role="muted" if live else "warn",
        legend=[[(f"… {counted(below, 'more row')}", "muted")]] * bool(below),
    )
    if not rows or inner.width < _FIGURES_WIDTH + 10:
        return
    kind = inner.right - _FIGURES_WIDTH
    module = inner.x + (kind - inner.x) * 3 // 5 if inner.width >= 84 else 0
    columns = _Columns(inner.x, module, kind, inner.right)
    frame.text(inner.x, inner.y, "process", "muted")
    if module:
        frame.text(module, inner.y, "module", "muted")
    frame.text(kind, inner.y, "type", "muted")
    frame.text_right(inner.right - 10, inner.y, "mailbox", "muted")
    frame.text_right(inner.right, inner.y, "restarts", "muted")
    for y, line in enumerate(lines[first : first + rows], inner.y + 1):
        _paint_process(frame, columns, y, line)


def _paint_process(frame: Frame, columns: _Columns, y: int, line: TreeLine) -> None:
    x = frame.text(columns.name, y, line.branch, "faint")
    process = line.process
    if process is None:
        frame.text(x, y, f"… {line.more:,} more", "muted")
        return
    name = process.name or process.module or process.process
    room = max(1, (columns.module or columns.kind) - x - 1)
    frame.text(
        x, y, fit(name, room), "title" if process.supervises else "", bold=process.supervises
    )
    if columns.module and process.module != name:
        frame.text(
            columns.module, y, fit(process.module, columns.kind - columns.module - 1), "faint"
        )
    frame.text(columns.kind, y, _process_kind_label(process), "" if process.supervises else "faint")
    role = "warn" if process.queue >= MAILBOX_LONG else ""
    frame.text_right(columns.right - 10, y, f"{process.queue:,}", role)
    if process.restarts:
        frame.text_right(columns.right, y, f"{process.restarts}×", "warn")


def _process_kind_label(process: SupervisedProcess) -> str:
    if not process.supervises:
        return "worker"
    return (
        f"supervisor of {process.children:,}" if process.children >= 0 else "supervisor, no reply"
    )
