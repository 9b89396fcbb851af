"""Faults of disks and clocks affect requests alike on simulated and real nodes, and on no other nodes."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from time import monotonic

import pytest

from cluster.config import MS, SECOND
from cluster.lab.cluster import Lab, LabOptions
from cluster.lab.lab_facts import LabError, LabFactEmitter
from cluster.protocol.messages import GetRequest, PutRequest
from cluster.runtime import clock
from cluster.runtime.http_api.http_client import HttpApiError, LocalApiClient
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.interactive.commands import Setup
from cluster.sim.interactive.session import InteractiveSim
from cluster.values.fault_actions import parse_fault
from tests.cluster.runtime.failures import raises_kind
from tests.system.faults.backends import REJECTIONS

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.smoke]
HOUR_S = 3_600


class SimulatedNodes:
    def __init__(self) -> None:
        self._simulation = InteractiveSim(Setup(seed=1, nodes=3, rooms=0, answers_per_s=0))
        self._cluster = SimulatedCluster(self._simulation.world, self._simulation.faults.expected)
        self._cluster.run(3 * SECOND)

    def now_s(self) -> float:
        return self._simulation.world.now / SECOND

    async def apply(self, command: str) -> None:
        self._simulation.apply_new_action(parse_fault(command))
        self._cluster.run(500 * MS)

    async def put_everywhere(self, key: str) -> bool:
        (reply,) = self._cluster.send_requests([("n2", PutRequest(key.encode(), b"tea", w=3))])
        return reply.is_write_ack

    async def written_at_s(self, key: str) -> float:
        (reply,) = self._cluster.send_requests([("n2", GetRequest(key.encode()))])
        return reply.response.versions.siblings[0].written_at / SECOND


class RealNodes:
    def __init__(self, lab: Lab) -> None:
        self._lab = lab

    def now_s(self) -> float:
        return clock.now() / SECOND

    @property
    def _client(self) -> LocalApiClient:
        return LocalApiClient(self._lab.nodes.get("n2").http_address)

    async def apply(self, command: str) -> None:
        await self._lab.apply_fault(parse_fault(command))
        if command.startswith("start"):
            await self._lab.wait_until_serving()

    async def put_everywhere(self, key: str) -> bool:
        return (await self._client.put(key, b"tea", query="?w=3")).status < 300

    async def written_at_s(self, key: str) -> float:
        assert (await self._client.get(key)).body == b"tea"
        replica = (await self._client.get(key, query="?here=1")).json()
        return replica["siblings"][0]["written_at"] / SECOND


async def started_lab(options: LabOptions) -> Lab:
    lab = Lab(options, LabFactEmitter(lambda _fact: None))
    await lab.start()
    assert await lab.wait_until_serving()
    return lab


@pytest.fixture(params=["simulated", "real"])
async def nodes(request: pytest.FixtureRequest) -> AsyncIterator[SimulatedNodes | RealNodes]:
    if request.param == "simulated":
        yield SimulatedNodes()
        return
    lab = await started_lab(LabOptions(nodes=3, is_demo=True))
    yield RealNodes(lab)
    await lab.stop()


async def test_full_disk_rejects_writes_until_it_is_freed(nodes) -> None:
    await nodes.apply("fill-disk n3")
    assert not await nodes.put_everywhere("first")
    await nodes.apply("free-disk n3")
    assert await nodes.put_everywhere("second")


async def test_slow_disk_delays_the_acknowledgement(nodes) -> None:
    await nodes.apply("slow-disk n3 200ms")
    began = nodes.now_s()
    assert await nodes.put_everywhere("cart")
    assert nodes.now_s() - began >= 0.2


async def test_clock_offsets_the_timestamps_at_once_and_after_a_restart(nodes) -> None:
    for commands, offset_s in (
        (["clock n2 +1h"], HOUR_S),
        (["clock n2 -1h", "kill n2", "start n2"], -HOUR_S),
        (["pause n2", "clock n2 nothing", "resume n2"], 0),
    ):
        for command in commands:
            await nodes.apply(command)
        key = f"key{offset_s}"
        assert await nodes.put_everywhere(key)
        assert await nodes.written_at_s(key) - nodes.now_s() == pytest.approx(offset_s, abs=60)


async def test_corrupt_record_is_repaired_after_a_read(nodes) -> None:
    assert await nodes.put_everywhere("cart")
    await nodes.apply("corrupt n2 cart")
    with pytest.raises(REJECTIONS):
        await nodes.apply("corrupt n2 cart")
    deadline = monotonic() + 10
    while True:  # Only an intact record can be corrupted again.
        try:
            await nodes.written_at_s("cart")
            await nodes.apply("corrupt n2 cart")
            break
        except (*REJECTIONS, IndexError):
            assert monotonic() < deadline
            await asyncio.sleep(0.01)


async def test_request_that_would_have_no_effect_is_rejected() -> None:
    lab = await started_lab(LabOptions(nodes=1, is_demo=True))
    try:
        client = LocalApiClient(lab.nodes.get("n1").http_address)
        await client.put("cart", b"tea")
        for kind, fields in (("slow disk", {}), ("corrupt", {"key": "cart", "ends": True})):
            with pytest.raises(HttpApiError) as raised:
                await client.inject_fault(kind, **fields)
            assert raised.value.status == 400
    finally:
        await lab.stop()


@pytest.mark.parametrize("is_demo", [True, False], ids=["demo with kept data", "LocalCluster"])
async def test_node_with_other_data_refuses_even_with_allow_faults(is_demo, tmp_path: Path) -> None:
    lab = await started_lab(LabOptions(nodes=1, is_demo=is_demo, data=str(tmp_path) * is_demo))
    try:
        with raises_kind(LabError, "unsupported-order"):
            await lab.apply("fill-disk", "n1")
        client = LocalApiClient(lab.nodes.get("n1").http_address)
        await client.put("cart", b"tea")
        for kind in ("full disk", "slow disk", "clock", "corrupt"):
            with pytest.raises(HttpApiError) as raised:
                await client.inject_fault(kind, amount_ms=0, key="cart")
            assert raised.value.status == 400
        assert (await client.get("cart")).body == b"tea"
    finally:
        await lab.stop()
