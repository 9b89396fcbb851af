"""The legend of a ring: one line for each style of the band, with its number of partitions."""

from __future__ import annotations

from cluster.util.text_width import text_width
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, first_fitting, fit
from tui.panels.ring.summary import LegendEntry
from tui.pictures.ring.band import legend_swatch
from tui.scene import Scene


def _texts_after_count(entry: LegendEntry, *, names_unit: bool) -> list[str]:
    """Return the texts that can directly follow an entry's number of partitions, best first."""
    return [*(f" {text}" for text in entry.sentences(names_unit=names_unit)), f": {entry.short}"]


def short_entry(scene: Scene, entry: LegendEntry, width: int = 0) -> StyledText:
    """Return an entry for the border. Its wording is the best one within `width`, or the shortest."""
    counts = [f"{entry.partitions}{text}" for text in _texts_after_count(entry, names_unit=True)]
    texts = entry.statements or counts
    text = first_fitting(texts, width - len("## ")) or min(texts, key=text_width)
    return [legend_swatch(entry.arc, scene.glyphs), (f" {text}", "muted")]


def entry_lines(
    scene: Scene, entries: list[LegendEntry], width: int, rows: int
) -> list[StyledText]:
    """Return a line for each style of the band, and one for the unit if the first is too narrow."""
    digits = max((len(str(entry.partitions)) for entry in entries), default=0)
    room = width - digits - len("## ")
    lines: list[StyledText] = []
    has_unit = all(entry.statements for entry in entries)
    for entry in entries:
        swatch = legend_swatch(entry.arc, scene.glyphs)
        if entry.statements:
            text = first_fitting(entry.statements, width - len("## "))
            lines.append([swatch, (f" {text}", "muted")])
            continue
        count = f"{entry.partitions:>{digits}}"
        texts = _texts_after_count(entry, names_unit=not lines)
        text = first_fitting(texts, room) or fit(min(texts, key=text_width), room)
        has_unit |= text not in _texts_after_count(entry, names_unit=False)
        lines.append([swatch, (f" {count}", "title"), (text, "muted")])
    if has_unit:
        return lines
    if len(lines) < rows:
        return [[("Partitions:", "muted")], *lines]
    return [*lines, [("in partitions", "muted")]]


def paint_legend_lines(frame: Frame, box: Box, lines: list[StyledText]) -> None:
    width = max((sum(text_width(text) for text, _ in line) for line in lines), default=0)
    for y, line in zip(range(box.y, box.bottom), lines, strict=False):
        frame.write_spans(box.x + max(1, (box.width - width) // 2), y, line)
