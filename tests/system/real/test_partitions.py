"""Tests of partitions in which the kernel drops packets and no connection is closed.

Unlike the built-in `cut` fault, these partitions affect TCP's retransmission timers.
"""

from __future__ import annotations

import asyncio
import signal
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.system.real.hosts import STARTED_WITHIN_S, HostedCluster, Hosts, needs_hosts, until_whole

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.timed,
    needs_hosts,
]

WHOLE_WITHIN_S = 8.0
MINORITY, MAJORITY = (0, 1), (2, 3, 4)


@pytest.mark.parametrize("profile", ["demo", pytest.param("lan", marks=pytest.mark.sweep)])
def test_cluster_recovers_soon_after_the_network_heals(profile: str, tmp_path: Path) -> None:
    async def play() -> None:
        async with cluster:
            await until_whole(cluster, STARTED_WITHIN_S)
            writing = asyncio.create_task(cluster.write())
            for cut_s in (5, 20, 50):
                hosts.partition(MINORITY, MAJORITY)
                await asyncio.sleep(cut_s)
                hosts.heal()
                took_s = await until_whole(cluster, WHOLE_WITHIN_S)
                print(f"{profile}: cut for {cut_s} s, whole after {took_s:.1f} s")
            writing.cancel()
            assert await cluster.lost() == []
            assert len(cluster.acknowledged) > 100

    with Hosts(5) as hosts, ExitStack() as ending:
        cluster = HostedCluster(hosts, tmp_path, profile)
        for host in range(5):
            node = cluster.start(host)
            ending.callback(node.wait)
            ending.callback(node.send_signal, signal.SIGKILL)
        hosts.from_hub(play)
