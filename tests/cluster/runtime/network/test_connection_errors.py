"""A failing connection and a shortage of file descriptors do not stop a node."""

from __future__ import annotations

import asyncio
import json
import resource
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from cluster.protocol.messages import Refusal
from cluster.runtime.http_api.client import PeerClient
from cluster.runtime.http_api.http_client import HttpApiClient
from cluster.runtime.network import addresses
from cluster.runtime.process import ShutdownRequests
from tests.cluster.runtime.broken_connections import LOOPS, connect
from tests.cluster.runtime.soon import soon

DESCRIPTORS = 64


@pytest.mark.parametrize("loop", LOOPS)
def test_error_of_one_connection_closes_it_and_any_other_stops_the_node(loop: str) -> None:
    defects: list[BaseException] = []
    lost: list[Exception | None] = []

    class Failing(asyncio.Protocol):
        def data_received(self, data: bytes) -> None:
            raise RuntimeError(data)

        def connection_lost(self, exc: Exception | None) -> None:
            lost.append(exc)

    async def scenario() -> None:
        ShutdownRequests(defects.append)
        running, listener = asyncio.get_running_loop(), addresses.bind_listener("127.0.0.1:0")
        async with await running.create_server(Failing, sock=listener):
            with connect(addresses.bound_address(listener)) as connection:
                connection.send(b"x")
                await soon(lambda: lost, "the end of the connection")
        assert defects == []
        running.call_soon(int, "not a number")
        await soon(lambda: defects, "the defect")

    with asyncio.Runner(loop_factory=LOOPS[loop]) as runner:
        runner.run(scenario())
    assert [type(defect) for defect in defects] == [ValueError]


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(sys.platform != "linux", reason="NOT TESTED: prlimit and /proc need Linux")
def test_node_serves_again_after_it_ran_out_of_file_descriptors(tmp_path: Path) -> None:
    async def scenario() -> None:
        gossip, http = ready["gossip"], ready["window"]
        async with HttpApiClient(http) as client:
            assert (await client.put("before", b"1", query="?w=1")).status == 201
            with ExitStack() as held:
                for address in (gossip, http) * DESCRIPTORS:
                    held.enter_context(connect(address))
                await soon(lambda: count_descriptors() >= DESCRIPTORS - 1, "the limit")
                await client.join(addresses.bound_address(seed))
                assert (await client.put("during", b"2", query="?w=1")).status == 201
                await client.snapshot()
        await soon(lambda: count_descriptors() < DESCRIPTORS // 2, "the release of descriptors")
        async with HttpApiClient(http) as client:
            assert (await client.put("later", b"3", query="?w=1")).status == 201
        peer_client = PeerClient(gossip)
        assert not isinstance(await peer_client.put(b"after", b"3", w=1), Refusal)
        await peer_client.close()

    def count_descriptors() -> int:
        return len(list(Path(f"/proc/{process.pid}/fd").iterdir()))

    command = (sys.executable, "-m", "cluster", "--name", "n1", "--data", str(tmp_path / "n1"))
    with (
        addresses.bind_listener("127.0.0.1:0") as seed,
        subprocess.Popen(command, stdout=subprocess.PIPE) as process,
    ):
        try:
            assert process.stdout is not None
            ready = json.loads(process.stdout.readline())
            resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (DESCRIPTORS, DESCRIPTORS))
            asyncio.run(scenario())
            assert process.poll() is None
        finally:
            process.kill()
