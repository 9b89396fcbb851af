"""Classifies the lines of the event log, so that screens can merge and rank them without reading their text."""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.client.protocol import REQUIRES_TLS
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    FaultHealed,
    FaultInjected,
    HintsDelivered,
    HintStored,
    MasterChosen,
    MemberChanged,
    OperationFinished,
    ProbeMissed,
    RingChanged,
    SuspicionConfirmed,
    SuspicionRaised,
    TreeCompared,
)
from cluster.facts.observer import HttpConnectionProbed
from cluster.observe.view.model import NodeView, informant
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import RingTable


class EventKindAndNode(NamedTuple):
    """The structured fields of an `EventLine`."""

    kind: str
    subject: NodeId = NodeId("")
    amount: int = 0
    decided: bool = False


_KINDS_WITH_SUBJECT: Final = {
    SuspicionRaised: "suspect",
    SuspicionConfirmed: "confirmed",
    HttpConnectionProbed: "window.try",
}


def classify_event(fact: Fact, reporter: NodeView | None) -> EventKindAndNode:
    """Classify an event for the event log: return its kind and the node that it is about.

    The kind defaults to the event's type tag. `reporter` is the state of the reporting node before
    the event.
    """
    payload = fact.payload
    match payload:
        case MemberChanged():
            kind = _membership_event_kind(payload, reporter)
            decided = fact.basis == "reported" and not informant(fact.node, payload.reporter)
            return EventKindAndNode(kind, payload.record.name, decided=decided)
        case HttpConnectionProbed() if payload.why == REQUIRES_TLS:
            return EventKindAndNode("window.tls", payload.subject)
        case SuspicionRaised() | SuspicionConfirmed() | HttpConnectionProbed():
            return EventKindAndNode(_KINDS_WITH_SUBJECT[type(payload)], payload.subject)
        case ProbeMissed():
            return EventKindAndNode("probe", payload.target)
        case FaultInjected() | FaultHealed():
            return _classify_fault(payload, "link" if payload.subject == fact.node else "fault")
        case RingChanged():
            return _classify_ring(payload.ring)
        case HintStored():
            return EventKindAndNode("hints.stored", payload.target)
        case HintsDelivered():
            return EventKindAndNode("hints.delivered", payload.target)
        case TreeCompared() if payload.keys_repaired:
            return EventKindAndNode("aae.repair")
        case MasterChosen() if payload.master != fact.node:
            return EventKindAndNode("follows", NodeId(payload.master), amount=payload.term)
        case OperationFinished():
            return EventKindAndNode("read.failed" if payload.kind == "get" else "write.failed")
        case _:
            return EventKindAndNode(str(payload.__struct_config__.tag))


def _classify_ring(ring: RingTable) -> EventKindAndNode:
    if ring.led:
        return EventKindAndNode("slots")
    return EventKindAndNode("ring", amount=len(ring.members))


def _classify_fault(payload: FaultInjected | FaultHealed, scope: str) -> EventKindAndNode:
    if isinstance(payload, FaultHealed):
        return EventKindAndNode(f"{scope}.end.{payload.kind}", payload.subject)
    amount = payload.amounts[0][1] if payload.amounts else 0
    return EventKindAndNode(f"{scope}.begin.{payload.kind}", payload.subject, amount)


def _membership_event_kind(payload: MemberChanged, reporter: NodeView | None) -> str:
    record = payload.record
    if record.state is MemberState.ALIVE:
        old = reporter.beliefs.get(record.name) if reporter is not None else None
        return "met" if old is None else "rejoined" if record.epoch > old.epoch else "alive"
    return "forgotten" if record.is_forcibly_removed else record.label
