"""Facts: everything a cluster says about itself, as screens, tests and recordings read it.

Tags and the order of fields are the format of recordings (`tests/compat/formats.txt`): a new field goes to the
end and has a default.

A fact is past tense. Its envelope says who noticed it, when by that node's clock, what caused it
and how it is known. Facts of one (node, epoch) are numbered without gaps; an observer that misses
some is told so (`FactsLost`) and gets a new `SnapshotTaken`, which is itself a fact, so that a
fold over facts is the only way a view is ever made.

Sampling: a message's two ends are reported only when its sender marked it `traced`; the exact
totals of everything are in `PulseReported`. Times are microseconds since 1970 by the noticing
node's clock; durations end in `_us`.
"""

from __future__ import annotations

from functools import cache
from typing import Final, Literal, NamedTuple

import msgspec
from msgspec import Struct

from cluster.config import ArchitectureName
from cluster.faults import FaultKind
from cluster.findings import Finding
from cluster.membership.members import Address, Claim, MemberState, NodeId
from cluster.rooms.behaviour import Token
from cluster.snapshot import (
    NO_MASTER,
    NO_OPERATIONS,
    NO_ROOMS,
    NO_TOPICS,
    DrainRow,
    EngineInfo,
    FollowedMaster,
    HintCount,
    KnownMember,
    OperationRates,
    PathProblem,
    ProcessRow,
    RecentOperations,
    RingTable,
    RoomCode,
    RoomCounts,
    RoomRow,
    RunningApplication,
    TopicCounts,
    TransferRow,
    TreeComparison,
    VotingState,
)
from cluster.streams.pipeline import StageRow, Way

Basis = Literal["reported", "inferred", "polled"]


class FactId(NamedTuple):
    """Names one fact for ever."""

    node: NodeId
    epoch: int
    seq: int


# --- a node --------------------------------------------------------------------------------------


class NodeStarted(Struct, frozen=True, array_like=True, tag="node.start"):
    """A node came up; `epoch` in the envelope is its new life."""

    profile: str
    pid: int
    restored_keys: int


class NodeStopped(Struct, frozen=True, array_like=True, tag="node.stop"):
    """A node ended on purpose."""

    reason: str


class SnapshotTaken(Struct, frozen=True, array_like=True, tag="snapshot"):
    """A node's whole state, so that an observer can begin anywhere."""

    name: NodeId
    incarnation: int
    profile: str
    pid: int
    gossip: Address
    window: Address
    """Of its HTTP interface, as everywhere."""
    started_at: int
    write_quorum: int
    read_quorum: int
    members: tuple[KnownMember, ...]
    """Every other member it knows, and itself."""
    ring: RingTable
    keys: int
    """Keys it holds in partitions it owns."""
    filling: tuple[int, ...]
    """Partitions it owns but may not answer reads for yet."""
    hints: tuple[HintCount, ...]
    faults: tuple[str, ...]
    """Faults in force in its own transport, in words."""
    faults_allowed: bool
    trouble: str = ""
    """Why the disk refused its last write; empty when it took it."""
    transfers: tuple[TransferRow, ...] = ()
    """How each of its `filling` partitions stands, and what it takes from members that drain."""
    drain: DrainRow | None = None
    """When it has given up its places."""
    stock: tuple[int, ...] = ()
    """How many keys it holds of each partition, owned or not."""
    trees: tuple[TreeComparison, ...] = ()
    """How its hash trees compare with those of each owner it shares partitions with."""
    architecture: ArchitectureName = "masterless"
    rule: FollowedMaster = NO_MASTER
    """Whom it takes for the master, and whether it acts as one."""
    rooms: tuple[RoomRow, ...] = ()
    """The rooms it runs, starts or has given up."""
    telling: EngineInfo | None = None
    """How much it can tell, when it is not one of ours."""
    cluster: str = ""
    """The name and the identity of its cluster, as refusals say them."""
    other_secrets: dict[str, int] = {}
    """When each address last spoke to it under another secret: of members, and where connections came from."""
    new_disks: tuple[NodeId, ...] = ()
    """Members that came back with another disk than this node knew, until all of them are whole again."""
    unproven: int = 0
    """Partitions that it filled while too many of their owners had new disks to know that nothing is lacking."""
    recent: RecentOperations = NO_OPERATIONS
    voting: VotingState | None = None
    """The node's part in elections. None unless the architecture is `majority`."""
    path_problems: tuple[PathProblem, ...] = ()
    """Peers with which only a part of this node's traffic passes."""
    room_code: RoomCode | None = None
    """None for external systems and for nodes of earlier releases."""
    disk_full: bool | None = None
    """Whether `trouble` is a full disk. None for nodes of earlier releases."""


