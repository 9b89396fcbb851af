"""Runs a simulated trial in one call."""

from __future__ import annotations

from cluster.sim.options import SimOptions
from cluster.sim.trial import TrialResult, create_trial


def run_trial(options: SimOptions) -> TrialResult:
    """Run one trial with the given options, and return its result."""
    return create_trial(options).run()
