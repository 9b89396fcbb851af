"""`CausalTrace`: the traced facts of one operation, one failure detection or one background exchange.

An operation or an exchange consists of everything that follows from its first fact, by the causes
that the nodes reported. An accusation consists of the reports that one member is silent, suspect or
dead, within a short period. Facts are ordered by their hybrid logical clocks, not by wall clocks.

Two things are inferred, and are labelled so. A message is presumed lost if no node reports its
arrival within `LATE_US`, unless the receiver's reports are missing. A gossip message is presumed to
be caused by its sender's latest membership change.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from typing import Final, Literal

from msgspec import Struct

from cluster.config import TimeUs
from cluster.facts.envelope import Fact, FactId
from cluster.facts.node import (
    HintStored,
    MemberChanged,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
    ProbeMissed,
    SuspicionRaised,
)
from cluster.observe.traces.trace_index import TraceIndex, suspected_member
from cluster.observe.view.message_rates import message_family_of
from cluster.observe.wording.key_operations import without_outcome
from cluster.util.memo import IdentityCache, cached
from cluster.values.key_names import KeyName, is_about_key, key_label
from cluster.values.members import MemberState, NodeId

LATE_US: Final = 400_000
"""Microseconds after which a message with no reported arrival is presumed lost."""
SETTLED_US: Final = 600_000
"""Minimum age in microseconds at which a story can be selected automatically, so that all its facts
have arrived.
"""
STEPS_MAX: Final = 72
"""Maximum number of steps that a story keeps. Later steps are only counted."""
LEARNERS_MAX: Final = 12
"""Maximum number of nodes whose membership changes are included in the story of a failure
detection.
"""
LULL_US: Final = 2_000_000
"""Gap in microseconds after which further reports about a member start a new story."""
EPISODE_US: Final = 6_000_000
"""Maximum time in microseconds between the first fact of a failure detection and its other facts.
"""
BROWSABLE_MAX: Final = 40
"""Number of recent operations that the user can page through."""
COMPARED_MAX: Final = 12
"""Number of recent operations that are compared when a story is selected automatically."""
FRESH_US: Final = 9_000_000
"""Microseconds for which a failure detection takes precedence over operations."""
SLOT_US: Final = 5_000_000
"""Microseconds for which the automatic selection keeps the same operation."""
TraceKind = Literal["operation", "accusation", "exchange"]


class TraceFilter(Struct, frozen=True):
    """A filter for traces. It selects either the operations on one key, or the failure detections
    of one node.
    """

    subject: TraceKind
    name: str

    @property
    def display_text(self) -> str:
        return self.name if self.subject == "operation" else f"failures of {self.name}"

    def selects_operation(self, start: Fact) -> bool:
        """Return whether `name` is an operation's key, or the label of that key."""
        started = start.payload
        if self.subject != "operation" or not isinstance(started, OperationStarted):
            return False
        return is_about_key(started, self.name) or key_label(started) == self.name


class TraceStep(Struct, frozen=True):
    """One event in a trace, with the steps that caused it."""

    fact: Fact
    causes: tuple[FactId, ...]
    """IDs of the steps in the same story that caused this step."""
    inferred: bool = False
    """Whether the cause was inferred, and not reported by the node."""

    @property
    def id(self) -> FactId:
        return self.fact.id

    @property
    def causal_sort_key(self) -> tuple[int, NodeId, int]:
        """Sort key that puts causes before effects, regardless of the wall clocks."""
        return self.fact.hlc, self.fact.node, self.fact.seq


_STEPS: Final = IdentityCache[dict[FactId, TraceStep]](32)
"""The steps of recently drawn stories, by identifier."""


class MessageArrow(Struct, frozen=True):
    """A message in a trace, drawn as an arrow."""

    sent: FactId
    to: NodeId
    kind: str
    received: FactId | None = None
    lost: bool = False
    """Whether the message is presumed lost."""
    is_unobserved: bool = False
    """Whether the receiver's reports are missing. Any other message without an arrival is in flight."""


