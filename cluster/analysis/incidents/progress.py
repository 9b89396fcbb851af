"""A node's recent progress in a recovery, from which `stage_ends` dates the end of a stage."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from cluster.config import DurationUs, TimeUs
from cluster.values.members import NodeId
from cluster.values.snapshot import FollowedMaster, TreeComparison

STEPS_MAX: Final = 16
"""Number of steps that are kept for each node. With the demo's timing, they cover up to four seconds."""


class Progress(Struct, frozen=True, array_like=True):
    """The part of an `ObservedNode` that the last stages wait for, from the time `at` onward."""

    at: TimeUs = 0
    reported_at: TimeUs = 0
    hints: dict[NodeId, int] = {}
    pending_partitions: int = 0
    view: str = ""
    ring: str = ""
    trees: tuple[TreeComparison, ...] = ()
    elected: FollowedMaster | None = None
    is_merging: bool = False
    is_missed: bool = False
    """Whether the observer knows only the time of the report."""


ProgressSteps = tuple[Progress, ...]


def with_step(steps: ProgressSteps, step: Progress) -> ProgressSteps:
    """Append a step, unless it changes only the amount of work that is left."""
    if (
        steps
        and steps[-1].reported_at == step.reported_at
        and _outline(steps[-1]) == _outline(step)
    ):
        return steps
    return (*steps, step)[-STEPS_MAX:]


def _outline(step: Progress) -> tuple[object, ...]:
    targets = [name for name, count in step.hints.items() if count]
    is_receiving = step.pending_partitions > 0
    return targets, is_receiving, step.ring, step.elected, step.is_merging


def missed_reports(started_at: TimeUs, first_at: TimeUs, interval_us: DurationUs) -> ProgressSteps:
    """Return the times of the status reports before the first one that the observer received, as
    steps without content. A stream begins only when the observer has connected to a new process.
    """
    if interval_us <= 0:
        return ()
    times = range(first_at - interval_us, started_at + interval_us // 2, -interval_us)
    return tuple(Progress(at, at, is_missed=True) for at in reversed(times[:STEPS_MAX]))
