"""The results that a given fraction of seeds must show for each architecture and schedule.

The tests and a benchmark check this table.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from cluster.config import SECOND, ArchitectureName
from cluster.experiments.compare.results import (
    SAFE_ARCHITECTURES,
    SCHEDULES,
    ArchitectureResult,
    ScheduleName,
    safety_violations,
)
from cluster.experiments.compare.schedules import CHURN_LASTING_US, LASTING_LEAST_US, WorkloadConfig
from cluster.experiments.compare.simulated import ComparisonJob
from cluster.sim.simulator import RandomStreams


class Expectation(Struct, frozen=True):
    """An expected result of running one cluster architecture under one fault schedule. The result
    must occur for at least a given fraction of random seeds.

    Expected data loss is checked as strictly as expected safety, so that an architecture isn't
    presented as unsafe because of one unlucky seed. The seed determines everything that a schedule
    doesn't specify, including latencies, fault times and client requests.
    """

    schedule: ScheduleName
    architecture: ArchitectureName
    text: str
    share_min: float
    """Minimum fraction of seeds that must show the result."""
    shortfalls: Callable[[ArchitectureResult], list[str]]
    """Function that lists the ways in which a result misses the expectation. An empty list means
    success.
    """

    @property
    def name(self) -> str:
        return f"{self.architecture}/{self.schedule}"


def make_job_for_expectation(expectation: Expectation, seed: int) -> ComparisonJob:
    """Return the simulation parameters for checking an expectation with one seed.

    The workload is small, so that a thousand seeds can be run.
    """
    rng = RandomStreams(seed).stream("bars")
    load = WorkloadConfig(
        requests_per_s=rng.randint(14, 30),
        keys=rng.randint(40, 200),
        hot_keys=rng.randint(2, 4),
        # With last-write-wins, writers of a key needn't take turns. Concurrent writes are a harder
        # test of linearizability.
        turns=expectation.architecture != "majority",
    )
    base_us = CHURN_LASTING_US if expectation.schedule == "churn" else LASTING_LEAST_US
    lasting_us = base_us + rng.randrange(3 * SECOND)
    return ComparisonJob(expectation.schedule, seed, expectation.architecture, lasting_us, load)


def _errors_unless_writes_lost(result: ArchitectureResult) -> list[str]:
    problems: list[str] = []
    if not result.measures.lost_count:
        problems.append("lost no acknowledged write")
    if not result.measures.dual_master_us:
        problems.append("never had two masters")
    return problems


def _one_master_per_term_violations(result: ArchitectureResult) -> list[str]:
    problems = safety_violations(result)
    if result.commit_terms < 2:
        problems.append(
            f"acknowledged writes in {result.commit_terms} terms: the master never changed"
        )
    return problems


def _write_availability_violations(result: ArchitectureResult) -> list[str]:
    nodes_without_writes = [counts.node for counts in result.asked if not counts.written]
    problems = safety_violations(result)
    if len(result.asked) < 5 or nodes_without_writes:
        problems.append(
            f"acknowledged no write during the partition on {' '.join(nodes_without_writes) or 'some nodes'}"
        )
    return problems


def _errors_unless_total_outage(result: ArchitectureResult) -> list[str]:
    problems: list[str] = []
    if result.during.ok:
        problems.append(f"served {result.during.ok} requests after its master was killed")
    alive = {counts.node for counts in result.asked if counts.tried}
    if alive != {"n2", "n3", "n4", "n5"}:
        problems.append(
            f"received requests on {' '.join(sorted(alive))} instead of on the four surviving nodes"
        )
    return problems


EXPECTATIONS: Final = (
    Expectation(
        "split-2-3",
        "failover",
        "has two masters and loses acknowledged writes",
        0.95,
        _errors_unless_writes_lost,
    ),
    Expectation(
        "split-2-3",
        "majority",
        "loses no writes, has one master per term, is linearizable",
        1.0,
        _one_master_per_term_violations,
    ),
    Expectation(
        "split-2-3",
        "masterless",
        "loses no writes, accepts writes on every node, converges",
        1.0,
        _write_availability_violations,
    ),
    Expectation(
        "kill-master",
        "single",
        "is unavailable with four nodes alive",
        1.0,
        _errors_unless_total_outage,
    ),
    Expectation(
        "kill-master",
        "primary",
        "is unavailable with four nodes alive",
        1.0,
        _errors_unless_total_outage,
    ),
)

KEPT_PROMISES: Final = tuple(
    Expectation(schedule, architecture, "meets its guarantees", 1.0, safety_violations)
    for architecture in sorted(SAFE_ARCHITECTURES)
    for schedule in SCHEDULES
    if schedule != "split-2-3"
)
"""Expectations that the safe architectures keep their guarantees under all the other schedules."""
