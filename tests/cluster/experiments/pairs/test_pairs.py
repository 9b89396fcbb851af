"""Tests that the design comparisons in the presentation give the results that it states. Each
comparison runs one scenario with a flawed design and with a correct design.
"""

from __future__ import annotations

import json
import subprocess
import sys
from functools import cache
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.experiments import PAIR_MODULES, PAIR_NAMES
from cluster.experiments.pairs.broadcast import compare_mesh_and_overlay
from cluster.experiments.pairs.detection.asking_all import NO_PROBES, PERIOD_US
from cluster.experiments.pairs.detection.missed_heartbeat import HEARTBEAT, PAUSE_US, SUSPICION
from cluster.experiments.pairs.detection.own_link import ALONE, AT_ONCE, INDIRECT
from cluster.experiments.pairs.harness import QUIET
from cluster.experiments.pairs.model import (
    PAIRS,
    ExperimentRecord,
    ExperimentResult,
    ExperimentRun,
    check_bound,
    run_experiment,
)
from cluster.experiments.pairs.overload import (
    least_squares_slope,
    run_pipeline_experiment,
    run_queue_experiment,
)
from cluster.experiments.pairs.placement import compare_modulo_and_ring
from cluster.node.rooms.quiz import BEHAVIOURS
from masterless.cli.text.compare import experiments_json, format_experiment

ROOT = Path(__file__).parents[4]
SEED = 1
play_once = cache(run_experiment)


def judged(outcome: ExperimentResult | ExperimentRecord) -> ExperimentResult | ExperimentRecord:
    print(*outcome.wrong, *outcome.right, *outcome.claims, sep="\n")
    assert outcome.claims
    for figures in (outcome.wrong, outcome.right):
        assert len({figure.code for figure in figures} - {""}) == len(figures)
    assert [claim.text for claim in outcome.claims if not claim.held] == []
    return outcome


def values(outcome: ExperimentResult | ExperimentRecord, code: str) -> tuple[float, float]:
    wrong = next(figure.value for figure in outcome.wrong if figure.code == code)
    return wrong, next(figure.value for figure in outcome.right if figure.code == code)


def run(*words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(ROOT / "masterless/__main__.py"), "pair", *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=100, check=False)


@pytest.mark.slow
@pytest.mark.sweep
@pytest.mark.parametrize("name", PAIR_NAMES)
@pytest.mark.parametrize("number", range(3))
def test_the_claims_of_every_pair_hold_over_many_seeds(name: str, number: int) -> None:
    judged(run_experiment(name, 100 + number))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("name", ["one-queue", "three-queues", "full-mesh"])
def test_the_claims_of_a_pair_without_its_own_test_hold(name: str) -> None:
    judged(run_experiment(name, 100))


# --- failure detection -------------------------------------------------------------------------


@pytest.mark.slow
def test_pause_causes_a_death_under_heartbeats_but_not_under_swim() -> None:
    record = judged(run_experiment("missed-heartbeat", SEED))
    wrong, right = values(record, "replicas-moved")
    assert wrong > 100
    assert right == 0
    assert values(record, "ring-changes")[1] == 0


@pytest.mark.slow
def test_broken_link_causes_false_deaths_only_without_indirect_probes() -> None:
    record = judged(run_experiment("own-link", SEED))
    assert values(record, "false-deaths") == (8, 0)
    assert values(record, "direct-acks") == (0, 0)
    missed = values(record, "missed-pings")[1]
    # After a missed ping, three other nodes probe the target indirectly. Their links work, so each
    # missed ping yields several acks.
    assert values(record, "indirect-acks")[1] >= 2 * missed


@pytest.mark.slow
def test_crash_evidence_more_than_halves_the_detection_time() -> None:
    record = play_once("death-alike", SEED)
    wrong, right = values(judged(record), "detection-kill")
    assert wrong > 2 * right
    assert msgspec.json.decode(msgspec.json.encode(record), type=ExperimentRecord) == record


