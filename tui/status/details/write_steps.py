"""Condenses a sequence diagram to the steps that the Overview shows.

A step is one row: an arrow, with a remark beside it. The labels are those of the diagram. If there
are too few rows, equal arrows share a row before anything is left out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final, Literal, NamedTuple

from cluster.facts import (
    CopyStored,
    HintStored,
    MessageReceived,
    MessageSent,
    OperationFinished,
    OperationStarted,
)
from cluster.values.members import NodeId
from tui.status.details.meaning import MarkKind, Meaning
from tui.status.stories.sequence import CLIENT, SequenceDiagram
from tui.status.stories.sequence_row import SequenceRow
from tui.status.stories.story import CausalTrace, operation_kind, operation_result

_DECISIONS: Final[dict[str, MarkKind]] = {"good": "quorum", "warn": "sloppy quorum"}
"""The kind of a successful operation's decision, by its role."""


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
    ending: Literal["arrived", "lost", "in flight"] = "arrived"


class Step(NamedTuple):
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


def steps_of(
    trace: CausalTrace, diagram: SequenceDiagram, *, can_respond: bool
) -> tuple[Step, ...]:
    """Return the steps of a trace. `can_respond` says whether the node that received the request is
    still running.
    """
    is_write = operation_kind(trace) == "put"
    steps: list[Step] = []
    for row in diagram.rows:
        if row.is_arrow and row.source != row.target:
            _add_arrow(steps, _arrow_step(row, diagram))
        else:
            _add_remark(steps, row)
    has_client = any(row.source == CLIENT for row in diagram.rows)
    if is_write and has_client and operation_result(trace) is None:
        link = Link(trace.about, CLIENT, "in flight" if can_respond else "lost")
        label, role = ("waiting", "muted") if can_respond else ("unknown", "warn")
        steps.append(Step((link,), (label,), role, is_reply=True, meaning=Meaning("response")))
    return tuple(steps)


def _arrow_step(row: SequenceRow, diagram: SequenceDiagram) -> Step:
    ending = "lost" if row.lost else "in flight" if row.in_flight else "arrived"
    # The Overview puts a label beside an arrow that is too short, so it never drops the value.
    named = tuple(label for label in row.labels if label.endswith(f" {diagram.written}"))
    step = Step(
        (Link(row.source, row.target, ending),),
        named or row.labels,
        row.role,
        is_reply=row.shape == "reply",
        meaning=_meaning_of(row, (diagram.written,) if named else ()),
    )
    sent = row.fact.payload
    if (
        isinstance(sent, MessageSent)
        and sent.kind == "replicawrite"
        and row.target in diagram.hints
    ):
        # The remark names the absent replica, in place of the longest label.
        absent = diagram.hints[row.target]
        labels = f"instead of {absent}", f"for {absent}"
        remark = Remark(row.target, labels, step.role, meaning=Meaning("fallback", about=absent))
        return step._replace(labels=named or row.labels[1:], remark=remark)
    return step


def _meaning_of(row: SequenceRow, values: tuple[str, ...] = ()) -> Meaning:
    payload = row.fact.payload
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
            return Meaning(_DECISIONS.get(row.role, "no quorum"), replicas, count=len(replicas))
        case HintStored(target=target):
            return Meaning("fallback", about=target)
        case _:
            return Meaning("comment")


def _add_arrow(steps: list[Step], step: Step) -> None:
    """Append an arrow. A reply shares the row of the decision that it reports."""
    last = steps[-1] if steps else Step()
    decision = last.remark if last.remark and last.remark.is_decision else None
    if decision and not last.links and step.is_reply and step.links[0].source == decision.node:
        steps[-1] = step._replace(remark=decision)
    else:
        steps.append(step)


def _add_remark(steps: list[Step], row: SequenceRow) -> None:
    """Append a remark. A note shares the row of the request that reached its node, unless a reply
    has followed that request.
    """
    labels = row.labels[:-1] if row.copy_number else row.labels  # The last is only a number.
    remark = Remark(row.source, labels, row.role, row.shape == "decision", _meaning_of(row))
    for index in () if remark.is_decision else reversed(range(len(steps))):
        step = steps[index]
        if step.is_reply:
            break
        if step.links and step.links[0].target == remark.node and step.remark is None:
            steps[index] = step._replace(remark=remark)
            return
    steps.append(Step(remark=remark))


def condense(steps: tuple[Step, ...], rows: int) -> tuple[Step, ...]:
    """Return the most detailed form of the steps that has at most `rows` rows, or else the shortest."""
    for shorten in _SHORTENINGS:
        if len(steps) <= rows:
            break
        steps = tuple(shorten(steps))
    return steps


def _merge(steps: tuple[Step, ...], combine: Callable[[Step, Step], Step | None]) -> Iterator[Step]:
    merged = list(steps[:1])
    for step in steps[1:]:
        if step.links and merged[-1].links and (both := combine(merged[-1], step)):
            merged[-1] = both._replace(links=merged[-1].links + step.links)
        else:
            merged.append(step)
    return iter(merged)


def _merge_requests(steps: tuple[Step, ...]) -> Iterator[Step]:
    def combine(first: Step, second: Step) -> Step | None:
        is_alike = (first.links[0].source, first.labels) == (second.links[0].source, second.labels)
        return first._replace(remark=None) if is_alike and not first.is_reply else None

    return _merge(steps, combine)


def _merge_replies(steps: tuple[Step, ...]) -> Iterator[Step]:
    def combine(first: Step, second: Step) -> Step | None:
        is_alike = (first.links[0].target, first.role) == (second.links[0].target, second.role)
        if not (is_alike and first.is_reply and second.is_reply) or first.remark or second.remark:
            return None
        return first._replace(labels=(f"{len(first.links) + 1} replies",))

    return _merge(steps, combine)


def _drop_uncounted_replies(steps: tuple[Step, ...]) -> Iterator[Step]:
    for step in steps:
        if not (step.is_reply and step.role == "muted" and step.links[0].target != CLIENT):
            yield step


def _drop_notes(steps: tuple[Step, ...]) -> Iterator[Step]:
    return (step for step in steps if step.links or (step.remark and step.remark.is_decision))


_SHORTENINGS: Final = (
    _merge_requests,
    _merge_replies,
    _drop_uncounted_replies,
    _drop_notes,
    _merge_requests,
    _merge_replies,
)
