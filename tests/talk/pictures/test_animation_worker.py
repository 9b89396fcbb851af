"""Tests of the worker process that computes animations."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest

from cluster.sim.workers import WorkerProcess
from talk.pictures.animations import simulate_pipelines

WITHIN_S = 60.0


@pytest.mark.slow
@pytest.mark.smoke
@pytest.mark.real
async def test_cancelled_animation_leaves_no_process(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    started: list[WorkerProcess[int, object]] = []
    start = WorkerProcess.__init__

    def kept(worker: WorkerProcess[int, object], *words: object, **more: object) -> None:
        start(worker, *words, **more)  # type: ignore[arg-type] # pyright: ignore[reportArgumentType]
        started.append(worker)

    monkeypatch.setattr(WorkerProcess, "__init__", kept)
    wanted = asyncio.create_task(simulate_pipelines(1))
    async with asyncio.timeout(WITHIN_S):
        while not started:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        wanted.cancel()
        with suppress(asyncio.CancelledError):
            await wanted
    assert started[0]._process.returncode is not None, "the worker was killed and reaped"
    assert started[0]._process.returncode < 0


@pytest.mark.slow
@pytest.mark.real
async def test_worker_returns_the_complete_animation() -> None:
    assert len(await simulate_pipelines(1)) == 3
