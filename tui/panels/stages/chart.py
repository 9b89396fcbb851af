"""Draws the chart of an incident: its stages and its impact on one time axis.

Each stage has a bar, its duration and its details.
Bars are drawn at their measured times, so stages that ran concurrently overlap.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.nodes.connection import observed_until
from cluster.observe.state.observed import stage_progress_text
from cluster.observe.view.series import max_across_series
from cluster.observe.wording.incident_summary import qualify_duration
from cluster.util.glyphs import SETS
from cluster.values.observer.observed import NodeRecovery, RecoveryStage
from tui.draw.axis import TICK_SPACING, TimeAxis, paint_ticks, tick_columns
from tui.draw.frame import Frame, ScreenLink
from tui.draw.panel import INVERTED, Box, OmittedCount, first_fitting, fit
from tui.draw.sparkline import sparkline_text
from tui.draw.wrapping import fit_sentence
from tui.explain.stage_selection import stage_click_target
from tui.explain.stages import (
    ended_before_first_poll,
    remaining_replicas,
    stage_state,
    stage_symbol,
    stage_texts,
    stage_titles,
)
from tui.explain.stages import format_stage_duration as stage_duration
from tui.panels.stages.chart_figures import (
    ImpactMetric,
    extend_incident_end,
    impact_metrics,
    incident_time_axis,
)
from tui.panels.stages.chart_texts import describe_stage_status
from tui.panels.stages.measured import (
    MANUAL,
    ROLES,
    format_stage_duration,
    merge_in_recovery_stages,
    stage_state_symbol,
)
from tui.scene import Scene

AXIS_MIN: Final = 16
"""Columns that the axis keeps before any optional column is shown."""
TITLE_COLUMNS: Final = 20
FIGURE_COLUMNS: Final = 10
"""Columns for a stage's duration, or for the extreme value of a graph."""
STAGE_ROWS_MIN: Final = 6
"""Rows that the stages keep before the costs get any."""
NOTE_COLUMNS: Final = 38
NOTE_MIN: Final = 30
GRAPH_ROLE: Final = "joining"
"""The colour of a graph that isn't a warning."""


class _Columns(NamedTuple):
    """The starting column of each part of the chart. The value is 0 for an optional part that is
    hidden.
    """

    axis: int
    figures: int
    notes: int
    figures_end: int


def _lay_out_columns(box: Box) -> _Columns:
    spare = box.width - TITLE_COLUMNS - FIGURE_COLUMNS - AXIS_MIN
    notes = min(NOTE_COLUMNS, spare) if spare >= NOTE_MIN else 0
    end = box.right - notes
    return _Columns(box.x + TITLE_COLUMNS, end - FIGURE_COLUMNS, end + 2 if notes else 0, end)


def _fitting_stage_indexes(stages: list[IncidentStage], rows: int) -> list[int]:
    """Return the indexes of the stages that fit in `rows` rows.

    Skipped stages are omitted first, then the furthest future stages, and then the oldest finished
    stages.
    """

    def stage_priority(index: int) -> tuple[int, int]:
        state = stage_state(stages[index])
        rank = ("skipped", "later", "finished", "running", "failed").index(state)
        return rank, index if stages[index].settled else -index

    return sorted(sorted(range(len(stages)), key=stage_priority)[max(0, len(stages) - rows) :])


def _metrics_that_fit(
    scene: Scene, metrics: list[ImpactMetric], stage_count: int, rows: int
) -> list[ImpactMetric]:
    """Choose the metrics to show below the recovery stages in the chart. If rows are scarce,
    metrics that stayed at zero are dropped.
    """
    if stage_count + len(metrics) > rows:
        metrics = [cost for cost in metrics if cost.role or any(cost.series)]
    if scene.view.clients.lanes:  # The Clients panel shows the impact, so stages come first.
        return metrics[: max(0, rows - stage_count)]
    return metrics[: max(0, rows - min(stage_count, STAGE_ROWS_MIN))]


