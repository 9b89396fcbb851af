"""The cluster, the Ring tab and the panels take a node's stop from `liveness`."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.config import SECOND
from cluster.observe.state.nodes.liveness import are_stopped
from cluster.observe.state.nodes.node_states import node_state
from cluster.observe.view.model import ClusterView
from cluster.values.snapshot import EngineInfo, SystemTraits
from tests.system.truth.judges.late_checks import screen_text
from tests.system.truth.judges.liveness_checks import OverloadedRun
from tests.system.truth.runs.scenarios import Scenario
from tests.system.truth.runs.schedules import Schedule
from tui import scene

_TEST_OF_EXIT = re.compile(r'\.process (==|!=|in|not in) [^:]*"gone"')


def demo_after(*steps: str | int, nodes: int = 3) -> OverloadedRun:
    scenario = Scenario((), nodes, partitions=8, operations_per_s=0)
    return OverloadedRun(Schedule(scenario), "demo").run(*steps)


def as_external_system(view: ClusterView, *, is_launched: bool) -> ClusterView:
    engine = EngineInfo("Redis", SECOND, traits=SystemTraits(launched=is_launched))
    return replace(
        view, nodes={n: replace(row, engine_info=engine) for n, row in view.nodes.items()}
    )


@pytest.mark.slow
@pytest.mark.parametrize("is_launched", [True, False])
def test_refused_polls_stop_a_cluster_only_if_masterless_launched_it(is_launched: bool) -> None:
    run = demo_after("kill n1", "kill n2", 1, nodes=2)
    view = as_external_system(run.view, is_launched=is_launched)
    assert view.is_stopped == are_stopped(view, view.nodes, run.now) == is_launched


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill n2", "pause n2"])
def test_ring_legend_has_no_doubt_about_a_stopped_node(fault: str) -> None:
    run, words = demo_after(fault), set()
    for _ in range(12):
        run.advance(SECOND // 4)
        words.add(node_state(run.view, "n2", run.now).word)
        assert "may be down" not in screen_text(run.view, run.now, "ring")
    assert "suspect" in words


def test_no_check_or_screen_interprets_an_exit_itself() -> None:
    package = Path(scene.__file__).parent
    parts = ("tabs", "sheets", "panels", "chrome", "glossary", "explain")
    paths = [path for part in parts for path in (package / part).rglob("*.py")]
    assert not [path for path in paths if _TEST_OF_EXIT.search(path.read_text(encoding="utf-8"))]
