"""The dashboard's timeline of real BEAM nodes, with the same polls and audits as in `mix`."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Final

from cluster.lab.lab_facts import OutcomeMessage
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.fault_actions import FaultRequest
from talk.slideshow.beam.processes import BeamNodes
from talk.slideshow.beam.room_reports import RoomReporter
from tui.dashboard.feed import FactFeed

FOLD_EVERY_S: Final = 0.5


class BeamWatch:
    """Fills `feed`, which also receives the facts of the nodes' lab and of their players."""

    def __init__(self, nodes: BeamNodes, feed: FactFeed) -> None:
        self.nodes, self.feed = nodes, feed
        self.rooms = RoomReporter()
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._injecting = asyncio.Lock()

    def start_polling(self) -> None:
        """Poll the nodes from now on. A fault before the first poll would seem to be detected late."""
        self._start_once("poll the BEAM nodes", self.nodes.keep_polling)
        self._start_once("fold the BEAM facts", self._keep_folding)

    def start_audits(self) -> None:
        """From now on, read the players' answers back whenever no fault is in effect.

        A read can repair a room, so audits must not start while a slide still measures the nodes.
        """
        self._start_once("audit the players", self.nodes.keep_auditing)

    async def apply_fault(self, request: FaultRequest) -> OutcomeMessage:
        """Inject one of the user's faults, which ends the slide's measurements."""
        async with self._injecting:
            message = await self.nodes.apply_fault(request)
            self.start_audits()
        return message

    def _start_once(self, name: str, work: Callable[[], Coroutine[None, None, None]]) -> None:
        if name not in self._tasks:
            self._tasks[name] = asyncio.create_task(work(), name=name)

    async def _keep_folding(self) -> None:
        while True:
            self.feed.apply_all_facts()
            for entry in self.rooms.missing_facts(self.feed.view, self.feed.live_time()):
                self.nodes.report(entry)
            self.feed.playback.compress_pending()
            await asyncio.sleep(FOLD_EVERY_S)

    async def stop(self) -> None:
        """Stop watching. A fault finishes first, so that no node starts after the others have stopped."""
        async with self._injecting:
            await cancel_and_wait(*self._tasks.values())
