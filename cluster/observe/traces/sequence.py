"""Converts a story to the rows of a sequence diagram.

A row is an arrow or a decision. An arrow between two nodes is one traced message. The client's two
arrows are the start and the end of the operation, as its entry point reported them. A decision is
a fact that one node reported, such as a quorum or a suspicion. Rows keep the story's causal order.
A replica's response is placed at its arrival, because the coordinator counts it only then. Other
arrows are placed at their departure. Times come from each node's own clock and are never adjusted.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import ArchitectureName
from cluster.facts.envelope import Fact, FactId
from cluster.facts.node import (
    CopyStored,
    HintStored,
    MemberChanged,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
    ProbeMissed,
    ReadRepaired,
    SiblingsKept,
)
from cluster.observe.state.system import engine_info
from cluster.observe.traces.causal_trace import (
    LEARNERS_MAX,
    CausalTrace,
    MessageArrow,
    failure_reason,
    operation_kind,
)
from cluster.observe.traces.copy_rows import CopyRows
from cluster.observe.traces.disk_rows import (
    REPLICATION,
    disk_faults_during,
    rejecting_nodes,
    with_disk_faults,
)
from cluster.observe.traces.interruptions import stopped_coordinators, with_stops
from cluster.observe.traces.message_terms import labels_for_message_kind
from cluster.observe.traces.message_wording import (
    NO_VALUES,
    WRITE_OUTCOMES,
    KnownValues,
    indirect_probe_labels,
    result_labels,
    result_role,
    unanswered_ping_labels,
    with_value,
)
from cluster.observe.traces.quorum_count import (
    FORWARDS,
    REPLICA_RESPONSES,
    RESULTS,
    QuorumCount,
    count_copies,
)
from cluster.observe.traces.sequence_row import (
    CLIENT,
    RowKind,
    SequenceRow,
    annotation_row,
    dim_note_row,
)
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.message_rates import message_family_of
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.key_operations import describe_missed_write
from cluster.util.grammar import capitalized, counted, joined
from cluster.util.memo import IdentityCache
from cluster.util.quantities import LATENCY_MIN_US, latency
from cluster.values.faults import Fault
from cluster.values.key_names import is_about_key, key_label
from cluster.values.members import MemberRecord, MemberState, NodeId

FAMILY_ROLES: Final = {"probe": "gossip", "gossip": "gossip", "data": "accent", "repair": "muted"}


class SequenceDiagram(Struct, frozen=True):
    rows: tuple[SequenceRow, ...]
    roles: dict[NodeId, str]
    """The part that each node plays, such as "coordinator". It includes replicas that were down."""
    senders: frozenset[NodeId]
    """The nodes that reported a step, and so were running."""
    participants: frozenset[NodeId] = frozenset()
    """The nodes that are known to have taken part, even if their messages weren't traced."""
    hints: dict[NodeId, NodeId] = {}
    """The absent replica for which each fallback node stored the write."""
    written: str = ""
    """The value of the write, if it is known."""


_DIAGRAMS: Final = IdentityCache[SequenceDiagram](32)


def sequence_diagram_of(
    trace: CausalTrace, view: ClusterView, values: KnownValues = NO_VALUES
) -> SequenceDiagram:
    """Return the sequence diagram of a trace. `view` has the kind of cluster, the faults of its disks
    and its stopped nodes. `values` change the labels, but never the rows.
    """
    node = view.nodes.get(trace.about)
    architecture = node.architecture if node is not None else "masterless"
    polled = engine_info(view) is not None
    faults = disk_faults_during(trace, view)
    corrupt = corrupt_replicas(trace, view)
    stopped = stopped_coordinators(trace, view)
    return _DIAGRAMS.get(
        trace,
        (architecture, polled, values, tuple(faults.items()), corrupt, stopped),
        lambda: _with_faults(
            _build_diagram(trace, architecture, polled, values, corrupt), trace, faults, stopped
        ),
    )


