"""Folds facts into a view. Each kind of fact has an effect on the view and, optionally, a line in the event log.

A new kind needs one row in `KINDS`, and a test fails if the row is missing. Its effect must be a field of
`ClusterView`, because painters read nothing else.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple, TypeVar, get_args

from msgspec import Struct, msgpack
from msgspec.structs import fields, replace

import cluster.observe.fold.nodes as row
from cluster.analysis.incidents.log import LOGGED_KINDS
from cluster.facts.envelope import Fact, KindUnknown
from cluster.facts.node import (
    CopiesDropped,
    CopyStored,
    DrainEnded,
    DrainProgressed,
    FactsLost,
    FaultHealed,
    FaultInjected,
    HealthChanged,
    HintsDelivered,
    HintsExpired,
    HintsHandedOver,
    HintStored,
    MasterChosen,
    MemberChanged,
    MemberFlapped,
    MessageDropped,
    MessageReceived,
    MessageSent,
    MessagesMissed,
    MetricsReported,
    NameFenced,
    NameLost,
    NameRegistered,
    NameWon,
    NodeStarted,
    NodeStopped,
    OperationFinished,
    OperationStarted,
    PartitionFilled,
    PersistFailed,
    PipelineLost,
    PipelineMeasured,
    PipelineOverflowed,
    PipelineStarted,
    PipelineStopped,
    ProbeMissed,
    ReadRepaired,
    ReapingWaited,
    RecordCorrupted,
    RingChanged,
    RoomCheckpointed,
    RoomExited,
    RoomMoveBegan,
    RoomMoved,
    RoomMoveFailed,
    RoomStarted,
    SiblingsKept,
    SnapshotTaken,
    StallNoticed,
    SupervisorEscalated,
    SuspicionConfirmed,
    SuspicionRaised,
    SuspicionRefuted,
    TermBegan,
    TermEnded,
    TermRefused,
    TombstonesReaped,
    TopicDelivered,
    TopicPublished,
    TransferCancelled,
    TransferFinished,
    TransferProgressed,
    TransferResumed,
    TransfersQueued,
    TransferStalled,
    TransferStarted,
    TransferWaited,
    TreeCompared,
    TreeRebuilt,
    WritesDiscarded,
)
from cluster.facts.observer import (
    ClockCompared,
    CopyObserved,
    DisksAudited,
    HttpConnectionLost,
    HttpConnectionProbed,
    KeyFollowed,
    MessagesCounted,
    MessagesObserved,
    ProcessObserved,
    RoomCounted,
    ServiceObserved,
    WatchSampled,
    WorkloadCounted,
    WritesAudited,
    WritesCounted,
)
from cluster.observe.fold import log_lines
from cluster.observe.fold.clients import describe_audit
from cluster.observe.fold.draft import ViewDraft
from cluster.observe.fold.episodes.recorder import EPISODE_KINDS
from cluster.observe.fold.event_kinds import classify_event
from cluster.observe.fold.events import RoomEvent
from cluster.observe.fold.followed_key import describe_key_switch
from cluster.observe.fold.observed import Observation
from cluster.observe.traces.message_terms import labels_for_message_kind
from cluster.observe.view.model import ClusterView, NodeView
from cluster.observe.view.status_line import Phrase
from cluster.observe.wording.event_log import describe_clock_comparison
from cluster.util.grammar import counted, joined
from cluster.util.quantities import format_bytes
from cluster.values.key_names import key_label
from cluster.values.snapshot import FollowedMaster

P = TypeVar("P", bound=Struct)
R = TypeVar("R", bound=RoomEvent)


class FactHandlers(NamedTuple):
    """The handlers for one type of event. They update the cluster view and produce the event's log
    line.
    """

    node: Callable[[NodeView, Fact, Any], NodeView] | None
    """Returns the reporting node's row after the fact."""
    view: Callable[[ViewDraft, Fact, Any], None] | None
    """Applies the fact to the rest of the view. It runs before `node`, and sees the old row."""
    line: Callable[[Any, Fact, ViewDraft], Phrase | None] | None
    """Returns the log line, or None if the fact needs none. It runs before `view` and `node`."""
    suppress_repeats: bool
    """Whether repeats of the line from the same node are suppressed for a while."""
    shares_line: bool
    """Whether `view` creates the log line, so that several facts can share one line."""
    independent: bool
    """Whether the kind neither changes its node's row nor reads when a node last reported. Most
    facts are of such kinds, so `LastSeen` writes those times only before other facts.
    """
    upkeep: bool
    """Whether the line describes routine background work, which is shown only if it matches a filter."""


