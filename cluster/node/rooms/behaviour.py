"""The room programming model: the callbacks of a room and their results.

A behaviour is a set of pure functions modelled on Erlang/OTP's `gen_server`, which has no
counterparts of `checkpoint`, `restored` and `merge`. Each callback takes the state and returns a
`CallbackResult`. If a callback raises an exception, the room crashes and its supervisor restarts
it. During a network partition, two processes with the same name can run. `merge` combines their
states, so it must be commutative, associative and idempotent. A behaviour must key its counters by
`CallbackContext.actor`, which is unique to each process.
"""

from __future__ import annotations

from typing import Generic, Protocol, TypeVar

from msgspec import Struct

from cluster.values.rooms import CallbackContext

S = TypeVar("S")


class RoomTimer(Struct, frozen=True):
    """A room's request to set a timer. After `after_us` microseconds, the room's `handle_info` is
    called with the timer's name, `word`.

    The timer replaces any timer with the same name. A delay of -1 cancels that timer.
    """

    word: str
    after_us: int


class CallbackResult(Struct, Generic[S], frozen=True):
    """The result of a room callback: the next state, the reply, timers and events."""

    state: S
    """The next state. It must be the same object as the previous state if nothing has changed."""
    reply: bytes = b""
    """The reply to a call. It is sent once the state is as durable as the room's `Keep` setting
    requires.
    """
    wakes: tuple[RoomTimer, ...] = ()
    publish: tuple[bytes, ...] = ()
    """Events to publish to the room's subscribers."""


class UnknownMessageError(Exception):
    """Raised by a callback to reject an invalid message. The caller receives status 400, and the
    room keeps running.
    """


class CrashError(Exception):
    """A crash whose message is reported verbatim. For other exceptions, the report also includes
    the type name.
    """


class Behaviour(Protocol[S]):
    """The callbacks that implement one kind of room. They must never modify a state in place."""

    @property
    def name(self) -> str:
        """The name that clients use to open a room of this kind."""
        ...

    def init(self, argument: bytes, moment: CallbackContext) -> CallbackResult[S]:
        """Return the initial state of a new room. Raise `UnknownMessageError` if the argument is
        invalid.
        """
        ...

    def awake(self, state: S, moment: CallbackContext) -> CallbackResult[S]:
        """Resume a room from an existing state after a crash, a move or a merge.

        Timers don't survive these events, so this callback must recreate them from the state.
        """
        ...

    def handle_call(self, state: S, message: bytes, moment: CallbackContext) -> CallbackResult[S]:
        """Handle a message whose sender is waiting for a reply."""
        ...

    def handle_cast(self, state: S, message: bytes, moment: CallbackContext) -> CallbackResult[S]:
        """Handle a message whose sender doesn't wait for a reply."""
        ...

    def handle_info(self, state: S, word: str, moment: CallbackContext) -> CallbackResult[S]:
        """Handle the expiry of the timer named `word`."""
        ...

    def merge(self, a: S, b: S) -> S:
        """Merge two states of a room into one. The states come from two processes that ran
        concurrently, and each has changes that the other lacks.
        """
        ...

    def checkpoint(self, state: S) -> bytes:
        """Serialize a state to bytes that `restored` can read."""
        ...

    def restored(self, blob: bytes) -> S:
        """Deserialize a state. Raise `ValueError` if the bytes aren't a valid state."""
        ...
