"""The History sheet, which lists every row of past trouble with its whole text."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from cluster.observe.view.trouble import TroubleList, TroubleRow
from cluster.observe.wording.trouble_list import UNCOUNTED_REQUESTS, coverage_texts
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.text_width import text_width
from tui.chrome.footer import format_key_label
from tui.chrome.layout import body_box
from tui.draw.frame import Frame, StyledSpan, StyledText
from tui.draw.panel import Box
from tui.draw.wrapping import wrap
from tui.panels.history import (
    RowKey,
    empty_text,
    end_cell,
    format_moment,
    includes_recovery,
    keyed_rows,
    length_text,
    position_of,
)
from tui.scene import Scene
from tui.sheets.sheet import paint_popup, wrap_styled

_INDENT: Final = "    "


def paint_history_sheet(frame: Frame, scene: Scene, selected: RowKey) -> None:
    """Draw every row with its whole text over a screen, scrolled to the selected row."""
    trouble, box = scene.trouble or TroubleList(), body_box(frame.width, frame.height)
    inner, rows = box.inset(2, 1), keyed_rows(trouble.rows)
    keys = list(rows)
    index = position_of(selected, keys)
    head = _coverage_lines(scene, trouble, inner)
    area = inner.split_top(len(head))[1]
    entries = _visible_entries(scene, list(rows.values()), index, area)
    lines = [line for entry in entries.values() for line in entry]
    legend: list[StyledText] = [[("esc", "accent"), (" close", "muted")]]
    if rows:
        legend.append([(format_key_label("↑↓", scene), "accent"), (" select", "muted")])
        legend.append([("enter", "accent"), (" open its stages or its moment", "muted")])
    frame.remove_click_targets(0, box.bottom)
    frame.scroll_max = 0  # The wheel moves the selection.
    paint_popup(
        frame,
        box,
        "History",
        [*head, *(lines or [[(empty_text(trouble), "muted")]])],
        subtitle="newest first",
        status=[f"{index + 1} of {len(rows):,}"] if rows else [],
        legend=legend,
    )
    y = area.y
    for position, entry in entries.items():
        height = min(len(entry), area.bottom - y)
        frame.add_hitbox(area.x, y, area.width, height, keys[position].target)
        y += height


def _coverage_lines(scene: Scene, trouble: TroubleList, box: Box) -> list[StyledText]:
    """Return the longest statement of completeness that leaves most rows to the list."""
    lines: list[StyledText] = []
    for text in coverage_texts(trouble, partial(format_moment, scene)):
        lines = wrap_styled(f"{text}.", box.width, "muted")
        if len(lines) <= box.height // 3:
            break
    if trouble.has_uncounted_requests:
        lines += wrap_styled(UNCOUNTED_REQUESTS, box.width, "muted")
    return [*lines, []]


def _visible_entries(
    scene: Scene, rows: Sequence[TroubleRow], index: int, box: Box
) -> dict[int, list[StyledText]]:
    """Return the lines of the rows on the page that has the selected row, by the rows' positions."""
    page: dict[int, list[StyledText]] = {}
    for position, row in enumerate(rows):
        entry = _entry_lines(scene, row, box.width, is_selected=position == index)
        if page and sum(map(len, page.values())) + len(entry) > box.height:
            if position > index:
                break
            page = {}
        page[position] = entry
    return page


def _entry_lines(
    scene: Scene, row: TroubleRow, width: int, *, is_selected: bool
) -> list[StyledText]:
    mark = SETS[scene.glyphs].here if is_selected else " "
    start = format_moment(scene, row.began) + (" or earlier" if row.began_earlier else "")
    end = f" to {format_moment(scene, row.ended, today=row.began)}" if row.ended else ""
    role = "accent" if is_selected else "title"
    heading: StyledText = [(f"{mark} {start}{end}", role)]
    details: list[StyledSpan] = [] if row.ended else [end_cell(scene, row)]
    scope = " including the recovery" if includes_recovery(row) else ""
    details.append((length_text(scene, row) + scope, "muted"))
    if row.failed_requests is not None:
        failures = f"{counted(row.failed_requests, 'request')} failed at nodes"
        details.append((failures, "bad" if row.failed_requests else "muted"))
    lines = [heading]
    for text, colour in details:
        if sum(text_width(each) for each, _ in lines[-1]) + text_width(text) + 2 > width:
            lines.append([("  ", "")])
        lines[-1] = [*lines[-1], (f"  {text}", colour)]
    texts = wrap(row.text, max(1, width - len(_INDENT)), break_on_hyphens=False)
    return [*lines, *([(_INDENT + text, "")] for text in texts)]