def _handler_entry(
    payload_type: type[P],
    describe: Callable[[P, Fact, ViewDraft], Phrase | None] | None = None,
    *,
    update_node: Callable[[NodeView, Fact, P], NodeView] | None = None,
    update_view: Callable[[ViewDraft, Fact, P], None] | None = None,
    suppress_repeats: bool = False,
    shares_log_line: bool = False,
    skips_node_update: bool = False,
    is_routine: bool = False,
) -> tuple[type[Struct], FactHandlers]:
    return payload_type, FactHandlers(
        update_node,
        update_view,
        describe,
        suppress_repeats,
        shares_log_line,
        skips_node_update,
        is_routine,
    )


def _room_handler_entry(
    payload_type: type[R], describe: Callable[[R, Fact, ViewDraft], Phrase | None]
) -> tuple[type[Struct], FactHandlers]:
    return _handler_entry(
        payload_type, describe, update_view=ViewDraft.on_room_event, shares_log_line=True
    )


KINDS: Final[dict[type[Struct], FactHandlers]] = dict((
    # Reports of a node about itself
    _handler_entry(MetricsReported, update_node=row.apply_metrics_report, update_view=ViewDraft.on_periodic_report),
    _handler_entry(SnapshotTaken, update_node=row.apply_snapshot, update_view=ViewDraft.on_snapshot),
    _handler_entry(NodeStarted, log_lines.describe_node_start, update_node=row.apply_node_start, update_view=ViewDraft.update_masters),
    _handler_entry(
        NodeStopped,
        lambda p, *_: Phrase(f"stopped: {p.reason}", "warn"),
        update_node=lambda node, *_: replace(node, departed=True),
    ),
    _handler_entry(StallNoticed, log_lines.describe_stall),
    _handler_entry(
        HealthChanged,
        log_lines.describe_health_change,
        update_node=lambda node, _, p: replace(node, health=p.new),
        is_routine=True,
    ),
    _handler_entry(
        PersistFailed,
        lambda p, *_: Phrase(f"failed to write to its disk: {p.reason}", "bad"),
        update_node=lambda node, fact, p: replace(node, disk_error_at=fact.at, refusal=p.reason, disk_full=p.disk_full, disk_cause=p.disk_cause),
    ),
    _handler_entry(RecordCorrupted, log_lines.describe_corrupt_record, update_view=ViewDraft.on_record_corrupted),
    _handler_entry(KindUnknown, log_lines.describe_unknown_event_kind, suppress_repeats=True),
    # Messages
    _handler_entry(MessageSent, update_view=ViewDraft.on_message_sent, skips_node_update=True),
    _handler_entry(MessageReceived, update_view=ViewDraft.on_message_received, skips_node_update=True),
    _handler_entry(MessageDropped, log_lines.describe_dropped_message, suppress_repeats=True, update_node=row.apply_dropped_message),
    # Membership
    _handler_entry(MemberChanged, log_lines.describe_member_change, update_node=row.apply_member_change, update_view=ViewDraft.on_member_changed),
    _handler_entry(ProbeMissed, log_lines.describe_missed_probe),
    _handler_entry(SuspicionRaised, log_lines.describe_suspicion, update_node=row.apply_suspicion_raised),
    _handler_entry(SuspicionConfirmed, log_lines.describe_suspicion_confirmed, update_node=row.apply_suspicion_confirmed),
    _handler_entry(
        SuspicionRefuted,
        lambda p, *_: Phrase(
            f"refuted a report that it was {p.was.label}", "good"
        ),
        update_node=lambda node, fact, p: replace(node, incarnation=p.incarnation, refuted_at=fact.at),
    ),
    _handler_entry(
        MemberFlapped,
        lambda p, *_: Phrase(
            f"saw {p.subject} flap repeatedly", "warn"
        ),
        update_view=ViewDraft.record_member_flaps,
    ),
    # Ownership and transfers
    _handler_entry(RingChanged, log_lines.describe_ring_change, update_node=row.apply_ring_change),
    _handler_entry(TransfersQueued, skips_node_update=True),
    _handler_entry(TransferStarted, update_node=row.apply_transfer_progress),
    _handler_entry(TransferProgressed, update_node=row.apply_transfer_progress),
    _handler_entry(
        TransferWaited,
        lambda p, *_: Phrase(f"is waiting to transfer partition {p.partition}: {p.waiting_on}", "warn"),
        update_node=row.apply_transfer_progress,
        is_routine=True,
    ),
    _handler_entry(
        TransferStalled,
        lambda p, *_: Phrase(f"is trying another source for partition {p.partition}: {p.why}"),
        update_node=row.apply_transfer_progress,
        is_routine=True,
    ),
    _handler_entry(
        TransferCancelled,
        lambda p, *_: Phrase(
            f"cancelled the transfer of partition {p.partition}", "warn"
        ),
        update_node=row.apply_transfer_progress,
    ),
    _handler_entry(
        TransferResumed,
        lambda p, *_: Phrase(f"resumed the transfer of partition {p.partition}", "good"),
        update_node=row.apply_transfer_progress,
    ),
    _handler_entry(TransferFinished, skips_node_update=True),
    _handler_entry(
        PartitionFilled,
        lambda p, *_: None if p.remaining else Phrase("finished receiving partitions", "good"),
        update_node=row.apply_partition_received,
    ),
    _handler_entry(DrainProgressed, log_lines.describe_drain_progress, update_node=lambda node, _, p: replace(node, drain=p.row)),
    _handler_entry(
        DrainEnded,
        log_lines.describe_drain_end,
        update_node=lambda node, _, p: replace(node, drain=None if p.outcome == "undone" else p.row),
    ),
    # Keys: operations, hints and repair
    _handler_entry(OperationStarted, update_view=ViewDraft.on_operation_started, skips_node_update=True),
    _handler_entry(CopyStored, skips_node_update=True),
    _handler_entry(OperationFinished, log_lines.describe_operation_result, update_view=ViewDraft.on_operation_finished, skips_node_update=True, suppress_repeats=True),
    _handler_entry(
        SiblingsKept,
        lambda p, *_: Phrase(f"stored siblings of {key_label(p)}"),
        suppress_repeats=True,
        is_routine=True,
    ),
    _handler_entry(
        ReadRepaired,
        lambda p, *_: Phrase(f"started a read repair of {key_label(p)} on {joined(p.replicas)}"),
        suppress_repeats=True,
    ),
    _handler_entry(HintStored, log_lines.describe_hint_stored, update_node=row.apply_hint_change, is_routine=True),
    _handler_entry(HintsDelivered, log_lines.describe_hints_delivered, update_node=row.apply_hint_change),
    _handler_entry(HintsHandedOver, log_lines.describe_hints_handed_over, update_node=row.apply_hint_change),
    _handler_entry(HintsExpired, log_lines.describe_hints_expired, update_view=ViewDraft.on_hints_expired),
    _handler_entry(TreeCompared, log_lines.describe_merkle_comparison, update_node=row.apply_merkle_comparison, is_routine=True),
    _handler_entry(TreeRebuilt, log_lines.describe_merkle_rebuild, is_routine=True),
    _handler_entry(CopiesDropped, log_lines.describe_dropped_replicas, is_routine=True),
    _handler_entry(
        TombstonesReaped,
        lambda p, *_: Phrase(
            f"purged {counted(p.count, 'tombstone')}"
        ),
    ),
    _handler_entry(
        ReapingWaited,
        lambda p, *_: Phrase(
            f"can't purge {counted(p.count, 'tombstone')} yet: waiting for {p.waiting_on}"
        ),
    ),
    # Masters
    _handler_entry(
        MasterChosen,
        log_lines.describe_master_chosen,
        update_node=lambda node, _, p: row.apply_master_change(
            node, replace(node.rule, master=p.master, term=p.term)
        ),
    ),
    _handler_entry(
        TermBegan,
        log_lines.describe_term_began,
        update_node=lambda node, _, p: row.apply_master_change(node, FollowedMaster(node.name, p.term, leads=True)),
        update_view=ViewDraft.update_masters,
    ),
    _handler_entry(
        TermEnded,
        log_lines.describe_term_ended,
        update_node=lambda node, *_: replace(node, rule=replace(node.rule, leads=False)),
        update_view=ViewDraft.update_masters,
    ),
    _handler_entry(TermRefused, log_lines.describe_term_rejection),
    _handler_entry(WritesDiscarded, log_lines.describe_discarded_writes, update_view=ViewDraft.on_writes_discarded),
    # Topics and pipelines
    _handler_entry(TopicPublished, log_lines.describe_topic_publish, update_view=ViewDraft.on_topic_event),
    _handler_entry(TopicDelivered, log_lines.describe_topic_delivery, update_view=ViewDraft.on_topic_event, suppress_repeats=True, is_routine=True),
    _handler_entry(MessagesMissed, log_lines.describe_missed_messages),
    _handler_entry(PipelineStarted, log_lines.describe_flow_start, update_view=ViewDraft.on_flow_event),
    _handler_entry(PipelineStopped, log_lines.describe_flow_stop, update_view=ViewDraft.on_flow_event),
    _handler_entry(PipelineMeasured, update_view=ViewDraft.on_flow_event),
    _handler_entry(PipelineOverflowed, log_lines.describe_flow_overflow),
    _handler_entry(PipelineLost, log_lines.describe_flow_loss),
    # Rooms
    _room_handler_entry(NameRegistered, log_lines.describe_room_name_registration),
    _room_handler_entry(
        NameWon,
        lambda p, *_: Phrase(
            f"merged a duplicate of {p.room} from {p.loser.node}", "good"
        ),
    ),
    _room_handler_entry(
        NameLost,
        lambda p, *_: Phrase(f"stopped a duplicate of {p.room} after a merge on {p.winner}"),
    ),
    _room_handler_entry(NameFenced, log_lines.describe_room_fenced),
    _room_handler_entry(RoomStarted, log_lines.describe_room_start),
    _room_handler_entry(RoomExited, log_lines.describe_room_exit),
    _handler_entry(
        RoomCheckpointed,
        lambda p, *_: Phrase(
            f"checkpointed {p.room}: {format_bytes(p.bytes)}, {counted(p.answers, 'reply', 'replies')} sent"
        ),
        update_view=ViewDraft.record_room_checkpoint,
        shares_log_line=True,
        skips_node_update=True,
    ),
    _room_handler_entry(
        RoomMoveBegan, lambda p, *_: Phrase(f"is moving {p.room} to {p.to}")
    ),
    _room_handler_entry(RoomMoved, log_lines.describe_room_move),
    _room_handler_entry(RoomMoveFailed, lambda p, *_: Phrase(f"failed to move {p.room}: {p.why}", "warn")),
    _room_handler_entry(SupervisorEscalated, log_lines.describe_supervisor_escalation),
    _handler_entry(RoomCounted, log_lines.describe_room_counts),
    # Observations by the fault injector, the workload and the dashboard
    _handler_entry(FaultInjected, log_lines.describe_fault_injected, update_node=row.apply_fault_change, update_view=ViewDraft.on_fault),
    _handler_entry(FaultHealed, log_lines.describe_fault_healed, update_node=row.apply_fault_change, update_view=ViewDraft.on_fault),
    _handler_entry(ProcessObserved, log_lines.describe_process_state, update_view=ViewDraft.on_process_observed),
    _handler_entry(
        HttpConnectionLost,
        log_lines.describe_lost_connection,
        update_view=ViewDraft.on_connection_lost,
    ),
    _handler_entry(HttpConnectionProbed, log_lines.describe_connection_check, update_view=ViewDraft.on_connection_checked),
    _handler_entry(
        ClockCompared,
        lambda p, *_: describe_clock_comparison(p),
        update_view=ViewDraft.record_clock_skew,
    ),
    _handler_entry(WorkloadCounted, log_lines.describe_workload_counts, update_view=ViewDraft.on_workload_counted),
    _handler_entry(KeyFollowed, describe_key_switch, update_view=ViewDraft.on_key_followed),
    _handler_entry(CopyObserved, update_view=ViewDraft.on_copy_observed),
    _handler_entry(DisksAudited, update_view=ViewDraft.on_disks_audited),
    _handler_entry(WritesCounted, update_view=ViewDraft.on_writes_counted),
    _handler_entry(WritesAudited, lambda p, _, before: describe_audit(before.clients, p), update_view=ViewDraft.on_writes_audited),
    _handler_entry(MessagesObserved, update_view=ViewDraft.on_messages_observed),
    _handler_entry(MessagesCounted, update_view=ViewDraft.on_messages_counted),
    _handler_entry(FactsLost, log_lines.describe_lost_facts, update_view=ViewDraft.on_facts_lost),
    _handler_entry(WatchSampled, update_view=ViewDraft.record_sampled_nodes),
    _handler_entry(ServiceObserved, log_lines.describe_service_change, update_view=ViewDraft.apply_service_status),
    *(
        _handler_entry(kind, log_lines.describe_observation, update_view=ViewDraft.on_observation)
        for kind in get_args(Observation)
    ),
))  # fmt: skip


