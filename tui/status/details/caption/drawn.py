"""The operation that is drawn above the caption. It can have another key than the cards."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from cluster.facts import OperationStarted
from cluster.values.members import NodeId
from tui.status.details.meaning import Meaning
from tui.status.details.write_steps import Step
from tui.status.stories.story import CausalTrace, operation_kind


class DrawnOperation(NamedTuple):
    key: str
    """The key in the text form that facts use."""
    is_read: bool
    replicas: tuple[NodeId, ...]
    """The key's replicas according to the coordinator. Empty if they weren't traced."""
    quorum: Meaning | None
    """The decision of a successful operation."""

    @property
    def is_sloppy(self) -> bool:
        return self.quorum is not None and self.quorum.kind == "sloppy quorum"


def drawn_operation(trace: CausalTrace, steps: Sequence[Step]) -> DrawnOperation | None:
    """Return the operation that the steps of a trace show, or None if they show something else."""
    if trace.subject != "operation":
        return None
    replicas: tuple[NodeId, ...] = ()
    for each in trace.steps:
        if isinstance(each.fact.payload, OperationStarted):
            replicas = each.fact.payload.owners
    quorum: Meaning | None = None
    for step in steps:
        meaning = step.remark.meaning if step.remark is not None else None
        if meaning is not None and meaning.kind in ("quorum", "sloppy quorum"):
            quorum = meaning
    return DrawnOperation(trace.key, operation_kind(trace) == "get", replicas, quorum)
