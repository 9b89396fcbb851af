"""Causal delivery, which delays a broadcast until everything that its author had read is delivered."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

from cluster.config import CausalConfig
from cluster.experiments.overlay.messages import BroadcastId, BroadcastMessage, PeerId

RejectionReason = Literal["full", "known", "long", "stranger"]
"""Reason for rejecting a broadcast: the queue is full ("full"), it is a duplicate ("known"), it has
too many dependencies ("long"), or there are too many authors ("stranger").
"""


class CausalDeliveryBuffer:
    """A buffer that delivers broadcasts in causal order: each broadcast waits for all those that
    its author had already received or sent.

    Each broadcast lists only its direct dependencies, which are the broadcasts that its author had
    seen and that no other such broadcast depends on. See Peterson, Buchholz and Schlichting,
    "Preserving and using context information in interprocess communication" (TOCS 1989). Prakash,
    Raynal and Singhal (1997) show that direct dependencies are sufficient.

    One author's broadcasts are delivered in order, because each depends on the previous one. A
    counter per author is therefore enough to record what has been delivered.

    A broadcast that never arrives blocks its dependents forever. At most `waiting_max` broadcasts
    can wait.
    """

    def __init__(
        self, name: PeerId, config: CausalConfig, last_delivered: Mapping[PeerId, int] | None = None
    ) -> None:
        """Create the buffer. A peer that joins late passes `last_delivered`, which maps each author to the
        sequence number of its last delivered broadcast.
        """
        self.name = name
        self._config = config
        self._delivered: dict[PeerId, int] = dict(last_delivered or {})
        """Sequence number of the last delivered broadcast of each author."""
        self._frontier: dict[PeerId, int] = {}
        """Direct dependencies of the next local broadcast. There is at most one per author, because
        an author's broadcasts depend on each other.
        """
        self._waiting: dict[BroadcastId, tuple[BroadcastMessage, int]] = {}
        """Broadcasts that arrived early, each with its number of missing dependencies."""
        self._dependents: dict[BroadcastId, list[BroadcastId]] = {}
        """For each missing dependency, the broadcasts that are waiting for it."""
        self.refused = 0
        """Number of broadcasts that were rejected because of a limit. The sender must send them
        again.
        """
        self.held_back = 0
        """Total number of broadcasts that had to wait for a dependency."""

    @property
    def buffered_count(self) -> int:
        """Number of broadcasts that are currently waiting for a dependency."""
        return len(self._waiting)

    def try_create_broadcast(
        self, broadcast_id: BroadcastId, body: bytes
    ) -> BroadcastMessage | None:
        """Create a local broadcast and mark it as delivered. Return None if it has too many
        dependencies.
        """
        assert broadcast_id == BroadcastId(self.name, self._delivered.get(self.name, 0) + 1)
        if len(self._frontier) > self._config.after_max:
            return None
        broadcast = BroadcastMessage(
            broadcast_id, tuple(BroadcastId(*entry) for entry in self._frontier.items()), body
        )
        self._mark_delivered(broadcast)
        return broadcast

    def receive(self, broadcast: BroadcastMessage) -> list[BroadcastMessage] | RejectionReason:
        """Accept a broadcast, and return all broadcasts that are now deliverable, in causal order.

        If the broadcast is rejected, return the reason instead.
        """
        dot = broadcast.dot
        if dot.number <= self._delivered.get(dot.author, 0) or dot in self._waiting:
            return "known"
        if len(broadcast.after) > self._config.after_max:
            self.refused += 1
            return "long"
        if dot.author not in self._delivered:
            if len(self._delivered) >= self._config.authors_max:
                self.refused += 1
                return "stranger"
            self._delivered[dot.author] = 0
        dependencies = self._dependencies(broadcast)
        needed = [d for d in dependencies if self._delivered.get(d.author, 0) < d.number]
        if needed:
            if len(self._waiting) >= self._config.waiting_max:
                self.refused += 1
                return "full"
            self.held_back += 1
            self._waiting[dot] = (broadcast, len(needed))
            for dependency in needed:
                self._dependents.setdefault(dependency, []).append(dot)
            return []
        return self._deliver_ready_broadcasts(broadcast)

    def _dependencies(self, broadcast: BroadcastMessage) -> dict[BroadcastId, None]:
        """Return the broadcasts that must be delivered before this one. These are the dependencies
        that it lists, and the previous broadcast from the same author.
        """
        author, number = broadcast.dot
        dependencies = dict.fromkeys(broadcast.after)
        if number > 1:
            dependencies[BroadcastId(author, number - 1)] = None
        return dependencies

    def _deliver_ready_broadcasts(self, broadcast: BroadcastMessage) -> list[BroadcastMessage]:
        deliverable = [broadcast]
        # The list grows during the loop, because each delivery can unblock others.
        for ready in deliverable:
            self._mark_delivered(ready)
            for name in self._dependents.pop(ready.dot, ()):
                waiter, remaining = self._waiting[name]
                if remaining > 1:
                    self._waiting[name] = (waiter, remaining - 1)
                else:
                    del self._waiting[name]
                    deliverable.append(waiter)
        return deliverable

    def _mark_delivered(self, broadcast: BroadcastMessage) -> None:
        self._delivered[broadcast.dot.author] = broadcast.dot.number
        for author, number in broadcast.after:
            if self._frontier.get(author, 0) <= number:
                self._frontier.pop(author, None)
        self._frontier[broadcast.dot.author] = broadcast.dot.number