@pytest.mark.slow
def test_wording_separates_quoted_figures_from_measured_ones() -> None:
    lines = format_experiment(play_once("death-alike", SEED))
    (line,) = (line for line in lines if line.startswith("  not measured here: Erlang's default"))
    assert "45 to 75 s" in line
    assert "net_ticktime 60 s" in lines[lines.index(line) + 1]
    assert all(len(line) <= 100 for line in lines)


@pytest.mark.slow
@pytest.mark.long
def test_all_to_all_pings_grow_with_the_cluster_and_swim_pings_do_not() -> None:
    record = judged(run_experiment("asking-all", SEED))
    # In each period, each of the 16 nodes pings all 15 peers, or one peer with SWIM.
    periods = SECOND / PERIOD_US
    everybody, one = values(record, "total-pings")
    assert everybody == pytest.approx(16 * 15 * periods, rel=0.02)
    assert one == pytest.approx(16 * periods, rel=0.05)
    wrong, right = values(record, "large-cluster-rate")
    assert wrong > 5 * right


def test_naive_configs_differ_from_the_demo_only_in_failure_detection() -> None:
    demo = QUIET.membership
    probing = {"probe_period_us": demo.probe_period_us, "health_max": demo.health_max}
    unasked = NO_PROBES
    assert replace(unasked, membership=replace(unasked.membership, **probing)) == QUIET
    naive = HEARTBEAT.membership
    assert naive.probe_period_us == demo.probe_period_us < PAUSE_US
    outlasts = demo.suspicion_min_us > PAUSE_US + SECOND // 2
    assert outlasts, (
        "a suspicion must outlast the talk's pause of 2 s, or a paused node is declared dead"
    )
    assert naive.indirect_probes == demo.indirect_probes
    assert replace(ALONE, indirect_probes=demo.indirect_probes) == demo


# --- masters, queues, broadcasts ----------------------------------------------------------------


@pytest.mark.slow
def test_timeout_failover_has_two_masters_and_loses_writes_unlike_majority() -> None:
    record = judged(run_experiment("two-masters", SEED))
    lost, kept = values(record, "lost-writes")
    assert lost > 50
    assert kept == 0
    few, none = values(record, "minority-acknowledged")
    assert few > 90
    assert none == 0
    assert values(record, "dual-master-time")[0] > 1


@pytest.mark.slow
@pytest.mark.long
def test_unbounded_queue_stops_serving_under_overload_unlike_a_bounded_one() -> None:
    outcome = judged(run_queue_experiment(ExperimentRun(SEED), duration_us=3 * SECOND))
    wrong, right = values(outcome, "acknowledged-late")
    assert wrong == 0
    assert right > 15  # The load is five times the capacity, so about 20% of requests succeed.
    wrong, right = values(outcome, "queue-growth")
    assert wrong > 50 * abs(right)


def test_the_slope_of_a_line_is_found() -> None:
    assert least_squares_slope([(x, 3 * x + 1) for x in range(10)]) == pytest.approx(3)
    assert least_squares_slope([(1, 5), (2, 5)]) == 0
    assert least_squares_slope([]) == 0


@pytest.mark.slow
def test_backpressure_bounds_pipeline_queues_and_latency() -> None:
    outcome = judged(run_pipeline_experiment(ExperimentRun(SEED), duration_us=2 * SECOND))
    wrong, right = values(outcome, "longest-queue")
    assert wrong > 20 * right > 0
    wrong, right = values(outcome, "oldest")
    assert wrong > 4 * right > 0


@pytest.mark.slow
def test_grouping_by_node_sends_4_messages_instead_of_240() -> None:
    record = judged(run_experiment("per-subscriber", SEED))
    assert values(record, "wire-messages") == (240, 4)
    assert values(record, "deliveries") == (300, 300)
    assert run_experiment("per-subscriber", SEED) == record, "equal seeds give equal records"


