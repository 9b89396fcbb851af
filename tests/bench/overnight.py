"""Compares a demo that has a night's state with a fresh demo, on real nodes. It requires Linux.

    python -m tests.bench.overnight [--rounds 3] [--share 1.0]

The demo's own workloads run at full speed for long enough to fill everything that can grow: the
receipts of the keys, the nodes' archives of receipts, and the rooms' calls and feeds. Every feed has
a subscriber meanwhile, because a room without subscribers doesn't publish.

Each round starts a fresh demo beside the old demo. In each demo in turn, it kills n4, restarts it
eight seconds later, and takes the recovery time that the dashboard would report.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from statistics import median

import masterless
from cluster.config import ARCHIVED_RECEIPTS_MAX, RECEIPTS_MAX, ROOM_CALLS_MAX, SECOND, RingConfig
from cluster.facts.envelope import Fact
from cluster.lab.demo import QUIZ_KEYS_MAX, Demo, DemoOptions
from cluster.observe.sources.live import LiveSource
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.wording.incident_summary import outage_and_recovery_us
from cluster.runtime import clock
from cluster.runtime.demo_workload import demo_room_names
from cluster.runtime.tasks import cancel_and_wait
from cluster.values.fault_actions import FaultAction
from cluster.values.members import NodeId
from cluster.values.rooms import room_topic
from masterless.cli.commands.plain import _ViewFeed
from tests.bench.figures import figure
from tests.bench.memory import resident_mb

RATIO_BUDGET = 1.5
MEMORY_BUDGET_MB = 600
DASHBOARD_MB = 168
"""Memory of a dashboard with a full history, as measured by `tests.bench.memory`."""
OPTIONS = DemoOptions().for_dashboard(None)
VICTIM = NodeId("n4")
DOWN_S = 8
SETTLE_S = 5
CONCURRENCY = 32


class ObservedDemo:
    def __init__(self) -> None:
        self.source = LiveSource()
        self.feed = _ViewFeed(self.source)
        self.demo = Demo(OPTIONS, self._on_fact)

    def _on_fact(self, fact: Fact) -> None:
        self.source.learn_address_from(fact)
        self.feed.launcher_facts.append(fact)

    async def measure_recovery_s(self) -> float:
        await asyncio.sleep(SETTLE_S)
        await self.demo.lab.apply("kill", VICTIM)
        await asyncio.sleep(DOWN_S)
        restarted_at = clock.now()
        await self.demo.apply_fault(FaultAction("start", (VICTIM,)))
        async with asyncio.timeout(120):
            while True:
                await asyncio.sleep(0.5)
                for incident in incident_accounts(self.feed.view, self.feed.now):
                    if VICTIM in incident.subjects and incident.ended > restarted_at:
                        _, recovery_us = outage_and_recovery_us([incident])
                        return recovery_us / SECOND


@asynccontextmanager
async def running_demo() -> AsyncGenerator[ObservedDemo]:
    observed = ObservedDemo()
    observed.source.start()
    folding = asyncio.create_task(observed.feed.run(stop_on_epipe=False))
    try:
        await observed.demo.start()
        await observed.demo.lab.wait_until_serving()
        yield observed
    finally:
        await cancel_and_wait(folding)
        await observed.demo.stop()
        await observed.source.close()


async def repeat(operation: Callable[[], Awaitable[None]], count: float) -> None:
    remaining = iter(range(int(count)))

    async def work() -> None:
        for _ in remaining:
            await operation()

    await asyncio.gather(*(work() for _ in range(CONCURRENCY)))


async def read_feed(client: masterless.AsyncClient, room: str) -> None:
    async with client.subscribe(room_topic(room)) as events:
        async for _ in events:
            pass


async def age(demo: Demo, share: float) -> None:
    """Run `share` of the operations after which the demo's state stops growing."""
    archived = ARCHIVED_RECEIPTS_MAX * OPTIONS.nodes / RingConfig().replicas
    writes = QUIZ_KEYS_MAX * RECEIPTS_MAX + archived
    await repeat(demo.workload._write_quiz_answer, share * writes)
    async with masterless.AsyncClient(list(demo.http_addresses_by_node().values())) as client:
        rooms = demo_room_names(OPTIONS.rooms)
        readers = [asyncio.create_task(read_feed(client, room)) for room in rooms]
        await repeat(demo.players._submit_answer, share * ROOM_CALLS_MAX * len(rooms))
        await cancel_and_wait(*readers)


def descendants_mb(pid: int) -> float:
    """Return the resident memory of a process's descendants. Shared pages count for each of them."""
    total = 0.0
    for listing in Path(f"/proc/{pid}/task").glob("*/children"):
        for child in map(int, listing.read_text().split()):
            total += resident_mb(child) + descendants_mb(child)
    return total


async def measure(rounds: int, share: float) -> bool:
    fresh_s: list[float] = []
    old_s: list[float] = []
    async with running_demo() as old:
        await asyncio.sleep(SETTLE_S)
        figure("memory without the dashboard, fresh", [descendants_mb(os.getpid())], "MB")
        await age(old.demo, share)
        figure("acknowledged writes", [old.demo.workload.acknowledged], "writes")
        old_mb = descendants_mb(os.getpid())
        figure("memory without the dashboard, old", [old_mb], "MB")
        for _ in range(rounds):
            async with running_demo() as fresh:
                fresh_s.append(await fresh.measure_recovery_s())
                old_s.append(await old.measure_recovery_s())
        audit = await old.demo.check_lost_writes()
    figure("recovery, fresh", fresh_s, "s")
    figure("recovery, old", old_s, "s")
    ratio = median(old_s) / median(fresh_s)
    kept = [
        figure("recovery, old divided by fresh", [ratio], "ratio", budget=RATIO_BUDGET),
        figure("memory in all, old", [old_mb + DASHBOARD_MB], "MB", budget=MEMORY_BUDGET_MB),
        figure("unreadable writes", [len(audit.unreadable_keys)], "writes", budget=0),
    ]
    return all(kept)


def main() -> int:
    parser = argparse.ArgumentParser(description="Compare an old demo with a fresh demo.")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--share", type=float, default=1.0, help="Fraction of a night's state")
    options = parser.parse_args()
    return 0 if asyncio.run(measure(options.rounds, options.share)) else 1


if __name__ == "__main__":
    sys.exit(main())
