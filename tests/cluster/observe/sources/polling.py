"""Helpers that read a cluster or a recording."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing, suppress

import msgspec

from cluster.facts.node import MetricsReported
from cluster.observe.fold.fold import fold
from cluster.observe.sources.live import ClockUs, LiveSource, NodeConnection
from cluster.observe.sources.polled import SETTLED_S, read_cluster, watch_cluster
from cluster.observe.view.model import ClusterView
from cluster.runtime.clock import now as now_us
from cluster.values.members import Address, NodeId


async def wait_for_facts(source: LiveSource, timeout_s: float) -> None:
    """Wait until the source has facts to drain, for at most `timeout_s` seconds."""
    with suppress(TimeoutError):
        async with asyncio.timeout(timeout_s):
            while not source._buffer:  # noqa: ASYNC110
                await asyncio.sleep(0.005)


def recorded_clock(view: ClusterView) -> int:
    """Return the time of the last fact."""
    return view.at


class ClusterSnapshot(msgspec.Struct, frozen=True):
    view: ClusterView
    at: int
    unreachable: tuple[Address, ...]
    """Known HTTP addresses that did not respond."""


async def take_cluster_snapshot(
    addresses: Sequence[Address],
    *,
    timeout_s: float = 2.0,
    needs_metrics: bool = True,
    now: ClockUs = now_us,
) -> ClusterSnapshot:
    """Connect to every node once, and return a view built from the nodes' snapshots.

    If `needs_metrics` is true, also wait for each node's first metrics report. The function returns when
    every known address has responded or failed, or after `timeout_s` seconds.
    """
    source = LiveSource(addresses, now)
    view = ClusterView()
    pulsed: set[NodeId] = set()
    deadline = asyncio.get_running_loop().time() + timeout_s
    source.start()
    try:
        while (remaining_s := deadline - asyncio.get_running_loop().time()) > 0:
            await wait_for_facts(source, min(remaining_s, 0.1))
            facts = source.drain()
            view = fold(view, facts)
            pulsed |= {fact.node for fact in facts if isinstance(fact.payload, MetricsReported)}
            if all(
                _has_result(connection, pulsed, needs_metrics=needs_metrics)
                for connection in source.connections()
            ):
                break
        unreachable = tuple(
            connection.address
            for connection in source.connections()
            if not connection.open and not source.is_node_connected_at_other_address(connection)
        )
    finally:
        await source.close()
    return ClusterSnapshot(view, now(), unreachable)


def _has_result(
    connection: NodeConnection, nodes_with_metrics: set[NodeId], *, needs_metrics: bool
) -> bool:
    if not connection.open:
        return bool(connection.refused)
    return connection.name is not None and (
        not needs_metrics or connection.name in nodes_with_metrics
    )


async def poll_once(
    address: str, settle_s: float = SETTLED_S, on_response: Callable[[], None] = lambda: None
) -> tuple[ClusterView, int, str]:
    """Read an external cluster's state with `read_cluster`. Return the cluster view, the time of
    the poll and the error message, which is empty on success.
    """
    result = await read_cluster(address, settle_s, on_response)
    return result.view, result.at, result.error


async def poll_forever(address: str) -> AsyncGenerator[tuple[ClusterView, int, str]]:
    """Poll an external cluster repeatedly with `watch_cluster`. After each poll, yield the cluster
    view, the time and the error message, which is empty on success.
    """
    async with aclosing(watch_cluster(address)) as results:
        async for result in results:
            yield result.view, result.at, result.error
