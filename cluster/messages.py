"""Messages between nodes, and between clients and nodes over a stream.

Each docstring is the message's conversation: who sends it, when, what must follow. Everything
travels inside a `Packet`, in one MessagePack array per datagram or per 4-byte-length frame.
Gossip and probes go by datagram; everything else by stream.
"""

from __future__ import annotations

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from cluster.facts import RefusalCode
from cluster.membership.members import (
    NOBODY,
    Address,
    Claim,
    Count,
    Name,
    NameOrNobody,
    NodeId,
    WireAddress,
)
from cluster.rooms.behaviour import NO_TOKEN, BehaviourName, Keep, RoomName, Token
from cluster.snapshot import RoomRow
from cluster.store.crdt import Update
from cluster.store.versions import Context, ShownContext, Versions
from cluster.streams.pipeline import FlowEntry, FlowName

# Fields that many messages share. A packet beyond their limits is malformed.
Number = Annotated[int, Meta(ge=-(2**62), le=2**62)]
Partition = Annotated[int, Meta(ge=0, le=65_535)]
RecordPage = Annotated[tuple[tuple[bytes, Versions], ...], Meta(max_length=65_536)]
Hash = Annotated[int, Meta(ge=0)]
RowIndexes = Annotated[tuple[Annotated[int, Meta(ge=0, le=65_535)], ...], Meta(max_length=65_536)]
Claims = Annotated[tuple[Claim, ...], Meta(max_length=4_096)]
NOWHERE: Final = Address("")
Identity = Annotated[str, Meta(pattern=r"^[0-9a-f-]{0,32}$")]
Origin = tuple[NameOrNobody, Identity]
"""Name and cluster identity of a packet's sender; `cluster.wire` refuses packets that say others."""


# --- who is alive: SWIM probes and gossip by datagram, whole views by stream ---------------------


class Ping(Struct, frozen=True, array_like=True, tag=1):
    """ "Are you there?" Sent by the prober each period, and by a proxy on another's behalf.

    Must be answered with `Ack` of the same number, if `target` is the receiver.
    """

    number: Number
    target: Name
    commits: Count = 0
    """The sender's commit count, as in `PushPull`."""


class Ack(Struct, frozen=True, array_like=True, tag=2):
    """The answer to `Ping`; a proxy passes it on to who asked."""

    number: Number
    target: Name
    commits: Count = 0
    """The sender's commit count, as in `PushPull`."""


class PingReq(Struct, frozen=True, array_like=True, tag=3):
    """ "I cannot reach `target`; please try." Receiver pings and passes an `Ack` back (SWIM 3.1).

    `nack`: if it hears nothing in `nack_after_us`, it must say that with a `Nack`.
    """

    number: Number
    target: Name
    address: WireAddress
    nack: bool = False


class Nack(Struct, frozen=True, array_like=True, tag=14):
    """ "I asked as you wished and heard nothing either." A proxy's answer to `PingReq`.

    It tells the asker that its own links work (Lifeguard 4.1); an `Ack` may still follow.
    """

    number: Number
    target: Name


class Gossip(Struct, frozen=True, array_like=True, tag=4):
    """Carries only the claims in its packet, when no probe came along to carry them."""


class PushPull(Struct, frozen=True, array_like=True, tag=5):
    """A whole view. The first one asks for the other's (`answer` False); the other's comes back.

    Sent to seeds to join, to one random member periodically, and to the dead for ever.
    """

    claims: Claims
    answer: bool
    joins: bool = False
    """An operator sent the asker to this cluster: it may come from another one. Repeated in the answer."""
    at: Annotated[Address, Meta(max_length=106)] = NOWHERE
    """Where the asker was told that a member is. Repeated in the answer: that member may call itself otherwise."""
    partitions: Count = 0
    """Into how many parts the sender's cluster divides its keys; 0: a release that does not tell."""
    whole: bool = False
    """The sender has all that it owns, from enough others that had everything."""
    commits: Count = 0
    """How often the sender's disk has been written; 0: a release or a driver that does not tell."""
    known_commits: Count = 0
    """In an answer: the most that its sender has heard so of the asker's disk."""
    earlier_commits: Count = 0
    """In an answer: the highest commit count that the asker's disk reported before its current boot."""
    founders: Annotated[tuple[Name, ...], Meta(max_length=4_096)] | None = None
    """The sender's voters, sorted. Empty if its architecture isn't `majority`. None from earlier releases."""
    established: bool = False
    """Whether the sender belongs to a cluster that has served with these `founders`."""


