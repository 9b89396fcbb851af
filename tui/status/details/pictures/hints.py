"""The pictures of hints: Hinted handoff, in which they are stored, and Catch up, which delivers them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.facts import HintStored
from cluster.values.members import NodeId
from tui.status.details.caption.moment import Caption, caption
from tui.status.details.key_copies import shortened
from tui.status.details.key_detail import is_mergeable
from tui.status.details.pictures.model import Cell, Figure, Stage, StagePicture
from tui.status.details.pictures.partitions import transfer_rows
from tui.status.details.pictures.parts import (
    DATA,
    ROWS_MAX,
    arrival_remark,
    arrival_rows,
    arrows,
    change_cell,
    marks,
    nodes_of,
    note,
    partitions_figure,
    picture,
    total,
    unobserved,
    values_text,
    who,
)
from tui.status.details.write_steps import Step, steps_of
from tui.status.stories.message_wording import KnownValues
from tui.status.stories.sequence import CLIENT, sequence_diagram_of
from tui.status.stories.story import LATE_US, CausalTrace, build_trace, operation_result
from tui.status.stories.trace_index import TraceIndex
from tui.view.episodes.model import KeyArrival, KeyDelivery, Report, WriteExample
from tui.view.format import counted, singular_or_plural
from tui.view.memo import IdentityCache
from tui.view.pack import DamagedError, unpack_facts
from tui.view.trace import Trace

_TRACES: Final = IdentityCache[CausalTrace | None](8)


def hinted_handoff(stage: Stage) -> StagePicture:
    """Draw the followed key's latest write that left a hint, or one write for each side of a split."""
    held = _hints_by_holder(stage)
    figure = Figure("hints", {name: Cell((f"{count:,}",), "warn") for name, count in held.items()})
    examples = [each for each in stage.episode.writes if each.key == stage.key]
    writes = [(each, trace) for each in examples if (trace := _trace_of(each)) is not None]
    if not writes:
        return _hint_counts(stage, held, figure)
    steps: list[Step] = []
    brief: list[Step] = []
    for example, trace in writes:
        diagram = sequence_diagram_of(trace, stage.view, KnownValues(example.value))
        rows = steps_of(trace, diagram, can_respond=True)
        rows = (rows[0]._replace(at=example.began), *rows[1:])
        hints = [row for row in rows if row.links and row.links[0].target in diagram.hints]
        result = [row for row in rows if row.links and row.links[0].target == CLIENT]
        outline = [rows[0], *hints[:1], *result]
        steps += rows if len(writes) == 1 else outline
        brief += outline if len(writes) == 1 else [rows[0], *result]
    return picture(steps, brief, _write_caption(writes), figure, shows_key=True)


def _hints_by_holder(stage: Stage) -> dict[NodeId, int]:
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


def _write_caption(writes: Sequence[tuple[WriteExample, CausalTrace]]) -> Caption:
    example, trace = writes[-1]
    if len(writes) > 1:
        first = f"A client wrote {_value(writes[-2][0])} on one side, and another wrote {_value(example)} on the other."
        short = "Each side received its own write."
        second = "Each side keeps hints for the replicas that it can't reach."
        return caption("hints", "warn", (first, second), (short, "A side keeps hints for unreachable replicas."))  # fmt: skip
    stored = [step.fact for step in trace.steps if isinstance(step.fact.payload, HintStored)]
    targets = [each.payload.target for each in stored if isinstance(each.payload, HintStored)]
    if not stored:
        first = f"A client wrote {_value(example)} on the side of {example.node}."
        return caption("hints", "warn", (first, "A side keeps hints for unreachable replicas."))
    holders = list(dict.fromkeys(each.node for each in stored))
    missed = f"{who(list(dict.fromkeys(targets)))} missed {_value(example)}"
    first = f"{missed}, so {who(holders)} kept it as a hint."
    result = operation_result(trace)
    if result is not None and result.outcome == "ok":
        copies = counted(len(result.replicas), "node")
        second = f"The write was saved all the same, because {copies} had stored it."
        return caption(
            "hint", "warn", (first, second), (first, "The write was saved all the same.")
        )
    return caption("hint", "warn", (first, "The client wasn't told that the write is saved."))


def _value(example: WriteExample) -> str:
    return example.value or "a write"