def _with_faults(
    diagram: SequenceDiagram,
    trace: CausalTrace,
    faults: Mapping[NodeId, Fault],
    stopped: tuple[NodeId, ...],
) -> SequenceDiagram:
    rejecting = rejecting_nodes(faults)
    hints = {name: absent for name, absent in diagram.hints.items() if name not in rejecting}
    rows = with_stops(tuple(with_disk_faults(diagram.rows, faults)), trace, stopped)
    return replace(diagram, rows=tuple(rows), hints=hints)


def _label_as_stale_read(diagram: SequenceDiagram, read: KeyOperation) -> SequenceDiagram:
    """Return a diagram whose decision and response say that the read missed a write, and why."""
    assert read.missed is not None
    word, term, phrase, sentence = read.missed.wording
    topic = capitalized(term)
    text = (describe_missed_write(read), sentence)
    rows: list[SequenceRow] = []
    for row in diagram.rows:
        if not isinstance(row.fact.payload, OperationFinished) or row.shape == "note":
            rows.append(row)
            continue
        labels = row.labels
        if read.missed.fate == "stored":  # Otherwise, the word would describe the wrong value.
            labels = (f"{row.labels[0]}: {word}", *row.labels)
        if row.shape == "decision":
            labels = (f"✕ {word}: {phrase}", f"✕ {term}", f"✕ {word}")
        rows.append(
            replace(
                row,
                labels=labels,
                role="bad",
                is_dim=False,
                topic=topic,
                explanation=text,
                kind="plain",
            )
        )
    return replace(diagram, rows=tuple(rows))


def _build_diagram(
    trace: CausalTrace,
    architecture: ArchitectureName,
    is_external: bool,
    values: KnownValues,
    corrupt: tuple[NodeId, ...],
) -> SequenceDiagram:
    if trace.subject == "accusation":
        rows, roles, hints = tuple(_failure_detection_rows(trace, is_external)), {}, {}
    else:
        operation = _OperationRowBuilder(trace, architecture, values, corrupt)
        rows, roles = tuple(operation.build_rows()), operation.node_roles()
        hints = operation.hints
    participants = set(trace.participants)
    for step in trace.steps:
        if isinstance(step.fact.payload, OperationFinished):
            participants.update(step.fact.payload.replicas)
    senders = frozenset(step.fact.node for step in trace.steps)
    diagram = SequenceDiagram(rows, roles, senders, frozenset(participants), hints, values.written)
    if values.read is not None and values.read.missed is not None:
        return _label_as_stale_read(diagram, values.read)
    return diagram


def outdated_replicas(trace: CausalTrace) -> tuple[NodeId, ...]:
    """Return the replicas that a read found to be outdated, and therefore repaired."""
    payloads = (step.fact.payload for step in trace.steps) if operation_kind(trace) == "get" else ()
    return next((each.replicas for each in payloads if isinstance(each, ReadRepaired)), ())


def corrupt_replicas(trace: CausalTrace, view: ClusterView) -> tuple[NodeId, ...]:
    """Return the replicas that a read took to be outdated because their records were corrupt."""
    corrupt = {
        record.node
        for record in view.damaged_records
        if is_about_key(trace, record.key)
        and record.began < trace.began
        and not 0 < record.replaced_at < trace.began
    }
    return tuple(name for name in outdated_replicas(trace) if name in corrupt)


def has_client_request(trace: CausalTrace) -> bool:
    """Return whether the trace of an operation includes the client's request. It doesn't if the
    request came through another node that did not trace it.
    """
    kinds = {arrow.kind for arrow in trace.arrows}
    return trace.subject == "operation" and (
        kinds.isdisjoint(RESULTS) or not kinds.isdisjoint(FORWARDS)
    )


def operation_label_variants(kind: str, key: str) -> tuple[str, ...]:
    """Return a label such as "put cat" in several lengths, longest first."""
    _, slash, last = key.rpartition("/")
    return (f"{kind} {key}", *([f"{kind} …/{last}"] if slash and last.strip("…") else []), kind)


