"""The source of the page's simulation, whose clock the player of the experiments can take over."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from cluster.config import MS
from cluster.observe.view.key_operation import KeyOperation
from cluster.sim.interactive.commands import AdvanceTime, SimCommand, SimResponse
from tui.dashboard.simulated_source import WITHIN_US, SimSource

STEP_US: Final = 100 * MS
"""Simulated time between two looks of an experiment at the cluster."""
_REQUEST_STEP_US: Final = 10 * MS


class PageSource(SimSource):
    """In lockstep, the time advances only in fixed steps, and every fact is folded at once. What an
    experiment does then depends on neither the speed of the device nor the timing of its frames.
    """

    _fold: Callable[[], None] | None = None

    def begin_lockstep(self, fold: Callable[[], None]) -> None:
        self._fold, self.paused = fold, True
        self.pauses_at, self.is_at_shared_moment = 0, False
        self.turn(1)

    def end_lockstep(self) -> None:
        self._fold, self.paused = None, False
        self._target = float(self.now)

    async def advance(self, duration_us: int = STEP_US) -> None:
        command = AdvanceTime(self.now + duration_us, WITHIN_US, 1)
        while (await self._request(command)).behind:
            pass

    async def _request(self, request: SimCommand) -> SimResponse:
        response = await super()._request(request)
        if self._fold is not None:
            self._fold()
        return response

    async def _await_result(
        self, result: asyncio.Future[KeyOperation | None]
    ) -> KeyOperation | None:
        while self._fold is not None and not result.done():
            await self.advance(_REQUEST_STEP_US)
        return await result
