"""The list of invariants for the masterless architecture."""

from __future__ import annotations

from typing import Final

from cluster.sim.invariants.base import Invariant
from cluster.sim.invariants.durability import (
    DeletionInvariant,
    DotInvariant,
    HistoryInvariant,
    OnceInvariant,
    OwnerInvariant,
    SurvivalInvariant,
)
from cluster.sim.invariants.nodes import FactInvariant, IncidentInvariant, QueueInvariant
from cluster.sim.invariants.responses import AbsenceInvariant, AnswerInvariant
from cluster.sim.invariants.typed_values import TypedValueInvariant

INVARIANTS: Final[tuple[type[Invariant], ...]] = (
    AnswerInvariant,
    AbsenceInvariant,
    QueueInvariant,
    DeletionInvariant,
    DotInvariant,
    TypedValueInvariant,
    FactInvariant,
    IncidentInvariant,
    HistoryInvariant,
    SurvivalInvariant,
    OnceInvariant,
    OwnerInvariant,
)
"""All invariants, in the order in which they are checked."""
