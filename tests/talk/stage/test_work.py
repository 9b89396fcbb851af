"""A player of pairs has so much work to do, not so much time: a busy machine ends none."""

from __future__ import annotations

import asyncio
import signal
import sys

from cluster.experiments.pair_record import play
from talk.stage.pair_worker import PairWorkers

ENDLESS = "from cluster.sim.workers import limit_cpu_time; limit_cpu_time(1)\nwhile True: pass"


async def test_whoever_works_for_too_long_is_ended() -> None:
    process = await asyncio.create_subprocess_exec(sys.executable, "-c", ENDLESS)
    assert await process.wait() == -signal.SIGXCPU


async def test_whoever_waits_is_not() -> None:
    waits = ENDLESS.replace("while True: pass", "import time; time.sleep(1.5)")
    process = await asyncio.create_subprocess_exec(sys.executable, "-c", waits)
    assert await process.wait() == 0


async def test_a_pair_that_was_played_before_is_there_at_once_and_played_when_asked_again() -> None:
    record = play("three-ways", 1)
    players = PairWorkers(1)
    players.preload([record])
    steps: list[str] = []
    assert await players.play("three-ways", steps.append) is record
    assert steps == []
    assert await players.play("three-ways", steps.append) == record
    assert steps != []
    await players.stop()
