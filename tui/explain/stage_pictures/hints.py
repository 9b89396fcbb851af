"""The pictures of hints: Keep hints, and Hinted handoff, which delivers them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from cluster.facts.node import HintStored
from cluster.facts.pack import DamagedError, unpack_facts
from cluster.observe.details.key_detail import is_mergeable
from cluster.observe.details.short_values import shortened
from cluster.observe.health.statements import sorted_nodes
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.traces.causal_trace import (
    LATE_US,
    CausalTrace,
    build_trace,
    operation_kind,
    operation_result,
)
from cluster.observe.traces.message_wording import KnownValues
from cluster.observe.traces.sequence import sequence_diagram_of
from cluster.observe.traces.trace_index import TraceIndex
from cluster.observe.view.episodes.model import KeyArrival, Report, WriteExample
from cluster.observe.view.model import ClusterView
from cluster.observe.view.trace import Trace
from cluster.observe.wording.stage_text import needs_its_replicas
from cluster.util.grammar import counted, singular_or_plural
from cluster.util.memo import IdentityCache
from cluster.values.key_names import escape_key
from cluster.values.members import NodeId
from tui.explain.background import OTHER_CLIENTS
from tui.explain.caption.merges import CRDT_RULE
from tui.explain.caption.moment import Caption, caption
from tui.explain.caption.values import HINTED_HANDOFF_RULE
from tui.explain.meaning import Meaning
from tui.explain.stage_pictures.key_repairs import (
    MECHANISMS,
    KeyRepair,
    KeyRepairs,
    example_rows,
    key_name,
    key_repairs,
    loss_meaning,
    repair_rows,
)
from tui.explain.stage_pictures.model import Cell, Figure, StageContext, StagePicture
from tui.explain.stage_pictures.partitions import (
    received_replicas,
    receiver_rows,
    replicas,
    transfer_example,
    transfer_total,
)
from tui.explain.stage_pictures.parts import (
    DATA,
    HINT,
    ROWS_MAX,
    arrival_meaning,
    arrival_rows,
    arrows,
    bounded,
    marks,
    no_report,
    nodes_of,
    note,
    partitions_figure,
    picture,
    reporters,
    total,
    total_meaning,
    unobserved,
    values_text,
    who,
    with_cause,
)
from tui.explain.write_steps import DiagramRow, steps_of

_TRACES: Final = IdentityCache[CausalTrace | None](8)


class ExampleTrace(NamedTuple):
    example: WriteExample
    trace: CausalTrace


def keep_hints(stage: StageContext) -> StagePicture:
    """Draw the followed key's latest write that left a hint, or one write for each side of a split."""
    writes = traced_writes(stage)
    if not writes:
        return _hint_counts(stage)
    steps = write_rows(stage.view, writes)
    return picture(steps, steps, _write_caption(writes), _hints_figure(stage))


def traced_writes(stage: StageContext) -> list[ExampleTrace]:
    """Return the episode's writes of the followed key, oldest first."""
    examples = (each for each in stage.episode.writes if each.key == stage.key)
    return [ExampleTrace(each, trace) for each in examples if (trace := _trace_of(each))]


def write_rows(view: ClusterView, writes: Sequence[ExampleTrace]) -> tuple[DiagramRow, ...]:
    steps: list[DiagramRow] = []
    for example, trace in writes:
        diagram = sequence_diagram_of(trace, view, KnownValues(example.value))
        first, *rest = steps_of(trace, diagram)
        steps += [first._replace(at=example.began), *rest]
    return tuple(steps)


def _hints_figure(stage: StageContext) -> Figure:
    """Return the hints on each node at the time of the cards."""
    if stage.is_running:
        nodes = stage.view.nodes.values()
        held = {node.name: node.hint_count for node in nodes if is_live(node, stage.view.at)}
    else:
        snapshot = stage.episode.snapshots.get("hints")
        held = {node.name: node.hints for node in snapshot.nodes} if snapshot else {}
    cells = {
        name: Cell((f"{count:,}",), HINT, Meaning("hints kept", count=count))
        for name, count in held.items()
        if count
    }
    return Figure("hints", cells)


