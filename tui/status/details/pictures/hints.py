"""The pictures of hints: Hinted handoff, in which they are stored, and Catch up, which delivers them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.facts import HintStored
from cluster.values.key_names import escape_key
from cluster.values.members import NOBODY, NodeId
from tui.status.details.caption.moment import Caption, caption
from tui.status.details.caption.values import CRDT_RULE, HINTED_HANDOFF_RULE
from tui.status.details.key_detail import is_mergeable
from tui.status.details.meaning import Meaning
from tui.status.details.pictures.model import Cell, Figure, Stage, StagePicture
from tui.status.details.pictures.partitions import (
    key_transfer_rows,
    receiver_rows,
    replicas,
    transfer_example,
    transfer_total,
)
from tui.status.details.pictures.parts import (
    DATA,
    HINT,
    ROWS_MAX,
    arrival_meaning,
    arrival_remark,
    arrival_rows,
    arrows,
    marks,
    no_report,
    nodes_of,
    note,
    partitions_figure,
    picture,
    total,
    total_meaning,
    unobserved,
    values_text,
    who,
)
from tui.status.details.short_values import shortened
from tui.status.details.write_steps import Step, steps_of
from tui.status.health.statements import sorted_nodes
from tui.status.state.agreement import is_live
from tui.status.state.rates import qualify_total
from tui.status.stories.message_wording import KnownValues
from tui.status.stories.sequence import sequence_diagram_of
from tui.status.stories.story import LATE_US, CausalTrace, build_trace, operation_result
from tui.status.stories.trace_index import TraceIndex
from tui.view.episodes.model import KeyArrival, KeyDelivery, Report, WriteExample
from tui.view.format import counted, singular_or_plural
from tui.view.memo import IdentityCache
from tui.view.model import ClusterView
from tui.view.pack import DamagedError, unpack_facts
from tui.view.trace import Trace

_TRACES: Final = IdentityCache[CausalTrace | None](8)


def hinted_handoff(stage: Stage) -> StagePicture:
    """Draw the followed key's latest write that left a hint, or one write for each side of a split."""
    examples = [each for each in stage.episode.writes if each.key == stage.key]
    writes = [(each, trace) for each in examples if (trace := _trace_of(each)) is not None]
    if not writes:
        return _hint_counts(stage)
    steps: list[Step] = []
    for example, trace in writes:
        diagram = sequence_diagram_of(trace, stage.view, KnownValues(example.value))
        first, *rest = steps_of(trace, diagram, can_respond=True)
        steps += [first._replace(at=example.began), *rest]
    return picture(steps, steps, _write_caption(writes), _hints_figure(stage))


def _hints_figure(stage: Stage) -> Figure:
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
    requests = [_request_meaning(each) for each, _ in writes[-2:]]
    on_a_side = "A side keeps hints for the replicas that it can't reach."
    if len(writes) > 1:
        first = f"A client wrote {_value(writes[-2][0])} on one side, and another wrote {_value(example)} on the other."
        short = "Each side received its own write.", "A side keeps hints for unreachable replicas."
        return caption("hints", "warn", (first, on_a_side), short).stating(*requests)
    stored = [
        Meaning(
            "fallback", (step.fact.node,), about=step.fact.payload.target, values=requests[0].values
        )
        for step in trace.steps
        if isinstance(step.fact.payload, HintStored)
    ]
    if not stored:
        first = f"A client wrote {_value(example)} on the side of {example.node}."
        return caption("hints", "warn", (first, on_a_side)).stating(*requests)
    holders = sorted_nodes(each.nodes[0] for each in stored)
    missed = f"{who(sorted_nodes(each.about for each in stored))} missed {_value(example)}"
    first = f"{missed}, so {who(holders)} kept it as a hint."
    result = operation_result(trace)
    if result is None or result.outcome != "ok":
        second = "The client wasn't told that the write is saved."
        return caption("hint", "warn", (first, second)).stating(*stored)
    saved = Meaning("copy", result.replicas, values=requests[0].values)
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


