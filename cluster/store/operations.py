"""Client operations open at a coordinator: their state, replies and latencies."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from msgspec import Struct, field

from cluster.facts import ClientOperationKind, FactId, OperationFinished, OperationStarted, Outcome
from cluster.inputs import RequestId
from cluster.membership.members import NOBODY, NodeId
from cluster.membership.membership import Membership
from cluster.messages import (
    DeleteRequest,
    Forwarded,
    GetRequest,
    Message,
    PutRequest,
    ReadResponse,
    Refusal,
    Relayed,
    UpdateRequest,
    WriteResponse,
)
from cluster.outbox import Outbox, key_text
from cluster.snapshot import DurationBuckets, OperationRates, bucket_of
from cluster.store.versions import EMPTY, Versions

WriteRequest = PutRequest | DeleteRequest | UpdateRequest
DataRequest = WriteRequest | GetRequest
LATENCIES_MAX = 4_096


class ReplyTo(Struct, frozen=True):
    """The one who gets the answer: a client of this node, a part of this node, or a node that forwarded."""

    request: RequestId = RequestId(0)
    node: NodeId = NOBODY
    number: int = 0
    internal: int = 0
    """A machine of this node asks, under this number, and not a client."""
    relayed: bool = False
    """The node passed on what only a master may decide; else it looks for one that may mint."""


def _nobody() -> deque[NodeId]:
    return deque()


class Operation(Struct):
    """A client operation in flight."""

    number: int
    reply_to: ReplyTo
    request: DataRequest
    partition: int
    started: int
    traced: bool
    causes: tuple[FactId, ...] = ()
    """The fact that it began, if it is traced: what comes of it by a timer comes of that."""
    w: int = 0
    """Answers needed: W of a write, R of a read."""
    pw: int = 0
    """Answers needed from primaries."""
    versions: Versions = EMPTY
    pending: dict[NodeId, NodeId] = {}
    """Who has not answered yet -> the absent owner it stands in for, or empty."""
    asked: set[NodeId] = set()
    covered: set[NodeId] = set()
    """Silent places for which a fallback was asked."""
    done: list[NodeId] = []
    values: dict[NodeId, Versions] = {}
    differ: bool = False
    """Not all of them are equal."""
    candidates: deque[NodeId] = field(default_factory=_nobody)
    """Whom to ask next."""
    readers: tuple[NodeId, ...] = ()
    """Whom a read could ask when it began. Who comes back later is not asked."""
    primaries: int = 0
    denials: int = 0
    """Owners of everything that answered a read, by their own ring and by ours: if nobody has heard of
    the key, these say so for their partition."""
    met_filling: bool = False
    """A read met an owner that is still being filled: whoever was asked is waited for."""
    answered: bool = False
    suboperation: bool = False
    """Done on behalf of another operation here: that one is answered, measured and told."""
    abandoned: bool = False
    """The client is gone: nobody is answered."""
    carried: bool = False
    """Carried out here by the owners on the ring; else its policy sees to it."""
    relayed_to: NodeId = NOBODY
    """The master it was passed on to."""
    forwarded_to: bool = False
    refusals: int = 0
    """How many of the nodes it was forwarded to have refused it."""
    trouble: str = ""
    carried_at: int = 0
    """The time at which the replicas were first contacted, in microseconds."""
    awaited_read: int = 0
    """The number of the read that this update is waiting for, or 0."""
    on_result: Callable[[ClientResponse], None] | None = None
    """The callback that receives the result of a read that precedes an update."""
    all_owners: bool = False
    """Whether this read waits for every responsive owner, even after it has a quorum."""

    @property
    def kind(self) -> ClientOperationKind:
        return _KINDS[type(self.request)]


_KINDS: Final[dict[type[DataRequest], ClientOperationKind]] = {
    GetRequest: "get",
    PutRequest: "put",
    DeleteRequest: "delete",
    UpdateRequest: "update",
}


class Latencies:
    """Counts and percentiles of the operations that ended since the last pulse."""

    def __init__(self) -> None:
        self._put: list[int] = []
        self._get: list[int] = []
        self._puts = self._gets = self._failed = 0
        self.speculated = 0
        """Reads that asked one more, since the last pulse."""
        self.get_p99_us = 0
        """Of the last interval that had reads."""

    def add(self, kind: ClientOperationKind, took_us: int, *, good: bool) -> None:
        if not good:
            self._failed += 1
        if kind == "get":
            self._gets += 1
            samples = self._get
        else:
            self._puts += 1
            samples = self._put
        if len(samples) < LATENCIES_MAX:
            samples.append(took_us)

    def take(self) -> OperationRates:
        """The interval's figures; the next interval starts empty."""
        put = sorted(self._put)
        get = sorted(self._get)
        rates = OperationRates(
            self._puts,
            self._gets,
            self._failed,
            _percentile(put, 50),
            _percentile(put, 99),
            _percentile(get, 50),
            _percentile(get, 99),
            self.speculated,
            _times(put),
            _times(get),
        )
        self.get_p99_us = rates.get_p99_us or self.get_p99_us
        self.speculated = 0
        self._put, self._get = [], []
        self._puts = self._gets = self._failed = 0
        return rates


def _times(took: list[int]) -> DurationBuckets:
    times: DurationBuckets = {}
    for us in took:
        bucket = bucket_of(us)
        times[bucket] = times.get(bucket, 0) + 1
    return times


