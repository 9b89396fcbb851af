"""The connections through which the workloads send requests to the nodes."""

from __future__ import annotations

import os
import time
from typing import Final, Literal, Protocol

from msgspec import Struct

from cluster.lab.processes import NodeAddresses
from cluster.protocol.messages import PutRequest, ReadResponse, WriteResponse
from cluster.protocol.records.receipts import ID_BYTES, WriteId
from cluster.runtime.http_api.client import PeerClient
from cluster.values.members import Address, NodeId
from cluster.values.replicas import Context

PutResult = Literal["acknowledged", "refused", "maybe"]


class QuorumReadResult(Struct, frozen=True):
    """The result of a quorum read. It contains the key's concurrent values and their causal
    context. There are no values if the key doesn't exist.
    """

    values: tuple[bytes, ...]
    context: Context


class PlayerConnections(Protocol):
    """The workload's connections to nodes. Network errors are returned as results, never raised."""

    async def put(self, node: NodeAddresses, key: str, value: bytes, context: Context) -> PutResult:
        """Write a value through one node, and return the outcome. The outcome "refused" means that
        the write was not applied, and "maybe" means that it might have been.
        """
        ...

    async def get(self, node: NodeAddresses, key: str) -> QuorumReadResult | None:
        """Read through one node. Return None if the read fails."""
        ...

    async def close(self) -> None: ...


CLIENT_TIMEOUT_S: Final = 0.7
"""Client timeout in seconds. It allows a coordinator to time out a replica and use a fallback node.
"""
UNSURE_WRITES_MAX: Final = 4_096
"""Maximum number of writes with an unknown outcome whose identities are kept for a repeat."""
CONTENT_TYPE: Final = "text/plain"


class NodeConnections:
    """A pool with one pipelined connection per node. A connection is replaced when its node's
    address changes.
    """

    def __init__(self, cluster: str, timeout_s: float) -> None:
        self._cluster = cluster
        self._timeout_s = timeout_s
        self._clients: dict[NodeId, PeerClient] = {}

    def connection_to(self, name: NodeId, address: Address) -> PeerClient:
        """Return the connection to a node, creating a new one if its address has changed."""
        client = self._clients.get(name)
        if client is None or client.address != address:
            client = PeerClient(address, cluster=self._cluster, timeout_s=self._timeout_s)
            self._clients[name] = client
        return client

    async def close(self) -> None:
        clients, self._clients = self._clients, {}
        for client in clients.values():
            await client.close()


class PeerConnections:
    """An implementation of `PlayerConnections` that uses the nodes' gossip ports."""

    def __init__(self, cluster: str) -> None:
        self._connections = NodeConnections(cluster, CLIENT_TIMEOUT_S)
        self._unsure: dict[tuple[str, bytes], tuple[WriteId, int]] = {}
        """The identity and start time of each write with an unknown outcome, by key and value."""

    async def put(self, node: NodeAddresses, key: str, value: bytes, context: Context) -> PutResult:
        """Send one attempt of a write. It is a repeat if the same key and value have already been
        sent with an unknown outcome.
        """
        now_us = time.monotonic_ns() // 1_000
        earlier = self._unsure.get((key, value))
        first, began_us = earlier or (WriteId(os.urandom(ID_BYTES)), now_us)
        write_id = first.for_retry(now_us - began_us) if earlier else first
        request = PutRequest(key.encode(), value, CONTENT_TYPE, context, write_id=write_id)
        response = await self._connections.connection_to(node.name, node.gossip).call(request)
        outcome = response.outcome if isinstance(response, WriteResponse) else None
        if outcome == "ok":
            self._unsure.pop((key, value), None)
            return "acknowledged"
        if outcome != "maybe written":
            return "refused"
        self._unsure[key, value] = first, began_us
        if len(self._unsure) > UNSURE_WRITES_MAX:
            del self._unsure[next(iter(self._unsure))]
        return "maybe"

    async def get(self, node: NodeAddresses, key: str) -> QuorumReadResult | None:
        response = await self._connections.connection_to(node.name, node.gossip).get(key.encode())
        if not isinstance(response, ReadResponse):
            return None
        values = (sibling.value for sibling in response.versions.siblings)
        return QuorumReadResult(
            tuple(v for v in values if v is not None), response.versions.context
        )

    async def close(self) -> None:
        await self._connections.close()
