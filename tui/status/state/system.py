"""What an external system's adapter declares, and what its polls have shown.\n\nShared code asks these
functions how a system behaves, and never infers the system from its data.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from cluster.membership.members import NodeId
from cluster.snapshot import EngineInfo, ReportedFigure
from tui.view.model import ClusterView, NodeView

FIRST_POLLS_US: Final = 5_000_000
"""Time after the first poll in which a problem can be found that began before it."""


def engine_info(view: ClusterView) -> EngineInfo | None:
    """Return the name and capabilities of an external system, or None for a masterless cluster."""
    return engine_info_of(view.nodes)


def engine_info_of(nodes: Mapping[NodeId, NodeView]) -> EngineInfo | None:
    """Return the external system that `nodes` belong to, or None if they are masterless nodes."""
    return next((node.telling for node in nodes.values() if node.telling is not None), None)


def has_suspect_state(view: ClusterView) -> bool:
    """Return whether the nodes mark a peer as suspect before they declare it dead."""
    engine = engine_info(view)
    return engine is None or engine.suspects


def reports(view: ClusterView, what: ReportedFigure) -> bool:
    """Return whether the cluster reports the given metric."""
    engine = engine_info(view)
    return engine is None or what in engine.tells


def first_poll_at(view: ClusterView) -> int:
    """Return the time of the oldest snapshot of a node, or 0 if no node has responded."""
    return min((node.told_from for node in view.nodes.values() if node.told_from), default=0)


def never_responded(view: ClusterView, name: NodeId) -> bool:
    """Return whether a node of an external system has failed every poll since the first."""
    node = view.nodes.get(name)
    if node is None or node.reported_at or not node.silent_at:
        return False
    return node.silent_at <= first_poll_at(view) + FIRST_POLLS_US


def nodes_not_replicating(view: ClusterView) -> frozenset[NodeId]:
    """Return the nodes that are missing data and are not replicating it."""
    findings = (finding for finding in view.troubles if finding.code == "copies-missing")
    return frozenset(name for finding in findings for name in finding.nodes)
