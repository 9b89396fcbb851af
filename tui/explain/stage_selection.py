"""The stage that the Recovery tab draws: the one that the user selected, or else the running one."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.model import ALL_STAGES, IncidentStage, StageName
from cluster.config import SECOND
from cluster.observe.details.incident_stages import incident_stages
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.view.model import ClusterView
from tui.draw.frame import ScreenLink
from tui.explain.stages import current_stage_index, displayed_incident
from tui.scene import Scene
from tui.stage_state import StageSelection
from tui.trace_selection import TRACE_TARGET, TraceSelection, apply_trace_click

STAGE_TARGET: Final = "stage/"
"""Prefix of a stage's name in a click target."""
_STORIES: Final[dict[StageName, str]] = {
    "silent": "detection",
    "suspected": "detection",
    "dead": "detection",
    "hints": "write",
    "rebuilt": "fetch",
    "trees clean": "treeroots",
}
"""The entries of the Messages tab's story list that show the work of a stage."""


def selection_of(incident: IncidentAccount | None, name: StageName) -> StageSelection:
    return StageSelection(incident.began if incident is not None else 0, name)


def _selection_on_tab(scene: Scene, name: StageName | None) -> StageSelection:
    """Return the selection of a stage of the displayed incident, which stays chosen if it was."""
    incident, chosen = (
        displayed_incident(scene),
        scene.selection.stage.chosen if scene.selection.stage else None,
    )
    return StageSelection(incident.began if incident is not None else 0, name, chosen)


def selected_stage_index(
    scene: Scene, incident: IncidentAccount | None, stages: list[IncidentStage]
) -> int | None:
    """Return the index of the selected stage. A selection doesn't apply to another incident."""
    for index, stage in enumerate(stages):
        if scene.selection.stage and replace(scene.selection.stage, chosen=None) == selection_of(
            incident, stage.name
        ):
            return index
    return None


def drawn_stage_index(
    scene: Scene, incident: IncidentAccount | None, stages: list[IncidentStage]
) -> int:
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
    stages = incident_stages(scene.view, scene.now, incident)
    index = (drawn_stage_index(scene, incident, stages) + step) % len(stages)
    return _selection_on_tab(scene, stages[index].name)


def stage_click_target(stage: IncidentStage) -> str:
    return f"{STAGE_TARGET}{stage.name}"


def clicked_stage(scene: Scene, target: str) -> StageSelection | None:
    """Return the selection after a click on a stage. A second click clears the selection."""
    name = next(name for name in ALL_STAGES if target == f"{STAGE_TARGET}{name}")
    clicked = _selection_on_tab(scene, name)
    if clicked != scene.selection.stage:
        return clicked
    return _selection_on_tab(scene, None) if clicked.chosen is not None else None


def drawn_stage_messages(scene: Scene) -> ScreenLink | None:
    """Return a link to the messages at the end of the drawn stage, or None if it hasn't begun."""
    incident = displayed_incident(scene)
    stages = incident_stages(scene.view, scene.now, incident)
    stage = stages[drawn_stage_index(scene, incident, stages)]
    if incident is None or not stage.began or stage.skipped:
        return None
    return ScreenLink("messages", incident.subject, at=stage.ended)


def with_story_of_drawn_stage(scene: Scene, view_at_end: ClusterView) -> TraceSelection:
    """Return the state of the Messages tab that shows the drawn stage's story, if one was traced."""
    incident = displayed_incident(scene)
    stages = incident_stages(scene.view, scene.now, incident)
    stage = stages[drawn_stage_index(scene, incident, stages)]
    unpinned = replace(scene.trace_selection, trace=None, step=None, only=None)
    if incident is None or stage.name not in _STORIES:
        return unpinned
    pinned = apply_trace_click(unpinned, TRACE_TARGET + _STORIES[stage.name], view_at_end)
    if pinned is None or pinned.trace is None:
        return unpinned
    # The list can have the story of another incident. A failed probe can precede its fault.
    is_own = incident.began - SECOND <= pinned.trace.began <= (stage.ended or scene.now)
    return pinned if is_own else unpinned
