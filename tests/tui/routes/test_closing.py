"""Tests that a tunnel closes, regardless of what its tasks are doing."""

from __future__ import annotations

import asyncio
from contextlib import closing

import pytest

from tui.routes.programs import run_program
from tui.routes.tunnel import Tunnel


@pytest.mark.real
@pytest.mark.parametrize("loop_turns", range(6))
def test_tasks_end_while_a_program_is_starting(loop_turns) -> None:
    async def run_forever() -> None:
        async with run_program(["sleep", "60"], print) as program:
            await program.exited.wait()

    async def start_and_cancel() -> bool:
        task = tunnel._tasks.spawn(run_forever())
        for _ in range(loop_turns):
            await asyncio.sleep(0)
        async with asyncio.timeout(30):
            await tunnel._cancel_tasks()
        return task.cancelled()

    with closing(Tunnel({})) as tunnel:
        assert asyncio.run(start_and_cancel())