def _request_meaning(example: WriteExample) -> Meaning:
    values = (example.value,) if example.value else ()
    return Meaning("request", targets=(example.node,), values=values, code="put")


def _value(example: WriteExample) -> str:
    return example.value or "a write"


def _hint_counts(stage: Stage) -> StagePicture:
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
    first = f"{who(nodes_of(reports))} kept the writes that {absent} missed, as hints."
    text = caption("hint", "warn", (first, "A hint waits for its replica to return."))
    return picture(steps, steps, text.stating(Meaning("hints kept", nodes_of(reports))))


def catch_up(stage: Stage) -> StagePicture:
    """Draw the delivery of the hints, and the replicas that a removed node copies back."""
    delivered = stage.reports("hints delivered", across_return=True)
    pairs = {(each.node, each.peer): each for each in delivered if each.peer}
    carried = [e for e in stage.deliveries if e.kind == "hint" and (e.source, e.target) in pairs]
    arrivals = catch_up_arrivals(stage)
    # A node can receive several hints for the key, of which a later one replaces the others.
    carried.sort(key=lambda hint: _change_made_by(hint.target, hint.values, arrivals) is None)
    copied = transfer_total(stage)
    if not delivered and not copied:
        return _nothing_delivered(stage, arrivals)
    key_rows = [_hint_row(pairs[e.source, e.target], e.values) for e in carried[: ROWS_MAX - 1]]
    key_rows += key_transfer_rows(stage)[: 2 - bool(delivered)]
    key_rows, unexplained = _with_changes(key_rows, arrivals)
    counts = [_hint_count_row(each) for each in pairs.values()] if len(pairs) <= ROWS_MAX else []
    other_example = [_hint_row(each, ()) for each in list(pairs.values())[:1]]
    example = key_rows[:1] or other_example or transfer_example(stage)
    totals = [*_hints_total(stage, delivered), *copied]
    details = [*key_rows, *counts] or example
    steps = [*details, *receiver_rows(stage), *unexplained, *totals]
    text = _catch_up_caption(stage, delivered, carried, arrivals)
    snapshots = stage.episode.snapshots
    figure = partitions_figure(snapshots.get("rebuilt"), snapshots.get("returned"))
    figure = figure or _delivered_figure(stage, delivered)
    brief = [*example, *([] if key_rows else unexplained), totals[0]]
    return picture(steps, brief, text, figure)


def _change_made_by(
    target: NodeId, values: tuple[str, ...], arrivals: Sequence[KeyArrival]
) -> KeyArrival | None:
    """Return the change after which a node stored one of the values that it was sent."""
    for each in arrivals:
        if each.node == target and not set(values).isdisjoint(each.after):
            return each
    return None


def _with_changes(
    key_rows: Sequence[Step], arrivals: Sequence[KeyArrival]
) -> tuple[list[Step], list[Step]]:
    """Return the arrows with the changes that they made, and a row for the remaining changes."""
    remaining, rows = list(arrivals), list[Step]()
    for row in key_rows:
        assert row.meaning is not None
        change = _change_made_by(row.links[0].target, row.meaning.values, remaining)
        rows.append(row._replace(remark=arrival_remark(change) if change is not None else None))
        remaining = [each for each in remaining if each is not change]
    return rows, arrival_rows(remaining)


def _hint_row(delivered: Report, values: tuple[str, ...]) -> Step:
    """Return the arrow of one hint. `values` are empty unless it carried the followed key."""
    value = " / ".join(values)
    labels = (f"hint {value}", value, "hint") if values else ("a hint", "hint")
    meaning = Meaning("followed hint", values=values)
    return arrows(meaning, [(delivered.node, delivered.peer)], labels, HINT, delivered.at)


def _hint_count_row(delivered: Report) -> Step:
    meaning = Meaning("hints delivered", count=delivered.count)
    labels = counted(delivered.count, "hint"), f"{delivered.count:,}"
    return arrows(meaning, [(delivered.node, delivered.peer)], labels, "muted", delivered.at)


