"""Counts the failures of each user-defined room, and decides when a room is quarantined.

The counts are kept per room, so the failures of one room never restart another. They are local
to a node. The quarantine itself is stored in the room's record (`Checkpoint.failed`), where every
node finds it.
"""

from __future__ import annotations

from msgspec import Struct

from cluster.config import RoomsConfig
from cluster.values.room_jobs import JobResult


class _Failures(Struct):
    last_detail: str = ""
    consecutive: int = 0
    """Number of failures since the room last handled a message or a reminder."""
    recent: list[int] = []
    """Times of the failures within `restarts_window_us` before the last one."""
    stalls: int = 0
    last_stall_at: int = 0


class FailureCounts:
    def __init__(self, config: RoomsConfig) -> None:
        self._config = config
        self._rooms: dict[str, _Failures] = {}

    def record_failure(self, room: str, result: JobResult, now: int) -> None:
        failures = self._rooms.pop(room, None) or _Failures()
        if len(self._rooms) >= self._config.rooms_max:
            del self._rooms[next(iter(self._rooms))]
        self._rooms[room] = failures
        failures.last_detail = result.detail
        failures.consecutive += 1
        oldest = now - self._config.restarts_window_us
        recent = [at for at in failures.recent if at >= oldest]
        failures.recent = [*recent, now][-self._config.quarantine_crashes :]
        if result.is_timeout_or_fatal:
            failures.stalls += 1
            failures.last_stall_at = now

    def record_success(self, room: str, now: int) -> None:
        failures = self._rooms.get(room)
        if failures is not None:
            failures.consecutive = 0
            if now - failures.last_stall_at >= self._config.stalls_window_us:
                failures.stalls = 0

    def forget(self, room: str) -> None:
        self._rooms.pop(room, None)

    def quarantine_reason(self, room: str) -> str:
        """Return the reason for keeping a room stopped after repeated failures (quarantine). Return
        an empty string if the room may restart.
        """
        failures = self._rooms.get(room)
        if failures is None:
            return ""
        if failures.stalls >= self._config.quarantine_stalls:
            count = f"{failures.stalls} timeouts or worker failures"
        elif max(failures.consecutive, len(failures.recent)) >= self._config.quarantine_crashes:
            count = f"{self._config.quarantine_crashes} crashes"
        else:
            return ""
        return f"{count} (last: {failures.last_detail})"


def quarantine_message(room: str, reason: str) -> str:
    """Return the error message for a room that is kept stopped because it failed repeatedly.
    `reason` is empty for a built-in room.
    """
    if not reason:
        return (
            f"{room} was stopped because it crashed too often. Open the room again to restart it."
        )
    return f"{room} is quarantined after {reason}. Open the room again to end the quarantine."
