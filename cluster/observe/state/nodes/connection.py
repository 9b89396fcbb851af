"""Decides whether an observer has lost its connection to the whole cluster."""

from __future__ import annotations

from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.observed import is_tunnel_down
from cluster.observe.state.system import engine_info, is_inspected, is_locally_managed
from cluster.observe.view.model import ClusterView


def is_disconnected(view: ClusterView, now: int) -> bool:
    """Return whether the view has only old reports, so that the cluster's present state is unknown.
    The launcher of a cluster is never disconnected, because it observes the processes.
    """
    if is_tunnel_down(view):
        return True
    if member_agreement(view, now).observers or is_locally_managed(view):
        return False
    if engine_info(view) is None and not is_inspected(view):
        return False
    return any(node.reported_at for node in view.nodes.values())


def observed_until(view: ClusterView, now: int) -> int:
    """Return the time until which a running stage is known to have lasted."""
    if not is_disconnected(view, now):
        return now
    return max((node.reported_at for node in view.nodes.values()), default=now)