def _hints_total(stage: Stage, delivered: Sequence[Report]) -> list[Step]:
    if not delivered:
        return []
    meaning, at = _delivered_meaning(delivered), max(each.last_at for each in delivered)
    count, senders = counted(meaning.count, "hint"), who(meaning.nodes)
    count = qualify_total(stage.view, count)
    if not stage.is_complete:
        return [note(meaning, f"{count} so far, from {senders}", f"{count} so far", count, at=at)]
    variants = f"✓ {count} in all, from {senders}", f"✓ {count} in all", f"✓ {count}"
    return [note(meaning, *variants, role="good", at=at)]


def _delivered_meaning(delivered: Sequence[Report]) -> Meaning:
    targets = sorted_nodes(each.peer for each in delivered if each.peer)
    return total_meaning("hints delivered", delivered)._replace(targets=targets)


def catch_up_arrivals(stage: Stage) -> list[KeyArrival]:
    """Return the changes of the followed key that don't belong to anti-entropy."""
    targets = {each.target for each in stage.deliveries}
    repairs = stage.reports("repaired")
    repaired = {name for each in repairs for name in (each.node, each.peer)}
    own = [each for each in stage.arrivals if stage.subject in (each.node, NOBODY)]
    return [each for each in own if each.node in targets or each.node not in repaired]


def _nothing_delivered(stage: Stage, arrivals: Sequence[KeyArrival]) -> StagePicture:
    if not stage.is_running and stage.record.count:
        return unobserved("hints delivered", "a delivered hint")
    label = "no hint has arrived yet" if stage.is_running else "no hint was delivered"
    steps = [*arrival_rows(arrivals), no_report("hints delivered", label, "no hints")]
    first = "No hint has been delivered yet." if stage.is_running else "No hint was delivered."
    text = caption("hint", "plain", (first, "A hint is a write that a replica has missed."))
    return picture(steps, steps, text.without_report("hints delivered"))


def _delivered_figure(stage: Stage, delivered: Sequence[Report]) -> Figure | None:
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


def _catch_up_caption(
    stage: Stage,
    delivered: Sequence[Report],
    carried: Sequence[KeyDelivery],
    arrivals: Sequence[KeyArrival],
) -> Caption:
    if siblings := [each for each in arrivals if len(each.after) > 1 and stage.is_split]:
        return _siblings_caption(stage, siblings)
    copied = total_meaning("replicas copied", stage.reports("filled"))
    copy_clause = f"{who(copied.nodes)} copied {replicas(copied.count)}" if copied.nodes else ""
    if not delivered:
        term = "rebalancing" if stage.incident and stage.incident.removed else "re-replication"
        sentences = f"{copy_clause} from other nodes.", f"That is called {term}."
        return caption(term, "good", sentences).stating(copied)
    second = "Keeping a missed write and delivering it later is called hinted handoff."
    meanings: list[Meaning] = []
    if copy_clause:
        second = f"Beside that hinted handoff, {copy_clause}."
        meanings.append(copied)
    if carried:
        source, target, values = carried[0].source, carried[0].target, carried[0].values
        meanings.append(Meaning("followed hint", (source,), (target,), values=values))
        first = short = f"{source} delivered the hint {values_text(values)} to {target}."
        for each in arrivals:
            if (each.node, each.after) == (target, values) and each.before:
                first = f"{source} delivered its hint, so {target} now stores {values_text(values)} instead of {values_text(each.before)}."
                meanings.append(arrival_meaning(each))
    else:
        hints = _delivered_meaning(delivered)
        meanings.append(hints)
        count = qualify_total(stage.view, counted(hints.count, "hint"))
        first = short = (
            f"{who(hints.nodes)} delivered {count} to {stage.subject or 'the other side'}."
        )
    wordings = (first, second), (short, "That is called hinted handoff.")
    return caption("hinted handoff", "good", *wordings).stating(*meanings)


def _siblings_caption(stage: Stage, siblings: Sequence[KeyArrival]) -> Caption:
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
