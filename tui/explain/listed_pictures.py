"""The pictures of the leading incident, as entries of the story list."""

from __future__ import annotations

from typing import Final

from cluster.observe.traces.trace_list import TraceListEntry
from tui.explain.stages import fault_label, scene_incident, stage_state, stage_titles
from tui.scene import Scene, has_stage_pictures

_ROLES: Final = {"finished": "good", "failed": "bad", "running": "warn"}


def picture_entries(scene: Scene) -> list[TraceListEntry]:
    """Return an entry for each stage of the leading incident that has begun."""
    incident = scene_incident(scene)
    if incident is None or not has_stage_pictures(scene.view):
        return []
    stages = [each for each in incident.stages if each.began and not each.skipped]
    group = fault_label(scene, incident)
    return [
        TraceListEntry(
            id=f"{incident.began} {stage.name}",
            group=group,
            labels=(title,),
            role=_ROLES.get(stage_state(stage), "muted"),
            picture=(incident, stage.name),
        )
        for stage, title in zip(stages, stage_titles(scene, stages, incident), strict=True)
    ]


def selected_picture(scene: Scene) -> TraceListEntry | None:
    """Return the entry of the picture that the user has opened, unless a newer incident has begun."""
    selected = scene.trace_selection.picture
    entries = picture_entries(scene) if selected and scene.trace_selection.only is None else ()
    return next((entry for entry in entries if entry.id == selected), None)
