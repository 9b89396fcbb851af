"""Jobs: callbacks of user-defined rooms, as values that a node exchanges with its worker.

A job contains everything that its callback needs, and its result contains everything that the
callback did. The worker therefore holds no state of any room, and can be killed at any time.

The worker is a client of the core. It sends a `WorkerReport` as a request, and the core responds
with a `RoomJob` as soon as it has one. At most one job runs at a time.
"""

from __future__ import annotations

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta, Struct

from cluster.config import SECOND, SpreadConfig
from cluster.values.rooms import CallbackContext

REPLY_BYTES_MAX: Final = 8 * 1_048_576
MEMORY_STATE_BYTES_MAX: Final = 8 * 1_048_576
"""Maximum size in bytes of a state that isn't checkpointed. The state must fit in one frame when
its room moves.
"""
EVENT_BYTES_MAX: Final = SpreadConfig().payload_bytes_max
REMINDERS_MAX: Final = 10_000
"""Maximum number of pending reminders per room."""
REMINDER_NAME_CHARS_MAX: Final = 1_024
REMINDER_US_MIN: Final = 1_000
"""Minimum delay of a reminder in microseconds. Without it, a reminder that renews itself would stop
virtual time.
"""
REMINDER_US_MAX: Final = 100 * 365 * 86_400 * SECOND
DETAIL_CHARS_MAX: Final = 200
RESULT_BYTES_MAX: Final = 48 * 1_048_576

Callback = Literal["init", "awake", "call", "cast", "info", "merge"]
JobFailure = Literal["rejected", "too-large", "crashed", "timeout", "fatal"]
"""`rejected` is an `UnknownMessageError`, and `too-large` is a state above its limit. After
`timeout` the worker is still usable. After `fatal` it is not, and it is replaced."""

_Reminder = tuple[
    Annotated[str, Meta(max_length=REMINDER_NAME_CHARS_MAX)],
    Annotated[int, Meta(ge=REMINDER_US_MIN, le=REMINDER_US_MAX)],
]


class RoomJob(Struct, frozen=True, array_like=True, gc=False):
    """A request for the worker to run one callback of a user-defined room."""

    kind: str
    callback: Callback
    context: CallbackContext
    states: tuple[bytes, ...]
    """The input states: none for `init`, several for a merge, and otherwise one."""
    state_bytes_max: int
    argument: bytes = b""
    """The message, the argument of `init`, or the name of the reminder."""


class JobResult(Struct, frozen=True, array_like=True, gc=False):
    """The outcome of a room callback: the new state and other effects, or a failure. A failed
    callback has no effects.
    """

    failure: JobFailure | None = None
    detail: Annotated[str, Meta(max_length=DETAIL_CHARS_MAX)] = ""
    state: bytes | None = None
    """The new state, or None if the state is unchanged."""
    reply: Annotated[bytes, Meta(max_length=REPLY_BYTES_MAX)] = b""
    reminders: Annotated[tuple[_Reminder, ...], Meta(max_length=REMINDERS_MAX)] = ()
    """The name and the delay in microseconds of each reminder."""
    events: tuple[Annotated[bytes, Meta(max_length=EVENT_BYTES_MAX)], ...] = ()

    @property
    def is_timeout_or_fatal(self) -> bool:
        """Whether the job timed out or failed fatally. Such a failure also delays the node's other
        user-defined rooms.
        """
        return self.failure in ("timeout", "fatal")


class WorkerReport(Struct, frozen=True, gc=False):
    """A message from the worker process to its node. It returns the result of a job, requests the
    next job, or does both.
    """

    result: JobResult | None = None
    """The result of the job that is running, if there is one."""
    ready: bool = True
    """Whether the worker is ready for the next job or notice. If it isn't, the core responds
    immediately with None.
    """
    error: str = ""
    """Reason that the worker can't be started, or an empty string if it can."""


class WorkerNotice(Struct, frozen=True, gc=False):
    """A warning for the node's log. The node's state machine can't write to the log, so it sends
    the warning to the worker in place of a job.
    """

    message: str


decode_result: Final = msgspec.msgpack.Decoder(JobResult).decode
"""Decodes a result and enforces its limits. Raises one of `UNDECODABLE`."""


def failed_result(failure: JobFailure, detail: str) -> JobResult:
    """Return the result of a failed job. `detail` is truncated and escaped, so that it forms one
    printable line.
    """
    return JobResult(failure, escape_unprintable(detail[:DETAIL_CHARS_MAX])[:DETAIL_CHARS_MAX])


def escape_unprintable(text: str) -> str:
    """Escape control characters and lone surrogates."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text)
