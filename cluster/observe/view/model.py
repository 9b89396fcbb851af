"""`ClusterView`, the immutable state of a cluster from which every screen, web page and slide is
drawn.

Only `cluster.observe.fold.fold` creates views, from facts. A node's row contains only what that node reported.
The lab's observations of a process are separate from the nodes' opinions, and unreported data is
absent. Times are microseconds since 1970, on the clock of the fact's source.

Recordings store whole views by field name, so never remove a field, and keep the stored name of a
renamed one with `msgspec.field(name=...)`. Classes may be renamed.

Many classes use `gc=False`. Frozen values can't form cycles, and a view contains tens of thousands
of them, which the garbage collector would otherwise scan.
"""

from __future__ import annotations

from typing import Final, Literal

import msgspec
from msgspec import Struct

from cluster.analysis.incidents.log import IncidentLog
from cluster.analysis.incidents.model import Incident
from cluster.analysis.masters import DiscardedWrites, MasterSpan
from cluster.config import ArchitectureName
from cluster.facts.node import UpdateSource
from cluster.facts.observer import WatchSampled, WorkloadCounted
from cluster.observe.view.application import ApplicationView
from cluster.observe.view.clients import ClientsView
from cluster.observe.view.damaged_records import DamagedRecords
from cluster.observe.view.episodes.log import EpisodeLog
from cluster.observe.view.followed_key import FollowedKey
from cluster.observe.view.leader_history import LeaderHistory
from cluster.observe.view.lost_hints import LostHints
from cluster.observe.view.rooms import NodeKey, RoomsView
from cluster.observe.view.trace import Trace
from cluster.values.figures import NO_FIGURES, ReportedFigures
from cluster.values.members import NOBODY, STOPPED, Address, MemberState, NodeId, is_announced_stop
from cluster.values.observer.certificates import ObservedCertificate
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import (
    LinkTraffic,
    NamedProcess,
    NodeRecovery,
    ObservedGroup,
    ObservedRing,
    SkippedCheck,
)
from cluster.values.observer.request_failures import RequestFailure
from cluster.values.pipelines import StageRow, Way
from cluster.values.protection import ProtectionState
from cluster.values.snapshot import (
    NO_MASTER,
    NO_OPERATIONS,
    NO_ROOMS,
    NO_TOPICS,
    DiskUsage,
    DrainRow,
    EngineInfo,
    FollowedMaster,
    HintCount,
    LostPartitions,
    OperationRates,
    OtherClusterNode,
    PathProblem,
    ProcessRow,
    RecentOperations,
    RepeatedRestarts,
    RingTable,
    RoomCode,
    RoomCounts,
    RunningApplication,
    TopicCounts,
    TransferRow,
    TreeComparison,
    VotingState,
)

# Broadcasts. Only a few per second are traced and kept here. Each node's row has the totals.

TOPICS_SEEN_MAX: Final = 64
"""Maximum number of topics. The most recently active ones are kept."""
BROADCASTS_MAX: Final = 8
"""Maximum number of broadcasts per topic."""
LEGS_MAX: Final = 256
"""Maximum number of hops that are kept per broadcast."""


class Leg(Struct, frozen=True):
    """One hop of a broadcast, from the node `came_from` to `node`."""

    node: NodeId
    came_from: NodeId
    hops: int
    """Number of hops from the origin to `node`."""
    at: int
    took_us: int
    """The time since publication, measured across the clocks of two nodes."""
    subscribers: int
    """Number of subscribers on `node` that received the message."""
    repaired: bool = msgspec.field(name="mended")
    """Whether digest repair delivered the message after the broadcast tree had missed it."""


class Broadcast(Struct, frozen=True):
    """One message on a topic, and the nodes that it has reached."""

    topic: str
    origin: NodeId
    epoch: int
    number: int
    """The sequence number at the origin, or 0 if the message was sent to each subscriber
    separately.
    """
    at: int
    """The time of publication. It is estimated from a delivery until the origin reports it."""
    bytes: int = 0
    subscribers: int = 0
    """Number of subscribers on the origin that received the message."""
    origin_reported: bool = msgspec.field(name="told", default=False)
    """Whether the origin has reported the broadcast, so that the fields above are exact."""
    direct_messages: dict[NodeId, int] = msgspec.field(name="apart", default={})
    """Number of separate messages to each other node, one per subscriber."""
    legs: tuple[Leg, ...] = ()
    """At most `LEGS_MAX` hops, ordered by their distance from the origin."""

    @property
    def delivery_count(self) -> int:
        """Number of subscribers that the message reached. This includes the reported deliveries and
        the copies that were sent directly to subscribers.
        """
        return (
            self.subscribers
            + sum(self.direct_messages.values())
            + sum(leg.subscribers for leg in self.legs)
        )