def _message_row(fact: Fact, arrow: MessageArrow) -> SequenceRow:
    """Return the row of a message. `fact` is its departure or its arrival."""
    terms, source = labels_for_message_kind(arrow.kind), arrow.sent.node
    explanation = tuple(each.format(source=source, target=arrow.to) for each in terms.explanation)
    if arrow.lost:
        lost = f"{arrow.to} never reported its arrival, so it is presumed lost."
        explanation = explanation[0], lost
    elif arrow.is_unobserved:
        explanation = (
            explanation[0],
            f"The reports of {arrow.to} are missing, so its part is unknown.",
        )
    family = message_family_of(arrow.kind)
    role = "good" if terms.reply and family == "data" else FAMILY_ROLES[family]
    shape = "reply" if terms.reply else "request"
    labels = terms.labels
    if isinstance(sent := fact.payload, MessageSent) and sent.kind == "pingreq" and sent.about:
        labels = indirect_probe_labels(sent.about)
    elif arrow.kind == "ping" and arrow.lost:
        labels = unanswered_ping_labels(arrow.to)
    row = SequenceRow(fact, shape, source, arrow.to, labels, role, terms.topic, explanation)
    kind = "uncounted reply" if terms.reply and family == "repair" else "plain"
    is_dim = family == "repair"
    return replace(
        row, lost=arrow.lost, is_unobserved=arrow.is_unobserved, kind=kind, is_dim=is_dim
    )


def _result_kind(result: OperationFinished) -> RowKind:
    is_unknown = result.kind != "get" and WRITE_OUTCOMES[result.outcome] == "unknown"
    return "unknown outcome" if is_unknown else "plain"


