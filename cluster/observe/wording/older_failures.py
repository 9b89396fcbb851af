"""Describes the failures that happened before the history that the nodes retain."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.analysis.incidents.model import Incident
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import joined
from cluster.util.quantities import duration
from cluster.values.members import NodeId


def absent_without_incident(
    view: ClusterView, now: int, incidents: Sequence[Incident]
) -> list[NodeId]:
    """Return the dead and removed members whose failure is none of these incidents."""
    explained = {name for each in incidents if not each.returned for name in each.subjects}
    states = node_states(view, now)
    return [n for n in states if states[n].word in ("dead", "removed") and n not in explained]


def older_failure_texts(names: Sequence[NodeId], history_us: int) -> list[str]:
    """Describe failures that precede a history of this length, with the longest sentence first."""
    failed, age = joined(names), duration(history_us)
    subject = f"failure of {failed} is" if len(names) == 1 else f"failures of {failed} are"
    return [
        f"The {subject} older than the nodes' history, which began {age} ago.",
        f"{failed} failed before the history began, {age} ago.",
        f"The history began {age} ago.",
    ]


def missing_history_texts(view: ClusterView, now: int) -> list[str]:
    """Return `older_failure_texts` for a dashboard, or nothing if its history lacks no failure."""
    if not view.history_begins_at:
        return []
    # A node's state can reveal an incident whose events have left the history.
    recorded = [
        each for each in incident_accounts(view, now) if each.began >= view.history_begins_at
    ]
    names = absent_without_incident(view, now, recorded)
    return older_failure_texts(names, now - view.history_begins_at) if names else []
