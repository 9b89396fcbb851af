"""The Recovery tab: the open incident, or else the latest one, stage by stage.

A masterless cluster has a picture of each stage, which `picture_layout` arranges. An external system
doesn't report its messages, so this module shows the strip of stages, the chart, an explanation of the
current stage, the clients' writes, the checks and the other incidents. A wide terminal adds the cluster
picture. A small terminal shows the chart and one panel with the rest, in order of importance.
"""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.state.incident_accounts import IncidentAccount
from tui.chrome.layout import body_box
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Frame, StyledVariants
from tui.draw.panel import Box, paint_panel
from tui.draw.wrapping import fit_sentence
from tui.explain.forecast import upcoming_events
from tui.explain.stages import displayed_incident, incident_unless_superseded, stage_titles
from tui.panels.clients import clients_panel_height, paint_clients_panel
from tui.panels.external.picture import is_diagram_worth_showing, paint_cluster_panel
from tui.panels.stages.chart_texts import describe_stage_status
from tui.panels.stages.checks import checks_legend, displayed_checks, paint_checks_panel
from tui.panels.stages.measured import find_recovery
from tui.panels.stages.outcome import (
    explanation_title_and_body,
    other_incidents,
    paint_explanation,
    paint_incidents,
    paint_paragraphs,
)
from tui.panels.stages.recovery_panel import (
    next_step_lines,
    paint_forecasts,
    paint_incident_panel,
    recovery_panel_height,
)
from tui.panels.stages.sides import paint_lines
from tui.scene import Scene, has_stage_pictures
from tui.tabs.recovery.chart_panel import paint_chart_panel
from tui.tabs.recovery.external import paint_external_recovery
from tui.tabs.recovery.picture_layout import paint_picture_layout

