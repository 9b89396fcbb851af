"""Finds the examples for a slide's sequence diagrams among the cluster's traced messages.

The speaker's notes explain a diagram arrow by arrow, so an example must have exactly the expected
messages. A slide keeps the first example that it finds, because the trace holds only a few seconds.
If the slide writes a key itself, that write is the example.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    HintsDelivered,
    HintStored,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
    ProbeMissed,
    ReadRepaired,
)
from cluster.observe.traces.causal_trace import (
    SETTLED_US,
    CausalTrace,
    TraceFilter,
    build_trace,
    operation_kind,
    operation_result,
)
from cluster.observe.traces.interruptions import stopped_coordinators
from cluster.observe.traces.message_wording import KnownValues
from cluster.observe.traces.sequence import (
    CLIENT,
    SequenceDiagram,
    SequenceRow,
    sequence_diagram_of,
)
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.key_operation import pending_operation
from cluster.observe.view.message_rates import message_family_of
from cluster.observe.view.model import ClusterView
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from talk.deck.model import Slide, diagrams_of, slide_actions
from talk.deck.vocabulary import MASTER
from talk.pictures.story.steps import ScriptedWrite
from tui.explain.followed import diagram_with_values
from tui.explain.write_steps import steps_of
from tui.own_requests import OwnRequests
from tui.scene import Scene

SEARCH_EVERY_US: Final = 200 * MS
LATE_REPORTS_US: Final = 5 * SECOND
"""Time after the start of a write during which later messages are added to its steps."""
_WRITE: Final = ["request", "request", "request", "note", "reply", "decision", "reply", "reply"]
"""The rows of a write whose coordinator is a replica, stores the first copy, and responds after one
acknowledgement.
"""
_PROBE: Final = ["ping", "pingreq", "ping", "ack", "ack"]
_CONTINUED_BY: Final = {"hint": "handoff", "handoff": "comparison"}
"""The examples that are about the same node as an earlier one, if a slide shows both."""


class SequenceExamples:
    """The examples that one slide has found, by the subject of their `sequence` diagram."""

    def __init__(self, slide: Slide, since: int) -> None:
        self.found: dict[str, SequenceDiagram] = {}
        self.writes: tuple[ScriptedWrite, ...] = ()
        """The traced messages of the slide's writes so far, for the `story` and `cards` diagrams."""
        requests = [act.request for act in slide_actions(slide) if act.request is not None]
        acts = [request for request in requests if request.verb == "put"]
        kinds = {diagram.kind for diagram in diagrams_of(slide)}
        self._untraced_writes = acts if "story" in kinds else []
        if "cards" in kinds:
            self._untraced_writes = [request for request in requests if request.is_write]
        self._recent_writes: dict[int, KeyRequest] = {}
        """The action of each write that can still grow, by its index in `writes`."""
        self._written_until = since
        self._wanted = {d.subject for d in diagrams_of(slide) if d.kind == "sequence" and d.subject}
        self._own_write = next(iter(acts), None)
        self._since = since
        self._searched_at = self._called_at = 0

    def search(self, view: ClusterView, now: int) -> None:
        missing = self._wanted - self.found.keys()
        missing -= {_CONTINUED_BY[subject] for subject in missing if subject in _CONTINUED_BY}
        if "handoff" in missing and self._own_write is not None and "hint" not in self.found:
            missing.add("hint")  # The hinted write identifies the node whose delivery to show.
        # A recording's clock can stop between two searches, just after the example.
        has_just_stopped = self._searched_at < self._called_at == now
        self._called_at = now
        is_due = has_just_stopped or now - self._searched_at >= SEARCH_EVERY_US
        if not (missing or self._untraced_writes or self._recent_writes) or not is_due:
            return
        self._searched_at = now
        search = _Search(view, self._since, now)
        self._add_late_messages(search, view, now)
        self._keep_writes(search, view)
        candidates = {
            "write": search.writes(self._own_write, with_hint=False),
            "hint": search.writes(self._own_write, with_hint=True),
            "probe": search.indirect_probes(),
            "handoff": search.handoffs(self.found.get("hint")),
            "comparison": search.tree_comparisons(self.found.get("handoff")),
        }
        for subject in missing:
            if (diagram := next(candidates[subject], None)) is not None:
                self.found = {**self.found, subject: diagram}

    def _keep_writes(self, search: _Search, view: ClusterView) -> None:
        """Keep the steps of each `write` action that has finished. An action that reached no node
        has no trace, and is skipped.
        """
        for act in list(self._untraced_writes):
            if (trace := search.first_finished_write(act, self._written_until)) is not None:
                self._recent_writes[len(self.writes)] = act
                self.writes = (*self.writes, _scripted_write(act, trace, view))
                self._written_until = trace.began + 1
                del self._untraced_writes[: self._untraced_writes.index(act) + 1]

    def _add_late_messages(self, search: _Search, view: ClusterView, now: int) -> None:
        writes = list(self.writes)
        for index, act in list(self._recent_writes.items()):
            began = writes[index].began
            trace = search.first_finished_write(act, began)
            if trace is not None and trace.began == began:
                writes[index] = _scripted_write(act, trace, view)
            if now - began > LATE_REPORTS_US:
                del self._recent_writes[index]
        self.writes = tuple(writes)


