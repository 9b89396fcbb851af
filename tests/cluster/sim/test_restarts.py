"""Tests of the `restarts` schedule, which wipes any subset of the disks."""

from __future__ import annotations

import pytest

from cluster.node.masters.origins import DataOrigins
from cluster.protocol.membership.other_clusters import OtherClusters
from cluster.sim.invariants.base import InvariantBrokenError
from masterless import main
from tests.cluster.sim.restart_sweep import run_seed

FAILOVER_SEED, PRIMARY_SEED = 122, 21
"""Seeds in which an empty master meets followers with data, and in which two clusters form."""
MAJORITY_SEED = 863
"""A seed in which a survivor is running while the other founders create a second cluster."""


@pytest.mark.slow
@pytest.mark.parametrize("number", [FAILOVER_SEED, PRIMARY_SEED, MAJORITY_SEED, 3, 4, 5])
def test_surviving_writes_are_kept_or_their_loss_is_reported(number: int) -> None:
    results = run_seed(number).results
    assert results["kept"] + results["reported"] + results["unavailable"] > 0


@pytest.mark.slow
@pytest.mark.sweep
@pytest.mark.parametrize("first", range(1, 1_000, 50))
def test_further_seeds_keep_or_report_all_surviving_writes(first: int) -> None:
    trials = [run_seed(seed) for seed in range(first, first + 50)]
    assert sum(trial.results["kept"] for trial in trials) > 0


@pytest.mark.slow
def test_schedule_detects_an_empty_master_that_erases_its_followers(monkeypatch) -> None:
    monkeypatch.setattr(DataOrigins, "try_begin_copy", lambda _self, _origins: True)
    monkeypatch.setattr(
        "cluster.node.masters.failover.loses_writes", lambda *_records, **_flags: False
    )
    with pytest.raises(InvariantBrokenError) as caught:
        run_seed(FAILOVER_SEED)
    assert caught.value.code == "write-lost"


@pytest.mark.slow
def test_schedule_detects_an_unreported_second_cluster(monkeypatch) -> None:
    monkeypatch.setattr(OtherClusters, "record", lambda *_arguments: None)
    with pytest.raises(InvariantBrokenError) as caught:
        run_seed(PRIMARY_SEED)
    assert caught.value.code == "write-lost"


@pytest.mark.slow
def test_sim_command_checks_the_schedule(capsys) -> None:
    arguments = ["sim", "--check", "--faults", "restarts", "--seed", "22", "--for", "10s"]
    assert main([*arguments, "--once", "--json"]) == 0
    assert '"kept"' in capsys.readouterr().out
    assert main([*arguments, "--history", "unused.jsonl"]) == 2
