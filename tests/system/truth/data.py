"""Finds out what has happened to the data, from the simulated disks and from real requests.

Each partition gets one marker key before the first fault. A node has a partition's data if its disk
has that key. Nothing here uses the dashboard's code.
"""

from __future__ import annotations

from functools import cache, partial
from itertools import count

from cluster.config import MS
from cluster.protocol.effects import Response
from cluster.protocol.messages import GetRequest, PutRequest, ReadResponse, WriteResponse
from cluster.protocol.store.ring import partition_of
from cluster.sim.simulator import World
from cluster.values.members import NodeId


@cache
def key_per_partition(prefix: str, partitions: int) -> dict[int, bytes]:
    keys: dict[int, bytes] = {}
    numbers = count()
    while len(keys) < partitions:
        key = f"{prefix}/{next(numbers)}".encode()
        keys.setdefault(partition_of(key, partitions), key)
    return keys


def marker_holders(world: World) -> dict[int, set[NodeId]]:
    """Return the nodes, running or not, whose disks have each partition's marker."""
    return {
        partition: {name for name, host in world.hosts.items() if host.disk.record(partition, key)}
        for partition, key in key_per_partition("marker", world.config.ring.partitions).items()
    }


class Requests:
    """Requests to every partition through one node. The sets grow as the responses arrive."""

    def __init__(self, world: World, node: NodeId) -> None:
        self._world = world
        self.node = node
        self.read: set[int] = set()
        """The partitions whose marker a read has returned."""
        self.written: set[int] = set()
        """The partitions that have acknowledged a write."""

    def read_markers(self) -> None:
        for partition, key in self._keys("marker").items():
            self._send(partition, GetRequest(key))

    def write(self, prefix: str) -> None:
        for partition, key in self._keys(prefix).items():
            self._send(partition, PutRequest(key, b"x", "text/plain", {}))

    def _send(self, partition: int, request: GetRequest | PutRequest) -> None:
        """Send a request after a short delay, because a burst would overflow a master's queue."""
        on_response = partial(self._on_response, partition)
        self._world.after(
            partition * 8 * MS, lambda: self._world.ask(self.node, request, on_response)
        )

    def _keys(self, prefix: str) -> dict[int, bytes]:
        return key_per_partition(prefix, self._world.config.ring.partitions)

    def _on_response(self, partition: int, response: Response | None) -> None:
        if isinstance(response, ReadResponse) and response.versions.siblings:
            self.read.add(partition)
        elif isinstance(response, WriteResponse) and response.outcome == "ok":
            self.written.add(partition)
