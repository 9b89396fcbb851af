"""Counts the round trips that a slow link adds to `status`, for 30 Redis nodes behind SSH.

Each run is timed inside the command, from the end of the login to the command's return, so that it
excludes the start of Python. Exits with 1 if the medians differ by more than 12 round trips, or if
the slow link changes the result.
"""

from __future__ import annotations

import json
import sys
from statistics import median
from typing import Final

from tests.bench.drills.rig import MISSING, Rig, is_supported, run_isolated, until
from tests.bench.routes import bastion
from tests.bench.routes.bastion import Laptop, Sshd
from tests.bench.routes.slow_link import ROUND_TRIP_S, SLOW_ROUTE, start_slow_link
from tests.bench.routes.systems import RedisMasters

NODES, RUNS, ROUND_TRIPS_MAX = 30, 15, 12
_TIMED_STATUS: Final = """
import sys, time, masterless
import cluster.observe.sources.polled, masterless.adapters.redis.adapter, masterless.cli.text.status
from masterless.cli.commands import inspection
status = inspection.status_command
def timed(args):
    global started_at
    started_at = time.monotonic()
    return status(args)
inspection.status_command = timed
code = masterless.main(["status", "--json", "redis://10.0.0.11:6379", *sys.argv[1:]])
print(time.monotonic() - started_at)
sys.exit(code)
"""


def measure() -> bool:
    rig = Rig(NODES, 8)
    redis, laptop = RedisMasters(rig, None), Laptop(rig)
    redis.node_timeout_ms = 15_000  # The default `cluster-node-timeout` of Redis.
    Sshd(rig)
    start_slow_link()
    redis.create()
    until(redis.is_whole, "the cluster")
    direct = [sys.executable, "-c", _TIMED_STATUS]
    commands = {"direct": direct, "slow link": laptop.command(*direct, "--via", SLOW_ROUTE)}
    seconds: dict[str, list[float]] = {name: [] for name in commands}
    for _ in range(RUNS):
        for name, command in commands.items():
            # This raises RigError if `status` exits with a non-zero status.
            document, elapsed = rig.run(command).splitlines()
            assert sum(node["reporting"] for node in json.loads(document)["nodes"]) == NODES
            seconds[name].append(float(elapsed))
    for name, runs in seconds.items():
        print(f"{name}: median {median(runs):.3f} s, from {min(runs):.3f} to {max(runs):.3f} s")
    round_trips = (median(seconds["slow link"]) - median(seconds["direct"])) / ROUND_TRIP_S
    print(f"The link adds {round_trips:.1f} round trips of {ROUND_TRIP_S * 1000:.0f} ms.")
    return round_trips <= ROUND_TRIPS_MAX


def main() -> int | str:
    if sys.argv[1:] == ["--inside"]:
        return 0 if measure() else 1
    if not is_supported() or not bastion.is_installed() or not RedisMasters.is_installed():
        return f"{MISSING}, Redis, and OpenSSH's client and server"
    return run_isolated([sys.executable, "-m", "tests.bench.routes.latency", "--inside"])


if __name__ == "__main__":
    sys.exit(main())
