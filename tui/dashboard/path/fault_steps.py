"""The steps during a fault: wait until it has affected the followed key, and then end it."""

from __future__ import annotations

from cluster.analysis.incidents.member_views import ActiveFault
from cluster.config import SECOND
from cluster.values.fault_actions import FaultAction
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from tui.commands import PressKey
from tui.dashboard.path.model import Progress, Step, press
from tui.keys import has_cut_links, node_to_restart
from tui.names import Action
from tui.offers.faults import members_of
from tui.offers.lost_hint import replicas_of
from tui.scene import Scene
from tui.screens.panels.forecast import upcoming_events
from tui.status.details.key_copies import key_copies
from tui.status.details.short_values import shortened
from tui.status.state.assessment import assess
from tui.status.state.incident_accounts import IncidentAccount, unresolved_incidents


def fault_step(scene: Scene, progress: Progress) -> Step | None:
    """Return the step for an active fault, or None if no fault is active."""
    view = scene.view
    if (stopped := node_to_restart(view, scene.selected)) is not None:
        return _absence_step(scene, progress, stopped)
    for node in view.nodes.values():
        if node.process == "paused":
            return _absence_step(scene, progress, node.name)
    if has_cut_links(view):
        return _split_step(scene, progress)
    for fault in view.casebook.lives.faults:
        if fault.kind == "delay":
            command = FaultAction("slow", (fault.subject,))
            return press("continue", command, f"to stop slowing {fault.subject}")
        if fault.kind == "loss":
            return press("continue", FaultAction("lose"), "to stop the packet loss")
    return None


def key_label(scene: Scene) -> str:
    return shortened(escape_key(scene.followed_key or scene.view.followed.key))


def _wait_for_detection(progress: Progress, incident: IncidentAccount | None) -> Step | None:
    is_detected = incident is not None and incident.stage("dead").settled
    if is_detected and "failure" not in progress.watching:
        return None
    return progress.wait_for(
        "detection", "Look at how the nodes detect the failure.", "Look at the detection."
    )


def _own_write_step(scene: Scene, progress: Progress, step: Step) -> Step | None:
    """Return a step that asks for a write, because the demo doesn't write the user's key."""
    if not scene.writable or "own write" in progress.expired:
        return None
    return step._replace(wait="own write")


# --- A node that is stopped or paused ------------------------------------------------------------


def _absence_step(scene: Scene, progress: Progress, node: NodeId) -> Step:
    view = scene.view
    incidents = unresolved_incidents(view, scene.now)
    incident = next((each for each in reversed(incidents) if each.subject == node), None)
    if incident is not None and incident.removed:
        return _return_step(scene, node, ", so that it gets its replicas back")
    if (value := _hinted_value(scene, node)) is not None:
        deadline = _deadline_text(scene, node)
        step = _return_step(scene, node, f", so that it receives {value}", deadline)
    elif _can_get_hint(scene, node):
        step = _wait_for_missed_write(scene, progress, node) or _return_step(scene, node)
    else:
        step = _wait_for_detection(progress, incident) or _return_step(scene, node)
    return step._replace(experiment="hint")


def _hinted_value(scene: Scene, node: NodeId) -> str | None:
    """Return a description of the followed key's hint for a node, or None if there is no hint."""
    copies = key_copies(scene.view, scene.view.followed.key, scene.now)
    holders = [each for each in copies.nodes.values() if node in each.hints_for]
    for holder in holders:
        if holder.is_newest and len(holder.values) == 1:
            return shortened(holder.values[0], copies.values)
    return "the hint" if holders else None


def _can_get_hint(scene: Scene, node: NodeId) -> bool:
    view, assessment = scene.view, assess(scene.view, scene.now)
    if assessment.architecture != "masterless" or not view.followed.key:
        return False
    replicas = replicas_of(view, view.followed.key)
    running = {each.name for each in view.nodes.values() if each.process == "running"}
    has_fallback = bool(running.difference(replicas))
    return node in replicas and has_fallback and len(running) >= assessment.write_quorum


