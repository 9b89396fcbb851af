"""Lists the keys of a running simulation with the scan of the real client.

The scan reads the nodes directly instead of sending them inputs, so it never changes the course of the
simulation. It is therefore not part of a link, and a rewind doesn't repeat it.
"""

from __future__ import annotations

from time import perf_counter_ns
from typing import cast

from msgspec.structs import replace

from cluster.client.errors import RequestError
from cluster.client.failover import SendAttempt
from cluster.client.listing import KeyScan
from cluster.client.protocol import HttpReply, TransportError
from cluster.client.results import KeyList, ListGap
from cluster.node.node import Node
from cluster.protocol.inputs import KeyCoverageQuery, KeyPageQuery
from cluster.runtime.http_api.http import ServedNode
from cluster.sim.disk import Disk
from cluster.sim.http_routes import serve_without_event_loop
from cluster.sim.interactive.commands import KeyListStatus
from cluster.sim.simulator import World
from cluster.values.key_pages import KeyCoverage, KeyPage


class _ReadOnlyNode:
    """A stand-in for `ServedNode` that serves only the requests of a scan."""

    def __init__(self, node: Node, disk: Disk) -> None:
        self.config = node.config
        self._node, self._disk = node, disk

    async def request(self, query: KeyPageQuery | KeyCoverageQuery, /) -> KeyPage | KeyCoverage:
        with self._disk.without_reporting_corruption():
            response = self._node.lister.respond(query)
        if isinstance(response, KeyPage):
            return response
        damaged = {partition for partition, _ in self._disk.corrupt_partition_key_pairs()}
        return replace(response, damaged=response.damaged | damaged)


class SimulatedKeyScan:
    """A scan of all keys, which runs in slices between the other commands of the simulation."""

    def __init__(self, world: World) -> None:
        self.world = world
        self._status = KeyListStatus()
        seeds = tuple(host.http_address for host in world.hosts.values() if host.running)
        self._scan = KeyScan(seeds, b"", here=False, on_progress=self._on_progress).run()
        self._has_seeds = bool(seeds)
        self._result: HttpReply | TransportError | None = None

    def _on_progress(self, done: int, total: int) -> None:
        self._status = KeyListStatus(done, total)

    def advance(self, within_us: int) -> KeyListStatus:
        """Continue the scan for about `within_us` of real time."""
        if not self._has_seeds:
            return KeyListStatus(error="no node is running")
        deadline_ns = perf_counter_ns() + within_us * 1_000
        hosts = {str(host.http_address): host for host in self.world.hosts.values() if host.running}
        while True:
            try:
                attempt = self._scan.send(self._result)
            except StopIteration as end:
                return _final_status(end.value)
            except RequestError as error:
                return KeyListStatus(error=str(error))
            assert isinstance(attempt, SendAttempt), "a scan never pauses"
            host = hosts.get(attempt.address)
            if host is None or host.node is None:
                cause = ConnectionError("the node is not running")
                self._result = TransportError(attempt.address, "unreachable", cause, sent=False)
            else:
                node = cast("ServedNode", _ReadOnlyNode(host.node, host.disk))
                self._result = serve_without_event_loop(node, attempt.request)
            if perf_counter_ns() >= deadline_ns:
                return self._status


def _final_status(found: KeyList) -> KeyListStatus:
    keys = [key.encode() if isinstance(key, str) else key for key in found]
    gap = None if found.reason is None else ListGap(found.reason, found.detail)
    return KeyListStatus(keys=keys, gap=gap, unread=found.unread)