def _hints_by_holder(stage: StageContext) -> dict[NodeId, int]:
    """Return the largest number of hints that each node is known to have held."""
    held = {each.node: each.count for each in stage.reports("hints stored")}
    if stage.incident is not None and not stage.incident.removed:
        delivered = stage.episode.reports_of("hints delivered")
        for name in nodes_of(delivered):
            held[name] = max(held.get(name, 0), total(e for e in delivered if e.node == name))
    return held


def _trace_of(example: WriteExample) -> CausalTrace | None:
    def unpack() -> CausalTrace | None:
        try:
            facts = unpack_facts(example.facts).facts
        except DamagedError:
            return None
        if not facts:
            return None
        index = TraceIndex(Trace(tail=tuple(facts)))
        return build_trace(index, facts[0], max(each.at for each in facts) + 2 * LATE_US)

    return _TRACES.get(example, None, unpack)


def _write_caption(writes: Sequence[ExampleTrace]) -> Caption:
    example, trace = writes[-1]
    requests = [meaning for each in writes[-2:] for meaning in _request_meanings(each)]
    values = _values(example)
    # An update's client sends only a change, so it didn't write the resulting value.
    is_update = any(operation_kind(each.trace) == "update" for each in writes[-2:])
    actor, verb = ("An update", "left") if is_update else ("A client", "wrote")
    on_a_side = "A side keeps hints for the replicas that it can't reach."
    if len(writes) > 1:
        first = f"{actor} {verb} {_value(writes[-2][0])} on one side, and another {verb} {_value(example)} on the other."
        short = "Each side received its own write.", "A side keeps hints for unreachable replicas."
        return caption("hints", "warn", (first, on_a_side), short).stating(*requests)
    stored = [
        Meaning("fallback", (step.fact.node,), about=step.fact.payload.target, values=values)
        for step in trace.steps
        if isinstance(step.fact.payload, HintStored)
    ]
    if not stored:
        first = f"{actor} {verb} {_value(example)} on the side of {example.node}."
        return caption("hints", "warn", (first, on_a_side)).stating(*requests)
    holders = sorted_nodes(each.nodes[0] for each in stored)
    missed = f"{who(sorted_nodes(each.about for each in stored))} missed {_value(example)}"
    first = f"{missed}, so {who(holders)} kept it as a hint."
    result = operation_result(trace)
    if result is None or result.outcome != "ok":
        second = "The client wasn't told that the write is saved."
        return caption("hint", "warn", (first, second)).stating(*stored)
    saved = Meaning("copy", result.replicas, values=values)
    if result.primaries < len(result.replicas):
        return caption(
            "sloppy quorum",
            "warn",
            (first, "The write was saved, because a hint counts towards a sloppy quorum."),
            (first, "Counting that hint makes a sloppy quorum."),
        ).stating(*stored, saved)
    second = "The write was saved, and delivering the hint later is called hinted handoff."
    text = caption("hinted handoff", "warn", (first, second), (first, HINTED_HANDOFF_RULE))
    return text.stating(*stored, saved)


def _request_meanings(write: ExampleTrace) -> list[Meaning]:
    kind, values = operation_kind(write.trace), _values(write.example)
    request = Meaning("request", targets=(write.example.node,), code=kind)
    if kind == "update":
        return [request, Meaning("stores", values=values)]
    return [request._replace(values=values)]


def _values(example: WriteExample) -> tuple[str, ...]:
    return (example.value,) if example.value else ()


def _value(example: WriteExample) -> str:
    return example.value or "a write"


def _hint_counts(stage: StageContext) -> StagePicture:
    held = _hints_by_holder(stage)
    counted_at = max((each.last_at for each in stage.reports("hints stored")), default=0)
    at = max(counted_at, stage.record.began)
    reports = [Report("hints stored", name, at, count=n) for name, n in held.items()]
    if not reports:
        return unobserved("hints kept", "a hint")

    def labels(report: Report) -> tuple[str, ...]:
        hints = counted(report.count, "hint")
        return f"keeps {hints}", hints, str(report.count)

    steps = marks("hints kept", reports, labels, HINT)
    absent = stage.subject or "the other side"
    first = (
        f"The writes that {absent} missed became hints on {reporters(stage, nodes_of(reports))}."
    )
    text = caption("hint", "warn", (first, "A hint waits for its replica to return."))
    return picture(steps, steps, text.stating(Meaning("hints kept", nodes_of(reports))))