class Hello(Struct, frozen=True, array_like=True, tag=28):
    """The first packet on a link that a node dials: who calls, and under which gossip address.

    Also sent back on a link on which something came and nothing else was to be said: a proof of life.
    """

    address: WireAddress
    answers: bool = False
    """The sender gives such proofs, so its silence means that the link is broken."""
    compound: bool = False
    """The sender takes `Compound` on this link."""


# --- clients, over a stream or through HTTP ------------------------------------------------------

Quorum = Annotated[int, Meta(ge=0, le=64)]
ContentType = Annotated[str, Meta(max_length=256)]


class Precondition(Struct, frozen=True, array_like=True):
    """The state that a key must be in for a write to be applied. Every part must hold.

    Only `majority` supports it. A write that carries one sets `pw` to
    `cluster.store.conditions.CONDITION_GUARD`.
    """

    present: bool = False
    """The key must have a value."""
    absent: bool = False
    """The key must have no value."""
    one_of: tuple[ShownContext, ...] | None = None
    """The key's context must equal one of these contexts. None allows any context."""
    none_of: tuple[ShownContext, ...] = ()
    """If the key has a value, its context must differ from all of these contexts."""


class PutRequest(Struct, frozen=True, array_like=True, gc=False, tag=20):
    """A client writes. `context` is what it read (empty: it read nothing, so nothing is replaced).

    `w`/`pw` 0 mean the cluster's default and none. Answered with `WriteResponse` or `Refusal`.
    """

    key: bytes
    value: bytes
    content_type: ContentType = "application/octet-stream"
    context: ShownContext = {}
    w: Quorum = 0
    pw: Quorum = 0
    unchanged: bool = False
    """Write only if the key still holds what `context` saw; empty: only if it holds nothing. Kept by the master of a
    majority cluster alone, as nobody else knows."""
    condition: Precondition | None = None
    trace: bool | None = None
    """Whether to trace this operation. None leaves the decision to sampling."""


class DeleteRequest(Struct, frozen=True, array_like=True, tag=21):
    """A client deletes: a tombstone is written under the same rules as a value."""

    key: bytes
    context: ShownContext = {}
    w: Quorum = 0
    pw: Quorum = 0
    unchanged: bool = False
    condition: Precondition | None = None


class GetRequest(Struct, frozen=True, array_like=True, gc=False, tag=22):
    """A client reads. Answered with `ReadResponse` or `Refusal`.

    `here` asks nobody else: what this node's own disk holds, whether it is an owner or not. That
    proves nothing about the key; it is for whoever looks at copies one by one.
    """

    key: bytes
    r: Quorum = 0
    pr: Quorum = 0
    here: bool = False
    trace: bool | None = None
    """Whether to trace this operation. None leaves the decision to sampling."""


class UpdateRequest(Struct, frozen=True, array_like=True, tag=35):
    """A client changes a typed value. No context: the change says by itself what it replaces.

    Answered with `WriteResponse` or `Refusal`; 409 if the key holds something of another type.
    Not idempotent: after "maybe written" the client decides whether to ask again.
    """

    key: bytes
    update: Update
    w: Quorum = 0
    pw: Quorum = 0
    condition: Precondition | None = None


class WriteResponse(Struct, frozen=True, array_like=True, gc=False, tag=23):
    """The proof of a write: which replicas have it on disk, how many of them are primaries."""

    outcome: str
    replicas: tuple[NodeId, ...]
    primaries: int
    context: Context
    siblings: int
    detail: str = ""
    """When it is not "ok": why, in a sentence."""


class ReadResponse(Struct, frozen=True, array_like=True, gc=False, tag=24):
    """The proof of a read. No siblings, or only tombstones: absent."""

    versions: Versions
    replicas: tuple[NodeId, ...]
    primaries: int
    out_of_reach: tuple[NodeId, ...] = ()
    """With no siblings: members that nobody could ask, and that may have taken the key together since."""


ErrorCode = Literal[
    RefusalCode,
    "absent", "bad act", "bad address", "bad behaviour", "bad fault", "bad header", "bad keep",
    "bad key", "bad message", "bad name", "bad number", "bad order", "bad peer", "bad query",
    "bad request", "bad room name", "bad topic", "bad type", "bad update", "body too long",
    "defect", "faults not allowed", "headers too long", "hung up", "method not allowed",
    "no conditions", "no such path", "no token", "not allowed", "quorum not reached",
    "reserved topic", "too many observers", "too slow", "unknown parameter", "upgrade required",
    "version not supported", "wrong host", "wrong origin",
]  # fmt: skip
"""The values of the `error` key in an HTTP error body: the codes of refusals, and those of the server.

Clients and scripts depend on these codes, so they are never reworded. A node of a later release can
send other codes, which is why the field itself is a plain string.
"""