Broadcasts = dict[str, tuple[Broadcast, ...]]
"""The latest broadcasts of each topic, oldest first. The most recently active topic is last."""


# --- Routine events that share one log line ---------------------------------------------------------

UpkeepKind = Literal["equal", "dropped", "refused"]


class Upkeep(Struct, frozen=True, gc=False):
    """A group of similar maintenance events that happened in quick succession on one or more nodes.
    The log shows the group as one line.
    """

    kind: UpkeepKind
    at: int
    """The time of the latest event."""
    count: int
    """Number of events."""
    amount: int
    """Number of equal Merkle trees, deleted keys or rejected writes, depending on `kind`."""
    nodes: tuple[NodeId, ...]
    """The nodes that reported the events, in order of appearance."""
    text: str
    """The current log line, which follows the name of `reporter`."""
    reporter: NodeId = msgspec.field(name="speaker")
    reason: str = msgspec.field(name="why", default="")
    """The reason for the latest rejected write. For several nodes, only its short cause."""


# --- The simulation clock ---------------------------------------------------------------------------


class Simulated(Struct, frozen=True):
    """The state of a simulation's clock."""

    seed: int
    speed: float
    """The requested speed, in simulated seconds per real second."""
    actual_speed: float = msgspec.field(name="reached")
    """The achieved speed. It is lower than `speed` if the machine can't keep up."""
    paused: bool = False
    rewind_progress: float = msgspec.field(name="back", default=-1.0)
    """The progress of a rewind from 0 to 1, or -1 if the simulation isn't rewinding."""
    controls_clock: bool = msgspec.field(name="ours", default=True)
    """Whether this viewer controls the simulation's clock. Otherwise, shortcuts move only the
    viewer's playback.
    """

    @property
    def label(self) -> str:
        """A label that distinguishes the simulation from a live cluster."""
        if self.rewind_progress >= 0:
            return f"SIMULATED, seeking {self.rewind_progress:.0%}"
        if self.paused:
            return "SIMULATED, paused"
        if 0 < self.actual_speed < 0.8 * self.speed:
            reached = round(float(f"{self.actual_speed:.2g}"), 2)
            rate = f"x{reached:g}" if self.actual_speed >= 0.01 else "<x0.01"
            return f"SIMULATED {rate}, limited by CPU"
        return f"SIMULATED x{self.speed:g}"


# --- Nodes ------------------------------------------------------------------------------------------

ProcessState = Literal["unknown", "starting", "running", "paused", "gone"]


class Belief(Struct, frozen=True, gc=False):
    """One node's current record of another member's state.

    There is no record for a member that an operator has told the cluster to forget. Recovery stages
    are derived from `cluster.analysis.incidents.observed.node.PeerStatus`, not from this class.
    """

    state: MemberState
    epoch: int
    incarnation: int
    since: int
    accuser: NodeId
    via: UpdateSource
    learned_from: NodeId = msgspec.field(name="teller")
    deadline: int = 0
    """The time at which this observer will declare a suspect dead."""
    confirmations: int = 0
    is_draining: bool = False
    """Whether the member has given up its partitions on purpose."""
    is_drain_complete: bool = False
    might_have_unique_writes: bool = True
    """The value of `MemberRecord.might_have_unique_writes`."""

    def shows_stop_of(self, member: NodeId) -> bool:
        """Return whether this record of `member` is the announcement of its stop."""
        return is_announced_stop(member, self.state, self.accuser)

    def label_of(self, member: NodeId) -> str:
        """Return the word for the state of `member` in text."""
        return STOPPED if self.shows_stop_of(member) else self.state.label


