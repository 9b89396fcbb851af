"""Decides when a total is known to stem mostly from other clients, and not from the followed key."""

from __future__ import annotations

from typing import Final

from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.model import ClusterView

OTHER_CLIENTS: Final = "other clients"
"""The `Meaning.code` of such a total."""


def is_mostly_background(view: ClusterView, total: int, own: int) -> bool:
    """Return whether a workload has caused most of a total, of which the followed key has `own`.
    The key is polled, so it can have one more than that.
    """
    has_workload = view.load is not None and view.load.acknowledged > 0
    return has_workload and bool(view.followed.key) and total > 2 * (own + 1)


def has_mostly_background_hints(view: ClusterView, now: int) -> bool:
    """Return whether hints are piling up for a failure. Other hints come and go too quickly."""
    if not any(incident.stage("hints").open for incident in incident_accounts(view, now)):
        return False
    total = sum(node.hint_count for node in view.nodes.values() if is_live(node, now))
    held = (copy.held for copy in view.followed.copies.values() if copy.held is not None)
    return is_mostly_background(view, total, own=sum(len(each.hints_for) for each in held))