class Refusal(Struct, frozen=True, array_like=True, tag=25):
    """The request was not done. `status` is the HTTP status that says so."""

    status: int
    error: str
    """A stable code; see `RefusalCode`."""
    detail: str
    fence: Count = 0
    """The number of the fencing token that forbids the write, or 0. Nodes of release 0.1 don't send
    this field, so read it through `cluster.rooms.behaviour.read_fence`."""


class RoomRequest(Struct, frozen=True, array_like=True, tag=60):
    """A client speaks to a room. Answered with `RoomResponse` or `Refusal`.

    `open` makes the room if there is none (or it was given up), with `message` as its argument, and
    finds it otherwise; `close` ends it and forgets its state. A `cast` is answered as soon as it is
    in the room's mailbox, and may be lost with it.
    """

    room: RoomName
    act: Literal["call", "cast", "open", "close"]
    message: bytes = b""
    behaviour: BehaviourName = "quiz"
    """What a room that is opened shall be."""
    keep: Keep = "checkpoint"
    again: bool = False
    """Doing it twice is the same as once: it may be asked again of another node when nobody knows
    whether it was done."""


class RoomResponse(Struct, frozen=True, array_like=True, tag=61):
    """A room's answer, and the process that gave it."""

    reply: bytes
    node: NodeId
    """Who runs the room."""
    token: Token = NO_TOKEN
    """Of the process that answered; a later answer never bears a lower one."""
    made: bool = False
    """`open` has made it."""
    revived: bool = False
    """It had been given up, and `open` has started it again with the state that was kept."""


class ClientCall(Struct, frozen=True, array_like=True, gc=False, tag=26):
    """A client on a stream asks; many may be outstanding. Answered with `ClientAnswer`."""

    number: Number
    request: PutRequest | DeleteRequest | GetRequest | UpdateRequest | RoomRequest
    compound: bool = False
    """The client takes `Compound` on this connection."""


class ClientAnswer(Struct, frozen=True, array_like=True, gc=False, tag=27):
    """The answer to the `ClientCall` of the same number."""

    number: Number
    response: WriteResponse | ReadResponse | Refusal | RoomResponse
    compound: bool = False
    """The node takes `Compound` on this connection."""


# --- replicas ------------------------------------------------------------------------------------


class ReplicaWrite(Struct, frozen=True, array_like=True, gc=False, tag=6):
    """The coordinator (or a read repair, or a hint's keeper) gives a replica all it knows of a key.

    Answered with `ReplicaWritten` once merged and on disk. A non-empty `hint_for` asks the
    receiver to keep it for that absent owner too.
    """

    number: Number
    partition: Partition
    key: bytes
    versions: Versions
    hint_for: NodeId = NOBODY
    """As in `Origin`."""


class ReplicaWritten(Struct, frozen=True, array_like=True, gc=False, tag=7):
    """The write of that number is on disk here; `refused` says why it is not."""

    number: Number
    refused: str = ""
    fence: Count = 0
    """The number of the fencing token that forbids the write, or 0. Nodes of release 0.1 don't send
    this field, so read it through `cluster.rooms.behaviour.read_fence`."""


REPAIR_NUMBERS: Final = -(2**60)
"""A `ReplicaWritten` numbered below answers a `LeafPush`; other negative ones answer hints."""


class ReplicaRead(Struct, frozen=True, array_like=True, gc=False, tag=8):
    """The coordinator asks a replica what it holds of a key. Answered with `ReplicaValue`."""

    number: Number
    partition: Partition
    key: bytes


class ReplicaValue(Struct, frozen=True, array_like=True, gc=False, tag=9):
    """The replica's record. `filling` means that it is a new owner still merging the past.

    A filling replica's versions count for the merge but not toward R until it has merged with enough of the previous owners.
    """

    number: Number
    versions: Versions
    filling: bool = False
    owner: bool = True
    """By the ring that the replica follows. Who is none says nothing about what was never written."""


class Compound(Struct, frozen=True, array_like=True, gc=False, tag=82):
    """Messages of one kind that left for the receiver in one turn of their sender's loop, in order: about copies,
    or between a client and a node.

    Each is handled as if it had come alone. What is traced travels alone.
    """

    messages: Annotated[
        tuple[
            ReplicaWrite | ReplicaWritten | ReplicaRead | ReplicaValue | ClientCall | ClientAnswer,
            ...,
        ],
        Meta(min_length=1, max_length=65_536),
    ]


