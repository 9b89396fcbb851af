"""Supervision decides which rooms are restarted after a crash, and when to stop restarting a room.

As in Erlang, each node has a tree of two supervisors. Level 1 supervises all rooms, and level 2
supervises level 1. Each level tolerates a number of restarts per time window, counted over all
its children: "if more than MaxR number of restarts occur in the last MaxT seconds, the supervisor
terminates all the child processes and then itself" (Erlang/OTP, supervisor(3), "Maximum Restart
Intensity"). The fourth crash of any rooms within 5 seconds therefore stops all rooms on the node,
and level 2 restarts level 1 with all its children and an empty window.

When level 2 also exceeds its limit, OTP stops the application and the node. Here, the room is
marked as failed instead (`Checkpoint.failed`) and the node keeps running. A room moves when its
node dies, so a room that always crashes would otherwise stop every node in turn.

The supervisors count only the crashes of built-in rooms. For user-defined rooms, see `quarantine`.
"""

from __future__ import annotations

from collections import Counter, deque

from msgspec import Struct

from cluster.config import RoomsConfig


class Restart(Struct, frozen=True):
    """A supervisor's decision to restart only the room that crashed."""

    restarts: int
    """Number of restarts of all rooms within the time window, including this one."""


class Escalate(Struct, frozen=True):
    """A supervisor's decision to restart all rooms on this node, because individual rooms were
    restarted too often.
    """

    restarts: int
    """Number of restarts of individual rooms that were requested within the time window."""


class GiveUp(Struct, frozen=True):
    """A supervisor's decision to leave the crashed room stopped. The supervisor makes this decision
    when it has restarted all rooms too often. Other rooms keep running.
    """

    restarts: int
    """Number of times within the time window that a restart of all rooms was requested."""


SupervisorDecision = Restart | Escalate | GiveUp


class Supervisor:
    """Decides what to do when one of a node's built-in rooms crashes. The supervisor first restarts
    only that room. If crashes continue, it restarts all rooms, and eventually leaves the room
    stopped.
    """

    def __init__(self, config: RoomsConfig) -> None:
        self._restarts_max = config.restarts_max
        self._window_us = config.restarts_window_us
        self._room_restarts: deque[int] = deque()
        """Times at which a single room was restarted (level 1 of the supervisor)."""
        self._escalations: deque[int] = deque()
        """Times at which all rooms were restarted together (level 2 of the supervisor)."""
        self._crashes: deque[tuple[int, str]] = deque(maxlen=(self._restarts_max + 1) ** 2)
        """Recent crashes as (time, room), up to the combined limit of both levels. They identify
        the room that is at fault.
        """

    def on_crash(self, room: str, now: int) -> SupervisorDecision:
        """Return the decision for a crash of `room` at the monotonic time `now`, in microseconds.

        The supervisor gives up on a room only if no other room has recently crashed more often. A
        room that crashes once while another is in a crash loop is restarted.
        """
        self._crashes.append((now, room))
        if (
            restarts := self._add_and_count_restarts(self._room_restarts, now)
        ) <= self._restarts_max:
            return Restart(restarts)
        escalations = self._add_and_count_restarts(self._escalations, now)
        if escalations <= self._restarts_max:
            self._room_restarts.clear()
            return Escalate(restarts)
        # Level 2 stays at its limit for the rest of its window. A second room in a crash loop is
        # then stopped at level 1's limit, without three more restarts of all rooms.
        self._escalations.pop()
        if self._has_most_crashes(room, now):
            self._room_restarts.clear()
            others = [crash for crash in self._crashes if crash[1] != room]
            self._crashes = deque(others, self._crashes.maxlen)
            return GiveUp(escalations)
        self._room_restarts.pop()
        return Restart(restarts)

    def _add_and_count_restarts(self, restart_times: deque[int], now: int) -> int:
        """Record a restart and return the number of restarts within the time window. As in OTP,
        both ends of the window are inclusive.
        """
        while restart_times and now - restart_times[0] > self._window_us:
            restart_times.popleft()
        restart_times.append(now)
        return len(restart_times)

    def _has_most_crashes(self, room: str, now: int) -> bool:
        crash_counts = Counter(name for at, name in self._crashes if now - at <= self._window_us)
        return crash_counts[room] == max(crash_counts.values())
