"""Tests that an observer can watch a real node's corrupt record without starting its repair."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack

import pytest

from cluster.lab.cluster import Lab, LabOptions
from cluster.lab.lab_facts import LabFactEmitter
from cluster.observe.sources.copy_poller import read_local_copy
from cluster.runtime.http_api.http_client import HttpApiClient
from cluster.values.fault_actions import parse_fault
from cluster.values.members import NodeId
from cluster.values.replicas import ReplicaJson

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long]


async def stored_copy(client: HttpApiClient) -> ReplicaJson:
    async with asyncio.timeout(30):
        while True:
            held = await read_local_copy(client, "cat")
            if held is not None and held.siblings:
                return held
            await asyncio.sleep(0.05)


async def test_only_a_client_read_makes_the_node_repair_its_record() -> None:
    lab = Lab(LabOptions(nodes=2, is_demo=True), LabFactEmitter(lambda _fact: None))
    async with AsyncExitStack() as stack:
        stack.push_async_callback(lab.stop)
        await lab.start()
        assert await lab.wait_until_serving()
        client = HttpApiClient(lab.http_addresses_by_node()[NodeId("n2")])
        stack.push_async_callback(client.close)
        await client.send("PUT", "/kv/cat?w=2", body=b"meow")
        intact = await stored_copy(client)
        await lab.apply_fault(parse_fault("corrupt n2 cat"))
        for _ in range(50):
            held = await read_local_copy(client, "cat")
            assert held is not None
            assert (held.corrupt, held.owner, held.siblings) == (True, True, ())
        await client.send("GET", "/kv/cat")
        repaired = await stored_copy(client)
        assert (repaired.corrupt, repaired.siblings) == (False, intact.siblings)
