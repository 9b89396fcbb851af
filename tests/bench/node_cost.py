"""Measures a node's start-up time, and its memory, CPU time and traffic while it is idle.

    python -m tests.bench.node_cost [--starts 8] [--idle 10] [--nodes 5] [--beside]

`--beside` only compares the memory of idle nodes with that of `tests.bench.bare.server`.

The benchmark reads CPU time and memory from /proc, so it requires Linux. No observer is connected
during the idle measurement. The nodes' own traffic counters are read from their fact logs
afterwards.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
import tempfile
from asyncio.subprocess import PIPE
from pathlib import Path
from time import monotonic

from cluster.config import ProfileName
from cluster.facts.node import MetricsReported
from cluster.lab.cluster import Lab, LabOptions
from cluster.lab.lab_facts import LabFactEmitter
from cluster.lab.processes import ANY_PORT, NodeLaunchOptions, start_node
from cluster.runtime.http_api.http_client import HttpApiClient
from cluster.runtime.process import kill_child
from cluster.values.members import Address, NodeId
from tests.bench.figures import figure

TICKS_PER_S = os.sysconf("SC_CLK_TCK")
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


def cpu_s(pid: int) -> float:
    """Return the CPU time that a process has used, in seconds."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / TICKS_PER_S


def resident_mb(pid: int) -> float:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * PAGE_BYTES / 1e6


async def starts(repeats: int) -> bool:
    """Start one node at a time, each with a new data directory, and measure its start-up."""
    took: list[float] = []
    resident: list[float] = []
    for _ in range(repeats):
        with tempfile.TemporaryDirectory() as data:
            start = NodeLaunchOptions(
                name=NodeId("n1"),
                data=data,
                cluster="bench",
                profile="lan",
                gossip=ANY_PORT,
                http_address=ANY_PORT,
            )
            begin = monotonic()
            process = await start_node(start, lambda _: None)
            took.append(monotonic() - begin)
            resident.append(resident_mb(process.pid))
            process.kill()
            await process.wait_for_exit_reason()
    ok = figure("one node: ready", took, "s", budget=0.7)
    return figure("one node, alone: resident", resident, "MB", budget=40.0) and ok


async def idle(profile: ProfileName, nodes: int, seconds: float) -> bool:
    """Measure a converged cluster that has no clients and no observers."""
    lab = Lab(LabOptions(nodes=nodes, profile=profile), LabFactEmitter(lambda _: None))
    try:
        ready = await lab.start()
        await asyncio.sleep(5)  # Exclude the work of start-up.
        before = {node.pid: cpu_s(node.pid) for node in ready}
        begin = monotonic()
        await asyncio.sleep(seconds)
        took = monotonic() - begin
        cpu = [100 * (cpu_s(node.pid) - before[node.pid]) / took for node in ready]
        resident = [resident_mb(node.pid) for node in ready]
        sent = [await bytes_per_s(node.http_address, seconds) for node in ready]
    finally:
        await lab.stop()
    of = f"idle node of {nodes}, {profile} profile"
    strict = profile == "lan"
    return all(
        [
            figure(f"{of}: resident", resident, "MB", budget=40.0),
            figure(f"{of}: CPU", cpu, "%", budget=1.0 if strict else None),
            figure(f"{of}: sent", sent, "kB/s", budget=2.0 if strict else None),
        ]
    )


async def memory_beside_bare(nodes: int, seconds: float) -> None:
    """Compare the memory of each node of an idle cluster with that of an idle aiohttp server with
    LMDB.
    """
    with (
        tempfile.TemporaryDirectory() as bytecode
    ):  # A process that compiles its modules retains some of the compiler's memory.
        os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
        os.environ["PYTHONPYCACHEPREFIX"] = bytecode
        await _memory(nodes, 0)
        for name, values, unit in await _memory(nodes, seconds):
            figure(name, values, unit)


async def _memory(nodes: int, seconds: float) -> list[tuple[str, list[float], str]]:
    server = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "tests.bench.bare.server", stdin=PIPE, stdout=PIPE
    )
    lab = Lab(LabOptions(nodes=nodes, profile="lan"), LabFactEmitter(lambda _: None))
    try:
        assert server.stdout is not None
        await server.stdout.readline()
        ready = await lab.start()
        await asyncio.sleep(seconds)
        least = resident_mb(server.pid)
        resident = [resident_mb(node.pid) for node in ready]
    finally:
        await lab.stop()
        await kill_child(server)
    ratios = [each / least for each in resident]
    return [
        ("a minimal aiohttp server with LMDB: resident", [least], "MB"),
        (f"idle node of {nodes}: resident", resident, "MB"),
        ("an idle node's memory relative to a minimal aiohttp server with LMDB", ratios, "times"),
    ]


async def bytes_per_s(window: Address, seconds: float) -> float:
    """Return a node's recent send rate in kB/s, computed from its own counters."""
    async with HttpApiClient(window) as client:
        fact, _ = await client.snapshot()
        sent = elapsed_us = 0
        async for facts in client.stream_facts((fact.epoch, 0)):
            for each in facts:
                metrics_report = each.payload
                if (
                    isinstance(metrics_report, MetricsReported)
                    and each.at > fact.at - seconds * 1e6
                ):
                    sent += metrics_report.bytes_out
                    elapsed_us += metrics_report.interval_us
            if facts[-1].seq >= fact.seq:
                break
    return sent / max(1, elapsed_us) * 1_000


async def main() -> int:
    if sys.platform != "linux":
        print("node_cost reads /proc and runs on Linux only", file=sys.stderr)
        return 2
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--starts", type=int, default=8)
    parser.add_argument("--idle", type=float, default=10.0, metavar="SECONDS")
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--beside", action="store_true")
    args = parser.parse_args()
    if args.beside:
        await memory_beside_bare(args.nodes, args.idle)
        return 0
    ok = await starts(args.starts)
    ok &= await idle("lan", args.nodes, args.idle)
    ok &= await idle("demo", args.nodes, args.idle)
    return 0 if ok else 1


if __name__ == "__main__":
    raise SystemExit(asyncio.run(main()))
