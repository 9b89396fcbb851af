"""Tests that nodes report which kind of traffic a firewall drops. The firewall rules exist only in
the test's own network namespaces.
"""

from __future__ import annotations

import asyncio
from contextlib import ExitStack, suppress
from pathlib import Path
from time import monotonic

import pytest

from cluster.runtime.http_api.http_client import HttpApiError
from cluster.values.snapshot import PathProblemKind
from tests.system.real.hosts import STARTED_WITHIN_S, HostedCluster, Hosts, needs_hosts, run

pytestmark = [pytest.mark.slow, pytest.mark.real, needs_hosts]

REPORTED_WITHIN_S = 45.0
RULES: dict[str, tuple[PathProblemKind, str]] = {
    "tcp-dropped": ("tcp-blocked", "meta l4proto tcp drop"),
    "tcp-rejected": ("tcp-blocked", "meta l4proto tcp reject with tcp reset"),
    "udp-dropped": ("udp-blocked", "meta l4proto udp drop"),
    "large-dropped": ("mtu-too-small", "meta length > 1200 drop"),
}


async def wait_for_problems(
    cluster: HostedCluster, expected: set[tuple[str, str]], *, large_writes: bool
) -> None:
    """Poll n1 until it reports exactly the expected network problems, as (peer, kind) pairs. Fail
    if n1 reports a different problem first.
    """
    began = monotonic()
    while True:
        if large_writes:
            with suppress(HttpApiError):
                await cluster.clients[0].put(f"large-{monotonic()}", bytes(8_000))
        _, snapshot = await cluster.clients[0].snapshot()
        reported = {(problem.peer, problem.kind) for problem in snapshot.path_problems}
        if reported == expected:
            print(f"{expected or 'no problem'} after {monotonic() - began:.1f} s")
            return
        assert not expected or not reported, reported
        assert monotonic() - began < REPORTED_WITHIN_S, reported
        await asyncio.sleep(0.3)


@pytest.mark.parametrize("profile", ["demo", pytest.param("lan", marks=pytest.mark.sweep)])
@pytest.mark.parametrize("firewall", RULES)
def test_problem_is_reported_until_the_firewall_rule_is_removed(
    firewall: str, profile: str, tmp_path: Path
) -> None:
    kind, rule = RULES[firewall]
    large_writes = kind == "mtu-too-small"

    async def scenario() -> None:
        async with cluster:
            async with asyncio.timeout(STARTED_WITHIN_S):
                while await cluster.alive() != [2, 2]:  # noqa: ASYNC110
                    await asyncio.sleep(0.2)
            for name, other in zip(hosts.names, reversed(hosts.addresses), strict=True):
                chain = f"chain arriving {{ type filter hook input priority 0; ip saddr {other} {rule}; }}"
                run("ip", "netns", "exec", name, "nft", f"table ip cut {{\n{chain}\n}}")
            await wait_for_problems(cluster, {("n2", kind)}, large_writes=large_writes)
            hosts.heal()
            await wait_for_problems(cluster, set(), large_writes=large_writes)

    with Hosts(2) as hosts, ExitStack() as cleanup:
        cluster = HostedCluster(hosts, tmp_path, profile)
        for host in range(2):
            node = cluster.start(host)
            cleanup.callback(node.wait)
            cleanup.callback(node.kill)
        hosts.from_hub(scenario)
