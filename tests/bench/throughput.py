"""Measures the writes and reads per second of three real nodes, through the public Python client.

    python -m tests.bench.throughput [--rounds 5] [--seconds 3]

Each round starts a new cluster. `tests.bench.quorum` measures the same nodes without HTTP.
"""

from __future__ import annotations

import argparse
import asyncio
import tempfile
from pathlib import Path
from typing import Any

import masterless
from tests.bench.figures import figure
from tests.bench.quorum import VALUE, Running, drive, settled, start_nodes

CONCURRENT_REQUESTS = 32


async def measure(nodes: list[Running], seconds: float) -> dict[str, dict[str, Any]]:
    """Write new keys, and then read them back."""
    await settled(nodes)
    async with masterless.AsyncClient([node.window for node in nodes]) as client:

        async def put(number: int) -> bool:
            # The empty context declares a new key, so the client doesn't read it first.
            return (await client.put(f"user:{number}", VALUE, context="")).siblings == 1

        writes = await drive(CONCURRENT_REQUESTS, seconds, put)

        async def get(number: int) -> bool:
            return (await client.get(f"user:{number % writes['calls']}")).value == VALUE

        reads = await drive(CONCURRENT_REQUESTS, seconds, get)
    if writes["failed"] or reads["failed"]:
        raise SystemExit("a request returned a wrong result")
    return {"writes": writes, "reads": reads}


def run_round(seconds: float) -> dict[str, dict[str, Any]]:
    with tempfile.TemporaryDirectory(prefix="masterless-bench-") as root:
        nodes = start_nodes(Path(root), None)
        try:
            return asyncio.run(measure(nodes, seconds))
        finally:
            for node in nodes:
                node.process.kill()
                node.process.communicate()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=3.0)
    args = parser.parse_args()
    rounds = [run_round(args.seconds) for _ in range(args.rounds)]
    for kind in ("writes", "reads"):
        figure(kind, [each[kind]["per_s"] for each in rounds], "per second")
        figure(f"{kind}: p99", [each[kind]["p99_ms"] for each in rounds], "ms")


if __name__ == "__main__":
    main()
