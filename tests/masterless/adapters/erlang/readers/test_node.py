"""Tests of how long a command such as `status` waits for the first scan of a node's processes."""

import asyncio

from cluster.values.members import NodeId
from masterless.adapters.erlang.node_details import NodeResponses
from masterless.adapters.erlang.readers.applications import SupervisionTreeReader
from masterless.adapters.erlang.readers.node import TREES_WAIT_S, NodeReader
from masterless.adapters.erlang.rpc.calls import NO_ANSWER


async def test_slow_supervision_trees_are_awaited_only_briefly(monkeypatch):
    now, is_reading_trees = 0.0, asyncio.Event()

    async def call(requests, _within_s=0):
        return [NO_ANSWER] * len(requests)

    async def read_forever(*_arguments):
        is_reading_trees.set()
        await asyncio.Event().wait()

    monkeypatch.setattr(SupervisionTreeReader, "read", read_forever)
    reader = NodeReader(NodeId("a@h"), NodeResponses(), call, lambda: now)
    reader.start_process_scan()
    await is_reading_trees.wait()
    assert reader.is_first_scan_running
    now = TREES_WAIT_S
    assert not reader.is_first_scan_running
    await reader.stop_process_scan()
