"""The do/don't pairs: in every seed each claim holds, and the figures are what the rules give."""

from __future__ import annotations

import json
import subprocess
import sys
from functools import cache
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.experiments import PAIR_NAMES, pairs_detection
from cluster.experiments.pair_cluster import QUIET
from cluster.experiments.pair_record import PAIRS, PairOutcome, PairRecord, PairRun, check, play
from cluster.experiments.pairs_broadcast import run_full_mesh
from cluster.experiments.pairs_overload import run_one_queue, run_three_queues, slope
from cluster.experiments.pairs_placement import run_modulo
from cluster.rooms.quiz import BEHAVIOURS
from tui.cli.compare_text import pair_document, pair_text

ROOT = Path(__file__).parents[2]
SEED = 1
play_once = cache(play)


def judged(outcome: PairOutcome | PairRecord) -> PairOutcome | PairRecord:
    print(*outcome.wrong, *outcome.right, *outcome.claims, sep="\n")
    assert outcome.claims
    for figures in (outcome.wrong, outcome.right):
        assert len({figure.code for figure in figures} - {""}) == len(figures)
    assert [claim.text for claim in outcome.claims if not claim.held] == []
    return outcome


def values(outcome: PairOutcome | PairRecord, code: str) -> tuple[float, float]:
    wrong = next(figure.value for figure in outcome.wrong if figure.code == code)
    return wrong, next(figure.value for figure in outcome.right if figure.code == code)


def run(*words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, str(ROOT / "masterless.py"), "pair", *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=100, check=False)


@pytest.mark.slow
@pytest.mark.parametrize("name", PAIR_NAMES)
@pytest.mark.parametrize("number", range(3))
def test_the_claims_of_every_pair_hold_over_many_seeds(name: str, number: int) -> None:
    judged(play(name, 100 + number))


# --- who is alive ------------------------------------------------------------------------------


def test_a_pause_is_a_death_by_timeout_and_a_suspicion_refuted_by_swim() -> None:
    record = judged(play("missed-heartbeat", SEED))
    wrong, right = values(record, "replicas-moved")
    assert wrong > 100
    assert right == 0
    assert values(record, "ring-changes")[1] == 0


def test_one_broken_link_kills_who_is_judged_alone_and_nobody_who_is_asked_for() -> None:
    record = judged(play("own-link", SEED))
    assert values(record, "false-deaths") == (8, 0)
    assert values(record, "direct-acks") == (0, 0)
    missed = values(record, "missed-pings")[1]
    # Three others are asked each time, and there is one way that is broken.
    assert values(record, "indirect-acks")[1] >= 2 * missed


def test_a_kill_is_known_at_once() -> None:
    record = play_once("death-alike", SEED)
    wrong, right = values(judged(record), "detection-kill")
    assert wrong > 2 * right
    assert msgspec.json.decode(msgspec.json.encode(record), type=PairRecord) == record


@pytest.mark.wording
def test_wording_separates_quoted_figures_from_measured_ones() -> None:
    lines = pair_text(play_once("death-alike", SEED))
    (line,) = (line for line in lines if line.startswith("  not measured here: Erlang's default"))
    assert "45 to 75 s" in line
    assert "net_ticktime 60 s" in lines[lines.index(line) + 1]
    assert all(len(line) <= 100 for line in lines)


@pytest.mark.slow
def test_asking_all_doubles_with_the_nodes_and_asking_one_hardly_grows() -> None:
    record = judged(play("asking-all", SEED))
    # Each of 16 pings 15 others, or one, in each period; a ping more or less at either edge.
    periods = SECOND / pairs_detection.PERIOD_US
    everybody, one = values(record, "total-pings")
    assert everybody == pytest.approx(16 * 15 * periods, rel=0.02)
    assert one == pytest.approx(16 * periods, rel=0.05)
    wrong, right = values(record, "large-cluster-rate")
    assert wrong > 5 * right


