"""The layout of the Recovery tab for a masterless cluster: one stage's picture above the chart.

A wide terminal has the checks and the clients beside the picture, and a very large one has the ring
beside the chart. In a low terminal, the strip of stages replaces the chart. Whatever has no room on
the first page is on a second page.
"""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.state.incident_accounts import IncidentAccount
from tui.draw.frame import Frame, StyledText, StyledVariants
from tui.draw.panel import Box, paint_panel
from tui.explain.forecast import upcoming_events
from tui.explain.stage_selection import drawn_stage_index
from tui.explain.stages import incident_unless_superseded
from tui.panels.clients import clients_panel_height, paint_clients_panel
from tui.panels.ring.band_panel import paint_band_panel
from tui.panels.stages.chart_figures import graph_count
from tui.panels.stages.checks import checks_legend, displayed_checks, paint_checks_panel
from tui.panels.stages.outcome import (
    incidents_legend,
    other_incidents,
    outcome_lines,
    paint_incidents,
)
from tui.panels.stages.recovery_panel import (
    next_step_lines,
    paint_forecasts,
    paint_incident_panel,
    recovery_panel_height,
)
from tui.panels.stages.sides import netsplit_summary_line, paint_lines
from tui.scene import Scene
from tui.tabs.recovery.chart_panel import BORDER_AND_HEADING_ROWS, paint_selectable_chart
from tui.tabs.recovery.picture_panel import Shortcut, paint_bottom_border, paint_picture_panel

PICTURE_WIDTH_MIN: Final = 80
PICTURE_ROWS_MIN: Final = 14
PICTURE_ROWS: Final = 18
"""Rows that the picture gets before the notes get panels of their own."""
PICTURE_ROWS_MAX: Final = 28
ASIDE_WIDTH_MIN: Final = 38
ASIDE_WIDTH_MAX: Final = 58
SMALLEST: Final = Box(0, 0, 56, 17)
"""Size of the body below which only the chart is shown."""
LARGE: Final = Box(0, 0, 180, 44)
"""Size of the body from which the ring is shown."""
_RING_WIDTH: Final = 60
_INTRODUCTION_ROWS: Final = 16
_FURTHER_PANELS_ROWS: Final = 5
"""Rows for the borders of the notes, and for a panel with one other incident."""
_STRIP_ROWS: Final = 5
_NOTE_ROWS_MIN: Final = 2
"""Rows that the notes always get, so that the picture keeps its size while forecasts come and go."""
_PANEL_ROWS_MIN: Final = 4
_CLIENTS_ROWS_MIN: Final = 6


def paint_picture_layout(
    frame: Frame,
    scene: Scene,
    body: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
) -> None:
    if body.width < SMALLEST.width or body.height < SMALLEST.height:
        _paint_chart_page(frame, scene, body, incident, stages, [])
        return
    chart_rows_min = BORDER_AND_HEADING_ROWS + len(stages)
    has_aside = body.width >= PICTURE_WIDTH_MIN + ASIDE_WIDTH_MIN
    has_chart = body.height >= PICTURE_ROWS_MIN + chart_rows_min + _NOTE_ROWS_MIN
    has_second_page = not (has_aside and has_chart)
    frame.scroll_max = int(has_second_page)
    if has_second_page and scene.selection.scroll:
        _paint_chart_page(frame, scene, body, incident, stages, [("PgUp", "picture", "older")])
        return
    is_large = body.width >= LARGE.width and body.height >= LARGE.height
    if has_chart:
        needed = chart_rows_min + graph_count(scene, incident) + _note_rows(scene, body, incident)
        top, bottom = body.split_top(_picture_rows(body.height - needed, incident))
        if is_large:
            bottom, ring = bottom.split_left(bottom.width - _RING_WIDTH)
            paint_band_panel(frame, scene, ring)
        _paint_chart_and_notes(frame, scene, bottom, incident, stages, shortcuts=[], checks=[])
    else:
        top, strip = body.split_bottom(recovery_panel_height(scene, body.width, _STRIP_ROWS))
        drawn = drawn_stage_index(scene, incident, stages)
        paint_incident_panel(frame, scene, strip, incident, tab=None, drawn=drawn)
    if has_aside:
        aside, top = top.split_left(min(ASIDE_WIDTH_MAX, body.width - PICTURE_WIDTH_MIN))
        _paint_aside(frame, scene, aside)
    legend = [] if has_aside else _checks_in_border(scene)
    paint_picture_panel(
        frame, scene, top, incident, stages, legend=legend, has_second_page=has_second_page
    )


def _checks_in_border(scene: Scene) -> list[StyledText]:
    """Return the checks for a border, which has room for few. The violated ones come first."""
    return checks_legend(scene, sorted(displayed_checks(scene), key=lambda c: c.mark != "no"))


def _picture_rows(available: int, incident: IncidentAccount | None) -> int:
    """Return the picture's height, which leaves rows for further panels once it is tall enough."""
    if incident is None:
        return max(PICTURE_ROWS_MIN, min(available, _INTRODUCTION_ROWS))
    if available <= PICTURE_ROWS:
        return max(PICTURE_ROWS_MIN, available)
    return max(PICTURE_ROWS, min(available - _FURTHER_PANELS_ROWS, PICTURE_ROWS_MAX))


