"""The event log's line for each kind of fact. A function takes the payload, its fact and the prior view.

A node's line is a predicate that follows the node's name: "declared n4 dead". The line of a fact that no node
reported is a whole sentence. Lines are worded when the fact is folded, because the wording can depend on the
previous state. Messages, pulses and successful operations have no line.
"""

from __future__ import annotations

from typing import Final

from cluster.facts import (
    CopiesDropped,
    DrainEnded,
    DrainProgressed,
    Fact,
    FactsLost,
    FaultHealed,
    FaultInjected,
    FlowLost,
    FlowOverflowed,
    FlowStarted,
    FlowStopped,
    HealthChanged,
    HintsDelivered,
    HintsExpired,
    HintsHandedOver,
    HintStored,
    KindUnknown,
    MasterChosen,
    MemberChanged,
    MessageDropped,
    MessagesMissed,
    NameClaimed,
    NameFenced,
    NodeStarted,
    OperationFinished,
    ProbeMissed,
    ProcessObserved,
    RecordCorrupted,
    RingChanged,
    RoomCounted,
    RoomExited,
    RoomMoved,
    RoomStarted,
    ServiceObserved,
    StallNoticed,
    SupervisorEscalated,
    SuspicionConfirmed,
    SuspicionRaised,
    TermRefused,
    TopicDelivered,
    TopicPublished,
    TreeCompared,
    TreeRebuilt,
    WindowTried,
    WorkloadCounted,
    WritesDiscarded,
)
from cluster.membership.members import MemberState, NodeId, natural_order
from tui.fold.draft import ViewDraft
from tui.fold.observed import Observation, observation_phrase
from tui.status.state.legacy_findings import upgrade
from tui.status.state.system import traits_of
from tui.status.text.event_log import WAYS, fault_sentence, own_fault_text, slots_phrase
from tui.status.text.external_systems import trouble_text
from tui.status.text.finding_text import mid_sentence
from tui.view.format import Phrase, counted, duration, joined, latency, size
from tui.view.model import LAB, OBSERVER, Belief

MANY_HINTS: Final = 50
"""Number of hints from which a delivery is logged even if more hints remain."""
QUIET_STALL_US: Final = 250_000
"""Shortest pause of a process that is logged."""
_HEALTH_REASONS: Final = {
    "answered": "a probe was answered",
    "failed": "a probe failed and no other node could verify it",
    "unheard": "its indirect probes got no response",
    "refuted": "it was marked as suspect or dead",
    "late": "its event loop is running late",
}
_WRITE_OUTCOMES: Final = {"not written": "not applied", "maybe written": "outcome unknown"}


def member_changed(p: MemberChanged, fact: Fact, before: ViewDraft) -> Phrase | None:
    """Return the log line for a change in a node's member list. For an external system that is
    polled, the line can't say which node caused the change.
    """
    name, state = p.claim.name, p.claim.state
    node = before.nodes.get(fact.node)
    old = node.beliefs.get(name) if node is not None else None
    polled = fact.basis != "reported"
    if name == fact.node:
        return Phrase("announced that it is leaving") if state is MemberState.LEFT else None
    by_gossip = not polled and p.teller not in (fact.node, "", name)
    source = f" (gossip from {p.teller})" if by_gossip else ""
    match state:
        case MemberState.ALIVE:
            return _member_alive(p, old, source)
        case MemberState.SUSPECT:
            if polled:
                return Phrase(f"suspects {name}", "warn")
            if p.via == "probe":
                return None  # The node's SuspicionRaised has more details.
            return Phrase(f"suspects {name} in incarnation {p.claim.incarnation}{source}", "warn")
        case MemberState.DEAD:
            secondhand = polled or by_gossip
            text = f"marked {name} as dead{source}" if secondhand else f"declared {name} dead"
            return Phrase(text, "bad")
        case MemberState.REMOVED:
            where = "its member list" if polled else "the ring"
            return Phrase(f"removed {name} from {where}{source}", "warn" if polled else "bad")
        case MemberState.LEFT:
            if p.claim.forgotten and not polled:
                return Phrase(
                    f"removed {name} permanently (requested on {p.claim.accuser})", "warn"
                )
            return Phrase(f"learned that {name} left{source}")