def informant(observer: NodeId, reporter: NodeId) -> NodeId:
    """Return the peer that told `observer` of a membership change. The name is empty if the observer
    decided by itself, or if the system doesn't report the source.
    """
    return NOBODY if reporter == observer else reporter


class Sample(Struct, frozen=True, gc=False):
    """One periodic metrics report from a node."""

    at: int
    interval_us: int
    rates: OperationRates
    sent: dict[str, int]
    bytes_out: int
    bytes_in: int
    dropped: int
    hints: int
    lag_us: int
    resident_bytes: int
    bytes_by_family: tuple[int, ...] = msgspec.field(name="weights", default=())
    """Bytes sent for each message family in `cluster.observe.view.trace.FAMILIES`. Empty if they aren't
    reported.
    """
    disk_bytes: int = 0
    """Bytes written to disk."""


class NodeView(Struct, frozen=True, gc=False):
    """The known state of one node: what it reports about itself and its peers, and the observed
    state of its process.
    """

    name: NodeId
    """The node's name."""
    epoch: int = 0
    incarnation: int = 0
    profile: str = ""
    pid: int = 0
    gossip: Address = Address("")
    window: Address = Address("")
    """The address of the node's HTTP API."""
    process: ProcessState = "unknown"
    """The state of the process as the lab observes it, or "unknown" if no lab runs the node."""
    process_since: int = 0
    """The time at which the process entered that state, or 0 if it was never observed."""
    connected: bool = False
    """Whether the dashboard currently receives the node's facts."""
    reported_at: int = 0
    """The time of the node's latest fact."""
    started_at: int = 0
    beliefs: dict[NodeKey, Belief] = {}
    """The node's opinion of every other member that it knows, which is its row of the membership
    matrix.
    """
    heard: dict[NodeKey, int] = {}
    """The time at which the node last heard directly from each other member."""
    ring: RingTable | None = None
    ringless: bool = False
    """Whether the node reported a snapshot without a ring, because its cluster doesn't partition
    keys.
    """
    keys: int = 0
    filling: int = 0
    """Number of partitions that the node is still receiving."""
    waiting_on: str = ""
    """What the node's oldest incoming partition transfer is waiting for."""
    hints: tuple[HintCount, ...] = ()
    view_digest: str = ""
    samples: tuple[Sample, ...] = ()
    """The reports of the last minute, oldest first."""
    faults: tuple[str, ...] = ()
    faults_allowed: bool = False
    filling_partitions: tuple[int, ...] = ()
    """The partitions that the node is still receiving and can't serve reads for. `filling` is
    their exact number.
    """
    transfers: dict[int, TransferRow] = {}
    """The reported transfers of those partitions."""
    drain: DrainRow | None = None
    """The progress of the node's drain, or None if it isn't draining."""
    stock: tuple[int, ...] = ()
    """Number of keys in each partition, as last reported."""
    write_quorum: int = 0
    read_quorum: int = 0
    departed: bool = False
    """Whether the node left the cluster voluntarily."""
    stopped_epoch: int | None = None
    """The epoch of a process whose own snapshot has shown that it is stopping."""
    health: int = 0
    """The Lifeguard health score. Zero is healthy, and a higher score means that the node distrusts
    its own failure detector.
    """
    trees: tuple[TreeComparison, ...] = ()
    """The result of the last Merkle tree comparison with each other owner."""
    architecture: ArchitectureName = "masterless"
    rule: FollowedMaster = NO_MASTER
    """The master that the node follows, and whether it acts as master itself."""
    queue: int = 0
    """Number of requests that are queued at a single-process master."""
    rooms: RoomCounts = NO_ROOMS
    """The room counters of the node's last report."""
    rooms_us: int = 0
    """The interval that this report covers."""
    topics: TopicCounts = NO_TOPICS
    """The topic counters of the node's last report."""
    round_trips: dict[NodeKey, int] = {}
    """The last probe round-trip time to each other member, in microseconds."""
    flaps: int = 0
    """Number of times that the node recently failed and returned, as another node last reported."""
    engine_info: EngineInfo | None = msgspec.field(name="telling", default=None)
    """For an external system, the kinds of data that it reports."""
    extras: tuple[tuple[str, str], ...] = ()
    """Figures that are specific to an external system, as (name, value) for display."""
    disk_error_at: int = msgspec.field(name="refused_at", default=0)
    """The time of the node's last failed disk write, or 0."""
    refusal: str = ""
    """The reason for the node's last failed disk write."""
    snapshot_at: int = msgspec.field(name="told_from", default=0)
    """The time of the node's last snapshot. Messages that it received earlier might not have been
    reported.
    """
    clock_ahead_us: int = 0
    """The offset of the node's clock from the observer's, if it is significant. Positive means
    ahead.
    """
    processes: tuple[ProcessRow, ...] = ()
    """For an external system, the busiest processes inside the node."""
    tags: dict[str, str] = {}
    """For an external system, the tags that the member advertises."""
    applications: tuple[RunningApplication, ...] = ()
    """For an Erlang node, its running applications, most recently started first."""
    mute: bool = False
    """For an external system, whether the node doesn't respond to clients, regardless of its peers'
    opinions.
    """
    http_failure: str = msgspec.field(name="window_fails", default="")
    """For a masterless node, how a new connection to its HTTP API failed. Empty if no failure was
    seen.
    """
    other_secrets: dict[str, int] = {}
    """The time at which each address last sent a message with a different cluster secret."""
    new_disks: tuple[NodeId, ...] = ()
    """Members that rejoined with a different data directory than this node remembers."""
    unproven: int = 0
    """Number of partitions that the node received from too few replicas to be sure that they are
    complete.
    """
    recent: RecentOperations = NO_OPERATIONS
    """The node's recent operation counts, as last reported. Its times are `clock_ahead_us` ahead."""
    path_problems: tuple[PathProblem, ...] = ()
    """Peers with which only some of this node's traffic gets through."""
    room_code: RoomCode | None = None
    """The room code that the node has loaded. None for external systems and earlier releases."""
    # Nodes of earlier releases don't report their part in elections.
    voting: VotingState | None = None
    """The node's part in elections. None if it isn't reported, as outside `majority` clusters."""
    disk_full: bool | None = None
    """Whether `refusal` is a full disk, or None if that is unknown."""
    poll_error: str = ""
    """For an external system, the error with which the node last stopped responding."""
    poll_failure: str = ""
    """The kind of that error, such as "timeout" or "auth"."""
    silent_at: int = 0
    """The time of that error, or 0 if no poll of the node has failed."""
    disk_cause: str = ""
    """The short cause of `refusal`, without advice."""
    previous_ring: RingTable | None = None
    """The last settled ring before `ring`, or None if the node has had no other."""
    ring_changed_at: int = 0
    """The time at which the node switched to `ring`, or 0 if no switch was reported."""
    lost_partitions: tuple[LostPartitions, ...] | None = None
    """The cluster's partitions that might lack earlier writes because of a recorded loss. None if the
    node doesn't track them.
    """
    disk: int = 0
    """The boot epoch in which the node's data directory was created, or 0 if it is unknown."""
    had_keys: bool = False
    """Whether the node stored keys before one of its restarts."""
    emptied: bool = False
    """Whether the node lacks the cluster's earlier data without knowing it (`cluster.observe.fold.emptied`)."""
    other_clusters: tuple[OtherClusterNode, ...] = ()
    """Nodes of other clusters that list this node, or that it lists, as a member or a seed."""
    discarded_writes: int = 0
    """Number of keys whose writes this `failover` node has discarded since a loss was last accepted."""
    refuted_at: int = 0
    """The time at which the node last refuted a suspicion, or 0 if it never has."""
    repeated_restarts: tuple[RepeatedRestarts, ...] = ()
    """The peers that keep restarting, according to this node."""
    is_joining: bool = False
    """Whether the node was still searching for its cluster at its latest snapshot."""
    returned_empty: bool = False
    """Whether this process started without the data directory that its peers remember."""
    founders: tuple[str, ...] = ()
    """The node's `--founders`, if it reports them."""
    api_probed_at: int = 0
    """The time at which `http_failure` last changed, or 0 in the recordings of earlier releases."""
    configured_replicas: int = 0
    """The node's `--replicas`, if its release reports it."""
    disk_usage: DiskUsage | None = None
    """The size of the node's data and its free disk space, if it reports them."""
    held_timers: tuple[str, ...] = ()
    """The timers that a demo is holding on the node."""
    hold_expired_at: int = 0
    """The time at which a hold last expired, or 0 if none has."""
    cluster_options: str = ""
    """The architecture and fixed master that the node attributes to its cluster, if it reports them."""
    has_wrong_options: bool = False
    """Whether the node is out of service, because its own options differ from `cluster_options`."""
    forgotten_peers: dict[NodeKey, int] = {}
    """The last boot epoch of each member that this node has forgotten at an operator's command."""
    awaited_members: tuple[NodeId, ...] = ()
    """The absent members that might have the only copies of keys, according to this node."""
    rejoin_wait: str = ""
    """If the node has left and no member has readmitted it, a description of its wait."""
    blocked_keys: int = 0
    """Number of keys that this `failover` master rejects, because their records are corrupt."""
    refused_nodes: tuple[NodeId, ...] = ()
    """The nodes that this node ignores, because their version is too old."""
    unseen_members: tuple[NodeId, ...] = ()
    """The unreachable members because of which this node can't report that a key doesn't exist."""
    clock_correction_us: int = 0
    """The part of `clock_ahead_us` that the node's timestamps lack, because a system clock was set."""
    clock_step_us: int = 0
    """The step of the node's system clock that has left its timestamps wrong until a restart, or 0."""
    damaged_partitions: int = 0
    """Number of partitions in which the node has found a corrupt record that is not repaired yet."""
    protection: ProtectionState | None = None
    """The node's tokens, secret and TLS, or None if the node doesn't report them."""
    disk_freed_at: int = 0
    """The time at which an injected fault stopped rejecting the node's commits, or 0."""
    version: str = ""
    """The version of the node's software, if it reports one."""
    restarts: int | None = None
    """Number of earlier starts with the node's data directory, if it reports them."""
    figures: ReportedFigures = NO_FIGURES
    """The figures of the node's latest snapshot or periodic report."""

    @property
    def timestamps_ahead_us(self) -> int:
        """The offset of the node's own timestamps from the observer's, if it is significant."""
        return self.clock_ahead_us - self.clock_correction_us

    @property
    def has_closed_port(self) -> bool:
        """Whether the launcher saw the process exit, or the node refused a poll. A firewall can
        refuse a poll too, so only `cluster.observe.state.nodes.liveness` says that a node has stopped.
        """
        return self.process == "gone"

    @property
    def is_stopping(self) -> bool:
        """Whether the node's latest process has reported that it is stopping."""
        return self.stopped_epoch == self.epoch and self.process != "starting"

    @property
    def cannot_respond(self) -> bool:
        """Whether the node's port is closed, or its process is paused or stopping."""
        return self.has_closed_port or self.process == "paused" or self.is_stopping

    @property
    def active_faults(self) -> tuple[str, ...]:
        """The `faults` of a process that still reports. They end when the process exits."""
        return self.faults if self.connected and not self.has_closed_port else ()

    @property
    def awaits_seeds(self) -> bool:
        """Whether the node was started to join a cluster, and hasn't found another member yet."""
        return self.is_joining and not self.beliefs

    @property
    def hint_count(self) -> int:
        """Number of hints that the node stores for all other nodes."""
        return sum(pending.count for pending in self.hints)


