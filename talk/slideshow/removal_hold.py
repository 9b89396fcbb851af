"""Keeps a playground's dead nodes on the ring, because a spoken answer outlasts the removal timer."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from cluster.config import SECOND, HeldTimer, TimeUs
from cluster.observe.recording.playback import Notice
from cluster.observe.state.holds import held_timers
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.removal import will_be_removed
from cluster.observe.view.model import ClusterView
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.members import MemberState, NodeId
from talk.slideshow.backends.backend import HoldingBackend
from talk.slideshow.performance import RunningTalk
from tui.dashboard.demo.moves import USUAL_TIMERS

RENEW_EVERY_US: Final = SECOND
HOLDING: Final = "The removal of dead nodes is on hold until you enter :release."
RELEASED: Final = "The hold has ended, so the cluster can remove its dead nodes."
NOTHING_HELD: Final = "No node's removal is on hold."


def nodes_awaiting_removal(view: ClusterView) -> set[NodeId]:
    """Return the members that a responding node would remove from its ring.

    A suspect counts if its process isn't running, so that the hold precedes its countdown.
    """
    if architecture_of(view) != "masterless":
        return set()  # In another design, the same timer can be part of the failover.
    down = {name for name, node in view.nodes.items() if node.process in ("gone", "paused")}
    dead: set[NodeId] = set()
    for node in view.nodes.values():
        if not node.connected or node.cannot_respond:
            continue
        for name, belief in node.beliefs.items():
            is_doomed = belief.state is MemberState.SUSPECT and name in down
            if belief.state is MemberState.DEAD or is_doomed:
                dead.add(name)
    return {name for name in dead if will_be_removed(view, name)}


class RemovalHold:
    """Holds the timers from a node's death until its return, or until `release`.

    A healthy cluster has no hold, because the dashboard's pictures don't expire during one.
    `announce` receives a notice whenever a hold begins.
    """

    def __init__(self, talk: RunningTalk, announce: Callable[[Notice], None]) -> None:
        self._talk, self._announce = talk, announce
        self._held: set[NodeId] = set()
        self._released: set[NodeId] = set()
        self._sent_at: TimeUs = 0
        self._sending: asyncio.Task[None] | None = None

    def tick(self) -> None:
        """Start, renew or end the nodes' hold."""
        talk, backend = self._talk, self._talk.backend
        if talk.director.preparing:
            self._held, self._released, self._sent_at = set(), set(), 0
            return
        is_wanted = talk.director.slide.is_playground or held_timers(talk.view)
        if not (is_wanted and isinstance(backend, HoldingBackend)):
            return
        self._update_held_nodes()
        is_sending = self._sending is not None and not self._sending.done()
        if is_sending or backend.now < self._sent_at + RENEW_EVERY_US:
            return
        self._sent_at = backend.now
        timers: tuple[HeldTimer, ...] = USUAL_TIMERS if self._held else ()
        if timers or held_timers(talk.view):
            self._sending = asyncio.create_task(backend.hold_timers(timers), name="hold timers")

    def _update_held_nodes(self) -> None:
        dead: set[NodeId] = set()
        if self._talk.director.slide.is_playground:
            dead = nodes_awaiting_removal(self._talk.view)
        self._released &= dead
        earlier, self._held = self._held, dead - self._released
        if self._held - earlier:
            self._sent_at = 0
        if self._held and not earlier:
            self._announce(HOLDING)

    def release(self) -> Notice:
        """Let the cluster remove the nodes that are dead now. A later death starts another hold."""
        if not self._held:
            return NOTHING_HELD
        self._released |= self._held
        self._held, self._sent_at = set(), 0
        return RELEASED

    async def stop(self) -> None:
        await cancel_and_wait(self._sending)