class Forward(Struct, frozen=True, array_like=True, tag=10):
    """A node that owns nothing of this key passes a client's write to one that does.

    Answered with `Forwarded`. Only a holder of the key may make a dot (`cluster.store.versions`).
    """

    number: Number
    request: PutRequest | DeleteRequest | UpdateRequest


class Forwarded(Struct, frozen=True, array_like=True, tag=11):
    """The answer to `Forward`, for the client."""

    number: Number
    response: WriteResponse | Refusal


# --- partitions that change owners ---------------------------------------------------------------


class Fetch(Struct, frozen=True, array_like=True, tag=12):
    """A new owner asks a holder for the page of a partition that follows `after`.

    Served only by a node that uses the same ring (`digest`): from then on that node treats late
    writes of the old ring as hints for the new owners, so that no write falls between.
    """

    number: Number
    partition: Partition
    digest: str
    after: bytes
    only_if_whole: bool = False
    """The asker has what this source lacked something of: an empty page says that it still does."""


class FetchPage(Struct, frozen=True, array_like=True, tag=13):
    """A page. `last`: nothing follows; `complete`: the source lacks nothing that the asker needs.

    `refused` non-empty: the source does not use that ring (yet); ask again later.
    """

    number: Number
    partition: Partition
    records: RecordPage
    last: bool
    complete: bool
    refused: str = ""
    total: Count = 0
    """Keys the source holds of the partition, for the asker's forecast."""


class DrainAsk(Struct, frozen=True, array_like=True, tag=16):
    """A member that gives up its places asks an owner of the ring without it how far it is.

    Sent to every ring member each retry period until nothing is left. `owed` are partitions of
    which the receiver should take what the sender holds, whoever else it merges from. Answered
    with `DrainAnswer`.
    """

    number: Number
    owed: Annotated[tuple[Partition, ...], Meta(max_length=65_536)]


class DrainAnswer(Struct, frozen=True, array_like=True, tag=17):
    """The owner's open work before the leaver is free: under its ring, `digest`.

    `unfilled`: partitions it owns and cannot answer for; `owed`: those it has yet to take.
    """

    number: Number
    digest: str
    unfilled: Annotated[tuple[Partition, ...], Meta(max_length=65_536)]
    owed: Annotated[tuple[Partition, ...], Meta(max_length=65_536)]


# --- anti-entropy: owners compare hash trees of what they hold -----------------------------------


class TreeRoots(Struct, frozen=True, array_like=True, tag=30):
    """An owner begins a comparison: the roots of the partitions it owns together with the receiver.

    Only those that speak for all the sender should hold. Answered with `TreeLeaves`. If all are
    equal that was all: one small pair of messages.
    """

    number: Number
    digest: str
    roots: Annotated[tuple[tuple[Partition, Hash], ...], Meta(max_length=65_536)]


class TreeLeaves(Struct, frozen=True, array_like=True, tag=31):
    """The roots that differ here, and the leaves of the first of them.

    `unready` counts partitions of which the answerer's tree says nothing yet. `refused` non-empty:
    it follows another ring, or has a comparison with the asker under way itself.
    """

    number: Number
    refused: str = ""
    unready: Annotated[int, Meta(ge=0, le=65_536)] = 0
    differing: Annotated[
        tuple[tuple[Partition, Annotated[tuple[Hash, ...], Meta(max_length=65_536)]], ...],
        Meta(max_length=65_536),
    ] = ()


class LeafKeys(Struct, frozen=True, array_like=True, tag=32):
    """The asker's keys in a differing leaf: keys after `after`, up to `upto` (empty: the end).

    Answered with `LeafRecords`.
    """

    number: Number
    digest: str
    partition: Partition
    leaf: Annotated[int, Meta(ge=0, le=65_535)]
    after: bytes
    upto: bytes
    keys: Annotated[tuple[tuple[bytes, Hash], ...], Meta(max_length=65_536)]


class LeafRecords(Struct, frozen=True, array_like=True, tag=33):
    """The answerer's differing records (`records`), and the keys that it wants because it lacks them.

    Speaks for keys up to `upto` (empty: the end of the leaf); the asker goes on from there, after
    sending with `LeafPush` what the answerer lacks of the merged result.
    """

    number: Number
    refused: str = ""
    upto: bytes = b""
    records: RecordPage = ()
    wanted: Annotated[tuple[bytes, ...], Meta(max_length=65_536)] = ()


class LeafPush(Struct, frozen=True, array_like=True, tag=34):
    """Records for an owner that was found without them or behind.

    Answered with `ReplicaWritten` of the same number (below `REPAIR_NUMBERS`) once all are merged
    and on disk.
    """

    number: Number
    digest: str
    partition: Partition
    records: RecordPage