MessageId = tuple[NodeId, int, int]
"""The sender, the sender's epoch and the sequence number of a message."""


class TracedMessage(Struct, frozen=True, gc=False):
    """A traced message between two nodes."""

    id: MessageId
    to: NodeId
    kind: str
    key: str
    about: NodeId
    sent_at: int
    received_at: int = 0
    """The time of arrival, or 0 if no arrival has been reported."""


class EventLine(Struct, frozen=True, gc=False):
    """One line of the event log."""

    at: int
    node: NodeId
    text: str
    """The predicate after the node's name, or a whole sentence if no node reported the event."""
    tone: Literal["plain", "good", "warn", "bad", "muted"]
    upkeep: bool = False
    """Whether the line describes routine background work, such as anti-entropy."""
    repeat_key: str = ""
    """Identifies similar lines of one node, which the log limits in rate. Empty for no limit."""
    evicted: NodeId = NodeId("")
    """The node that this line declares dead or removes from the ring. Empty if there is none."""
    kind: str = ""
    """The kind of event (`cluster.observe.fold.event_kinds`). Empty in recordings of earlier releases."""
    subject: NodeId = NodeId("")
    """The node that the event is about, if its kind has one."""
    amount: int = 0
    """A number that must be equal for lines to be merged, such as the size of a ring or an election
    term.
    """
    decided: bool = False
    """Whether the node is known to have decided on this membership change by itself."""


