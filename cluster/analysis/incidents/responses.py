"""Decides whether the subject of an incident kept answering the inspector's polls.

The peers of an external system also mark a member as dead if they only lose their connections to it.
Only the polls of that member can tell such an incident from a stop.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident
from cluster.analysis.incidents.observed.cluster import ObservedCluster


def with_poll_evidence(incident: Incident, cluster: ObservedCluster) -> Incident:
    """Return the incident with `kept_responding` updated. One failed poll decides it permanently."""
    if incident.kept_responding is False or incident.is_network_wide:
        return incident
    is_over = bool(incident.stage("back").began or incident.ended)
    if incident.kept_responding and is_over:
        return incident
    if not any(node.external for node in cluster.nodes.values()):
        return incident
    node, dead_at = cluster.node(incident.subject), incident.stage("dead").began
    has_restarted = node.epoch > incident.epoch or 0 < dead_at < node.started_at
    if has_restarted or not (node.reachable and node.present):
        return replace(incident, kept_responding=False)
    if node.external and not incident.kept_responding and (is_over or 0 < dead_at < node.at):
        return replace(incident, kept_responding=True)
    return incident
