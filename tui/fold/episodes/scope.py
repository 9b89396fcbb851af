"""The part of a cluster that an episode is about."""

from __future__ import annotations

from typing import NamedTuple

from cluster.analysis.incidents.model import Incident
from cluster.values.members import NodeId
from tui.view.episodes.model import EpisodeId


class Scope(NamedTuple):
    id: EpisodeId
    incident: Incident | None
    """None for a join or a drain."""

    def concerns(self, observer: NodeId, other: NodeId) -> bool:
        """Return whether a node's opinion of another node, or its hints for it, belong here."""
        if observer == other:
            return False
        if self.id.kind == "network":
            return True
        if self.incident is not None and self.incident.sides:
            return self.incident.separates(observer, other)
        return other == self.id.subject

    def connects(self, one: NodeId, other: NodeId) -> bool:
        """Return whether an exchange between two nodes belongs here."""
        return self.concerns(one, other) or self.concerns(other, one)

    @property
    def returned_at(self) -> int:
        """The time at which the node returned or the network healed, or 0."""
        return self.incident.stage("back").began if self.incident is not None else 0

    def is_after_return(self, at: int) -> bool:
        return 0 < self.returned_at <= at

    @property
    def repair_began(self) -> int:
        """The time since which the nodes have been moving data because of the episode, or 0."""
        if self.incident is None:
            return self.id.began
        return self.returned_at or self.incident.stage("rebuilt").began
