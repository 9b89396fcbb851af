"""Clients that compete for a few registers."""

from __future__ import annotations

from random import Random

from msgspec.structs import replace

from cluster.protocol.messages import DeleteRequest, GetRequest, Precondition, PutRequest
from cluster.protocol.records.versions import EMPTY, Versions
from cluster.sim.clients.keys import CLIENT_TIMEOUT_US, KeyClients, KeyOperation, live_values
from cluster.sim.clients.public import PublicClient
from tests.system.search.world import SearchWorld

KEYS_MAX = 40


class FewKeyClients(KeyClients):
    """Clients that read, write and delete one to four keys at a time. Depending on the seed, they use
    conditions, repeat their writes as the public client does, or keep creating keys. The public
    client sends a condition as the context of its write.
    """

    def __init__(self, world: SearchWorld, names: list[str], unit_us: int) -> None:
        super().__init__(world, names, CLIENT_TIMEOUT_US)
        rng = self._rng = world.random.stream("clients")
        self.keys = [f"k{number}".encode() for number in range(rng.randint(1, 4))]
        """All keys so far. The checks share this list."""
        self._busy_keys = list(self.keys)
        self._think_us = int(rng.choice((0.3, 1, 2)) * unit_us)
        self._read_share = rng.choice((0.2, 0.5, 0.7))
        self._delete_share = rng.choice((0, 0.1, 0.4))
        self._condition_share = rng.choice((0, 0, 0.5))
        if rng.random() < 0.2:
            self.public_client = PublicClient(self, world.config).run
        self._new_key_share = rng.choice((0, 0.2, 0.7))
        self._last_read: dict[str, Versions] = {}

    def start(self) -> None:
        if not self.stopped:
            rng = Random(self._rng.getrandbits(32))
            self.request(rng.choice(self.names), rng)
            self.nodes.after(int(self._rng.expovariate(1) * self._think_us), self.start)

    def request(self, node: str, rng: Random) -> None:
        """Send a random request from a new client."""
        if self.stopped:
            return
        key, kind = rng.choice(self._busy_keys), "write"
        if rng.random() < self._read_share:
            kind = "read"
        elif rng.random() < self._delete_share:
            kind = "delete"
        elif len(self.keys) < KEYS_MAX and rng.random() < self._new_key_share:
            key = self._replace_with_new_key(key)
        client = len(self.history.operations)
        op = self.history.begin_operation(client, kind, key.decode(), self.now)
        request = GetRequest(key) if kind == "read" else self._make_change(op, rng)
        if self.public_client is None:
            self.send_request(node, op, request, self._on_done)
        else:
            self.public_client(op, request, rng, self._on_done)

    def _replace_with_new_key(self, old_key: bytes) -> bytes:
        """Return a key that no node has a record of. The clients use it instead of the old key."""
        key = f"k{len(self.keys)}".encode()
        self.keys.append(key)
        self._busy_keys[self._busy_keys.index(old_key)] = key
        return key

    def _make_change(self, op: KeyOperation, rng: Random) -> PutRequest | DeleteRequest:
        key = op.key.encode()
        read = self._last_read.get(op.key, EMPTY)
        request = PutRequest(key, op.value.encode())
        if op.kind == "delete":  # An empty context would delete nothing.
            request = DeleteRequest(key, read.context or {"outdated": 1})
        if rng.random() >= self._condition_share:
            return request
        if self.public_client is not None and op.kind == "delete" and not live_values(read):
            return request  # The HTTP API answers a delete with an empty context by a read.
        op.expected_values = live_values(read)
        if not op.expected_values:
            return replace(request, context={}, condition=Precondition(absent=True))
        condition = Precondition(one_of=(read.context,))
        return replace(request, context=read.context, condition=condition)

    def _on_done(self, op: KeyOperation) -> None:
        if not op.ended:
            self.give_up(op)
        if op.read is not None:
            self._last_read[op.key] = op.read
