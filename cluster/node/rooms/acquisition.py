"""The in-memory state of an acquisition, which makes this node the owner of a room (see `acquirer`)."""

from __future__ import annotations

from collections import deque
from typing import Any, Literal

from msgspec import Struct, field

from cluster.facts.node import StartReason
from cluster.node.rooms.behaviour import Behaviour
from cluster.node.rooms.call_receipts import CallDeduplicator
from cluster.node.rooms.process import Caller, QueuedMessage, RoomProcess
from cluster.protocol.messages import RoomHandoff, RoomRequest
from cluster.protocol.records.receipts import Receipts
from cluster.protocol.records.room_history import NO_HISTORY, History
from cluster.protocol.records.room_records import Acceptance, Checkpoint, lineage_or_default
from cluster.values.members import NodeId
from cluster.values.replicas import Context
from cluster.values.room_lineage import NO_LINEAGE, Lineage
from cluster.values.rooms import NO_TOKEN, Token
from cluster.values.voters import StrictQuorum, Voters, VoterSets


class ReceivedHandoff(Struct, frozen=True):
    """A room that another node has handed off to this node. The sender is still waiting for an
    acknowledgement.
    """

    handoff: RoomHandoff
    sender: NodeId

    @property
    def lineage(self) -> Lineage:
        return lineage_or_default(self.handoff.lineage, self.handoff.token)

    @property
    def checkpoint(self) -> Checkpoint:
        """The room's options and state, in the form of a stored record."""
        sent = self.handoff
        return Checkpoint(
            sent.behaviour,
            sent.keep,
            sent.token,
            sent.argument,
            sent.state,
            lineage=self.lineage,
            history=sent.history,
            acceptance=sent.acceptance,
        )


class FailedMerge(Struct, frozen=True):
    states: tuple[bytes, ...]
    reason: str


class RoomAcquisition(Struct):
    """The state of this node's attempt to become the owner of a room."""

    name: str
    reason: StartReason
    began: int
    step: Literal["waiting", "reading", "bringing", "writing"] = "waiting"
    number: int = 0
    """Number of the current attempt. Responses to earlier attempts are ignored."""
    tries: int = 0
    due: int = 0
    """Time at which the acquisition is retried, or stops waiting for a handoff, in microseconds."""
    queued: bool = False
    """Whether the acquisition is waiting for one of the `acquisitions_parallel` slots."""
    last_error: str = ""
    """Reason that the last attempt failed."""
    queue: deque[QueuedMessage] = field(default_factory=deque)
    handoffs: list[ReceivedHandoff] = []
    recalled_at: int = 0
    """Time at which the holder of the last token was first asked to hand off the room."""
    stopped_token: Token = NO_TOKEN
    """Token whose holder has responded that it doesn't run the room."""
    token_floor: int = 0
    """Highest token number that a caller has seen. The new token must be higher."""
    skip_read: bool = False
    """Whether the acquisition started from a handoff, which contains the full state, so that the initial
    read can be skipped.
    """
    revived: bool = False
    """Whether a client is reopening a room that was stopped after repeated crashes."""
    merged: tuple[tuple[bytes, ...], bytes] | None = None
    """For a user-defined room that runs here: the states that a job has merged, and its result."""
    receipts: Receipts = ()
    """The receipts in the room's record, as the current attempt read it."""
    predecessor: RoomProcess | None = None
    """A stopped process of this node whose state the acquisition inherits. It has crashed with `keep="heir"`,
    or can't continue without a complete acquisition.
    """
    read_at: int = 0
    """Time at which the current attempt began to read the record."""
    opener: RoomRequest | None = None
    """The `open` request from which the current attempt takes the room's options."""
    has_new_record: bool = False
    """Whether this node has stored a version of the room's record since the last read began."""
    quorum: StrictQuorum | None = None
    """For a room without `merge`, the majorities that the current attempt reads and writes."""
    lacks_majority_of: VoterSets | None = None
    """The previous voters that the room needs, if the last attempt couldn't reach its quorum."""
    votes: Voters = ()
    """The voters that have responded to the last read of `quorum`."""
    promised: Token = NO_TOKEN
    """The token that the current attempt has stored on `quorum`, before its final read."""
    superseded: Token = NO_TOKEN
    """The highest token before `promised`."""
    divergence: str = ""
    """The reason why the room has to stop, once the acquisition has tried to store its states."""
    failed_merge: FailedMerge | None = None
    merge_stalls: int = 0
    chosen: Checkpoint | None = None
    """The state with which a user has chosen to continue a diverged room."""
    choosers: list[Caller] = []
    """The callers that wait for the room to start with that state."""

    @property
    def has_lost_opener(self) -> bool:
        """Whether that request has expired since the attempt chose it."""
        is_queued = any(message.request is self.opener for message in self.queue)
        return self.opener is not None and not is_queued

    @property
    def has_opener(self) -> bool:
        """Whether a queued request asks to open the room."""
        return any(message.request.act == "open" for message in self.queue)

    def lineages(self) -> list[Lineage]:
        """Return the lineages of the states that the acquisition has received or inherited."""
        inherited = [] if self.predecessor is None else [self.predecessor.lineage]
        return inherited + [received.lineage for received in self.handoffs]


class AcquiredRoom(Struct, frozen=True):
    """The data that is needed to start a room, such as its state and fencing token. The room starts
    after this node has been recorded as its owner.
    """

    behaviour: Behaviour[Any]
    newest: Checkpoint
    token: Token
    previous_token: Token
    state: Any
    context: Context
    handoffs: tuple[ReceivedHandoff, ...]
    """The handoffs that the acquisition has considered."""
    receipts: Receipts = ()
    lineage: Lineage = NO_LINEAGE
    history: History = NO_HISTORY
    acceptance: Acceptance | None = None
    discarded: tuple[ReceivedHandoff, ...] = ()
    """The handoffs whose latest changes `state` lacks."""
    calls: CallDeduplicator | None = None
    """The recent replies of the predecessor, if `state` includes its changes."""
