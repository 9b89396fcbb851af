"""Tests that a tunnel closes, regardless of what its tasks are doing."""

from __future__ import annotations

import asyncio
import os
import time
from contextlib import closing

import pytest

from cluster.observe.tunnels.programs import run_program
from cluster.observe.tunnels.tunnel import Tunnel
from cluster.runtime.tasks import cancel_and_wait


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


@pytest.mark.real
@pytest.mark.parametrize("loop_turns", range(2, 6))
async def test_cancelled_start_leaves_no_pipe_open(loop_turns, tmp_path) -> None:
    marker = tmp_path / "started"

    async def run_with_a_child() -> None:
        command = ["sh", "-c", 'sleep 5 & touch "$0"; wait', str(marker)]
        async with run_program(command, print) as program:
            await program.exited.wait()

    def block_until_started() -> None:
        deadline = time.monotonic() + 30
        while not marker.exists():
            assert time.monotonic() < deadline
            time.sleep(0.005)

    open_files = len(os.listdir("/dev/fd"))
    task = asyncio.create_task(run_with_a_child())
    for _ in range(loop_turns):
        await asyncio.sleep(0)
    block_until_started()
    await cancel_and_wait(task)
    for _ in range(10):  # A transport closes its pipe in a later turn of the loop.
        await asyncio.sleep(0)
    assert task.cancelled()
    assert len(os.listdir("/dev/fd")) <= open_files
