"""Follows the active faults of a node before release 0.17, whose facts report only each change.

Such a node has only link faults. Its descriptions, and those in stored views, can't change any more.
"""

from __future__ import annotations

from cluster.facts.node import FaultHealed, FaultInjected
from cluster.values.faults import ActiveFaultDescriptions


def older_faults_after(
    faults: ActiveFaultDescriptions, change: FaultInjected | FaultHealed
) -> ActiveFaultDescriptions:
    other_kinds = tuple(fault for fault in faults if not fault.startswith(change.kind))
    if isinstance(change, FaultHealed):
        return () if change.kind == "heal" else other_kinds
    if amounts := change.amounts:  # These replace the earlier rules of this kind.
        unit = "% with" if change.kind == "loss" else " ms to"
        rules = (f"{change.kind} {amount}{unit} {peer or 'everyone'}" for peer, amount in amounts)
        return (*other_kinds, *rules)
    description = f"{change.kind} {' '.join(change.peers) or change.detail}".strip()
    return faults if description in faults else (*faults, description)