PlannedChange = Literal["join", "drain", "undrain", "leave"]


class TimelineMark(Struct, frozen=True, gc=False):
    """An event on the timeline that the user can jump to."""

    at: int
    label: str
    kind: Literal["fault", "heal", "suspect", "dead", "back"]
    is_reported_cut: bool = False
    """Whether the label describes one node's cut or heal, which might turn out to be part of a split.
    """
    short_label: str = ""
    """A label for places in which `label` doesn't fit, or an empty string."""
    change: PlannedChange | None = None
    node: NodeId = NodeId("")
    """The node of a planned change. Empty for any other mark."""


class Arrival(Struct, frozen=True, gc=False):
    """A message that was reported as received, but not yet as sent."""

    at: int
    to: NodeId
    kind: str


class ClusterSample(Struct, frozen=True, gc=False):
    """A snapshot of the cluster's state for long-term charts, taken every `MOMENT_US`."""

    at: int
    served: tuple[int, ...]
    """Number of partitions with 0, 1, and so on up to N serving owners."""
    hints: int
    """Number of hints on live nodes."""
    behind: dict[NodeId, int]
    """For each live observer, the number of its opinions that are outdated."""
    answers_per_s: float = -1.0
    """Successful workload operations per second in the last interval, or -1 without a workload."""
    failed: int = 0
    """Number of workload writes in that interval that failed or had an unknown outcome."""
    hints_by_target: dict[NodeId, int] = {}
    """The hints by the node that they are for. Empty in recordings of earlier releases."""
    saved: int = -1
    """Number of workload writes that succeeded in that interval, or -1 in recordings of earlier releases."""
    hint_ages: dict[NodeId, int] = {}
    """The age of the oldest hint for each node, in microseconds."""

    @property
    def interval_us(self) -> int:
        return MOMENT_US


