"""The Recovery tab: the open incident, or else the latest one, stage by stage.

The panels show the strip of stages with all forecasts, the chart, an explanation of the current stage, the
clients' writes, the measured claims and the other incidents.
A wide terminal adds the cluster picture, or in a split the ring of each side.
A small terminal shows the chart and one panel with the rest, in order of importance.
"""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import Incident, IncidentStage
from tui.draw.frame import Frame, ScreenLink, StyledSpan, StyledText, StyledVariants
from tui.draw.panel import Box, dim_legend_entries, fit, paint_panel
from tui.glyphs import SETS
from tui.scene import Scene, format_clock
from tui.screens.chrome.layout import body_box
from tui.screens.chrome.painter import paint_chrome
from tui.screens.observed.picture import is_diagram_worth_showing, paint_cluster_panel
from tui.screens.observed.recovery import find_recovery, paint_external_recovery
from tui.screens.panels.claims import (
    NO_WRITE_LOST,
    GuaranteeResult,
    check_guarantees,
)
from tui.screens.panels.clients import clients_panel_height, paint_clients_panel
from tui.screens.panels.forecast import upcoming_events
from tui.screens.panels.stages import (
    current_stage_index,
    displayed_incident,
    fault_label,
    incident_stages,
    incident_unless_superseded,
    stage_explanation,
    stage_titles,
)
from tui.screens.panels.wrapping import wrap
from tui.screens.recovery.chart import paint_chart
from tui.screens.recovery.details import describe_stage_status, truncate_at_comma
from tui.screens.recovery.panel import (
    next_step_lines,
    paint_forecasts,
    paint_incident_panel,
    recovery_panel_height,
)
from tui.screens.recovery.side_rings import netsplit_sides_with_rings, paint_ring_per_netsplit_side
from tui.screens.recovery.sides import netsplit_summary_line, netsplit_title_and_lines, paint_lines
from tui.status.details.stage_durations import earlier_incidents_with_same_fault
from tui.status.state.assessment import assess
from tui.status.state.client_writes import read_back_result
from tui.status.state.node_states import node_states
from tui.status.state.system import poll_interval_us
from tui.status.text.incident_summary import headline, missing_data_text
from tui.view.format import counted, duration
from tui.view.text_width import text_width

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
CLAIMS_WIDTH: Final = 58
_MEASURED_ROWS: Final = 10
"""Rows that the measured stages keep before the chart is shown."""


