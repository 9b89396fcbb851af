"""The Stages panel: the chart inside a border that names its incident."""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.system import poll_interval_us
from cluster.util.grammar import counted
from cluster.util.quantities import duration
from tui.chrome.footer import format_key_label
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, dim_legend_entries, paint_panel
from tui.explain.stages import (
    fault_label,
)
from tui.explain.time_of_day import format_clock
from tui.panels.stages.chart import paint_chart
from tui.panels.stages.measured import find_recovery
from tui.scene import Scene

BORDER_AND_HEADING_ROWS: Final = 3


def paint_chart_panel(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
) -> None:
    recovery = find_recovery(scene, incident, recent_only=False)
    omitted = paint_chart(frame, scene, box.inset(2, 1), incident, stages, recovery)
    subtitle = "on one time axis" if incident is not None else ""
    legend = [*_omission_legend(omitted), *_legend(scene, stages)]
    paint_panel(
        frame, box, "Stages", subtitle=subtitle, status=_status(scene, incident), legend=legend
    )


def paint_selectable_chart(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
    drawn: int,
    reserved_rows: int,
) -> tuple[list[StyledText], list[StyledText]]:
    """Draw the panel with the stage at the index `drawn` marked, and leave its last rows empty.
    Return the legend about omitted stages and the legend of the columns, which the caller draws.
    """
    subtitle = f"{format_key_label('←→', scene)} draws another stage" if scene.takes_keys else ""
    inner = paint_panel(frame, box, "Stages", subtitle=subtitle, status=_status(scene, incident))
    chart, _ = inner.split_bottom(reserved_rows)
    omitted = paint_chart(frame, scene, chart, incident, stages, drawn=drawn)
    return _omission_legend(omitted), _legend(scene, stages)


def _status(scene: Scene, incident: IncidentAccount | None) -> list[str]:
    if incident is None:
        return ["no incident yet"]
    label = fault_label(scene, incident, is_dated=True)
    return [f"{label} at {format_clock(scene, incident.began, 2)}"]


def _omission_legend(omitted: int) -> list[StyledText]:
    return dim_legend_entries(f"{counted(omitted, 'stage')} not in view") if omitted else []


def _legend(scene: Scene, stages: list[IncidentStage]) -> list[StyledText]:
    ends = [stage.ended for stage in stages if stage.ended] or [scene.now]
    interval_us = max(poll_interval_us(scene.view, end) for end in ends)
    if not interval_us:
        return []
    return dim_legend_entries(f"Times are accurate to the poll interval of {duration(interval_us)}")
