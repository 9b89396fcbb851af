"""The panel with the picture of one stage. A stage that hasn't happened is explained instead."""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.util.grammar import capitalized
from cluster.util.text_width import text_width
from tui.action_names import Action
from tui.chrome.footer import format_key_label
from tui.draw.frame import Button, Frame, StyledSpan, StyledText
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.explain.stage_selection import drawn_stage_index, selected_stage_index
from tui.explain.stages import (
    stage_explanation,
    stage_texts,
    stage_titles,
)
from tui.panels.stages.chart_texts import describe_stage_status
from tui.panels.stages.outcome import INTRODUCTION, paint_paragraphs
from tui.panels.stages.stage_picture import paint_stage_picture
from tui.scene import Scene

Shortcut = tuple[str, str, Action]
"""A key, its label and its action."""
_BORDER_MARGIN: Final = 2
_TITLE_MARGIN: Final = 9
"""Columns of the top border that its corners and the gaps between its texts take."""


def paint_picture_panel(
    frame: Frame,
    scene: Scene,
    box: Box,
    incident: IncidentAccount | None,
    stages: list[IncidentStage],
    *,
    legend: list[StyledText],
    has_second_page: bool,
) -> None:
    index = drawn_stage_index(scene, incident, stages)
    stage, title = stages[index], stage_titles(scene, stages, incident)[index]
    has_happened = incident is not None and bool(stage.began) and not stage.skipped
    shortcuts: list[Shortcut] = []
    if has_second_page:
        shortcuts.append(("PgDn", "chart", "newer"))
    if has_happened:
        shortcuts.append(("f", "messages", "only"))
    if incident is not None and selected_stage_index(scene, incident, stages) is not None:
        shortcuts.append(("esc", "current stage", "back"))
    status, subtitle = [_progress_text(stage)] if incident is not None else [], ""
    if incident is not None and has_happened and has_second_page:  # The chart might be hidden.
        room = box.width - len(title) - len(status[0]) - _TITLE_MARGIN
        variants, _ = describe_stage_status(scene, incident, stage)
        subtitle = first_fitting([f"· {text}" for text in variants if text], room)
    paint_panel(
        frame,
        box,
        title if incident is not None else "How recovery works",
        subtitle=subtitle,
        status=status,
        status_role="warn" if stage.open else "muted",
    )
    if has_happened and scene.view.sample is not None:
        legend = [[("sampled nodes only", "muted")], *legend]
    paint_bottom_border(frame, scene, box, legend, shortcuts)
    inner = box.inset(2, 1)
    if incident is not None and has_happened:
        paint_stage_picture(frame, scene, inner, incident, stage.name)
    else:
        paint_paragraphs(frame, inner, _explanation(scene, incident, stage, title))


def _progress_text(stage: IncidentStage) -> str:
    if stage.skipped or not stage.began:
        return "skipped" if stage.skipped else "not started"
    return "running" if stage.open else "ended"


def _explanation(
    scene: Scene, incident: IncidentAccount | None, stage: IncidentStage, title: str
) -> list[StyledSpan]:
    if incident is None:
        text = capitalized(stage_texts(scene, stage.name).explanation.format(node="the node"))
        return [(INTRODUCTION, "muted"), (f"{title}: {text}", "")]
    paragraphs = [
        (f"If this stage runs: {stage_explanation(scene, incident, stage.name)}", "muted")
    ]
    variants, _ = describe_stage_status(scene, incident, stage)
    status = variants[0] or "this stage hasn't started"
    return [(f"{capitalized(status)}.", "title"), *paragraphs]


def paint_bottom_border(
    frame: Frame,
    scene: Scene,
    box: Box,
    legend: list[StyledText],
    shortcuts: list[Shortcut],
) -> None:
    """Draw the first legend entry, the clickable shortcuts at the right, and then further entries.
    Whatever doesn't fit is left out.
    """
    if box.height < 2:
        return
    left, right, y = box.x + 1, box.right - _BORDER_MARGIN, box.bottom - 1

    def paint_entry(entry: StyledText) -> int:
        if left + sum(text_width(text) for text, _ in entry) + 2 > right:
            return left
        return frame.write_spans(left, y, [(" ", ""), *entry, (" ", "")])

    for entry in legend[:1]:
        left = paint_entry(entry)
    for key, label, action in shortcuts if scene.takes_keys else ():
        spans = [(f" {format_key_label(key, scene)}", "accent"), (f" {label} ", "muted")]
        width = sum(len(text) for text, _ in spans)
        if right - width >= left:
            right -= width
            frame.write_spans(right, y, spans)
            frame.add_hitbox(right, y, width, 1, Button(action))
    for entry in legend[1:]:
        left = paint_entry(entry)