class Disagreement(Struct, frozen=True, gc=False):
    """A period during which the live nodes disagreed about membership."""

    began: int
    subjects: tuple[NodeId, ...]
    """The members that the nodes disagree about."""
    text: str = ""
    """The change that had to spread, such as "n4 is suspect"."""
    ended: int = 0
    """The time at which the nodes agreed again, or 0 if they still disagree."""
    cut_off: tuple[NodeId, ...] = ()
    """The nodes that `text` describes as cut off."""
    is_split: bool = False
    """Whether the disagreement is due to a split, so that no node counts as cut off."""


class OperationOutcomeCounts(Struct, frozen=True, gc=False):
    """The outcomes of the workload's operations in one interval."""

    began: int
    at: int
    """The end of the interval."""
    tried: int
    succeeded: int


class Masters(Struct, frozen=True, gc=False):
    """The history of the cluster's masters. It also records the writes that masters discarded, and
    how many of the workload's operations succeeded.
    """

    terms: tuple[MasterSpan, ...] = msgspec.field(name="reigns", default=())
    """The last `REIGNS_MAX` periods of mastership, in order of start. They exclude the time for
    which a master was paused or dead.
    """
    discards: tuple[DiscardedWrites, ...] = ()
    """The last `REIGNS_MAX` reports of discarded writes, oldest first."""
    operation_counts: tuple[OperationOutcomeCounts, ...] = msgspec.field(name="tallies", default=())
    """The last `TALLIES_MAX` intervals of the workload, oldest first, for any architecture."""


class StageQueueLengths(Struct, frozen=True, gc=False):
    """The queue lengths of a pipeline stage at one time."""

    at: int
    queue: int
    waiting: int
    """Number of items that wait at the source."""


class PipelineStageView(Struct, frozen=True, gc=False):
    """One stage of a pipeline, as its node last measured it."""

    node: NodeId
    epoch: int
    row: StageRow
    at: int
    """The time of the measurement."""
    ended: bool = False
    entered_per_s: float = 0.0
    """Items that entered per second since the previous measurement. The next two rates use the same
    period.
    """
    left_per_s: float = 0.0
    refused_per_s: float = 0.0
    history: tuple[StageQueueLengths, ...] = ()
    """The last `FLOW_HISTORY_MAX` queue lengths, oldest first."""


