"""Explains why an experiment has ended without its picture."""

from __future__ import annotations

from tui.offers.experiments import ExperimentName
from tui.scene import Scene
from tui.status.details.pictures.model import stage_of
from tui.status.state.incident_accounts import incident_accounts


def explain_miss(scene: Scene, name: ExperimentName, *, since: int, repair_problem: str) -> str:
    """Return one sentence about the attempt that began at `since`. `repair_problem` is the reason
    why the latest lost hint didn't lead to the intended repair, if it didn't.
    """
    match name:
        case "hint":
            return _explain_missed_hint(scene, since)
        case "fork":
            fork = scene.view.followed.fork
            if fork is None or max(each.at for each in fork.branches) < since:
                return "No siblings were seen, because they need a write on each side."
            return "The Keys tab didn't draw the siblings. It needs 80x24."
        case "anti-entropy" | "read repair":
            return repair_problem or "The repair wasn't on the screen."
        case "compare":
            return "The comparison didn't finish."
        case "join":
            return "The join wasn't on the screen."
        case "failure":
            return "The failure wasn't on the screen."


def _explain_missed_hint(scene: Scene, since: int) -> str:
    view = scene.view
    failures = [each for each in incident_accounts(view, scene.now) if each.subject]
    incident = next((each for each in reversed(failures) if not 0 < each.ended < since), None)
    if incident is None:
        return "No node noticed a failure."
    node = incident.subject
    if incident.removed:
        return f"{node} left the ring before it could receive a hint."
    hints = stage_of(view, incident, "hints").episode.hints
    if not any(each.key == view.followed.key for each in hints):
        return f"No hint of the key was seen while {node} was down."
    return "The hint's delivery wasn't on the screen."
