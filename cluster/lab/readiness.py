"""Poll the nodes of a local cluster to find out whether they are ready to serve clients."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from time import monotonic_ns
from typing import Final

from cluster.config import (
    ArchitectureConfig,
    RingConfig,
)
from cluster.facts.node import SnapshotTaken
from cluster.lab.processes import (
    LabNodes,
)
from cluster.lab.progress import TransferProgress
from cluster.protocol.store.ring import build_architecture_ring
from cluster.runtime.http_api.http_client import HttpApiError, LocalApiClient
from cluster.runtime.http_api.routes_monitoring import not_ready_reason
from cluster.util.undecodable import UNDECODABLE
from cluster.values.members import Address, MemberState, NodeId


async def is_serving(
    http_address: Address,
    expected_nodes: frozenset[NodeId],
    architecture: ArchitectureConfig,
    *,
    allow_absent_members: bool = False,
) -> bool:
    """Return whether a node is ready to serve clients in a cluster that consists of `expected_nodes`.

    The node's ring must have the expected members, and no partition transfer may be in progress. In
    an architecture with a master, the node must also know the master and see all other nodes as
    alive. If `allow_absent_members` is true, the cluster may have additional members that are not running.
    """
    snapshot = await _snapshot(http_address)
    if snapshot is None or snapshot.receiving:
        return False
    expected_members = frozenset(
        build_architecture_ring(architecture, RingConfig(), tuple(expected_nodes)).members
    )
    ring_members = frozenset(snapshot.ring.members)
    alive = {
        member.record.name
        for member in snapshot.members
        if member.record.state is MemberState.ALIVE
    }
    known = frozenset((*alive, snapshot.name))
    if allow_absent_members:
        ring_complete, members_visible = expected_members <= ring_members, expected_nodes <= known
    else:
        ring_complete = expected_members == ring_members
        members_visible = expected_nodes == known or architecture.kind == "masterless"
    # A newly elected master leads only after it has read the state of a majority.
    followed = snapshot.followed_master
    has_master = bool(followed.master) and (followed.master != snapshot.name or followed.leads)
    return ring_complete and members_visible and (has_master or architecture.kind == "masterless")


async def has_joined(http_address: Address) -> bool:
    """Return whether a node responds, and has found the cluster that it was started to join."""
    snapshot = await _snapshot(http_address)
    return snapshot is not None and _has_found_cluster(snapshot)


async def has_rejoined(http_address: Address) -> bool:
    """Return whether a restarted node responds, has found its cluster, and is ready for clients."""
    snapshot = await _snapshot(http_address)
    return snapshot is not None and _has_found_cluster(snapshot) and not not_ready_reason(snapshot)


def _has_found_cluster(snapshot: SnapshotTaken) -> bool:
    """A masterless node adds the other members to its ring a moment after it learns of them."""
    if snapshot.is_joining:
        return False
    return snapshot.architecture != "masterless" or len(snapshot.ring.members) > 1


async def fetch_master_term(http_address: Address) -> int:
    """Ask a node whether it is the master, and return its election term if so. Return 0 if the node
    is not the master or doesn't respond.

    If the architecture has no elections, the master's term is 1.
    """
    snapshot = await _snapshot(http_address)
    if snapshot is None or not snapshot.followed_master.leads:
        return 0
    return max(1, snapshot.followed_master.term)


async def has_no_hints(http_address: Address) -> bool:
    """Return whether a node responds and has no writes left to deliver by hinted handoff."""
    snapshot = await _snapshot(http_address)
    return snapshot is not None and not any(depth.count for depth in snapshot.hints)


async def wait_until_checks_pass(
    nodes: LabNodes, checks: Callable[[], Iterable[Awaitable[bool]]], timeout_ns: int
) -> bool:
    """Repeat the checks until all of them pass. Return False if no data has moved between the
    nodes for `timeout_ns`.
    """
    progress = TransferProgress()
    advanced_at = sampled_at = monotonic_ns()
    while not await _all_pass(checks()):
        if monotonic_ns() - sampled_at >= timeout_ns // PROGRESS_SAMPLES:
            requests = (_snapshot(node.http_address) for node in nodes.running())
            snapshots = await asyncio.gather(*requests)
            sampled_at = monotonic_ns()
            if progress.has_advanced_since_last_call(filter(None, snapshots)):
                advanced_at = sampled_at
            elif sampled_at - advanced_at >= timeout_ns:
                return False
        await asyncio.sleep(POLL_INTERVAL_S)
    return True


async def _all_pass(checks: Iterable[Awaitable[bool]]) -> bool:
    """Run the checks until one fails, so that polling takes little CPU time from busy nodes."""
    for check in checks:
        if not await check:
            return False
    return True


async def _snapshot(http_address: Address) -> SnapshotTaken | None:
    """Fetch a node's snapshot, or return None if the request fails."""
    try:
        return (await LocalApiClient(http_address).snapshot())[1]
    except (HttpApiError, *UNDECODABLE):
        return None


PROGRESS_SAMPLES: Final = 20
"""Number of times that a wait checks for progress within its timeout."""
POLL_INTERVAL_S = 0.05