def paint_chart(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
    recovery: NodeRecovery | None = None,
    *,
    drawn: int | None = None,
) -> OmittedCount:
    """Draw the chart of an incident's recovery stages. Return the number of stages that didn't fit.

    `recovery` adds the stages that were measured on an external system. `drawn` is the index of the
    stage whose picture is shown. A click on a row then selects its stage.
    """
    if box.height < 2 or box.width <= TITLE_COLUMNS + FIGURE_COLUMNS:
        return len(stages)
    columns = _lay_out_columns(box)
    axis, costs = None, []
    measured = recovery.stages if recovery is not None and incident is not None else ()
    rows = max(0, box.height - 1 - len(measured))
    if incident is not None:
        covered = extend_incident_end(incident, measured)
        until = observed_until(scene.view, scene.now)
        axis = incident_time_axis(covered, until, columns.axis, columns.figures - columns.axis)
        costs = _metrics_that_fit(scene, impact_metrics(scene, axis, incident), len(stages), rows)
        if axis.width >= TICK_SPACING - 1:
            paint_ticks(frame, box.y, axis)
        frame.text_right(columns.figures_end, box.y, "took", "muted")
        frame.text(columns.notes, box.y, "details" if columns.notes else "", "muted")
    frame.text(box.x, box.y, "stage", "muted")
    step = max(1, min(3, (rows - len(costs)) // len(stages)))
    titles, y = stage_titles(scene, stages, incident), box.y + 1
    shown = _fitting_stage_indexes(stages, rows - len(costs))
    for number, stage in enumerate(
        stages if recovery is None else merge_in_recovery_stages(stages, recovery)
    ):
        row = Box(box.x, y, box.width, 1)
        if isinstance(stage, RecoveryStage):
            if axis is not None and y < box.bottom:
                frame.text(box.x, y, str(number + 1), "faint")
                _paint_external_stage(frame, scene, row, columns, axis, stage)
                y += 1
            continue
        if (index := stages.index(stage)) not in shown:
            continue
        _paint_stage_title(frame, scene, row, number, titles[index], stage, is_drawn=index == drawn)
        _make_row_clickable(frame, row, columns, stage, incident, selects=drawn is not None)
        if incident is None or axis is None:
            captions = stage_texts(scene, stage.name).captions
            frame.text(columns.axis, y, first_fitting(captions, box.right - columns.axis), "faint")
        else:
            is_measured = not ended_before_first_poll(scene, incident, stage)
            period = stage if is_measured else IncidentStage(stage.name)
            _paint_stage_bar(frame, scene, y, axis, period, max(1, step - 1))
            took = qualify_duration(incident, stage.name, stage_duration(scene, period))
            _paint_duration(frame, took, columns.figures_end, y, period)
            if columns.notes:
                note = Box(columns.notes, y, box.right - columns.notes, 1)
                texts, role = describe_stage_status(scene, incident, stage)
                _paint_stage_note(frame, note, texts if is_measured else ["not measured"], role)
        y += step
    _paint_impact_metrics(frame, scene, Box(box.x, y, box.width, len(costs)), columns, costs)
    return len(stages) - len(shown)


def _paint_impact_metrics(
    frame: Frame, scene: Scene, box: Box, columns: _Columns, metrics: list[ImpactMetric]
) -> None:
    """Draw the graphs in another colour than the bars, with labels that aren't aligned with the
    names of the stages.
    """
    for row, cost in enumerate(metrics, start=box.y):
        frame.text_right(columns.axis - 1, row, cost.label, cost.role or GRAPH_ROLE)
        line = sparkline_text(cost.series, max(max_across_series([cost.series]), 1.0), scene.glyphs)
        frame.text(columns.axis, row, line, cost.role or GRAPH_ROLE)
        if columns.notes:
            meaning = first_fitting([cost.meaning], box.right - columns.notes)
            frame.text(columns.notes, row, meaning, "faint")
        frame.text_right(columns.figures_end, row, cost.figure, cost.role or GRAPH_ROLE)


def _paint_external_stage(
    frame: Frame, scene: Scene, row: Box, columns: _Columns, axis: TimeAxis, stage: RecoveryStage
) -> None:
    """Draw the row of a stage that was measured on an external system."""
    role = "" if stage.state == "done" else ROLES[stage.state]
    took = format_stage_duration(scene, stage)
    frame.text(row.x + 2, row.y, stage_state_symbol(scene, stage), ROLES[stage.state])
    frame.text(row.x + 4, row.y, fit(stage.label, TITLE_COLUMNS - 5), role)
    began = max(axis.began, stage.started_at) if took else 0
    period = IncidentStage("back", began, stage.ended_at and max(began, stage.ended_at))
    _paint_stage_bar(frame, scene, row.y, axis, period, 1)
    frame.text_right(columns.figures_end, row.y, took, bold=stage.state == "running")
    if columns.notes:
        note = ", ".join(
            filter(None, (stage_progress_text(stage), MANUAL * (stage.state == "manual")))
        )
        frame.text(columns.notes, row.y, fit(note, row.right - columns.notes), role or "muted")


def _paint_stage_title(
    frame: Frame,
    scene: Scene,
    row: Box,
    index: int,
    title: str,
    stage: IncidentStage,
    *,
    is_drawn: bool,
) -> None:
    roles = {
        "finished": "",
        "failed": "bad",
        "running": "warn",
        "later": "muted",
        "skipped": "faint",
    }
    role = "warn" if remaining_replicas(scene, stage) else roles[stage_state(stage)]
    frame.text(row.x, row.y, str(index + 1), "faint")
    frame.text(row.x + 2, row.y, stage_symbol(scene, stage), role or "good")
    frame.text(row.x + 4, row.y, title, role, bold=stage.open)
    if is_drawn:
        frame.text(row.x - 1, row.y, SETS[scene.glyphs].here, "accent", bold=True)
        label = f" {title}".ljust(TITLE_COLUMNS - 4)
        frame.text(row.x + 3, row.y, label, INVERTED.fg, bg=INVERTED.bg, bold=True)


def _paint_stage_bar(
    frame: Frame, scene: Scene, y: int, axis: TimeAxis, stage: IncidentStage, rows: int
) -> None:
    for column in tick_columns(axis):
        frame.text(axis.x + column, y, "·", "rule")
    if not stage.began or stage.skipped:
        return
    end = stage.ended or max(stage.began, observed_until(scene.view, scene.now))
    first, last = axis.column(stage.began), axis.column(end)
    solid, growing = "#+" if scene.glyphs == "ascii" else "▇▒" if rows == 1 else "█▒"
    cell, role = (solid, "muted") if stage.ended else (growing, "warn")
    if stage.ended and 2 * (stage.ended - stage.began) * axis.width < axis.span_us:
        cell, last = "┃", first  # A bar would overstate a stage of less than half a column.
    for row in range(y, y + rows):
        frame.text(axis.x + first, row, cell * (last + 1 - first), role)
    if not stage.ended:
        frame.text(axis.x + last, y, SETS[scene.glyphs].here, role, bold=True)


def _paint_duration(frame: Frame, took: str, right: int, y: int, stage: IncidentStage) -> None:
    if stage.skipped:
        frame.text_right(right, y, "–", "faint")
    elif stage.began:
        frame.text_right(right, y, took, bold=stage.open)


def _paint_stage_note(frame: Frame, box: Box, variants: Sequence[str], role: str) -> None:
    text = first_fitting(variants, box.width) or fit_sentence(variants[-1], box.width)
    frame.text(box.x, box.y, text, role)


def _make_row_clickable(
    frame: Frame,
    row: Box,
    columns: _Columns,
    stage: IncidentStage,
    incident: IncidentAccount | None,
    *,
    selects: bool,
) -> None:
    """Link a stage's duration to the messages at its end. The rest of the row selects the stage.
    In a chart without pictures, the name links to the messages at the stage's start instead.
    """
    if selects:
        frame.add_hitbox(*row, stage_click_target(stage))
    if incident is None or not stage.began or stage.skipped:
        return
    if not selects:
        if incident.subject:
            frame.add_hitbox(*row, incident.subject)
        start = ScreenLink("messages", incident.subject, at=stage.began)
        frame.add_hitbox(row.x, row.y, TITLE_COLUMNS - 2, 1, start)
    if stage.ended:
        end = ScreenLink("messages", incident.subject, at=stage.ended)
        frame.add_hitbox(columns.figures_end - 6, row.y, 6, 1, end)