class _Search:
    def __init__(self, view: ClusterView, since: int, now: int) -> None:
        self._view, self._since, self._now = view, since, now
        self._index = TraceIndex(view.trace, since)

    def _traces(self, roots: Iterable[Fact]) -> Iterator[CausalTrace]:
        for root in roots:
            if self._since <= root.at <= self._now - SETTLED_US:
                yield build_trace(self._index, root, self._now)

    def first_finished_write(self, put: KeyRequest, since: int) -> CausalTrace | None:
        key, node = put.key, put.node
        roots = [
            root
            for root in self._index.operation_starts()
            if TraceFilter("operation", key).selects_operation(root)
            and node in (root.node, MASTER)
            and root.at >= since
        ]
        for trace in self._traces(sorted(roots, key=lambda root: root.at)):
            rows = sequence_diagram_of(trace, self._view).rows
            # A forwarded write starts a second operation, which has no client.
            if operation_kind(trace) != "get" and rows and rows[0].source == CLIENT:
                has_ended = operation_result(trace) or stopped_coordinators(trace, self._view)
                return trace if has_ended else None
        return None

    def writes(self, own_write: KeyRequest | None, *, with_hint: bool) -> Iterator[SequenceDiagram]:
        """Yield writes to three replicas, or to two replicas and a fallback node.

        The slide's own write happens only once, so its confirmations may arrive in any order.
        """
        roots, value = self._index.operation_starts(), ""
        if own_write is not None:
            key, value = own_write.key, own_write.value
            roots = [
                root for root in roots if TraceFilter("operation", key).selects_operation(root)
            ]
        if with_hint:
            hints = self._index.facts_between(self._since, self._now)
            if not any(isinstance(fact.payload, HintStored) for fact in hints):
                return
        for trace in self._traces(roots):
            kinds = [arrow.kind for arrow in trace.arrows if arrow.received]
            if sorted(kinds) != ["replicawrite"] * 2 + ["replicawritten"] * 2:
                continue
            diagram = sequence_diagram_of(trace, self._view, KnownValues(value))
            shapes = [row.shape for row in diagram.rows]
            if shapes != _WRITE and (own_write is None or sorted(shapes) != sorted(_WRITE)):
                continue
            _, *writes = (row for row in diagram.rows if row.shape == "request")
            receivers = [diagram.roles[row.target] for row in writes]
            if receivers == ["replica", "fallback" if with_hint else "replica"]:
                yield _as_quiz_answer(diagram, value)

    def indirect_probes(self) -> Iterator[SequenceDiagram]:
        """Yield lost probes that another node completed. Only that helper's messages are kept."""
        misses = [f for f in self._index.suspicion_facts() if isinstance(f.payload, ProbeMissed)]
        pings = [cause for miss in misses for cause in self._index.causes(miss)]
        for trace in self._traces(pings):
            acks = [a for a in trace.arrows if a.kind == "ack" and a.to == trace.about]
            if not acks or not acks[0].received or not trace.arrows[0].lost:
                continue
            path = trace.transitive_causes(acks[0].sent)
            if [arrow.kind for arrow in trace.arrows if arrow.sent in path] != _PROBE:
                continue
            diagram = sequence_diagram_of(trace, self._view)
            ping, *later = (row for row in diagram.rows if row.fact.id in path)
            rows = _labelled(ping, "ping: lost"), *later
            roles = {trace.about: "prober", rows[1].target: "helper", rows[0].target: "target"}
            yield replace(diagram, rows=rows, roles=roles)

    def handoffs(self, hint: SequenceDiagram | None) -> Iterator[SequenceDiagram]:
        """Yield deliveries of hints to the node that was down in `hint`, first from its fallback.

        Both arrows come from the fallback's reports, because a restarted node can receive its hints
        before the talk has reconnected to it.
        """
        facts = list(self._index.facts_between(self._since, self._now))
        routes = {
            (f.node, f.payload.target) for f in facts if isinstance(f.payload, HintsDelivered)
        }
        roles: dict[NodeId, str] = {}
        if hint is not None:
            roles, absent = hint.roles, hint.roles.keys() - hint.senders
            routes = {(sender, target) for sender, target in routes if target in absent}
        writes = [fact for fact in facts if self._is_hint_delivery(fact, routes)]
        writes.sort(key=lambda fact: roles.get(fact.node) != "fallback")
        if writes and writes[0].at > self._now - SETTLED_US:
            return
        for trace in self._traces(writes):
            write = sequence_diagram_of(trace, self._view).rows[0]
            if ack := next((fact for fact in facts if _acknowledges(fact, write)), None):
                yield _as_handoff(write, ack)

    def tree_comparisons(self, handoff: SequenceDiagram | None) -> Iterator[SequenceDiagram]:
        """Yield the first two messages of anti-entropy. After a handoff, its receiver takes part."""
        for trace in self._traces(self._index.exchange_starting_messages("treeroots")):
            if handoff is not None:
                delivery = handoff.rows[0]
                if trace.began < delivery.fact.at or delivery.target not in trace.participants:
                    continue
            if [arrow.kind for arrow in trace.arrows[:2]] != ["treeroots", "treeleaves"]:
                continue
            diagram = sequence_diagram_of(trace, self._view)
            roots, leaves = diagram.rows[:2]
            labels = "the leaves that differ, if any", *leaves.labels
            rows = replace(roots, role="accent"), replace(leaves, labels=labels, role="good")
            roles = dict.fromkeys((roots.source, roots.target), "replica")
            yield replace(diagram, rows=rows, roles=roles)

    def _is_hint_delivery(self, fact: Fact, routes: set[tuple[NodeId, NodeId]]) -> bool:
        """Return whether a node sent a write that belongs to no client's request."""
        sent = fact.payload
        if not isinstance(sent, MessageSent) or sent.kind != "replicawrite":
            return False
        if (fact.node, sent.to) not in routes:
            return False
        causes = self._index.causes(fact)
        if len(causes) < len(fact.causes):
            return False
        return not any(map(_belongs_to_request, causes))


