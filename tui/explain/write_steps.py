"""Condenses a sequence diagram to the steps that the Overview shows.

A step is one row: an arrow, with a remark beside it. The labels are those of the diagram. If there
are too few rows, equal arrows share a row before anything is left out. Every form of a write has all
copies that its quorum counted.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, Literal, NamedTuple

from cluster.facts.node import (
    CopyStored,
    HintStored,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
    ReadRepaired,
    SiblingsKept,
)
from cluster.observe.traces.causal_trace import CausalTrace, operation_kind
from cluster.observe.traces.sequence import CLIENT, SequenceDiagram
from cluster.observe.traces.sequence_row import Ending, RowKind, SequenceRow
from cluster.values.members import NodeId
from tui.explain.meaning import MarkKind, Meaning

Weight = Literal["minor", "usual", "notable"]
"""A minor arrow is the first to be left out. A notable one shows a departure from the usual path."""
_WEIGHTS: Final[dict[RowKind, Weight]] = {
    "uncounted reply": "minor",
    "hint": "notable",
    "read repair": "notable",
    "unknown outcome": "notable",
    "no response": "notable",
    "rejected commit": "notable",
    "late commit": "notable",
}
_DECISIONS: Final[dict[RowKind, MarkKind]] = {"quorum": "quorum", "sloppy quorum": "sloppy quorum"}
_MEANINGS: Final[dict[RowKind, MarkKind]] = {
    "rejected commit": "rejected commit",
    "late commit": "late commit",
    "stop": "stopped",
    "no response": "response",
}
"""The kinds of row whose meaning doesn't depend on their fact."""
_COPIES: Final[tuple[MarkKind, ...]] = ("copy", "message", "outdated reply")


class Remark(NamedTuple):
    """A note or a decision of one node."""

    node: NodeId
    labels: tuple[str, ...]
    role: str
    is_decision: bool = False
    meaning: Meaning | None = None


class Link(NamedTuple):
    source: NodeId
    target: NodeId
    ending: Ending = "arrived"


class DiagramRow(NamedTuple):
    """One row of the diagram. Several links have either the same source or the same target."""

    links: tuple[Link, ...] = ()
    labels: tuple[str, ...] = ()
    """Variants of the arrow's label, longest first."""
    role: str = ""
    is_reply: bool = False
    remark: Remark | None = None
    marks: tuple[Remark, ...] = ()
    """The same decision of several nodes, for a row without an arrow."""
    note: tuple[str, ...] = ()
    """Variants of a text across the lifelines, for a row without an arrow."""
    at: int = 0
    """The time of the row's first fact, if it belongs to the picture of a stage."""
    margin: tuple[str, ...] = ()
    """Variants of the text to the left of the lifelines."""
    meaning: Meaning | None = None
    """What the arrow or the note states. A row that has only remarks has none."""
    last_at: int = 0
    """The time of the row's last fact, if the row combines the facts of several nodes."""
    weight: Weight = "usual"
    is_dim: bool = False
    """Whether the row isn't the focus, so that a large picture doesn't enlarge it."""


def steps_of(trace: CausalTrace, diagram: SequenceDiagram) -> tuple[DiagramRow, ...]:
    is_write = operation_kind(trace) not in ("", "get")
    steps: list[DiagramRow] = []
    for row in diagram.rows:
        if row.is_arrow and row.source != row.target:
            _add_arrow(steps, _arrow_step(row, diagram))
        else:
            _add_remark(steps, row)
    has_client = any(row.source == CLIENT for row in diagram.rows)
    has_response = any(row.target == CLIENT for row in diagram.rows)
    if is_write and has_client and not has_response:
        link, meaning = Link(trace.about, CLIENT, "in flight"), Meaning("response")
        steps.append(
            DiagramRow((link,), ("waiting",), "muted", is_reply=True, meaning=meaning, is_dim=True)
        )
    return tuple(steps)


def _arrow_step(row: SequenceRow, diagram: SequenceDiagram) -> DiagramRow:
    named = row.value_labels
    # A short arrow names only the value, or else only the operation.
    labels = (*named, diagram.written, row.labels[-1]) if named else _labels_of(row)
    sent = row.fact.payload
    if named and isinstance(sent, MessageSent) and sent.kind == "forward":
        labels = (*row.labels, diagram.written)  # The value alone would look like a copy.
    if (
        isinstance(sent, OperationFinished)
        and sent.outcome == "not written"
        and not diagram.written
    ):
        # Only the earlier value is on the screen, and it must not seem to be the refused one.
        labels = ("new value refused", f"{sent.kind} refused", *labels)
    step = DiagramRow(
        (Link(row.source, row.target, row.ending),),
        labels,
        row.role,
        is_reply=row.shape == "reply",
        meaning=_meaning_of(row, (diagram.written,) if named else ()),
        weight=_WEIGHTS.get(row.kind, "usual"),
        is_dim=row.is_dim,
    )
    if row.kind in ("hint", "read repair"):
        # The remark names the absent replica, in place of the longest label.
        step = step._replace(labels=row.labels[1:])
        if absent := diagram.hints.get(row.target):
            texts = f"instead of {absent}", f"for {absent}"
            meaning = Meaning("fallback", about=absent)
            step = step._replace(meaning=step.meaning and step.meaning._replace(about=absent))
            return step._replace(remark=Remark(row.target, texts, step.role, meaning=meaning))
    return step