def hinted_handoff(stage: StageContext) -> StagePicture:
    """Draw the delivery of the hints, and the replicas that a removed node copies back."""
    delivered = stage.reports("hints delivered", across_return=True)
    repairs, copied = key_repairs(stage), transfer_total(stage)
    if not (delivered or copied or repairs.known):
        return _nothing_delivered(stage, repairs.unexplained)
    pairs = list({(each.node, each.peer): each for each in delivered if each.peer}.values())
    counts = list(map(_hint_count_row, pairs)) if len(pairs) <= ROWS_MAX else []
    example = example_rows(repairs)
    totals = [*_hints_total(stage, delivered), *copied]
    if needs_its_replicas(stage.incident) and copied:  # The few late hints are a side effect.
        totals.reverse()
        example = transfer_example(stage)
    elif not example and not lacked_followed_key(stage):
        example = list(map(_other_hint_row, pairs[:1])) or transfer_example(stage)
    details = [*repair_rows(repairs, ROWS_MAX - 1), *counts] or example
    steps = [*details, *receiver_rows(stage), *totals]
    text = _return_caption(stage, delivered, repairs)
    snapshots = stage.episode.snapshots
    figure = partitions_figure(snapshots.get("rebuilt"), snapshots.get("returned"))
    figure = figure or _delivered_figure(stage, delivered)
    return picture(steps, [*example, *totals[:1]], text, figure)


def lacked_followed_key(stage: StageContext) -> bool:
    """Return whether the key needed a repair, for which the arrow of another key could be mistaken."""
    return any(each.key == stage.key for each in (*stage.episode.hints, *stage.episode.writes))


def _other_hint_row(delivered: Report) -> DiagramRow:
    link = delivered.node, delivered.peer
    return arrows(Meaning("followed hint"), [link], ("a hint", "hint"), HINT, delivered.at)


def _hint_count_row(delivered: Report) -> DiagramRow:
    meaning = Meaning("hints delivered", count=delivered.count)
    labels = counted(delivered.count, "hint"), f"{delivered.count:,}"
    step = arrows(meaning, [(delivered.node, delivered.peer)], labels, "muted", delivered.at)
    return step._replace(is_dim=True)


def _hints_total(stage: StageContext, delivered: Sequence[Report]) -> list[DiagramRow]:
    if not delivered:
        return []
    meaning = with_cause(stage, _delivered_meaning(delivered))
    is_for_others = stage.lost_hint is not None and not key_repairs(stage).known
    count = bounded(stage, counted(meaning.count, "other hint" if is_for_others else "hint"))
    amount = f"{count} in all" if stage.is_complete else f"{count} so far"
    variants = [f"{amount}, from {who(meaning.nodes)}", amount, count]
    if meaning.code == OTHER_CLIENTS:
        variants[:1] = (
            f"{amount}, mostly of other keys",
            f"{count}, mostly of other keys",
        )
    at = max(each.last_at for each in delivered)
    if not stage.is_complete:
        return [note(meaning, *variants, at=at)]
    return [note(meaning, *(f"✓ {each}" for each in variants), role="good", at=at)]


def _delivered_meaning(delivered: Sequence[Report]) -> Meaning:
    targets = sorted_nodes(each.peer for each in delivered if each.peer)
    return total_meaning("hints delivered", delivered)._replace(targets=targets)


def _nothing_delivered(stage: StageContext, arrivals: Sequence[KeyArrival]) -> StagePicture:
    if not stage.is_running and (stage.record.count or not stage.has_all_reports):
        return unobserved("hints delivered", "a delivered hint")
    label = "no hint has arrived yet" if stage.is_running else "no hint was delivered"
    steps = [*arrival_rows(arrivals), no_report("hints delivered", label, "no hints")]
    first = "No hint has been delivered yet." if stage.is_running else "No hint was delivered."
    text = caption("hint", "plain", (first, "A hint is a write that a replica has missed."))
    return picture(steps, steps, text.without_report("hints delivered"))


def _delivered_figure(stage: StageContext, delivered: Sequence[Report]) -> Figure | None:
    if stage.is_running:
        return None
    cells: dict[NodeId, Cell] = {}
    for name in nodes_of(delivered):
        meaning = _delivered_meaning([each for each in delivered if each.node == name])
        cells[name] = Cell((f"{meaning.count:,}",), DATA, meaning)
    return Figure("hints sent", cells)


