"""The sheet with the output of one node, with the newest line last."""

from __future__ import annotations

from collections.abc import Sequence

from tui.chrome.footer import format_key_label
from tui.chrome.layout import body_box
from tui.draw.frame import Frame, StyledText
from tui.explain.filtering import matches_filter
from tui.scene import Scene
from tui.sheets.sheet import paint_popup
from tui.terminal import replace_control_chars

LINES_MAX = 1_000


def paint_node_log(frame: Frame, scene: Scene, name: str, log: Sequence[str]) -> None:
    """Draw the end of a node's log over a screen. Long lines continue on the next row."""
    box = body_box(frame.width, frame.height)
    width, rows = max(1, box.width - 4), max(0, box.height - 2)
    lines: list[StyledText] = []
    for line in log[-LINES_MAX:]:
        if line.strip() and matches_filter(scene.filter, line):
            text = replace_control_chars(line.expandtabs(4))
            role = "bad" if "[error]" in text else "warn" if "[warning]" in text else ""
            lines += [[(text[x : x + width], role)] for x in range(0, len(text), width)]
    frame.scroll_max = max(0, len(lines) - rows)
    shown = lines[frame.scroll_max - min(scene.selection.scroll, frame.scroll_max) :]
    keys = {"esc": "close", "↑↓": "node", "PgUp PgDn": "scroll", "/": "filter"}
    legend: list[StyledText] = [
        [(format_key_label(key, scene), "accent"), (f" {label}", "muted")]
        for key, label in keys.items()
    ]
    empty: list[StyledText] = [[("No line matches." if log else "No output yet.", "muted")]]
    paint_popup(frame, box, "Log", shown or empty, subtitle=name, legend=legend)