# --- tombstones ----------------------------------------------------------------------------------


class ReapAsk(Struct, frozen=True, array_like=True, tag=36):
    """A holder of old tombstones asks every member whether anybody has anything older.

    Answered with `ReapAnswer`. `members` are all that are asked: who knows another confirms
    nothing.
    """

    number: Number
    partition: Partition
    members: Annotated[tuple[Name, ...], Meta(max_length=4_096)]
    rows: RecordPage


class ReapAnswer(Struct, frozen=True, array_like=True, tag=37):
    """Rows (by index) that the member will refuse from now on, on disk; and rows it holds differently."""

    number: Number
    agreed: RowIndexes
    unlike: RowIndexes


class ReapCommit(Struct, frozen=True, array_like=True, tag=38):
    """Every member refuses these from now on: each drops what is still as it was. Not answered."""

    partition: Partition
    rows: RecordPage


# --- architectures with a master -----------------------------------------------------------------


# Between two nodes these arrive in the order in which they were sent, or the link is lost.


class Relay(Struct, frozen=True, array_like=True, tag=50):
    """A node that may not decide passes a client's request to who it believes is master.

    Answered with `Relayed`. Never passed on: a receiver that is not master refuses.
    """

    number: Number
    request: PutRequest | DeleteRequest | GetRequest | UpdateRequest


class Relayed(Struct, frozen=True, array_like=True, tag=51):
    """The master's answer to `Relay`, for the client."""

    number: Number
    response: WriteResponse | ReadResponse | Refusal


class Heartbeat(Struct, frozen=True, array_like=True, tag=52):
    """ "I am master of `term`; `seq` writes of it exist." To all members, each heartbeat.

    Answered with `HeartbeatAck` of the same `round`. Whoever has had fewer writes than `seq` copies.
    """

    term: Count
    seq: Count
    round: Count
    serves: bool = False
    """A majority holds all that this term began with: writes may have been acknowledged."""
    voters: Count = 0
    """The checksum of the sender's founders, or 0 from earlier releases."""
    origin: Count = 0
    """The boot epoch of the master that founded the sender's data, or 0 if it is unknown."""
    enrolled: Count = 0
    """A bit mask of the sorted founders that are known to have held a complete copy."""
    confirmed: Count = 0
    """The latest round that a majority has acknowledged."""
    founding: bool = False
    """Whether this master won the first election of a new cluster."""
    commits: Count = 0
    """The sender's commit count, as in `PushPull`."""


class HeartbeatAck(Struct, frozen=True, array_like=True, tag=53):
    """ "I have heard you, and have had `seq` writes of your term"; or `term` is higher than yours."""

    term: Count
    seq: Count
    round: Count
    counts: bool = True
    """Whether the master may count this answer toward a majority."""
    commits: Count = 0
    """The sender's commit count, as in `PushPull`."""


class Accept(Struct, frozen=True, array_like=True, tag=54):
    """The master of `term` gives a follower its `seq`th write. Answered with `Accepted`.

    `seq` has no gaps: a follower that finds one copies everything. The one sibling of `versions`
    carries (term, seq) as its dot.
    """

    number: Number
    term: Count
    seq: Count
    partition: Partition
    key: bytes
    versions: Versions


class Accepted(Struct, frozen=True, array_like=True, tag=55):
    """The write is on disk here; `refused` says why it is not.

    A `term` above the write's says that its master is master no more.
    """

    number: Number
    term: Count
    refused: str = ""
    counts: bool = True
    """Whether the master may count this answer toward a majority."""
    commits: Count = 0
    """The sender's commit count, as in `PushPull`."""


class VoteRequest(Struct, frozen=True, array_like=True, tag=56):
    """A candidate asks for a vote in `term` (Raft 5.2). Answered with `Vote`.

    `rehearsal`: would you? Nothing is promised yet, so that a node that was away does not depose
    a master by its return (Ongaro 2014, 9.6, "PreVote").
    """

    term: Count
    rehearsal: bool
    voters: Count = 0
    """The checksum of the sender's founders, or 0 from earlier releases."""
    origin: Count = 0
    """The boot epoch of the master that founded the sender's data, or 0 if it is unknown."""


class Vote(Struct, frozen=True, array_like=True, tag=57):
    """The answer to `VoteRequest`; `promised` is the highest term the voter has promised itself to."""

    term: Count
    rehearsal: bool
    granted: bool
    promised: Count
    copied: bool = False
    """The voter's disk has held all that a master held."""
    served: bool = False
    """The voter knows that a master has served."""
    voters: Count = 0
    """The checksum of the sender's founders, or 0 from earlier releases."""
    origin: Count = 0
    """The boot epoch of the master that founded the sender's data, or 0 if it is unknown."""
    enrolled: Count = 0
    """A bit mask of the sorted founders that are known to have held a complete copy."""
    current: bool = True
    """Whether the voter has caught up with a master since its process started."""
    restored: bool = False
    """Whether the voter was started with `--restored` and hasn't caught up since."""
    commits: Count = 0
    """The sender's commit count, as in `PushPull`."""