@pytest.mark.slow
@pytest.mark.long
def test_sparse_overlay_reaches_all_peers_in_order() -> None:
    outcome = judged(compare_mesh_and_overlay(ExperimentRun(SEED), peer_count=200))
    mesh, few = values(outcome, "links")
    assert mesh == 200 * 199 / 2
    assert 200 < few <= 600
    assert outcome.claims[1].measured == pytest.approx(2 * few / 200, abs=0.05)  # Two ends each.
    most_at_one = values(outcome, "busiest-peer-copies")
    assert most_at_one[0] == 199
    assert most_at_one[1] <= 6
    wasted, hardly = values(outcome, "duplicates")
    assert wasted >= 2 > 0.3 > hardly


# --- replication -------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.long
def test_sixth_node_moves_most_keys_under_modulo_and_a_sixth_on_the_ring() -> None:
    outcome = judged(compare_modulo_and_ring(ExperimentRun(SEED), key_count=1_000))
    wrong, right = values(outcome, "moved-share")
    assert wrong > 4 * right > 4 * 14


@pytest.mark.slow
def test_partitions_balance_load_better_than_one_token_per_node() -> None:
    wrong, right = values(judged(run_experiment("one-token", SEED)), "max-load")
    # With one random token per node, the busiest of five nodes is expected to have 1 + 1/2 + 1/3 +
    # 1/4 + 1/5 = 2.28 times the mean load.
    assert wrong == pytest.approx(2.28, abs=0.25)
    assert 1 <= right < 1.2


@pytest.mark.slow
def test_disk_loss_loses_writes_with_w_1_but_not_with_w_2() -> None:
    record = judged(run_experiment("write-one", SEED))
    assert values(record, "acknowledged") == (100, 100)
    assert values(record, "lost-writes") == (100, 0)


@pytest.mark.slow
def test_write_to_all_owners_times_out_while_two_of_three_succeed() -> None:
    record = judged(run_experiment("one-down", SEED))
    assert values(record, "acknowledged") == (0, 100)
    wrong, right = values(record, "slowest-response")
    assert wrong >= 2  # A write fails only after its 2 s timeout.
    assert right < 0.5
    assert values(record, "hints")[1] == 100


@pytest.mark.slow
@pytest.mark.long
def test_only_anti_entropy_repairs_an_old_backup() -> None:
    record = judged(run_experiment("hints-alone", SEED))
    wrong, right = values(record, "differing-roots")
    assert wrong > 0
    assert right == 0
    wrong, right = values(record, "repair-records")
    assert wrong == 0
    assert 10 <= right <= 40
    named = next(f.value for f in record.right if f.code == "keys-compared")
    assert named < 100


@pytest.mark.slow
def test_last_write_wins_loses_acknowledged_writes_and_dots_keep_them() -> None:
    record = judged(run_experiment("wall-clock", SEED))
    wrong, right = values(record, "survivors")
    assert wrong < 150
    assert right == 200
    assert values(record, "acknowledged") == (200, 200)


# --- rooms --------------------------------------------------------------------------------------


@pytest.mark.slow
def test_random_conflict_resolution_loses_points_and_merging_does_not() -> None:
    record = judged(run_experiment("random-twin", SEED))
    wrong, right = values(record, "points-after-heal")
    acknowledged = values(record, "points-acknowledged")[1]
    assert right == acknowledged
    assert wrong < acknowledged
    assert values(record, "copies-during-split") == (2, 2)
    assert "coin" not in BEHAVIOURS


@pytest.mark.slow
@pytest.mark.long
def test_deploy_by_kill_loses_in_memory_state_and_deploy_by_drain_does_not() -> None:
    record = judged(run_experiment("kill-deploy", SEED))
    wrong, right = values(record, "lost-in-memory")
    assert wrong > 100
    assert right == 0
    assert values(record, "lost-with-checkpoints") == (0, 0)
    ran = values(record, "rooms-stopped")
    assert values(record, "rooms-handed-over") == (0, ran[1])


# --- the techniques that the pairs credit ----------------------------------------------------------

