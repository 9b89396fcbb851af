"""A stage's picture, and the input from which it is derived."""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.analysis.incidents.model import IncidentStage, StageName
from cluster.config import SECOND, ArchitectureName
from cluster.observe.state.incident_accounts import IncidentAccount
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.view.episodes.model import (
    END,
    OBSERVATION_US,
    ClusterSnapshot,
    Episode,
    KeyArrival,
    KeyDelivery,
    KeyHint,
    Report,
    ReportKind,
    episode_id_of,
)
from cluster.observe.view.model import ClusterView
from cluster.util.memo import cached
from cluster.values.members import NodeId
from tui.explain.caption.moment import Caption
from tui.explain.meaning import Meaning
from tui.explain.write_steps import DiagramRow

_LATE_US: Final[dict[ReportKind, int]] = {
    "follows": SECOND,
    "copied master": SECOND,
    "discarded": 5 * SECOND,
    # If a node's late report ends the stage, work that other nodes have reported has a later time.
    "hints delivered": 5 * SECOND,
    "transferred": 5 * SECOND,
    "filled": 5 * SECOND,
    "repaired": 5 * SECOND,
}
"""The effects that can follow the end of their stage, with their longest delay."""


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
    steps: tuple[DiagramRow, ...]
    brief_steps: tuple[DiagramRow, ...]
    """The stage's one example, and then at most one total, which is a note."""
    caption: Caption
    figure: Figure | None = None
    is_observed: bool = True
    """False if no node reported any of the stage's work."""
    snapshot: ClusterSnapshot | None = None
    """The cards at the end of the stage. None while it runs, or if its end wasn't observed."""
    title: str = ""
    """The name of the example, if another mechanism did the stage's work for the followed key."""
    lost_hint: DiagramRow | None = None
    """The loss of the followed key's hint, which preceded the stage."""


class StageContext(NamedTuple):
    view: ClusterView
    episode: Episode
    incident: IncidentAccount | None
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

    @property
    def snapshot(self) -> ClusterSnapshot | None:
        return self.episode.snapshots.get(self.record.name if self.incident else END)

    @property
    def has_all_reports(self) -> bool:
        """Whether every running node was observed, so that a node without a report did nothing."""
        if self.view.sample is not None or (self.incident and self.incident.lacks_witnesses):
            return False
        nodes = self.snapshot.nodes if self.snapshot else ()
        return not any(node.word == "silent" and node.name != self.subject for node in nodes)

    def was_streamed(self, since: int) -> bool:
        """Return whether every fact since a time has arrived, so that a sum of reports is complete.
        A stream lacks the facts before its connection, and a history lacks transfers and repairs.
        """
        if self.snapshot is not None and not self.is_running:
            starts = [node.streamed_since for node in self.snapshot.nodes if node.sees]
        else:
            starts = [n.snapshot_at for n in self.view.nodes.values() if is_live(n, self.view.at)]
        is_complete = all(start is None or 0 < start <= since for start in starts)
        return bool(starts) and is_complete and self.has_all_reports

    @property
    def lost_hint(self) -> KeyHint | None:
        return self.episode.lost_hint(self.key)

    def other(self, name: StageName) -> StageContext:
        """Return another stage of the same incident."""
        assert self.incident is not None
        return self._replace(record=self.incident.stage(name))

    def reports(self, kind: ReportKind, *, across_return: bool = False) -> list[Report]:
        """Return the reports until the stage's end, oldest first. By default, they are from the same
        side of the return as the stage.
        """
        found = self.episode.reports_of(
            kind, after_return=None if across_return else self.is_after_return
        )
        return [each for each in found if self._includes(each.node, each.at, _LATE_US.get(kind, 0))]

    def _includes(self, node: NodeId, at: int, late_us: int) -> bool:
        """Return whether a node's work belongs to the stage. It can follow the end by `late_us`, unless
        the node wasn't running then. A join or a drain ends with its last report.
        """
        if self.is_running or self.incident is None or at <= self.record.ended:
            return True
        snapshot = self.episode.snapshots.get(self.record.name)
        return (
            at <= self.record.ended + late_us
            and snapshot is not None
            and snapshot.was_running(node)
        )

    @property
    def deliveries(self) -> list[KeyDelivery]:
        """The messages that are inferred to have carried the followed key."""
        return [
            each
            for each in self.episode.deliveries
            if (each.key, each.is_after_return) == (self.key, self.is_after_return)
            and each.is_confirmed
        ]

    @property
    def arrivals(self) -> list[KeyArrival]:
        """Each node's latest change of the followed key that only the polls show. Consecutive changes
        are one, as when a node receives two siblings.
        """
        latest: dict[NodeId, KeyArrival] = {}
        for each in self.episode.arrivals:
            is_own = (each.key, each.is_after_return) == (self.key, self.is_after_return)
            is_in_time = self._includes(each.node, each.at, OBSERVATION_US)
            if each.kind is None and is_own and (is_in_time or self.episode.explains(each)):
                earlier = latest.pop(each.node, None)
                is_continued = earlier is not None and earlier.after == each.before
                latest[each.node] = (
                    replace(each, before=earlier.before) if earlier and is_continued else each
                )
        return list(latest.values())


@cached(by_identity=2)
def stage_of(view: ClusterView, incident: IncidentAccount, name: StageName) -> StageContext:
    """Return the input of a stage's picture for the view's followed key."""
    episode_id = episode_id_of(incident)
    episode = view.episodes.find(episode_id) or Episode(episode_id)
    record = incident.stage(name)
    return StageContext(view, episode, incident, record, view.followed.key, architecture_of(view))