class PulseReported(Struct, frozen=True, array_like=True, gc=False, tag="pulse"):
    """Exact totals over the last `interval_us`, and depths as they are now."""

    interval_us: int
    incarnation: int
    rates: OperationRates
    sent: dict[str, int]
    """Messages by kind. Kinds are named by `cluster.messages.KINDS`."""
    received: dict[str, int]
    dropped: dict[str, int]
    """By reason."""
    bytes_out: int
    bytes_in: int
    untraced: int
    """Messages sent without a `MessageSent` of their own."""
    keys: int
    filling: int
    hints: tuple[HintCount, ...]
    heard: dict[NodeId, int]
    """When each other member was last heard from directly, by this node's clock."""
    view: str
    """Digest of this node's beliefs; equal digests mean equal views."""
    ring: str
    lag_us: int
    """The worst lateness of a timer in the interval: an event loop's pause."""
    resident_bytes: int
    health: int = 0
    """The local health score (Lifeguard): 0 is well, more means that it accuses more slowly."""
    trees: tuple[TreeComparison, ...] = ()
    """As in the snapshot."""
    rotted: int = 0
    """Damaged things read from the disk since the node came up."""
    queue: int = 0
    """Requests waiting for the one process that takes them, where there is one."""
    delivered: int = 0
    """Messages handed to subscribers of topics here."""
    rooms: RoomCounts = NO_ROOMS
    topics: TopicCounts = NO_TOPICS
    weights: dict[str, int] = {}
    """Bytes sent by kind of message; empty where nobody weighs them (a simulated network)."""
    round_trips: dict[NodeId, int] = {}
    """Of the members probed in the interval that answered themselves: how long that took (us)."""
    disk_bytes: int = 0
    """Rows brought to disk, keys and values; what a store adds around them is not in it."""
    extras: tuple[tuple[str, str], ...] = ()
    """What only its engine has, for people to read: (what, how much)."""
    processes: tuple[ProcessRow, ...] = ()
    """The busiest processes inside it, where its engine has such; empty: as told before."""
    applications: tuple[RunningApplication, ...] = ()
    """What runs inside it, where its engine has such; empty: as told before."""
    trouble: str = ""
    """Why its disk may refuse the next write; empty: it does not."""
    new_disks: tuple[NodeId, ...] = ()
    unproven: int = 0
    """Both as in the snapshot."""
    recent: RecentOperations = NO_OPERATIONS
    voting: VotingState | None = None
    """The node's part in elections. None unless the architecture is `majority`."""
    path_problems: tuple[PathProblem, ...] = ()
    """Peers with which only a part of this node's traffic passes."""
    room_code: RoomCode | None = None
    """None for external systems and for nodes of earlier releases."""
    disk_full: bool | None = None
    """Whether `trouble` is a full disk. None for nodes of earlier releases."""


class StallNoticed(Struct, frozen=True, array_like=True, tag="node.stall"):
    """The node found that it had not run for a while (paused, swapped, a slow callback)."""

    late_us: int


class FactsLost(Struct, frozen=True, array_like=True, tag="facts.lost"):
    """An observer was too slow, or asked for facts no longer kept. A snapshot follows."""

    count: int


class PersistFailed(Struct, frozen=True, array_like=True, tag="store.fail"):
    """The disk refused a write; whatever it was for was not acknowledged."""

    reason: str
    disk_full: bool | None = None
    """Whether `reason` is a full disk. None for nodes of earlier releases."""


# --- messages ------------------------------------------------------------------------------------

DropReason = Literal[
    "malformed", "oversized", "foreign", "cut", "loss", "overload", "unknown", "secret", "family"
]


class MessageSent(Struct, frozen=True, array_like=True, gc=False, tag="msg.send"):
    """A traced message left. (sender, sender's epoch, number) names it at both ends."""

    number: int
    to: NodeId
    kind: str
    size: int
    """Bytes; 0 when the core does not know."""
    key: str = ""
    """For data messages: the key, shortened."""
    about: NodeId = NodeId("")
    """For probes on behalf and for rumours: whom it is about."""


class MessageReceived(Struct, frozen=True, array_like=True, gc=False, tag="msg.recv"):
    """A traced message arrived."""

    sender: NodeId
    sender_epoch: int
    number: int
    kind: str


