"""The list of invariants for the masterless architecture."""

from __future__ import annotations

from typing import Final

from cluster.sim.invariants.base import Invariant
from cluster.sim.invariants.durability import (
    HistoryInvariant,
    NoDuplicateWriteInvariant,
    OwnerHasDataInvariant,
    SafeDeletionInvariant,
    UniqueDotInvariant,
    WriteSurvivalInvariant,
)
from cluster.sim.invariants.nodes import (
    FactConsistencyInvariant,
    IncidentInvariant,
    QueueLimitInvariant,
)
from cluster.sim.invariants.responses import NotFoundInvariant, ResponseInvariant
from cluster.sim.invariants.typed_values import CrdtValueInvariant

INVARIANTS: Final[tuple[type[Invariant], ...]] = (
    ResponseInvariant,
    NotFoundInvariant,
    QueueLimitInvariant,
    SafeDeletionInvariant,
    UniqueDotInvariant,
    CrdtValueInvariant,
    FactConsistencyInvariant,
    IncidentInvariant,
    HistoryInvariant,
    WriteSurvivalInvariant,
    NoDuplicateWriteInvariant,
    OwnerHasDataInvariant,
)
"""All invariants, in the order in which they are checked."""