def test_the_naive_ways_differ_from_the_demo_in_their_judgement_alone() -> None:
    demo = QUIET.membership
    probing = {"probe_period_us": demo.probe_period_us, "health_max": demo.health_max}
    unasked = pairs_detection.NO_PROBES
    assert replace(unasked, membership=replace(unasked.membership, **probing)) == QUIET
    naive = pairs_detection.HEARTBEAT.membership
    assert naive.probe_period_us == demo.probe_period_us < pairs_detection.PAUSE_US
    outlasts = demo.suspicion_min_us > pairs_detection.PAUSE_US + SECOND // 2
    assert outlasts, (
        "a suspicion must outlast the talk's pause of 2 s, or a paused node is declared dead"
    )
    assert naive.indirect_probes == demo.indirect_probes
    assert replace(pairs_detection.ALONE, indirect_probes=demo.indirect_probes) == demo


# --- masters, queues, broadcasts ----------------------------------------------------------------


@pytest.mark.slow
def test_a_timer_makes_two_masters_and_loses_writes_and_a_majority_does_neither() -> None:
    record = judged(play("two-masters", SEED))
    lost, kept = values(record, "lost-writes")
    assert lost > 50
    assert kept == 0
    few, none = values(record, "minority-acknowledged")
    assert few > 90
    assert none == 0
    assert values(record, "dual-master-time")[0] > 1


@pytest.mark.slow
def test_an_unbounded_queue_ends_service_and_a_bounded_one_keeps_it() -> None:
    outcome = judged(run_one_queue(PairRun(SEED), lasting_us=3 * SECOND))
    wrong, right = values(outcome, "acknowledged-late")
    assert wrong == 0
    assert right > 15  # what one process gets done, a fifth of what arrives
    wrong, right = values(outcome, "queue-growth")
    assert wrong > 50 * abs(right)


def test_the_slope_of_a_line_is_found() -> None:
    assert slope([(x, 3 * x + 1) for x in range(10)]) == pytest.approx(3)
    assert slope([(1, 5), (2, 5)]) == 0
    assert slope([]) == 0


@pytest.mark.slow
def test_a_queue_without_a_bound_grows_and_stages_that_ask_keep_theirs() -> None:
    outcome = judged(run_three_queues(PairRun(SEED), lasting_us=2 * SECOND))
    wrong, right = values(outcome, "longest-queue")
    assert wrong > 20 * right > 0
    wrong, right = values(outcome, "oldest")
    assert wrong > 4 * right > 0


def test_grouping_by_node_sends_4_messages_where_one_a_subscriber_sends_240() -> None:
    record = judged(play("per-subscriber", SEED))
    assert values(record, "wire-messages") == (240, 4)
    assert values(record, "deliveries") == (300, 300)
    assert play("per-subscriber", SEED) == record, "equal seeds give equal records"


@pytest.mark.slow
def test_peers_with_few_links_reach_all_in_order() -> None:
    outcome = judged(run_full_mesh(PairRun(SEED), peers=200))
    mesh, few = values(outcome, "links")
    assert mesh == 200 * 199 / 2
    assert 200 < few <= 600
    most_at_one = values(outcome, "busiest-peer-copies")
    assert most_at_one[0] == 199
    assert most_at_one[1] <= 6
    wasted, hardly = values(outcome, "duplicates")
    assert wasted >= 2 > 0.3 > hardly


# --- copies ------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_sixth_node_moves_most_keys_by_modulo_and_a_sixth_of_the_copies_on_the_ring() -> None:
    outcome = judged(run_modulo(PairRun(SEED), keys=1_000))
    wrong, right = values(outcome, "moved-share")
    assert wrong > 4 * right > 4 * 14


def test_one_token_a_node_shares_the_circle_badly_and_partitions_share_it_well() -> None:
    wrong, right = values(judged(play("one-token", SEED)), "max-load")
    assert wrong == pytest.approx(2.28, abs=0.25)  # the harmonic number of five
    assert 1 <= right < 1.2


@pytest.mark.slow
def test_what_one_disk_acknowledged_is_gone_with_it_and_what_two_did_is_not() -> None:
    record = judged(play("write-one", SEED))
    assert values(record, "acknowledged") == (100, 100)
    assert values(record, "lost-writes") == (100, 0)


