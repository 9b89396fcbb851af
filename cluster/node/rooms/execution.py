"""Runs one job against a user's class, and turns every outcome into a `JobResult`.

A real node runs this module's code in its worker process. A simulated node runs it directly.
"""

from __future__ import annotations

from functools import reduce
from typing import Final

import msgspec

from cluster.config import RoomsConfig
from cluster.node.rooms.behaviour import CallbackResult, CrashError, UnknownMessageError
from cluster.node.rooms.json_room import (
    CallbackTimeoutError,
    JsonBehaviour,
    JsonRoom,
    error_message,
)
from cluster.util.undecodable import UNDECODABLE
from cluster.values.room_jobs import JobFailure, JobResult, RoomJob, decode_result, failed_result

EVENTS_MAX: Final = RoomsConfig().mailbox_max
"""Maximum number of events that one callback can publish. If it publishes more, the oldest are
dropped.
"""
_encode: Final = msgspec.msgpack.Encoder().encode


class WorkerBehaviour(JsonBehaviour):
    """A kind of room whose class is loaded only in the worker process.

    The node itself uses `checkpoint` and `restored`, and submits every other callback as a job.
    """

    def __init__(self, room_kind: str, source_digest: str, *, defines_merge: bool = False) -> None:
        placeholder = JsonRoom()
        placeholder.name = room_kind
        super().__init__(placeholder)
        self.defines_merge = defines_merge
        self.digest = source_digest
        """Digest of the rooms file that defines the kind."""


def run_job_and_encode_result(behaviour: JsonBehaviour, job: RoomJob) -> bytes:
    """Run a job, and return its encoded `JobResult`. This function does not raise."""
    try:
        return _encode(_run_job(behaviour, job))
    except UnknownMessageError as error:
        return _encode(failed_result("rejected", error_message(error)))
    except CrashError as error:
        return _encode(failed_result(_classify_failure(error.__cause__), error_message(error)))
    except BaseException as error:
        detail = f"{type(error).__name__}: {error_message(error)}"
        return _encode(failed_result(_classify_failure(error), detail))


def execute_in_process(behaviour: JsonBehaviour, job: RoomJob) -> JobResult:
    """Run a room callback in the current process instead of a worker process. The result is subject
    to the same limits as a worker's result.
    """
    try:
        return decode_result(run_job_and_encode_result(behaviour, job))
    except UNDECODABLE as error:
        return job_result_for_decode_error(error)


def job_result_for_decode_error(error: Exception) -> JobResult:
    """Return a failed job result that reports that a room callback's output couldn't be decoded."""
    return failed_result("fatal", f"the callback's result is invalid: {error}")


def _classify_failure(cause: BaseException | None) -> JobFailure:
    if isinstance(cause, CallbackTimeoutError):
        return "timeout"
    return "fatal" if isinstance(cause, MemoryError) else "crashed"


def _run_job(behaviour: JsonBehaviour, job: RoomJob) -> JobResult:
    result = _invoke_callback(behaviour, job)
    changed = job.callback == "merge" or (result.state,) != job.states
    if changed and len(result.state) > job.state_bytes_max:
        size = f"{len(result.state)} of {job.state_bytes_max} bytes"
        return failed_result("too-large", f"the room's state would be {size}")
    return JobResult(
        state=result.state if changed else None,
        reply=result.reply,
        reminders=tuple({timer.word: timer.after_us for timer in result.wakes}.items()),
        events=result.publish[-EVENTS_MAX:],
    )


def _invoke_callback(behaviour: JsonBehaviour, job: RoomJob) -> CallbackResult[bytes]:
    match job.callback:
        case "call":
            return behaviour.handle_call(job.states[0], job.argument, job.context)
        case "cast":
            return behaviour.handle_cast(job.states[0], job.argument, job.context)
        case "info":
            return behaviour.handle_info(job.states[0], job.argument.decode(), job.context)
        case "awake":
            return behaviour.awake(job.states[0], job.context)
        case "init":
            return CallbackResult(behaviour.init(job.argument, job.context).state)
        case "merge":
            return CallbackResult(reduce(behaviour.merge, job.states))
