"""The labels of injected faults on a node's card. They come from the rows of the faults."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.analysis.incidents.observed.faults import ActiveFault
from cluster.observe.details.short_values import shortened
from cluster.observe.view.model import ClusterView
from cluster.values.fault_amounts import describe_amount
from cluster.values.faults import FAULTS
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId

Labels = tuple[str, ...]
"""The variants of one label, longest first."""


def labels_of(fault: ActiveFault) -> Labels:
    row = FAULTS[fault.kind]
    amount = describe_amount(row, fault.amount)
    return tuple(template.format(amount=amount) for template in row.card)


def host_fault_labels(view: ClusterView, name: NodeId) -> list[Labels]:
    """Return a label for each fault of a node's disk and clock, and one for its corrupt records."""
    faults = view.incident_log.cluster.host_faults
    labels = [labels_of(fault) for fault in faults if fault.subject == name]
    keys = [each.key for each in view.damaged_records if each.node == name and not each.repaired_at]
    if keys:
        key = shortened(escape_key(keys[0])) if len(keys) == 1 else f"{len(keys)} keys"
        labels.append(tuple(template.format(key=key) for template in FAULTS["corrupt"].card))
    return labels


def combine_labels(faults: Sequence[Labels]) -> Labels:
    """Return one label for all faults of a node. Its shortest variant only counts several faults."""
    if len(faults) < 2:
        return faults[0] if faults else ()
    variants: list[str] = []
    for index in range(max(map(len, faults))):
        parts = [labels[min(index, len(labels) - 1)] for labels in faults]
        variants.append(", ".join(parts))
    return *variants, "+".join(labels[-1] for labels in faults), f"{len(faults)} faults"
