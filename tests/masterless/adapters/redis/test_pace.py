"""Tests of the load that polling puts on a Redis Cluster, and of the precision of the reported
failover time.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Generator
from datetime import datetime
from pathlib import Path
from time import monotonic

import pytest

from cluster.facts.envelope import Fact
from cluster.facts.node import TermBegan
from cluster.observe.health.findings import health_findings
from cluster.observe.sources.polled import read_cluster
from masterless.cli.text.status_report import build_status
from tests.masterless.adapters.redis.large import LargeCluster
from tests.masterless.adapters.redis.servers import MISSING, SERVER, Servers, polling_commands
from tests.masterless.adapters.watcher import Watcher, watching

PRECISION_US = 500_000


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("fault", ["", "out of memory", "killed"])
async def test_thousand_nodes_get_the_right_verdict_from_few_views(fault: str) -> None:
    async with LargeCluster(1_000) as cluster:
        if fault == "out of memory":
            cluster.extra_info[900] = "used_memory:9\r\nmaxmemory:5\r\nmaxmemory_policy:noeviction"
        elif fault == "killed":
            await cluster.servers[900].stop()
        view, at, *_ = await read_cluster(f"redis://127.0.0.1:{cluster.ports[-1]}", max_wait_s=0)
    report = build_status(view, at)  # A sample leaves even a healthy cluster unverified.
    assert (report.fine, bool(report.reasons), len(view.nodes)) == (False, bool(fault), 1_000)
    assert view.adapter_findings[0].nodes == ((f"r{cluster.ports[900]}",) if fault else ())
    assert view.adapter_findings[-1].subcode == "large-cluster"
    assert cluster.commands["CLUSTER NODES"] == 16
    assert "not-polled" not in [finding.subcode for finding in health_findings(view, at)]


@pytest.fixture
def six(tmp_path: Path) -> Generator[Servers]:
    servers = Servers(tmp_path)
    try:
        for _ in range(6):
            servers.begin("repl-diskless-sync-delay 0")
        servers.found()
        yield servers
    finally:
        servers.end()


async def until_slow(watcher: Watcher) -> None:
    def is_slow() -> bool:
        engines = (node.engine_info for node in watcher.view.nodes.values())
        return watcher.is_healthy(6) and all(e and e.every_us > 350_000 for e in engines)

    await watcher.until("slow polling", is_slow)


def promotion_time(servers: Servers, port: int) -> int:
    """Return the time at which a server logged its promotion, in microseconds."""
    log = (servers.folder / str(port) / "log").read_text()
    stamp = re.findall(r"(?m)^\S+ (.{24}) . Failover election won", log)[-1]
    return round(datetime.strptime(stamp, "%d %b %Y %H:%M:%S.%f").astimezone().timestamp() * 1e6)


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.timed
@pytest.mark.skipif(SERVER is None, reason=MISSING)
@pytest.mark.parametrize("cause", ["kill", "pause", "manual"])
async def test_failover_during_slow_polling_is_timed_to_half_a_second(
    six: Servers, cause: str
) -> None:
    replica = six.ports[3]
    master = int(six.say(replica, "ROLE").split()[2])
    async with watching(f"redis://127.0.0.1:{six.ports[4]}") as watcher:
        await until_slow(watcher)
        if cause == "manual":
            before, began = await asyncio.to_thread(polling_commands, six), monotonic()
            await asyncio.sleep(8)  # Count the polling commands over 8 seconds.
            count = await asyncio.to_thread(polling_commands, six) - before - 6
            assert count / 6 / (monotonic() - began) <= 1.5
            await asyncio.to_thread(six.say, replica, "CLUSTER", "FAILOVER")
        else:
            six.process(master).send_signal(9 if cause == "kill" else 19)

        def promotions() -> list[Fact]:
            return [f for f in watcher.facts if isinstance(f.payload, TermBegan)]

        await watcher.until("the promotion", lambda: bool(promotions()))
        first = promotions()[0]
        assert first.node == f"r{replica}"
        assert 0 <= first.at - promotion_time(six, replica) <= PRECISION_US
