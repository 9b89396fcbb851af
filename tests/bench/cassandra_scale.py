"""Measures the CPU time of `masterless status` on mocks of large Cassandra clusters.

    python -m tests.bench.cassandra_scale [--nodes 3,60,120,200] [--tokens 256] [--rounds 3]

The baseline is a process that sends the same queries and only decodes the replies. A second, stricter
ratio leaves out the start-up of both processes, which is their time on the first cluster.

Prints one JSON line per figure (`tests.bench.figures`), and exits with status 1 if `status` takes
more than twice the baseline on 120 nodes or more.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import sys
import tempfile
from pathlib import Path
from statistics import median

from tests.bench.figures import figure
from tests.bench.polling import COMMAND, run
from tests.masterless.adapters.cassandra.large import LargeCluster

RATIO_MAX = 2.0
JUDGED_NODES_MIN = 120


async def cpu_s(*arguments: str) -> float:
    cost = await asyncio.to_thread(run, sys.executable, *arguments)
    if cost.exit_status:
        raise SystemExit(f"{' '.join(arguments)} exited with {cost.exit_status}")
    return cost.cpu_s


async def measure(size: int, tokens: int, rounds: int, plan: Path) -> list[tuple[float, float]]:
    """Return the CPU time of `status` and of the baseline in each round."""
    cluster, times = LargeCluster(size, tokens), []
    await cluster.start()
    try:
        for _ in range(rounds):
            cluster.queries.clear()
            ours = await cpu_s(COMMAND, "status", cluster.address)
            statements = {h: [s for to, s in cluster.queries if to == h] for h in cluster.hosts}
            await asyncio.to_thread(plan.write_text, json.dumps(statements))
            bare = ("-m", "tests.bench.bare.cassandra_client", str(cluster.port), str(plan))
            times.append((ours, await cpu_s(*bare)))
    finally:
        await cluster.close()
    return times


async def compare(sizes: list[int], tokens: int, rounds: int, plan: Path) -> bool:
    kept, start_up = True, None
    await measure(3, 1, 1, plan)  # Fill the bytecode cache.
    for size in sizes:
        times = await measure(size, tokens, rounds, plan)
        ours, theirs = zip(*times, strict=True)
        figure(f"status, {size} nodes", ours, "s")
        figure(f"decoding, {size} nodes", theirs, "s")
        name = f"status divided by decoding, {size} nodes"
        budget = RATIO_MAX if size >= JUDGED_NODES_MIN else None
        kept &= figure(name, [a / b for a, b in times], "times", budget=budget, worst=False)
        if start_up is None:
            start_up = median(ours), median(theirs)
        elif budget:
            ratios = [(a - start_up[0]) / (b - start_up[1]) for a, b in times]
            figure(f"{name}, without start-up", ratios, "times")
    return kept


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--nodes", type=lambda text: [*map(int, text.split(","))], default="3,60,120,200"
    )
    parser.add_argument("--tokens", type=int, default=256)
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        plan = Path(directory, "statements.json")
        return 0 if asyncio.run(compare(args.nodes, args.tokens, args.rounds, plan)) else 1


if __name__ == "__main__":
    sys.exit(main())