def paint(scene: Scene, width: int, height: int) -> Frame:
    frame = Frame(width, height)
    paint_chrome(frame, scene, "recovery")
    body, incident = body_box(width, height), displayed_incident(scene)
    stages = incident_stages(scene, incident)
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
            _paint_chart_panel(frame, scene, chart, incident, stages)
        paint_external_recovery(frame, scene, rest, recovery)
        return frame
    if body.width < FULL_WIDTH or body.height < FULL_BODY_ROWS:
        _paint_compact_layout(frame, scene, body, incident, stages)
        return frame
    strip_rows = 4 + max(1, min(len(upcoming_events(scene)), body.height - 25))
    strip, rest = body.split_top(recovery_panel_height(scene, body.width, strip_rows))
    paint_incident_panel(frame, scene, strip, incident_unless_superseded(scene, incident), tab=None)
    chart_rows = 3 + len(stages) + (COST_ROWS if incident is not None else 0)
    if is_large and netsplit_sides_with_rings(scene):
        top, rings = rest.split_top(chart_rows)
        chart, right = top.split_left(top.width - 70)
        measured, text = right.split_top(len(check_guarantees(scene)) + 3)
        _paint_chart_panel(frame, scene, chart, incident, stages)
        _paint_guarantee_checks(frame, scene, measured)
        _paint_explanation(frame, scene, text, incident, stages)
        paint_ring_per_netsplit_side(frame, scene, rings)
        return frame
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
        text, measured = lower.split_left(lower.width - min(CLAIMS_WIDTH, lower.width // 2 + 6))
        clients, measured = measured.split_top(clients_rows)
        paint_clients_panel(frame, scene, clients)
    _paint_chart_panel(frame, scene, chart, incident, stages)
    _paint_guarantee_checks(frame, scene, measured)
    _paint_text_panels(frame, scene, text, incident, stages)
    return frame


def _paint_text_panels(
    frame: Frame, scene: Scene, text: Box, incident: Incident | None, stages: list[IncidentStage]
) -> None:
    title, lines = netsplit_title_and_lines(scene, incident)
    if lines:
        rows = len(lines) + 2
        panel, text = text.split_top(rows if text.height >= rows + 4 else text.height)
        paint_lines(frame, paint_panel(frame, panel, title), lines)
    others = _other_incidents(scene, incident)
    if incident is not None and others and text.height >= 8:
        text, history = text.split_bottom(max(3, min(len(others) + 2, text.height - 6)))
        _paint_incidents(frame, scene, paint_panel(frame, history, "Other incidents"), others)
    if text.height:
        _paint_explanation(frame, scene, text, incident, stages)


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
    frame: Frame, scene: Scene, body: Box, incident: Incident | None, stages: list[IncidentStage]
) -> None:
    """Draw the layout for small terminals: the chart and one combined panel.

    The panel shows as much as fits of the waiting stages, the forecasts, the other incidents and
    the explanation.
    """
    next_rows = max(1, len(upcoming_events(scene)) + len(next_step_lines(scene, body.width - 4)))
    waits = _describe_stage_blockers(scene, incident, stages, body.width - 4)
    if split := netsplit_summary_line(scene, incident, body.width - 4):
        waits = [([split], ""), *waits[-1:]]
    if scene.view.clients.lanes:  # The Clients panel takes the rows of these notes.
        spare = body.height - (3 + len(stages)) - (2 + next_rows)
        waits = waits[: max(1 if split else 0, spare)]
    needed = 2 + next_rows + len(waits)
    chart_rows = 3 + len(stages) + (COST_ROWS if incident is not None else 0)
    chart, rest = body.split_top(min(chart_rows, max(body.height - needed, body.height // 2 + 1)))
    _paint_chart_panel(frame, scene, chart, incident, stages)
    measured = sorted(check_guarantees(scene), key=_failures_first)
    legend = _checks_legend(scene, measured)
    inner = paint_panel(frame, rest, "Next", legend=legend)
    if not inner.width or not inner.height:
        return
    upcoming, inner = inner.split_top(next_rows)
    paint_forecasts(frame, scene, upcoming, incident, stages)
    waiting, inner = inner.split_top(len(waits))
    paint_lines(frame, waiting, waits)
    others = _other_incidents(scene, incident)
    history, inner = inner.split_top(len(others))
    _paint_incidents(frame, scene, history, others)
    explanation = _explanation_title_and_body(scene, incident, stages)[1]
    paint_lines(frame, inner, _wrap_fitting_paragraphs(explanation, inner))


def _failures_first(claim: GuaranteeResult) -> tuple[bool, bool]:
    return claim.mark != "no", claim.mark != "open"


def _paint_chart_panel(
    frame: Frame, scene: Scene, box: Box, incident: Incident | None, stages: list[IncidentStage]
) -> None:
    status, subtitle, legend = ["no incident yet"], "", []
    if incident is not None:
        incidents = scene.view.incidents
        title = f"{fault_label(scene, incident)} at {format_clock(scene, incident.began, 2)}"
        number = [*map(_incident_key, incidents)].index(_incident_key(incident)) + 1
        position = f"incident {number} of {len(incidents)}"
        status = [f"{position}: {title}" if len(incidents) > 1 else title, title]
        subtitle = "on one time axis"
        if runs := earlier_incidents_with_same_fault(scene.view.incidents, incident):
            legend.append(f"earlier: median of {counted(len(runs), 'similar incident')}")
    ends = [stage.ended for stage in stages if stage.ended] or [scene.now]
    if interval_us := max(poll_interval_us(scene.view, end) for end in ends):
        legend.insert(0, f"Times are accurate to the poll interval of {duration(interval_us)}")
    elif incident is None or not incident.is_network_wide:
        legend.append("allowed: the longest time that the nodes' settings permit")
    recovery = find_recovery(scene, incident, recent_only=False)
    if omitted := paint_chart(frame, scene, box.inset(2, 1), incident, stages, recovery):
        legend.insert(0, f"{counted(omitted, 'stage')} not in view")
    paint_panel(
        frame, box, "Stages", subtitle=subtitle, status=status, legend=dim_legend_entries(*legend)
    )


def _describe_stage_blockers(
    scene: Scene, incident: Incident | None, stages: list[IncidentStage], width: int
) -> list[StyledVariants]:
    """Describe what an incident's recovery is waiting for. Only the last two waiting stages are
    described. This text is needed when the chart is too narrow to show such notes.
    """
    if incident is None or incident.ended:
        return []
    lines: list[StyledVariants] = []
    for stage, title in zip(stages, stage_titles(scene, stages), strict=True):
        if not stage.settled and (stage.wait_code or stage.waiting_on):
            variants, role = describe_stage_status(scene, incident, stage)
            texts = [f"{title}: {text}" for text in variants]
            texts.append(truncate_at_comma(texts[-1], width))
            lines.append((texts, role if role == "accent" else "muted"))
    return lines[-2:]


def _explanation_title_and_body(
    scene: Scene, incident: Incident | None, stages: list[IncidentStage]
) -> tuple[str, list[StyledSpan]]:
    """Explain the current stage or the outcome of an incident. Return a title and the paragraphs
    with their colour roles.
    """
    if incident is None:
        text = (
            "When a node stops responding, this tab follows the cluster's recovery and measures each "
            "stage. Stages can overlap, and those that aren't needed are skipped."
        )
        return "How recovery works", [(text, "muted")]
    titles, index = stage_titles(scene, stages), current_stage_index(stages)
    if incident.ended:
        outcome: list[StyledSpan] = [(f"{_describe_incident(scene, incident)}.", "")]
        if read_back := read_back_result(scene.view):
            roles = {"passed": "", "failed": "bad", "unverified": "warn"}
            outcome.insert(0, (f"{read_back.sentence}.", roles[read_back.state]))
        return "Outcome", [*outcome, *_explain_out_of_order_stages(scene, stages, titles)]
    text = stage_explanation(scene, incident, stages[index].name)
    title = f"{'Now' if stages[index].open else 'Next'}: {titles[index]}"
    others = [
        (f"{name}: {stage_explanation(scene, incident, stage.name)}", "faint")
        for stage, name in zip(stages, titles, strict=True)
        if stage is not stages[index] and (stage.open or stage.wait_code)
    ]
    return title, [(text, ""), *_explain_out_of_order_stages(scene, stages, titles), *others]


def _describe_incident(scene: Scene, incident: Incident) -> str:
    """Summarize an incident. It counts as recovered only if the workload finds its writes."""
    read_back = read_back_result(scene.view)
    if incident.ended and incident.returned and read_back and read_back.state != "passed":
        took = duration(incident.ended - incident.began)
        return f"{fault_label(scene, incident)}: the membership settled after {took}"
    return headline(incident, scene.now, node_states(scene.view, scene.now))


def _explain_out_of_order_stages(
    scene: Scene, stages: list[IncidentStage], titles: list[str]
) -> list[StyledSpan]:
    """Return a note about the last recovery stage that finished out of order, if there is one."""
    for later in reversed(range(len(stages))):
        ended = stages[later].ended
        for earlier, stage in enumerate(stages[:later]):
            if ended and stage.began and not stage.skipped and (stage.ended or scene.now) > ended:
                order = f"{titles[later]} finished before {titles[earlier]}"
                return [(f"{order}, because the two stages run independently.", "muted")]
    return []


def _paint_explanation(
    frame: Frame, scene: Scene, box: Box, incident: Incident | None, stages: list[IncidentStage]
) -> None:
    title, paragraphs = _explanation_title_and_body(scene, incident, stages)
    inner = paint_panel(frame, box, title)
    paint_lines(frame, inner, _wrap_fitting_paragraphs(paragraphs, inner))


def _wrap_fitting_paragraphs(paragraphs: list[StyledSpan], box: Box) -> list[StyledVariants]:
    """Wrap the paragraphs, and leave out those that don't fit completely."""
    lines: list[StyledVariants] = []
    for text, role in paragraphs:
        rows = wrap(text, max(1, box.width), break_on_hyphens=False)
        if lines and rows and box.height >= 7:
            rows.insert(0, "")
        if len(lines) + len(rows) <= box.height:
            lines += [([row], role) for row in rows]
    return lines


def _paint_guarantee_checks(frame: Frame, scene: Scene, box: Box) -> None:
    """Draw one guarantee and its measured result per row. If they don't all fit, violated
    guarantees take priority.
    """
    measured = check_guarantees(scene)
    assessment = assess(scene.view, scene.now)
    awaits_audit = scene.view.load is not None and not (
        assessment.has_lost_data or assessment.unreachable
    )
    if awaits_audit and all(claim.text != NO_WRITE_LOST for claim in measured):
        figure = "not checked yet"
        measured.insert(
            0, GuaranteeResult("pending", NO_WRITE_LOST, figure, f"lost writes: {figure}")
        )
    violated = sum(claim.mark == "no" for claim in measured)
    status = [f"{violated} failing"] if violated else []
    rows = max(0, box.height - 2)
    if len(measured) > rows:
        measured.sort(key=_failures_first)
    legend = _checks_legend(scene, measured[rows:])
    inner = paint_panel(
        frame, box, "Checks", subtitle="measured", status=status, status_role="bad", legend=legend
    )
    if not measured:
        paint_lines(frame, inner, [(["Nothing has been measured yet."], "faint")])
    for y, claim in enumerate(measured[: inner.height], start=inner.y):
        mark, role = claim.symbol_and_colour(SETS[scene.glyphs])
        x = frame.text(inner.x, y, mark, role, bold=True) + 1
        figure_role = role if claim.mark in ("no", "open") else "muted"
        if x + len(claim.text) + len(claim.figure) < inner.right:
            frame.text(x, y, claim.text, bold=claim.text == NO_WRITE_LOST)
            frame.text_right(inner.right, y, claim.figure, figure_role)
        else:
            frame.text(x, y, fit(claim.brief, inner.right - x), figure_role)


def _checks_legend(scene: Scene, checks: list[GuaranteeResult]) -> list[StyledText]:
    glyphs = SETS[scene.glyphs]
    return [[check.symbol_and_colour(glyphs), (f" {check.brief}", "muted")] for check in checks]


def _other_incidents(scene: Scene, shown: Incident | None) -> list[Incident]:
    return [
        i for i in scene.view.incidents if shown is None or _incident_key(i) != _incident_key(shown)
    ]


def _incident_key(incident: Incident) -> tuple[object, ...]:
    """Return what identifies an incident even in a copy with corrected stages."""
    return incident.subject, incident.epoch, incident.began, incident.sides, incident.interrupted


def _paint_incidents(frame: Frame, scene: Scene, box: Box, incidents: list[Incident]) -> None:
    """Draw the latest incidents that fit. A click on a time goes to the end of that incident."""
    for y, incident in enumerate(incidents[max(0, len(incidents) - box.height) :], start=box.y):
        x = frame.text(box.x, y, format_clock(scene, incident.began, 0), "faint")
        frame.add_hitbox(
            box.x, y, x - box.x, 1, ScreenLink("recovery", incident.subject, at=incident.ended)
        )
        text, room = _describe_incident(scene, incident), box.right - x - 2
        brief = fault_label(scene, incident)
        if incident.ended and missing_data_text(incident):
            brief = missing_data_text(incident)
        if text_width(text.partition(", ")[0]) > room:
            text = brief
        frame.text(x + 2, y, truncate_at_comma(text, room), "" if incident.ended else "warn")
