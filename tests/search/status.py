"""Asks the real `status` command what an operator would learn about a simulated cluster."""

from __future__ import annotations

from cluster.sim.simulator import World
from tests.procedures.simulated import run_with_json


def is_other_cluster_reported(world: World) -> bool:
    """Return whether `status --strict` fails at every node, and names another cluster."""
    for host in [host for host in world.hosts.values() if host.node is not None]:
        exit_status, report = run_with_json(world, "status", host.http_address, "--strict")
        codes = {each["word"] for each in (*report["reasons"], *report["notices"])}
        if exit_status != 1 or "other-cluster" not in codes:
            return False
    return True