def follows_mergeable_value(view: ClusterView) -> bool:
    copies = view.followed.copies.values()
    return any(copy.held is not None and is_mergeable(copy.held) for copy in copies)


def _return_caption(
    stage: StageContext, delivered: Sequence[Report], repairs: KeyRepairs
) -> Caption:
    if siblings := [each for each in repairs.changes if len(each.after) > 1 and stage.is_split]:
        return _siblings_caption(stage, siblings)
    example = repairs.example
    if example is not None and example.kind == "write":
        first = f"A write from {example.source} brought {values_text(example.values)} to {example.target}."
        text = caption("hint", "good", (first, "It arrived before any hint with that value."))
        return text.stating(example.meaning)
    if example is not None and example.kind == "hint":
        return _followed_hint_caption(example)
    is_refill = needs_its_replicas(stage.incident) and received_replicas(stage) is not None
    if example is not None or is_refill or not delivered:
        return _transfer_caption(stage, example)
    hints = _delivered_meaning(delivered)
    count = bounded(stage, counted(hints.count, "hint"))
    in_all = f"{who(hints.nodes)} delivered {count} to {stage.subject or 'the other side'}."
    other, cards = (
        key_repairs(stage.other("trees clean")).example,
        stage.episode.snapshots.get("returned"),
    )
    if other is not None and (cards is None or other.at <= cards.at):
        first = (
            f"{MECHANISMS[other.kind].name} brought {values_text(other.values)}, and no hint did."
        )
        return caption("hint", "good", (first, in_all)).stating(other.meaning, hints)
    if (lost := stage.lost_hint) is not None:
        first = f"The hint of {key_name(stage)} was lost with the disk of {lost.holder}."
        return caption("hint", "warn", (first, in_all)).stating(loss_meaning(lost), hints)
    return _handoff_caption(in_all, in_all).stating(hints)


def _handoff_caption(first: str, short: str) -> Caption:
    second = "Keeping a missed write and delivering it later is called hinted handoff."
    return caption(
        "hinted handoff", "good", (first, second), (short, "That is called hinted handoff.")
    )


def _followed_hint_caption(hint: KeyRepair) -> Caption:
    value, change = values_text(hint.values), hint.change
    short = f"{hint.source} delivered the hint {value} to {hint.target}."
    if change is None or change.after != hint.values or change.before in ((), change.after):
        return _handoff_caption(short, short).stating(hint.meaning)
    first = f"{hint.source} delivered its hint, so {hint.target} now stores {value} instead of {values_text(change.before)}."
    return _handoff_caption(first, short).stating(hint.meaning, arrival_meaning(change))


def _transfer_caption(stage: StageContext, example: KeyRepair | None) -> Caption:
    term = "rebalancing" if stage.incident and stage.incident.removed else "re-replication"
    if example is None:
        meaning = received_replicas(stage)
        assert meaning is not None
        nodes, count = who(meaning.nodes), replicas(meaning.count)
        first = f"{nodes} copied {count} from other nodes."
        if meaning.kind == "replicas started":
            first = f"{nodes} began to serve {count}."
    else:
        meaning, value = example.meaning, values_text(example.values) or key_name(stage)
        first = f"{example.target} copied the partition with {value} from {example.source}."
    return caption(term, "good", (first, f"That is called {term}.")).stating(meaning)


def _siblings_caption(stage: StageContext, siblings: Sequence[KeyArrival]) -> Caption:
    if follows_mergeable_value(stage.view):
        first = f"The sides exchanged their updates of {shortened(escape_key(stage.key))}."
        receivers = sorted_nodes(each.node for each in siblings)
        return caption("CRDT", "good", (first, CRDT_RULE)).about("concurrent", receivers)
    after = siblings[-1].after
    holders = sorted_nodes(each.node for each in siblings if set(each.after) == set(after))
    values, has = values_text(after), singular_or_plural(holders, "has", "have")
    return caption(
        "siblings",
        "warn",
        (f"The sides exchanged their writes, so {who(holders)} now {has} {values}.", "Neither write knew of the other, so both are kept as siblings."),
        (f"The sides exchanged {values}.", "Both values are kept as siblings."),
    ).stating(Meaning("value changed", holders, values=after))  # fmt: skip
