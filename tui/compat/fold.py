"""The old functions that folded and described groups of facts. `tui.fold.fold.KINDS` replaces them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any

from msgspec.structs import replace

from cluster import facts
from cluster.analysis.masters import MASTER_FACTS
from cluster.facts import Fact, MemberChanged
from cluster.values.members import NodeId
from tui.fold import log_lines
from tui.fold.draft import ViewDraft
from tui.fold.fold import KINDS, describe_fact
from tui.status.text.event_log import describe_slot_change
from tui.view.format import Phrase
from tui.view.model import Belief, ClusterView, NodeView


def _fact(payload: Any, node: str = "") -> Fact:
    return Fact(NodeId(node), 0, 0, 0, 0, payload)


def update_node(node: NodeView, payload: Any) -> NodeView:
    update = KINDS[type(payload)].node
    return node if update is None else update(node, _fact(payload, node.name), payload)


def of_payload(payload: Any) -> Any:
    return describe_fact(_fact(payload))


def of_reigns(payload: Any, node: NodeId) -> Any:
    return describe_fact(_fact(payload, node))


def of_places(payload: Any, before: Any, node: NodeId) -> Any:
    if isinstance(payload, facts.RingChanged) and payload.ring.led:
        return describe_slot_change(before, payload.ring, node)
    return of_reigns(payload, node)


def of_doubt(fact: Fact, payload: Any) -> Any:
    return describe_fact(replace(fact, payload=payload))


def of_belief(fact: Fact, payload: Any, old: Any) -> Any:
    return spoken(replace(fact, payload=payload), old, ClusterView().casebook, (-1, 0))


def of_witness(fact: Fact, payload: Any, book: Any, unreadable: int, audited: int) -> Any:
    return spoken(replace(fact, payload=payload), None, book, (unreadable, audited))


def spoken(fact: Fact, old: Any, book: Any, audit: tuple[int, int]) -> Any:
    """Return the line that the event log shows for a fact, or None if the fact isn't logged.

    `old` is the previous membership state, `book` holds the incidents, and `audit` is the previous
    audit result.
    """
    payload, kind = fact.payload, KINDS[type(fact.payload)]
    if kind.line is None or kind.shares_line:
        return None
    nodes = {name: NodeView(name) for name in book.lives.nodes}
    if old is not None and isinstance(payload, facts.MemberChanged):
        nodes[fact.node] = NodeView(fact.node, beliefs={payload.claim.name: old})
    draft: Any = ViewDraft(ClusterView(nodes=nodes, casebook=book))
    draft.load = SimpleNamespace(unreadable=audit[0], audited=audit[1])
    return kind.line(payload, fact, draft)


def attend_masters(court: Any, fact: Fact, nodes: Mapping[NodeId, NodeView]) -> Any:
    draft, payload = ViewDraft(ClusterView(nodes=dict(nodes), court=court)), fact.payload
    if isinstance(payload, facts.WritesDiscarded):
        draft.on_writes_discarded(fact, payload)
    elif isinstance(payload, facts.WorkloadCounted):
        draft.on_workload_counted(fact, payload)
    elif type(payload) in MASTER_FACTS:
        draft.update_masters(fact, payload)
    return draft.masters


def attend_rooms(self: Any, fact: Fact, nodes: Mapping[NodeId, NodeView]) -> None:
    payload = fact.payload
    if isinstance(payload, facts.SnapshotTaken):
        self.on_snapshot(fact, payload)
    elif isinstance(payload, facts.FaultInjected) and payload.kind == "kill":
        self.start_room_recovery(payload.subject, "killed", fact.at, nodes)
    elif isinstance(payload, facts.ProcessObserved) and payload.state == "gone":
        self.start_room_recovery(payload.subject, "gone", fact.at, nodes)
    elif isinstance(payload, facts.MemberChanged):
        self.on_member_changed(fact, payload.claim, nodes, fact.at)


def attend(self: ViewDraft, fact: Fact) -> None:
    """Update the masters, broadcasts and rooms of a draft. `record_if_new` updates its trace."""
    self.last_seen.flush()
    self.masters = attend_masters(self.masters, fact, self.nodes)
    if isinstance(fact.payload, facts.TopicPublished | facts.TopicDelivered):
        self.on_topic_event(fact, fact.payload)
    attend_rooms(self.rooms, fact, self.nodes)


def take_broadcast(current: Callable[..., Any]) -> Callable[..., Any]:
    def take(known: object, fact: Fact) -> Any:
        concerned = isinstance(fact.payload, facts.TopicPublished | facts.TopicDelivered)
        return current(known, fact, fact.payload) if concerned else known

    return take


def rate_of(load: facts.WorkloadCounted) -> float:
    return load.successes * 1e6 / load.interval_us if load.interval_us else 0.0


def gather(self: Any, fact: Fact, payload: object, *, told_whole: bool) -> None:
    if not told_whole:
        self.add_event(fact, payload)


def retold(self: Any, old: object, new: object) -> Any:
    return self.stale_and_new_lines(old, new, describe_fact)


def done(self: ViewDraft) -> ClusterView:
    return self.build_view(describe_fact)


def window_closed(self: ViewDraft, subject: NodeId) -> None:
    if subject in self.nodes:
        self.nodes[subject] = replace(self.nodes[subject], connected=False)


def introduce(self: ViewDraft, claim: Any) -> None:
    if claim.name not in self.nodes or claim.epoch > self.nodes[claim.name].epoch:
        node = self.node(claim.name)
        self.nodes[claim.name] = replace(node, gossip=claim.gossip, window=claim.http_address)


def speak(self: ViewDraft, fact: Fact, old: Any) -> None:
    audit = (-1, 0) if self.load is None else (self.load.unreadable, self.load.audited)
    kind, phrase = KINDS[type(fact.payload)], spoken(fact, old, self.incident_log, audit)
    if phrase is not None:
        self.log.add(fact, phrase, suppress_repeats=kind.suppress_repeats, upkeep=kind.upkeep)


def miss(self: ViewDraft, fact: Fact, payload: facts.FactsLost) -> None:
    speak(self, fact, None)
    self.on_facts_lost(fact, payload)


def mark_fault(self: ViewDraft, fact: Fact, payload: Any) -> None:
    speak(self, fact, None)
    self.on_fault(fact, payload)


def polled_member_phrase(fact: Fact, payload: MemberChanged, old: Belief | None) -> Phrase | None:
    """Return the log line for a change in a polled node's opinion, which previously was `old`."""
    row = NodeView(fact.node, beliefs={payload.claim.name: old} if old else {})
    before = ViewDraft(ClusterView(nodes={fact.node: row}))
    return log_lines.describe_member_change(payload, replace(fact, basis="polled"), before)
