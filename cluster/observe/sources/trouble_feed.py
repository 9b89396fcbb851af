"""Keeps a dashboard's list of past trouble up to date.

An hour of history takes seconds to analyze, and a health check of a large cluster takes longer than a
frame. A worker process with a low priority therefore reads the past, and then the facts that arrive.
The dashboard only forwards those facts, and receives the list.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.observer import CopyObserved, MessagesObserved
from cluster.observe.fold.fold import KINDS
from cluster.observe.recording.reader import Recording
from cluster.observe.view.model import LAB
from cluster.observe.view.trouble import READING, TroubleList, TroubleRow
from cluster.runtime import clock
from cluster.runtime.tasks import cancel_and_wait
from cluster.sim.workers import WorkerDiedError, WorkerHandle, start_worker

FactSink = Callable[[Fact], None]
TroubleSink = Callable[[TroubleList], None]
SourceRunner = Callable[[FactSink], Coroutine[Any, Any, None]]

STEP_S: Final = 0.5
"""Seconds between two health checks of the present."""
NICE: Final = 10
_WORKER: Final = "cluster.observe.sources.trouble_worker"
_FACTS_PER_REQUEST: Final = 2_000
"""Number of facts that are encoded at once, which takes a few milliseconds."""
_BACKLOG_FACTS: Final = 500_000
"""Number of waiting facts at which the list is given up, because the worker can't keep up."""
_UNCHECKED: Final = {kind for kind, handlers in KINDS.items() if handlers.independent} | {
    CopyObserved,
    MessagesObserved,
}
"""The kinds of fact about single messages and keys, which no health check reads."""


class PastFacts(Struct, frozen=True, tag=True):
    """The next part of the nodes' history."""

    facts: Sequence[Fact]


class Step(Struct, frozen=True):
    """The facts that had arrived by the time `now`."""

    facts: list[Fact]
    now: int


class LiveSteps(Struct, frozen=True, tag=True):
    steps: list[Step]


class SourceWithTrouble:
    """Runs a source, and reports each change of the list. `past` has the facts before the source's."""

    def __init__(
        self, run_source: SourceRunner, on_trouble: TroubleSink, past: Sequence[Fact] = ()
    ) -> None:
        self._run_source = run_source
        self._on_trouble = on_trouble
        self._past = past
        self._arrived: list[Fact] = []
        self._steps: list[Step] = []
        self._trouble = READING
        self._has_failed = False

    async def run(self, sink: FactSink) -> None:
        def forward(fact: Fact) -> None:
            sink(fact)
            if type(fact.payload) not in _UNCHECKED and not self._has_failed:
                self._arrived.append(fact)

        following = asyncio.create_task(self._follow(), name="past trouble")
        try:
            await self._run_source(forward)
        finally:
            await cancel_and_wait(following)

    @property
    def _backlog(self) -> int:
        return len(self._arrived) + sum(len(step.facts) for step in self._steps)

    async def _follow(self) -> None:
        while not (self._past or self._arrived):  # noqa: ASYNC110
            await asyncio.sleep(STEP_S)
        analyzing = asyncio.create_task(self._analyze(), name="trouble worker")
        try:
            while not analyzing.done() and self._backlog < _BACKLOG_FACTS:
                due_s = asyncio.get_running_loop().time() + STEP_S
                await asyncio.sleep(STEP_S)
                # After a stall of this process, the nodes' reports are still in the sockets.
                if asyncio.get_running_loop().time() < due_s + STEP_S:
                    self._steps.append(Step(self._arrived, clock.now()))
                    self._arrived = []
        finally:
            await cancel_and_wait(analyzing)
        self._has_failed, self._steps, self._arrived = True, [], []
        self._on_trouble(TroubleList(rows=tuple(map(_abandoned_row, self._trouble.rows))))

    async def _analyze(self) -> None:
        await asyncio.sleep(STEP_S)  # The first frame comes first.
        worker = _start_worker("LiveTrouble")
        try:
            past, self._past = self._past, ()
            for start in range(0, len(past), _FACTS_PER_REQUEST):
                await worker.request_async(PastFacts(past[start : start + _FACTS_PER_REQUEST]))
            del past
            while True:
                while not self._steps:  # noqa: ASYNC110
                    await asyncio.sleep(STEP_S / 2)
                steps, self._steps = self._steps, []
                trouble = await worker.request_async(LiveSteps(steps))
                if trouble != self._trouble:
                    self._trouble = trouble
                    self._on_trouble(trouble)
        finally:
            await worker.end()


def _abandoned_row(row: TroubleRow) -> TroubleRow:
    """Return a row for a list that is no longer updated."""
    if row.ended:
        return row
    return replace(row, ended=clock.now(), text=f"{row.text} (its real end is unknown)", short="")


def has_own_cluster(recording: Recording) -> bool:
    """Return whether a recording comes from the demo, the simulator or the talk, which keep no list."""
    first_view = recording.view(recording.first_drawable_seq())
    return recording.header.source != "live" or LAB in first_view.heads


async def report_recorded_trouble(path: Path, on_trouble: TroubleSink) -> None:
    """Report the list of a whole recording. After a failure, it says that it might be incomplete."""
    trouble = TroubleList()
    with suppress(WorkerDiedError, OSError):
        worker = _start_worker("recorded_trouble")
        try:
            trouble = await worker.request_async(os.fsencode(path))
        finally:
            await worker.end()
    on_trouble(trouble)


def _start_worker(handler: str) -> WorkerHandle[Any, TroubleList]:
    return start_worker(f"{_WORKER}:{handler}", TroubleList, nice=NICE, quiet=True)
