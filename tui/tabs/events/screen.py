"""The Events panel and the Events tab.

The panel summarizes the log: it merges the reports of several nodes and keeps the most informative rows.
The tab lists all merged rows under the stages of their incidents, and marks those about the selected
node. It lists the single reports while a filter is set or the user steps through the facts.
"""

from __future__ import annotations

from itertools import groupby
from operator import attrgetter
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import StageName
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.state.system import engine_info, is_inspected
from cluster.observe.view.model import EVENTS_MAX, EventLine
from cluster.observe.view.node_labels import NAME
from cluster.observe.wording.event_rows import EventRow, format_log_line
from cluster.util.glyphs import SETS
from cluster.util.grammar import counted
from cluster.util.memo import IdentityCache
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Frame, NextColumn
from tui.draw.panel import Box, first_fitting, fit, paint_panel, paste_with_click_targets
from tui.explain.filtering import filtered_lines, hidden_rows_text
from tui.explain.stages import (
    fault_label,
    stage_state,
    stage_symbol,
    stage_titles,
)
from tui.panels.events.panel import (
    _paint_empty_message,
)
from tui.panels.events.rows import merged_event_rows, paint_event_rows
from tui.panels.events.stage_groups import StageGroup, group_by_stage
from tui.scene import Scene

_LINES: Final[IdentityCache[list[_Line]]] = IdentityCache(8)
_PICTURES: Final = IdentityCache[Frame](4)
_PROGRESS: Final = attrgetter("began", "ended", "skipped", "overtaken", "missing")
_CHIP_COLOURS: Final = {"running": ("badge", "warn"), "failed": ("badge", "bad")}
_CLOCK_FROM_WIDTH: Final = 96
"""Columns from which a row has both its clock time and its offset from the fault."""


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "events")
    _paint_log(frame, scene, body_box(width, height))
    return frame


class _Line(NamedTuple):
    """One line of the tab: a row of a group, or the group's heading."""

    group: StageGroup
    row: EventRow | None


def _lines_under_headings(scene: Scene) -> list[_Line]:
    """Return the merged rows. If they include an incident, each group starts with a heading."""
    rows = merged_event_rows(scene)

    def lay_out() -> list[_Line]:
        groups = group_by_stage(scene, rows)
        heading: list[EventRow | None] = [None] if any(group.stage for group in groups) else []
        return [_Line(group, row) for group in groups for row in (*heading, *group.rows)]

    progress = tuple(
        (incident.fault, incident.wiped, incident.ended, *map(_PROGRESS, incident.stages))
        for incident in incident_accounts(scene.view, scene.now)
        if not rows or not 0 < incident.ended < rows[0].at
    )
    return _LINES.get(rows, (len(incident_accounts(scene.view, scene.now)), progress), lay_out)


def _single_reports(scene: Scene, known: list[EventLine]) -> list[_Line]:
    group = StageGroup(None, None, [])
    return [
        _Line(group, EventRow((line,), (format_log_line(line),)))
        for line in filtered_lines(scene, known)
    ]


def _with_whole_headings(window: list[_Line]) -> list[_Line]:
    """Give the first visible rows their heading, and omit each heading that has no visible row."""
    if len(window) > 2 and window[0].group.stage:
        window = [window[0]._replace(row=None), *window[1:]]
    with_rows = {id(line.group) for line in window if line.row}
    return [line for line in window if id(line.group) in with_rows]