class CopyRequest(Struct, frozen=True, array_like=True, tag=58):
    """Asks for the page of a partition that follows `after`: to copy a master, or to find out what
    a majority has before becoming one. Answered with `CopyPage`, or not by who heeds a higher
    term."""

    number: Number
    term: Count
    partition: Partition
    after: bytes


class CopyPage(Struct, frozen=True, array_like=True, tag=59):
    """A page. `last`: nothing follows. `seq`: how many writes of the term its sender has had."""

    number: Number
    partition: Partition
    records: RecordPage
    last: bool
    seq: Count


# --- rooms ---------------------------------------------------------------------------------------

RoomRows = Annotated[tuple[RoomRow, ...], Meta(max_length=16_384)]


class RoomAsk(Struct, frozen=True, array_like=True, tag=62):
    """A client's message for a room, sent to the node where the room should live.

    `fence` is the highest token the asker has seen: whoever runs it under a lower one must not do
    the work. Answered with `RoomAnswer` of the same number.
    """

    number: Number
    request: RoomRequest
    fence: Token
    hops: Annotated[int, Meta(ge=0, le=16)] = 0
    """How many nodes have passed it on because the room was elsewhere."""


class RoomAnswer(Struct, frozen=True, array_like=True, tag=63):
    """The result of a `RoomAsk`."""

    number: Number
    response: RoomResponse | Refusal


class RoomHandoff(Struct, frozen=True, array_like=True, tag=64):
    """A process that stopped serving, with all it knows, for the node where its name belongs.

    The receiver merges it into its own process of that name if it runs one, claims the name above
    both tokens, and says `RoomHandoffAck` when that is on W disks. Sent again until then.
    """

    room: RoomName
    behaviour: BehaviourName
    keep: Keep
    token: Token
    argument: bytes
    state: bytes
    context: Context
    """The causal context of its last checkpoint: what the receiver's replaces."""
    again: bool = False
    """Sent before. The receiver may have taken it then, and the room may have been closed since."""


class RoomHandoffAck(Struct, frozen=True, array_like=True, tag=65):
    """The answer to `RoomHandoff`: the giver's process may end, its name goes on under `by`.

    `refused` says why it did not take it; then `by` means nothing. Without a token: the room was closed
    after this process had moved, so it ends and nothing goes on.
    """

    room: RoomName
    token: Token
    """Of the process that was given."""
    by: Token
    refused: Annotated[str, Meta(max_length=256)] = ""
    twin: bool = False
    """The receiver ran one of that name too: both are one now."""


class RoomRecall(Struct, frozen=True, array_like=True, tag=66):
    """ "This name belongs here now, and its last claim was yours: give it to me, or say you cannot."

    Answered with `RoomHandoff` or `RoomNotHere`.
    """

    room: RoomName
    token: Token


class RoomNotHere(Struct, frozen=True, array_like=True, tag=67):
    """The answer to `RoomRecall`: "I run no such process (any more)." """

    room: RoomName
    token: Token


class RoomListAsk(Struct, frozen=True, array_like=True, tag=68):
    """ "Which rooms do you run?" Asked of all members for `GET /rooms`. Answered with `RoomListAnswer`."""

    number: Number


class RoomListAnswer(Struct, frozen=True, array_like=True, tag=69):
    """All rooms of the sender."""

    number: Number
    rows: RoomRows


class RoomWatch(Struct, frozen=True, array_like=True, tag=80):
    """ "Somebody listens to this room here." Sent to its home again and again while that is so.

    Not answered. A room that nobody has spoken of for a while publishes nothing: a thousand rooms
    that broadcast every answer to nobody would keep all links busy.
    """

    room: RoomName


# --- topics --------------------------------------------------------------------------------------

TOPIC_CHARACTERS_MAX: Final = 128
HOPS_MAX: Final = 255
"""Links are counted up to here. A tree has a few; only given links (`LinksCommand`) make long ways."""
Topic = Annotated[str, Meta(min_length=1, max_length=TOPIC_CHARACTERS_MAX)]