class MessageDropped(Struct, frozen=True, array_like=True, tag="msg.drop"):
    """Something on a socket was not taken: nonsense, another cluster's, or a fault's victim."""

    reason: DropReason
    peer: str
    """A node's name where known, else an address."""
    detail: str
    code: str = ""
    """A stable code that refines `reason`, such as a `cluster.wire.SealErrorCode`. It may be empty."""

    @property
    def other_secret(self) -> bool:
        """Whether the sender knows another secret than this node, or one of them has none; not of damage."""
        if self.reason != "secret":
            return False
        if not self.code:
            return not _is_legacy_damage_report(self.detail)
        return self.code not in ("damaged", "replayed")


def _is_legacy_damage_report(detail: str) -> bool:
    """Classify the text of a node or recording whose release predates `MessageDropped.code`."""
    return detail.startswith("sent ")


# --- who is alive --------------------------------------------------------------------------------

Via = Literal["probe", "gossip", "pushpull", "timer", "operator", "self", "boot"]
SuspicionEvidence = Literal["silent", "refused"]
HealthReason = Literal["answered", "failed", "unheard", "refuted", "late"]
"""A probe was answered, failed with nobody to check it, or failed while helpers that owe a nack
were not heard; it had to refute an accusation; its event loop runs late."""


class ProbeMissed(Struct, frozen=True, array_like=True, tag="probe.miss"):
    """A direct ping went unanswered; others are being asked."""

    target: NodeId
    waited_us: int
    asked: tuple[NodeId, ...]


class SuspicionRaised(Struct, frozen=True, array_like=True, tag="suspect.open"):
    """This node now suspects `subject` (by its own probe, or because it was told)."""

    subject: NodeId
    subject_epoch: int
    incarnation: int
    accuser: NodeId
    evidence: SuspicionEvidence
    deadline: int
    """When it will be declared dead here unless it answers."""


class SuspicionConfirmed(Struct, frozen=True, array_like=True, tag="suspect.confirm"):
    """Another accuser of the same incarnation was heard of."""

    subject: NodeId
    accuser: NodeId
    confirmations: int
    deadline: int


class SuspicionRefuted(Struct, frozen=True, array_like=True, tag="suspect.refute"):
    """This node heard itself accused and raised its incarnation (only the accused may)."""

    incarnation: int
    was: MemberState
    accuser: NodeId


class MemberChanged(Struct, frozen=True, array_like=True, tag="member.state"):
    """This node's belief about `claim.name` changed."""

    claim: Claim
    old: MemberState | None
    via: Via
    teller: NodeId
    """Who told it, or this node itself."""


class HealthChanged(Struct, frozen=True, array_like=True, tag="health.change"):
    """This node trusts its own failure detector less (a higher score) or more than before."""

    old: int
    new: int
    why: HealthReason


class MemberFlapped(Struct, frozen=True, array_like=True, tag="member.flap"):
    """A member is alive again, for the `flaps`th time within `window_us`."""

    subject: NodeId
    flaps: int
    window_us: int


# --- the ring, and partitions that change owners -------------------------------------------------


class RingChanged(Struct, frozen=True, array_like=True, tag="ring.change"):
    """This node now places keys by another table."""

    ring: RingTable
    gained: int
    """Places (partition, replica) this node must fill."""
    lost: int


class TransfersQueued(Struct, frozen=True, array_like=True, tag="xfer.queue"):
    """These partitions are to be filled; as many at a time as there are slots."""

    partitions: tuple[int, ...]
    slots: int


class TransferStarted(Struct, frozen=True, array_like=True, tag="xfer.start"):
    """A new owner began to fill a partition from another holder."""

    partition: int
    source: NodeId
    keys: int = 0
    """Already merged from it, in an earlier try or an earlier life."""


class TransferProgressed(Struct, frozen=True, array_like=True, tag="xfer.progress"):
    """The progress of a running transfer, at a bounded rate."""

    partition: int
    source: NodeId
    keys: int
    size: int
    total: int
    """Keys the source holds."""
    rate: int
    """Bytes a second."""
    eta_us: int | None


class TransferStalled(Struct, frozen=True, array_like=True, tag="xfer.stall"):
    """A source failed in the middle; another is tried, and this one later from where it stopped."""

    partition: int
    source: NodeId
    why: str


class TransferCancelled(Struct, frozen=True, array_like=True, tag="xfer.cancel"):
    """The operator cancelled one transfer: the partition stays unreadable here."""

    partition: int


