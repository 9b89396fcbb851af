"""The reads and writes that a user makes in a running simulation.

A put first reads the key and then writes with the context of that read, so it replaces the values
that it saw. If that read fails, a put with its own write quorum reads that many replicas, as the
client library does. Each request goes to one node, once, and asks that node to trace it. Nothing here is
random, so the same requests at the same times give the same simulation after a rewind.
"""

from __future__ import annotations

from typing import Final, Literal

from msgspec import Struct

from cluster.config import SECOND
from cluster.facts.envelope import Fact, FactId
from cluster.facts.node import MessageReceived, MessageSent, OperationStarted
from cluster.protocol.effects import Response
from cluster.protocol.messages import (
    GetRequest,
    PutRequest,
    ReadResponse,
    Refusal,
    UpdateRequest,
    WriteResponse,
)
from cluster.protocol.records.crdt import CounterAdd
from cluster.protocol.records.receipts import derive_write_id
from cluster.protocol.records.typed_records import has_typed_value
from cluster.protocol.records.versions import EMPTY, Versions
from cluster.protocol.store.replica import TYPED_VALUE_CONFLICT
from cluster.protocol.store.ring import partition_of
from cluster.sim.simulator import World
from cluster.sim.stepping.focus import UserRequest
from cluster.sim.stepping.stepper import Stepper
from cluster.values.key_names import format_key, name_of_key
from cluster.values.members import NodeId

TIMEOUT_US: Final = 12 * SECOND
"""Time until a request is abandoned. It covers a read and a write that both reach a node's deadline."""
LINGER_US: Final = 2 * SECOND
"""Time after a result during which late messages, such as hints, still belong to the request."""
BACKGROUND_NUMBER: Final = -1_000_000
"""The number of a background write. It is below the numbers of a link's requests."""


class ManualRequest(Struct, frozen=True, tag="request"):
    """A read or a write of one key through one node."""

    number: int
    """The sender's identifier, which the result repeats."""
    kind: Literal["put", "get"]
    node: NodeId
    key: bytes
    value: bytes = b""
    r: int = 0
    """The quorum of a get or of the read before a put, or 0 for the cluster's default."""
    w: int = 0
    """The write quorum, or 0 for the cluster's default."""
    increments: bool = False
    """Whether a put adds 1 to a counter. Its `value` is then an optional request identifier."""
    replaces_typed: bool = False
    """Whether a put may replace a typed value, such as a counter."""

    @property
    def label(self) -> str:
        """The request in words, such as "put cat = new"."""
        if self.increments:
            return f"increment {name_of_key(self.key).label}"
        value = f" = {format_key(self.value)}" if self.kind == "put" else ""
        return f"{self.kind} {name_of_key(self.key).label}{value}"


class ReplicaQuery(Struct, frozen=True, tag="replicas"):
    """A query for the versions of a key that the given nodes store. The query doesn't affect the
    simulation.
    """

    key: bytes
    nodes: tuple[NodeId, ...]


class RequestResult(Struct, frozen=True):
    number: int
    response: WriteResponse | ReadResponse | Refusal | None
    """None if the node didn't respond."""
    write_sent: bool = False
    """Whether a write reached the node, so that it might be applied even without a response."""
    request: ManualRequest | None = None
    sent_at: int = 0
    overlapped: int = 0
    """The number of requests that finished while this request was open."""
    open_writes: tuple[bytes, ...] = ()
    """The values of the unfinished writes to the same key."""
    step: int | None = None
    """The `StepState.serial` of the step that finished the request, or None outside step mode."""
    missed_read_quorum: bool = False
    """Whether the read before a put failed."""


class _PendingRequest(Struct):
    request: ManualRequest
    call: UserRequest
    at: int
    overlapped: int = 0
    write_sent: bool = False
    missed_read_quorum: bool = False


def stored_versions(world: World, query: ReplicaQuery) -> dict[NodeId, Versions]:
    """Return the versions of a key that each queried node stores. Nodes that are down are omitted."""
    partition = partition_of(query.key, world.config.ring.partitions)
    return {
        name: host.node.replica.read(partition, query.key)
        for name in query.nodes
        if (host := world.hosts.get(name)) is not None and host.node is not None
    }


def _write_after_read(
    request: ManualRequest, read: Versions
) -> PutRequest | UpdateRequest | Refusal:
    """Return the write that follows a put's read, or the reason why none is sent."""
    if request.increments:
        write_id = derive_write_id(request.value) if request.value else None
        return UpdateRequest(request.key, CounterAdd(1), request.w, write_id=write_id)
    keeps_typed = not request.replaces_typed
    if keeps_typed and has_typed_value(read):
        return TYPED_VALUE_CONFLICT
    return PutRequest(
        request.key,
        request.value,
        "text/plain",
        read.context,
        request.w,
        trace=True,
        keeps_typed=keeps_typed,
    )