# --- Descriptions of facts outside the log ---------------------------------------------------------

FIELD_CHARACTERS_MAX: Final = 40
"""Maximum number of characters that are shown of one field."""
_NOTHING_KNOWN: Final = ViewDraft(ClusterView())


def describe_fact(fact: Fact) -> Phrase | None:
    """Return the log line for an event, without using any cluster state. Return None for events
    that are not logged.
    """
    line = KINDS[type(fact.payload)].line
    return line(fact.payload, fact, _NOTHING_KNOWN) if line is not None else None


def fact_text(fact: Fact) -> str:
    """Describe any event in one line, without naming the node that reported it. If the event has no
    log message, its fields are listed.
    """
    payload = fact.payload
    match payload:
        case MessageSent():
            about = f" about {payload.about}" if payload.about else ""
            key = f" for {key_label(payload)}" if payload.key else ""
            label = labels_for_message_kind(payload.kind).labels[0]
            return f"sends {label}{about}{key} to {payload.to} (number {payload.number})"
        case MessageReceived():
            label = labels_for_message_kind(payload.kind).labels[0]
            return f"receives {label} from {payload.sender} (number {payload.number})"
        case MetricsReported():
            return "reports its rates, queue depths and peers"
        case SnapshotTaken():
            return f"reports a snapshot: {len(payload.members)} members, {payload.keys:,} keys"
        case _:
            phrase = describe_fact(fact)
            return phrase.text if phrase is not None else _format_payload_fields(payload)