FULL_WIDTH: Final = 100
FULL_BODY_ROWS: Final = 26
"""Size of the body from which every part has its own panel."""
PICTURE_WIDTH: Final = 180
PICTURE_BODY_ROWS: Final = 40
"""Size of the body from which the cluster picture is added."""
COST_ROWS: Final = 4
"""Rows that the chart usually has under the stages."""
_BELOW_CHART_ROWS: Final = 7
_CLIENTS_MIN_ROWS: Final = 4
_NEXT_MIN_ROWS: Final = 4
_CHECKS_MIN_ROWS: Final = 4
CHECKS_WIDTH: Final = 58
_MEASURED_ROWS: Final = 10
"""Rows that the measured stages keep before the chart is shown."""


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "recovery")
    body, incident = body_box(width, height), displayed_incident(scene)
    stages = incident_stages(scene.view, scene.now, incident)
    if has_stage_pictures(scene.view):
        paint_picture_layout(frame, scene, body, incident, stages)
        return frame
    is_large = body.width >= PICTURE_WIDTH and body.height >= PICTURE_BODY_ROWS
    clients_rows = clients_panel_height(scene)
    if full_width_rows := _full_width_clients_rows(body, stages, clients_rows):
        body, clients = body.split_bottom(full_width_rows)
        paint_clients_panel(frame, scene, clients)
        clients_rows = 0
    if (recovery := find_recovery(scene, incident, recent_only=False)) is not None:
        strip, rest = body.split_top(recovery_panel_height(scene, body.width, 5))
        paint_incident_panel(frame, scene, strip, incident, tab=None)
        chart_rows = len(stages) + len(recovery.stages) + 3
        has_chart = incident is not None and rest.height >= chart_rows + _MEASURED_ROWS
        chart, rest = rest.split_top(chart_rows * has_chart)
        if has_chart:
            paint_chart_panel(frame, scene, chart, incident, stages)
        paint_external_recovery(frame, scene, rest, recovery)
        return frame
    if body.width < FULL_WIDTH or body.height < FULL_BODY_ROWS:
        _paint_compact_layout(frame, scene, body, incident, stages)
        return frame
    strip_rows = 4 + max(1, min(len(upcoming_events(scene)), body.height - 25))
    strip, rest = body.split_top(recovery_panel_height(scene, body.width, strip_rows))
    paint_incident_panel(frame, scene, strip, incident_unless_superseded(scene, incident), tab=None)
    chart_rows = 3 + len(stages) + (COST_ROWS if incident is not None else 0)
    if is_large and is_diagram_worth_showing(scene):
        left, right = rest.split_left(rest.width - 70)
        picture, measured = right.split_bottom(max(11, right.height - 34))
        paint_cluster_panel(frame, scene, picture)
        step = max(1, min(3, 1 + (left.height - chart_rows - 9) // len(stages)))
        chart, text = left.split_top(chart_rows + (step - 1) * len(stages))
    else:
        step = max(1, min(3, 1 + (rest.height - chart_rows - 10) // len(stages)))
        clients_rows = _fit_clients(clients_rows, rest.height - _CHECKS_MIN_ROWS - 3 - len(stages))
        chart_rows_max = rest.height - max(_BELOW_CHART_ROWS, clients_rows + _CHECKS_MIN_ROWS)
        chart, lower = rest.split_top(min(chart_rows + (step - 1) * len(stages), chart_rows_max))
        text, measured = lower.split_left(lower.width - min(CHECKS_WIDTH, lower.width // 2 + 6))
        clients, measured = measured.split_top(clients_rows)
        paint_clients_panel(frame, scene, clients)
    paint_chart_panel(frame, scene, chart, incident, stages)
    paint_checks_panel(frame, scene, measured)
    _paint_text_panels(frame, scene, text, incident, stages)
    return frame


def _paint_text_panels(
    frame: Frame,
    scene: Scene,
    text: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
) -> None:
    others = other_incidents(scene, incident)
    if incident is not None and others and text.height >= 8:
        text, history = text.split_bottom(max(3, min(len(others) + 2, text.height - 6)))
        paint_incidents(frame, scene, paint_panel(frame, history, "Other incidents"), others)
    if text.height:
        paint_explanation(frame, scene, text, incident, stages)


def _full_width_clients_rows(body: Box, stages: list[IncidentStage], wanted: int) -> int:
    """Return the height of a Clients panel below all other panels, or 0 if they need the rows."""
    chart_rows = 3 + len(stages)
    if body.width < FULL_WIDTH or body.height < FULL_BODY_ROWS:
        return _fit_clients(wanted, body.height - chart_rows - _NEXT_MIN_ROWS)
    others = max(FULL_BODY_ROWS, 6 + chart_rows + COST_ROWS + _BELOW_CHART_ROWS)
    return wanted if body.height - others >= wanted else 0


def _fit_clients(wanted: int, spare: int) -> int:
    return min(wanted, spare) if spare >= _CLIENTS_MIN_ROWS else 0


def _paint_compact_layout(
    frame: Frame,
    scene: Scene,
    body: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
) -> None:
    """Draw the layout for small terminals: the chart and one combined panel.

    The panel shows as much as fits of the waiting stages, the forecasts, the other incidents and
    the explanation.
    """
    next_rows = max(1, len(upcoming_events(scene)) + len(next_step_lines(scene, body.width - 4)))
    waits = _describe_stage_blockers(scene, incident, stages, body.width - 4)
    if scene.view.clients.lanes:  # The Clients panel takes the rows of these notes.
        spare = body.height - (3 + len(stages)) - (2 + next_rows)
        waits = waits[: max(0, spare)]
    needed = 2 + next_rows + len(waits)
    chart_rows = 3 + len(stages) + (COST_ROWS if incident is not None else 0)
    chart, rest = body.split_top(min(chart_rows, max(body.height - needed, body.height // 2 + 1)))
    paint_chart_panel(frame, scene, chart, incident, stages)
    legend = checks_legend(scene, displayed_checks(scene, failures_first=True))
    inner = paint_panel(frame, rest, "Next", legend=legend)
    if not inner.width or not inner.height:
        return
    upcoming, inner = inner.split_top(next_rows)
    paint_forecasts(frame, scene, upcoming, incident, stages)
    waiting, inner = inner.split_top(len(waits))
    paint_lines(frame, waiting, waits)
    others = other_incidents(scene, incident)
    history, inner = inner.split_top(len(others))
    paint_incidents(frame, scene, history, others)
    explanation = explanation_title_and_body(scene, incident, stages)[1]
    paint_paragraphs(frame, inner, explanation)


def _describe_stage_blockers(
    scene: Scene, incident: IncidentAccount | None, stages: list[IncidentStage], width: int
) -> list[StyledVariants]:
    """Describe what an incident's recovery is waiting for. Only the last two waiting stages are
    described. This text is needed when the chart is too narrow to show such notes.
    """
    if incident is None or incident.ended:
        return []
    lines: list[StyledVariants] = []
    for stage, title in zip(stages, stage_titles(scene, stages, incident), strict=True):
        if not stage.settled and (stage.wait_code or stage.waiting_on):
            variants, role = describe_stage_status(scene, incident, stage)
            texts = [f"{title}: {text}" for text in variants]
            texts.append(fit_sentence(texts[-1], width))
            lines.append((texts, role if role == "accent" else "muted"))
    return lines[-2:]