def _labels_of(row: SequenceRow) -> tuple[str, ...]:
    """Return a row's labels. Each label of a peer's counted copy has its number and a noun."""
    is_own = not row.is_arrow and (row.copy_holder or row.source) == row.fact.node
    if not row.copy_number or row.is_outdated or is_own:
        return row.labels
    arrival = row.fact.payload
    if isinstance(arrival, MessageReceived) and arrival.kind == "replicavalue":
        return (*row.count_labels, f"reply {row.copy_number}", f"read {row.copy_number}")
    return (*row.count_labels, f"ack {row.copy_number}")


def _meaning_of(row: SequenceRow, values: tuple[str, ...] = ()) -> Meaning | None:
    payload = row.fact.payload
    if row.is_outdated:
        code = "corrupt" if row.is_corrupt else ""
        return Meaning("outdated reply", count=row.copy_number, code=code)
    if row.kind in _MEANINGS:
        return Meaning(_MEANINGS[row.kind])
    if not row.is_arrow and (row.copy_number or isinstance(payload, CopyStored)):
        return Meaning("copy", count=row.copy_number)
    match payload:
        case MessageSent(kind=kind) | MessageReceived(kind=kind) if row.is_arrow:
            return Meaning("message", count=row.copy_number, values=values, code=kind)
        case OperationStarted(kind=kind) if row.is_arrow:
            return Meaning("request", values=values, code=kind)
        case OperationFinished(outcome=outcome) if row.is_arrow:
            return Meaning("response", code=outcome)
        case OperationFinished(replicas=replicas) if row.shape == "decision":
            return Meaning(_DECISIONS.get(row.kind, "no quorum"), replicas, count=len(replicas))
        case HintStored(target=target):
            return Meaning("fallback", about=target)
        case SiblingsKept(count=count):
            return Meaning("siblings", count=count)
        case ReadRepaired(replicas=replicas):
            return Meaning("read repair", targets=replicas)
        case OperationFinished(replicas=replicas):
            return Meaning("untraced", targets=replicas)
        case _:
            return None


def _add_arrow(steps: list[DiagramRow], step: DiagramRow) -> None:
    """Append an arrow. A reply shares the row of the decision that it reports."""
    last = steps[-1] if steps else DiagramRow()
    decision = last.remark if last.remark and last.remark.is_decision else None
    if decision and not last.links and step.is_reply and step.links[0].source == decision.node:
        steps[-1] = step._replace(remark=decision)
    else:
        steps.append(step)


def _add_remark(steps: list[DiagramRow], row: SequenceRow) -> None:
    """Append a remark. A note shares the row of the request that reached its node, unless a reply
    or an earlier copy has followed that request.
    """
    remark = Remark(
        row.copy_holder or row.source,
        _labels_of(row),
        row.role,
        row.shape == "decision",
        _meaning_of(row),
    )
    for index in () if remark.is_decision else reversed(range(len(steps))):
        step = steps[index]
        if step.is_reply or (row.copy_number and is_counted_copy(step.remark)):
            break
        if step.links and step.links[0].target == remark.node and step.remark is None:
            steps[index] = step._replace(remark=remark)
            return
    steps.append(DiagramRow(remark=remark))


def has_client(steps: Sequence[DiagramRow]) -> bool:
    return any(CLIENT in link[:2] for step in steps for link in step.links)


def shorter_forms(steps: tuple[DiagramRow, ...]) -> Iterator[tuple[DiagramRow, ...]]:
    """Yield the steps, and then ever shorter forms of an operation or an exchange."""
    yield steps
    for shorten in (_drop_uncounted_replies, _merge_requests, _drop_comments, _merge_copies, _merge_requests):  # fmt: skip
        steps = tuple(shorten(steps))
        yield steps


def with_merged_copies(steps: tuple[DiagramRow, ...]) -> tuple[DiagramRow, ...]:
    """Return an operation whose replies are one row of marks. Each request keeps its own arrow."""
    return tuple(_merge_copies(tuple(_drop_uncounted_replies(steps))))


