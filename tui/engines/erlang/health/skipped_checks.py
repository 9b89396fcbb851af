"""Collects the health checks that couldn't be performed on the nodes of a cluster."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.values.members import NodeId
from cluster.values.observed import SkippedCheck


def merge_skipped_checks(
    reasons_by_node: Mapping[NodeId, Mapping[str, str]],
) -> tuple[SkippedCheck, ...]:
    """Merge the skipped checks of all nodes.

    Return one entry for each combination of subject and reason. Each entry lists the nodes that it
    applies to.
    """
    nodes: dict[tuple[str, str], list[NodeId]] = {}
    for name, reasons in sorted(reasons_by_node.items()):
        for entry in reasons.items():
            nodes.setdefault(entry, []).append(name)
    return tuple(SkippedCheck(*entry, tuple(names)) for entry, names in nodes.items())
