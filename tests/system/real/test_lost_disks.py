"""Tests of real nodes whose disks are unmounted at run time and after a power failure."""

from __future__ import annotations

import pytest

from cluster.observe.health.findings import alarms
from cluster.observe.state.data.losses import nodes_with_lost_data
from cluster.runtime.http_api.http_client import HttpApiClient
from cluster.values.members import NodeId
from tests.system.real.stage import Stage, now, stage

pytestmark = [pytest.mark.real, pytest.mark.slow]

N1, N2, N3 = NodeId("n1"), NodeId("n2"), NodeId("n3")
KEYS = [f"before-{number}" for number in range(40)]


async def power_cut(on: Stage) -> None:
    for name in (N1, N2, N3):
        await on.lab.apply("kill", name)


async def start(on: Stage) -> None:
    for name in (N1, N2, N3):
        await on.lab.apply("start", name)
    await on.until(on.all_alive, "all to be back")


async def found(on: Stage) -> int:
    async with HttpApiClient(on.lab.http_addresses_by_node()[N1]) as client:
        return sum([(await client.get(key)).status == 200 for key in KEYS])


async def test_keys_are_readable_again_after_the_disks_are_remounted() -> None:
    async with stage(3) as on:
        async with HttpApiClient(on.lab.http_addresses_by_node()[N1]) as client:
            assert {(await client.put(key, b"v")).status for key in KEYS} == {201}
        await on.quiz.stop()
        places = [on.lab.nodes.get(name).data for name in (N2, N3)]
        for place in places:
            place.rename(place.with_name(f"{place.name}-away"))
        async with HttpApiClient(on.lab.http_addresses_by_node()[N1]) as client:
            assert (await client.put("late", b"v")).status == 503, "two of three disks are gone"
        await on.until(
            lambda: str(places[1]) in on.view.nodes[N3].refusal, "n3 to say why it refuses"
        )
        await power_cut(on)
        await start(on)
        await on.until(
            lambda: nodes_with_lost_data(on.view, now()) == (N2, N3), "the loss to be told"
        )
        await power_cut(on)
        for place in places:
            place.rename(place.with_name(f"{place.name}-new"))
            place.with_name(f"{place.name}-away").rename(place)
        await start(on)
        await on.until(lambda: not alarms(on.view, now()), "nobody to have to act")
        assert await found(on) == len(KEYS)
