"""Runs the `restarts` schedule with the real health checks of `status` as the judge.

Run `python -m tests.cluster.sim.restart_sweep FIRST LAST` to check a range of seeds.
"""

from __future__ import annotations

import sys
from collections import Counter

from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.observe.fold.fold import fold
from cluster.observe.health.findings import assess_health
from cluster.observe.view.model import ClusterView
from cluster.sim.invariants.base import InvariantBrokenError
from cluster.sim.options import options_from_seed
from cluster.sim.restarts import RestartTrial
from cluster.sim.schedules import generate_faults

DURATION_US = 20 * SECOND
LOSS_CODES = ("data-lost", "writes-discarded", "other-cluster")


def status_reports_loss(snapshots: list[Fact]) -> bool:
    now = max(fact.at for fact in snapshots)
    for finding in assess_health(fold(ClusterView(), snapshots), now).findings:
        if finding.code in LOSS_CODES or finding.subcode == "owners-removed":
            return True
    return False


def run_seed(seed: int) -> RestartTrial:
    """Run one seed, and raise `InvariantBrokenError` if a loss isn't reported."""
    options = options_from_seed(seed, "restarts", DURATION_US)
    trial = RestartTrial(options, generate_faults(options), status_reports_loss)
    trial.run()
    return trial


def main(first: int, last: int) -> int:
    failures = Counter[str]()
    results: dict[str, Counter[str]] = {}
    for seed in range(first, last + 1):
        kind = options_from_seed(seed, "restarts", DURATION_US).architecture.kind
        try:
            results.setdefault(kind, Counter()).update(run_seed(seed).results)
        except InvariantBrokenError as error:
            failures[kind] += 1
            print(f"seed {seed}, {kind}: {error}")
    for kind, counts in sorted(results.items()):
        print(f"{kind}: {failures[kind]} seeds failed; reads of the other seeds: {dict(counts)}")
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]), int(sys.argv[2])))