class TransferResumed(Struct, frozen=True, array_like=True, tag="xfer.resume"):
    """The operator let a cancelled transfer go on."""

    partition: int


class TransferWaited(Struct, frozen=True, array_like=True, tag="xfer.wait"):
    """A partition cannot be filled yet; says what it waits for."""

    partition: int
    waiting_on: str


class TransferFinished(Struct, frozen=True, array_like=True, tag="xfer.done"):
    """Everything one source held of a partition has been merged and is on disk."""

    partition: int
    source: NodeId
    keys: int
    size: int
    took_us: int


class PartitionFilled(Struct, frozen=True, array_like=True, tag="owner.filled"):
    """A new owner has merged from enough previous owners and answers reads again."""

    partition: int
    remaining: int
    """Partitions of this node still being filled."""


class DrainProgressed(Struct, frozen=True, array_like=True, tag="drain.progress"):
    """A node that gives up its places says how far it is: when it begins, and at a bounded rate."""

    row: DrainRow


class DrainEnded(Struct, frozen=True, array_like=True, tag="drain.end"):
    """A drain came to its end.

    "drained": all it held is readable elsewhere; "timeout": it leaves before that; "alone": nobody
    is there to take over; "undone": it takes places again.
    """

    how: Literal["drained", "timeout", "alone", "undone"]
    row: DrainRow
    took_us: int


# --- keys ----------------------------------------------------------------------------------------

Outcome = Literal["ok", "absent", "not written", "maybe written", "failed"]
RefusalCode = Literal[
    "bad flow", "changed", "context too long", "crashed", "damaged", "does not fit", "elsewhere",
    "empty key", "fenced", "flow runs", "given up", "key too long", "leaving", "mailbox full",
    "message too long", "no answer", "no home", "no master", "no quorum", "no rooms",
    "no such count", "no such flow", "no such member", "no such room", "no such topic",
    "no such transfer", "nonsense", "not forgotten", "not known", "not started", "not stored",
    "not the master", "not understood", "nothing to drain", "overload", "quorum fixed",
    "quorum too large", "reserved key", "reserved type", "room full", "stopped", "too many flows",
    "too many hints", "too many listeners", "too many rooms", "too many siblings",
    "too many subscribers", "too many topics", "unknown", "unknown behaviour", "unreachable",
    "value too long", "no worker",
]  # fmt: skip
"""Stable values of `cluster.messages.Refusal.error`, which is a `str` so that newer nodes can add codes."""
ClientOperationKind = Literal["put", "get", "delete", "update"]


class OperationStarted(Struct, frozen=True, array_like=True, tag="op.start"):
    """A coordinator took a traced client operation."""

    number: int
    kind: ClientOperationKind
    key: str
    partition: int
    owners: tuple[NodeId, ...]


class OperationFinished(Struct, frozen=True, array_like=True, tag="op.end"):
    """The client has its answer. `replicas` are those that proved it."""

    number: int
    kind: ClientOperationKind
    key: str
    outcome: Outcome
    replicas: tuple[NodeId, ...]
    primaries: int
    siblings: int
    took_us: int


class SiblingsKept(Struct, frozen=True, array_like=True, tag="sibling.create"):
    """A write met one it had not seen: both are kept."""

    key: str
    count: int


class HintStored(Struct, frozen=True, array_like=True, tag="hint.add"):
    """This node keeps a write for an absent owner. Reported when traced; depths are exact."""

    target: NodeId
    key: str
    depth: int


class HintsDelivered(Struct, frozen=True, array_like=True, tag="hint.send"):
    """A batch of hints was acknowledged by its target. `remaining` 0 means drained."""

    target: NodeId
    delivered: int
    remaining: int


class HintsExpired(Struct, frozen=True, array_like=True, tag="hint.expire"):
    """Hints were given up because their target stayed away too long. Their records are kept."""

    target: NodeId
    count: int
    oldest_at: int
    """Since when the oldest of them waited."""


class HintsHandedOver(Struct, frozen=True, array_like=True, tag="hint.over"):
    """A draining node gave hints for an absent member to other keepers."""

    target: NodeId
    count: int
    remaining: int


class ReadRepaired(Struct, frozen=True, array_like=True, tag="rr.repair"):
    """A read found replicas behind and sent them what they missed."""

    key: str
    replicas: tuple[NodeId, ...]


