"""Tests of the predicted and the observed gossip dissemination times."""

from __future__ import annotations

from heapq import heappop, heappush
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.config import DEMO
from cluster.values.members import NodeId
from tests.tui.story import DEAD, MS, SECOND, SUSPECTED, scene_at
from tui.compat.gossip import NODES_MAX, compare_spread_with_prediction, gossip_forecast
from tui.scene import Scene
from tui.view.model import ClusterView

GOSSIP = DEMO.membership


def played(nodes: int, rng: Random) -> list[int]:
    """Simulate the gossip of one update, and return the sorted times at which the nodes receive it.
    In each gossip period, every node that has the update sends it to `gossip_fanout` random peers.
    """
    knows = {0: 0}
    turns = [(rng.randrange(GOSSIP.gossip_period_us), 0)]
    while len(knows) < nodes:
        at, teller = heappop(turns)
        others = [n for n in range(nodes) if n != teller]
        for receiver in rng.sample(others, GOSSIP.gossip_fanout):
            if receiver not in knows:
                knows[receiver] = at
                heappush(turns, (at + rng.randrange(GOSSIP.gossip_period_us), receiver))
        heappush(turns, (at + GOSSIP.gossip_period_us, teller))
    return sorted(knows.values())


@pytest.mark.parametrize(("nodes", "within"), [(4, 0.1), (20, 0.15), (60, 0.1)])
def test_forecast_matches_simulated_gossip(nodes: int, within: float) -> None:
    seed = 3
    print(f"seed {seed}")
    rng = Random(seed)
    runs = [played(nodes, rng) for _ in range(200)]
    spread = gossip_forecast(nodes, nodes - 1, GOSSIP)
    assert spread is not None
    for us, k in (
        (spread.time_to_half_us, (nodes + 1) // 2 - 1),
        (spread.time_to_all_us, nodes - 1),
    ):
        mean = sum(run[k] for run in runs) / len(runs)
        assert abs(us - mean) <= within * mean


@given(st.integers(2, 300), st.integers(0, 2))
def test_forecast_time_grows_with_the_number_of_nodes(nodes: int, extra: int) -> None:
    spread = gossip_forecast(nodes, nodes - 1 + extra, GOSSIP)
    more = gossip_forecast(nodes + 1, nodes + extra, GOSSIP)
    assert spread is not None
    assert more is not None
    assert len(spread.times_us) == nodes
    assert list(spread.times_us) == sorted(spread.times_us)
    assert spread.time_to_all_us <= more.time_to_all_us


def test_larger_fanout_and_shorter_period_reduce_the_forecast_time() -> None:
    slow = gossip_forecast(40, 39, GOSSIP)
    wide = gossip_forecast(40, 39, replace(GOSSIP, gossip_fanout=GOSSIP.gossip_fanout * 2))
    quick = gossip_forecast(40, 39, replace(GOSSIP, gossip_period_us=GOSSIP.gossip_period_us // 2))
    assert slow is not None
    assert wide is not None
    assert quick is not None
    assert wide.time_to_all_us < slow.time_to_all_us
    assert quick.time_to_all_us == pytest.approx(slow.time_to_all_us / 2, abs=1)


def test_no_forecast_for_a_single_node_or_too_many_nodes() -> None:
    assert gossip_forecast(1, 0, GOSSIP) is None
    assert gossip_forecast(NODES_MAX + 1, NODES_MAX, GOSSIP) is None


def test_observed_times_are_counted_from_the_first_node() -> None:
    scene = scene_at(SUSPECTED)
    found = compare_spread_with_prediction(scene)
    assert found is not None
    assert found.observed_us == (0, 62 * MS, 84 * MS)
    assert found.time_to_reach_half_us == 62 * MS
    assert not found.has_reached_all_nodes


def test_without_a_profile_or_news_nothing_is_predicted() -> None:
    scene = scene_at(DEAD)
    nodes = {name: replace(node, profile="") for name, node in scene.view.nodes.items()}
    unknown = replace(scene, view=replace(scene.view, nodes=nodes))
    assert compare_spread_with_prediction(unknown) is None
    alone = {NodeId("n1"): scene.view.nodes[NodeId("n1")]}
    assert compare_spread_with_prediction(Scene(ClusterView(nodes=alone), DEAD + SECOND)) is None
