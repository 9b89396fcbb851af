"""Compares the figures in a recording of real nodes with the counts of their only client."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from random import Random

import pytest

from masterless import LocalCluster, Recording
from masterless.cli.commands.record import record_cluster
from tests.system.truth.judges.figure_checks import FigureJudge, disagreements, painted_figures
from tests.system.truth.judges.figure_ledger import Ledger
from tui.scene import Scene

pytestmark = [pytest.mark.real, pytest.mark.slow]
RATES = {"served", "failed", "ops", "reads", "writes"}


async def record_requests(cluster: LocalCluster, path: Path, ledger: Ledger) -> None:
    recording = asyncio.create_task(record_cluster(cluster.address("n1"), path, 8, "test"))
    rng = Random(1)
    async with cluster.async_client("n1") as client:
        while not recording.done():
            kind, key = rng.choice(("reads", "writes")), f"key-{rng.random()}"
            began = time.time_ns() // 1_000
            await (client.get(key) if kind == "reads" else client.put(key, b"value", context=""))
            ended = time.time_ns() // 1_000
            ledger.add("n1", ("ops", "served", kind), ended, ended - began)
            await asyncio.sleep(rng.uniform(0, 0.03))
    await recording


async def test_recorded_figures_match_the_counts_of_the_client(tmp_path: Path) -> None:
    ledger, path, checked = Ledger(), tmp_path / "real.rec", set()
    with LocalCluster(3) as cluster:
        await record_requests(cluster, path, ledger)
    slowest_ms = max(took_us for _, took_us in ledger.events["n1", "ops"]) / 1_000
    with Recording(path) as recording:
        ledger.note_reports(recording.facts())
        end = recording.status()
    for seconds_ago in range(1, 5):
        scene = Scene(end.view, end.at - seconds_ago * 1_000_000)
        # At each end of the second, one response can be on its way to the client.
        judge = FigureJudge(ledger, scene, slack=2)
        figures = {*painted_figures(scene, (120, 36)), *painted_figures(scene, (80, 24))}
        assert not disagreements(figures)
        for figure in figures:
            if figure.quantity in RATES:
                low, high = judge.true_range(figure)
                assert low <= figure.value <= high, figure
            elif " p" in figure.quantity:  # A client waits for longer than a node works.
                assert figure.value <= 1.12 * slowest_ms, figure
            checked.add(figure.quantity)
    assert checked >= {*RATES, "writes p99"}