class TreeCompared(Struct, frozen=True, array_like=True, tag="aae.exchange"):
    """A round of comparison with another owner ended, and something differed or is equal again.

    Rounds that find everything equal as before are not told: the pulse says when the last one was.
    """

    peer: NodeId
    partitions: int
    """Compared."""
    leaves_differ: int
    keys_repaired: int
    """At either end, on disk."""
    took_us: int
    left: int
    """Partitions not known to be equal after it; 0 is clean."""


class TreeRebuilt(Struct, frozen=True, array_like=True, tag="aae.rebuild"):
    """Trees were read anew from the disk. `mended` leaves said something else before."""

    partitions: int
    keys: int
    mended: int


class CopiesDropped(Struct, frozen=True, array_like=True, tag="aae.drop"):
    """Copies of a partition that others own are gone here: every owner has them all on disk."""

    partition: int
    keys: int


class RecordCorrupted(Struct, frozen=True, array_like=True, tag="store.corrupt"):
    """This node's disk gave back what nobody wrote. It reads as absent, and trees bring it back."""

    what: str
    """record, hint or memory."""
    partition: int
    """-1 where nobody can know it any more."""
    count: int


class TombstonesReaped(Struct, frozen=True, array_like=True, tag="tombstone.reap"):
    """Every member has confirmed that nothing older is left, and these keys are forgotten."""

    partition: int
    count: int


class ReapingWaited(Struct, frozen=True, array_like=True, tag="tombstone.wait"):
    """Tombstones past their grace have to stay; says what for. Told when that changes."""

    partition: int
    count: int
    """Tombstones in the batch that waits."""
    waiting_on: str


# --- masters: a cluster without them never states any of these -----------------------------------


class MasterChosen(Struct, frozen=True, array_like=True, tag="master.chosen"):
    """This node now takes `master` for the master (empty: nobody), in `term` (0: there are none)."""

    master: NodeId
    term: int
    why: str


class TermBegan(Struct, frozen=True, array_like=True, tag="reign.begin"):
    """This node now acts as master: it accepts writes."""

    term: int


class TermEnded(Struct, frozen=True, array_like=True, tag="reign.end"):
    """This node acts as master no more."""

    term: int
    why: str


class WritesDiscarded(Struct, frozen=True, array_like=True, tag="reign.discard"):
    """This node threw away writes it had acknowledged as master, to copy another master."""

    count: int
    master: NodeId


class TermRefused(Struct, frozen=True, array_like=True, tag="term.refused"):
    """This node refused a write of a master whose term is over."""

    master: NodeId
    term: int
    promised: int


# --- rooms, told by the node that runs (or ran) them ---------------------------------------------

StartReason = Literal["opened", "crashed", "died", "moved", "merged", "escalated"]
"""Why a room (re)starts: somebody opened it; it crashed here; the node that ran it is gone; that node
gave it; it ran twice; its supervisor was restarted with all its children."""
ExitReason = Literal["closed", "crashed", "moved", "lost", "escalated", "failed"]


class NameClaimed(Struct, frozen=True, array_like=True, tag="name.claim"):
    """This node has claimed a name: `token` is on W disks. `over` is the highest token before."""

    room: str
    token: Token
    over: Token


class NameWon(Struct, frozen=True, array_like=True, tag="name.win"):
    """Two processes of one name ran; this node's goes on, with what `loser` had merged into it."""

    room: str
    token: Token
    loser: Token


class NameLost(Struct, frozen=True, array_like=True, tag="name.lose"):
    """Two processes of one name ran; this node's ended, its state is safe with `winner`."""

    room: str
    token: Token
    winner: NodeId


class NameFenced(Struct, frozen=True, array_like=True, tag="name.fence"):
    """This node's process was kept from writing or answering: somebody holds the token `by`."""

    room: str
    token: Token
    by: Token


class RoomStarted(Struct, frozen=True, array_like=True, tag="proc.start"):
    """A room serves here from now on. `took_us`: since this node set out to start it."""

    room: str
    behaviour: str
    token: Token
    why: StartReason
    bytes: int
    """Of the state it begins with."""
    took_us: int


class RoomExited(Struct, frozen=True, array_like=True, tag="proc.exit"):
    """A room's process ended here."""

    room: str
    token: Token
    why: ExitReason
    detail: str = ""


class RoomCheckpointed(Struct, frozen=True, array_like=True, tag="proc.checkpoint"):
    """A room's state is on W disks, and `answers` callers were told so. Reported when traced."""

    room: str
    token: Token
    bytes: int
    answers: int


class RoomMoveBegan(Struct, frozen=True, array_like=True, tag="proc.handoff"):
    """A room stopped serving here to go on at `to`, with its state."""

    room: str
    token: Token
    to: NodeId
    bytes: int