TECHNIQUES = {
    "two of three": ("one-down", "MOST_PRIMARIES", 3),
    "hints": ("one-down", "QUIET", replace(QUIET, data=replace(QUIET.data, hint_window_us=0))),
    "indirect probes": ("own-link", "INDIRECT", AT_ONCE),
    "suspicion": ("missed-heartbeat", "SUSPICION", HEARTBEAT),
    "trees": ("hints-alone", "QUIET", replace(QUIET, repair=replace(QUIET.repair, tree_leaves=1))),
    "load limit": ("one-token", "DEMO", replace(DEMO, ring=replace(DEMO.ring, load_slack=99))),
    "partitions": ("one-token", "DEMO", replace(DEMO, ring=replace(DEMO.ring, partitions=8))),
}
"""For each technique: its pair, a constant of the pair's module, and a value that removes it."""


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("technique", TECHNIQUES)
def test_pair_fails_without_the_technique_that_it_credits(
    technique: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    name, constant, value = TECHNIQUES[technique]
    monkeypatch.setattr(f"cluster.experiments.pairs.{PAIR_MODULES[name]}.{constant}", value)
    assert not run_experiment(name, SEED).passed


def test_detection_pairs_differ_only_in_the_technique_that_they_credit() -> None:
    assert replace(INDIRECT, indirect_probes=0) == AT_ONCE
    assert SUSPICION.membership.evict_after_us == HEARTBEAT.membership.evict_after_us


# --- records, and the command that shows them ------------------------------------------------------


def test_every_pair_is_registered_under_its_name() -> None:
    assert [pair.name for pair in PAIRS.values()] == list(PAIRS)


def test_every_pair_has_a_do_and_a_dont() -> None:
    for pair in PAIRS.values():
        assert pair.dont.startswith("Don't ")
        assert pair.do.startswith("Do ")
        assert pair.dont.endswith(".")
        assert pair.do.endswith(".")


def test_claim_over_an_empty_sample_does_not_hold() -> None:
    assert not check_bound("none was lost", (0, "==", 0, "keys"), of=(0, "keys")).held
    assert check_bound("none was lost", (0, "==", 0, "keys"), of=(1, "keys")).held
    assert not check_bound("none was lost", (1, "==", 0, "keys"), of=(1, "keys")).held


def record_with_broken_claim() -> ExperimentRecord:
    record = play_once("one-token", 3)
    broken = check_bound("nothing moves", (3, "==", 0, "keys"), of=(10, "keys"))
    return replace(record, claims=(*record.claims, broken))


@pytest.mark.slow
def test_broken_claim_fails_the_record() -> None:
    record = record_with_broken_claim()
    assert not record.passed
    assert not experiments_json([record])["fine"]


@pytest.mark.slow
def test_wording_of_a_broken_claim() -> None:
    lines = format_experiment(record_with_broken_claim())
    assert "  ✗ FAILED: nothing moves" in lines
    assert "      3 keys (must be 0; 10 keys)" in lines
    assert lines[-1] == "  3 of 4 checks passed"


@pytest.mark.slow
def test_command_lists_the_pairs_without_a_name() -> None:
    ran = run()
    assert ran.returncode == 0, ran.stderr
    for pair in PAIRS.values():
        assert pair.dont in ran.stdout


@pytest.mark.slow
def test_wording_of_a_played_pair() -> None:
    ran = run("one-token", "--seed", "5")
    assert ran.returncode == 0, ran.stderr
    lines = ran.stdout.splitlines()
    assert lines[0] == "one-token · pair 8 · seed 5"
    assert lines[-1] == "  all checks passed"
    assert all(len(line) <= 100 for line in lines)


@pytest.mark.slow
def test_the_json_of_a_pair_is_its_record() -> None:
    found = json.loads(run("one-token", "--seed", "5", "--json").stdout)
    assert found["fine"] is True
    (row,) = found["pairs"]
    assert row["fine"] is True
    assert msgspec.convert(row, ExperimentRecord) == run_experiment("one-token", 5)


@pytest.mark.slow
def test_invalid_arguments_produce_a_one_line_error() -> None:
    ran = run("modulo", "--seed", "x")
    assert ran.returncode == 2
    assert ran.stdout == ""
    assert len(ran.stderr.splitlines()) == 1
