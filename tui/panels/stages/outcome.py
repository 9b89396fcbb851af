"""Describes the displayed incident in sentences, and lists the other incidents."""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.state.data.client_writes import read_back_result
from cluster.observe.state.incident_accounts import IncidentAccount, incident_accounts
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.wording.incident_summary import (
    headline,
    missing_data_text,
    summary,
    time_since_failure,
)
from cluster.util.text_width import text_width
from tui.draw.frame import Frame, ScreenLink, StyledSpan, StyledText, StyledVariants
from tui.draw.panel import Box, paint_panel
from tui.draw.wrapping import fit_sentence, wrap
from tui.explain.checks import GuaranteeResult
from tui.explain.stages import (
    current_stage_index,
    fault_label,
    stage_explanation,
    stage_titles,
)
from tui.explain.time_of_day import format_clock
from tui.panels.stages.checks import displayed_checks
from tui.panels.stages.sides import paint_lines
from tui.scene import Scene

INTRODUCTION: Final = (
    "When a node stops responding, this tab follows the cluster's recovery and measures each "
    "stage. Stages can overlap, and those that aren't needed are skipped."
)


def explanation_title_and_body(
    scene: Scene, incident: IncidentAccount | None, stages: list[IncidentStage]
) -> tuple[str, list[StyledSpan]]:
    """Explain the current stage or the outcome of an incident. Return a title and the paragraphs
    with their colour roles.
    """
    if incident is None:
        return "How recovery works", [(INTRODUCTION, "muted")]
    titles, index = stage_titles(scene, stages, incident), current_stage_index(stages)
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


def _describe_incident(scene: Scene, incident: IncidentAccount) -> str:
    """Summarize an incident. It counts as recovered only if the workload finds its writes."""
    read_back = read_back_result(scene.view)
    if incident.ended and incident.returned and read_back and read_back.state != "passed":
        took = time_since_failure(incident, incident.ended)
        return f"{fault_label(scene, incident)}: the membership settled after {took}"
    return headline(incident, scene.now, node_states(scene.view, scene.now))


def audit_after(scene: Scene, incident: IncidentAccount) -> GuaranteeResult | None:
    """Return the worst result of the audit, if the audit has run since the incident ended."""
    if not 0 < incident.ended <= scene.view.audited_at:
        return None
    checks = displayed_checks(scene, failures_first=True)
    return next((c for c in checks if c.is_audit and c.mark != "pending"), None)


def outcome_lines(
    scene: Scene, incident: IncidentAccount | None, width: int
) -> list[StyledVariants]:
    """Return the outcome of a finished incident in one row, or nothing while it is open."""
    if incident is None or not incident.ended:
        return []
    outcome = summary(incident, scene.now, node_states(scene.view, scene.now))
    text = fit_sentence(f"Outcome: {outcome}", width - 1)
    return [([f"{text}."], "bad" if missing_data_text(incident) else "")]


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


def paint_explanation(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
) -> None:
    title, paragraphs = explanation_title_and_body(scene, incident, stages)
    paint_paragraphs(frame, paint_panel(frame, box, title), paragraphs)


def paint_paragraphs(frame: Frame, box: Box, paragraphs: list[StyledSpan]) -> None:
    """Wrap the paragraphs, and leave out those that don't fit completely."""
    lines: list[StyledVariants] = []
    for text, role in paragraphs:
        rows = wrap(text, max(1, box.width), break_on_hyphens=False)
        if lines and rows and box.height >= 7:
            rows.insert(0, "")
        if len(lines) + len(rows) <= box.height:
            lines += [([row], role) for row in rows]
    paint_lines(frame, box, lines)


def other_incidents(scene: Scene, shown: IncidentAccount | None) -> list[IncidentAccount]:
    return [i for i in incident_accounts(scene.view, scene.now) if i != shown]


def paint_incidents(frame: Frame, scene: Scene, box: Box, incidents: list[IncidentAccount]) -> None:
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
        frame.text(x + 2, y, fit_sentence(text, room), "" if incident.ended else "warn")


def incidents_legend(scene: Scene, incidents: list[IncidentAccount]) -> list[StyledText]:
    """Return the entries of a border that lists other incidents. Open incidents come first, and
    then the latest ones.
    """
    entries: list[StyledText] = []
    for incident in sorted(incidents, key=lambda each: (bool(each.ended), -each.began)):
        label, role = fault_label(scene, incident), "muted" if incident.ended else "warn"
        if incident.ended and (missing := missing_data_text(incident)):
            label, role = f"{label}: {missing}", "bad"
        entries.append([(f"{format_clock(scene, incident.began, 0)} ", "faint"), (label, role)])
    heading = ("Other incidents: ", "title")
    return [[heading, *entries[0]], *entries[1:]]
