"""Tests of the Cassandra adapter against four real nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import pytest

pytest.importorskip("cassandra")

from tests.masterless.adapters.cassandra.cql import start_cluster
from tests.masterless.adapters.cassandra.drill import Drill
from tests.masterless.adapters.cassandra.servers import MISSING, MISSING_REASON, Servers
from tests.support.setup_errors import setting_up

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.sweep,
    pytest.mark.skipif(MISSING, reason=MISSING_REASON),
]


@pytest.fixture
def drill(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Drill]:
    servers = Servers(tmp_path_factory.mktemp("cassandra"))
    try:
        with setting_up("a Cassandra cluster"):
            asyncio.run(start_cluster(servers))
        yield Drill(servers)
    finally:
        servers.close()


@pytest.mark.timeout(1_500)
async def test_real_cluster(drill: Drill) -> None:
    """Run all fault scenarios in one test, because starting the cluster takes longer than any
    scenario.
    """
    await drill.check_access()
    await drill.check_closed_client_port()
    await drill.check_typed_keys()
    await drill.compare_with_nodetool("shop")
    await drill.kill_and_pause()
    await drill.isolate()
    await drill.replace()
