"""The part of a cluster that an episode is about."""

from __future__ import annotations

from typing import NamedTuple

from cluster.analysis.incidents.model import Incident, StageName
from cluster.observe.view.episodes.model import EpisodeId
from cluster.values.members import NodeId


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

    def has_ended(self, name: StageName, at: int) -> bool:
        """Return whether a stage was over at a time. Later work has another cause."""
        return self.incident is not None and 0 < self.incident.stage(name).ended < at

    def moves_data(self, at: int) -> bool:
        """Return whether the hints and the partitions that arrive at a time belong to the episode."""
        if self.incident is None:
            return True
        if self.returned_at:
            return not self.has_ended("returned", at)
        return bool(self.repair_began) and not self.has_ended("rebuilt", at)

    @property
    def has_moved_all_data(self) -> bool:
        """Whether every hint and partition has arrived, so that even a late poll shows their effect."""
        if self.incident is None:
            return False
        stage = self.incident.stage("returned" if self.returned_at else "rebuilt")
        return bool(stage.ended) and not stage.overtaken

    @property
    def repair_began(self) -> int:
        """The time since which the nodes have been moving data because of the episode, or 0."""
        if self.incident is None:
            return self.id.began
        return self.returned_at or self.incident.stage("rebuilt").began
