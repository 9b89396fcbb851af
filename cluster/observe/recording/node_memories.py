"""Finds since when a history is complete, and which nodes remember less."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import FactsLost, MetricsReported, NodeStarted, SnapshotTaken
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.state.nodes.node_states import node_states
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView
from cluster.observe.view.trouble import TroubleList
from cluster.values.members import NodeId

_CONNECTING_US: Final = 5 * SECOND
"""Microseconds by which the first reports of nodes can differ although none remembers less."""
_SNAPSHOT_GAP_US: Final = 70 * SECOND
"""The same for full histories, each of which begins with one of its node's periodic snapshots."""


class NodeMemories:
    def __init__(self, begin_us: int) -> None:
        self._begin_us = begin_us
        self._since: dict[NodeId, int] = {}
        """The time from which none of a node's facts is missing."""
        self._truncated: set[NodeId] = set()
        self._listed_at: dict[NodeId, int] = {}
        self._snapshot_at: dict[NodeId, int] = {}

    def add(self, facts: Iterable[Fact], view: ClusterView, now: int) -> None:
        """Take the next facts, and the view after them."""
        for fact in facts:
            if isinstance(fact.payload, MetricsReported | SnapshotTaken | NodeStarted):
                self._since.setdefault(fact.node, max(fact.at, self._begin_us))
            elif isinstance(fact.payload, FactsLost) and fact.node in view.nodes:
                self._since[fact.node] = fact.at
                self._truncated.add(fact.node)
        for name, node in view.nodes.items():
            self._listed_at.setdefault(name, now)
            if node.snapshot_at:
                self._snapshot_at.setdefault(name, node.snapshot_at)

    def coverage(self, view: ClusterView) -> TroubleList:
        """Return a list without rows. `view` is the latest one."""
        earliest = min(self._since.values(), default=0)
        if not earliest or engine_info(view) is not None:
            return TroubleList(complete_since=earliest, is_external=bool(earliest))
        complete_since = earliest
        without_snapshots: list[NodeId] = []
        for name, since in self._since.items():
            slack_us = _SNAPSHOT_GAP_US if name in self._truncated else _CONNECTING_US
            if since <= earliest + slack_us:
                complete_since = max(complete_since, since)
            if (snapshot_at := self._snapshot_at.get(name, view.at)) > since + _CONNECTING_US:
                without_snapshots.append(name)
                complete_since = max(complete_since, snapshot_at)
        shorter: dict[NodeId, int] = {}
        states = node_states(view, view.at)
        for name in sorted_nodes(view.nodes):
            since = self._since.get(name, 0)
            is_newcomer = since <= self._listed_at[name] + _CONNECTING_US
            if not since and states[name].word != "left":
                shorter[name] = 0
            elif since > complete_since and not is_newcomer:
                shorter[name] = since
        partial_since = complete_since if shorter else 0
        if shorter:
            complete_since = max(shorter.values()) if all(shorter.values()) else 0
        return TroubleList(
            complete_since=complete_since,
            partial_since=partial_since,
            shorter_memories=shorter,
            without_snapshots=sorted_nodes(without_snapshots),
        )
