"""Tests of Maelstrom's workloads: short runs on real processes, and partitions in virtual time."""

from __future__ import annotations

from typing import get_args

import pytest

from masterless.maelstrom.adapter import Workload
from tests.masterless.maelstrom.processes import run_real
from tests.masterless.maelstrom.report import Result, judge, lines
from tests.masterless.maelstrom.runner import Options
from tests.masterless.maelstrom.virtual import run


def tried(options: Options, workload: Workload, flush_ms: int = 20, given: bool = False) -> Result:
    runner = run(options, workload, flush_ms=flush_ms, given=given)
    result = judge(runner, workload)
    print("\n".join(lines(runner, result, options, given)))
    return result


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.slow), 2])
@pytest.mark.parametrize("workload", get_args(Workload))
def test_workload_is_valid_and_totally_available_during_partitions(
    workload: Workload, seed: int
) -> None:
    shape = Options(
        workload=workload,
        seed=seed,
        nodes=5,
        rate=50,
        latency_ms=10,
        seconds=25,
        partition=True,
        interval_s=4,
    )
    assert tried(shape, workload).valid


@pytest.mark.slow
@pytest.mark.long
def test_broadcasts_during_a_long_partition_are_delivered_after_it_heals() -> None:
    shape = Options(
        seed=7, nodes=7, rate=40, latency_ms=50, seconds=40, partition=True, interval_s=30
    )
    assert tried(shape, "broadcast").valid


@pytest.mark.slow
def test_the_same_seed_gives_the_same_history() -> None:
    shape = Options(seed=3, nodes=4, rate=40, latency_ms=20, seconds=8, partition=True)
    assert run(shape, "broadcast").history == run(shape, "broadcast").history


# --- published figures -----------------------------------------------------------------------------


def figures(
    flush_ms: int, topology: str = "grid", given: bool = False, latency: int = 100
) -> Result:
    shape = Options(
        nodes=25,
        rate=100.0,
        latency_ms=latency,
        seconds=8.0,
        recovery_s=2.0,
        topology=topology,
    )
    result = tried(shape, "broadcast", flush_ms, given)
    assert result.valid
    return result


@pytest.mark.slow
@pytest.mark.long
def test_broadcast_meets_the_gossip_glomers_3d_limits() -> None:
    """Fly.io's broadcast challenge uses 25 nodes, 100 ms of latency and 100 requests per second."""
    result = figures(flush_ms=20)
    assert result.messages_per_op < 30
    assert result.latency("0.5") < 400
    assert result.latency("1") < 600


@pytest.mark.slow
@pytest.mark.long
def test_broadcast_with_longer_batching_meets_the_gossip_glomers_3e_limits() -> None:
    """The limits on messages and latency come from challenge 3e of Fly.io's Gossip Glomers."""
    result = figures(flush_ms=100)
    assert result.messages_per_op < 20
    assert result.latency("0.5") < 1_000
    assert result.latency("1") < 2_000


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    ("topology", "latency", "messages", "median", "most"),
    [("grid", 100, 27.81, 452, 791), ("tree4", 100, 11.99, 386, 505), ("line", 10, 12.01, 86, 224)],
)
def test_flooding_matches_the_figures_in_the_maelstrom_guide(
    topology: str, latency: int, messages: float, median: int, most: int
) -> None:
    """Calibrate the test runner against Maelstrom's published figures. Membership gossip, the wait of
    the empty nodes and anti-entropy digests add a few messages.
    """
    result = figures(0, topology, given=True, latency=latency)
    broadcasts = result.verdicts["set-full"].notes["attempt-count"]
    assert isinstance(broadcasts, int)
    expected = messages * broadcasts / (result.operations / 2)
    assert 0.97 * expected <= result.messages_per_op < expected + 4
    assert abs(result.latency("0.5") - median) < 0.35 * median
    assert abs(result.latency("1") - most) < 0.25 * most


# --- real processes --------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.parametrize("workload", get_args(Workload))
async def test_real_processes_pass_a_short_test(workload: Workload) -> None:
    shape = Options(workload=workload, nodes=3, rate=20, seconds=3.0, latency_ms=5, recovery_s=2.0)
    runner = await run_real(shape, workload)
    result = judge(runner, workload)
    print("\n".join(lines(runner, result, shape, given=False)))
    assert result.valid
    assert result.operations > 20