def _paint_chart_page(
    frame: Frame,
    scene: Scene,
    body: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
    shortcuts: list[Shortcut],
) -> None:
    """Draw the chart and the clients, and then the notes and the checks if rows remain."""
    chart_rows_min = BORDER_AND_HEADING_ROWS + len(stages)
    spare = body.height - chart_rows_min - graph_count(scene, incident)
    clients_rows = min(clients_panel_height(scene), max(spare, _CLIENTS_ROWS_MIN))
    clients_rows = min(clients_rows, body.height - chart_rows_min)
    if clients_rows < _PANEL_ROWS_MIN:
        clients_rows = 0
    spare -= clients_rows + _note_rows(scene, body, incident)
    checks_rows = min(spare, len(displayed_checks(scene)) + 2) if spare >= _PANEL_ROWS_MIN else 0
    upper, checks = body.split_bottom(checks_rows)
    chart, clients = upper.split_bottom(clients_rows)
    legend = [] if checks_rows else _checks_in_border(scene)
    if shortcuts:  # The first page has the first check.
        legend = legend[1:]
    _paint_chart_and_notes(
        frame, scene, chart, incident, stages, shortcuts=shortcuts, checks=legend
    )
    paint_clients_panel(frame, scene, clients)
    paint_checks_panel(frame, scene, checks)


def _paint_aside(frame: Frame, scene: Scene, box: Box) -> None:
    clients_rows = min(clients_panel_height(scene), box.height - _PANEL_ROWS_MIN)
    checks_rows = len(displayed_checks(scene)) + 2
    if clients_rows < _PANEL_ROWS_MIN:
        clients_rows = 0
    elif box.height - checks_rows >= 2 * clients_rows - 3:
        clients_rows = 2 * clients_rows - 3  # Each lane gets a second row.
    checks, clients = box.split_bottom(clients_rows)
    paint_checks_panel(frame, scene, checks)
    paint_clients_panel(frame, scene, clients)


def _summary_lines(
    scene: Scene, incident: IncidentAccount | None, width: int
) -> list[StyledVariants]:
    """Return the outcome of a finished incident, and the sides of a split or their merge."""
    lines = outcome_lines(scene, incident, width)
    if split := netsplit_summary_line(scene, incident, width):
        lines.append(([split], ""))
    return lines


def _forecast_rows(scene: Scene, width: int) -> int:
    return max(1, len(next_step_lines(scene, width)) + len(upcoming_events(scene)))


def _note_rows(scene: Scene, box: Box, incident: IncidentAccount | None) -> int:
    width = box.inset(2, 0).width
    rows = len(_summary_lines(scene, incident, width)) + _forecast_rows(scene, width)
    return max(_NOTE_ROWS_MIN, rows)


def _paint_chart_and_notes(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
    *,
    shortcuts: list[Shortcut],
    checks: list[StyledText],
) -> None:
    """Draw the chart, the notes and the other incidents. Without room for more panels, the notes are
    in the chart's last rows, and the other incidents are in its border.
    """
    chart_rows_min = BORDER_AND_HEADING_ROWS + len(stages)
    note_rows, others = _note_rows(scene, box, incident), other_incidents(scene, incident)
    spare = box.height - chart_rows_min - graph_count(scene, incident) - note_rows
    if shortcuts:  # They lead to the first page, which has the next step but not the graphs.
        note_rows = max(0, note_rows + min(0, spare))
    else:
        note_rows = min(note_rows, max(_NOTE_ROWS_MIN, box.height - chart_rows_min))
    if others and spare >= _FURTHER_PANELS_ROWS:
        history_rows = min(len(others) + 2, spare - 2)
        box, history = box.split_bottom(history_rows)
        paint_incidents(frame, scene, paint_panel(frame, history, "Other incidents"), others)
        spare, others = spare - history_rows, []
    if spare >= 2:
        # The chart can use further rows only if every stage gets one.
        box, panel = box.split_bottom(note_rows + 2 + (spare - 2) % len(stages))
        notes, note_rows = paint_panel(frame, panel, "Next"), 0
    else:
        _, notes = box.inset(2, 1).split_bottom(note_rows)
    drawn = drawn_stage_index(scene, incident, stages)
    omitted, legend = paint_selectable_chart(frame, scene, box, incident, stages, drawn, note_rows)
    history_entries = incidents_legend(scene, others) if others else []
    entries = [*omitted, *history_entries, *checks, *legend]
    paint_bottom_border(frame, scene, box, entries, shortcuts)
    _paint_notes(frame, scene, notes, incident, stages)


def _paint_notes(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
) -> None:
    lines = _summary_lines(scene, incident, box.width)[: max(0, box.height - 1)]
    summary, forecasts = box.split_top(len(lines))
    paint_lines(frame, summary, lines)
    if forecasts.height:
        paint_forecasts(
            frame, scene, forecasts, incident_unless_superseded(scene, incident), stages
        )