class ManualRequests:
    """Sends reads and writes that a user enters to a simulated cluster. It also recognizes the
    events that those requests cause.
    """

    def __init__(self, world: World, stepper: Stepper | None = None) -> None:
        self._world = world
        self._stepper = stepper or Stepper(world)
        self._sent: dict[int, _PendingRequest] = {}
        self._results: list[RequestResult] = []
        self._keys: dict[int, str] = {}
        """The keys of unfinished and recent requests, in the text form that facts use."""
        self._facts: set[FactId] = set()
        self._messages: set[tuple[NodeId, int]] = set()

    def send(self, request: ManualRequest) -> None:
        number, world = request.number, self._world
        self._keys[number] = format_key(request.key)
        is_get, ask = request.kind == "get", self._stepper.gate.send_request
        call = UserRequest(request.label, request.key, is_get, world.now + TIMEOUT_US)
        self._sent[number] = _PendingRequest(request, call, world.now)
        call.node, call.prepares = request.node, not is_get
        self._stepper.track_request(call)
        if request.node not in world.hosts:
            self._finish(number, None)
            return

        def on_read(response: Response | None) -> None:
            if request.kind == "get" or response is None or number not in self._sent:
                self._finish(number, response)
                return
            pending = self._sent[number]
            if not isinstance(response, ReadResponse) and not pending.missed_read_quorum:
                pending.missed_read_quorum = True
                if request.w and not request.increments:
                    smaller = GetRequest(request.key, request.w, trace=False)
                    call.request = world.ask(request.node, smaller, on_read)
                    return
            # A write can succeed where a read can't. Without a context, it replaces nothing.
            read = response.versions if isinstance(response, ReadResponse) else EMPTY
            put = _write_after_read(request, read)
            if isinstance(put, Refusal):
                self._finish(number, put)
                return
            pending.write_sent, call.prepares = world.takes(request.node), False
            call.request = ask(request.node, put, lambda response: self._finish(number, response))

        world.after(TIMEOUT_US, lambda: self._finish(number, None))
        get = GetRequest(request.key, request.r, trace=is_get)
        call.request = (ask if is_get else world.ask)(request.node, get, on_read)

    def keep_facts_of(self, key: bytes) -> None:
        """Treat the facts of a background write like those of a request, which are never sampled."""
        self._keys[BACKGROUND_NUMBER] = format_key(key)
        self._world.after(LINGER_US, lambda: self._stop_tracking(BACKGROUND_NUMBER))

    def take_results(self) -> list[RequestResult]:
        results, self._results = self._results, []
        return results

    def is_caused_by_request(self, fact: Fact) -> bool:
        """Return whether an event (fact) was caused by one of the user's requests. Call this method
        for every fact, in order.
        """
        if not self._keys:
            return False
        payload = fact.payload
        if isinstance(payload, MessageReceived):
            claimed = (payload.sender, payload.number) in self._messages
        elif key := getattr(payload, "key", ""):
            claimed = key in self._keys.values()
        else:
            claimed = isinstance(payload, MessageSent) and not self._facts.isdisjoint(fact.causes)
        if claimed and isinstance(payload, MessageSent):
            self._messages.add((fact.node, payload.number))
        elif claimed and isinstance(payload, MessageReceived | OperationStarted):
            self._facts.add(fact.id)
        return claimed

    def _finish(self, request_id: int, response: Response | None) -> None:
        if request_id not in self._sent:
            return
        assert isinstance(response, WriteResponse | ReadResponse | Refusal | None)
        sent = self._sent.pop(request_id)
        sent.call.finish(response, write_sent=sent.write_sent)
        for other in self._sent.values():
            other.overlapped += 1
        request, step = sent.request, self._stepper.current_step_id
        others = (other.request for other in self._sent.values())
        writes = tuple(o.value for o in others if (o.kind, o.key) == ("put", request.key))
        self._results.append(
            RequestResult(
                request_id,
                response,
                sent.write_sent,
                request,
                sent.at,
                sent.overlapped,
                writes,
                step,
                missed_read_quorum=sent.missed_read_quorum,
            )
        )
        self._world.after(LINGER_US, lambda: self._stop_tracking(request_id))

    def _stop_tracking(self, request_id: int) -> None:
        self._keys.pop(request_id, None)
        if not self._keys:
            self._facts.clear()
            self._messages.clear()
