"""The state on the dashboard's badge, such as HEALTHY or DEGRADED."""

from __future__ import annotations

from cluster.observe.health.findings import assess_health
from cluster.observe.health.rule import ClusterState
from cluster.observe.view.model import ClusterView


def cluster_state(view: ClusterView, now: int) -> ClusterState:
    """Return the worst state that a finding of the verdict implies."""
    return assess_health(view, now).state
