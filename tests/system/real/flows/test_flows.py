"""Tests of a pipeline on three real nodes at five times its capacity, in each overload mode."""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

import pytest

from cluster.config import SECOND
from cluster.observe.view.model import PipelineStageView
from cluster.runtime.http_api.http_client import HttpApiClient
from cluster.values.members import Address
from cluster.values.pipelines import Way
from tests.system.real.stage import Stage

pytestmark = [pytest.mark.real, pytest.mark.timed, pytest.mark.slow]

COST_US = 5_000
RATE = 5 * SECOND // COST_US
BOUND = 100
LASTING_US = 4 * SECOND


def spec(way: Way) -> bytes:
    return json.dumps(
        {
            "name": way,
            "way": way,
            "stages": [
                {"name": "answers", "kind": "producer", "node": "n1", "rate_per_s": RATE},
                {"name": "grade", "kind": "relay", "node": "n2", "cost_us": COST_US},
                {"name": "store", "kind": "consumer", "node": "n3"},
            ],
            "max_demand": BOUND,
            "queue_max": BOUND,
            "lasting_us": LASTING_US,
        }
    ).encode()


class Flooded:
    """The state of one pipeline, built from the events that its three nodes report."""

    def __init__(self, on: Stage, way: Way) -> None:
        self.on = on
        self.way = way

    def stages(self) -> dict[int, PipelineStageView]:
        flow = self.on.view.flows.get(self.way)
        return flow.stages if flow is not None else {}

    def over(self) -> bool:
        """Return whether all three nodes report every item as rejected or completed."""
        rows = [stage.row for stage in self.stages().values()]
        if len(rows) < 3 or any(row.queue or row.waiting for row in rows):
            return False
        arrived = rows[0].entered + rows[0].refused
        settled = rows[2].left + sum(row.refused for row in rows)
        return arrived == LASTING_US * RATE // SECOND and settled == arrived

    def ended(self) -> bool:
        return all(stage.ended for stage in self.stages().values())

    def lengths(self, index: int) -> list[int]:
        return [depth.queue for depth in self.stages()[index].history]

    def waiting(self) -> list[int]:
        return [depth.waiting for depth in self.stages()[0].history]


@asynccontextmanager
async def flooded(way: Way) -> AsyncGenerator[Flooded]:
    """Overload a pipeline on three nodes, and yield it after it has drained."""
    on = Stage(3)
    try:
        await on.start()
        flood = Flooded(on, way)
        nodes = on.view.nodes
        address = next(n.window for n in nodes.values() if n.name == "n2")
        async with HttpApiClient(Address(address)) as client:
            declared = await client.send("POST", "/flows", body=spec(way))
            assert declared.status == 200, declared.body
            await on.until(flood.over, f"the flood is over ({way})", 60)
            shown = (await client.send("GET", "/flows")).json()
            assert [(s["flow"], s["stage"]) for s in shown["stages"]] == [(way, "grade")]
            yield flood
            assert (await client.send("DELETE", f"/flows/{way}")).status == 200
        await on.until(flood.ended, "it has stopped everywhere")
    finally:
        await on.close()


async def test_unbounded_queue_grows_throughout_the_overload() -> None:
    async with flooded("unbounded") as flood:
        # For 4 s, 1,000 items arrive per second, and at most 200 per second are processed.
        assert max(flood.lengths(1)) > 2_500
        assert flood.stages()[2].row.left == LASTING_US * RATE // SECOND


async def test_shedding_stage_stays_within_its_bound_and_rejects_the_rest() -> None:
    async with flooded("shed") as flood:
        assert BOUND // 2 < max(flood.lengths(1)) <= BOUND
        assert flood.stages()[1].row.refused > 2_000


async def test_demand_bounds_every_queue_and_makes_the_source_wait() -> None:
    async with flooded("demand") as flood:
        for index in range(3):
            assert max(flood.lengths(index)) <= BOUND
        assert sum(stage.row.refused for stage in flood.stages().values()) == 0
        assert max(flood.waiting()) > 2_500
        assert flood.stages()[2].row.left == LASTING_US * RATE // SECOND
