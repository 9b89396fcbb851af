"""Asks the real `status` command what an operator would learn about a simulated cluster."""

from __future__ import annotations

from cluster.sim.simulator import World
from tests.system.procedures.simulated import run_with_json


def is_other_cluster_reported(world: World) -> bool:
    """Return whether `status --strict` names another cluster at every node, and fails. Only a
    cluster that knows the other one's address as a former member's may pass, if the other one fails.
    """
    has_failed = False
    for host in [host for host in world.hosts.values() if host.node is not None]:
        exit_status, report = run_with_json(world, "status", host.http_address, "--strict")
        findings = (*report["reasons"], *report["notices"])
        subcodes = {each["subcode"] for each in findings if each["word"] == "other-cluster"}
        if not subcodes or (exit_status != 1 and subcodes != {"former-seed"}):
            return False
        has_failed |= exit_status == 1
    return has_failed


def failure_subcodes(world: World) -> list[str]:
    """Return the subcodes for which `status --strict` fails at the first running node."""
    host = next(host for host in world.hosts.values() if host.node is not None)
    _, report = run_with_json(world, "status", host.http_address, "--strict")
    return [reason["subcode"] for reason in report["reasons"]]