class BroadcastItem(Struct, frozen=True, array_like=True):
    """One broadcast message. Its origin numbers all it publishes in one life from 1, without gaps.

    Over all topics: so what was had of a node's messages is said in one `StreamPosition`, and a thousand rooms
    with a topic each cost their digests nothing. 0 is the number of what was sent to each subscriber apart: that is kept nowhere.
    """

    topic: Topic
    origin: Name
    epoch: Count
    number: Count
    payload: bytes
    hops: Annotated[int, Meta(ge=0, le=HOPS_MAX)] = 0
    """Links it has crossed when its holder got it: what the receiver then keeps is one more."""
    traced_at: Count = 0
    """When it was published, by its origin's clock, if every node is to tell of its arrival; else 0."""


class StreamPosition(Struct, frozen=True, array_like=True):
    """The messages of one stream that somebody has had: everything up to `floor`, and the numbers in `above`."""

    origin: Name
    epoch: Count
    floor: Count
    above: Annotated[tuple[Count, ...], Meta(max_length=65_536)] = ()


StreamPositions = Annotated[tuple[StreamPosition, ...], Meta(max_length=65_536)]


class BroadcastItems(Struct, frozen=True, array_like=True, tag=45):
    """Broadcast messages, pushed along a tree's link or in answer to a `BroadcastDigest`.

    Not answered: what gets lost is found by a digest. `gone` are streams of which the asker missed
    something that the sender no longer keeps. After `more` the receiver tells what it has had
    again, because there was not room for everything. `mended`: in answer to a digest.
    """

    items: Annotated[tuple[BroadcastItem, ...], Meta(max_length=65_536)]
    gone: StreamPositions = ()
    more: bool = False
    mended: bool = False


class BroadcastDigest(Struct, frozen=True, array_like=True, tag=46):
    """ "This is what I have had." To one random member each period, once anything was published.

    Answered with a `BroadcastItems` of what the sender has missed, and with the receiver's own digest
    (`answer`) if it has missed something itself; with nothing if both are equal.
    """

    heads: StreamPositions
    answer: bool


class SubscriberMessage(Struct, frozen=True, array_like=True, tag=47):
    """One message for one subscriber at the receiver, by its number there, from 1.

    Sent once for each subscriber by a publisher that does not group them by node
    (`ScatterCommand`, `PublishCommand.apart`). Not answered, not kept, and not found again when it gets lost.
    """

    topic: Topic
    subscriber: Count
    payload: bytes


class SubscribersAsk(Struct, frozen=True, array_like=True, tag=70):
    """ "How many subscribers of this topic have you?" Asked of every member before a message is sent

    to each subscriber apart (`ScatterCommand`). Answered with `SubscribersAnswer`.
    """

    number: Number
    topic: Topic


class SubscribersAnswer(Struct, frozen=True, array_like=True, tag=71):
    """The answer to the `SubscribersAsk` of the same number."""

    number: Number
    subscribers: Count


# --- pipelines -----------------------------------------------------------------------------------

ITEMS_MAX: Final = 65_536
NO_LIMIT: Final = 2**52
"""Asked for by stages that do not ask: "send whatever you have"."""
StageIndex = Annotated[int, Meta(ge=0, le=63)]


class FlowAnnouncement(Struct, frozen=True, array_like=True, tag=75):
    """ "These pipelines I know of." To all when one is declared or stopped, to a member that is back,
    and all known ones to one random member each period. Not answered.
    """

    entries: Annotated[tuple[FlowEntry, ...], Meta(max_length=256)]


class FlowDemand(Struct, frozen=True, array_like=True, tag=76):
    """A stage asks the one before it for items. Sent when it has room for more, and each period.

    `link` numbers the asker's connections to that stage: a higher one begins anew, and what was
    asked on earlier ones is forgotten. `asked` counts all that was ever asked for on this link, so
    an ask that gets lost is made good by the next. Answered with `FlowItems` as there are any; and
    with one without items when `had` says that some are missing.
    """

    flow: FlowName
    version: Count
    stage: StageIndex
    """Of whom it is asked."""
    epoch: Count
    """The life of the node that is asked: to a later one this means nothing."""
    link: Count
    asked: Count
    had: Count
    """Items that came to the asker in its present life, over all links."""
    settled: Count
    """Of these, those it does not hold any more: sent on, done, or refused."""


class FlowItem(Struct, frozen=True, array_like=True):
    """One item. Only its number and its age travel: what is shown is how many wait, and how long."""

    number: Count
    age_us: Count
    """Time spent in the stages before, by the clocks of their nodes."""


