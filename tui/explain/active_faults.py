"""Decides which injected faults the Overview has to explain, and which requests they affect.

While such a fault is active, the Overview draws the fault's own picture, the user's own request, or a
request for the followed key that met the fault. A viewer can't see how a fault affects any other key.
"""

from __future__ import annotations

from typing import Final

from cluster.facts.node import OperationStarted
from cluster.observe.state.incident_accounts import IncidentAccount, unresolved_incidents
from cluster.observe.state.nodes.liveness import are_running
from cluster.observe.traces.causal_trace import CausalTrace
from cluster.observe.view.episodes.link_faults import LinkEpisode
from cluster.observe.view.model import ClusterView, TimelineMark
from cluster.values.members import NodeId
from tui.explain.chapters import Chapter, held_until
from tui.explain.followed import highlighted_key, is_trace_of_key
from tui.scene import Scene

_NODE_FAULTS: Final = ("kill", "stop", "pause", "wipe", "isolate", "partition")
"""The injected faults that open an incident."""


def standing_departure(view: ClusterView) -> TimelineMark | None:
    """Return the mark of a drain or a leave, unless another fault, change or repair has followed."""
    marks = (mark for mark in reversed(view.marks) if mark.kind in ("fault", "heal"))
    latest = next(marks, None)
    return latest if latest is not None and latest.change in ("drain", "leave") else None


def has_active_fault(scene: Scene) -> bool:
    """Return whether an injected fault keeps a node down or cut off, or drops packets at random."""
    if scene.shows_experiment:
        return False  # Each step of the guided demo chooses its own write.
    return bool(_active_incidents(scene)) or _has_packet_loss(scene.view)


def _active_incidents(scene: Scene) -> list[IncidentAccount]:
    incidents = unresolved_incidents(scene.view, scene.now)
    return [i for i in incidents if i.fault in _NODE_FAULTS and not i.stage("back").began]


def _has_packet_loss(view: ClusterView) -> bool:
    return any(fault.kind == "loss" for fault in view.incident_log.cluster.faults)


def is_unrelated(scene: Scene, trace: CausalTrace) -> bool:
    """Return whether a fault is active, and a traced request or exchange would distract from it."""
    if scene.shows_experiment or trace.subject == "accusation":
        return False
    if has_active_fault(scene) and not is_trace_of_key(trace, highlighted_key(scene)):
        return True
    # No request can meet a node that the cluster has removed.
    if incidents := [each for each in _active_incidents(scene) if not each.removed]:
        nodes = _nodes_of(trace)
        return not any(_affects(scene.view, incident, nodes) for incident in incidents)
    return standing_departure(scene.view) is not None or _has_suspicion_from_loss(scene)


def _has_suspicion_from_loss(scene: Scene) -> bool:
    """Return whether packet loss has a picture of its own. Most requests show no sign of the loss."""
    incidents = unresolved_incidents(scene.view, scene.now)
    has_picture = any(i.fault == "loss" and i.stage("suspected").began for i in incidents)
    return has_picture and _has_packet_loss(scene.view)


def _nodes_of(trace: CausalTrace) -> set[NodeId]:
    """Return the nodes that took part in a request, and the replicas that should have done so."""
    nodes = set(trace.participants)
    for step in trace.steps:
        if isinstance(step.fact.payload, OperationStarted):
            nodes.update(step.fact.payload.owners)
    return nodes


def _affects(view: ClusterView, incident: IncidentAccount, nodes: set[NodeId]) -> bool:
    """A request on one side meets a split too, if the key has also been written on another side."""
    if incident.sides:
        writers = {each.node for each in view.followed.writes if each.began > incident.began}
        involved = nodes | writers
        return sum(not involved.isdisjoint(side) for side in incident.sides) > 1
    return incident.subject in nodes


def leading_link_episode(scene: Scene, chapter: Chapter | None) -> LinkEpisode | None:
    """Return the latest cut or delay among running nodes, unless `chapter` has more urgent news."""
    view = scene.view
    episodes = [
        each for each in view.episodes.links if are_running(view, each.fault.nodes, scene.now)
    ]
    if not episodes:
        return None
    has_slow_node = any(each.fault.kind == "delay" for each in episodes)
    if chapter is None or (has_slow_node and _is_caused_by_delay(scene, chapter)):
        return episodes[-1]
    if isinstance(chapter.source, IncidentAccount):
        is_active = chapter.source in unresolved_incidents(view, scene.now)
    else:
        is_active = standing_departure(view) is not None
    return None if is_active or scene.now <= held_until(scene, chapter) else episodes[-1]


def _is_caused_by_delay(scene: Scene, chapter: Chapter) -> bool:
    """A slow node is suspected again and again, and it suspects healthy peers itself."""
    incident = chapter.source
    if not isinstance(incident, IncidentAccount) or incident.fault not in ("", "delay"):
        return False
    return not incident.is_network_wide and are_running(scene.view, incident.subjects, scene.now)
