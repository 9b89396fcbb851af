"""The Recovery panel during a walk through the stages, and the offer of that walk."""

from __future__ import annotations

from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.wording.incident_summary import time_since_failure
from tui.draw.frame import Frame, StyledText
from tui.draw.panel import Box, first_fitting, paint_panel
from tui.explain.followed import highlighted_key
from tui.explain.forecast import upcoming_events
from tui.explain.lasting import has_poor_links
from tui.explain.stage_pictures import stage_picture
from tui.explain.stages import fault_label, stage_titles
from tui.panels.stages.strip import paint_strip
from tui.scene import Scene, can_walk
from tui.stage_state import WalkStop


def walk_offer(scene: Scene, incident: IncidentAccount | None) -> list[StyledText]:
    """Return the legend that offers the walk. The cluster keeps running during a walk, so the offer
    waits until the user can miss nothing.
    """
    if incident is None or not scene.takes_keys or not can_walk(scene):
        return []
    awaits_user = incident.stage("dead").settled and not incident.stage("back").began
    has_deadline = any(each.left >= 0 for each in upcoming_events(scene))
    if has_deadline or has_poor_links(scene) or not (incident.ended or awaits_user):
        return []
    return [[("Press ", ""), ("r", "accent"), (" to walk through the stages.", "")]]


def paint_walk_panel(frame: Frame, scene: Scene, box: Box, stop: WalkStop) -> None:
    incident, stages = stop.incident, list(stop.incident.stages)
    age = time_since_failure(incident, scene.now)
    label = fault_label(scene, incident, is_dated=True)
    status = f"the past: {label} {age} earlier", f"the past: {age} after the fault", "the past"
    inner = paint_panel(
        frame, box, "Recovery", tab="recovery", status=status, status_role="accent", border="accent"
    )
    strip, line = inner.split_bottom(1)
    drawn = next((i for i, stage in enumerate(stages) if stage.name == stop.stage), None)
    paint_strip(frame, scene, strip, incident, stages, drawn)
    place = first_fitting([stop_title(scene, stop)], line.width)
    x = frame.text(line.x, line.y, place, "title", bold=True) + 3
    if scene.takes_keys:
        onward = "for the next stage" if stop.index + 1 < stop.count else "to return"
        hint = f"Press space {onward}."
        is_running = scene.live and not (scene.simulated is not None and scene.simulated.paused)
        texts = [f"{hint} The cluster keeps running.", hint] if is_running else [hint]
        frame.text(x, line.y, first_fitting(texts, line.right - x))


def stop_title(scene: Scene, stop: WalkStop) -> str:
    (title,) = stage_titles(scene, [stop.incident.stage(stop.stage)], stop.incident)
    incident = stop.latest_incident
    drawn = stage_picture(
        stop.latest_view, incident, incident.stage(stop.stage), highlighted_key(scene)
    )
    if drawn.title:
        title = f"{drawn.title} before {title.lower()}"
    return f"{stop.index + 1} of {stop.count}: {title}"