def _percentile(ordered: list[int], percent: int) -> int:
    return ordered[(len(ordered) - 1) * percent // 100] if ordered else 0


ClientResponse = WriteResponse | ReadResponse | Refusal
MESSAGES_PER_OPERATION = 6
"""What tracing an operation costs of the budget: its messages are traced all or none."""
REQUESTED_TRACES_PER_S: Final = 10
"""Operations per second that a node traces because their clients ask for it."""


class Operations:
    """The open operations, oldest first."""

    def __init__(self, out: Outbox, members: Membership) -> None:
        self._out = out
        self._members = members
        self._number = out.numbers
        self.open: dict[int, Operation] = {}
        self.latencies = Latencies()
        self._requested_traces: deque[int] = deque(maxlen=REQUESTED_TRACES_PER_S)
        """The start times of the latest operations that were traced on request."""
        self.on_suboperation: Callable[[Operation, ClientResponse, Outcome], None] = _nothing
        """Called with what came of a suboperation."""
        self.on_internal: Callable[[int, ClientResponse], None] = lambda _number, _response: None
        """Called with the answer to what a machine of this node asked."""

    def begin(
        self,
        reply_to: ReplyTo,
        request: DataRequest,
        partition: int,
        owners: tuple[NodeId, ...],
    ) -> Operation:
        self._number += 1
        op = Operation(
            number=self._number,
            reply_to=reply_to,
            request=request,
            partition=partition,
            started=self._out.now,
            traced=self._should_trace(request),
        )
        self.open[op.number] = op
        if op.traced:
            shown = key_text(request.key)
            began = self._out.emit(OperationStarted(op.number, op.kind, shown, partition, owners))
            op.causes = (began.id,)
        return op

    def _should_trace(self, request: DataRequest) -> bool:
        """Follow the client's wish within the rate limit, and otherwise sample."""
        wish = request.trace if isinstance(request, PutRequest | GetRequest) else None
        if wish is False:
            return False
        recent, now = self._requested_traces, self._out.now
        if wish and (len(recent) < REQUESTED_TRACES_PER_S or now - recent[0] >= 1_000_000):
            recent.append(now)
            return True
        return self._out.may_trace(MESSAGES_PER_OPERATION)

    def suboperation(self, op: Operation) -> Operation:
        """Repeat an operation on behalf of the first, whose client need not wait for it: it has the whole time
        of an operation from now on.
        """
        self._number += 1
        suboperation = Operation(
            number=self._number,
            reply_to=ReplyTo(),
            request=op.request,
            partition=op.partition,
            started=self._out.now,
            traced=False,
            suboperation=True,
        )
        self.open[suboperation.number] = suboperation
        return suboperation

    def read_for(self, op: Operation, on_result: Callable[[ClientResponse], None]) -> Operation:
        """Open a read of the key of an update. The read isn't counted as a client operation."""
        read = self.suboperation(op)
        read.request = GetRequest(op.request.key)
        read.on_result = on_result
        op.awaited_read = read.number
        return read

    def send(self, op: Operation, node: NodeId, body: Message) -> None:
        """Send a message that this operation needs."""
        address = self._members.address(node)
        self._out.send(node, address, "stream", body, traced=op.traced, key=op.request.key)

    def finish(self, op: Operation, response: ClientResponse, outcome: Outcome) -> None:
        self.respond(op, response, outcome)
        self.close(op)

    def close(self, op: Operation) -> None:
        self.open.pop(op.number, None)

    def respond(self, op: Operation, response: ClientResponse, outcome: Outcome) -> None:
        """Answer; the operation may stay open for the replicas it still owes something."""
        op.answered = True
        if op.suboperation:
            if op.on_result is not None:
                op.on_result(response)
            else:
                self.on_suboperation(op, response, outcome)
            return
        took = self._out.now - op.started
        of_client = not op.reply_to.node and not op.reply_to.internal
        if of_client:
            self.latencies.add(op.kind, took, good=outcome in ("ok", "absent"))
        if op.traced:
            live = sum(1 for s in op.versions.siblings if s.value is not None)
            self._out.emit(
                OperationFinished(
                    op.number,
                    op.kind,
                    key_text(op.request.key),
                    outcome,
                    tuple(op.done),
                    op.primaries,
                    live,
                    took,
                )
            )
        if op.abandoned:
            return
        if of_client:
            self._out.reply(op.reply_to.request, response)
        else:
            self.answer(op.reply_to, response, traced=op.traced)

    def answer(self, reply_to: ReplyTo, response: ClientResponse, *, traced: bool = False) -> None:
        if reply_to.internal:
            self.on_internal(reply_to.internal, response)
        elif not reply_to.node:
            self._out.reply(reply_to.request, response)
        elif reply_to.node not in self._members.claims:
            return
        elif reply_to.relayed:
            address = self._members.address(reply_to.node)
            told = Relayed(reply_to.number, response)
            self._out.send(reply_to.node, address, "stream", told, traced=traced)
        elif not isinstance(response, ReadResponse):
            address = self._members.address(reply_to.node)
            body = Forwarded(reply_to.number, response)
            self._out.send(reply_to.node, address, "stream", body, traced=traced)

    def abandon(self, request: RequestId) -> None:
        """The client is gone. Its operation goes on: replicas are owed what was begun."""
        for op in self.open.values():
            if op.reply_to.request == request and not op.reply_to.node and not op.reply_to.internal:
                op.abandoned = True
                return


def _nothing(_op: Operation, _response: ClientResponse, _outcome: Outcome) -> None:
    """Stands for suboperations where nobody has any."""
