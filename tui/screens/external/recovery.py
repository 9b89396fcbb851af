"""The recovery stages that were measured on an external system, and the processes that moved."""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.nodes.connection import observed_until
from cluster.observe.state.observed import stage_progress_text
from cluster.observe.state.system import poll_interval_us
from cluster.observe.view.format import counted, duration
from cluster.observe.view.glyphs import SETS
from cluster.values.observer.observed import NodeRecovery, ProcessMove, RecoveryStage, StageState
from tui.draw.frame import Frame, StyledSpan, StyledText
from tui.draw.panel import Box, paint_panel
from tui.draw.wrapping import wrap
from tui.explain.stages import RECENT_US, is_total_outage
from tui.scene import Scene
from tui.screens.events.screen import paint_events_panel
from tui.screens.external.table import Column, paint_paragraphs, paint_table
from tui.screens.panels.parts import matches_filter

ROLES: Final[dict[StageState, str]] = {
    "waiting": "muted", "running": "warn", "done": "good", "manual": "accent",
}  # fmt: skip
MANUAL: Final = "manual step"
"""The label of a stage that needs an operator."""
_SIDE_BY_SIDE: Final = 100
_SAME_TIME_US: Final = 500_000


def find_recovery(
    scene: Scene, incident: IncidentAccount | None, *, recent_only: bool
) -> NodeRecovery | None:
    """Return the recovery that belongs to an incident, or None if there is no matching recovery.

    If `incident` is None, return the latest recovery. In that case, `recent_only` limits the search to
    recoveries that are in progress or have ended recently.
    """
    if recent_only and incident is None and is_total_outage(scene):
        return None
    for recovery in reversed(scene.view.observed.recoveries):
        stages = recovery.stages
        latest = max(recovery.began, *(stage.ended_at for stage in stages))
        is_open = any(stage.state in ("running", "waiting") for stage in stages)
        if incident is not None:
            if recovery.subject == incident.subject and (is_open or latest >= incident.began):
                return recovery
        elif not recent_only or is_open or scene.now - latest < RECENT_US:
            return recovery
    return None


def merge_in_recovery_stages(
    stages: list[IncidentStage], recovery: NodeRecovery
) -> list[IncidentStage | RecoveryStage]:
    """Merge the stages of an incident with the stages that were measured on an external system.

    Each measured stage is inserted before or after the Rejoin stage, depending on when it started.
    """
    back = next((i for i, stage in enumerate(stages) if stage.name == "back"), len(stages) - 1)
    returned = stages[back].began
    before, after = list[RecoveryStage](), list[RecoveryStage]()
    for stage in recovery.stages:
        # A stage that starts with the node's return can be polled just before the return is.
        is_later = stage.state == "waiting" or 0 < returned <= stage.started_at + _SAME_TIME_US
        is_later = is_later and stage.started_at != recovery.began
        (after if is_later or stage.after_return else before).append(stage)
    return [*stages[:back], *before, stages[back], *after, *stages[back + 1 :]]


def format_stage_duration(scene: Scene, stage: RecoveryStage) -> str:
    """Format how long a stage has taken, or return an empty string if it hasn't started."""
    if stage.state not in ("running", "done"):
        return ""
    length = max(0, (stage.ended_at or observed_until(scene.view, scene.now)) - stage.started_at)
    interval_us = poll_interval_us(scene.view, stage.ended_at)
    if interval_us and stage.ended_at and not length:
        return f"< {duration(interval_us)}"
    return duration(length)


def stage_state_symbol(scene: Scene, stage: RecoveryStage) -> str:
    glyphs = SETS[scene.glyphs]
    return {"done": glyphs.yes, "running": glyphs.here, "manual": "!", "waiting": ""}[stage.state]


def paint_external_recovery(frame: Frame, scene: Scene, box: Box, recovery: NodeRecovery) -> None:
    """Draw the recovery stages that were measured on an external system.

    If the node ran named processes, also show where those processes restarted.
    """
    if not recovery.moves:
        width = max(1, box.width - 4)
        details = (
            wrap(text, width, break_on_hyphens=False) for text, _ in _stage_descriptions(recovery)
        )
        rows = len(recovery.stages) + 4 + sum(map(len, details))
        stages, events = box.split_top(rows if box.height >= rows + 4 else box.height)
        _paint_stages(frame, scene, stages, recovery)
        paint_events_panel(frame, scene, events)
        return
    if box.width >= _SIDE_BY_SIDE:
        stages, moves = box.split_left(box.width * 2 // 5)
    else:
        stages, moves = box.split_top(len(recovery.stages) + 3)
    _paint_stages(frame, scene, stages, recovery)
    _paint_process_moves(frame, scene, moves, recovery)


def _paint_stages(frame: Frame, scene: Scene, box: Box, recovery: NodeRecovery) -> None:
    inner = paint_panel(frame, box, "Measured", subtitle=f"recovery of {recovery.subject}")
    stages = sorted(recovery.stages, key=lambda s: s.after_return or s.state == "waiting")
    automatic = {"manual": MANUAL, "waiting": "waiting"}
    paint_table(frame, inner, [
        Column("  stage", [(f"{stage_state_symbol(scene, s):1} {s.label}", ROLES[s.state]) for s in stages]),
        Column("time", [(automatic.get(s.state) or format_stage_duration(scene, s), "") for s in stages]),
        Column("amount", [(stage_progress_text(stage), "") for stage in stages]),
    ])  # fmt: skip
    paint_paragraphs(frame, inner.split_top(len(stages) + 2)[1], _stage_descriptions(recovery))


def _stage_descriptions(recovery: NodeRecovery) -> list[StyledSpan]:
    """Return the description of each stage, with the finished stages last."""
    by_urgency = sorted(recovery.stages, key=lambda stage: stage.state == "done")
    return [(f"{stage.label}: {stage.detail}", "muted") for stage in by_urgency if stage.detail]


def _paint_process_moves(frame: Frame, scene: Scene, box: Box, recovery: NodeRecovery) -> None:
    matching = [
        move
        for move in recovery.moves
        if matches_filter(scene.filter, f"{move.registry} {move.name} {move.node}")
    ]
    rows = max(0, box.height - 3)
    frame.scroll_max = max(0, len(matching) - rows)
    moves = matching[min(scene.scroll, frame.scroll_max) :][:rows]
    restarted = sum(count for _, count in recovery.destinations)
    legend: list[StyledText] = [
        [(f"{count:,}", "title"), (f" on {name}", "muted")] for name, count in recovery.destinations
    ]
    if omitted := recovery.processes - len(moves):
        legend.insert(0, [(f"{omitted:,} not in view", "muted")])
    inner = paint_panel(
        frame,
        box,
        counted(recovery.processes, "process", "processes"),
        subtitle=f"that ran on {recovery.subject}",
        status=[f"{restarted:,} running again"],
        status_role="good" if restarted == recovery.processes else "warn",
        legend=legend,
    )

    def destination_cell(move: ProcessMove) -> StyledSpan:
        if move.at:
            return move.node, "title"
        return ("not yet", "warn") if move.restarted_by else ("not restarted", "bad")

    paint_table(frame, inner, [
        Column("name", [(move.name, "") for move in moves]),
        Column("now on", [destination_cell(move) for move in moves]),
        Column("after", [(duration(m.at - recovery.began) if m.at else "", "") for m in moves], True),
        Column("registry", [(move.registry, "muted") for move in moves]),
    ])  # fmt: skip