def _member_alive(p: MemberChanged, old: Belief | None, source: str) -> Phrase | None:
    name = p.claim.name
    if old is None:
        return Phrase(f"discovered {name}{source}")
    if p.claim.epoch > old.epoch:
        return Phrase(f"saw {name} rejoin after a restart{source}", "good")
    if old.state is MemberState.ALIVE:
        return None
    return Phrase(f"marked {name} as alive again{source}", "good")


def probe_missed(p: ProbeMissed, *_: object) -> Phrase:
    helpers = f", and asked {joined(sorted(p.asked, key=natural_order))} to try" if p.asked else ""
    waited = f" within {latency(p.waited_us)}" if p.waited_us else ""
    return Phrase(f"got no ack from {p.target}{waited}{helpers}")


def suspicion_raised(p: SuspicionRaised, fact: Fact, _: ViewDraft) -> Phrase | None:
    if p.accuser != fact.node:
        return None
    # Some external systems don't report their timeout.
    timeout = f", timeout in {duration(p.deadline - fact.at)}" if p.deadline else ""
    reason = "connection refused" if p.evidence == "refused" else "no response"
    return Phrase(f"suspects {p.subject}: {reason}{timeout}", "warn")


def suspicion_confirmed(p: SuspicionConfirmed, fact: Fact, _: ViewDraft) -> Phrase | None:
    if p.accuser not in ("", fact.node):
        timeout = f", timeout in {duration(p.deadline - fact.at)}" if p.deadline > fact.at else ""
        return Phrase(f"learned that {p.accuser} also suspects {p.subject}{timeout}", "warn")
    if not p.confirmations:
        return None
    verb = "suspects" if p.confirmations == 1 else "suspect"
    others = counted(p.confirmations, "other node")
    return Phrase(f"learned that {others} also {verb} {p.subject}", "warn")


def health_changed(p: HealthChanged, *_: object) -> Phrase | None:
    if p.old and p.new:
        return None
    if not p.new:
        return Phrase("reset its probe timeouts", "good")
    return Phrase(f"extended its probe timeouts: {_HEALTH_REASONS[p.why]}", "warn")


def fault_injected(p: FaultInjected, fact: Fact, before: ViewDraft) -> Phrase:
    if p.subject == fact.node:
        return Phrase(own_fault_text(p), "warn")
    if p.kind == "partition":  # The fact names one node of one side, and all nodes of the other.
        side = [name for name in before.nodes if name not in p.peers] or [p.subject]
        return Phrase(f"The network split {joined(side)} from {joined(p.peers)}", "bad")
    return Phrase(fault_sentence(p), "plain" if p.kind in ("start", "resume", "heal") else "bad")


def fault_healed(p: FaultHealed, fact: Fact, _: ViewDraft) -> Phrase:
    if p.subject == fact.node:
        return Phrase(f"can reach {joined(p.peers) or 'all nodes'} again", "good")
    return Phrase(fault_sentence(p), "good")


def process_observed(p: ProcessObserved, fact: Fact, before: ViewDraft) -> Phrase | None:
    if p.state != "gone" or before.incident_log.lives.fault_on(p.subject) is not None:
        return None
    problem = " refuses connections" if fact.node == OBSERVER else "'s process exited"
    return Phrase(f"{p.subject}{problem}", "warn")


def connection_checked(p: WindowTried, *_: object) -> Phrase | None:
    if p.why:
        return Phrase(f"{p.subject} isn't serving clients: its HTTP API {p.why}", "warn")
    return Phrase(f"{p.subject} is serving clients again", "good")


def workload_counted(p: WorkloadCounted, _: Fact, before: ViewDraft) -> Phrase | None:
    load = before.load
    known = (load.unreadable, load.audited) if load is not None else (-1, 0)
    if p.unreadable < 0 or (p.unreadable, p.audited) == known:
        return None
    if p.unreadable:
        missing = f"{p.unreadable:,} of {p.audited:,} acknowledged writes"
        return Phrase(f"The audit couldn't read {missing}", "bad")
    return Phrase(f"The audit read back all {p.audited:,} acknowledged writes", "good")


def ring_changed(p: RingChanged, fact: Fact, before: ViewDraft) -> Phrase:
    if p.ring.led:
        return slots_phrase(before.incident_log.lives.node(fact.node).table, p.ring, fact.node)
    text = f"switched to a ring of {counted(len(p.ring.members), 'node')}"
    if p.gained:
        text += f", gaining {counted(p.gained, 'partition')}"
    if p.lost:
        text += f", releasing {counted(p.lost, 'partition')}"
    return Phrase(text)