class _OperationRowBuilder:
    """Builds the rows of a client operation or of a background exchange."""

    def __init__(
        self,
        trace: CausalTrace,
        architecture: ArchitectureName,
        values: KnownValues,
        corrupt: tuple[NodeId, ...],
    ) -> None:
        self._trace = trace
        self._values = values
        self._architecture = architecture
        self._arrows = {arrow.sent: arrow for arrow in trace.arrows}
        is_read = operation_kind(trace) == "get"
        # A master reads only one copy, so there is nothing to count.
        has_quorum = architecture == "masterless" or not is_read
        self._count = count_copies(trace) if has_quorum else QuorumCount()
        self._outdated = outdated_replicas(trace)
        self._responses = {
            arrow.received: arrow
            for arrow in trace.arrows
            if arrow.received and arrow.kind in REPLICA_RESPONSES
        }
        """The responses of replicas, by their arrival."""
        self._has_client = has_client_request(trace)
        self._owners: tuple[NodeId, ...] = ()
        self.hints: dict[NodeId, NodeId] = {}
        self._coordinator = trace.about
        self._result: OperationFinished | None = None
        self._workers: set[NodeId] = set()
        """The nodes to which the master of the architecture `primary` passed the request."""
        for step in trace.steps:
            match step.fact.payload:
                case MessageSent(kind="forward", to=to) if architecture == "primary":
                    self._workers.add(to)
                case OperationStarted(owners=owners) if step.fact.node not in self._workers:
                    self._owners, self._coordinator = owners, step.fact.node
                case MessageSent(kind=kind, to=to) if kind in FORWARDS:
                    if not self._arrows[step.id].lost:
                        self._coordinator = to
                # A replica that has switched to a newer ring also stores hints, but isn't a fallback.
                case HintStored(target=target) if step.fact.node not in self._owners:
                    self.hints[step.fact.node] = target
                case OperationFinished() as result:
                    self._result = self._result or result
                case _:
                    pass
        self._is_absent = self._result is not None and self._result.outcome == "absent"
        self._copies = CopyRows(
            self._count,
            is_read=is_read,
            is_absent=self._is_absent,
            outdated=self._outdated,
            corrupt=corrupt,
        )

    def node_roles(self) -> dict[NodeId, str]:
        if self._trace.subject != "operation":
            return {}
        masterless = self._architecture == "masterless"
        written = [arrow.to for arrow in self._trace.arrows if arrow.kind == "replicawrite"]
        roles = dict.fromkeys(written, "fallback" if masterless else "replica")
        roles |= dict.fromkeys(self._owners, "replica")
        roles |= dict.fromkeys(self.hints, "fallback")
        if self._architecture == "primary":
            roles = dict.fromkeys((*roles, *self._workers), "worker")
        roles[self._trace.about] = "entry point"
        succeeded = self._result is not None and self._result.outcome in ("ok", "absent")
        if masterless or succeeded:
            roles[self._coordinator] = "coordinator" if masterless else "master"
        return roles

    def build_rows(self) -> Iterator[SequenceRow]:
        decided, working = False, set(self._workers)
        replicating = {a.sent.node for a in self._trace.arrows if a.kind == "replicawrite"}
        for step in self._trace.steps:
            fact = step.fact
            yield from self._copies.unreported_before(fact)
            match fact.payload:
                case OperationStarted() as request if fact.id == self._trace.root:
                    yield self._request_row(fact, request)
                case MessageSent() | MessageReceived() | CopyStored():
                    yield from self._message_or_disk_rows(fact)
                case OperationFinished() if fact.node in working and not decided:
                    working.remove(fact.node)  # The master reports the outcome.
                case OperationFinished() as result:
                    if fact.node == self._coordinator:
                        decided = True
                        yield from self._untraced_replica_rows(fact, result)
                        yield self._outcome_row(fact, result)
                    elif fact.node in replicating:  # An attempt whose result was lost or late.
                        yield self._outcome_row(fact, result)
                    elif not decided and result.replicas:
                        yield self._untraced_note_row(fact, result)
                    if fact.node == self._trace.about and self._has_client:
                        yield self._response_row(fact, result)
                case _:
                    yield from self._note_rows(fact)

    def _request_row(self, fact: Fact, request: OperationStarted) -> SequenceRow:
        labels = operation_label_variants(request.kind, key_label(request))
        named = with_value((f"{labels[0]} =", request.kind), self._values.written)
        if request.kind == "update" and not self._values.update:
            # Only the result of the update is known, and its client didn't send that value.
            results = f"{labels[0]}, now", f"{key_label(request)} now"
            labels, named = (*with_value(results, self._values.written), *labels), ()
        elif request.kind in ("update", "delete"):
            labels, named = self._values.update or labels, ()
        elif named:
            labels = (*named, request.kind)
        placement: tuple[str, ...] = ()
        if self._architecture == "masterless" and request.owners:
            placement = (
                f"The key hashes to partition {request.partition},"
                f" which is stored on {joined(request.owners)}.",
            )
        if not self._has_client:
            text = f"{fact.node} receives a forwarded {request.kind} whose start was not traced."
            return dim_note_row(fact, labels, "Request", text, *placement)
        text = f"A client sends {labels[0]} to {fact.node}.", *placement
        row = SequenceRow(fact, "request", CLIENT, fact.node, labels, "accent", "Request", text)
        return replace(row, value_labels=named)

    def _message_or_disk_rows(self, fact: Fact) -> Iterator[SequenceRow]:
        """Yield the row of a message or of a disk write, if `fact` is the place of that row."""
        match fact.payload:
            case CopyStored():
                yield self._copies.with_count(self._copies.own_copy(fact))
            case MessageReceived() if fact.id in self._responses:
                yield self._copies.with_count(self._replica_response_row(fact))
            case MessageSent() if self._arrows[fact.id].received not in self._responses:
                yield self._node_message_row(fact, self._arrows[fact.id])
            case _:
                pass

    def _replica_response_row(self, arrival: Fact) -> SequenceRow:
        row = _message_row(arrival, self._responses[arrival.id])
        if self._is_absent:
            text = (
                f"{row.source} responds to {row.target}.",
                "The read finds no value for the key.",
            )
            return replace(row, labels=("no value", "none"), explanation=text)
        return row

    def _node_message_row(self, fact: Fact, arrow: MessageArrow) -> SequenceRow:
        row, value = _message_row(fact, arrow), self._values.written
        if arrow.received is None and not arrow.lost and not self._trace.more:
            row = replace(row, in_flight=True)  # A truncated trace might only omit the arrival.
        # A forwarded update or delete has only the change, whereas a replica receives the resulting value.
        forwards_value = arrow.kind in FORWARDS and operation_kind(self._trace) == "put"
        if arrow.kind in REPLICATION or forwards_value:
            named = with_value(row.labels, value)
            row = replace(row, labels=(*named, *row.labels), value_labels=named)
        if arrow.kind == "replicawrite" and arrow.to in self._outdated:
            row = replace(row, labels=("repair",), value_labels=())
            return replace(row, role="warn", topic="Read repair", kind="read repair")
        if arrow.kind == "replicawrite" and self._is_fallback(arrow.to):
            absent = self.hints.get(arrow.to, "a replica")
            text = (
                f"{fact.node} has no ack from {absent}, so it writes to the fallback {arrow.to}.",
                f"{arrow.to} stores the write as a hint and delivers it to {absent} later.",
            )
            if row.ending != "arrived":
                text = (text[0], *row.explanation[1:])
            named = with_value(("hint",), value)
            hint = (*named, "hint")
            row = replace(row, labels=(f"{hint[0]} for {absent}", *hint), value_labels=named)
            return replace(row, role="warn", topic="Hinted handoff", explanation=text, kind="hint")
        if arrow.kind == "forward" and arrow.to in self._workers and not arrow.lost:
            text = (
                f"The master {fact.node} passes the write to {arrow.to}, which stores the key.",
            )
            return replace(row, explanation=text)
        if arrow.kind == "forwarded" and fact.node in self._workers and not arrow.lost:
            text = (f"The worker {fact.node} returns the result to the master {arrow.to}.",)
            row = replace(row, explanation=text)
        if arrow.kind in RESULTS and self._result is not None:
            return replace(row, role=result_role(self._result), kind=_result_kind(self._result))
        if arrow.kind in REPLICA_RESPONSES and not arrow.lost:
            return replace(row, role="muted", is_dim=True, in_flight=True, kind="uncounted reply")
        return row

    def _is_fallback(self, node: NodeId) -> bool:
        """Return whether a node gets the write as a hint. Its own report of that can be missing."""
        is_write = self._trace.subject == "operation" and operation_kind(self._trace) != "get"
        if is_write and self._architecture == "masterless" and self._owners:
            return node not in self._owners
        return node in self.hints

    def _outcome_row(self, fact: Fact, result: OperationFinished) -> SequenceRow:
        count, nodes = len(result.replicas), joined(result.replicas)
        if result.outcome not in ("ok", "absent"):
            return _failure_row(fact, result)
        verb = "responded to the read" if result.kind == "get" else "stored the write"
        text = (f"{nodes or fact.node} {verb}, so {fact.node} reports success.",)
        senders = {step.fact.node for step in self._trace.steps}
        if not senders.issuperset(result.replicas):
            text += ("Some messages to the replicas were not traced.",)
        if self._architecture != "masterless":
            word = "read" if result.kind == "get" else "stored"
            labels = (f"✓ {word} on {counted(max(1, count), 'node')}", f"✓ {word}")
            return _quorum_row(fact, labels, "Decision of the master", *text)
        if result.kind == "get" and count > result.primaries >= len(self._owners) > 0:
            text += (
                "Every replica responded.",
                "The other nodes were queried in case they store a hint for the key.",
            )
            replicas = f"all {counted(result.primaries, 'replica')} read"
            fallbacks = counted(count - result.primaries, "fallback")
            labels = (f"✓ {fallbacks} and {replicas}", f"✓ {replicas}", "✓ quorum")
            return _quorum_row(fact, labels, "Quorum", *text)
        if result.primaries < count:
            text += (
                "A fallback counts in place of an unavailable replica, so a read might miss the newest write.",
            )
            # A read can query more nodes than its quorum, in case they store a hint for the key.
            size = "" if result.kind == "get" else f": {count}"
            labels = (f"◇ sloppy quorum{size}", "sloppy quorum", "◇ sloppy")
            row = annotation_row(fact, "decision", labels, "warn", "Sloppy quorum", *text)
            return replace(row, kind="sloppy quorum")
        # "2 of 2" would suggest full replication, even if a removal has shrunk the ring.
        size = counted(count, "node")
        if count < len(self._owners):
            size = f"{count} of {len(self._owners)}"
            text += (f"{fact.node} doesn't wait for the remaining replicas.",)
        labels = (f"✓ quorum: {size}", "✓ quorum")
        return _quorum_row(fact, labels, "Quorum", *text)

    def _untraced_replica_rows(
        self, fact: Fact, result: OperationFinished
    ) -> Iterator[SequenceRow]:
        """Yield a diagram note about replicas that are missing from the trace. These are replicas
        that the coordinator lists in its result, but to which no traced request was sent.
        """
        relays = (*FORWARDS, *RESULTS)
        reached = {arrow.to for arrow in self._trace.arrows if arrow.kind not in relays}
        reached |= self._workers
        missing = [name for name in result.replicas if name != fact.node and name not in reached]
        if not missing or fact.id in self._count.results:
            return
        text = (
            f"{fact.node} reports that {joined(result.replicas)} confirmed the {result.kind}.",
            f"The messages between {fact.node} and {joined(missing)} were not traced.",
        )
        # A worker of the architecture `primary` stores the only copy of a key.
        replicated = self._architecture != "primary" and result.kind != "get"
        subject = "replication" if replicated else f"request to {joined(missing, 2)}"
        labels = (f"{subject} not traced", "not traced")
        yield dim_note_row(fact, labels, "Untraced messages", *text)

    def _untraced_note_row(self, fact: Fact, result: OperationFinished) -> SequenceRow:
        text = (
            f"{fact.node} reports that {joined(result.replicas)} confirmed the {result.kind}.",
            f"The messages of {self._coordinator} are missing, because nodes trace only a sample.",
        )
        labels = (f"{self._coordinator}'s messages not traced", "not traced")
        return dim_note_row(fact, labels, "Sampling", *text)

    def _response_row(self, fact: Fact, result: OperationFinished) -> SequenceRow:
        took = latency(result.took_us)
        labels = result_labels(result, self._values.read)
        text = (f"{fact.node} responds after {took}, and the client's result is “{labels[0]}”.",)
        if result.siblings > 1:
            text += (f"The key has {result.siblings} siblings, which were written concurrently.",)
        if reason := failure_reason(result):
            text += (f"The reason is: {reason}.",)
        role = result_role(result)
        row = SequenceRow(fact, "reply", fact.node, CLIENT, labels, role, "Response", text)
        return replace(row, kind=_result_kind(result))

    def _note_rows(self, fact: Fact) -> Iterator[SequenceRow]:
        match fact.payload:
            case HintStored(target=target) if fact.node == self._coordinator:
                text = (f"{fact.node} stores a hint for {target} and delivers it later.",)
                labels = (f"hint kept for {target}", f"hint for {target}", "hint kept")
                yield annotation_row(fact, "note", labels, "warn", "Hinted handoff", *text)
            case SiblingsKept(count=count):
                text = (
                    f"{fact.node} keeps {count} concurrent versions.",
                    "A later write can merge them.",
                )
                yield annotation_row(
                    fact, "note", (f"{count} siblings",), "warn", "Siblings", *text
                )
            case ReadRepaired(replicas=replicas):
                text = (
                    f"The read didn't get the newest version from {joined(replicas)}.",
                    f"{fact.node} sends the newest version.",
                )
                yield annotation_row(fact, "note", ("read repair",), "warn", "Read repair", *text)
            case _:
                pass


