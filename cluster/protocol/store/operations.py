"""The client operations that are open on a coordinator, with their state, responses and latencies."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable
from typing import Final

from msgspec import Struct, field

from cluster.facts.envelope import FactId
from cluster.facts.node import (
    ClientOperationKind,
    CopyStored,
    OperationFinished,
    OperationStarted,
    Outcome,
)
from cluster.protocol.inputs import RequestId
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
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
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.typed_records import merged_crdt_state
from cluster.protocol.records.versions import EMPTY, Versions
from cluster.values.key_names import format_key, name_to_report
from cluster.values.members import NOBODY, NodeId
from cluster.values.replicas import Context
from cluster.values.request_errors import operation_error
from cluster.values.snapshot import DurationBuckets, OperationRates, duration_bucket_index
from cluster.values.voters import StrictQuorum

WriteRequest = PutRequest | DeleteRequest | UpdateRequest
DataRequest = WriteRequest | GetRequest
LATENCIES_MAX = 4_096


class ReplyTo(Struct, frozen=True):
    """Destination of a response: a client, a component of this node, or a node that forwarded the
    request.
    """

    request: RequestId = RequestId(0)
    node: NodeId = NOBODY
    number: int = 0
    internal: int = 0
    """Request number of the component of this node that made the request, or 0 for an external
    request.
    """
    relayed: bool = False
    """Whether the node relayed the request to a master. If false, it forwarded a write to a replica
    of the key.
    """
    needs_proof: bool = False
    """Whether an internal read needs as much evidence for a missing key as a client's read."""
    strict: StrictQuorum | None = None
    """The nodes that must respond to an internal request, in addition to R or W. This node coordinates
    such a request itself, even under a master. The response lists only the voters that have counted.
    """

    @property
    def is_forwarded_write(self) -> bool:
        """Whether another node has chosen this node as the replica that applies a write."""
        return bool(self.node) and not self.relayed


