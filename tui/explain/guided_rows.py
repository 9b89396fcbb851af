"""Builds the rows of the pictures that only the guided demo draws: a client's read with the value of
each answer, a condensed write with all its copies, and the whole history of a lost hint.
"""

from __future__ import annotations

from functools import partial
from itertools import pairwise
from typing import Final, TypeVar

from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.traces.message_wording import KnownValues, ordinal
from cluster.observe.traces.quorum_count import REPLICA_RESPONSES
from cluster.observe.traces.sequence import sequence_diagram_of
from cluster.observe.view.model import ClusterView
from cluster.util.memo import IdentityCache
from cluster.values.members import NodeId
from tui.explain.meaning import MarkKind, Meaning
from tui.explain.stage_pictures.key_repairs import loss_meaning
from tui.explain.stage_pictures.model import StageContext, stage_of
from tui.explain.write_steps import (
    DiagramRow,
    Remark,
    is_counted_copy,
    steps_of,
    with_merged_copies,
)
from tui.guided import ShownRead

_Answer = TypeVar("_Answer", DiagramRow, Remark)
_READS: Final = IdentityCache[tuple[DiagramRow, ...]](4)
_LOSSES: Final = IdentityCache[tuple[DiagramRow, ...]](2)


def read_rows(view: ClusterView, read: ShownRead) -> tuple[DiagramRow, ...]:
    """Return the rows of a read. Each answer has the value that its node reported before the read."""

    def build() -> tuple[DiagramRow, ...]:
        if read.trace is None:
            return ()
        diagram = sequence_diagram_of(read.trace, view, KnownValues(read=read.operation))
        steps = map(_without_repair_note, steps_of(read.trace, diagram))
        return tuple(_with_values(step, read) for step in steps if step.links or step.remark)

    return _READS.get(read, None, build)


def _without_repair_note(step: DiagramRow) -> DiagramRow:
    """Remove the note of a read repair, because the repair has its own arrow."""
    return step._replace(remark=None) if _has_kind(step.remark, "read repair") else step


def _with_values(step: DiagramRow, read: ShownRead) -> DiagramRow:
    if (remark := step.remark) is not None and is_counted_copy(remark):
        step = step._replace(remark=_answer_with_value(remark, remark.node, read))
    meaning = step.meaning
    if meaning is None or not step.links:
        return step
    if is_counted_copy(step):
        return _answer_with_value(step, step.links[0].source, read)
    got = read.operation.values
    if meaning.kind == "response":
        role = "bad" if read.is_stale else step.role
        return step._replace(role=role, meaning=meaning._replace(values=got))
    if meaning.kind == "message" and meaning.code == "replicawrite" and got:
        labels = f"repair {', '.join(got)}", *step.labels
        return step._replace(labels=labels, meaning=meaning._replace(values=got))
    return step


def _answer_with_value(mark: _Answer, node: NodeId, read: ShownRead) -> _Answer:
    """Label an answer with its value. Without a report of its node, it keeps its usual labels."""
    values = read.stored.get(node)
    if values is None or mark.meaning is None:
        return mark
    place, value = ordinal(mark.meaning.count), ", ".join(values) or "nothing"
    labels = f"{place} reply: {value}", value
    return mark._replace(labels=labels, meaning=mark.meaning._replace(values=values))


def requests_of(steps: tuple[DiagramRow, ...]) -> list[tuple[DiagramRow, ...]]:
    """Divide a picture into the rows of each client's request."""
    starts = [index for index, step in enumerate(steps) if _has_kind(step, "request")]
    return [steps[start:end] for start, end in pairwise((0, *starts[1:], len(steps)))]


def _has_kind(mark: DiagramRow | Remark | None, kind: MarkKind) -> bool:
    return mark is not None and mark.meaning is not None and mark.meaning.kind == kind


def is_late_ack(step: DiagramRow) -> bool:
    """Return whether a row is an ack that arrived, and that the quorum didn't count."""
    is_ack = step.meaning is not None and step.meaning.code in REPLICA_RESPONSES
    return is_ack and not is_counted_copy(step) and step.links[0].ending == "arrived"


def with_all_copies(write: tuple[DiagramRow, ...]) -> list[DiagramRow]:
    """Return a write whose acks are one row, with a mark on every node that has confirmed its copy.
    The row therefore doesn't depend on which ack came too late for the quorum.
    """
    rows = list(with_merged_copies(write))
    merged = [index for index, row in enumerate(rows) if any(map(is_counted_copy, row.marks))]
    if not merged:
        return rows
    own = [row for row in rows if not row.links and _has_kind(row.remark, "copy")]
    late = [row.remark.node for row in own if row.remark is not None]
    late += [step.links[0].source for step in write if is_late_ack(step)]
    counted = rows[merged[0]].marks
    marks = (counted[0]._replace(node=node, meaning=Meaning("copy")) for node in late)
    rows[merged[0]] = DiagramRow(marks=(*counted, *marks))
    return [row for row in rows if row not in own]


def lost_hint_rows(view: ClusterView, now: int) -> tuple[DiagramRow, ...]:
    """Return the followed key's absent replica, its hint, the loss of that hint, and the return."""
    for incident in reversed(incident_accounts(view, now)):
        stage = stage_of(view, incident, "hints")
        if stage.lost_hint is not None and incident.stage("back").began:
            return _LOSSES.get(stage.lost_hint, None, partial(_history_of_lost_hint, stage))
    return ()


def _history_of_lost_hint(stage: StageContext) -> tuple[DiagramRow, ...]:
    hint = stage.lost_hint
    assert hint is not None
    down = Remark(hint.target, ("is down",), "bad", True, Meaning("stopped", (hint.target,)))
    kept = Remark(hint.holder, ("has hint",), "warn", True, Meaning("fallback", about=hint.target))
    loss = Remark(hint.holder, ("✕ wiped",), "bad", True, loss_meaning(hint))
    back = Remark(hint.target, ("returns",), "warn", True, Meaning("running", (hint.target,)))
    return (
        DiagramRow(marks=(down,), at=stage.record.began),
        DiagramRow(marks=(kept,)),
        DiagramRow(marks=(loss,), at=hint.lost_at),
        DiagramRow(marks=(back,)),
    )
