"""The Events panel and the Events tab.

The panel summarizes the log: it merges the reports of several nodes and keeps the most informative rows.
The tab shows that summary together with every single report, and marks the reports about the selected node.
"""

from __future__ import annotations

from typing import Final

from tui.draw.frame import Frame
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.glyphs import SETS
from tui.names import ScreenName
from tui.scene import Scene
from tui.screens.chrome.layout import body_box
from tui.screens.chrome.painter import paint_chrome
from tui.screens.panels.event_list import merged_event_rows, paint_rows, user_injects_faults
from tui.screens.panels.parts import filtered_lines, hidden
from tui.screens.panels.stages import recent_incident
from tui.status.state.system import engine_info
from tui.status.text.event_rows import EventRow, line_sentence, most_informative_rows
from tui.view.format import NAME, counted, duration
from tui.view.memo import IdentityCache
from tui.view.model import EVENTS_MAX, EventLine

SIDE_BY_SIDE_WIDTH: Final = 170
SUMMARY_WIDTH: Final = 72
SUMMARY_MIN_BODY: Final = 16
"""Rows from which the tab has room for the summary above the reports."""
_FAULT_NOUNS: Final = {"kill": "kill", "partition": "split", "pause": "pause"}
_HIGHLIGHTS: Final[IdentityCache[list[EventRow]]] = IdentityCache(8)


def paint_events_panel(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the most informative recent events. During an incident, times are offsets from its start."""
    _paint_summary(frame, scene, box, "Events", "events")


def _paint_summary(
    frame: Frame, scene: Scene, box: Box, title: str, tab: ScreenName | None
) -> None:
    rows, count, incident = merged_event_rows(scene), box.height - 2, recent_incident(scene)
    origin = incident.began if incident is not None else 0

    def select_highlights() -> list[EventRow]:
        during = [row for row in rows if row.at >= origin]
        earlier = most_informative_rows(rows[: len(rows) - len(during)], count - len(during))
        return [*earlier, *most_informative_rows(during, count)]

    shown = _HIGHLIGHTS.get(rows, (count, origin), select_highlights)
    status = [f"since the {_FAULT_NOUNS.get(incident.fault, 'failure')}"] if incident else []
    inner = paint_panel(frame, box, title, tab=tab, status=status)
    paint_rows(frame, scene, inner, shown, origin=origin)
    if not shown:
        _paint_empty_message(frame, scene, inner)


def _paint_empty_message(frame: Frame, scene: Scene, box: Box) -> None:
    text = "No event matches the filter." if scene.filter else "No events yet."
    if box.height:
        frame.text(box.x, box.y, first_fitting([text], box.width), "faint")


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "events")
    reports = body_box(width, height)
    if width >= SIDE_BY_SIDE_WIDTH:
        summary, reports = reports.split_left(SUMMARY_WIDTH)
        _paint_summary(frame, scene, summary, "Summary", None)
    elif reports.height >= SUMMARY_MIN_BODY:
        summary, reports = reports.split_top(reports.height // 3)
        _paint_summary(frame, scene, summary, "Summary", None)
    _paint_log_lines(frame, scene, reports)
    return frame


def _paint_log_lines(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw one row for each line of the log, newest last, scrolled back by `scene.scroll`."""
    known = [line for line in scene.view.events if line.at <= scene.now]
    lines = filtered_lines(scene, known)
    count = max(0, box.height - 2)
    frame.scroll_max = max(0, len(lines) - count)
    later = min(scene.scroll, frame.scroll_max)
    shown = lines[max(0, len(lines) - later - count) : len(lines) - later]
    notes = [hidden(len(lines), len(known)), f"{counted(later, 'later line')} below" * bool(later)]
    missed = f", {scene.view.lost:,} missed" if scene.view.lost else ""
    received = f"{counted(scene.view.facts, 'fact')} received"
    is_polled = engine_info(scene.view) is not None
    inner = paint_panel(
        frame,
        box,
        "All events",
        subtitle=_time_range_subtitle(scene),
        status=[counted(len(known), "event") + missed if is_polled else received + missed],
        status_role="warn" if missed else "muted",
        legend=[[(note, "notice")] for note in notes if note],
    )
    rows = [
        EventRow((line,), (line_sentence(line, by_user=user_injects_faults(scene)),))
        for line in shown
    ]
    incident = recent_incident(scene)
    origin = incident.began if incident is not None and box.width >= 100 else 0
    paint_rows(frame, scene, inner, rows, origin=origin, precise=box.width >= 70)
    for y, line in enumerate(shown, start=inner.y):
        if scene.selected is not None and _involves_node(line, scene.selected):
            frame.text(inner.x - 1, y, SETS[scene.glyphs].here, "selection", bold=True)
    if not shown:
        _paint_empty_message(frame, scene, inner)


def _time_range_subtitle(scene: Scene) -> str:
    """Return the subtitle of the event log. The subtitle is normally "newest last". Once the log is
    full, the subtitle gives the time span that the log covers.
    """
    events = scene.view.events
    if len(events) < EVENTS_MAX:
        return "newest last"
    return f"of the last {duration(max(0, scene.now - events[0].at))}"


def _involves_node(line: EventLine, name: str) -> bool:
    """Return whether a log line involves the named node, either as its source or because the line
    mentions the node.
    """
    return name in (line.node, line.subject) or name in NAME.findall(line.text)
