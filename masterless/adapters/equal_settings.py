"""Compares the settings that must be equal on all nodes of a cluster. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from cluster.observe.polling.grouping import group_pairs, sort_nodes
from cluster.util.grammar import with_verb
from cluster.values.members import NodeId

VALUES_LISTED: Final = 3
NODES_LISTED: Final = 2


class SettingDifference(NamedTuple):
    """A setting that has several values in one cluster."""

    name: str
    nodes_by_value: dict[str, list[NodeId]]
    """The nodes that have each value. The most common value comes first."""

    @property
    def deviating_nodes(self) -> tuple[NodeId, ...]:
        """The nodes that don't have the most common value."""
        _, *others = self.nodes_by_value.values()
        return sort_nodes(node for nodes in others for node in nodes)

    def describe(self) -> str:
        """Return a clause such as "cluster/n differs (a and b have 3, c has 1)"."""
        clauses = [
            f"{with_verb(nodes, 'has', 'have', NODES_LISTED)} {value or 'no value'}"
            for value, nodes in self.nodes_by_value.items()
        ]
        if len(clauses) > VALUES_LISTED:
            return f"{self.name} has {len(clauses):,} different values"
        return f"{self.name} differs ({', '.join(clauses)})"


def find_differences(settings: Mapping[NodeId, Mapping[str, str]]) -> Iterator[SettingDifference]:
    """Yield the settings that differ. A node that doesn't report a setting isn't compared."""
    nodes = sort_nodes(settings)
    for name in sorted({name for values in settings.values() for name in values}):
        groups = group_pairs((settings[n][name], n) for n in nodes if name in settings[n])
        if len(groups) > 1:
            largest_first = sorted(groups.items(), key=lambda group: -len(group[1]))
            yield SettingDifference(name, dict(largest_first))