@pytest.mark.slow
def test_a_write_that_asks_for_every_owner_waits_in_vain_and_a_stand_in_takes_it() -> None:
    record = judged(play("one-down", SEED))
    assert values(record, "acknowledged") == (0, 100)
    wrong, right = values(record, "slowest-response")
    assert wrong >= 2  # the deadline
    assert right < 0.5
    assert values(record, "hints")[1] == 100


@pytest.mark.slow
def test_an_old_backup_is_found_by_trees_and_by_nothing_else() -> None:
    record = judged(play("hints-alone", SEED))
    wrong, right = values(record, "differing-roots")
    assert wrong > 0
    assert right == 0
    wrong, right = values(record, "repair-records")
    assert wrong == 0
    assert 10 <= right <= 40
    named = next(f.value for f in record.right if f.code == "keys-compared")
    assert named < 100


@pytest.mark.slow
def test_the_later_write_wins_over_acknowledged_ones_and_dots_keep_them_all() -> None:
    record = judged(play("wall-clock", SEED))
    wrong, right = values(record, "survivors")
    assert wrong < 150
    assert right == 200
    assert values(record, "acknowledged") == (200, 200)


# --- rooms --------------------------------------------------------------------------------------


def test_a_coin_loses_one_side_of_a_split_and_the_rule_loses_none() -> None:
    record = judged(play("random-twin", SEED))
    wrong, right = values(record, "points-after-heal")
    acknowledged = values(record, "points-acknowledged")[1]
    assert right == acknowledged
    assert wrong < acknowledged
    assert values(record, "copies-during-split") == (2, 2)
    assert "coin" not in BEHAVIOURS


@pytest.mark.slow
def test_a_deploy_by_kill_loses_what_is_in_memory_and_one_by_drain_loses_nothing() -> None:
    record = judged(play("kill-deploy", SEED))
    wrong, right = values(record, "lost-in-memory")
    assert wrong > 100
    assert right == 0
    assert values(record, "lost-with-checkpoints") == (0, 0)
    ran = values(record, "rooms-stopped")
    assert values(record, "rooms-handed-over") == (0, ran[1])


# --- records, and the command that shows them ------------------------------------------------------


def test_every_pair_is_registered_under_its_name() -> None:
    assert [pair.name for pair in PAIRS.values()] == list(PAIRS)


@pytest.mark.wording
def test_every_pair_says_what_not_to_do_and_what_to_do() -> None:
    for pair in PAIRS.values():
        assert pair.dont.startswith("Don't ")
        assert pair.do.startswith("Do ")
        assert pair.dont.endswith(".")
        assert pair.do.endswith(".")


def test_a_claim_about_nothing_does_not_hold() -> None:
    assert not check("none was lost", (0, "==", 0, "keys"), of=(0, "keys")).held
    assert check("none was lost", (0, "==", 0, "keys"), of=(1, "keys")).held
    assert not check("none was lost", (1, "==", 0, "keys"), of=(1, "keys")).held


def record_with_broken_claim() -> PairRecord:
    record = play_once("one-token", 3)
    broken = check("nothing moves", (3, "==", 0, "keys"), of=(10, "keys"))
    return replace(record, claims=(*record.claims, broken))


def test_a_broken_claim_makes_the_record_not_fine() -> None:
    record = record_with_broken_claim()
    assert not record.passed
    assert not pair_document([record])["fine"]


@pytest.mark.wording
def test_wording_of_a_broken_claim() -> None:
    lines = pair_text(record_with_broken_claim())
    assert "  ✗ FAILED: nothing moves" in lines
    assert "      3 keys (must be 0; 10 keys)" in lines
    assert lines[-1] == "  3 of 4 checks passed"


def test_without_a_name_the_command_lists_them() -> None:
    ran = run()
    assert ran.returncode == 0, ran.stderr
    for pair in PAIRS.values():
        assert pair.dont in ran.stdout


@pytest.mark.slow
@pytest.mark.wording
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
    assert msgspec.convert(row, PairRecord) == play("one-token", 5)


def test_a_wrong_call_is_one_sentence() -> None:
    ran = run("modulo", "--seed", "x")
    assert ran.returncode == 2
    assert ran.stdout == ""
    assert len(ran.stderr.splitlines()) == 1