def _hint_counts(stage: Stage, held: dict[NodeId, int], figure: Figure) -> StagePicture:
    counted_at = max((each.last_at for each in stage.reports("hints stored")), default=0)
    at = max(counted_at, stage.record.began)
    reports = [Report("hints stored", name, at, count=n) for name, n in held.items()]
    if not reports:
        return unobserved("a hint")

    def labels(report: Report) -> tuple[str, ...]:
        hints = counted(report.count, "hint")
        return f"keeps {hints}", hints, str(report.count)

    steps = marks(reports, labels, "warn")
    absent = stage.subject or "the other side"
    first = f"{who(nodes_of(reports))} kept the writes that {absent} missed, as hints."
    second = f"Each hint waits until {stage.subject} returns."
    if stage.is_split:
        second = "Each hint waits until the split heals."
    return picture(steps, steps, caption("hint", "warn", (first, second)), figure)


def catch_up(stage: Stage) -> StagePicture:
    """Draw the delivery of the hints, and the partitions that a removed node copies back."""
    delivered = stage.episode.reports_of("hints delivered")
    carried = [
        each
        for each in stage.deliveries
        if any(each.kind == "hint" and (each.source, each.target) == (r.node, r.peer) for r in delivered)
    ]  # fmt: skip
    arrivals = catch_up_arrivals(stage)
    transfers, key_transfers = transfer_rows(stage)
    if not delivered and not transfers:
        return _nothing_delivered(stage, arrivals)
    key_rows = _key_hint_rows(delivered, carried, arrivals)
    pairs = {(each.source, each.target) for each in carried[: len(key_rows)]}
    others = [each for each in delivered if (each.node, each.peer) not in pairs]
    other_rows = _hint_rows(others, are_further=bool(key_rows))
    hinted = {row.links[0].target for row in key_rows}
    key_transfers = [
        row._replace(remark=None) if row.links[0].target in hinted else row for row in key_transfers
    ]
    explained = hinted | {row.links[0].target for row in key_transfers}
    changes = arrival_rows([each for each in arrivals if each.node not in explained])
    key_steps = [*key_rows, *key_transfers, *changes]
    hint_rows = [*key_rows, *other_rows]
    brief = key_steps[:1]
    if delivered:
        result = _hints_result(stage, delivered)
        hint_rows += [result] if len(hint_rows) > 1 else []
        brief = [*brief, result] if brief else [_all_hints_row(delivered)]
    steps = [*hint_rows, *key_transfers[: 2 - bool(delivered)], *transfers, *changes]
    text = _catch_up_caption(stage, delivered, carried, arrivals)
    snapshots = stage.episode.snapshots
    figure = partitions_figure(snapshots.get("rebuilt"), snapshots.get("returned"))
    figure = figure or _delivered_figure(stage, delivered)
    return picture(steps, brief or transfers[-1:], text, figure, shows_key=bool(key_steps))


def _hints_result(stage: Stage, delivered: Sequence[Report]) -> Step:
    count, last_at = counted(total(delivered), "hint"), max(each.last_at for each in delivered)
    if stage.is_running:
        return note(f"{count} so far", at=last_at)
    return note(f"✓ {count} arrived in all", f"✓ {count}", role="good", at=last_at)


def catch_up_arrivals(stage: Stage) -> list[KeyArrival]:
    """Return the changes of the followed key that don't belong to anti-entropy."""
    targets = {each.target for each in stage.deliveries}
    repairs = stage.episode.reports_of("repaired")
    repaired = {name for each in repairs for name in (each.node, each.peer)}
    return [each for each in stage.arrivals if each.node in targets or each.node not in repaired]


def _nothing_delivered(stage: Stage, arrivals: Sequence[KeyArrival]) -> StagePicture:
    if not stage.is_running and stage.record.count:
        return unobserved("a delivered hint")
    steps = [note("no hint has arrived yet" if stage.is_running else "no hint was delivered")]
    steps += arrival_rows(arrivals)
    first = "No hint has been delivered yet." if stage.is_running else "No hint was delivered."
    text = caption("hint", "plain", (first, "A hint is a write that a replica has missed."))
    return picture(steps, steps, text)