class Operation(Struct):
    """A client operation in flight."""

    number: int
    reply_to: ReplyTo
    request: DataRequest
    partition: int
    started: int
    traced: bool
    causes: tuple[FactId, ...] = ()
    """ID of the `OperationStarted` fact, if the operation is traced. It is the cause of facts that
    the operation's timers emit.
    """
    quorum: int = 0
    """Number of responses required: W for a write, and R for a read."""
    primary_quorum: int = 0
    """Number of responses required from primary replicas."""
    versions: Versions = EMPTY
    pending: dict[NodeId, NodeId] = {}
    """Nodes that haven't responded yet. A fallback node maps to the owner that it replaces, and an
    owner maps to an empty name.
    """
    asked: set[NodeId] = set()
    replaced: set[NodeId] = set()
    """Unresponsive replicas for which a fallback node has been contacted."""
    done: list[NodeId] = []
    """Nodes that have stored the write, or have answered the read from a complete replica."""
    values: dict[NodeId, Versions] = {}
    replicas_differ: bool = False
    """Whether the replicas returned different versions."""
    votes: tuple[NodeId, ...] = ()
    """The nodes in `done` that count towards a strict quorum."""
    candidates: deque[NodeId] = field(default_factory=deque)
    """Nodes to contact next, in order."""
    readers: tuple[NodeId, ...] = ()
    """Nodes that were available when the read started. A node that returns later isn't queried."""
    initial_replicas: int = 0
    """Number of owners in the ring with which the read started."""
    primaries: int = 0
    """Number of nodes in `done` that own the partition, as opposed to fallback nodes."""
    complete_owner_responses: int = 0
    """Number of responses from owners that have the complete partition, according to both their
    ring and this node's ring. Only these responses can prove that a key doesn't exist.
    """
    waiting_owners: tuple[NodeId, ...] = ()
    """The nodes in `done` that count as fallback nodes, because their transfer awaits absent members."""
    saw_full_copy: bool = False
    """Whether one of the `waiting_owners` has merged a complete replica."""
    saw_incomplete_replica: bool = False
    """Whether the read reached an owner that is still receiving the partition. If so, the read
    waits for every queried node.
    """
    answered: bool = False
    suboperation: bool = False
    """Whether this operation runs on behalf of another operation. Only the parent operation is
    reported to the client, measured and traced.
    """
    abandoned: bool = False
    """Whether the client has disconnected, in which case no response is sent."""
    executing: bool = False
    """Whether this node executes the operation on the ring's replicas. Otherwise, the
    architecture's policy handles it.
    """
    relayed_to: NodeId = NOBODY
    """The master to which the operation was relayed."""
    forwarded_to: bool = False
    refusals: int = 0
    """Number of nodes that rejected the forwarded request."""
    last_error: str = ""
    """The latest error that a replica returned."""
    executing_since: int = 0
    """The time at which the replicas were first contacted, in microseconds."""
    awaited_read: int = 0
    """The number of the read that this write is waiting for, or 0."""
    on_result: Callable[[ClientResponse], None] | None = None
    """The callback that receives the result of a read that precedes a write."""
    all_owners: bool = False
    """Whether this read waits for every responsive owner, even after it has a quorum."""
    earlier_context: Context | None = None
    """The context to report if an earlier attempt of this write has been applied. The key's current
    context would also cover later writes, which the client hasn't seen.
    """
    first_forwarded_to: NodeId = NOBODY
    """The node that received the first attempt of a forwarded write."""
    creates_key: bool = False
    """Whether a master found no record of the key when it applied this write."""
    held_response: Refusal | WriteResponse | None = None
    """The response to a write that a master has declined because of the key's record. The master
    sends it once that record is known to be committed.
    """

    def count_vote(self, node: NodeId, *, is_owner: bool, is_complete: bool) -> None:
        """Count a response towards the strict quorum. `is_owner` follows this node's ring.

        An owner without the complete partition might have lost earlier writes. A former owner counts,
        because it deletes its copy only after every current owner has received it.
        """
        strict = self.reply_to.strict
        if strict is not None and node in strict.voters and (is_complete or not is_owner):
            self.votes += (node,)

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
    """Counts and latency percentiles of the operations that finished in the current reporting
    interval.
    """

    def __init__(self) -> None:
        self._put_samples: list[int] = []
        self._get_samples: list[int] = []
        self._puts = self._gets = self._failed = 0
        self.speculated = 0
        """Number of reads in the current interval that sent a speculative request."""
        self.get_p99_us = 0
        """99th percentile of read latency in the latest interval that had reads, in microseconds.
        """

    def add(self, kind: ClientOperationKind, took_us: int, *, succeeded: bool) -> None:
        if not succeeded:
            self._failed += 1
        if kind == "get":
            self._gets += 1
            samples = self._get_samples
        else:
            self._puts += 1
            samples = self._put_samples
        if len(samples) < LATENCIES_MAX:
            samples.append(took_us)

    def take_interval_rates(self) -> OperationRates:
        """Return the statistics of the current interval, and start a new interval."""
        put = sorted(self._put_samples)
        get = sorted(self._get_samples)
        rates = OperationRates(
            self._puts,
            self._gets,
            self._failed,
            _percentile(put, 50),
            _percentile(put, 99),
            _percentile(get, 50),
            _percentile(get, 99),
            self.speculated,
            _bucket_durations(put),
            _bucket_durations(get),
        )
        self.get_p99_us = rates.get_p99_us or self.get_p99_us
        self.speculated = 0
        self._put_samples, self._get_samples = [], []
        self._puts = self._gets = self._failed = 0
        return rates


def _bucket_durations(durations_us: list[int]) -> DurationBuckets:
    return dict(Counter(map(duration_bucket_index, durations_us))) if durations_us else {}


