"""The graceful stop of a process, which changes no membership and moves no key.

The node declares itself dead, so its peers use fallback nodes at once, and never remove it from the
ring. Only the node itself can be the accuser in such a record (`MemberRecord.has_stopped`). It then rejects
new requests, finishes the open ones, and hands its rooms to their next homes. A stop is never needed
for safety, because every acknowledged write is already on disk. However, a room without checkpoints has
its state only in memory, so the node continues for as long as its rooms keep moving.
"""

from __future__ import annotations

from collections.abc import Callable

from cluster.config import STOP_MAX_US
from cluster.protocol.membership.membership import Membership
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.drain import GracefulLeave


class GracefulStop:
    """The sequence from a signal to the halt."""

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        departure: GracefulLeave,
        has_open_request: Callable[[], bool],
        count_rooms: Callable[[], int],
    ) -> None:
        self._out = out
        self._members = members
        self._departure = departure
        self._has_open_request = has_open_request
        self._count_rooms = count_rooms
        self._fewest_rooms = 0
        """The lowest number of rooms that have remained to be handed off."""
        self._deadline = 0

    def begin(self) -> None:
        """Cancel an unfinished leave, and announce the stop. A finished leave halts the node anyway."""
        if self._members.stopping or not self._departure.try_cancel():
            return
        self._deadline = self._out.now + STOP_MAX_US
        self._members.stop()
        self._fewest_rooms = self._count_rooms()
        self._departure.notify_members()
        self._schedule_tick()

    def _schedule_tick(self) -> None:
        self._out.set_timer(("stop",), self._out.now + self._out.config.membership.gossip_period_us)

    def tick(self) -> None:
        """Halt the node once it is idle, or has handed off no room for `STOP_MAX_US`."""
        rooms = self._count_rooms()
        if rooms < self._fewest_rooms:
            self._fewest_rooms, self._deadline = rooms, self._out.now + STOP_MAX_US
        if (rooms or self._has_open_request()) and self._out.now < self._deadline:
            self._schedule_tick()
        else:
            self._out.halt("still a member of the cluster", failed=False, kind="stopped")
