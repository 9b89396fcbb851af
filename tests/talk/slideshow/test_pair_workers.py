"""Tests of the worker processes that run the talk's design comparisons (do/don't pairs). Their time
limit counts CPU time instead of elapsed time.
"""

from __future__ import annotations

import asyncio
import signal
import sys

import pytest

from cluster.experiments.pairs.model import run_experiment
from talk.slideshow.backends.pair_worker import ExperimentWorkers

ENDLESS = "from cluster.sim.workers import limit_cpu_time; limit_cpu_time(1)\nwhile True: pass"


@pytest.mark.slow
async def test_worker_is_killed_at_its_cpu_limit() -> None:
    process = await asyncio.create_subprocess_exec(sys.executable, "-c", ENDLESS)
    assert await process.wait() == -signal.SIGXCPU


@pytest.mark.slow
async def test_sleeping_worker_is_not_killed() -> None:
    waits = ENDLESS.replace("while True: pass", "import time; time.sleep(1.5)")
    process = await asyncio.create_subprocess_exec(sys.executable, "-c", waits)
    assert await process.wait() == 0


@pytest.mark.slow
async def test_preloaded_pair_is_returned_once_and_then_run_again() -> None:
    record = run_experiment("three-ways", 1)
    players = ExperimentWorkers(1)
    players.preload_results([record])
    steps: list[str] = []
    assert await players.run_experiment("three-ways", steps.append) is record
    assert steps == []
    assert await players.run_experiment("three-ways", steps.append) == record
    assert steps != []
    await players.stop()
