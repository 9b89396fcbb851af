"""The list of stored keys, which the Keys tab shows on request.

╭ Stored keys 2 of 214 keys ─────────────────────────────────────── complete ╮
│ ◆ cart/alice                                                               │
│   cart/bob                                                                 │
╰────────────────────────────────────────────────────────────────────────────╯
"""

from __future__ import annotations

from typing import Final

from cluster.observe.view.key_inspection import StoredKeys
from cluster.util.grammar import counted
from tui.draw.frame import ColourRole, Frame
from tui.draw.panel import Box, RemainingBox, paint_panel
from tui.draw.wrapping import wrap
from tui.scene import Scene
from tui.tabs.keys.key_list import paint_key_rows

_NOTE_LINES_MAX: Final = 3
_UNREAD_NAMED_MAX: Final = 3


def paint_stored_keys(frame: Frame, scene: Scene, area: Box, stored: StoredKeys) -> None:
    if stored.keys is None:
        inner = paint_panel(frame, area, "Stored keys")
        if stored.error:
            _paint_note(frame, inner, f"The keys can't be listed: {stored.error}.", "warn")
        else:
            _paint_note(frame, inner, _describe_progress(stored), "muted")
        return
    subtitle = counted(len(stored.keys), "key")
    if stored.end - stored.first < len(stored.keys):
        subtitle = f"{stored.end - stored.first:,} of {subtitle}"
    inner = paint_panel(
        frame,
        area,
        "Stored keys",
        subtitle=subtitle,
        status=("incomplete",) if stored.gap else ("complete when it was read", "complete"),
        status_role="warn" if stored.gap else "muted",
    )
    if stored.gap:
        note = f"Incomplete, because {stored.gap}. Keys might be missing or already deleted."
        inner = _paint_note(frame, inner, note, "warn")
    elif stored.unread:
        inner = _paint_note(frame, inner, _describe_unread(stored.unread), "muted")
    if stored.first == stored.end:
        text = "No listed key starts with this text." if stored.keys else "No key was found."
        _paint_note(frame, inner, text, "muted")
    elif inner.height > 0:
        top = stored.selected - (stored.selected - stored.first) % inner.height
        rows = [stored.row(index) for index in range(top, min(stored.end, top + inner.height))]
        paint_key_rows(frame, scene, inner, rows, stored.selected - top, is_full_width=True)
        if below := stored.end - top - len(rows):
            frame.text_right(
                area.x + area.width - 2, area.y + area.height - 1, f" {below:,} more ", "muted"
            )


def _describe_progress(stored: StoredKeys) -> str:
    if not stored.partitions:
        return "Contacting the nodes…"
    return f"Read {stored.scanned:,} of {counted(stored.partitions, 'partition')}…"


def _describe_unread(unread: tuple[str, ...]) -> str:
    names = ", ".join(unread) if len(unread) <= _UNREAD_NAMED_MAX else counted(len(unread), "node")
    return (
        f"{names} could not be read, but the other nodes have every write with the default quorum."
    )


def _paint_note(frame: Frame, box: Box, text: str, role: ColourRole) -> RemainingBox:
    lines = wrap(text, max(10, box.width))[: min(_NOTE_LINES_MAX, box.height)]
    for y, line in enumerate(lines, box.y):
        frame.text(box.x, y, line, role)
    return box.split_top(len(lines))[1]