class RoomMoved(Struct, frozen=True, array_like=True, tag="proc.moved"):
    """It has arrived. `lost_us`: how long nobody served it, by this node's clock."""

    room: str
    token: Token
    to: NodeId
    bytes: int
    lost_us: int
    waited: int
    """Messages that came meanwhile and were sent on."""


class RoomMoveFailed(Struct, frozen=True, array_like=True, tag="proc.stay"):
    """A move came to nothing: it goes on here."""

    room: str
    token: Token
    to: NodeId
    why: str


class SupervisorEscalated(Struct, frozen=True, array_like=True, tag="sup.escalate"):
    """A supervisor saw more restarts than it bears and ended all its children.

    `level` 1 is restarted with them by its own supervisor; at level 2 `room` is given up.
    """

    level: int
    room: str
    """Whose crash it was."""
    children: int
    restarts: int
    window_us: int


# --- broadcasts ----------------------------------------------------------------------------------


# Told by all nodes or by none: the origin decides that, within its budget, and the message says so.
# (origin, epoch, number) names a broadcast at each of them. Topics are shown without control characters.


class TopicPublished(Struct, frozen=True, array_like=True, tag="topic.publish"):
    """A traced message was published here and handed to `subscribers` of this node.

    It travels along the tree from here, one message for each other node; or, when `number` is 0, one
    was sent for each subscriber: `apart` says how many to each other node.
    """

    topic: str
    number: int
    bytes: int
    subscribers: int
    apart: dict[NodeId, int] = {}


class TopicDelivered(Struct, frozen=True, array_like=True, tag="topic.deliver"):
    """A traced message arrived here for the first time and was handed to `subscribers`."""

    topic: str
    origin: NodeId
    epoch: int
    """The origin's life."""
    number: int
    came_from: NodeId
    """The node that sent it here: its link is one step of the way."""
    hops: int
    """Links it has crossed since its origin."""
    subscribers: int
    took_us: int
    """Since it was published, by the clocks of two nodes: exact only where they are one machine's."""
    mended: bool = False
    """The tree did not bring it: a comparison of digests found that it was missing."""


class MessagesMissed(Struct, frozen=True, array_like=True, tag="topic.miss"):
    """Broadcast messages of `origin` never reached this node, and are no longer kept for it.

    Of whatever topics: nobody keeps what they were.
    """

    origin: NodeId
    count: int


# --- pipelines -----------------------------------------------------------------------------------


class FlowStarted(Struct, frozen=True, array_like=True, tag="flow.start"):
    """Stages of a pipeline run at this node from now on."""

    flow: str
    way: Way
    stages: tuple[str, ...]
    """Those of this node."""
    by: NodeId
    """Where it was declared."""


class FlowStopped(Struct, frozen=True, array_like=True, tag="flow.stop"):
    """They run no more; `rows` are their last totals. What still waited is gone."""

    flow: str
    rows: tuple[StageRow, ...]
    by: NodeId


class FlowMeasured(Struct, frozen=True, array_like=True, tag="flow.depths"):
    """The stages of one pipeline at this node, as they stand. Told with each pulse."""

    flow: str
    way: Way
    interval_us: int
    """Since the last measurement."""
    rows: tuple[StageRow, ...]


class FlowOverflowed(Struct, frozen=True, array_like=True, tag="flow.refuse"):
    """A stage refused an item for want of room, for the first time."""

    flow: str
    stage: str
    limit: int


class FlowLost(Struct, frozen=True, array_like=True, tag="flow.lose"):
    """Items that a stage here sent to the next one will not be done there.

    A negative count takes back what was told: that stage was thought dead and was not.
    """

    flow: str
    stage: str
    to: NodeId
    count: int


# --- said by those who watch: the lab, an observer, a load ---------------------------------------


class FaultInjected(Struct, frozen=True, array_like=True, tag="fault.inject"):
    """A fault began: by the lab on processes, or in a node's own transport."""

    kind: FaultKind
    subject: NodeId
    peers: tuple[NodeId, ...] = ()
    detail: str = ""
    amounts: tuple[tuple[NodeId, int], ...] = ()
    """The node's rules of this kind that are now in force: a peer (empty for all peers) and its loss in
    percent or its delay in milliseconds. Empty for other kinds, and for nodes of earlier releases."""


class FaultHealed(Struct, frozen=True, array_like=True, tag="fault.heal"):
    """A fault ended."""

    kind: FaultKind
    subject: NodeId
    peers: tuple[NodeId, ...] = ()


