"""Rooms as programs see them: callbacks, the record on disk, and the fencing token.

A room is a named process. Its record in the key/value store says who was the last to claim the name, under
which fencing token, and holds the state at the last checkpoint. So names survive what keys survive, and there is
no second replicated table that could lose them. Tokens are ordered, and no two processes ever get the same one.

A behaviour is a set of pure functions in the manner of Erlang's `gen_server` (Erlang/OTP, gen_server(3);
`checkpoint`, `restored` and `merge` have no counterpart there). Each callback takes the state and returns a
`CallbackResult`. One that raises has crashed, and the supervisor takes over. While the cluster is split two
processes of one name may run. `merge` makes one state of both, so it must be commutative, associative and
idempotent, and a behaviour that counts must count under `CallbackContext.actor`, which is unique to a
process.
"""

from __future__ import annotations

import re
from typing import Annotated, Final, Generic, Literal, Protocol, TypeVar

import msgspec
from msgspec import Meta, Struct

from cluster.membership.members import Count, NameOrNobody, NodeId
from cluster.store.versions import Sibling, Versions
from cluster.undecodable import UNDECODABLE

ROOM_NAME_PATTERN: Final = r"^[A-Za-z0-9_~-][A-Za-z0-9_.~-]{0,63}\Z"
RoomName = Annotated[str, Meta(pattern=ROOM_NAME_PATTERN)]
"""A room's name as the wire accepts it. None begins with a dot: URLs lose `.` and `..` on the way."""
BEHAVIOUR_NAME_PATTERN: Final = r"^[a-z0-9_-]{1,32}\Z"
BehaviourName = Annotated[str, Meta(pattern=BEHAVIOUR_NAME_PATTERN)]

PREFIX: Final = b"room/"
"""Keys of rooms' records. Clients may read them; only rooms write them."""
CONTENT_TYPE: Final = "application/x-masterless.room"

FENCED: Final = "fenced"
"""The error code of a write that is rejected because another process holds a higher token."""

Keep = Literal["memory", "heir", "checkpoint"]
"""What the state outlives. `memory`: nothing, it dies with the process. `heir`: a crash of the process, but
not of its node (`supervisor.StateHeirs`). `checkpoint`: the node, as it is in the key/value store before
anybody is answered."""


class Token(Struct, frozen=True, array_like=True, order=True):
    """A fencing token: the number of the claim, and who made it. The higher fences off the lower."""

    number: Count = 0
    node: NameOrNobody = NodeId("")
    epoch: Count = 0

    def __str__(self) -> str:
        return f"{self.number} of {self.node}" if self.number else "none"

    @property
    def actor(self) -> str:
        return f"{self.number}.{self.node}.{self.epoch:x}"


NO_TOKEN: Final = Token()


class Checkpoint(Struct, frozen=True, array_like=True):
    """The record of a room: the value of its key."""

    behaviour: BehaviourName
    keep: Keep
    token: Token
    argument: bytes
    """What it was opened with."""
    state: bytes | None
    """By the behaviour's own `checkpoint`; None: nothing is kept but the name."""
    failed: bool = False
    """Given up by its supervisor: it stays closed until somebody opens it again."""
    reason: str = ""
    """Why a user-defined room is quarantined, if `failed` is set."""

    def rank(self) -> tuple[Token, bool]:
        """The highest is the latest. A process is given up after all that it wrote, some of which may arrive later."""
        return self.token, self.failed


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(Checkpoint)


def room_key(name: str) -> bytes:
    return PREFIX + name.encode()


def room_of(key: bytes) -> str | None:
    """The room that a key belongs to; None: it is no room's."""
    return key[len(PREFIX) :].decode("utf-8", "replace") if key.startswith(PREFIX) else None


ROOM_TOPICS: Final = "room/"
"""The beginning of the topics on which only rooms publish."""


def room_topic(name: str) -> str:
    """The topic on which subscribers get what the room's behaviour publishes."""
    return ROOM_TOPICS + name


def encode_checkpoint(checkpoint: Checkpoint) -> bytes:
    return _encoder.encode(checkpoint)


def decode_checkpoint(sibling: Sibling) -> Checkpoint | None:
    """None for a tombstone, and for a value that is no checkpoint."""
    if sibling.value is None or sibling.content_type != CONTENT_TYPE:
        return None
    try:
        return _decoder.decode(sibling.value)
    except UNDECODABLE:
        return None