class CausalTrace(Struct, frozen=True):
    """The trace of one operation, failure detection or background exchange, with its events in
    causal order.
    """

    subject: TraceKind
    root: FactId
    about: NodeId
    """The node where an operation or an exchange starts, or the accused member."""
    key: str
    """The operation's key for display. Compare it through `is_about_key`."""
    steps: tuple[TraceStep, ...]
    arrows: tuple[MessageArrow, ...]
    more: int = 0
    """Number of steps that were omitted because they exceed `STEPS_MAX`."""
    key_name: KeyName | None = None

    @property
    def began(self) -> TimeUs:
        """Start time, by the clock of the first step's node."""
        return self.steps[0].fact.at

    @property
    def participants(self) -> tuple[NodeId, ...]:
        """The participating nodes, in order of appearance."""
        names = dict.fromkeys(step.fact.node for step in self.steps)
        names |= dict.fromkeys(arrow.to for arrow in self.arrows)
        names |= dict.fromkeys(name for _, name in self.untraced_replicas)
        return tuple(names)

    @property
    def untraced_replicas(self) -> tuple[tuple[TraceStep, NodeId], ...]:
        """The replicas that confirmed a write although the trace has no message for them. Each
        entry is the step that reports the confirmation, and the replica's name.
        """
        seen = {step.fact.node for step in self.steps} | {arrow.to for arrow in self.arrows}
        return tuple(
            (step, name)
            for step in self.steps
            if isinstance(end := step.fact.payload, OperationFinished) and end.kind != "get"
            for name in end.replicas
            if name not in seen
        )

    def find_step(self, step_id: FactId | None) -> TraceStep | None:
        steps = _STEPS.get(self.steps, None, lambda: {step.id: step for step in self.steps})
        return steps.get(step_id) if step_id is not None else None

    def causes_and_effects(self, step_id: FactId) -> frozenset[FactId]:
        """Return the IDs of a step and of all its direct and indirect causes and effects."""
        return frozenset(self.transitive_causes(step_id) | self.transitive_effects(step_id))

    def transitive_causes(self, step_id: FactId) -> set[FactId]:
        """Return the IDs of a step and of all its direct and indirect causes."""
        causes = {step.id: step.causes for step in self.steps}
        return _transitive_closure(step_id, causes)

    def transitive_effects(self, step_id: FactId) -> set[FactId]:
        """Return the IDs of a step and of all its direct and indirect effects."""
        effects: dict[FactId, list[FactId]] = {}
        for step in self.steps:
            for cause in step.causes:
                effects.setdefault(cause, []).append(step.id)
        return _transitive_closure(step_id, effects)


def _transitive_closure(start: FactId, links: Mapping[FactId, Sequence[FactId]]) -> set[FactId]:
    visited = {start}
    pending = [start]
    while pending:
        for other in links.get(pending.pop(), ()):
            if other not in visited:
                visited.add(other)
                pending.append(other)
    return visited


# --- building a story ----------------------------------------------------------------------------


def build_trace(index: TraceIndex, root: Fact, now: int) -> CausalTrace:
    """Build the trace of the operation, failure detection or background exchange that starts with
    the event `root`.
    """
    subject: TraceKind
    about, key, key_name = root.node, "", None
    if isinstance(root.payload, OperationStarted):
        key, key_name = key_label(root.payload), root.payload.key_name
        subject, facts = "operation", _root_and_caused_facts(index, root)
    elif isinstance(root.payload, MessageSent):
        subject, facts = "exchange", _root_and_caused_facts(index, root)
    else:
        about = suspected_member(root.payload) or root.node
        subject, facts = "accusation", _failure_detection_facts(index, about, root)
    facts.sort(key=lambda fact: (fact.hlc, fact.node, fact.seq))
    kept = facts[:STEPS_MAX]
    names = {fact.id for fact in kept}
    results = (fact.payload for fact in kept if isinstance(fact.payload, OperationFinished))
    confirmed = {name for result in results for name in result.replicas}
    confirmed_silently = confirmed.difference(fact.node for fact in kept)
    steps: list[TraceStep] = []
    arrows: list[MessageArrow] = []
    learned: dict[tuple[NodeId, NodeId, MemberState], Fact] = {}
    for fact in kept:
        causes = tuple(c.id for c in index.causes(fact) if c.id in names)
        payload, inferred = fact.payload, False
        if isinstance(payload, MemberChanged):
            learned[fact.node, payload.record.name, payload.record.state] = fact
        elif isinstance(payload, MessageSent):
            arrival = _find_message_arrival(index, fact)
            received = arrival.id if arrival is not None and arrival.id in names else None
            is_overdue = arrival is None and now - fact.at > LATE_US
            is_unobserved = is_overdue and (
                payload.to in confirmed_silently or unreported_message(index, fact) is not None
            )
            lost = is_overdue and not is_unobserved
            arrows.append(
                MessageArrow(fact.id, payload.to, payload.kind, received, lost, is_unobserved)
            )
            if not causes and subject == "accusation":
                known = [f for (node, _, _), f in learned.items() if node == fact.node]
                causes, inferred = tuple(f.id for f in known[-1:]), bool(known)
        steps.append(TraceStep(fact, causes, inferred))
    return CausalTrace(
        subject,
        root.id,
        about,
        key,
        tuple(steps),
        tuple(arrows),
        more=len(facts) - len(kept),
        key_name=key_name,
    )


