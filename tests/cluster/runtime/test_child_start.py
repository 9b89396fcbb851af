"""Tests that a cancelled start of a child process leaves nothing behind."""

from __future__ import annotations

import asyncio
import os
import select
from asyncio.subprocess import PIPE

import pytest

from cluster.runtime.child_start import start_child
from cluster.runtime.tasks import cancel_and_wait
from tui.web.dashboard_page import WebServerProcess
from tui.web.options import SiteOptions

pytestmark = pytest.mark.real
WITHIN_S = 20


async def let_the_loop_turn(times: int) -> None:
    for _ in range(times):
        await asyncio.sleep(0)


async def test_cancelled_start_kills_the_descendants_of_the_child() -> None:
    # The child and its descendant inherit the pipe, so the pipe ends when both have exited.
    read_end, write_end = os.pipe()
    command = ("sh", "-c", "sleep 60 & echo started >&2; wait")
    task = asyncio.create_task(
        start_child(*command, stdin=PIPE, stdout=PIPE, stderr=write_end, start_new_session=True)
    )
    await let_the_loop_turn(2)
    os.close(write_end)
    try:
        # Block the event loop, so that the start can't finish before the cancellation.
        assert os.read(read_end, 100) == b"started\n"
        await asyncio.wait_for(cancel_and_wait(task), WITHIN_S)
        assert task.cancelled()
        assert select.select([read_end], [], [], WITHIN_S)[0] == [read_end]
    finally:
        os.close(read_end)


async def test_missing_program_raises_the_error_of_the_system(tmp_path) -> None:
    with pytest.raises(FileNotFoundError):
        await start_child(str(tmp_path / "missing"))


@pytest.mark.parametrize("loop_turns", range(1, 5))
async def test_cancelled_start_of_the_web_server_leaves_no_file_open(loop_turns: int) -> None:
    open_files = len(os.listdir("/dev/fd"))
    server = WebServerProcess(SiteOptions(port=0), lambda _viewer, _acts: None)
    task = asyncio.create_task(server.start())
    await let_the_loop_turn(loop_turns)
    await cancel_and_wait(task)
    await server.stop()
    await let_the_loop_turn(10)  # A transport closes its pipe in a later turn of the loop.
    assert task.cancelled()
    assert len(os.listdir("/dev/fd")) <= open_files