def _quorum_row(fact: Fact, labels: tuple[str, ...], title: str, *explanation: str) -> SequenceRow:
    row = annotation_row(fact, "decision", labels, "good", title, *explanation)
    return replace(row, kind="quorum")


def _failure_row(fact: Fact, result: OperationFinished) -> SequenceRow:
    reason = failure_reason(result)
    causes = [f"✕ {cause}" for cause in (reason, result.error) if cause]
    outcome = f"{fact.node} ends the {result.kind} as “{result_labels(result)[0]}”"
    text = (
        f"{outcome}: {reason}." if reason else f"{outcome}.",
        f"{counted(len(result.replicas), 'node')} confirmed it within {latency(result.took_us)}.",
    )
    labels = (*causes, "✕ not confirmed", "✕")
    return annotation_row(fact, "decision", labels, "bad", "Failure", *text)


def _failure_detection_rows(trace: CausalTrace, is_external: bool) -> Iterator[SequenceRow]:
    """Yield the rows of a sequence diagram that shows how a node's failure was detected.

    The rows show the first missed probe, the messages, and the first and last node to report each
    state.
    """
    arrows = {arrow.sent: arrow for arrow in trace.arrows}
    changes: dict[MemberState, list[Fact]] = {}
    news: dict[
        FactId | None, MemberRecord
    ] = {}  # By the arrival of the message that carried the gossip.
    missed = [step for step in trace.steps if isinstance(step.fact.payload, ProbeMissed)]
    repeated: set[FactId] = {cause for step in missed[1:] for cause in step.causes}
    for step in trace.steps:
        if isinstance(step.fact.payload, MemberChanged):
            changes.setdefault(step.fact.payload.record.state, []).append(step.fact)
            news |= dict.fromkeys(step.causes, step.fact.payload.record)
    for step in trace.steps:
        fact = step.fact
        match fact.payload:
            case MessageSent() if fact.id not in repeated:
                row = _message_row(fact, arrows[fact.id])
                if record := news.get(arrows[fact.id].received):
                    row = replace(
                        row, labels=(f"gossip: {record.name} is {record.label}", "gossip")
                    )
                yield row
            case ProbeMissed(target=target, waited_us=waited) if step is missed[0]:
                text = (
                    f"{fact.node} got no response from {target} within {latency(waited)}.",
                    "One missed probe proves nothing, because a packet can be lost or late.",
                )
                labels = (f"no reply in {latency(waited)}", "no reply")
                yield dim_note_row(fact, labels, "Missed probe", *text)
            case MemberChanged(record=record) if fact is changes[record.state][0]:
                row = _first_state_change_row(fact, record.name, record.state)
                yield _with_polling_note(row, [fact], record) if is_external else row
            case MemberChanged(record=record) if fact is changes[record.state][-1]:
                row = _last_state_change_row(changes[record.state], record.name, record.state)
                if is_external:
                    row = replace(row, labels=row.labels[1:])
                    row = _with_polling_note(row, changes[record.state], record)
                yield row
            case _:
                pass


