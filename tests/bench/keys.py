"""Compares the memory, start-up time and Merkle tree rebuild of a node with many keys and with a tenth as many.

    python -m tests.bench.keys [--keys 1000000] [--bytes 1000]

The benchmark fills each data directory through the storage layer, and then starts a node on it.
Memory means private memory (`RssAnon`), because the kernel can reclaim the mapped pages of the
store's file.

After each start, a node rebuilds its trees from the whole store. The rebuild is throttled in favour
of clients (`RepairConfig.build_pause_us`), so a million keys take several minutes.
"""

from __future__ import annotations

import argparse
import asyncio
import tempfile
from pathlib import Path
from random import Random
from time import monotonic

from msgspec import Struct

from cluster.config import LAN
from cluster.facts.node import NodeStarted, TreeRebuilt
from cluster.lab.processes import ANY_PORT, NodeLaunchOptions, start_node
from cluster.protocol.effects import PutRecord
from cluster.protocol.records.versions import Record, Sibling, Versions
from cluster.protocol.store.ring import partition_of
from cluster.runtime.http_api.http_client import HttpApiClient
from cluster.runtime.storage.store import Store
from cluster.values.members import NodeId
from tests.bench.figures import figure

NAME = NodeId("n1")
BATCH = 20_000


class Held(Struct):
    """The measurements of a node that stores a given number of keys."""

    ready_s: float
    rebuilt_s: float
    memory_mb: float


async def fill(data: Path, keys: int, size: int, name: NodeId = NAME) -> None:
    """Fill a data directory with test keys in the node's storage format, committing them in
    batches.
    """
    loop = asyncio.get_running_loop()
    partitions = LAN.ring.partitions
    store = Store(data, name, "bench", partitions)
    written = asyncio.Event()
    store.start(
        loop.call_soon,
        loop.call_soon_threadsafe,
        lambda _: written.set(),
        lambda *why: exit(str(why)),
    )
    value = Random(1).randbytes(size)
    for token, first in enumerate(range(0, keys, BATCH), start=1):
        rows: list[PutRecord] = []
        for number in range(first, min(first + BATCH, keys)):
            key = b"user:%010d" % number
            sibling = Sibling("n1.1.1", 1, value, "application/octet-stream", 1)
            record = Record(Versions({"n1.1.1": 1}, (sibling,)))
            rows.append(PutRecord(partition_of(key, partitions), key, record))
        written.clear()
        store.persist(token, tuple(rows))
        await written.wait()
    store.close()


def memory_mb(pid: int) -> float:
    """Return the private memory of a process, in megabytes."""
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("RssAnon"):
            return int(line.split()[1]) / 1_000
    raise SystemExit("Linux only")


async def hold(keys: int, size: int) -> Held:
    """Start a node on a data directory with the given number of keys, and wait until its trees are
    rebuilt.
    """
    with tempfile.TemporaryDirectory() as directory:
        data = Path(directory, NAME)
        await fill(data, keys, size)
        start = NodeLaunchOptions(
            name=NAME,
            data=str(data),
            cluster="bench",
            profile="lan",
            gossip=ANY_PORT,
            http_address=ANY_PORT,
        )
        began = monotonic()
        node = await start_node(start, lambda _: None)
        ready = monotonic() - began
        try:
            return Held(ready, await rebuilt(node.ready.http_address), memory_mb(node.pid))
        finally:
            node.kill()
            await node.wait_for_exit_reason()


async def rebuilt(window: str) -> float:
    """Return the seconds from the node's start until its Merkle trees are complete."""
    async with HttpApiClient(window) as client:
        fact, _ = await client.snapshot()
        began = fact.at
        async for facts in client.stream_facts((fact.epoch, 0)):
            for each in facts:
                if isinstance(each.payload, NodeStarted):
                    began = each.at
                elif isinstance(each.payload, TreeRebuilt):
                    return (each.at - began) / 1e6
    raise SystemExit("the node exited")


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--bytes", type=int, default=1_000)
    args = parser.parse_args()
    few, many = await hold(args.keys // 10, args.bytes), await hold(args.keys, args.bytes)
    for held, keys in ((few, args.keys // 10), (many, args.keys)):
        figure(f"{keys:,} keys: ready", [held.ready_s], "s")
        figure(f"{keys:,} keys: Merkle trees rebuilt", [held.rebuilt_s], "s")
        figure(f"{keys:,} keys: memory", [held.memory_mb], "MB")
    beside = "relative to a tenth of the keys"
    figure(f"restart {beside}", [many.ready_s / few.ready_s], "times")
    figure(f"rebuild of Merkle trees {beside}", [many.rebuilt_s / few.rebuilt_s], "times")
    figure(f"memory {beside}", [many.memory_mb / few.memory_mb], "times")


if __name__ == "__main__":
    asyncio.run(main())
