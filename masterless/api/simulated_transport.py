"""Connects a `Client` to simulated nodes.

Requests go through the same route handlers as on a real node. A handler awaits only the node's
response, and the simulated node produces it by advancing virtual time, so no event loop is needed.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from threading import RLock
from typing import Final, cast

from cluster.client.network.transport import Transport
from cluster.client.protocol import HttpReply, Request, TransportError
from cluster.config import SECOND
from cluster.protocol.effects import Response
from cluster.protocol.inputs import Request as NodeRequest
from cluster.protocol.store.ring import partition_of
from cluster.runtime.http_api.http import ServedNode
from cluster.runtime.http_api.routes_kv import corrupt_replica_json
from cluster.sim.http_routes import serve_without_event_loop
from cluster.sim.stepping.gate import MessageGate
from cluster.values.replicas import ReplicaJson

SIMULATION_LOCK: Final = RLock()
"""Lock that lets only one thread at a time run simulated nodes. All simulations use the same lock,
because they share the table of room classes. A fork waits for the lock, so that the child never inherits
a half-finished step.
"""
os.register_at_fork(
    before=SIMULATION_LOCK.acquire,
    after_in_parent=SIMULATION_LOCK.release,
    after_in_child=SIMULATION_LOCK.release,
)

RunUntil = Callable[[Callable[[], bool], float], bool]
"""Function that advances virtual time until a condition is true or a timeout in seconds expires."""


class SimulatedTransport(Transport):
    """A client transport that sends requests to simulated nodes and uses the simulation's clock. A
    node named n1 has the address n1:1.
    """

    def __init__(self, gate: MessageGate, run_until: RunUntil, timeout_s: float) -> None:
        super().__init__(timeout_s)
        self._gate, self._world = gate, gate.world
        self._run_until = run_until

    def random_bytes(self, size: int) -> bytes:
        return self._world.random.stream("write identifiers").randbytes(size)

    def now(self) -> float:
        return self._world.now / SECOND

    def sleep(self, seconds: float) -> None:
        self._run_until(lambda: False, seconds)

    def send(self, address: str, request: Request) -> HttpReply:
        with SIMULATION_LOCK:
            name = self._name_at(address)
            if not self._world.takes(name):
                raise TransportError(name, "refused", ConnectionRefusedError(), sent=False)
            node = _SimulatedNode(self._gate, name, self._run_until, self._timeout_s)
            return serve_without_event_loop(cast("ServedNode", node), request)

    def _name_at(self, address: str) -> str:
        """Return the node at a client's address, or at an address that a node has advertised."""
        name = address.rpartition(":")[0]
        if name in self._world.hosts:
            return name
        hosts = self._world.hosts.values()
        return next((host.name for host in hosts if host.http_address == address), name)

    def open_stream(self, address: str, request: Request) -> tuple[HttpReply, None]:
        return self.send(address, request), None


class _SimulatedNode:
    """A stand-in for `ServedNode` that lets the HTTP handlers run against a simulated
    node.
    """

    def __init__(self, gate: MessageGate, name: str, run_until: RunUntil, timeout_s: float) -> None:
        self.name = name
        self.config = gate.world.config
        self._gate = gate
        self._run_until = run_until
        self._timeout_s = timeout_s

    def describe_corrupt_record(self, key: bytes) -> ReplicaJson | None:
        host = self._gate.world.host(self.name)
        partition = partition_of(key, self.config.ring.partitions)
        if host.node is None or host.paused or not host.disk.has_corrupt_record(partition, key):
            return None
        return corrupt_replica_json(host.name, host.node.replica, partition, key)

    async def request(self, request: NodeRequest, /) -> Response:
        responses: list[Response] = []
        self._gate.world.after(
            0, lambda: self._gate.send_request(self.name, request, responses.append)
        )
        if not self._run_until(lambda: bool(responses), self._timeout_s):
            raise TransportError(self.name, "timeout", TimeoutError(), sent=True)
        if responses[0] is None:
            raise TransportError(self.name, "closed", ConnectionResetError(), sent=True)
        return responses[0]
