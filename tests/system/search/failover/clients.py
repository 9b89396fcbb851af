"""Clients whose writes can be recognized in every record that contains them."""

from __future__ import annotations

from collections import Counter
from functools import partial
from random import Random
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.protocol.effects import Response
from cluster.protocol.messages import (
    DeleteRequest,
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import CounterAdd, LwwSet, MapUpdate, RegisterSet, SetAdd, Update
from cluster.protocol.records.receipts import derive_write_id
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import Versions
from cluster.protocol.store.conditions import require_current_context
from cluster.protocol.store.operations import WriteRequest
from cluster.sim.clients.keys import CLIENT_TIMEOUT_US, KeyClients
from cluster.values.replicas import Context
from tests.system.search.world import SearchWorld

KINDS: Final = ("plain", "counter", "set", "map", "register", "lww")
WRITES_PER_KEY_MAX: Final = 24
COUNTER_BASE: Final = 4
"""Write number N of a counter adds this number to the power of N, so each digit counts one write."""
ATTEMPTS_MAX: Final = 3


class ClientWrite(Struct):
    """A write with all its attempts. Its value is its number among the writes of its key."""

    request: WriteRequest
    number: int
    began_at: int
    attempts: int = 0
    rejections: int = 0
    is_acknowledged: bool = False

    @property
    def is_rejected(self) -> bool:
        """Whether every attempt has ended with a definite error."""
        return self.rejections == self.attempts


def writes_in(versions: Versions) -> Counter[int]:
    """Return how often a record contains each write number. A deletion has no number."""
    typed = type_and_value(versions)
    if typed is None:
        values = (s.value for s in versions.siblings if s.value is not None)
        return Counter(int(value) for value in values if value.isdigit())
    name, value = typed
    if name == "counter":
        numbers = range(WRITES_PER_KEY_MAX)
        return +Counter({n: value // COUNTER_BASE**n % COUNTER_BASE for n in numbers})
    if name == "map":
        return Counter({int(field): count for field, count in value.items()})
    return Counter([value] if name == "lww" else value)


class NumberedClients(KeyClients):
    """Clients that write a few keys at a time, and replace each key with a new one after some writes.

    Depending on the seed, they use one kind of key or several, delete keys, change the type of a
    key, repeat a write after an unknown outcome, and require that their context is current.
    """

    def __init__(self, world: SearchWorld, names: list[str], unit_us: int) -> None:
        super().__init__(world, names, CLIENT_TIMEOUT_US)
        self._world, self._unit_us = world, unit_us
        rng = self._rng = world.random.stream("clients")
        self._kinds = rng.sample(KINDS, rng.choice((1, 1, 2, len(KINDS))))
        self._think_us = int(rng.choice((0.1, 0.2, 0.5)) * unit_us)
        self._delete_share = rng.choice((0, 0.1, 0.3))
        self._other_kind_share = rng.choice((0, 0, 0.2))
        self._writes_per_key = rng.choice((2, 8, WRITES_PER_KEY_MAX, WRITES_PER_KEY_MAX))
        self._uses_write_ids = rng.random() < 0.5
        self._context_rng = world.random.stream("contexts")
        self._context_share = self._context_rng.choice((0, 0, 0.7))
        self._contexts: dict[bytes, Context] = {}
        """The context that any client has most recently received for each key."""
        self.writes: dict[bytes, list[ClientWrite]] = {}
        self._kind_of: dict[bytes, str] = {}
        self._busy_keys = [self._create_key(rng) for _ in range(rng.randint(1, 4))]

    def start(self) -> None:
        if not self.stopped:
            rng = Random(self._rng.getrandbits(32))
            self.request(rng.choice(self.names), rng)
            self.nodes.after(int(self._rng.expovariate(1) * self._think_us), self.start)

    def request(self, node: str, rng: Random) -> None:
        """Send a random request from a new client."""
        if self.stopped:
            return
        if rng.random() < 0.3:
            keys = rng.choice((self._busy_keys, list(self.writes)))
            key = rng.choice(keys)
            self._world.ask(node, GetRequest(key), partial(self._on_read_response, key))
            return
        slot = rng.randrange(len(self._busy_keys))
        if len(self.writes[self._busy_keys[slot]]) >= self._writes_per_key:
            self._busy_keys[slot] = self._create_key(rng)
        key = self._busy_keys[slot]
        number = len(self.writes[key])
        request = self._make_request(key, number, rng)
        if type(request) is not UpdateRequest and self._context_rng.random() < self._context_share:
            context = self._contexts.get(key, {})
            request = replace(request, context=context, condition=require_current_context(context))
        if self._uses_write_ids:
            request = replace(request, write_id=derive_write_id(key, number))
        write = ClientWrite(request, number, self.now)
        self.writes[key].append(write)
        self._send_attempt(node, write, rng)

    def _create_key(self, rng: Random) -> bytes:
        key = b"k%d" % len(self.writes)
        self.writes[key], self._kind_of[key] = [], rng.choice(self._kinds)
        return key

    def _make_request(self, key: bytes, number: int, rng: Random) -> WriteRequest:
        if rng.random() < self._delete_share:
            return DeleteRequest(key, {"outdated": 1})  # An empty context would delete nothing.
        kind = rng.choice(KINDS) if rng.random() < self._other_kind_share else self._kind_of[key]
        if kind == "plain":
            return PutRequest(key, b"%d" % number)
        updates: dict[str, Update] = {
            "counter": CounterAdd(COUNTER_BASE**number),
            "set": SetAdd((number,)),
            "map": MapUpdate(str(number), CounterAdd(1)),
            "register": RegisterSet(number),
            "lww": LwwSet(number),
        }
        return UpdateRequest(key, updates[kind])

    def _send_attempt(self, node: str, write: ClientWrite, rng: Random) -> None:
        request = write.request
        if not write.is_rejected:
            write_id = request.write_id.for_retry(self.now - write.began_at)
            request = replace(request, write_id=write_id)
        write.attempts += 1
        self._world.ask(node, request, partial(self._on_write_response, write))
        if self._uses_write_ids and write.attempts < ATTEMPTS_MAX:
            timeout_us = rng.randint(self._unit_us // 4, 3 * self._unit_us)
            self.nodes.after(timeout_us, partial(self._repeat, write, rng))

    def _on_read_response(self, key: bytes, response: Response | None) -> None:
        if isinstance(response, ReadResponse):
            self._contexts[key] = response.versions.context

    def _on_write_response(self, write: ClientWrite, response: Response | None) -> None:
        if isinstance(response, Refusal):
            write.rejections += 1
        elif isinstance(response, WriteResponse) and response.outcome == "ok":
            write.is_acknowledged = True
            self._contexts[write.request.key] = response.context

    def _repeat(self, write: ClientWrite, rng: Random) -> None:
        if not write.is_acknowledged and not self.stopped:
            self._send_attempt(rng.choice(self.names), write, rng)