def drain_progressed(p: DrainProgressed, *_: object) -> Phrase:
    drain = p.row
    text = "is draining before it leaves" if drain.leaving else "is draining"
    if drain.partitions:
        text += f": {counted(drain.partitions, 'partition')} to transfer"
    elif drain.hints:
        text += f": {counted(drain.hints, 'hint')} to transfer"
    return Phrase(f"{text}, waiting for {drain.waiting_on}" if drain.waiting_on else text)


def drain_ended(p: DrainEnded, *_: object) -> Phrase:
    drain = p.row
    match p.how:
        case "drained":
            outcome = "is leaving" if drain.leaving else "stays without partitions"
            return Phrase(f"finished draining and {outcome}", "good")
        case "timeout":
            remaining = counted(drain.partitions, "partition")
            return Phrase(f"is leaving with {remaining} not transferred", "warn")
        case "alone":
            return Phrase("is leaving, although no node can take over its data", "warn")
        case "undone":
            return Phrase("owns partitions again")


def hint_stored(p: HintStored, *_: object) -> Phrase | None:
    if p.depth not in (1, 10, 100, 1_000, 10_000):
        return None
    total = f" ({p.depth:,} in total)" if p.depth > 1 else ""
    return Phrase(f"stored a hint for {p.target}: {p.key}{total}")


def hints_delivered(p: HintsDelivered, *_: object) -> Phrase | None:
    hints = "hint" if p.delivered == 1 else f"{p.delivered:,} hints"
    if p.delivered and not p.remaining:
        return Phrase(f"delivered its last {hints} to {p.target}", "good")
    if p.delivered < MANY_HINTS:
        return None
    return Phrase(f"delivered {hints} to {p.target}, {p.remaining:,} left")


def hints_handed_over(p: HintsHandedOver, *_: object) -> Phrase | None:
    if p.remaining or not p.count:
        return None
    return Phrase(f"transferred its last hints for {p.target} to other nodes", "good")


def operation_finished(p: OperationFinished, fact: Fact, before: ViewDraft) -> Phrase | None:
    """Describe one failed attempt. The client can still retry the operation through another node."""
    if p.outcome in ("ok", "absent"):
        return None
    node = before.nodes.get(fact.node)
    uses_quorums = node is None or node.architecture == "masterless"
    failed = "had no quorum for" if uses_quorums else "failed"
    if p.kind == "get":
        return Phrase(f"{failed} one read attempt: {p.key}", "warn")
    acks = f", {counted(len(p.replicas), 'ack')}" if p.replicas else ""
    outcome = _WRITE_OUTCOMES.get(p.outcome, p.outcome)
    return Phrase(f"{failed} one write attempt: {p.key} ({outcome}{acks})", "warn")


def tree_compared(p: TreeCompared, *_: object) -> Phrase | None:
    if p.keys_repaired:
        keys = counted(p.keys_repaired, "key")
        return Phrase(f"repaired {keys} by anti-entropy with {p.peer}", "warn")
    if p.left:
        return None
    return Phrase(f"ran anti-entropy with {p.peer}: {counted(p.partitions, 'partition')} in sync")


def tree_rebuilt(p: TreeRebuilt, *_: object) -> Phrase | None:
    if not p.mended:
        return None
    leaves = counted(p.mended, "leaf", "leaves")
    return Phrase(f"rebuilt its Merkle tree: {leaves} didn't match the data on disk", "bad")


def record_corrupted(p: RecordCorrupted, *_: object) -> Phrase:
    records = counted(p.count, f"corrupt {p.what} record")
    return Phrase(f"found {records} on its disk", "bad")


def copies_dropped(p: CopiesDropped, *_: object) -> Phrase:
    keys = counted(p.keys, "key")
    return Phrase(f"deleted {keys} of partition {p.partition}, which it no longer owns")


def hints_expired(p: HintsExpired, *_: object) -> Phrase:
    hints = counted(p.count, "expired hint")
    return Phrase(f"dropped {hints} for {p.target}, leaving the repair to anti-entropy", "bad")


def node_started(p: NodeStarted, *_: object) -> Phrase:
    restored = f", {counted(p.restored_keys, 'key')} loaded from disk" if p.restored_keys else ""
    return Phrase(f"started (process {p.pid}{restored})", "good")


def stall_noticed(p: StallNoticed, *_: object) -> Phrase | None:
    if p.late_us < QUIET_STALL_US:
        return None
    return Phrase(f"stalled for {duration(p.late_us)}", "warn")


