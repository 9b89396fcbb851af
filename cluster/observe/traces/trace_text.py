"""Describes stories and their steps in words."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import (
    CopyStored,
    FaultHealed,
    FaultInjected,
    HintsDelivered,
    HintStored,
    MemberChanged,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
    ProbeMissed,
    ReadRepaired,
    SiblingsKept,
    SuspicionConfirmed,
    SuspicionRaised,
    SuspicionRefuted,
)
from cluster.observe.traces.causal_trace import (
    LEARNERS_MAX,
    CausalTrace,
    TraceStep,
    failure_reason,
    operation_kind,
    operation_result,
    reported_member_states,
)
from cluster.observe.traces.interruptions import stopped_coordinators
from cluster.observe.traces.message_terms import labels_for_message_kind
from cluster.observe.traces.message_wording import result_labels
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.observe.view.status_line import StatusLine, Tone
from cluster.observe.wording.event_log import fault_fact_text
from cluster.observe.wording.key_operations import describe_operation
from cluster.util.grammar import counted, join_spaced, joined
from cluster.util.quantities import after_latency, duration, latency
from cluster.values.key_names import key_label
from cluster.values.members import NOBODY, MemberState, NodeId

_ON_ARRIVAL: Final = {
    "replicawrite": "stores",
    "replicaread": "reads",
    "forward": "coordinates",
    "relay": "decides",
    "pingreq": "probes indirectly",
    "nack": "gets a nack",
}
"""The label for a node's action when a message arrives, by message kind."""


def message_name(kind: str) -> str:
    return labels_for_message_kind(kind).labels[0]


def step_label(fact: Fact, omit_name_of: NodeId | None = None) -> str:
    """Return the text to draw next to a step in a trace diagram. The text is empty if the step's
    symbol is enough. A label about the state of the node `omit_name_of` omits that node's name.
    """
    match fact.payload:
        case OperationStarted(kind=kind) as started:
            return f"{kind} {key_label(started)}"
        case OperationFinished() as result:
            return f"{result_labels(result)[0]} {after_latency(result.took_us)}"
        case CopyStored():
            return "stored"
        case MessageReceived(kind=kind):
            return _ON_ARRIVAL.get(kind, "")
        case HintStored(target=target):
            return f"hint for {target}"
        case HintsDelivered(target=target, delivered=delivered):
            return f"{counted(delivered, 'hint')} to {target}"
        case SiblingsKept(count=count):
            return f"{count} siblings"
        case ReadRepaired(replicas=replicas):
            return f"repairs {join_spaced(replicas)}"
        case FaultInjected() | FaultHealed() as fault:
            unnamed = replace(fault, subject=NOBODY) if fault.subject == omit_name_of else fault
            return fault_fact_text(unnamed).lstrip()
        case _:
            return _membership_label(fact, omit_name_of)


def _membership_label(fact: Fact, omit_name_of: NodeId | None) -> str:
    match fact.payload:
        case ProbeMissed(target=target):
            return "silent" if target == omit_name_of else f"{target} silent"
        case SuspicionRaised(subject=subject, accuser=accuser):
            return f"suspects {subject}" if accuser == fact.node else ""
        case SuspicionConfirmed(accuser=accuser, confirmations=count):
            return f"{accuser} confirms" if accuser else counted(count, "confirmation")
        case SuspicionRefuted():
            return "refutes"
        case MemberChanged(record=record):
            return record.label if record.name == omit_name_of else f"{record.name} {record.label}"
        case _:
            return ""


def describe_step(step: TraceStep, trace: CausalTrace) -> str:
    """Describe a step in one sentence, without its time."""
    fact = step.fact
    match fact.payload:
        case MessageSent(to=to, kind=kind, about=about) as sent:
            parts = (message_name(kind), key_label(sent), f"about {about}" if about else "")
            return f"{fact.node} → {to}   {' '.join(filter(None, parts))}, {_message_delivery_text(step, trace)}"
        case MessageReceived(sender=sender, kind=kind):
            return f"{fact.node} receives “{message_name(kind)}” from {sender}"
        case OperationStarted(kind=kind, owners=owners) as started:
            return (
                f"{fact.node} receives {kind} {key_label(started)}; replicas: {join_spaced(owners)}"
            )
        case OperationFinished(replicas=replicas, took_us=took) as result:
            confirmation = f", confirmed by {joined(replicas)}" if replicas else ""
            return f"{fact.node} returns “{result_labels(result)[0]}” {after_latency(took)}{confirmation}"
        case ProbeMissed(target=target, waited_us=waited, asked=asked):
            others = f" and asks {joined(asked)} to probe it" if asked else ""
            return f"{fact.node} gets no reply from {target} in {latency(waited)}{others}"
        case MemberChanged(record=record, reporter=reporter):
            source = f", as reported by {reporter}" if reporter not in (fact.node, "") else ""
            return f"{fact.node} marks {record.name} as {record.label}{source}"
        case SuspicionRaised(subject=subject, accuser=accuser, evidence=evidence):
            reason = "refused a connection" if evidence == "refused" else "is silent"
            return f"{fact.node} suspects {subject}, which {reason} (reported by {accuser})"
        case HintStored(target=target):
            return f"{fact.node} stores a hint for {target}"
        case _:
            return f"{fact.node}: {step_label(fact)}"