def _find_message_arrival(index: TraceIndex, sent: Fact) -> Fact | None:
    return next((e for e in index.effects(sent) if isinstance(e.payload, MessageReceived)), None)


def unreported_message(index: TraceIndex, sent: Fact) -> Fact | None:
    """Return evidence that the receiver of a message was running although the observer lacks its
    reports: the arrival of its next message, if that message has no reported departure.
    """
    if not isinstance(sent.payload, MessageSent):
        return None
    arrival = index.first_arrival_from(sent.payload.to, sent.at, sent.at + LULL_US)
    return None if arrival is None or index.causes(arrival) else arrival


_MESSAGE_FACTS: Final = (MessageSent, MessageReceived)


def _root_and_caused_facts(index: TraceIndex, root: Fact) -> list[Fact]:
    """Return an event and all events that it caused, directly or indirectly. The search is breadth
    first, so that the size limit drops only the later effects.

    If the event is a message, only messages of its family are followed. For example, a probe can
    carry news that starts a partition transfer, but the transfer isn't a part of the probe.
    """
    facts = {root.id: root}
    pending = deque([root])
    while pending and len(facts) < 4 * STEPS_MAX:
        for effect in index.effects(pending.popleft()):
            if effect.id not in facts and not _starts_other_exchange(root, effect):
                facts[effect.id] = effect
                pending.append(effect)
    return list(facts.values())


def _starts_other_exchange(root: Fact, effect: Fact) -> bool:
    if not isinstance(root.payload, MessageSent) or not isinstance(effect.payload, MessageSent):
        return False
    return message_family_of(effect.payload.kind) != message_family_of(root.payload.kind)


def _failure_detection_facts(index: TraceIndex, subject: NodeId, root: Fact) -> list[Fact]:
    """Return the missed probes and each node's membership changes for one failure detection.

    Indirect probes are included only for the first node that missed a probe, to keep the diagram
    readable.
    """
    reports = _suspicion_facts(index, subject, root)
    first: dict[tuple[NodeId, str], Fact] = {}
    for fact in reports:
        match fact.payload:
            case MemberChanged(record=record):
                first.setdefault((fact.node, record.state.label), fact)
            case ProbeMissed():
                first.setdefault((fact.node, "missed"), fact)
            case SuspicionRaised(accuser=accuser) if accuser == fact.node:
                first.setdefault((fact.node, "accused"), fact)
            case _:
                pass
    reporters = dict.fromkeys(node for node, _ in first)
    kept = list(reporters)[:LEARNERS_MAX]
    facts = {fact.id: fact for (node, _), fact in first.items() if node in kept}
    facts = facts or {fact.id: fact for fact in reports[:STEPS_MAX]}
    first_miss = next((f for f in facts.values() if isinstance(f.payload, ProbeMissed)), None)
    for fact in list(facts.values()):
        for cause in index.causes(fact):
            if isinstance(cause.payload, MessageReceived):
                facts.update((related.id, related) for related in (cause, *index.causes(cause)))
            elif isinstance(cause.payload, MessageSent):
                facts[cause.id] = cause
    for effect in index.effects(first_miss) if first_miss is not None else ():
        if isinstance(effect.payload, MessageSent):
            probes = _root_and_caused_facts(index, effect)
            facts.update((f.id, f) for f in probes if isinstance(f.payload, _MESSAGE_FACTS))
    return list(facts.values())


def _suspicion_facts(index: TraceIndex, subject: NodeId, root: Fact) -> list[Fact]:
    """Return the events in which peers report a node as unresponsive, suspect or dead, oldest
    first. The events start with `root`.
    """
    reports = [
        fact
        for fact in index.suspicion_facts()
        if abs(fact.at - root.at) <= EPISODE_US and suspected_member(fact.payload) == subject
    ]
    reports.sort(key=lambda fact: (fact.hlc, fact.node, fact.seq))
    position = next((i for i, fact in enumerate(reports) if fact.hlc >= root.hlc), 0)
    return reports[position:]


# --- selecting a story ---------------------------------------------------------------------------


def filter_for_trace(trace: CausalTrace) -> TraceFilter:
    operation = trace.subject == "operation"
    return TraceFilter(trace.subject, trace.key if operation else trace.about)


def trace_roots(
    index: TraceIndex, now: int, limit: int = BROWSABLE_MAX, matching: TraceFilter | None = None
) -> list[Fact]:
    """Return the first event of each of the latest traces up to `now`, newest first.

    A forwarded operation belongs to the trace of the node that received the client's request.
    """
    roots: list[Fact] = []
    for fact in index.operation_starts():
        if len(roots) >= limit:
            break
        matches = matching is None or matching.selects_operation(fact)
        if fact.at <= now and matches and not any(index.causes(fact)):
            roots.append(fact)
    accusations: dict[NodeId, Fact] = {}
    for fact in index.suspicion_facts():
        subject = suspected_member(fact.payload)
        if subject is None or fact.at > now:
            continue
        if accusations.get(subject, fact).at - fact.at <= LULL_US:
            accusations[subject] = fact
    roots += [fact for subject, fact in accusations.items()
              if matching is None or matching == TraceFilter("accusation", subject)]  # fmt: skip
    roots.sort(key=lambda fact: (fact.hlc, fact.node, fact.seq), reverse=True)
    return roots


