"""The index that finds all opinions of one member without a scan of the nodes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from cluster.analysis.incidents.observed.node import ObservedNode, PeerStatus
from cluster.values.members import NodeId


class PeerStatusIndex:
    """An index of the nodes' opinions, by the member that they concern.

    Every stage of an incident reads the opinions of one member after every fact. In a cluster of
    hundreds of nodes, collecting them each time would dominate the cost of a fact. The index is
    therefore moved from one `ObservedCluster` to the next and updated incrementally. An older
    `ObservedCluster` rebuilds its index on demand.
    """

    def __init__(self, nodes: Mapping[NodeId, ObservedNode], live_nodes: Iterable[NodeId]) -> None:
        self.opinions: dict[NodeId, dict[NodeId, PeerStatus]] = {}
        """Opinions of live nodes, by subject and then by observer. The sets below also include
        nodes that aren't live.
        """
        self.hint_holders: set[NodeId] = set()
        """Nodes that store hints for any member."""
        self.probers: set[NodeId] = set()
        """Nodes that have sent probes that went unanswered."""
        self.tables: set[NodeId] = set()
        """Nodes that have a partition table with masters."""
        self.summaries: dict[tuple[NodeId, object], tuple[ObservedNode, object, Any]] = {}
        """The latest input and result of `ObservedCluster.summarize`, by node and function."""
        for name, node in nodes.items():
            self._reindex_node(name, node)
        for name in live_nodes:
            self.update_node(name, None, nodes[name], is_live=True)

    def update_node(
        self,
        name: NodeId,
        old: ObservedNode | None,
        new: ObservedNode,
        changed_peer: NodeId | None = None,
        *,
        is_live: bool,
    ) -> None:
        """Update the index after the state of a node has changed.

        `old` is the node's previous state, or None if the node wasn't live. `is_live` describes the
        node now. If the node changed its opinion of only one member, `changed_peer` names that
        member. Otherwise, `changed_peer` is None.
        """
        self._reindex_node(name, new)
        before = old.opinions if old is not None else {}
        after = new.opinions if is_live else {}
        only_one_changed = changed_peer is not None and old is not None and changed_peer in after
        for subject in (
            (changed_peer,)
            if only_one_changed and changed_peer is not None
            else changed_names(before, after)
        ):
            opinion = after.get(subject)
            if opinion is None:
                del self.opinions[subject][name]
            else:
                self.opinions.setdefault(subject, {})[name] = opinion

    def _reindex_node(self, name: NodeId, node: ObservedNode) -> None:
        for names, value in (
            (self.hint_holders, node.hints),
            (self.probers, node.missed),
            (self.tables, node.table),
        ):
            (names.add if value else names.discard)(name)


def changed_names(before: Mapping[NodeId, object], after: Mapping[NodeId, object]) -> list[NodeId]:
    """Return the keys that were added, removed or changed between two mappings. Values are compared
    by identity.
    """
    if before is after:
        return []
    names = [name for name, value in after.items() if before.get(name) is not value]
    shared_count = len(after) - sum(1 for name in names if name not in before)
    if shared_count != len(before):
        names += before.keys() - after.keys()
    return names