def _percentile(sorted_values: list[int], percent: int) -> int:
    return sorted_values[(len(sorted_values) - 1) * percent // 100] if sorted_values else 0


ClientResponse = WriteResponse | ReadResponse | Refusal
MESSAGES_PER_OPERATION = 6
"""Number of messages that a traced operation takes from the trace budget. Either all of its
messages are traced, or none are.
"""
REQUESTED_TRACES_PER_S: Final = 10
"""Maximum number of operations per second that a node traces at a client's request."""


class OpenOperations:
    """The operations that are open on this node, oldest first."""

    def __init__(self, out: Outbox, members: Membership) -> None:
        self._out = out
        self._members = members
        self._number = out.numbers
        self.open: dict[int, Operation] = {}
        self.latencies = Latencies()
        self._requested_traces: deque[int] = deque(maxlen=REQUESTED_TRACES_PER_S)
        """The start times of the latest operations that were traced on request."""
        self.on_suboperation: Callable[[Operation, ClientResponse, Outcome], None] | None = None
        """Callback that receives the result of a suboperation."""
        self.on_internal: Callable[[int, ClientResponse], None] = lambda _number, _response: None
        """Callback that receives the response to a request from a component of this node."""

    def begin(
        self,
        reply_to: ReplyTo,
        request: DataRequest,
        partition: int,
        owners: tuple[NodeId, ...],
    ) -> Operation:
        self._number += 1
        traced, is_sampled = self._choose_tracing(request)
        op = Operation(self._number, reply_to, request, partition, self._out.now, traced)
        self.open[op.number] = op
        if op.traced:
            started = OperationStarted(
                op.number,
                op.kind,
                format_key(request.key),
                partition,
                owners,
                from_client=not reply_to.node and not reply_to.internal,
                is_sampled=is_sampled,
                key_name=name_to_report(request.key),
            )
            op.causes = (self._out.emit(started).id,)
        return op

    def _choose_tracing(self, request: DataRequest) -> tuple[bool, bool]:
        """Return whether to trace a request, and whether sampling has decided that.

        A client can ask for tracing, subject to a rate limit, or opt out. If the client does
        neither, requests are sampled.
        """
        if request.trace is False:
            return False, False
        recent, now = self._requested_traces, self._out.now
        if request.trace and (len(recent) < REQUESTED_TRACES_PER_S or now - recent[0] >= 1_000_000):
            recent.append(now)
            return True, False
        return self._out.try_use_trace_budget(MESSAGES_PER_OPERATION), True

    def fork_background_operation(self, op: Operation) -> Operation:
        """Open a copy of an operation that runs in the background, with its own full timeout.

        The client of the original operation doesn't have to wait for the copy.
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

    def begin_internal_read(
        self, op: Operation, on_result: Callable[[ClientResponse], None]
    ) -> Operation:
        """Create the internal read that runs before a write. The read isn't counted as a
        client operation.
        """
        read = self.fork_background_operation(op)
        read.request = GetRequest(op.request.key)
        read.on_result = on_result
        op.awaited_read = read.number
        return read

    def send(self, op: Operation, node: NodeId, body: Message) -> None:
        """Send a message to `node` as part of an operation, and trace it if the operation is
        traced.
        """
        self._members.send(node, body, traced=op.traced, key=op.request.key)

    def report_own_copy(self, op: Operation) -> None:
        """Report that this node's disk has stored a write, if the write is traced."""
        if op.traced:
            self._out.emit(CopyStored(op.number), op.causes)

    def finish(self, op: Operation, response: ClientResponse, outcome: Outcome) -> None:
        self.respond(op, response, outcome)
        self.close(op)

    def close(self, op: Operation) -> None:
        self.open.pop(op.number, None)

    def respond(self, op: Operation, response: ClientResponse, outcome: Outcome) -> None:
        """Send an operation's response to the requester. The operation remains open afterwards,
        because some replicas might not have responded yet.
        """
        op.answered = True
        if op.suboperation:
            if op.on_result is not None:
                op.on_result(response)
            elif self.on_suboperation is not None:
                self.on_suboperation(op, response, outcome)
            return
        duration = self._out.now - op.started
        from_client = not op.reply_to.node and not op.reply_to.internal
        if from_client:
            succeeded = outcome in ("ok", "absent")
            self.latencies.add(op.kind, duration, succeeded=succeeded)
            if succeeded:
                self._out.requests.served["keys"] += 1
            else:
                code = response.error if isinstance(response, Refusal) else ""
                self._out.count_error(
                    "keys",
                    operation_error(outcome, code),
                    op.request.key,
                    is_write=op.kind != "get",
                )
        if op.traced:
            live_siblings = sum(1 for s in op.versions.siblings if s.value is not None)
            if live_siblings > 1 and merged_crdt_state(op.versions) is not None:
                live_siblings = 1  # A client gets the merge of a typed value's siblings.
            self._out.emit(
                OperationFinished(
                    op.number,
                    op.kind,
                    format_key(op.request.key),
                    outcome,
                    tuple(op.done),
                    op.primaries,
                    live_siblings,
                    duration,
                    error=response.error if isinstance(response, Refusal) else "",
                    reason="" if isinstance(response, ReadResponse) else response.detail,
                    key_name=name_to_report(op.request.key),
                )
            )
        if op.abandoned:
            return
        if from_client:
            self._out.reply(op.reply_to.request, response)
        else:
            self.send_response(op.reply_to, response, traced=op.traced)

    def send_response(
        self, reply_to: ReplyTo, response: ClientResponse, *, traced: bool = False
    ) -> None:
        if reply_to.internal:
            self.on_internal(reply_to.internal, response)
        elif not reply_to.node:
            self._out.reply(reply_to.request, response)
        elif reply_to.node not in self._members.records:
            return
        elif reply_to.relayed:
            self._members.send(reply_to.node, Relayed(reply_to.number, response), traced=traced)
        elif not isinstance(response, ReadResponse):
            self._members.send(reply_to.node, Forwarded(reply_to.number, response), traced=traced)

    def abandon(self, request: RequestId) -> None:
        """Mark an operation as abandoned after its client disconnects.

        The operation continues, so that a write that has started still reaches all replicas.
        """
        for op in self.open.values():
            if op.reply_to.request == request and not op.reply_to.node and not op.reply_to.internal:
                op.abandoned = True
                return
