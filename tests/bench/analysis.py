"""Measures how the CPU time of the analysis grows with its input.

    python -m tests.bench.analysis

Each figure divides the cost of one operation or fact in a large input by its cost in a small input.
A linear algorithm has a ratio near 1. The command exits with status 1 if a median exceeds its limit.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from time import process_time

from msgspec.structs import replace

from cluster.analysis.history import RunHistory
from cluster.analysis.linearizability.check import check_key_linearizable
from cluster.analysis.measures import compute_run_metrics
from cluster.observe.fold.fold import fold
from cluster.observe.sources.poll_facts import PollDiffer
from cluster.observe.view.model import ClusterView
from tests.bench.figures import figure
from tests.cluster.analysis.random_histories import many, sequential
from tests.cluster.observe.sources.judged.churn import looks

ROUNDS = 5
LINEAR_RATIO_MAX = 2.5
QUADRATIC_RATIO_MAX = 5.0
"""The limit for the linearizability search. Quadratic growth gives a ratio of 4."""


def cost_of_checking(count: int) -> float:
    """Return the CPU seconds per operation for checking a linearizable history of eight clients."""
    operations = list(sequential(Random(3), count, clients=8))
    began = process_time()
    check_key_linearizable("k", operations)
    return (process_time() - began) / count


def cost_of_finding_an_anomaly(count: int) -> float:
    """Return the CPU seconds per operation for histories in which a late read returns no value."""
    operations = list(sequential(Random(4), count, clients=8, sure_deletes=True))
    reads = [index for index, op in enumerate(operations) if op.kind == "read" and op.read_values]
    began = process_time()
    for index in reads[-30::3]:
        changed = operations.copy()
        changed[index] = replace(operations[index], read_values=())
        check_key_linearizable("k", changed)
    return (process_time() - began) / count


def cost_of_measuring(count: int) -> float:
    """Return the CPU seconds per operation for a run's metrics, without and with siblings."""
    operations = many(6, count, keys=100)
    began = process_time()
    for siblings in (False, True):
        compute_run_metrics(RunHistory(operations, siblings=siblings, until=count * 1_000))
    return (process_time() - began) / count


def cost_of_folding(members: int) -> float:
    """Return the CPU seconds per fact in a cluster with heavy membership churn."""
    differ = PollDiffer(1)
    batches = [differ.diff(poll) for poll in looks(members, members, 8)]
    view = fold(ClusterView(), batches[0])
    began = process_time()
    for batch in batches[1:]:
        view = fold(view, batch)
    return (process_time() - began) / sum(map(len, batches[1:]))


def compare(
    name: str, cost: Callable[[int], float], *, small: int, large: int, limit: float
) -> bool:
    ratios = [cost(large) / cost(small) for _ in range(ROUNDS)]
    label = f"{name}: {large} divided by {small}"
    return figure(label, ratios, "ratio", budget=limit, worst=False)


def main() -> int:
    results = [
        compare(
            "check, operations", cost_of_checking, small=500, large=2_000, limit=QUADRATIC_RATIO_MAX
        ),
        compare(
            "anomaly, operations",
            cost_of_finding_an_anomaly,
            small=500,
            large=2_000,
            limit=QUADRATIC_RATIO_MAX,
        ),
        compare(
            "metrics, operations",
            cost_of_measuring,
            small=5_000,
            large=20_000,
            limit=LINEAR_RATIO_MAX,
        ),
        compare("churn, members", cost_of_folding, small=30, large=100, limit=LINEAR_RATIO_MAX),
    ]
    return 0 if all(results) else 1


if __name__ == "__main__":
    raise SystemExit(main())