def _format_payload_fields(payload: Struct) -> str:
    tag = payload.__struct_config__.tag
    parts = [f"{f.name} {_value_text(getattr(payload, f.name))}" for f in fields(payload)]
    return f"{tag}: {', '.join(parts)}"


def _value_text(value: object) -> str:
    if isinstance(value, str | int | float | bool):
        text = str(value)
    elif isinstance(value, Struct):
        text = "(" + " ".join(_value_text(getattr(value, f.name)) for f in fields(value)) + ")"
    else:
        text = str(msgpack.decode(msgpack.encode(value)))
    return text if len(text) <= FIELD_CHARACTERS_MAX else text[: FIELD_CHARACTERS_MAX - 1] + "…"


def fold(view: ClusterView, facts: Sequence[Fact]) -> ClusterView:
    """Return the view after these facts. This is the only function that creates views.

    The given view is never changed, and the new view shares its unchanged parts. The facts of one
    node arrive in order, but those of different nodes can be slightly interleaved. A fact is
    ignored if it was folded before, as happens after a reconnection, or if its node has already
    reported from a later epoch.
    """
    if not facts:
        return view
    draft = ViewDraft(view)
    for fact in facts:
        if draft.buffer_fact_if_new(fact):
            _apply_fact(draft, fact)
    return draft.build_view(describe_fact)


def _apply_fact(draft: ViewDraft, fact: Fact) -> None:
    if fact.at > draft.at:
        draft.advance_clock(fact.at)
    payload = fact.payload
    kind = KINDS[type(payload)]
    is_recorded = kind.independent and draft.last_seen.try_record_report(fact)
    has_row = is_recorded or draft.try_mark_node_seen(fact)
    if kind.line and not kind.shares_line and (phrase := kind.line(payload, fact, draft)):
        topic = classify_event(fact, draft.nodes.get(fact.node))
        draft.log.add(
            fact, phrase, suppress_repeats=kind.suppress_repeats, upkeep=kind.upkeep, topic=topic
        )
    if kind.view is not None:
        kind.view(draft, fact, payload)
    if kind.node is not None and has_row:
        draft.nodes[fact.node] = kind.node(draft.nodes[fact.node], fact, payload)
    if type(payload) in LOGGED_KINDS:
        draft.update_incidents(fact)
    if type(payload) in EPISODE_KINDS:
        draft.episodes.add_fact(draft, fact)
        draft.mark_reported_change(fact)