def _wait_for_missed_write(scene: Scene, progress: Progress, node: NodeId) -> Step | None:
    key = key_label(scene)
    if scene.followed_key:
        effects = f"to write {key}, so that {node} misses a write", f"to write {key}"
        return _own_write_step(scene, progress, press("write", PressKey("write"), *effects))
    texts = f"Wait for the next write of {key}, which {node} will miss.", "Wait for the next write."
    return progress.wait_for("write", *texts)


def _deadline_text(scene: Scene, node: NodeId) -> str:
    """Return the time until a node leaves the ring, as in "within 13 s ", if that is known."""
    for event in upcoming_events(scene):
        if event.stage == "rebuilt" and node in event.nodes and event.due_at:
            return f"within {max(1, (event.due_at - scene.now) // SECOND)} s "
    return ""


def _return_step(scene: Scene, node: NodeId, reason: str = "", deadline: str = "") -> Step:
    action: Action = "start"
    command = FaultAction("start", (node,))
    if scene.view.nodes[node].process == "paused":
        action = "pause" if scene.selected in (None, node) else "continue"
        command = FaultAction("resume", (node,))
    effect = f"{deadline}to {command.order} {node}"
    step = press(action, command, effect + reason, effect)
    return step._replace(deadline=deadline, node=node if action == "pause" else None)


# --- Cut links -----------------------------------------------------------------------------------


def _split_step(scene: Scene, progress: Progress) -> Step:
    view, heal = scene.view, PressKey("undo")
    splits = [each for each in view.casebook.lives.faults if each.kind in ("partition", "isolate")]
    if not splits:
        return press("undo", heal, "to heal the network")
    copies = key_copies(view, view.followed.key, scene.now)
    rivals = (each for each in copies.nodes.values() if each.state == "conflicting")
    values = list(dict.fromkeys(value for each in rivals for value in each.values))
    if len(values) > 1:
        names = " and ".join(shortened(value, copies.values) for value in values)
        effect = f"to heal the split, so that the replicas keep {names}"
        return press("undo", heal, effect, "to heal the split")._replace(experiment="fork")
    sides = splits[0].ends_among(frozenset(members_of(view)))
    if _can_both_sides_write(scene, sides):
        wait = _wait_for_both_sides(scene, progress, splits[0], sides)
    else:
        incidents = unresolved_incidents(view, scene.now)
        wait = _wait_for_detection(progress, incidents[-1] if incidents else None)
    return (wait or press("undo", heal, "to heal the split"))._replace(experiment="fork")


def _can_both_sides_write(scene: Scene, sides: tuple[frozenset[NodeId], ...]) -> bool:
    assessment = assess(scene.view, scene.now)
    has_key = assessment.architecture == "masterless" and bool(scene.view.followed.key)
    return has_key and all(len(side) >= assessment.write_quorum for side in sides)


def _wait_for_both_sides(
    scene: Scene, progress: Progress, split: ActiveFault, sides: tuple[frozenset[NodeId], ...]
) -> Step | None:
    key = key_label(scene)
    if not scene.followed_key:
        texts = f"Wait until both sides have written {key}.", "Wait until both sides write."
        return progress.wait_for("write", *texts)
    writers = {each.node for each in scene.view.followed.writes if each.began > split.at}
    unwritten = [side for side in sides if side.isdisjoint(writers)]
    if not unwritten:
        return progress.wait_for("write", "Wait until both writes are stored.")
    if not writers:
        step = press("write", PressKey("write"), f"to write {key} on one side", f"to write {key}")
        return _own_write_step(scene, progress, step)
    node = min(unwritten[0])
    effects = f"to write {key} through {node}, on the other side", f"to write through {node}"
    step = press("continue", PressKey("write"), *effects)._replace(node=node)
    return _own_write_step(scene, progress, step)
