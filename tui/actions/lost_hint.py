"""Decides when the experiment that loses a hint is safe, and which nodes it uses.

The experiment kills one replica and erases the disk of one other node. Every acknowledged write is on
at least two disks, so it survives. `tui.dashboard.demo.runner` runs the steps.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.config import INTERACTIVE, PROFILES
from cluster.observe.details.key_detail import key_hash_partition_and_owners
from cluster.observe.health.findings import assess_health
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.incident_accounts import unresolved_incidents
from cluster.observe.view.model import ClusterView
from cluster.values.members import NodeId

_REPLICAS_MIN: Final = 3
"""With fewer replicas, a partition of both affected nodes would have no running replica."""
_PATIENT_PROFILES: Final = frozenset(
    name
    for name, config in PROFILES.items()
    if config.membership.evict_after_us >= INTERACTIVE.membership.evict_after_us
)
"""The profiles in which the killed node stays on the ring until the experiment restarts it."""


def can_survive_lost_hint(view: ClusterView, now: int) -> bool:
    """Return whether a cluster has the replicas and the settings that the experiment needs."""
    assessment = assess(view, now)
    if assessment.architecture != "masterless" or assessment.ring is None:
        return False
    if assessment.ring.replicas < _REPLICAS_MIN or assessment.write_quorum < 2:
        return False
    profiles = {node.profile for node in view.nodes.values() if node.profile}
    return view.sample is None and profiles <= _PATIENT_PROFILES


def is_safe_to_lose_hint(view: ClusterView, now: int) -> bool:
    """Return whether a cluster is healthy, and has enough replicas and a node to keep a hint."""
    ring = most_common_ring(view.nodes, now)
    if ring is None or len(ring.members) <= ring.replicas or not can_survive_lost_hint(view, now):
        return False
    wiped = {name for node in view.nodes.values() for name in node.new_disks}
    if any(node.unproven and node.name in wiped for node in view.nodes.values()):
        return False  # An earlier wipe might have left a write on only one disk.
    if faulty_nodes(view) or unresolved_incidents(view, now):
        return False
    return assess_health(view, now).state == "HEALTHY"


def faulty_nodes(view: ClusterView) -> set[NodeId]:
    """Return the subjects of the active faults. A fault of the whole network has an empty name."""
    return {
        e.subject for e in view.incident_log.cluster.all_faults if e.kind not in ("join", "leave")
    }


def replicas_of(view: ClusterView, key: str) -> tuple[NodeId, ...]:
    _, _, owners = key_hash_partition_and_owners(key, most_common_ring(view.nodes, view.at))
    return owners


def choose_victim(view: ClusterView, replicas: Sequence[NodeId]) -> NodeId:
    """Return the replica that has failed least often, so that repeats don't look like a crash loop.
    Among equals, prefer one whose arrows from the other replicas have room for their labels.
    """

    def rank(name: NodeId) -> tuple[int, int]:
        failures = sum(each.is_failure_of(name) for each in view.incidents)
        others = [other for other in replicas if other != name]
        nearest = min((_columns_between(view, name, other) for other in others), default=0)
        return failures, -nearest

    return min(replicas, key=rank)


def _columns_between(view: ClusterView, one: NodeId, other: NodeId) -> int:
    names = list(view.nodes)
    return abs(names.index(one) - names.index(other))
