"""Compares `masterless status` with running `nodetool status` on each of four real Cassandra nodes.

    python -m tests.bench.cassandra_status [--rounds 3]

nodetool runs on one node after the other, without the time that SSH would add. Prints one JSON line
per figure (`tests.bench.figures`), and exits with status 1 if `status` takes more than a third of
nodetool's time.
"""

from __future__ import annotations

import argparse
import asyncio
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.bench.figures import figure
from tests.masterless.adapters.cassandra.cql import start_cluster
from tests.masterless.adapters.cassandra.drill import Drill
from tests.masterless.adapters.cassandra.servers import MISSING, MISSING_REASON, Servers

COMMAND = str(Path(__file__).parents[2] / "masterless/__main__.py")
RATIO_MAX = 1 / 3


def measure(servers: Servers, rounds: int) -> bool:
    command = [sys.executable, COMMAND, "status", Drill(servers).address]
    ours: list[float] = []
    theirs: list[float] = []
    for _ in range(rounds):
        began = time.perf_counter()
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        middle = time.perf_counter()
        for number in servers.processes:
            servers.nodetool(number, "status", "shop")
        ours.append(middle - began)
        theirs.append(time.perf_counter() - middle)
    figure("status", ours, "s")
    figure("nodetool status on every node", theirs, "s")
    ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
    return figure("status divided by nodetool", ratios, "times", budget=RATIO_MAX, worst=False)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    if MISSING:
        raise SystemExit(f"the benchmark {MISSING_REASON}")
    with tempfile.TemporaryDirectory() as directory:
        servers = Servers(Path(directory))
        try:
            asyncio.run(start_cluster(servers))
            return 0 if measure(servers, rounds) else 1
        finally:
            servers.close()


if __name__ == "__main__":
    sys.exit(main())
