"""`AdviceStep`, one step of the advice for an operator."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import dropwhile
from typing import Literal, NamedTuple

from cluster.values.members import NodeId

Action = Literal[
    "", "restart", "check-host", "check-network", "resume", "open-route", "repair-disk", "undo-drain"
]  # fmt: skip


class AdviceStep(NamedTuple):
    """One step, in complete sentences. Every form of a step includes its warning."""

    text: str
    shorter: tuple[str, ...] = ()
    """Forms for less space, the longest first. They don't repeat the verdict."""
    applies_now: bool = True
    """False if the step is needed only after an earlier step has failed."""
    repeats_notice: bool = False
    """Whether the step is also the `next_step` of a notice."""
    action: Action = ""
    """The repair that the text asks for on `nodes`, so that a program can follow the step."""
    nodes: Sequence[NodeId] = ()
    at_risk: Sequence[NodeId] = ()
    """The nodes whose clients can lose acknowledged writes, according to the step's warning."""
    is_destructive: bool = False
    """Whether the step gives up data."""


def applicable_steps(steps: Iterable[AdviceStep]) -> list[AdviceStep]:
    """Return the steps to show outside the whole diagnosis. The first one is never destructive."""
    current = (step for step in steps if step.applies_now)
    return list(dropwhile(lambda step: step.is_destructive, current))