def default_trace(index: TraceIndex, now: int) -> CausalTrace | None:
    """Select a recent trace, preferably an operation. The selection stays the same for `SLOT_US`."""
    slot = now // SLOT_US * SLOT_US - SETTLED_US
    roots = trace_roots(index, slot, COMPARED_MAX)
    if not roots:  # The trace has only just started, so use its oldest story.
        roots = trace_roots(index, now - SETTLED_US)[-1:]
    stories = [build_trace(index, fact, now) for fact in roots]
    return max(
        stories,
        key=lambda trace: (_display_priority(trace), trace.steps[0].causal_sort_key),
        default=None,
    )


def _display_priority(trace: CausalTrace) -> int:
    """Return a trace's display priority. Writes that missed a replica rank highest, followed by
    other writes, reads and failure detections.
    """
    if trace.subject == "accusation":
        return 0
    kinds = {type(step.fact.payload) for step in trace.steps}
    lost = any(arrow.lost for arrow in trace.arrows)
    if HintStored in kinds or lost:
        return 4
    ended = any(
        isinstance(s.fact.payload, OperationFinished) and s.fact.payload.kind != "get"
        for s in trace.steps
    )
    copied = any(arrow.kind == "replicawritten" for arrow in trace.arrows)
    return 3 if ended and copied else 2 if ended and trace.arrows else 1


GOSSIP: Final = ("gossip", "pushpull", "hello")


class ConcurrentGossip(Struct, frozen=True):
    """A gossip message that was sent during a traced operation but is unrelated to it."""

    sent: Fact
    to: NodeId
    received: Fact | None
    lost: bool


SIDE_MESSAGES_MAX: Final = 60
"""Maximum number of unrelated gossip messages to draw, so that they don't obscure the story."""


def concurrent_gossip(index: TraceIndex, trace: CausalTrace, now: int) -> list[ConcurrentGossip]:
    """Return the gossip messages that the nodes of a trace exchanged while that trace was in
    progress.
    """
    drawn = {step.id for step in trace.steps}
    messages: list[ConcurrentGossip] = []
    for fact in index.facts_between(trace.began, max(step.fact.at for step in trace.steps)):
        if len(messages) >= SIDE_MESSAGES_MAX:
            break
        if fact.id in drawn or fact.node not in trace.participants:
            continue
        sent = fact.payload
        if isinstance(sent, MessageSent) and sent.kind in GOSSIP and sent.to in trace.participants:
            arrival = _find_message_arrival(index, fact)
            is_overdue = arrival is None and now - fact.at > LATE_US
            lost = is_overdue and unreported_message(index, fact) is None
            messages.append(ConcurrentGossip(fact, sent.to, arrival, lost))
    return messages


# --- the results of a story ----------------------------------------------------------------------


def operation_kind(trace: CausalTrace) -> str:
    """Return the kind of a traced operation, such as "put" or "get", or an empty string if the
    trace is not an operation.
    """
    root = trace.find_step(trace.root)
    request = root.fact.payload if root is not None else None
    return request.kind if isinstance(request, OperationStarted) else ""


@cached()
def operation_result(trace: CausalTrace) -> OperationFinished | None:
    """Return the result of a traced operation, as reported by the node that received the request.
    Return None if there is no result yet.
    """
    payloads = (step.fact.payload for step in trace.steps if step.fact.node == trace.about)
    kind = operation_kind(trace)  # A room's read can cause a write, which has its own result.
    results = (p for p in payloads if isinstance(p, OperationFinished) and p.kind == kind)
    # A master can forward the request back to that node, whose inner operation then ends first.
    return max(results, key=lambda result: result.took_us, default=None)


def failure_reason(result: OperationFinished) -> str:
    """Return the reason for a failure, without the outcome that its message starts with. The result
    is empty for a success, and for a node before release 0.5.
    """
    return without_outcome(result.reason).rstrip(".")


def reported_member_states(trace: CausalTrace) -> set[MemberState]:
    """Return the states that peers reported for the suspected node during a failure detection."""
    payloads = (step.fact.payload for step in trace.steps)
    records = (payload.record for payload in payloads if isinstance(payload, MemberChanged))
    return {record.state for record in records if record.name == trace.about}