def _paint_log(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw the lines of the log, scrolled back by `scene.selection.scroll`."""
    is_unmerged = bool(scene.filter) or (
        scene.timeline is not None and scene.timeline.fact is not None
    )
    if is_unmerged:
        known = [line for line in scene.view.events if line.at <= scene.now]
        lines = _single_reports(scene, known)
        note = hidden_rows_text(len(lines), len(known))
    else:
        lines = _lines_under_headings(scene)
        note = "/ searches the events of each node" * scene.takes_keys
    count = max(0, box.height - 2)
    frame.scroll_max = max(0, len(lines) - count)
    later = min(scene.selection.scroll, frame.scroll_max)
    shown = _with_whole_headings(lines[max(0, len(lines) - later - count) : len(lines) - later])
    has_rooms = any(line.row and line.row.kind.startswith("room") for line in shown)
    notes = [
        (note, "notice" if scene.filter else "muted"),
        (f"{counted(later, 'later line')} below" * bool(later), "notice"),
        ("a room is a named process with state" * has_rooms, "muted"),
    ]
    has_stages = any(line.group.stage for line in lines)
    subtitle = "in the order of the recovery stages" if has_stages else "newest last"
    if len(scene.view.events) >= EVENTS_MAX:  # A full log has dropped its oldest lines.
        subtitle = f"recent ones only, {subtitle}"
    inner = paint_panel(
        frame,
        box,
        "Single reports" if is_unmerged else "Events",
        subtitle=subtitle,
        status=[f"{counted(scene.view.lost, 'report')} missed"] * bool(scene.view.lost),
        status_role="warn",
        legend=[[entry] for entry in notes if entry[0]],
    )

    def paint_picture() -> Frame:
        picture = Frame(inner.width + 1, inner.height)  # The margin has the selection's marks.
        area = inner._replace(x=1, y=0)
        _paint_lines(picture, scene, area, shown, clock_decimals=3 if is_unmerged else 0)
        return picture

    appearance = inner, later, _needs_clock(scene), scene.selected, scene.glyphs, scene.zone_us
    picture = _PICTURES.get(lines, appearance, paint_picture)
    paste_with_click_targets(frame, picture, max(0, inner.x - 1), inner.y)
    if not lines:
        _paint_empty_message(frame, scene, inner)


def _needs_clock(scene: Scene) -> bool:
    """Return whether the user didn't start the nodes, and has to match events with other logs."""
    return is_inspected(scene.view) or engine_info(scene.view) is not None


def _paint_lines(
    frame: Frame, scene: Scene, box: Box, lines: list[_Line], *, clock_decimals: int
) -> None:
    y, previous = box.y, None
    has_both = bool(clock_decimals) or box.width >= _CLOCK_FROM_WIDTH
    has_clock = has_both or _needs_clock(scene)
    has_offsets = has_both or not has_clock
    incidents = incident_accounts(scene.view, scene.now)
    for _, run in groupby(lines, key=lambda line: id(line.group)):
        group_lines = list(run)
        group, rows = group_lines[0].group, [line.row for line in group_lines if line.row]
        incident = None if group.incident is None else incidents[group.incident]
        if len(rows) < len(group_lines):
            heading = Box(box.x, y, box.width, 1)
            x = _paint_heading(frame, scene, heading, incident, group.stage)
            if incident is not None and incident is not previous:
                label = first_fitting([f" {fault_label(scene, incident)}"], box.right - x - 2)
                frame.text_right(box.right, y, label, "title", bold=True)
            y, previous = y + 1, incident
        paint_event_rows(
            frame,
            scene,
            Box(box.x + 1, y, box.width - 1, len(rows)),
            rows,
            origin_us=incident.began if incident is not None and has_offsets else 0,
            clock_decimals=clock_decimals if has_clock else None,
        )
        for row in rows:
            if scene.selected and any(_involves_node(line, scene.selected) for line in row.lines):
                frame.text(box.x - 1, y, SETS[scene.glyphs].here, "selection", bold=True)
            y += 1


def _paint_heading(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    name: StageName | None,
) -> NextColumn:
    """Draw a rule that starts with a stage's chip."""
    frame.text(box.x, box.y, SETS[scene.glyphs].line * box.width, "rule")
    if incident is None or name is None:
        return frame.text(box.x, box.y, fit("Other events ", box.width), "faint")
    stage = incident.stage(name)
    role, fill = _CHIP_COLOURS.get(stage_state(stage), ("title", "done.bg"))
    (title,) = stage_titles(scene, [stage], incident)
    chip = fit(f" {stage_symbol(scene, stage)} {title} ", box.width)
    x = frame.text(box.x, box.y, chip, role, bg=fill, bold=True)
    note = "cut short" if stage.overtaken else "in progress" * stage.open
    return frame.text(x, box.y, first_fitting([f" {note} "] * bool(note), box.right - x), "muted")


def _involves_node(line: EventLine, name: str) -> bool:
    """Return whether a log line involves the named node, either as its source or because the line
    mentions the node.
    """
    return name in (line.node, line.subject) or name in NAME.findall(line.text)