def _key_hint_rows(
    delivered: Sequence[Report], carried: Sequence[KeyDelivery], arrivals: Sequence[KeyArrival]
) -> list[Step]:
    changes = {each.node: arrival_remark(each) for each in arrivals}
    rows: list[Step] = []
    for delivery in carried[: ROWS_MAX - 1]:
        pair = delivery.source, delivery.target
        reports = [each for each in delivered if (each.node, each.peer) == pair]
        count, value = total(reports), " / ".join(delivery.values)
        labels = (f"hint {value}",)
        if count > 1:
            labels = f"{count:,} hints, with {value}", f"{count:,} hints ({value})"
        row = arrows([pair], labels, DATA, reports[0].at)
        rows.append(row._replace(remark=changes.pop(delivery.target, None)))
    return rows


def _hint_rows(delivered: Sequence[Report], *, are_further: bool) -> list[Step]:
    """Return a row for each sender and receiver, or one row if those are too many."""
    pairs: dict[tuple[NodeId, NodeId], list[Report]] = {}
    for each in delivered:
        pairs.setdefault((each.node, each.peer), []).append(each)
    if len(pairs) > ROWS_MAX:
        return [_all_hints_row(delivered, "more hint" if are_further else "hint")]
    return [_all_hints_row(group) for group in pairs.values()]


def _all_hints_row(delivered: Sequence[Report], noun: str = "hint") -> Step:
    count, at = counted(total(delivered), noun), delivered[0].at
    if len({each.peer for each in delivered}) > 1 or not delivered[0].peer:
        return note(f"the nodes exchange {count}", count, role=DATA, at=at)
    senders = nodes_of(delivered)
    labels = (f"{count} from {len(senders)} nodes", count) if len(senders) > 1 else (count,)
    return arrows(((each.node, each.peer) for each in delivered), labels, DATA, at)


def _delivered_figure(stage: Stage, delivered: Sequence[Report]) -> Figure | None:
    if stage.is_running:
        return None
    counts = {name: total(e for e in delivered if e.node == name) for name in nodes_of(delivered)}
    return Figure("hints", {name: change_cell(count, 0) for name, count in counts.items()})


def _is_mergeable(stage: Stage) -> bool:
    copies = stage.view.followed.copies.values()
    return any(copy.held is not None and is_mergeable(copy.held) for copy in copies)


def _catch_up_caption(
    stage: Stage,
    delivered: Sequence[Report],
    carried: Sequence[KeyDelivery],
    arrivals: Sequence[KeyArrival],
) -> Caption:
    if siblings := [each for each in arrivals if len(each.after) > 1 and stage.is_split]:
        values, holders = (
            values_text(siblings[-1].after),
            who(sorted({each.node for each in siblings})),
        )
        has = singular_or_plural(siblings, "has", "have")
        if _is_mergeable(stage):
            first = f"The sides exchanged their updates of {shortened(stage.key)}."
            return caption("CRDT", "good", (first, "A value that merges itself is called a CRDT."))
        return caption(
            "siblings",
            "warn",
            (f"The sides exchanged their writes, so {holders} now {has} {values}.", "Neither write knew of the other, so both are kept as siblings."),
            (f"The sides exchanged {values}.", "Both values are kept as siblings."),
        )  # fmt: skip
    filled = stage.reports("filled")
    copied = counted(total(filled), "partition")
    if not delivered:
        first = f"{stage.subject or who(nodes_of(filled))} copied {copied} from other nodes."
        if stage.incident is not None and stage.incident.removed:
            text = first, "Such rebalancing restores the ring as it was before."
            return caption("rebalancing", "good", text)
        text = first, "Such re-replication restores the missing replicas."
        return caption("re-replication", "good", text)
    second = "Keeping a missed write and delivering it later is called hinted handoff."
    brief = "That is called hinted handoff."
    if filled:
        second = f"Beside that hinted handoff, {who(nodes_of(filled))} copied {copied}."
    if carried:
        source, target, value = carried[0].source, carried[0].target, values_text(carried[0].values)
        short = f"{source} delivered the hint {value} to {target}."
        first = f"{source} delivered {value} to {target}, which had missed that write."
        for each in arrivals:
            if (each.node, each.after) == (target, carried[0].values) and each.before:
                first = f"{source} delivered its hint, so {target} now stores {value} instead of {values_text(each.before)}."
        return caption("hinted handoff", "good", (first, second), (short, brief))
    senders, count = who(nodes_of(delivered)), counted(total(delivered), "hint")
    first = f"{senders} delivered {count} to {stage.subject or 'the other side'}."
    return caption("hinted handoff", "good", (first, second), (first, brief))
