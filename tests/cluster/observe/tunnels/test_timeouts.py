"""Tests of the causes that a timeout can have behind a forwarded port."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from cluster.client.network.routing import use_route
from tests.masterless.adapters.redis.recorded import Recorded, others_answer
from tests.masterless.adapters.redis.scenarios.outages import FAILOVER


@pytest.mark.slow
@pytest.mark.parametrize(
    ("is_mapped", "causes"), [(False, "paused or hung"), (True, "down, paused or hung")]
)
async def test_silent_node_might_be_down_only_if_mapped(monkeypatch, is_mapped, causes) -> None:
    ids = {letter: letter * 40 for letter in "abcd"}
    cluster = Recorded(monkeypatch, FAILOVER.format(**ids, flags=",fail", third="", ago=6_000))
    others_answer(cluster, 7003)
    cluster.failing[7002] = TimeoutError()
    with use_route(Mock(maps_addresses=is_mapped, canonical_host=str)):
        status = await cluster.look(2)
    assert f"r7002 is {causes}" in status.reasons[0].cause
