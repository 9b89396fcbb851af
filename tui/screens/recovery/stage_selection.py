"""The stage that the Recovery tab draws: the one that the user selected, or else the running one."""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import ALL_STAGES, Incident, IncidentStage, StageName
from tui.draw.frame import ScreenLink
from tui.scene import Scene, StageSelection
from tui.screens.panels.stages import current_stage_index, displayed_incident, incident_stages

STAGE_TARGET: Final = "stage/"
"""Prefix of a stage's name in a click target."""


def selection_of(incident: Incident | None, name: StageName) -> StageSelection:
    return StageSelection(incident.began if incident is not None else 0, name)


def selected_stage_index(
    scene: Scene, incident: Incident | None, stages: list[IncidentStage]
) -> int | None:
    """Return the index of the selected stage. A selection doesn't apply to another incident."""
    for index, stage in enumerate(stages):
        if scene.stage == selection_of(incident, stage.name):
            return index
    return None


def drawn_stage_index(scene: Scene, incident: Incident | None, stages: list[IncidentStage]) -> int:
    """Return the index of the selected stage, or else of the stage that runs or ran last."""
    selected = selected_stage_index(scene, incident, stages)
    if selected is not None:
        return selected
    if any(stage.open for stage in stages):
        return current_stage_index(stages)
    finished = [index for index, stage in enumerate(stages) if stage.ended]
    return max(finished, key=lambda index: (stages[index].ended, index), default=0)


def adjacent_stage(scene: Scene, step: int) -> StageSelection:
    """Return the selection of the stage after or before the one that is drawn."""
    incident = displayed_incident(scene)
    stages = incident_stages(scene, incident)
    index = (drawn_stage_index(scene, incident, stages) + step) % len(stages)
    return selection_of(incident, stages[index].name)


def stage_click_target(stage: IncidentStage) -> str:
    return f"{STAGE_TARGET}{stage.name}"


def clicked_stage(scene: Scene, target: str) -> StageSelection | None:
    """Return the selection after a click on a stage. A second click clears the selection."""
    name = next(name for name in ALL_STAGES if target == f"{STAGE_TARGET}{name}")
    clicked = selection_of(displayed_incident(scene), name)
    return None if clicked == scene.stage else clicked


def drawn_stage_messages(scene: Scene) -> ScreenLink | None:
    """Return a link to the messages at the end of the drawn stage, or None if it hasn't begun."""
    incident = displayed_incident(scene)
    stages = incident_stages(scene, incident)
    stage = stages[drawn_stage_index(scene, incident, stages)]
    if incident is None or not stage.began or stage.skipped:
        return None
    return ScreenLink("flow", incident.subject, at=stage.ended)
