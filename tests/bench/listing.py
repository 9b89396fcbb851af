"""Compares the cost of listing many keys with that of listing a tenth as many.

    python -m tests.bench.listing [--keys 100000] [--bytes 100] [--samples 5]

Two clusters of three nodes start on filled data directories, and are scanned in turn once they are
idle. The CPU time is that of the nodes and the client together. A node's heap is its private memory
(`RssAnon`), which is read after each partition. The benchmark requires Linux.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from time import monotonic, process_time, sleep
from typing import Final, NamedTuple

from cluster.values.members import NodeId
from masterless import Client
from tests.bench.figures import figure
from tests.bench.keys import fill, memory_mb
from tests.bench.node_cost import cpu_s
from tests.compat.release_nodes import Nodes, nodes_in
from tests.compat.support import ROOT, wait_until

NAMES: Final = ("n1", "n2", "n3")
IDLE_CPU_SHARE: Final = 0.03


class Scan(NamedTuple):
    nodes_cpu_s: float
    client_cpu_s: float
    elapsed_s: float
    heap_growth_mb: float
    """The largest growth on any node."""

    @property
    def cpu_s(self) -> float:
        return self.nodes_cpu_s + self.client_cpu_s


def nodes_cpu_s(nodes: Nodes) -> float:
    return sum(cpu_s(process.pid) for process in nodes.running.values())


def is_idle(nodes: Nodes) -> bool:
    """Return whether the nodes have finished their transfers and their Merkle trees."""
    before = nodes_cpu_s(nodes)
    sleep(3)
    return (nodes_cpu_s(nodes) - before) / 3 < IDLE_CPU_SHARE


@contextmanager
def filled_cluster(keys: int, size: int) -> Generator[Nodes]:
    with tempfile.TemporaryDirectory() as directory, nodes_in(Path(directory)) as nodes:
        for name in NAMES:
            asyncio.run(fill(Path(directory, name), keys, size, NodeId(name)))
        for name in NAMES:
            nodes.start(name, ROOT, "--cluster", "bench", "--profile", "lan")
        with Client(nodes.places["n1"]["window"]) as client:
            wait_until(lambda: is_idle(nodes) and _has_all_replicas(client), 1_200)
        yield nodes


def _has_all_replicas(client: Client) -> bool:
    return client.request("GET", "/keys/coverage").json()["replicas"] == len(NAMES)


def scan(nodes: Nodes, keys: int) -> Scan:
    heaps = {process.pid: memory_mb(process.pid) for process in nodes.running.values()}
    growths = [0.0]

    def sample_heaps(_done: int, _total: int) -> None:
        growths.extend(memory_mb(pid) - before for pid, before in heaps.items())

    with Client(nodes.places["n1"]["window"]) as client:
        nodes_before, client_before, began = nodes_cpu_s(nodes), process_time(), monotonic()
        listed = client.keys(on_progress=sample_heaps)
        client_s, elapsed_s = process_time() - client_before, monotonic() - began
    assert listed == [f"user:{number:010}" for number in range(keys)]
    return Scan(nodes_cpu_s(nodes) - nodes_before, client_s, elapsed_s, max(growths))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--bytes", type=int, default=100)
    parser.add_argument("--samples", type=int, default=5)
    args = parser.parse_args()
    tenth = args.keys // 10
    with filled_cluster(tenth, args.bytes) as few, filled_cluster(args.keys, args.bytes) as many:
        pairs = [(scan(few, tenth), scan(many, args.keys)) for _ in range(args.samples)]
    is_ok = True
    for keys, scans in zip((tenth, args.keys), zip(*pairs, strict=True), strict=True):
        figure(f"{keys:,} keys: CPU time of the nodes", [s.nodes_cpu_s for s in scans], "s")
        figure(f"{keys:,} keys: CPU time of the client", [s.client_cpu_s for s in scans], "s")
        figure(f"{keys:,} keys: elapsed", [s.elapsed_s for s in scans], "s")
        growths = [s.heap_growth_mb for s in scans]
        is_ok &= figure(f"{keys:,} keys: heap growth on a node", growths, "MB", budget=1)
    ratios = [large.cpu_s / small.cpu_s for small, large in pairs]
    is_ok &= figure(
        "CPU time relative to a tenth of the keys", ratios, "times", budget=12, worst=False
    )
    return 0 if is_ok else 1


if __name__ == "__main__":
    sys.exit(main())
