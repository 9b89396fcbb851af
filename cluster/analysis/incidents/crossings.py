"""Summarizes what crosses between the sides of a split, with one summary for each live node.

The stages of a split depend on each node's opinion of each node on another side, but a fact changes
only one node. The summaries of the other nodes are reused, so the cost of a fact grows with the
number of nodes and not with the number of pairs.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property, lru_cache
from typing import NamedTuple

from cluster.analysis.incidents.model import SplitSides
from cluster.analysis.incidents.observed.cluster import ObservedCluster
from cluster.analysis.incidents.observed.node import ObservedNode, PeerStatus
from cluster.config import TimeUs
from cluster.values.members import ALIVE, DEAD, MemberState, NodeId


class Period(NamedTuple):
    first: TimeUs
    last: TimeUs


class Crossing:
    """One node's opinions of `peers`, the live nodes on other sides, and its hints for them.

    Each value is computed on first use, because a stage reads only a few of them. A time or a
    period is None if no opinion is of that kind.
    """

    def __init__(self, node: ObservedNode, peers: frozenset[NodeId]) -> None:
        self.node = node
        self.peers = peers
        self.hint_count = self.count_hints(node.hints)

    def count_hints(self, hints: Mapping[NodeId, int]) -> int:
        """Return how many of the node's current or earlier hints are for the peers. The hints for
        a node that has stopped belong to that node's incident.
        """
        return sum(count for target, count in hints.items() if target in self.peers)

    @cached_property
    def opinions(self) -> list[PeerStatus]:
        opinions = self.node.opinions
        return [opinions[peer] for peer in self.peers if peer in opinions]

    @cached_property
    def accusations(self) -> list[PeerStatus]:
        """The opinions that mark a peer as suspect, dead or removed."""
        return [self.node.opinions[peer] for peer in self.node.accused_members() & self.peers]

    @cached_property
    def first_suspected_at(self) -> TimeUs | None:
        return min((each.suspected_at or each.since for each in self.accusations), default=None)

    @cached_property
    def next_due(self) -> TimeUs | None:
        """The earliest time at which a suspect peer will be declared dead."""
        return min((each.due for each in self.accusations if each.due), default=None)

    @cached_property
    def declared(self) -> Period | None:
        """The period in which the node marked peers as dead or removed."""
        return _period_of([each.since for each in self.accusations if each.state >= DEAD])

    @cached_property
    def first_removed_at(self) -> TimeUs | None:
        removed = MemberState.REMOVED
        return min((each.since for each in self.accusations if each.state is removed), default=None)

    @cached_property
    def reached(self) -> Period | None:
        """The period in which the node marked peers as alive."""
        return _period_of([each.since for each in self.opinions if each.state is ALIVE])

    @cached_property
    def reaches_all(self) -> bool:
        return all(each.state is ALIVE for each in self.opinions)

    @cached_property
    def has_undeclared_peer(self) -> bool:
        """Whether the node still considers a peer alive or only suspect."""
        return any(each.state < DEAD for each in self.opinions)

    @cached_property
    def has_peer_in_ring(self) -> bool:
        node = self.node
        return any(name in self.peers and name in node.opinions for name in node.ring_members)


Crossings = Mapping[NodeId, Crossing]


def current_crossings(cluster: ObservedCluster, sides: SplitSides) -> Crossings:
    """Return the summary of each live node of a split, in the order of the sides."""
    across = _peers_across(sides, cluster.live_nodes)
    return {name: cluster.summarize(name, Crossing, peers) for name, peers in across.items()}


@lru_cache(maxsize=8)
def _peers_across(sides: SplitSides, live: frozenset[NodeId]) -> Mapping[NodeId, frozenset[NodeId]]:
    """Return the live nodes on the other sides, for each live node of a split."""
    members = live & frozenset().union(*sides)
    peers: dict[NodeId, frozenset[NodeId]] = {}
    for side in sides:
        others = members.difference(side)
        peers.update((name, others) for name in side if name in live)
    return peers


def _period_of(times: list[TimeUs]) -> Period | None:
    return Period(min(times), max(times)) if times else None
