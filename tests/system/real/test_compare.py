"""Tests of `compare --real`, which runs the comparison on real processes."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.config import SECOND, ArchitectureName
from cluster.experiments.compare.real import RealProcessComparison
from cluster.experiments.compare.results import ArchitectureResult, safety_violations
from cluster.experiments.compare.schedules import plan_fault_schedule
from cluster.experiments.compare.simulated import ComparisonJob
from cluster.lab.lab_facts import LabError
from cluster.sim.faults import TimedFault
from tests.cluster.runtime.failures import raises_kind

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[3]
SHORT_US = 14 * SECOND


async def row(order: ComparisonJob) -> ArchitectureResult:
    heard: list[int] = []
    found = await RealProcessComparison(order).run_schedule(heard.append)
    print(f"seed {order.seed}: {found.verdict}")
    assert heard == sorted(heard)
    return found


@pytest.mark.timed
async def test_killing_the_single_master_causes_a_total_outage() -> None:
    found = await row(ComparisonJob("kill-master", 1, "single", SHORT_US))
    assert found.during.ok == 0
    assert found.during.attempted_count > 40
    assert {each.node for each in found.asked if each.tried} == {"n2", "n3", "n4", "n5"}
    assert found.outcome_timeline[4].success_rate == found.outcome_timeline[-1].success_rate == 1.0
    assert [reign.node for reign in found.reigns] == ["n1", "n1"]
    assert found.measures.lost_count == found.measures.unread == 0
    assert found.messages > 100


@pytest.mark.timed
async def test_partition_gives_failover_two_masters_and_loses_writes() -> None:
    found = await row(ComparisonJob("split-2-3", 1, "failover"))
    assert found.measures.lost_count > 0
    assert found.measures.dual_master_us > SECOND
    assert sum(each.count for each in found.discards) > 0


@pytest.mark.parametrize("architecture", ["majority", "masterless"])
async def test_partition_loses_no_writes_and_blocks_the_minority_only_under_majority(
    architecture: ArchitectureName,
) -> None:
    found = await row(ComparisonJob("split-2-3", 1, architecture))
    assert safety_violations(found) == []
    mute = [each.node for each in found.asked if not each.ok]
    assert len(mute) == (2 if architecture == "majority" else 0)


async def test_plan_with_an_unknown_node_is_rejected() -> None:
    planned = plan_fault_schedule("kill-one", 1, SHORT_US)
    bad = replace(planned, episodes=(TimedFault(1, "kill", 0, SECOND, "n9"),))
    with raises_kind(LabError, "unknown-node", "n9"):
        await RealProcessComparison(
            ComparisonJob("kill-one", 1, "single", SHORT_US), bad
        ).run_schedule(lambda _seconds: None)


def test_an_interrupt_leaves_no_process_and_no_directory(tmp_path: Path) -> None:
    words = ("compare", "--real", "--faults", "kill-one", "--architecture", "single")
    process = subprocess.Popen(
        [sys.executable, str(ROOT / "masterless/__main__.py"), *words],
        env={**os.environ, "TMPDIR": str(tmp_path)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
    until = time.monotonic() + 30
    while not list(tmp_path.glob("masterless-*/n5/*")) and time.monotonic() < until:
        time.sleep(0.05)  # Wait for the five processes to start.
    process.send_signal(signal.SIGINT)
    _, error_output = process.communicate(timeout=30)
    assert process.returncode == 130
    assert "Traceback" not in error_output
    assert list(tmp_path.iterdir()) == []