def facts_lost(p: FactsLost, fact: Fact, _: ViewDraft) -> Phrase | None:
    if not p.count:
        return None
    if fact.node in (LAB, OBSERVER):
        return Phrase(f"The dashboard missed {counted(p.count, 'fact')}", "warn")
    return Phrase(f"reported {counted(p.count, 'fact')} that the dashboard missed", "warn")


def kind_unknown(p: KindUnknown, *_: object) -> Phrase:
    kind = f"kind {p.kind}" if p.kind else "an unnamed kind"
    return Phrase(f"reported a fact of {kind}, which this version doesn't support", "muted")


def _has_legacy_explanation(p: MessageDropped) -> bool:
    """Return whether the report of a dropped message has its reason as free text in `detail`. Nodes
    of release 0.1 send such text instead of a reason code.
    """
    return " " in p.detail


def message_dropped(p: MessageDropped, *_: object) -> Phrase | None:
    if p.reason in ("cut", "loss"):
        return None
    if p.reason == "foreign" and (p.code or _has_legacy_explanation(p)):
        return Phrase(f"rejected a message: {p.detail}", "warn")
    return Phrase(f"dropped a message from {p.peer}: {p.reason}", "warn")


def messages_missed(p: MessagesMissed, *_: object) -> Phrase:
    count = counted(p.count, "message")
    return Phrase(f"missed {count} from {p.origin} that can't be recovered", "bad")


def topic_published(p: TopicPublished, *_: object) -> Phrase | None:
    """Return the log line for a published message that was sent directly to each subscriber. Return
    None for a message that was broadcast.
    """
    if p.number:
        return None
    remote = sum(p.apart.values())
    subscribers, sent = counted(remote + p.subscribers, "subscriber"), counted(remote, "message")
    return Phrase(f"published to {subscribers} of {p.topic} separately: {sent} on the wire")


def topic_delivered(p: TopicDelivered, *_: object) -> Phrase | None:
    """Return the log line for a message that was recovered after the broadcast tree failed to
    deliver it.
    """
    if not p.mended:
        return None
    return Phrase(f"recovered a message of {p.origin} on {p.topic} from {p.came_from}")


def flow_started(p: FlowStarted, *_: object) -> Phrase:
    return Phrase(f"started {', '.join(p.stages)} of flow {p.flow} ({WAYS[p.way]})", "good")


def flow_stopped(p: FlowStopped, *_: object) -> Phrase:
    queued = sum(stage.queue for stage in p.rows)
    dropped = f", dropping {counted(queued, 'queued item')}" if queued else ""
    return Phrase(f"stopped flow {p.flow}{dropped}", "warn" if queued else "plain")


def flow_overflowed(p: FlowOverflowed, *_: object) -> Phrase:
    full = f"{p.stage} of flow {p.flow} is full ({p.limit:,})"
    return Phrase(f"is rejecting items: {full}", "warn")


def flow_lost(p: FlowLost, *_: object) -> Phrase:
    route = f"of flow {p.flow} that {p.stage} sent to {p.to}"
    if p.count < 0:
        return Phrase(f"recovered {counted(-p.count, 'item')} {route}")
    return Phrase(f"lost {counted(p.count, 'item')} {route}", "bad")


def master_chosen(p: MasterChosen, fact: Fact, _: ViewDraft) -> Phrase:
    text = f"follows {p.master}" if p.master else "has no master"
    if p.master == fact.node:
        text = "considers itself the master"
    in_term = f" in term {p.term}" if p.term else ""
    return Phrase(f"{text}{in_term}: {p.why}", "plain" if p.master else "warn")


def term_refused(p: TermRefused, *_: object) -> Phrase:
    return Phrase(f"rejected a write from {p.master}: term {p.term} is older than {p.promised}")


def writes_discarded(p: WritesDiscarded, *_: object) -> Phrase:
    writes = counted(p.count, "write")
    return Phrase(f"discarded {writes} that it accepted as master, to follow {p.master}", "bad")


def name_claimed(p: NameClaimed, *_: object) -> Phrase:
    above = f", above {p.over.node}'s {p.over.number}" if p.over.number else ""
    return Phrase(f"claimed {p.room} with token {p.token.number}{above}")