class ProcessObserved(Struct, frozen=True, array_like=True, tag="proc.state"):
    """A process as the lab sees it from outside: the only witness of a kill."""

    subject: NodeId
    state: Literal["starting", "running", "paused", "gone"]
    pid: int
    window: Address


class WindowClosed(Struct, frozen=True, array_like=True, tag="window.close"):
    """An observer lost its connection to a node's window. Its silence is not its death."""

    subject: NodeId
    why: str = ""
    """In a sentence, where the observer was told."""
    answered: int = 0
    """When it last answered the observer, where that asks, or, if it never did, another node; 0: not known."""


class WindowTried(Struct, frozen=True, array_like=True, tag="window.try"):
    """An observer opened a new connection to a node's window, as clients do, and it ended otherwise than before.

    The node's facts may go on to arrive over an older connection.
    """

    subject: NodeId
    why: str = ""
    """How the window failed: "refuses connections"; empty: it answers."""


class ClockCompared(Struct, frozen=True, array_like=True, tag="clock.off"):
    """An observer found that a node's clock is wrong, or right again, against its own.

    From then on it tells that node's facts in its own time.
    """

    subject: NodeId
    ahead_us: int
    """Below 0: behind. 0: as good as right."""


class WorkloadCounted(Struct, frozen=True, array_like=True, tag="load.count"):
    """The workload's totals so far, and its rates over the last interval."""

    acknowledged: int
    maybe: int
    failed: int
    unreadable: int
    """Acknowledged answers that the last audit could not read; -1 when none was made yet."""
    audited: int
    """Answers that the last audit read."""
    interval_us: int
    attempts: int
    successes: int
    answered: float = -1.0
    """Of all operations so far, the share that was answered (`cluster.analysis.history`); -1: none."""
    outage_us: int = 0
    """The longest time in which somebody waited and nobody was served, one under way included."""
    audits: int = 0
    """How many audits have come to an end: two may have read as many answers."""
    unwritten_us: int = 0
    """The longest time in which somebody waited to write and no write was taken, one under way
    included: reads may be answered all the while."""


class RoomCounted(Struct, frozen=True, array_like=True, tag="room.count"):
    """A client of a room asked it how many answers it has."""

    room: str
    keep: str
    """What its state outlives (`cluster.rooms.behaviour.Keep`)."""
    acknowledged: int
    """Answers that the room had acknowledged to that client."""
    held: int


class WatchSampled(Struct, frozen=True, array_like=True, tag="watch.sample"):
    """Only some of so many nodes are watched, because nobody could follow what all of them say.

    What is counted is counted over all of them, by whoever runs them.
    """

    nodes: int
    """Processes that run now."""
    watched: tuple[NodeId, ...]
    views: int
    """How many different views of the members they hold."""
    agreeing: int
    """How many hold the most common one."""


class ServiceObserved(Struct, frozen=True, array_like=True, tag="service.seen"):
    """An observer of another engine's cluster judged its service anew, or polls it at another pace."""

    troubles: tuple[Finding, ...]
    """All there are now, the worst first."""
    every_us: int
    """How long a poll lately took until the next."""
    tags: dict[NodeId, dict[str, str]] = {}
    """What members say of themselves, where it is new."""


class KindUnknown(Struct, frozen=True, array_like=True, tag="kind.unknown"):
    """A node or a recording told a fact that this version cannot read: its reader's word for it.

    Nobody sends it. It keeps the fact's place and number, so that nothing seems to be missing.
    """

    kind: str
    """The tag that came; empty when there was none."""


# --- all of them, and their envelope -------------------------------------------------------------