def highest_token(versions: Versions) -> Token:
    found = (decode_checkpoint(s) for s in versions.siblings)
    return max((c.token for c in found if c is not None), default=NO_TOKEN)


def fence_text(above: Token, where: str) -> str:
    """Return the message that accompanies a fenced write.

    Nodes of release 0.1 parse the token out of this sentence, so its wording is part of the protocol.
    """
    return f"{FENCED} by token {above.number} of {above.node or 'nobody'}, known to {where}"  # verbatim


def fence_number(text: str) -> int:
    """Parse the token number out of the message of a release 0.1 node. Return 0 if it has none."""
    found = re.match(rf"{FENCED} by token (\d{{1,16}}) ", text)
    return int(found.group(1)) if found else 0


def read_fence(fence: int, text: str) -> int:
    """Return the number of the token that fenced off a write, or 0 if the write was not fenced.

    `fence` and `text` are the field and the message of a `Refusal` or a `ReplicaWritten`. The message
    is read only if the field is unset, which is the case if a node of release 0.1 sent or relayed it.
    """
    return fence or fence_number(text)


def fencing_token(held: Versions, coming: Versions) -> Token:
    """The token that forbids a write: it is stored, its writer has never seen it, and it is above the
    writer's own. `NO_TOKEN`: the write is allowed.

    This check at the storage is what makes a token a fencing token: a process that was paused while
    another took over its name cannot write any more, and cannot notice the pause by itself.
    """
    unseen = tuple(s for s in held.siblings if coming.context.get(s.actor, 0) < s.counter)
    if not unseen:
        return NO_TOKEN
    above = highest_token(Versions({}, unseen))
    return above if above > highest_token(coming) else NO_TOKEN


S = TypeVar("S")


class CallbackContext(Struct, frozen=True):
    now: int
    """Microseconds since 1970 by the clock of the node that runs it."""
    room: str
    actor: str
    """Unique to this process: what is counted under it was counted by nobody else."""


class RoomTimer(Struct, frozen=True):
    """Calls `handle_info(word)` after `after_us`; replaces the timer of the same word. -1 cancels it."""

    word: str
    after_us: int


class CallbackResult(Struct, Generic[S], frozen=True):
    """The next state, the reply, and what else should happen."""

    state: S
    """The same object as before if nothing has changed."""
    reply: bytes = b""
    """To a call. Sent once the state it rests on is safe (see `Keep`)."""
    wakes: tuple[RoomTimer, ...] = ()
    publish: tuple[bytes, ...] = ()
    """For the room's subscribers."""


class UnknownMessageError(Exception):
    """The message makes no sense to this behaviour. It is refused with 400; the process goes on."""


class CrashError(Exception):
    """A crash whose text is shown as it is. Of other exceptions the type is shown too."""


class Behaviour(Protocol[S]):
    """One kind of room. States are never changed in place."""

    @property
    def name(self) -> str:
        """The name with which clients open such a room."""
        ...

    def init(self, argument: bytes, moment: CallbackContext) -> CallbackResult[S]:
        """A new room's state. Raises `UnknownMessageError` if the argument makes no sense."""
        ...

    def awake(self, state: S, moment: CallbackContext) -> CallbackResult[S]:
        """The room continues from an earlier state: after a crash, a move, or a merge.

        Timers are gone by then, so this sets them again as the state demands.
        """
        ...

    def handle_call(self, state: S, message: bytes, moment: CallbackContext) -> CallbackResult[S]:
        """A message whose sender waits for a reply."""
        ...

    def handle_cast(self, state: S, message: bytes, moment: CallbackContext) -> CallbackResult[S]:
        """A message whose sender does not wait."""
        ...

    def handle_info(self, state: S, word: str, moment: CallbackContext) -> CallbackResult[S]:
        """The timer of this word came due."""
        ...

    def merge(self, a: S, b: S) -> S:
        """One state of two: of processes that ran side by side, or of a process and an older state of it."""
        ...

    def checkpoint(self, state: S) -> bytes:
        """The state as bytes, for `restored`."""
        ...

    def restored(self, blob: bytes) -> S:
        """Raises `ValueError` for bytes that are no such state."""
        ...