def name_fenced(p: NameFenced, *_: object) -> Phrase:
    holder = f" of {p.by.node}" if p.by.node else ""  # A node might remember only the number.
    newer = f"token {p.by.number}{holder} is above {p.token.number}"
    return Phrase(f"is fenced off from {p.room}: {newer}", "warn")


def room_started(p: RoomStarted, *_: object) -> Phrase:
    room, took = p.room, latency(p.took_us)
    state = f"{size(p.bytes)} of state" if p.bytes else "no state"
    match p.why:
        case "opened":
            text = f"opened {room}"
        case "crashed":
            text = f"restarted {room} after a crash, with {state}, in {took}"
        case "escalated":
            text = f"restarted {room} and its supervisor, with {state}"
        case "died":
            text = f"took over {room}, with {state}, in {took}"
        case "moved":
            text = f"received {room}, with {state}, in {took}"
        case "merged":
            text = f"merged the instances of {room}, with {state}"
    return Phrase(text, "good")


def room_exited(p: RoomExited, *_: object) -> Phrase:
    room, detail = p.room, f": {p.detail}" if p.detail else ""
    match p.why:
        case "closed":
            return Phrase(f"closed {room}")
        case "crashed":
            return Phrase(f"reported that {room} crashed{detail}", "bad")
        case "moved":
            return Phrase(f"released {room}")
        case "lost":
            return Phrase(f"stopped {room}{detail}")
        case "escalated":
            return Phrase(f"stopped {room} and its supervisor", "warn")
        case "failed":
            return Phrase(f"stopped restarting {room}{detail}", "bad")


def room_moved(p: RoomMoved, *_: object) -> Phrase:
    forwarded = f", {counted(p.waited, 'message')} forwarded" if p.waited else ""
    return Phrase(f"moved {p.room} to {p.to}: {latency(p.lost_us)} of downtime{forwarded}")


def supervisor_escalated(p: SupervisorEscalated, *_: object) -> Phrase:
    crashes = f"{counted(p.restarts, 'crash', 'crashes')} within {duration(p.window_us)}"
    if p.level >= 2:
        return Phrase(f"stopped restarting {p.room}: its supervisor failed after {crashes}", "bad")
    rooms = counted(p.children, "room")
    return Phrase(f"restarted the supervisor of {p.room} and its {rooms}: {crashes}", "bad")


def room_counted(p: RoomCounted, *_: object) -> Phrase:
    text = f"{p.room} has {p.held} of the {p.acknowledged} answers that it acknowledged"
    return Phrase(text, "good" if p.held >= p.acknowledged else "bad")


def observed(p: Observation, _: Fact, before: ViewDraft) -> Phrase | None:
    # Observations expire when the last node stops responding, which is not a change in the system.
    return observation_phrase(before.observed, p) if _has_reporters(before) else None


def _has_reporters(view: ViewDraft) -> bool:
    return any(node.connected for node in view.nodes.values())


def _any_marked_dead(view: ViewDraft, names: tuple[NodeId, ...]) -> bool:
    rows = (node.beliefs for node in view.nodes.values() if node.connected)
    return any(row[name].state is MemberState.DEAD for row in rows for name in names if name in row)


def service_observed(p: ServiceObserved, _: Fact, before: ViewDraft) -> Phrase | None:
    """Return a log line about a change in an external system's health.

    The line describes the most severe new problem. If no problem is new, it describes a problem
    that has ended.
    """
    known = {(t.code, t.nodes) for t in before.troubles}
    for trouble in p.troubles:
        if (trouble.code, trouble.nodes) not in known:
            return Phrase(trouble_text(trouble), "bad" if trouble.alarm else "plain")
    now = {(t.code, t.nodes) for t in p.troubles}
    troubled = {name for t in p.troubles if t.alarm for name in t.nodes}
    # A problem isn't resolved if the same nodes now have another one.
    resolved = [
        t for t in before.troubles
        if (t.code, t.nodes) not in now and troubled.isdisjoint(t.nodes)
    ]  # fmt: skip
    if traits_of(before.nodes).fixed_owners:  # The problem remains while an owner is down.
        resolved = [t for t in resolved if not _any_marked_dead(before, t.nodes)]
    # A problem also disappears from the report if no node is left to report it.
    if not resolved or not _has_reporters(before):
        return None
    ended = upgrade(resolved[0])
    impact = mid_sentence(ended.impact, ended.nodes) if ended.clients_served else ended.impact
    return Phrase(f"Resolved: {impact}", "good")
