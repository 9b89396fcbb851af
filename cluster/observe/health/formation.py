"""Decides whether a new cluster is still forming, so that a fault would interrupt its start."""

from __future__ import annotations

from typing import Final

from cluster.config import SECOND
from cluster.observe.health.findings import cluster_state
from cluster.observe.health.problems.connectivity.agreement import first_start
from cluster.observe.view.model import ClusterView

FORMING_MAX_US: Final = 30 * SECOND
"""Age from which a cluster counts as formed even if it isn't healthy."""


def is_forming(view: ClusterView, now: int) -> bool:
    """Return whether a young cluster isn't healthy yet, although it has had no fault."""
    had_fault = any(mark.kind == "fault" and mark.change is None for mark in view.marks)
    if had_fault or view.incidents or view.incident_log.cluster.all_faults:
        return False
    is_young = now - first_start(view.nodes.values(), default=now) < FORMING_MAX_US
    return is_young and cluster_state(view, now) != "HEALTHY"
