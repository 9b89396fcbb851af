"""Tests of which changes to the cluster's state make the dashboard repaint without delay."""

from __future__ import annotations

from itertools import pairwise

import pytest

from cluster.observe.fold.fold import fold
from cluster.observe.view.model import ClusterView
from cluster.values.members import MemberState, NodeId
from tests.bench.screens.cluster_facts import simulate
from tui.dashboard.pacing import only_metrics_changed

Step = tuple[ClusterView, ClusterView]


@pytest.fixture(scope="module")
def steps() -> list[Step]:
    """Return (before, after) pairs of cluster states from a run in which node n4 is killed and
    restarted.
    """
    before, after = simulate(5_000)
    views = [fold(ClusterView(), before)]
    for start in range(0, len(after), 25):
        views.append(fold(views[-1], after[start : start + 25]))
    return list(pairwise(views))


def finished_stages(view: ClusterView) -> int:
    return sum(stage.settled for incident in view.incidents for stage in incident.stages)


def is_seen_as(view: ClusterView, state: MemberState) -> bool:
    return view.nodes[NodeId("n1")].beliefs[NodeId("n4")].state is state


@pytest.mark.slow
@pytest.mark.long
def test_end_of_a_stage_is_painted_promptly(steps: list[Step]) -> None:
    ending = [step for step in steps if finished_stages(step[0]) != finished_stages(step[1])]
    assert len(ending) >= 4
    assert not any(only_metrics_changed(*step) for step in ending)


@pytest.mark.slow
def test_countdown_of_a_suspicion_is_painted_promptly(steps: list[Step]) -> None:
    view = next(v for _, v in steps if v.incidents and v.incidents[0].stage("suspected").open)
    assert not only_metrics_changed(view, view)


@pytest.mark.slow
def test_counters_during_an_outage_wait_for_the_routine_frame(steps: list[Step]) -> None:
    outage = [step for step in steps if is_seen_as(step[0], MemberState.DEAD)]
    assert sum(only_metrics_changed(*step) for step in outage) > 0.8 * len(outage) > 10
