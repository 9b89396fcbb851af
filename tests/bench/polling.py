"""Measures the cost of inspecting a Redis Cluster, against baselines from the same run.

    python -m tests.bench.polling [--only status,dashboard,large] [--nodes 30] [--seconds 20]

status: `masterless status` on real nodes, divided by starting Python and importing redis-py's asyncio
client. `redis-cli --cluster check` is printed for comparison.

dashboard: The commands that the healthy nodes receive from a dashboard on a 120x36 pseudo-terminal,
and the dashboard's CPU time divided by that of the bare Textual app in `tests.bench.dashboard`.

large: The exit status, the requests and the peak memory of `status` on a mock of 1,000 nodes.

Prints one JSON line per figure (`tests.bench.figures`), and exits with status 1 if a budget is
exceeded.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from tests.bench.dashboard import ROOT, drain, environment, processor_s, spawn
from tests.bench.figures import figure
from tests.masterless.adapters.redis.large import LargeCluster
from tests.masterless.adapters.redis.servers import CLI, MISSING, Servers, polling_commands

COMMAND = str(ROOT / "masterless/__main__.py")
STATUS_RATIO_MAX = 1.5
COMMANDS_PER_S_MAX = 1.5
DASHBOARD_RATIO_MAX = 2.0
WARM_UP_S = 10.0
"""Seconds that a dashboard runs before it is measured, so that its start-up is excluded."""


class Cost(NamedTuple):
    elapsed_s: float
    cpu_s: float
    peak_mb: float
    exit_status: int


def run(*argv: str) -> Cost:
    began = time.perf_counter()
    with subprocess.Popen(argv, env=environment(), stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    return Cost(
        time.perf_counter() - began, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1_024,
        os.waitstatus_to_exitcode(status),
    )  # fmt: skip


def create_cluster(servers: Servers, size: int) -> str:
    """Start a Redis Cluster in which each master has one replica, and return the first node's
    address.
    """
    for _ in range(size):
        servers.begin("cluster-node-timeout 15000", "repl-diskless-sync-delay 0")
    hosts = [f"127.0.0.1:{port}" for port in servers.ports]
    options = ["--cluster-replicas", "1", "--cluster-yes"]
    subprocess.run(
        [str(CLI), "--cluster", "create", *hosts, *options], check=True, capture_output=True
    )
    for port in servers.ports:
        servers.until(port, "slave", "CLUSTER", "NODES", times=size // 2)
        servers.until(port, "cluster_state:ok", "CLUSTER", "INFO")
    return hosts[0]


def measure_status(address: str, rounds: int) -> bool:
    commands = {
        "importing the client": (sys.executable, "-c", "import redis.asyncio"),
        "status": (sys.executable, COMMAND, "status", f"redis://{address}"),
        "redis-cli --cluster check": (str(CLI), "--cluster", "check", address),
    }
    # Discard the first round, which is a warm-up that fills Python's bytecode cache.
    results = [[run(*argv) for argv in commands.values()] for _ in range(rounds + 1)][1:]
    if any(cost.exit_status for costs in results for cost in costs):
        raise SystemExit("a command failed on the healthy cluster")
    for index, name in enumerate(commands):
        figure(name, [costs[index].elapsed_s for costs in results], "s")
    name = "status divided by importing the client"
    figure(f"{name}, CPU time", [ours.cpu_s / base.cpu_s for base, ours, _ in results], "times")
    figure(
        "status divided by redis-cli", [a.elapsed_s / b.elapsed_s for _, a, b in results], "times"
    )
    ratios = [ours.elapsed_s / base.elapsed_s for base, ours, _ in results]
    return figure(name, ratios, "times", budget=STATUS_RATIO_MAX, worst=False)


def measure_terminal_app(
    argv: list[str], seconds: float, count: Callable[[], int] = lambda: 0
) -> tuple[float, float]:
    """Run a program on a pseudo-terminal. Return its CPU usage as a percentage of one core, and the
    growth per second of the counter that the callback `count` reads.
    """
    pid, terminal = spawn(argv)

    def sample_after(delay_s: float) -> tuple[float, float, int]:
        deadline = time.monotonic() + delay_s
        while time.monotonic() < deadline:
            drain(terminal, 0.1)
        return time.monotonic(), processor_s(pid), count()

    try:
        first, last = sample_after(WARM_UP_S), sample_after(seconds)
        if os.waitpid(pid, os.WNOHANG)[0]:
            raise SystemExit(f"{argv} exited during the measurement")
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
    finally:
        os.close(terminal)
    elapsed_s = last[0] - first[0]
    return 100 * (last[1] - first[1]) / elapsed_s, (last[2] - first[2]) / elapsed_s


def measure_dashboard(servers: Servers, address: str, seconds: float) -> bool:
    bare, _ = measure_terminal_app(
        ["-m", "tests.bench.dashboard", "--child", "bare", "--seconds", "3600"], seconds / 2
    )
    ours, commands = measure_terminal_app(
        [COMMAND, "inspect", f"redis://{address}"], seconds, lambda: polling_commands(servers)
    )
    figure("bare Textual", [bare], "% of a core")
    figure("dashboard", [ours], "% of a core")
    rate = commands / len(servers.ports) - 1 / seconds
    kept = figure("commands per node", [rate], "per second", budget=COMMANDS_PER_S_MAX)
    name = "dashboard divided by bare Textual, CPU time"
    return kept & figure(name, [ours / bare], "times", budget=DASHBOARD_RATIO_MAX)


async def measure_large_cluster() -> bool:
    async with LargeCluster(1_000) as cluster:
        address = f"redis://127.0.0.1:{cluster.ports[-1]}"
        cost = await asyncio.to_thread(run, sys.executable, COMMAND, "status", address)
    figure("1,000 nodes: status", [cost.cpu_s], "s of CPU time")
    figure("1,000 nodes: peak memory", [cost.peak_mb], "MB")
    figure("1,000 nodes: commands", [cluster.commands.total()], "commands")
    return figure("1,000 nodes: exit status", [cost.exit_status], "", budget=0)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="status,dashboard,large")
    parser.add_argument("--nodes", type=int, default=30)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--seconds", type=float, default=20.0)
    options = parser.parse_args()
    kept = True
    if "status" in options.only or "dashboard" in options.only:
        if CLI is None:
            raise SystemExit(MISSING)
        with tempfile.TemporaryDirectory(prefix="masterless-bench-") as directory:
            servers = Servers(Path(directory))
            try:
                address = create_cluster(servers, options.nodes)
                if "status" in options.only:
                    kept &= measure_status(address, options.rounds)
                if "dashboard" in options.only:
                    kept &= measure_dashboard(servers, address, options.seconds)
            finally:
                servers.end()
    if "large" in options.only:
        kept &= asyncio.run(measure_large_cluster())
    return 0 if kept else 1


if __name__ == "__main__":
    sys.exit(main())
