"""Tests that forked nodes are ordinary child processes that don't depend on the fork server."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from cluster.lab.fork_server import ForkServer, can_fork
from cluster.lab.lab_facts import LabError
from cluster.lab.processes import (
    ANY_PORT,
    NodeLaunchOptions,
    NodeProcess,
    node_environment,
    start_node,
)
from cluster.values.members import NodeId
from tests.cluster.runtime.failures import raises_kind

pytestmark = [pytest.mark.real]


def command_line(pid: int) -> str:
    """Return a process's command line as `ps` shows it."""
    return Path(f"/proc/{pid}/cmdline").read_bytes().rstrip(b"\0").decode()


@pytest.mark.slow
@pytest.mark.skipif(not can_fork(), reason="this system does not hand orphans to whom we want")
async def test_forked_node_is_a_child_process_and_outlives_the_server(tmp_path: Path) -> None:
    server = ForkServer(node_environment())
    registered: list[int] = []
    running: list[NodeProcess] = []

    async def start(name: str) -> NodeProcess:
        data = str(tmp_path / name)
        start = NodeLaunchOptions(NodeId(name), data, "lab", "demo", ANY_PORT, ANY_PORT)
        running.append(await start_node(start, registered.append, server))
        return running[-1]

    try:
        first, second = await start("n1"), await start("n2")
        assert registered == [first.ready.pid, second.ready.pid]
        assert os.getsid(first.pid) == first.pid
        assert "-m cluster --exit-on-eof --name n1 --data" in command_line(first.pid)
        assert command_line(server.pid).endswith("-m cluster.lab.fork_server")
        with raises_kind(LabError, "directory-in-use", "n1", first.pid):
            await start("n1")

        os.kill(server.pid, signal.SIGKILL)
        second.terminate()
        assert (await second.wait_for_exit_reason()).endswith(" 0")
        third = await start("n3")  # The fork server is dead, so n3 starts without it.
        assert command_line(third.pid) != command_line(first.pid)
    finally:
        for process in running:
            process.kill()
        ends = [await process.wait_for_exit_reason() for process in running]
        await server.close()
    assert [end.split()[-1] for end in ends] == ["SIGKILL", "0", "SIGKILL"]