def _scripted_write(write: KeyRequest, trace: CausalTrace, view: ClusterView) -> ScriptedWrite:
    operation = pending_operation(replace(write, node=trace.about), trace.began)
    scene = Scene(view=view, now=view.at, own_requests=OwnRequests(latest=operation))
    steps = steps_of(trace, diagram_with_values(scene, trace))
    # A talk's nodes share one clock, so their times can be compared.
    facts = [step.fact for step in trace.steps]
    responses = [fact.at for fact in facts if isinstance(fact.payload, OperationFinished)]
    ended = max(responses, default=view.at)
    reached = frozenset(fact.node for fact in facts if fact.at <= ended)
    return ScriptedWrite(write.key, write.value, steps, reached, trace.began)


def _belongs_to_request(fact: Fact) -> bool:
    if isinstance(fact.payload, MessageReceived):
        return message_family_of(fact.payload.kind) == "data"
    return isinstance(fact.payload, OperationStarted | OperationFinished | ReadRepaired)


def _acknowledges(fact: Fact, write: SequenceRow) -> bool:
    received = fact.payload
    if not isinstance(received, MessageReceived) or received.kind != "replicawritten":
        return False
    is_later = fact.seq > write.fact.seq
    return is_later and (received.sender, fact.node) == (write.target, write.source)


def _as_handoff(write: SequenceRow, ack: Fact) -> SequenceDiagram:
    fallback, replica = write.source, write.target
    labels = f"a write that {replica} missed", "hint"
    request = replace(write, labels=labels, role="warn", explanation=(), lost=False)
    reply = replace(request, fact=ack, shape="reply", source=replica, target=fallback, role="good")
    roles = {fallback: "kept the hint", replica: "was down"}
    return SequenceDiagram((request, _labelled(reply, "stored")), roles, frozenset(roles))


def _as_quiz_answer(diagram: SequenceDiagram, value: str) -> SequenceDiagram:
    """Add the quiz's words to the player's arrows, and order the participants by their first message."""
    rows = tuple(_in_quiz_words(row, value) for row in diagram.rows)
    coordinator, *receivers = (row.target for row in rows if row.shape == "request")
    roles = {CLIENT: "player", coordinator: "replica"}
    for name in (*receivers, *diagram.roles):
        roles.setdefault(name, diagram.roles[name])
    return replace(diagram, rows=rows, roles=roles)


def _in_quiz_words(row: SequenceRow, value: str) -> SequenceRow:
    if row.source == CLIENT:
        return _labelled(row, f"answer {value}".strip())
    if row.target == CLIENT:
        return replace(row, labels=(f"{row.labels[0]}: “Got it”", *row.labels))
    return row


def _labelled(row: SequenceRow, label: str) -> SequenceRow:
    return replace(row, labels=(label,))
