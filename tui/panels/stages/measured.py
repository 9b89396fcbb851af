"""The recovery stages that were measured on an external system."""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.nodes.connection import observed_until
from cluster.observe.state.system import poll_interval_us
from cluster.util.glyphs import SETS
from cluster.util.quantities import duration
from cluster.values.observer.observed import NodeRecovery, RecoveryStage, StageState
from tui.explain.stages import RECENT_US, is_total_outage
from tui.scene import Scene

ROLES: Final[dict[StageState, str]] = {
    "waiting": "muted", "running": "warn", "done": "good", "manual": "accent",
}  # fmt: skip


MANUAL: Final = "manual step"
"""The label of a stage that needs an operator."""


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
