"""The old function that evaluated a measure by its name."""

from __future__ import annotations

from talk.stage.evidence import ClusterStats, MeasuredValue
from talk.stage.measures import MEASURES


def evaluate_measure(name: str, evidence: ClusterStats, args: tuple[str, ...]) -> MeasuredValue:
    """Return the current value of a measure. Raise `KeyError` if the name is unknown."""
    return MEASURES[name].read(evidence, args)
