"""Tests of how each cluster architecture behaves under each sequence of injected faults, with one
random seed.
"""

from __future__ import annotations

from functools import cache

import pytest

from cluster.config import ArchitectureName
from cluster.experiments.compare.results import ArchitectureResult, ScheduleName
from cluster.experiments.compare.simulated import (
    ComparisonJob,
    compare_all,
    compare_architectures,
    run_simulation,
    simulate_and_evaluate,
)

SEED = 3


@cache
def row(
    schedule: ScheduleName, architecture: ArchitectureName, seed: int = SEED
) -> ArchitectureResult:
    found = simulate_and_evaluate(ComparisonJob(schedule, seed, architecture))
    print(f"seed {seed}, {schedule}, {architecture}: {found.verdict}")
    return found


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["single", "primary"])
def test_cluster_is_unavailable_while_its_only_master_is_dead(
    architecture: ArchitectureName,
) -> None:
    found = row("kill-master", architecture)
    assert found.during.ok == 0
    assert found.during.attempted_count > 100
    alive = {each.node for each in found.asked if each.tried > 10}
    assert alive == {"n2", "n3", "n4", "n5"}
    assert found.measures.longest_outage.duration_us > 8_000_000
    # All requests succeed again after the master has restarted.
    assert found.outcome_timeline[-1].success_rate == 1.0
    assert [reign.node for reign in found.reigns] == ["n1", "n1"]


@pytest.mark.slow
@pytest.mark.parametrize("schedule", ["kill-one", "kill-master"])
def test_masterless_stays_available_while_one_node_is_dead(schedule: ScheduleName) -> None:
    found = row(schedule, "masterless")
    assert found.during.success_rate is not None
    assert found.during.success_rate > 0.97
    assert found.measures.lost_count == found.measures.unread == 0
    assert found.settled_us is not None


@pytest.mark.slow
def test_masterless_accepts_and_keeps_writes_on_both_sides_of_a_partition() -> None:
    found = row("split-2-3", "masterless")
    written = {each.node for each in found.asked if each.written > 5}
    assert written == {"n1", "n2", "n3", "n4", "n5"}
    assert found.writes_during.success_rate == 1
    assert found.reads_during.success_rate > 0.95
    assert found.measures.lost_count == found.measures.unread == 0
    assert found.settled_us is not None
    assert found.measures.stale_count > 0


@pytest.mark.slow
def test_ordinary_keys_exist_and_a_rejected_read_is_followed_by_its_write() -> None:
    operations = run_simulation(ComparisonJob("split-2-3", SEED, "majority")).evidence.operations
    reads = [op for op in operations if op.kind == "read" and op.key.startswith("k")]
    assert all(op.read_values for op in reads if op.outcome == "ok")
    sent = {(op.client, op.invoked) for op in operations if op.kind == "write" and op.node}
    rejected = {(op.client, op.ended) for op in reads if op.outcome != "ok"}
    assert len(rejected) > 30
    assert rejected <= sent


@pytest.mark.slow
@pytest.mark.long
def test_join_moves_most_replicas_under_modulo_hashing_and_few_on_the_ring() -> None:
    modulo, ring = row("grow-5-to-6", "primary"), row("grow-5-to-6", "masterless")
    assert (
        0.7 < modulo.moved_replicas_fraction < 0.9
    )  # Adding a fifth worker moves 80% of the keys.
    assert 1 / 6 <= ring.moved_replicas_fraction < 0.25
    assert row("grow-5-to-6", "single").moved.replicas_moved == 0
    assert modulo.measures.lost_count == ring.measures.lost_count == 0


@pytest.mark.slow
def test_worker_restart_moves_keys_twice_under_modulo_hashing() -> None:
    assert row("kill-one", "primary").moved_replicas_fraction > 1
    assert row("kill-one", "masterless").moved_replicas_fraction == 0


@pytest.mark.slow
@pytest.mark.long
def test_results_are_equal_in_process_and_in_workers() -> None:
    names: tuple[ArchitectureName, ...] = ("single", "masterless")
    here = compare_architectures("pause-master", SEED, names)
    heard: list[tuple[int, int]] = []

    def record_progress(done: int, total: int, _what: str) -> None:
        heard.append((done, total))

    found = list(compare_all(("pause-master", "kill-one"), SEED, names, record_progress))
    assert found[0] == here
    assert [each.schedule for each in found] == ["pause-master", "kill-one"]
    assert heard[0] == (0, 4)
    assert heard[-1] == (4, 4)


@pytest.mark.slow
@pytest.mark.long
def test_all_architectures_get_the_same_requests_before_the_fault() -> None:
    def requests(architecture: ArchitectureName) -> set[tuple[int, str, str]]:
        """Return the reads, which begin the requests. A write begins when its read has ended."""
        run = run_simulation(ComparisonJob("kill-master", SEED, architecture))
        calm = (op for op in run.evidence.operations if op.invoked < run.plan.fault_period_us[0])
        return {(op.invoked, op.node, op.key) for op in calm if op.kind == "read"}

    first = requests("single")
    assert len(first) > 70
    assert first == requests("masterless")