class FlowView(Struct, frozen=True, gc=False):
    """The known state of one pipeline."""

    name: str
    way: Way = "demand"
    stages: dict[int, PipelineStageView] = {}
    """The reported stages, by index."""
    at: int = 0
    """The time of the latest fact about the pipeline."""

    @property
    def running(self) -> bool:
        """Whether any stage is still running."""
        return not self.stages or any(not stage.ended for stage in self.stages.values())


class ObservedState(Struct, frozen=True, gc=False):
    """The state that an external system reports in addition to node membership."""

    groups: tuple[ObservedGroup, ...] = ()
    rings: tuple[ObservedRing, ...] = ()
    ring_total: int = 0
    """Number of named rings, including those that `rings` leaves out."""
    links: tuple[LinkTraffic, ...] = ()
    processes: tuple[NamedProcess, ...] = ()
    """The named processes, ordered by registry and name."""
    process_total: int = 0
    """Number of named processes, including those that `processes` leaves out."""
    recoveries: tuple[NodeRecovery, ...] = ()
    """The latest recovery of each of at most `RECOVERIES_MAX` nodes, oldest first."""
    skipped_checks: tuple[SkippedCheck, ...] = ()
    evidence: Evidence | None = None
    confirming_since: int | None = None
    """The time since which the adapter has been confirming a possible problem."""
    earlier_poll_intervals: tuple[tuple[int, int], ...] = ()
    """The time at which each earlier polling interval was replaced, and its length, oldest first."""
    leaders: dict[str, LeaderHistory] = {}
    """The leader of each requirement in the evidence, by the requirement's subject."""
    certificates: tuple[ObservedCertificate, ...] = ()
    """The TLS certificates that masterless nodes present to this observer, ordered by node."""
    failures: dict[NodeId, RequestFailure] = {}
    """The cause for each masterless node to which this observer's new requests fail."""


Launcher = Literal["", "demo", "plain-demo", "up", "talk", "simulation"]
"""A command or a `Simulation` that runs nodes. A "plain-demo" has no keyboard shortcuts."""
DEMO_LAUNCHERS: Final[tuple[Launcher, ...]] = ("demo", "plain-demo", "talk")
"""The launchers that kill nodes on purpose, and whose users manage no disks or hosts."""


