"""The recovery stages that were measured on an external system, and the processes that moved."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.observed import stage_progress_text
from cluster.util.grammar import counted
from cluster.util.quantities import duration
from cluster.values.observer.observed import NodeRecovery, ProcessMove
from tui.draw.frame import Frame, StyledSpan, StyledText
from tui.draw.panel import Box, paint_panel
from tui.draw.table import Column, paint_paragraphs, paint_table
from tui.draw.wrapping import wrap
from tui.explain.filtering import matches_filter
from tui.panels.events.panel import paint_events_panel
from tui.panels.stages.measured import (
    MANUAL,
    ROLES,
    format_stage_duration,
    stage_state_symbol,
)
from tui.scene import Scene

_SIDE_BY_SIDE: Final = 100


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
    moves = matching[min(scene.selection.scroll, frame.scroll_max) :][:rows]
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
