"""Distinguishes a quiet topic from a node that hangs.

A subscriber sends `HEARTBEAT_HEADER`. The node returns the header, and adds an empty line to the
stream every `HEARTBEAT_S` seconds. A proxy can drop the request's header, so the silence of a
response without the header proves nothing.
"""

from __future__ import annotations

from math import inf
from time import monotonic
from typing import Final

from cluster.client.protocol import HttpReply

HEARTBEAT_HEADER: Final = "X-Masterless-Heartbeat"
HEARTBEAT_S: Final = 1.0
HEARTBEAT_LINE: Final = b"\n"
LAST_CHANCE_S: Final = 0.05
"""Seconds of a final read before a node counts as hung. The client's own process might have been too
busy to receive the heartbeats.
"""


class StreamIdleTimer:
    """Measures how long the node of a stream has sent nothing."""

    def __init__(self, reply: HttpReply, timeout_s: float) -> None:
        """`reply` is the head of the stream. A heartbeat may be `timeout_s` seconds late."""
        self._limit_s = HEARTBEAT_S + timeout_s if reply.header(HEARTBEAT_HEADER) else inf
        self.reset()

    def reset(self) -> None:
        self._hung_at = monotonic() + self._limit_s

    @property
    def has_expired(self) -> bool:
        return monotonic() >= self._hung_at

    def read_timeout_s(self, deadline: float) -> float | None:
        """Return how long a read may wait if it must end by `deadline`, or None for no limit."""
        end = min(deadline, self._hung_at)
        return None if end == inf else max(0.0, end - monotonic())


def deadline_after(timeout_s: float | None) -> float:
    """Return the time on the monotonic clock at which an optional timeout expires."""
    return inf if timeout_s is None else monotonic() + timeout_s