def _message_delivery_text(step: TraceStep, trace: CausalTrace) -> str:
    arrow = next((a for a in trace.arrows if a.sent == step.id), None)
    if arrow is not None and arrow.is_unobserved:
        return "arrival unknown"
    if arrow is None or (not arrow.lost and arrow.received is None):
        return "in flight"
    if arrow.lost:
        return "presumed lost (inferred)"
    arrival = trace.find_step(arrow.received)
    took = arrival.fact.at - step.fact.at if arrival is not None else 0
    return f"arrived {after_latency(max(0, took))}"


def trace_title(trace: CausalTrace) -> str:
    """Return the title of a trace, such as "put cat"."""
    match trace.subject:
        case "accusation":
            states = reported_member_states(trace)
            stage = "suspicion" if MemberState.SUSPECT in states else "probe"
            return f"{'failure' if MemberState.DEAD in states else stage} of {trace.about}"
        case "exchange":
            return labels_for_message_kind(trace.arrows[0].kind).topic.lower()
        case "operation":
            return f"{operation_kind(trace) or 'operation'} {trace.key}"


def summarize_trace(
    trace: CausalTrace, view: ClusterView, read: KeyOperation | None = None
) -> StatusLine:
    """Summarize a trace in one line. `read` is the dashboard's own read that the trace shows."""
    match trace.subject:
        case "accusation":
            tone, sentences = _summarize_failure_detection(trace)
            return StatusLine(" ".join(sentences), tone, sentences[-1])
        case "exchange":
            return _summarize_message_exchange(trace)
        case "operation":
            return _summarize_operation(trace, stopped_coordinators(trace, view), read)


def summary_sentences(
    trace: CausalTrace, view: ClusterView, read: KeyOperation | None = None
) -> list[str]:
    """Return the sentences of a trace's summary."""
    if trace.subject == "accusation":
        return _summarize_failure_detection(trace)[1]
    if read is not None and read.missed:
        return [describe_operation(read)]
    return [summarize_trace(trace, view, read).text]


def _summarize_message_exchange(trace: CausalTrace) -> StatusLine:
    lost = any(arrow.lost for arrow in trace.arrows)
    text = f"{trace_title(trace).capitalize()} from {trace.about} to {trace.arrows[0].to}."
    if lost:
        text += " A message is presumed lost."
    return StatusLine(text, "warn" if lost else "plain", text)


def _summarize_operation(
    trace: CausalTrace, stopped: tuple[NodeId, ...], read: KeyOperation | None
) -> StatusLine:
    result, kind = operation_result(trace), operation_kind(trace)
    clauses: list[str] = []
    tone: Tone = "plain"
    if result is None and trace.about in stopped:
        tone, outcome = "bad", "failed" if kind == "get" else "ended as “unknown”"
    elif result is None:
        outcome = "has no result yet"
    elif result.outcome in ("ok", "absent"):
        tone = "good"
        verb = "was saved"
        if kind == "get":
            verb = (
                "found no value" if result.outcome == "absent" else result_labels(result, read)[0]
            )
        outcome = f"{verb} in {latency(result.took_us)}"
        if result.replicas:
            action = "responded" if kind == "get" else "stored it"
            clauses.append(f"{joined(result.replicas)} {action}")
    else:
        tone, outcome = (
            "bad",
            f"ended as “{result_labels(result)[0]}” {after_latency(result.took_us)}",
        )
        if reason := failure_reason(result):
            clauses.append(reason)
    # A message that a node took with it when it stopped says nothing about its receiver.
    unanswered = (each.to for each in trace.arrows if each.lost and each.sent.node not in stopped)
    if lost := [name for name in dict.fromkeys(unanswered) if name not in stopped]:
        tone = "warn" if tone == "good" else tone
        clauses.append(f"{joined(lost)} didn't respond")
    for step in trace.steps:
        if isinstance(step.fact.payload, HintStored) and step.fact.node not in stopped:
            clauses.append(f"{step.fact.node} keeps a hint for {step.fact.payload.target}")
            break
    if stopped:
        tone = "warn" if tone == "good" else tone
        clauses.append(f"{joined(stopped)} stopped before reporting a result")
    text = f"{trace_title(trace)} {outcome}{': ' if clauses else ''}{'; '.join(clauses)}."
    brief = f"{kind} {outcome}{f': {clauses[-1]}' if clauses else ''}."
    return StatusLine(text, tone, brief)


def _summarize_failure_detection(trace: CausalTrace) -> tuple[Tone, list[str]]:
    about = trace.about
    observers: dict[MemberState, dict[NodeId, int]] = {}
    for step in trace.steps:
        payload = step.fact.payload
        if isinstance(payload, MemberChanged) and payload.record.name == about:
            observers.setdefault(payload.record.state, {}).setdefault(step.fact.node, step.fact.at)
    missed = next((s.fact for s in trace.steps if isinstance(s.fact.payload, ProbeMissed)), None)
    parts = [f"{missed.node} sent {about} a ping, and got no reply."] if missed is not None else []
    tone: Tone = "bad" if MemberState.DEAD in observers else "warn"
    state = MemberState.DEAD if MemberState.DEAD in observers else MemberState.SUSPECT
    if times := observers.get(state):
        span = max(times.values()) - trace.began
        # Without the suspicion, the story lacks the start of the detection.
        complete = span > 0 and MemberState.SUSPECT in observers
        within = f" within {duration(span)}" if complete else ""
        least = "At least " if len(times) >= LEARNERS_MAX else ""
        parts.append(
            f"{least}{counted(len(times), 'node')} marked {about} as {state.label}{within}."
        )
    return tone, parts or [f"{about} was suspected."]
