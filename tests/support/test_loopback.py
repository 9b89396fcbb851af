"""Tests of the helpers that keep parallel tests from affecting each other."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress

import pytest

from tests.cluster.client.support import run_python
from tests.support.loopback import (
    HOST,
    PORT_BLOCKS,
    TcpServer,
    free_port,
    free_ports,
    never_respond,
)


@pytest.mark.parametrize("loop_iterations", range(8))
async def test_stopping_a_server_closes_a_connection_at_any_stage(loop_iterations):
    with socket.socket() as client:
        async with TcpServer(never_respond) as server:
            client.connect((HOST, server.port))
            for _ in range(loop_iterations):
                await asyncio.sleep(0)
        client.settimeout(5)
        with suppress(ConnectionResetError):
            assert await asyncio.to_thread(client.recv, 1) == b""


@pytest.mark.slow
def test_two_processes_never_get_the_same_port():
    ours = set(free_ports(PORT_BLOCKS.step))
    program = "from tests.support.loopback import *; print(*free_ports(PORT_BLOCKS.step))"
    theirs = set(map(int, run_python("-c", program).stdout.split()))
    assert theirs
    assert ours.isdisjoint(theirs)


def test_port_in_use_is_skipped():
    port = free_port()
    with socket.create_server((HOST, port)):
        assert port not in free_ports(PORT_BLOCKS.step)
