"""Helpers for the scripted tests of the `failover` architecture."""

from __future__ import annotations

from cluster.protocol.inputs import Request
from cluster.protocol.messages import WriteResponse
from tests.cluster.node.masters.small_cluster import FOUNDERS, Mastered
from tests.system.procedures.simulated import run_with_json


def write(cluster: Mastered, node: str, request: Request) -> None:
    """Send a write that must be acknowledged, and let the master replicate it."""
    response = cluster.ask(node, request)
    assert isinstance(response, WriteResponse)
    assert response.outcome == "ok"
    cluster.wait(0.05)


def discard_counts(cluster: Mastered) -> list[int]:
    """Return the number of keys with discarded writes on n1 to n5."""
    return [cluster.node(name).policy.discarded_writes() for name in FOUNDERS]


def strict_status(cluster: Mastered, node: str = "n1") -> tuple[int, set[str]]:
    """Return the exit status of `status --strict`, and the subcodes that it reports."""
    address = cluster.world.host(node).http_address
    exit_status, report = run_with_json(cluster.world, "status", address, "--strict")
    return exit_status, {each["subcode"] for each in (*report["reasons"], *report["notices"])}
