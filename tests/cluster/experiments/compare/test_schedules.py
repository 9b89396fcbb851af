"""Tests of the named fault schedules, which depend on the seed but not on the architecture."""

from __future__ import annotations

from collections import Counter
from itertools import pairwise

import pytest

from cluster.config import SECOND
from cluster.experiments.compare.results import BUCKET_US, SCHEDULES
from cluster.experiments.compare.schedules import (
    AFTER_US,
    BEFORE_US,
    FOUNDERS,
    LASTING_LEAST_US,
    SCHEDULE_DESCRIPTIONS,
    WorkloadConfig,
    generate_requests,
    plan_fault_schedule,
    retarget_plan_to_master,
)
from cluster.experiments.compare.simulated import ComparisonJob, evaluate_run, run_simulation
from cluster.sim.simulator import RandomStreams
from cluster.values.members import NOBODY, NodeId
from tui.explain.compare_conclusion import outage_text


@pytest.mark.parametrize("name", SCHEDULES)
@pytest.mark.parametrize("seed", range(20))
def test_schedule_starts_and_ends_without_faults_and_marks_every_episode(
    name: str, seed: int
) -> None:
    found = plan_fault_schedule(name, seed)
    assert found == plan_fault_schedule(found.name, seed)
    assert SCHEDULE_DESCRIPTIONS[found.name]
    assert found.episodes
    assert min(e.at for e in found.episodes) == found.fault_period_us[0] >= BEFORE_US
    ends = [e.ends_at_us for e in found.episodes if e.kind != "join"]
    assert all(end <= found.lasting_us - AFTER_US for end in ends)
    begun = [mark.at_us for mark in found.marks if mark.harm]
    assert begun == sorted(e.at for e in found.episodes)
    over = [mark.at_us for mark in found.marks if not mark.harm]
    assert over == sorted(ends)


@pytest.mark.parametrize("seed", range(20))
def test_churn_episodes_do_not_overlap_or_affect_the_witness(seed: int) -> None:
    found = plan_fault_schedule("churn", seed)
    passing = [e for e in found.episodes if e.kind != "join"]
    for earlier, later in pairwise(passing):
        assert earlier.ends_at_us < later.at
    assert found.witness in FOUNDERS
    assert found.witness not in {e.subject for e in found.episodes}
    assert len(found.episodes) == 6


def test_seed_determines_the_fault_time_and_the_target() -> None:
    kills = [plan_fault_schedule("kill-one", seed).episodes[0] for seed in range(20)]
    assert {kill.subject for kill in kills} == set(FOUNDERS[1:])
    assert len({kill.at for kill in kills}) > 15


def test_schedule_swaps_n1_with_the_actual_master() -> None:
    cut = plan_fault_schedule("split-2-3", 1)
    assert retarget_plan_to_master(cut, NodeId("n1")) == retarget_plan_to_master(cut, NOBODY) == cut
    other = retarget_plan_to_master(cut, NodeId("n5"))
    assert (other.episodes[0].subject, other.episodes[0].peers) == ("n5", ("n2",))
    assert other.marks[0].text == "n5 n2 | n1 n3 n4"
    assert (cut.witness, other.witness) == ("n5", "n1")
    second = retarget_plan_to_master(cut, NodeId("n2"))
    assert second.marks[0].text == "n2 n1 | n3 n4 n5"


def test_too_short_schedule_is_rejected() -> None:
    with pytest.raises(ValueError, match=r"\b14\b"):
        plan_fault_schedule("kill-one", 1, 5 * SECOND)


def test_planned_requests_match_the_rate_and_the_hot_key_share() -> None:
    load = WorkloadConfig()
    found = generate_requests(RandomStreams(7).stream("wishes"), load, 100 * SECOND)
    assert abs(len(found) / 100 - load.requests_per_s) < 2
    assert [planned.at for planned in found] == sorted(planned.at for planned in found)
    hot = [planned for planned in found if planned.key.startswith("h")]
    assert abs(len(hot) / len(found) - load.hot_share) < 0.05
    assert abs(sum(planned.reads_only for planned in hot) / len(hot) - 0.5) < 0.1
    assert not any(planned.reads_only for planned in found if planned.key.startswith("k"))


def test_writers_that_take_no_turns_compete_for_a_key() -> None:
    load = WorkloadConfig(turns=False)
    found = generate_requests(RandomStreams(7).stream("wishes"), load, 100 * SECOND)
    writes = Counter((planned.at, planned.key) for planned in found if not planned.reads_only)
    assert sum(count > 1 for count in writes.values()) > 20


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3, 4, 5])
def test_a_split_shows_one_server_serving_two_fifths_throughout(seed: int) -> None:
    """Chance must show neither full service nor a total outage while only n1 and n2 are served."""
    run = run_simulation(ComparisonJob("split-2-3", seed, "single", LASTING_LEAST_US))
    began, ended = run.plan.fault_period_us
    operations = [op for op in run.evidence.operations if began <= op.invoked < ended]
    reads = Counter(op.node for op in operations if op.kind == "read")
    assert sorted(reads) == list(FOUNDERS)
    assert max(reads.values()) - min(reads.values()) <= 1

    result = evaluate_run("single", run)
    assert result.during.success_rate == pytest.approx(2 / 5, abs=0.03)
    inside = [each for each in result.service_timeline if began < each.began < ended - BUCKET_US]
    assert all(0 < each.ok < each.attempted_count for each in inside)
    assert not outage_text(result)