class FlowItems(Struct, frozen=True, array_like=True, tag=77):
    """Items, never more than were asked for on this link. Not answered; sent at most once.

    Without items it only says how many were sent: whoever has had fewer makes a new link, and what
    was on the way is lost, and counted by the sender. `closed`: the sender took the receiver for
    dead, and has forgotten what it asked; it must ask on a new link.
    """

    flow: FlowName
    version: Count
    stage: StageIndex
    """For whom they are."""
    link: Count
    batch: Count
    """Counts the messages with items on this link, from 1; 0 for one without."""
    sent: Count
    """Items sent on this link, with these."""
    items: Annotated[tuple[FlowItem, ...], Meta(max_length=ITEMS_MAX)] = ()
    closed: bool = False


# --- all of them ---------------------------------------------------------------------------------

Message = (
    Ping
    | Ack
    | PingReq
    | Nack
    | Gossip
    | PushPull
    | ReplicaWrite
    | ReplicaWritten
    | ReplicaRead
    | ReplicaValue
    | Forward
    | Forwarded
    | Fetch
    | FetchPage
    | TreeRoots
    | TreeLeaves
    | LeafKeys
    | LeafRecords
    | LeafPush
    | DrainAsk
    | DrainAnswer
    | ReapAsk
    | ReapAnswer
    | ReapCommit
    | ClientCall
    | ClientAnswer
    | Hello
    | BroadcastItems
    | BroadcastDigest
    | Relay
    | Relayed
    | Heartbeat
    | HeartbeatAck
    | Accept
    | Accepted
    | VoteRequest
    | Vote
    | CopyRequest
    | CopyPage
    | SubscriberMessage
    | SubscribersAsk
    | SubscribersAnswer
    | RoomAsk
    | RoomAnswer
    | RoomHandoff
    | RoomHandoffAck
    | RoomRecall
    | RoomNotHere
    | RoomListAsk
    | RoomListAnswer
    | RoomWatch
    | FlowAnnouncement
    | FlowDemand
    | FlowItems
)
KINDS: Final[dict[type[Message | Compound], str]] = {
    Ping: "ping",
    Ack: "ack",
    PingReq: "pingreq",
    Nack: "nack",
    Gossip: "gossip",
    PushPull: "pushpull",
    ReplicaWrite: "replicawrite",
    ReplicaWritten: "replicawritten",
    ReplicaRead: "replicaread",
    ReplicaValue: "replicavalue",
    Forward: "forward",
    Forwarded: "forwarded",
    Fetch: "fetch",
    FetchPage: "fetchpage",
    TreeRoots: "treeroots",
    TreeLeaves: "treeleaves",
    LeafKeys: "leafkeys",
    LeafRecords: "leafrecords",
    LeafPush: "leafpush",
    DrainAsk: "drainask",
    DrainAnswer: "drainanswer",
    ReapAsk: "reapask",
    ReapAnswer: "reapanswer",
    ReapCommit: "reapcommit",
    ClientCall: "clientcall",
    ClientAnswer: "clientanswer",
    Hello: "hello",
    BroadcastItems: "spread",
    BroadcastDigest: "spreaddigest",
    Relay: "relay",
    Relayed: "relayed",
    Heartbeat: "herald",
    HeartbeatAck: "heed",
    Accept: "accept",
    Accepted: "accepted",
    VoteRequest: "solicit",
    Vote: "vote",
    CopyRequest: "survey",
    CopyPage: "surveypage",
    SubscriberMessage: "deliver",
    SubscribersAsk: "subscribersask",
    SubscribersAnswer: "subscriberstold",
    RoomAsk: "roomask",
    RoomAnswer: "roomanswer",
    RoomHandoff: "roomgive",
    RoomHandoffAck: "roomtaken",
    RoomRecall: "roombring",
    RoomNotHere: "roomgone",
    RoomListAsk: "roomrollask",
    RoomListAnswer: "roomroll",
    RoomWatch: "roomwatch",
    FlowAnnouncement: "flowtell",
    FlowDemand: "flowask",
    FlowItems: "flowitems",
}
"""What facts, counters, plots and recordings call each message. These words are a format: a class may be
renamed, its word may not. `Compound` has none: what it holds is counted."""


class Packet(Struct, frozen=True, array_like=True, gc=False):
    """The envelope of every message. A client's has no sender and epoch 0."""

    cluster: str
    sender: NodeId
    """As in `Origin`, and so is `identity`."""
    epoch: Count
    number: Number
    """Counts the sender's messages; with sender and epoch it names this one."""
    hlc: Annotated[int, Meta(ge=0, le=2**62)]
    traced: bool
    body: Message | Compound
    claims: Claims = ()
    """Rumours riding along."""
    identity: str = ""
    """Of the sender's cluster (`cluster.membership.identity`); empty from clients and old releases."""
