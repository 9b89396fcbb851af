"""Finds the user's writes that a fault has put to the test, and whose fate is now certain."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.observe.details.key_copies import KeyCopies
from cluster.observe.details.key_writes import KeyWrite, version_id_of
from cluster.observe.state.incident_accounts import IncidentAccount, unresolved_incidents
from cluster.observe.state.nodes.liveness import has_exited_since
from cluster.observe.view.key_operation import KeyOperation
from cluster.util.printable import printable_text
from cluster.values.faults import IMPAIRING
from tui.explain.stages import incident_unless_superseded, last_join_or_drain_at, scene_incident
from tui.scene import Scene

_NO_TEST: Final = ("", *IMPAIRING)
"""The causes of an incident in which no node stopped and no link was cut."""


def tested_writes(scene: Scene, copies: KeyCopies) -> list[KeyWrite]:
    """Return the user's last write before the latest recovery, or the last one on each side of a
    split. While a recovery can still discard a write, return only the writes that are already lost,
    or whose node stopped before it responded.
    """
    incident = incident_unless_superseded(scene, scene_incident(scene))
    if incident is None or not copies.writes or 0 < incident.ended < last_join_or_drain_at(scene):
        return []
    latest = copies.writes[-1]
    # A node that was first slowed down and then killed has only one incident.
    is_stopped_midway = latest.node in incident.subjects and _is_interrupted(scene, latest)
    if incident.fault in _NO_TEST and not is_stopped_midway:
        return []
    if 0 < incident.stage("back").began <= latest.began:
        return []
    writes = _last_writes(copies.writes, incident)
    if _has_untraced_version(scene, copies, since=writes[0].began):
        return []  # Another client might have replaced the user's value on purpose.
    own = [known for write in writes if (known := _as_own(scene, copies, write)) is not None]
    if incident.stage("back").began and not unresolved_incidents(scene.view, scene.now):
        return own
    return [write for write in own if _is_lost(write, copies) or _is_interrupted(scene, write)]


def _last_writes(writes: Sequence[KeyWrite], incident: IncidentAccount) -> list[KeyWrite]:
    """Return the writes that no later write can have seen, oldest first."""
    during = [write for write in writes if write.began > incident.began]
    last: list[KeyWrite] = []
    for side in incident.sides:
        last += [write for write in during if write.node in side][-1:]
    if writes[-1] not in last:
        return [writes[-1]]
    return sorted(last, key=lambda write: write.began)


def _has_untraced_version(scene: Scene, copies: KeyCopies, *, since: int) -> bool:
    traced = {write.version_id for write in copies.writes}
    later = (each for each in scene.view.followed.versions if each.written_at >= since)
    return any(version_id_of(version) not in traced for version in later)


def _as_own(scene: Scene, copies: KeyCopies, write: KeyWrite) -> KeyWrite | None:
    """Return a write with its value, or None if the user didn't send it or it can't be recognized."""
    sent = _request_of(scene, copies, write)
    if sent is None:
        return None
    if write.value:
        return write
    might_be_unstored = write.outcome == "refused" or _is_interrupted(scene, write)
    return write._replace(value=printable_text(sent.value)) if might_be_unstored else None


def _request_of(scene: Scene, copies: KeyCopies, write: KeyWrite) -> KeyOperation | None:
    """Return the user's request after which `write` was the first write that its node received."""
    requests = scene.own_requests.finished
    if scene.own_requests.latest is not None and _is_interrupted(scene, write):
        requests += (
            scene.own_requests.latest,
        )  # The client might still be waiting for the stopped node.
    for own in reversed(requests):
        if own.verb in ("put", "lww") and (own.key, own.node) == (copies.key, write.node):
            later = (
                each for each in copies.writes if each.node == own.node and each.began >= own.at
            )
            is_contradicted = own.outcome == "failed" and write.outcome != "refused"
            is_contradicted |= own.outcome == "ok" and write.result is None
            return own if next(later, None) == write and not is_contradicted else None
    return None


def _is_interrupted(scene: Scene, write: KeyWrite) -> bool:
    return write.result is None and has_exited_since(scene.view, write.node, write.began)


def _is_lost(write: KeyWrite, copies: KeyCopies) -> bool:
    nodes = copies.nodes.values()
    might_be_stored = any(write.value in copy.values or copy.state == "unknown" for copy in nodes)
    return write.outcome == "saved" and not might_be_stored
