"""The deployments on which a procedure runs."""

from __future__ import annotations

import pytest

from tests.system.procedures.deployment import Setup
from tests.system.real.hosts import needs_hosts

MASTERLESS, FAILOVER, MAJORITY = THREE_NODES = tuple(
    map(Setup, ("masterless", "failover", "majority"))
)
FIXED_MASTER = (Setup("primary"), Setup("single"))
ONE_NODE = tuple(setup._replace(size=1) for setup in THREE_NODES)
ONE_VOTER = MAJORITY._replace(size=1)
ONE_REPLICA = Setup(replicas=1)
VARIANTS = (("lan", 8), ("lan", 64), ("local", 64), ("demo", 8))
"""The profile and the number of partitions for each seed. Only `demo` removes a dead node."""


def runs_on(*setups: Setup, variants=VARIANTS) -> pytest.MarkDecorator:
    """Simulate a procedure for every setup and variant, and run the first setup on real nodes too.
    Only the first simulation is a quick test.
    """
    cases = []
    for setup in setups:
        for seed, (profile, partitions) in enumerate(variants, start=1):
            variant = setup._replace(profile=profile, partitions=partitions)
            marks = [pytest.mark.sweep] if cases else []
            cases.append(pytest.param((variant, seed), marks=marks, id="-".join(map(str, variant))))
    marks = [pytest.mark.real, pytest.mark.slow, needs_hosts]
    cases.append(pytest.param((setups[0], None), marks=marks, id="real"))
    return pytest.mark.parametrize("hosts", cases, indirect=True)