def _drop_uncounted_replies(steps: tuple[DiagramRow, ...]) -> Iterator[DiagramRow]:
    return (step for step in steps if step.weight != "minor")


def _merge_requests(steps: tuple[DiagramRow, ...]) -> Iterator[DiagramRow]:
    merged: list[DiagramRow] = []
    for step in steps:
        if merged and _is_same_request(merged[-1], step):
            merged[-1] = merged[-1]._replace(links=merged[-1].links + step.links, remark=None)
        else:
            merged.append(step)
    return iter(merged)


def _is_same_request(first: DiagramRow, second: DiagramRow) -> bool:
    if not first.links or not second.links or first.is_reply:
        return False
    if is_counted_copy(first.remark) or is_counted_copy(second.remark):
        return False
    return (first.links[0].source, first.labels) == (second.links[0].source, second.labels)


def _drop_comments(steps: tuple[DiagramRow, ...]) -> Iterator[DiagramRow]:
    for step in steps:
        remark = step.remark
        if step.links or remark is None or remark.is_decision or is_counted_copy(remark):
            yield step


def is_counted_copy(mark: DiagramRow | Remark | None) -> bool:
    meaning = mark.meaning if mark is not None else None
    return meaning is not None and meaning.kind in _COPIES and meaning.count > 0


def _merge_copies(steps: tuple[DiagramRow, ...]) -> Iterator[DiagramRow]:
    """Replace the copies that a quorum counted by one row, with a mark on each of their nodes."""
    rows: list[DiagramRow] = []
    uncounted: list[DiagramRow] = []  # The rows since the last decision, without their copies.
    start, verb = 0, "stored"
    for step in steps:
        if step.meaning is not None and step.meaning.kind == "request":
            verb = "read" if step.meaning.code == "get" else "stored"
        decision = step.remark.meaning if step.remark is not None else None
        if decision is not None and decision.kind in _DECISIONS.values():
            if uncounted != rows[start:]:
                rows[start:] = [
                    *uncounted,
                    _copies_row(decision.nodes, verb, _outdated_replies(steps)),
                ]
            start, uncounted = len(rows) + 1, []
        elif not is_counted_copy(step.remark):
            uncounted += [] if is_counted_copy(step) else [step]
        elif step.links and not is_counted_copy(step):
            uncounted.append(step._replace(remark=None))
        rows.append(step)
    return iter(rows)


def _outdated_replies(steps: Sequence[DiagramRow]) -> dict[NodeId, Meaning]:
    replies = [(step.links[0].source, step.meaning) for step in steps if step.links]
    replies += [(step.remark.node, step.remark.meaning) for step in steps if step.remark]
    return {
        node: meaning for node, meaning in replies if meaning and meaning.kind == "outdated reply"
    }


def _copies_row(nodes: Sequence[NodeId], verb: str, outdated: dict[NodeId, Meaning]) -> DiagramRow:
    """Return marks without numbers, because the order of the columns isn't that of the count."""
    marks: list[Remark] = []
    for number, node in enumerate(nodes, 1):
        if node in outdated:
            meaning = Meaning("outdated reply", count=number, code=outdated[node].code)
            labels = ("corrupt", "bad") if meaning.code == "corrupt" else ("outdated", "old")
            marks.append(Remark(node, labels, "bad", meaning=meaning))
        else:
            marks.append(Remark(node, (verb,), "good", meaning=Meaning("copy", count=number)))
    return DiagramRow(marks=tuple(marks))


def most_important(steps: tuple[DiagramRow, ...], rows: int) -> tuple[DiagramRow, ...]:
    """Return at most `rows` steps. Among equally important steps, the first ones remain."""
    if len(steps) <= rows:
        return steps
    arrows = [step for step in steps if step.links]
    repairs = [step for step in arrows if step.meaning and step.meaning.kind == "followed repair"]
    main_arrow = next(iter(repairs or arrows), None)
    is_operation = has_client(steps)

    def importance(step: DiagramRow) -> tuple[bool, ...]:
        remarks = (*step.marks, *filter(None, [step.remark]))
        is_result = has_client([step]) or any(map(is_counted_copy, (step, *remarks)))
        is_decision = any(remark.is_decision for remark in remarks)
        # Without its request, a node would seem to get its copy from nowhere.
        is_request = is_operation and bool(step.links) and not step.is_reply
        return (
            is_result,
            step is main_arrow or is_request,
            is_decision,
            bool(step.note),
            bool(step.links) and step.weight == "notable",
            not step.is_reply,
        )

    ranked = sorted(range(len(steps)), key=lambda index: importance(steps[index]), reverse=True)
    return tuple(steps[index] for index in sorted(ranked[: max(0, rows)]))
