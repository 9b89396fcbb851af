"""Measures the cost of decoding the traffic between the nodes of `mix`. It requires Elixir.

    python -m tests.bench.tap [--only calls,large,flood] [--rounds 3] [--seconds 3]

calls: `GenServer.call`s per second between two nodes, with 1 and with 50 callers, divided by the
rate through the same proxies without decoding. The two clusters run in turn.

large: The growth of this process's peak memory while messages of 100 MB pass in both directions.

flood: The connections that are lost, and the longest pause of the proxies, while one of three nodes
sends casts as fast as it can for twice its `net_ticktime`.

Prints one JSON line per figure (`tests.bench.figures`), and exits with status 1 if a budget is
exceeded.
"""

from __future__ import annotations

import argparse
import asyncio
import resource
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from cluster.lab.beam.options import SHORT_TICK_S
from cluster.runtime.process import run
from tests.bench.figures import figure
from tests.masterless.adapters.erlang.tap.nodes import TrafficNodes

RATE_RATIO_MIN = 0.8
GROWTH_MB_MAX = 50


async def call_rate(nodes: TrafficNodes, callers: int, seconds: float) -> tuple[int, float]:
    """Return the calls per second, and this process's CPU time per call in microseconds."""
    began = time.process_time()
    rate = int(await nodes.evaluate(f"Traffic.calls_per_second({callers}, {seconds * 1000:.0f})"))
    nodes.tap.decode_for(60)
    return rate, (time.process_time() - began) * 1e6 / (rate * seconds)


async def measure_calls(tapped: TrafficNodes, folder: Path, rounds: int, seconds: float) -> bool:
    plain = TrafficNodes(folder, nodes=3)
    plain.lab.network.capture = None
    passed = True
    async with plain.running():
        for callers in (1, 50):
            results: dict[str, list[tuple[int, float]]] = {"with": [], "without": []}
            for _ in range(rounds):
                results["with"].append(await call_rate(tapped, callers, seconds))
                results["without"].append(await call_rate(plain, callers, seconds))
            for label, samples in results.items():
                name = f"{callers} callers {label} decoding"
                figure(name, [rate for rate, _ in samples], "calls/s")
                figure(f"{name}, CPU time", [cost for _, cost in samples], "us/call")
            ratios = [a[0] / b[0] for a, b in zip(*results.values(), strict=True)]
            figure(f"{callers} callers, with divided by without", ratios, "ratio")
            passed &= median(ratios) >= RATE_RATIO_MIN
    return passed


def peak_memory_mb() -> float:
    unit = 1 if sys.platform == "darwin" else 1_024
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * unit / 1e6


async def measure_large(nodes: TrafficNodes) -> bool:
    before = peak_memory_mb()
    is_intact = await nodes.evaluate("Traffic.echo_bytes(100_000_000)") == "true"
    growth = peak_memory_mb() - before
    return figure("memory for 100 MB messages", [growth], "MB", budget=GROWTH_MB_MAX) and is_intact


async def measure_flood(nodes: TrafficNodes) -> bool:
    flood = asyncio.create_task(nodes.evaluate(f"Traffic.flood({2_000 * SHORT_TICK_S})"))
    first = len(nodes.reports.totals)
    pauses: list[float] = []
    while not flood.done():
        began = time.monotonic()
        await asyncio.sleep(0.01)
        pauses.append((time.monotonic() - began - 0.01) * 1_000)
    rates = [
        sum(link.messages for link in totals.links) * 1e6 / totals.interval_us
        for totals in nodes.reports.totals[first:]
    ]
    figure("flood", rates, "messages/s")
    figure("pauses of the proxies in the flood", pauses, "ms")
    return figure("connections lost in the flood", [int(flood.result())], "connections", budget=0)


async def measure(args: argparse.Namespace, folder: Path) -> bool:
    parts, passed = args.only.split(","), True
    async with TrafficNodes(folder / "tapped", nodes=3).running() as nodes:
        if "large" in parts:
            passed &= await measure_large(nodes)
        if "calls" in parts:
            passed &= await measure_calls(nodes, folder / "plain", args.rounds, args.seconds)
        if "flood" in parts:
            passed &= await measure_flood(nodes)
    fallbacks = nodes.reports.modes - {"decoded", "sampled"}
    return figure("fallbacks to counters", [len(fallbacks)], "modes", budget=0) and passed


def main() -> int:
    parser = argparse.ArgumentParser(description="Measure the cost of decoding in mix")
    parser.add_argument("--only", default="calls,large,flood")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        return 0 if run(measure(args, Path(folder))) else 1


if __name__ == "__main__":
    sys.exit(main())