class ClusterView(Struct, frozen=True, gc=False):
    """The known state of a cluster at one time. `ClusterView()` is an empty view."""

    at: int = 0
    """The time of the latest fact."""
    facts: int = 0
    nodes: dict[NodeKey, NodeView] = {}
    """The nodes by name, in natural order (n2 before n10)."""
    messages: dict[MessageId, TracedMessage] = {}
    """The last few seconds of traced messages, oldest first, at most `MESSAGES_MAX`."""
    events: tuple[EventLine, ...] = ()
    """The last 200 lines of the event log, after earlier faults and the first lines of incidents."""
    marks: tuple[TimelineMark, ...] = ()
    incidents: tuple[Incident, ...] = ()
    """The incidents, oldest first. An open incident has no `ended` time."""
    load: WorkloadCounted | None = None
    load_failed: int = 0
    """Number of writes in the workload's last interval that failed or had an unknown outcome.
    """
    calm_outage_us: int = 0
    """The longest gap between responses before any failure, which reflects the machine's load."""
    audited_at: int = 0
    """The time at which the workload last read back its acknowledged writes."""
    lost: int = 0
    """Number of facts that the dashboard missed."""
    lost_at: int = 0
    """The time at which a fact was last missed."""
    incident_log: IncidentLog = msgspec.field(name="casebook", default=IncidentLog())
    """The analysis state from which `incidents` is derived."""
    sample: WatchSampled | None = None
    """If only some nodes are watched, which they are, and the totals over all nodes."""
    heads: dict[NodeKey, tuple[int, int]] = {}
    """The (epoch, sequence number) of each node's latest fact, from which an observer can resume.
    """
    arrivals: dict[MessageId, Arrival] = {}
    """Messages whose receipt was reported before their sending."""
    history: tuple[ClusterSample, ...] = ()
    """The last 720 samples of the cluster, oldest first."""
    disagreements: tuple[Disagreement, ...] = ()
    """The last `DISAGREEMENTS_MAX` disagreements, oldest first."""
    masters: Masters = msgspec.field(name="court", default=Masters())
    """The nodes that act or have acted as master, in an architecture that has one."""
    rooms: RoomsView = RoomsView()
    trace: Trace = Trace()
    """The traced facts of the last few seconds, with their causes."""
    flows: dict[str, FlowView] = {}
    """Up to 32 pipelines, by name."""
    broadcasts: Broadcasts = {}
    """The latest traced broadcasts of the most recently active topics."""
    upkeep: dict[UpkeepKind, Upkeep] = {}
    """The current group of each kind of routine event."""
    adapter_findings: tuple[Finding, ...] = msgspec.field(name="troubles", default=())
    """For an external system, the problems that its adapter found, most severe first."""
    observed: ObservedState = ObservedState()
    """For an external system, its groups, named rings, traffic and named processes."""
    clients: ClientsView = ClientsView()
    """The outcomes of a workload's writes through each node."""
    application: ApplicationView = ApplicationView()
    """The messages of the user's application, and the history of its named processes."""
    followed: FollowedKey = FollowedKey()
    """The followed key, and what each node stores for it."""
    episodes: EpisodeLog = EpisodeLog()
    """What the nodes reported during each incident, and during the latest join or drain."""
    load_saved: int = 0
    """Number of writes in the workload's last interval that succeeded."""
    history_begins_at: int = 0
    """For an observer that has read the nodes' history, the time of its oldest event."""
    launcher: Launcher = ""
    """For an inspected cluster, the user's own command that runs its nodes, if there is one."""
    events_dropped_until: dict[str, int] = {}
    """The time of the latest line of each kind that `events` no longer has."""
    restart_commands: dict[NodeId, str] = {}
    """The shell command that makes the `launcher` restart each node."""
    forgotten: tuple[NodeId, ...] = ()
    """The former members that an operator has forgotten."""
    access: Literal["http", "https", "indirect"] = "http"
    """How the observer reaches the nodes. "indirect" is a route or a forwarded port."""
    lost_hints: dict[NodeKey, LostHints] = {}
    """The latest loss of hints for each node that has had one."""
    damaged_records: DamagedRecords = ()
    """The latest records that were corrupted, oldest first, including the repaired ones."""

    @property
    def is_stopped(self) -> bool:
        """Whether the process of every node is known to be killed or paused."""
        return bool(self.nodes) and all(is_stopped_for_launcher(self, name) for name in self.nodes)


def is_stopped_for_launcher(view: ClusterView, name: NodeId) -> bool:
    """Return whether the program that launched a node has seen its process exit or pause.

    This decides `ClusterView.is_stopped`. For one node, call `liveness`, which adds the evidence of
    the node's peers. A stopped cluster has no peer that could give such evidence.
    """
    if not view.nodes[name].cannot_respond:
        return False
    engine = next(
        (node.engine_info for node in view.nodes.values() if node.engine_info is not None), None
    )
    # A poller records a refused connection as an exit, but a firewall can refuse it too.
    return engine is None or (engine.traits is not None and engine.traits.launched)


MESSAGES_MAX = 1_024
EVENTS_MAX = 200
"""Number of the latest reports that the Events tab can search. `event_retention` keeps some others."""
SAMPLES_US = 64_000_000
"""How long samples are kept: one minute, plus a margin for the current slot and for late reports.
"""
MESSAGE_US = 15_000_000
"""How long a traced message is kept after it was sent."""
MARKS_MAX = 200
MOMENT_US = 250_000
HISTORY_MAX = 720
DISAGREEMENTS_MAX = 50
REIGNS_MAX = 64
FLOWS_MAX = 32
FLOW_HISTORY_MAX = 240
"""Number of measurements per stage, which is one minute with the demo profile."""
TALLIES_MAX = 80
"""Number of workload intervals, which is 20 seconds of the quiz workload."""
LAB = NodeId("lab")
OBSERVER = NodeId("observer")
"""The source name of facts from the dashboard itself. Like `LAB`, it is not a node."""
