"""The timeline marks of the planned changes: a join, a drain, its end, and a leave.

The launcher of real nodes doesn't report these commands, so their marks come from the nodes' reports.
Several nodes report one change, and the simulator reports it too, but it gets only one mark.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.facts.envelope import Fact
from cluster.facts.node import DrainEnded, DrainProgressed, MemberChanged
from cluster.observe.fold.episodes.recorder import DraftState, join_or_drain_in
from cluster.observe.view.model import PlannedChange, TimelineMark
from cluster.observe.wording.event_log import fault_text
from cluster.values.members import NodeId


def change_mark(change: PlannedChange, node: NodeId, at: int) -> TimelineMark:
    kind = "heal" if change == "undrain" else "fault"
    return TimelineMark(at, fault_text(change, node, ()), kind, change=change, node=node)


def reported_change_mark(state: DraftState, fact: Fact) -> TimelineMark | None:
    """Return the mark of the change that a node's fact announces, or None."""
    payload = fact.payload
    if isinstance(payload, DrainEnded) and payload.outcome == "undone":
        return change_mark("undrain", fact.node, fact.at)
    if not isinstance(payload, MemberChanged | DrainProgressed) or fact.basis != "reported":
        return None
    episode = join_or_drain_in(state, fact)
    if episode is None:
        return None
    if episode.kind == "join":
        return change_mark("join", episode.subject, fact.at)
    stays = isinstance(payload, DrainProgressed) and not payload.row.leaving
    return change_mark("drain" if stays else "leave", episode.subject, fact.at)


def is_repeated_change(mark: TimelineMark, earlier: Sequence[TimelineMark]) -> bool:
    """Return whether the latest change of a mark's node was the same change."""
    changes = [each.change for each in earlier if each.node == mark.node]
    return changes[-1:] == [mark.change]
