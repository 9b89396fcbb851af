"""A stage's picture, and the input from which it is derived."""

from __future__ import annotations

from typing import NamedTuple

from cluster.analysis.incidents.model import Incident, IncidentStage
from cluster.config import ArchitectureName
from cluster.values.members import NodeId
from tui.status.details.caption.moment import Caption
from tui.status.details.meaning import Meaning
from tui.status.details.write_steps import Step
from tui.view.episodes.model import (
    ClusterSnapshot,
    Episode,
    KeyArrival,
    KeyDelivery,
    Report,
    ReportKind,
)
from tui.view.model import ClusterView


class Cell(NamedTuple):
    texts: tuple[str, ...]
    """Variants of the text, longest first."""
    role: str
    meaning: Meaning


class Figure(NamedTuple):
    """The row below the cards that shows what a stage changed on each node."""

    label: str
    cells: dict[NodeId, Cell]


class StagePicture(NamedTuple):
    steps: tuple[Step, ...]
    brief_steps: tuple[Step, ...]
    """The stage's one example, and then at most one total, which is a note."""
    caption: Caption
    figure: Figure | None = None
    is_observed: bool = True
    """False if no node reported any of the stage's work."""
    shows_key: bool = False
    """Whether the picture shows a write or a repair of the followed key."""
    snapshot: ClusterSnapshot | None = None
    """The cards at the end of the stage. None while it runs, or if its end wasn't observed."""


class Stage(NamedTuple):
    view: ClusterView
    episode: Episode
    incident: Incident | None
    """None for a join or a drain."""
    record: IncidentStage
    key: str
    architecture: ArchitectureName

    @property
    def is_split(self) -> bool:
        return self.episode.id.kind == "split"

    @property
    def is_running(self) -> bool:
        return not self.record.ended

    @property
    def is_complete(self) -> bool:
        """Whether the stage has done its work. A later stage or another failure can cut it short."""
        return not self.is_running and not self.record.overtaken

    @property
    def subject(self) -> NodeId:
        """The node that failed, joined or was drained. Empty for a fault of the network."""
        return self.episode.id.subject

    @property
    def is_after_return(self) -> bool:
        return self.record.name in ("back", "returned", "trees clean", "one view")

    def reports(self, kind: ReportKind) -> list[Report]:
        """Return the reports from the same side of the return as the stage, oldest first."""
        return self.episode.reports_of(kind, after_return=self.is_after_return)

    def reports_until_end(self, kind: ReportKind) -> list[Report]:
        """Return the reports without those of the nodes that started or returned after the stage."""
        return [e for e in self.reports(kind) if self.is_running or e.at <= self.record.ended]

    @property
    def deliveries(self) -> list[KeyDelivery]:
        """The messages that are known to have carried the followed key."""
        return [
            each
            for each in self.episode.deliveries
            if (each.key, each.is_after_return) == (self.key, self.is_after_return)
            and each.is_confirmed
        ]

    @property
    def arrivals(self) -> list[KeyArrival]:
        """The changes of the followed key's copies that a repair made."""
        return [
            each
            for each in self.episode.arrivals
            if (each.key, each.is_after_return) == (self.key, self.is_after_return)
        ]