def _with_polling_note(row: SequenceRow, changes: list[Fact], member: MemberRecord) -> SequenceRow:
    """Return a diagram row with a note that its membership change was found by polling.

    An external system doesn't report how or exactly when such a change happened.
    """
    text = (
        f"{joined([fact.node for fact in changes])} reported {member.name} as {member.label}.",
        "The time is that of the poll that found the change.",
    )
    return replace(row, explanation=text)


def _first_state_change_row(fact: Fact, subject: NodeId, state: MemberState) -> SequenceRow:
    if state is MemberState.SUSPECT:
        text = (
            f"{fact.node} marks {subject} as suspect.",
            f"{subject} remains a member, and it can refute the suspicion until a timeout expires.",
        )
        labels = (f"◐ {subject} is suspect", "◐ suspect")
        return annotation_row(fact, "decision", labels, "warn", "Suspicion", *text)
    text = (
        f"{fact.node} declares {subject} dead.",
        "Every node reaches this state by its own timeout or through gossip.",
    )
    return annotation_row(
        fact, "decision", (f"✕ {subject} is dead", "✕ dead"), "bad", "Declared dead", *text
    )


def _last_state_change_row(changes: list[Fact], subject: NodeId, state: MemberState) -> SequenceRow:
    last = changes[-1]
    delay_us = max(fact.at for fact in changes) - min(fact.at for fact in changes)
    within, later = f"within {latency(delay_us)} of each other", f"{latency(delay_us)} later"
    if delay_us < LATENCY_MIN_US:
        within, later = "at the same time", "at once"
    count = f"{len(changes)}{'+' if len(changes) >= LEARNERS_MAX else ''}"
    nodes = joined([fact.node for fact in changes])
    text = (f"{nodes} marked {subject} as {state.label} {within}.",)
    labels = (f"{state.label} on {count} nodes, {later}", f"{state.label} on {count} nodes")
    role = "warn" if state is MemberState.SUSPECT else "bad"
    return annotation_row(last, "note", labels, role, "Agreement", *text)
