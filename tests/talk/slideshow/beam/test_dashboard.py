"""Tests of the dashboard on the talk's real Elixir nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest

from cluster.observe.view.model import ClusterView
from talk.slideshow.beam.processes import is_elixir_installed
from talk.slideshow.dashboard import ElixirDashboard, PythonDashboard
from talk.slideshow.performance import OFF_SCRIPT, REPLACED
from tests.talk.slideshow.keyboard import Stage, open_deck

pytestmark = [
    pytest.mark.slow,
    pytest.mark.real,
    pytest.mark.skipif(
        not is_elixir_installed(),
        reason="NO ELIXIR HERE: real BEAM nodes are not tested (elixir, mix, erl)",
    ),
]
DECK = """\
Final design
===
```live
beam rooms
```
```cue
on enter
beam final
```
<!-- end_slide -->
Audit
===
```cue
on enter
beam audit
```
```claim
nothing is lost: beam lost = 0 at end
```
"""
PLAYGROUND = """\
Break it
===
```cue
start nodes=3 answers=1 partitions=8 fresh
```
"""
WITHIN_S = 120


async def until(stage: Stage, condition: Callable[[], object]) -> None:
    async with asyncio.timeout(WITHIN_S):
        while not condition():
            await stage.wait(50)


def dashboard_view(stage: Stage) -> ClusterView:
    return stage.app.dashboard.feed.view if stage.app.dashboard else ClusterView()


def connected_count(stage: Stage) -> int:
    nodes = dashboard_view(stage).nodes.values()
    return sum(node.connected and node.process == "running" for node in nodes)


async def test_fault_on_a_slides_nodes_gives_the_later_audit_new_nodes_and_a_notice() -> None:
    async with open_deck(DECK) as stage:
        await until(stage, lambda: stage.talk.director.is_finished)
        await stage.press("D")
        await until(stage, lambda: connected_count(stage) == 5)
        assert isinstance(stage.app.dashboard, ElixirDashboard)
        for number in range(1, 6):
            await stage.command(f"kill n{number}")
            await until(stage, lambda left=5 - number: connected_count(stage) == left)
        await stage.press("D")
        assert stage.app.slide_scene().notice.startswith(OFF_SCRIPT)
        await stage.press(" ")
        await until(stage, lambda: stage.talk.director.is_finished)
        await stage.wait(100)
        assert [result.state for result in stage.talk.claim_results] == ["held"]
        assert stage.app.slide_scene().notice == REPLACED


async def test_playground_audits_its_elixir_nodes_beside_the_python_cluster() -> None:
    async with open_deck(PLAYGROUND) as stage:
        await stage.press("E")
        await until(stage, lambda: "read back ─" in stage.terminal_text)
        assert connected_count(stage) == 5
        await until(stage, lambda: stage.terminal_text.count("room-") == 12)
        await stage.command("split n4,n5")
        await until(stage, lambda: stage.terminal_text.count("= room-") == 24)
        await stage.press("u")
        await until(stage, lambda: stage.terminal_text.count("room-") == 12)
        await stage.command("kill n2")
        await until(stage, lambda: connected_count(stage) == 4)
        await stage.press("D", "D")
        assert isinstance(stage.app.dashboard, PythonDashboard)
        assert stage.running == {"n1", "n2", "n3"}
        await stage.press("D", "E")
        await until(stage, lambda: connected_count(stage) == 4)
