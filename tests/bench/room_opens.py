"""Compares the CPU time that three real nodes need to open 300 rooms with the time for ten times as many.

    python -m tests.bench.room_opens [--rooms 300] [--runs 3]

Each measurement uses a new cluster. A cost that doesn't depend on the number of rooms gives a ratio of 10.
"""

from __future__ import annotations

import argparse
import asyncio
import sys

from tests.bench.figures import figure
from tests.bench.node_cost import cpu_s
from tests.bench.rooms import settled
from tests.system.real.rooms.players import Players
from tests.system.real.stage import stage


async def cpu_s_to_open(rooms: int) -> float:
    async with stage(3) as on:
        await on.quiz.stop()
        await settled(on)
        pids = [on.lab.nodes.process(name).pid for name in on.lab.nodes.names()]
        players = Players(on.lab.addresses, on.lab.cluster, seed=1)
        before = sum(map(cpu_s, pids))
        await players.open(rooms)
        used = sum(map(cpu_s, pids)) - before
        await players.close()
    return used


async def main() -> int:
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--rooms", type=int, default=300)
    options.add_argument("--runs", type=int, default=3)
    asked = options.parse_args()
    few, many = [], []
    for _ in range(asked.runs):
        few.append(await cpu_s_to_open(asked.rooms))
        many.append(await cpu_s_to_open(10 * asked.rooms))
    figure(f"CPU time to open {asked.rooms} rooms", few, "s")
    figure(f"CPU time to open {10 * asked.rooms} rooms", many, "s")
    ratios = [large / small for small, large in zip(few, many, strict=True)]
    return 0 if figure("ten times the rooms", ratios, "times", budget=12, worst=False) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
