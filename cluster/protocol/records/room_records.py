"""The stored record of a room.

A room's record in the key-value store identifies the last node that acquired its name, with that
acquisition's fencing token and the state at the last checkpoint. Room names are therefore as durable as
keys, and need no separate replicated table.
"""

from __future__ import annotations

import msgspec
from msgspec import Struct

from cluster.protocol.records.receipts import Receipts
from cluster.protocol.records.room_history import NO_HISTORY, Changes, History
from cluster.protocol.records.versions import Sibling, Versions
from cluster.util.undecodable import UNDECODABLE
from cluster.values.room_lineage import (
    NO_LINEAGE,
    Lineage,
    Openings,
    decode_tombstone_type,
    join_closes,
)
from cluster.values.rooms import CONTENT_TYPE, NO_TOKEN, BehaviourName, Durability, Token
from cluster.values.voters import Voters, VoterSets


def lineage_or_default(lineage: Lineage, token: Token) -> Lineage:
    """Return the lineage of a state. A state from an earlier release is identified by its token."""
    return lineage if lineage.openings else Lineage((token.opening,))


class Fence(Struct, frozen=True, array_like=True):
    """The voters that an acquisition has read after they had stored its token. Any checkpoint with a lower
    token that they lacked at that time can't have been acknowledged by them.
    """

    token: Token
    voters: Voters


class Acceptance(Struct, frozen=True, array_like=True):
    """The evidence with which an acquisition chooses a state of a room without `merge` (`cluster.node.rooms.ballots`)."""

    ballot: Token
    """The token of the last instance that has served the state."""
    voters: VoterSets = ()
    """The sets of replicas of which the write of the state needs a majority, as does the next acquisition."""
    acknowledged: Changes = ()
    """The latest changes that are known to have reached their majorities."""
    receipts: Receipts = ()
    """The receipts of the calls that the state includes."""
    fences: tuple[Fence, ...] = ()


class Checkpoint(Struct, frozen=True, array_like=True):
    """The stored record of a room, which contains its saved state and its owner's fencing token. It
    is the value of the room's key in the key-value store.
    """

    behaviour: BehaviourName
    keep: Durability
    token: Token
    argument: bytes
    """The argument with which the room was opened."""
    state: bytes | None
    """The state as serialized by the behaviour's `checkpoint` method, or None if the state isn't
    persisted.
    """
    failed: bool = False
    """Whether the supervisor has stopped restarting the room. It stays stopped until a client opens
    it again.
    """
    reason: str = ""
    """Why a user-defined room is quarantined, if `failed` is set."""
    lineage: Lineage = NO_LINEAGE
    """The identity of the state. Earlier releases omit it, so read `known_lineage`."""
    history: History = NO_HISTORY
    """The changes that `state` includes. Version 0.15 omits this field and the following ones."""
    acceptance: Acceptance | None = None
    """The evidence of a room that has checkpoints and no `merge`."""
    divergence: str = ""
    """For one of the states of a diverged room, the reason why they can't be merged."""
    states: tuple[Checkpoint, ...] = ()
    """The states of a diverged room. `read_room_record` returns them in place of this checkpoint."""

    @property
    def known_lineage(self) -> Lineage:
        return lineage_or_default(self.lineage, self.token)

    def sort_key(self) -> tuple[Token, bool]:
        """Return a sort key that orders records from oldest to newest. A failed record sorts after
        all other records with the same token, even if those arrive later.
        """
        return self.token, self.failed


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(Checkpoint)


def encode_checkpoint(checkpoint: Checkpoint) -> bytes:
    return _encoder.encode(checkpoint)


def decode_checkpoint(sibling: Sibling) -> Checkpoint | None:
    """Decode a room's record from one stored version (sibling) of its key. Return None if that
    version is a tombstone or isn't a room record.
    """
    if sibling.value is None or sibling.content_type != CONTENT_TYPE:
        return None
    try:
        return _decoder.decode(sibling.value)
    except UNDECODABLE:
        return None


class RoomRecord(Struct, frozen=True):
    """The versions of a room's key, with their checkpoints divided into current and closed ones."""

    versions: Versions
    checkpoints: list[Checkpoint]
    """The checkpoints of the room that is open. There are none if the room is closed."""
    obsolete: list[Checkpoint]
    """The checkpoints that an instance wrote without knowing that its room was closed."""
    closed: Openings
    """All known closes of the name."""

    @property
    def highest_token(self) -> Token:
        return max((checkpoint.token for checkpoint in self.checkpoints), default=NO_TOKEN)


def read_room_record(versions: Versions, known_closes: Openings = ()) -> RoomRecord:
    """Decode the versions of a room's key. `known_closes` has closes from other sources."""
    decoded: list[Checkpoint] = []
    closed = known_closes
    for sibling in versions.siblings:
        if sibling.value is None:
            closed = join_closes(closed, decode_tombstone_type(sibling.content_type))
        elif (checkpoint := decode_checkpoint(sibling)) is not None:
            decoded += checkpoint.states or (checkpoint,)
            if checkpoint.lineage.closed:
                closed = join_closes(closed, checkpoint.lineage.closed)
    if not closed:  # This is the common case.
        return RoomRecord(versions, decoded, [], closed)
    obsolete = [each for each in decoded if each.known_lineage.is_closed_by(closed)]
    current = [each for each in decoded if each not in obsolete]
    return RoomRecord(versions, current, obsolete, closed)


def find_newer_fencing_token(stored: Versions, incoming: Versions) -> Token:
    """Check whether a write to a room's record comes from an outdated owner. Return the stored
    fencing token that blocks the write, or `NO_TOKEN` if the write is allowed.

    `stored` contains the stored versions, and `incoming` contains the incoming versions. A stored token
    blocks the write if the writer hasn't seen it and it is higher than the incoming token. A close that
    the writer hasn't seen blocks every checkpoint of the closed room, whatever its token.

    The storage layer must make this check, because a paused process can't detect that another
    process has taken over its room.
    """
    unseen = tuple(s for s in stored.siblings if incoming.context.get(s.actor, 0) < s.counter)
    if not unseen:
        return NO_TOKEN
    written = read_room_record(incoming)
    rivals = read_room_record(Versions({}, unseen), written.closed)
    if any(each.known_lineage.is_closed_by(rivals.closed) for each in written.checkpoints):
        return max(rivals.highest_token, written.highest_token)
    return rivals.highest_token if rivals.highest_token > written.highest_token else NO_TOKEN
