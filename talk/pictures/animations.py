"""Precomputed simulations for the animated diagrams: overlay broadcasts and overloaded pipelines.

Each simulation takes seconds, so a worker process runs it once per performance.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Final, TypeAlias, TypeVar

from cluster.runtime.tasks import cancel_and_wait
from cluster.sim.workers import WorkerDiedError, start_worker
from talk.deck.model import Deck, Diagram, diagrams_of
from talk.deck.vocabulary import MESH

if TYPE_CHECKING:
    from cluster.experiments.overlay.traces import BroadcastTrace
    from cluster.experiments.pairs.overload import QueueTimeSeries


WORK_S: Final = 120
"""CPU time limit for one simulation, in seconds."""
BroadcastTraces: TypeAlias = "tuple[BroadcastTrace, ...]"
QueueHistories: TypeAlias = "tuple[QueueTimeSeries, ...]"
Played = TypeVar("Played")


class AnimationError(Exception):
    """The simulation for an animation failed."""


async def simulate_overlay_broadcasts(seed: int) -> BroadcastTraces:
    """Simulate the overlay broadcasts in a worker process. Raise `AnimationError` on failure."""
    from cluster.experiments.overlay.traces import BroadcastTrace

    return await _run_in_worker(
        "overlay.simulation:record_broadcast_traces", tuple[BroadcastTrace, ...], seed, "overlay"
    )


async def simulate_pipelines(seed: int) -> QueueHistories:
    """Simulate the three overloaded pipelines in a worker process. Raise `AnimationError` on failure."""
    from cluster.experiments.pairs.overload import QueueTimeSeries

    return await _run_in_worker(
        "pairs.overload:measure_queue_series", tuple[QueueTimeSeries, ...], seed, "pipelines"
    )


async def _run_in_worker(
    function_name: str, result_type: type[Played], seed: int, description: str
) -> Played:
    worker = start_worker(
        f"cluster.experiments.{function_name}", result_type, quiet=True, cpu_seconds=WORK_S
    )
    try:
        return await worker.request_async(seed)
    except WorkerDiedError:
        raise AnimationError(
            f"the worker process that simulates the {description} crashed"
        ) from None
    finally:
        await worker.end()


KIND = "overlay"
FLOOD = "queues"
ANIMATED_KINDS = frozenset({KIND, "quiz", FLOOD})
"""The kinds of diagram that are animated."""


class AnimationPlayer:
    """Holds a talk's precomputed animations, and tracks the playback position of the visible one.

    Playback restarts whenever a diagram appears, and pauses while the display is frozen.
    """

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.flood: QueueHistories = ()
        self.film: BroadcastTraces = ()
        self.error_message = ""
        """The error from a failed simulation, or an empty string."""
        self._task: asyncio.Task[None] | None = None
        self._current: Diagram | None = None
        self._shown_us = 0
        self._updated_s = 0.0

    def start_simulations(self, deck: Deck) -> None:
        """Start computing the animations that the deck uses in the background."""
        kinds = {live.kind for slide in deck.slides for live in diagrams_of(slide)}
        if kinds & {KIND, FLOOD} and self._task is None:
            self._task = asyncio.create_task(self._simulate_animations(kinds))

    async def _simulate_animations(self, kinds: set[str]) -> None:
        try:
            if KIND in kinds:
                self.film = await simulate_overlay_broadcasts(self.seed)
        except AnimationError as error:
            self.error_message = str(error)
        try:
            if FLOOD in kinds:
                self.flood = await simulate_pipelines(self.seed)
        except AnimationError as error:
            self.error_message = str(error)

    async def wait_for_simulations(self) -> tuple[BroadcastTraces, QueueHistories]:
        """Wait for the simulations, and return the overlay and pipeline data."""
        if self._task is not None:
            await self._task
        return self.film, self.flood

    def update_position_us(self, diagram: Diagram | None, now_s: float, *, frozen: bool) -> int:
        """Update and return the playback position in microseconds. The stage calls this on every
        repaint.
        """
        elapsed_s, self._updated_s = now_s - self._updated_s, now_s
        not_ready = diagram is not None and (
            (diagram.kind == KIND and diagram.subject != MESH and not self.film)
            or (diagram.kind == FLOOD and not self.flood)
        )
        if diagram is None or diagram.kind not in ANIMATED_KINDS or not_ready:
            self._current = None
        elif diagram != self._current:
            self._current, self._shown_us = diagram, 0
        elif not frozen:
            self._shown_us += round(elapsed_s * 1_000_000)
        return self._shown_us if self._current is not None else 0

    async def stop(self) -> None:
        await cancel_and_wait(self._task)
