"""One node's reported state, including its opinions of the other members."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.analysis.incidents.observed.faults import ActiveFault
from cluster.analysis.incidents.progress import Progress, ProgressSteps, with_step
from cluster.config import ArchitectureName, TimeUs
from cluster.facts.envelope import FactId
from cluster.values.faults import FaultKind
from cluster.values.link_evidence import LinkEvidence
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import FollowedMaster, LostPartitions, RingTable, TreeComparison

CATCH_UP_US: Final = 3_000_000
"""Microseconds after a delay or a loss for which a node can still have the work that the fault left,
and for which the probes that were in flight can still cause suspicions.
"""

_SUSPECT: Final = MemberState.SUSPECT
_REMOVED: Final = MemberState.REMOVED
# These aliases avoid enum member lookups, which are slow and can occur a thousand times per fact.


class PeerStatus(NamedTuple):
    """One node's view of another member's state, such as alive, suspect or dead. It includes the
    details that incident tracking needs.

    Unlike `cluster.observe.view.model.Belief`, which the screens display, an opinion records when a dead member
    was first suspected. It also treats a forgotten member as removed, so that the member's incident
    can end.
    """

    state: MemberState
    epoch: int
    since: int
    due: int = 0
    """Time at which a suspect member will be declared dead, in microseconds."""
    accuser: NodeId = NodeId("")
    """Node that first made the accusation, if this node learned of it through gossip."""
    suspected_at: int = 0
    """Time at which a dead member was first suspected, or 0 if it was never suspected."""
    returned_at: int = 0
    """Time at which an accused member became alive again, or 0 if it never did."""

    def rejoined_at(self, failed_at: TimeUs) -> TimeUs:
        """Return the time at which a live member was first seen again after a failure."""
        return self.returned_at if self.returned_at > failed_at else self.since

    @property
    def reports_failure(self) -> bool:
        """Whether this opinion marks the member as suspect, dead or removed. A graceful leave
        doesn't count.
        """
        return _SUSPECT <= self.state <= _REMOVED


class MissedProbe(NamedTuple):
    at: int
    id: FactId


class ObservedNode(Struct, frozen=True):
    """The state that a node has reported since it last started, and the state of its process."""

    epoch: int = 0
    started_at: int = 0
    at: int = 0
    """Time of the latest fact from this node that has been applied, in microseconds."""
    present: bool = True
    """False if the launcher observed that the node's process has exited or is paused."""
    present_since: int = 0
    """Time at which the launcher last saw the process running again, or 0 if it never stopped."""
    reachable: bool = True
    """Whether the connection to the node's HTTP API is open."""
    answered_at: int = field(name="answered", default=0)
    """Time of the node's last response, if the node is polled and has become unreachable."""
    departed: bool = False
    """Whether the node left the cluster gracefully."""
    opinions: dict[NodeId, PeerStatus] = {}
    last_heard: dict[NodeId, int] = field(name="heard", default={})
    hints: dict[NodeId, int] = {}
    pending_partitions: int = field(name="filling", default=0)
    view: str = ""
    ring: str = ""
    table: RingTable | None = None
    """The partition table, if partitions have masters. The next two fields derive from it."""
    led_partitions: dict[NodeId, int] = field(name="leads", default={})
    """Number of partitions of which each member is the master."""
    successors: dict[NodeId, NodeId] = field(name="heirs", default={})
    """Successor of each former master: the member that took over most of its partitions."""
    reported_at: int = field(name="pulsed", default=0)
    trees: tuple[TreeComparison, ...] = ()
    """Results of comparing this node's hash trees with those of its peers."""
    missed: dict[NodeId, tuple[MissedProbe, ...]] = {}
    """This node's most recent unanswered probes, by target."""
    ring_members: tuple[NodeId, ...] = ()
    architecture: ArchitectureName = "masterless"
    fixed_master: NodeId = NodeId("")
    """The master that no other node can replace, in the architectures that have one."""
    external: bool = False
    """Whether the node belongs to an external system."""
    replica_counts: dict[NodeId, int] = {}
    """Number of replicas that each member has in this node's ring, or had when it failed."""
    assignment: RingTable | None = None
    """The node's ring, unless partitions have masters."""
    elected: FollowedMaster | None = None
    """The master that the node follows, in the architectures that elect one."""
    lost_partitions: tuple[LostPartitions, ...] | None = None
    """The partitions that lack their earlier data, or None if the node doesn't report them."""
    copies_master: bool = False
    """Whether the node requested pages of a full copy of the data in its last reporting interval."""
    links: LinkEvidence = LinkEvidence()
    accused: frozenset[NodeId] | None = None
    """The result of `accused_members`, which each frame needs. Earlier releases didn't record it."""
    steps: ProgressSteps = ()
    """The node's recent progress, oldest first. Empty for an external system."""
    report_period_us: int = 0
    """The shortest interval of a status report so far, or 0 before the first report."""
    silence: tuple[TimeUs, TimeUs] = (0, 0)
    """The start and the end of the latest period in which the process skipped a status report."""
    healed_at: TimeUs = 0
    """Time at which the node last reported the end of an injected fault of its links."""
    unconfirmed_faults: tuple[ActiveFault, ...] = ()
    """The faults that the process had reported when the observer lost its connection. They count
    again only if the same process reports again.
    """
    healed_faults: dict[FaultKind, TimeUs] = {}
    """Time at which the node last reported the end of each kind of injected fault."""

    def with_heals(self, heals: Mapping[FaultKind, TimeUs]) -> ObservedNode:
        return replace(
            self,
            healed_at=max([self.healed_at, *heals.values()]),
            healed_faults={**self.healed_faults, **heals},
        )

    def is_catching_up_after(self, kind: FaultKind, at: TimeUs) -> bool:
        """Return whether an injected fault of this kind ended within `CATCH_UP_US` of a time."""
        return kind in self.healed_faults and abs(at - self.healed_faults[kind]) < CATCH_UP_US

    def progress(self) -> Progress:
        return Progress(
            at=self.at,
            reported_at=self.reported_at,
            hints=self.hints,
            pending_partitions=self.pending_partitions,
            view=self.view,
            ring=self.ring,
            trees=self.trees,
            elected=self.elected,
            is_merging=self.is_merging,
        )

    @property
    def fails_polls(self) -> bool:
        """Whether a node of an external system has responded before, but doesn't now."""
        return self.external and not self.reachable

    @property
    def is_merging(self) -> bool:
        """Whether data is being copied from a new master, or from a replica that has returned."""
        if self.copies_master:
            return True
        return any(lost.state == "returning" for lost in self.lost_partitions or ())

    def suspects(self, name: NodeId) -> bool:
        """Return whether this node considers a member suspect, dead or removed."""
        return name in self.opinions and self.opinions[name].reports_failure

    def accused_members(self) -> frozenset[NodeId]:
        """Return the members that this node considers suspect, dead or removed."""
        return accused_in(self.opinions) if self.accused is None else self.accused


def accused_in(opinions: Mapping[NodeId, PeerStatus]) -> frozenset[NodeId]:
    return frozenset(
        [name for name, each in opinions.items() if _SUSPECT <= each.state <= _REMOVED]
    )


def with_progress_step(node: ObservedNode) -> ObservedNode:
    return node if node.external else replace(node, steps=with_step(node.steps, node.progress()))