Payload = (
    NodeStarted
    | NodeStopped
    | SnapshotTaken
    | PulseReported
    | StallNoticed
    | FactsLost
    | PersistFailed
    | MessageSent
    | MessageReceived
    | MessageDropped
    | ProbeMissed
    | SuspicionRaised
    | SuspicionConfirmed
    | SuspicionRefuted
    | MemberChanged
    | HealthChanged
    | MemberFlapped
    | RingChanged
    | DrainProgressed
    | DrainEnded
    | HintsHandedOver
    | TransfersQueued
    | TransferStarted
    | TransferProgressed
    | TransferStalled
    | TransferCancelled
    | TransferResumed
    | TransferWaited
    | TransferFinished
    | PartitionFilled
    | OperationStarted
    | OperationFinished
    | SiblingsKept
    | HintStored
    | HintsDelivered
    | HintsExpired
    | ReadRepaired
    | TombstonesReaped
    | ReapingWaited
    | MessagesMissed
    | TopicPublished
    | TopicDelivered
    | TreeCompared
    | TreeRebuilt
    | RecordCorrupted
    | CopiesDropped
    | MasterChosen
    | TermBegan
    | TermEnded
    | WritesDiscarded
    | TermRefused
    | NameClaimed
    | NameWon
    | NameLost
    | NameFenced
    | RoomStarted
    | RoomExited
    | RoomCheckpointed
    | RoomMoveBegan
    | RoomMoved
    | RoomMoveFailed
    | SupervisorEscalated
    | FlowStarted
    | FlowStopped
    | FlowMeasured
    | FlowOverflowed
    | FlowLost
    | FaultInjected
    | FaultHealed
    | ProcessObserved
    | WindowClosed
    | WindowTried
    | ClockCompared
    | WorkloadCounted
    | RoomCounted
    | WatchSampled
    | ServiceObserved
    | KindUnknown
)


class Fact(Struct, frozen=True, array_like=True, gc=False):
    """The envelope. (node, epoch, seq) is its id; seq counts from 1 within a boot."""

    node: NodeId
    epoch: int
    seq: int
    at: int
    hlc: int
    """Hybrid logical clock (Kulkarni et al. 2014) as one integer: max(now, last + 1, heard + 1)."""
    payload: Payload
    causes: tuple[FactId, ...] = ()
    basis: Basis = "reported"

    @property
    def id(self) -> FactId:
        """This fact's name, for `causes` of later ones."""
        # What `FactId(...)` does, without its layer in Python: each traced message asks twice.
        return tuple.__new__(FactId, (self.node, self.epoch, self.seq))  # pyrefly: ignore[bad-specialization]


# --- reading -------------------------------------------------------------------------------------


# A fact of a kind that this version does not know, or whose fields have changed, becomes a `KindUnknown`
# and keeps its place. Bytes that are no facts at all are an error.
KIND_MAX: Final = 40
"""Characters of a kind's name that are kept."""
_parts = msgspec.msgpack.Decoder(list[msgspec.Raw])
_text = msgspec.msgpack.Decoder(str)


class _Envelope(Struct, frozen=True, array_like=True):
    """A fact whose payload is not looked into."""

    node: NodeId
    epoch: int
    seq: int
    at: int
    hlc: int
    payload: msgspec.Raw
    causes: tuple[FactId, ...] = ()
    basis: Basis = "reported"


_envelope = msgspec.msgpack.Decoder(_Envelope)
_envelopes = msgspec.msgpack.Decoder(list[_Envelope])


# Made when they are first needed: to look at all payloads takes 10 ms, which whoever only starts need not wait for.


@cache
def _facts() -> msgspec.msgpack.Decoder[list[Fact]]:
    return msgspec.msgpack.Decoder(list[Fact])


@cache
def _one() -> msgspec.msgpack.Decoder[Fact]:
    return msgspec.msgpack.Decoder(Fact)


@cache
def _payload() -> msgspec.msgpack.Decoder[Payload]:
    return msgspec.msgpack.Decoder(Payload)


def _fact_of(e: _Envelope) -> Fact:
    payload = read_payload(e.payload)
    return Fact(e.node, e.epoch, e.seq, e.at, e.hlc, payload, e.causes, e.basis)


def read_facts(data: bytes) -> list[Fact]:
    """All facts of a message. Raises msgspec.MsgspecError when it does not hold facts."""
    try:
        return _facts().decode(data)
    except msgspec.ValidationError:
        return [_fact_of(each) for each in _envelopes.decode(data)]


def read_fact(data: bytes) -> Fact:
    """One fact. Raises msgspec.MsgspecError when it is none."""
    try:
        return _one().decode(data)
    except msgspec.ValidationError:
        return _fact_of(_envelope.decode(data))


def read_payload(raw: msgspec.Raw) -> Payload:
    """One payload; one that cannot be read is a `KindUnknown`."""
    try:
        return _payload().decode(raw)
    except msgspec.ValidationError:
        return KindUnknown(_kind(raw))


def _kind(raw: msgspec.Raw) -> str:
    """The tag in front, if there is one that can be shown."""
    try:
        parts = _parts.decode(raw)
        kind = _text.decode(parts[0]) if parts else ""
    except msgspec.ValidationError:
        return ""
    return kind[:KIND_MAX] if kind.isprintable() else ""
