"""The Ring tab's scores and the result of a join agree with the simulated nodes' rings."""

from __future__ import annotations

import re
from itertools import product

import pytest

from cluster.config import MS, RingConfig
from cluster.observe.state.data.placement_rule import partition_ranking
from cluster.observe.view.model import ClusterView
from cluster.protocol.store.ring import Ring, build_ring
from cluster.values.snapshot import RingTable
from tests.system.truth.judges.number_checks import panels
from tests.system.truth.judges.placement_checks import (
    BAR,
    false_statements,
    limit,
    modulo_percent,
    outcomes,
)
from tests.system.truth.runs.delivery import StreamedCluster
from tests.tui.story import with_selection
from tui.explain.last_join import last_join_result, modulo_moved_share
from tui.scene import Scene
from tui.tabs.registry import paint_screen

SIZES = (80, 24), (120, 36), (200, 55)


def ring_of(cluster: StreamedCluster) -> Ring:
    return cluster.session.simulation.world.hosts["n1"].node.placement.ring


def ring_tab(scene: Scene, size: tuple[int, int]) -> str:
    return " ".join("\n".join(panels(paint_screen("ring", scene, *size))).split())


def assert_join_and_scores_are_true(nodes: int, partitions: int, replicas: int) -> None:
    cluster = StreamedCluster(
        nodes, profile="interactive", partitions=partitions, replicas=replicas
    )
    rings = [ring_of(cluster), ring_of(cluster.run("add", 4))]
    for size in SIZES:
        text = ring_tab(cluster.scene, size)
        assert re.search(r"took .*(gave one|between).* moved \d+%.* would move", text), size
        assert not false_statements(text, rings, partition=0)
    for size, partition in product(SIZES, range(8)):
        text = ring_tab(with_selection(cluster.scene, partition=partition), size)
        assert not false_statements(text, rings, partition)
        decisions, bars = outcomes(rings[1], partition), re.findall(BAR, text)
        names = [name for name, *_ in bars]
        assert names == list(decisions)[: len(names)]
        assert set(names) >= set(rings[1].owners[partition] if nodes > 12 else decisions)
        lengths = [len(bar) for _, _, bar, _ in bars]
        assert lengths == sorted(lengths, reverse=True)


@pytest.mark.slow
def test_join_and_scores_of_the_demo_are_true() -> None:
    assert_join_and_scores_are_true(5, 8, 3)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(
    "shape",
    [(1, 8, 1), (3, 8, 3), (4, 8, 2), (6, 8, 3), (7, 8, 3), (12, 8, 3), (5, 64, 3), (6, 16, 5),
     (12, 64, 3), (30, 64, 3)],
    ids=str,
)  # fmt: skip
def test_join_and_scores_of_other_clusters_are_true(shape: tuple[int, int, int]) -> None:
    assert_join_and_scores_are_true(*shape)


@pytest.mark.slow
def test_no_load_limit_is_stated_if_a_node_exceeds_it() -> None:
    cluster = StreamedCluster(4, profile="interactive", partitions=11).run("add", 4)
    assert max(ring_of(cluster).replica_counts().values()) > limit(ring_of(cluster))
    scenes = [with_selection(cluster.scene, partition=number) for number in (None, *range(11))]
    text = " ".join(ring_tab(scene, size) for scene, size in product(scenes, SIZES[:2]))
    assert re.search(r"moved \d+ between.*skipped", text)
    assert not re.search(r"limit(:| of) \d", text)


def ring_and_table(nodes: int, replicas: int, max_load_ratio: float) -> tuple[Ring, RingTable]:
    ring = build_ring(tuple(f"n{n + 1}" for n in range(nodes)), 8, replicas, max_load_ratio)
    owners = tuple(tuple(map(ring.members.index, each)) for each in ring.owners)
    return ring, RingTable(ring.digest, ring.members, ring.partitions, replicas, owners)


@pytest.mark.slow
def test_ranking_of_one_partition_equals_a_replay_of_the_whole_ring() -> None:
    for nodes, replicas, partition in product((4, 6, 9, 13, 30), (1, 2, 3), range(8)):
        ring, table = ring_and_table(nodes, replicas, RingConfig().load_slack)
        scores = partition_ranking(ClusterView(), table, partition).scores
        assert [(each.node, each.outcome) for each in scores] == [
            *outcomes(ring, partition).items()
        ]


def test_owners_that_the_rule_did_not_choose_have_no_scores() -> None:
    _, without_limit = ring_and_table(6, 3, max_load_ratio=2)
    assert [p for p in range(8) if not partition_ranking(ClusterView(), without_limit, p)] == [6]


def test_share_of_hash_modulo_equals_a_count_over_all_hashes() -> None:
    for before, joining, replicas in product(range(1, 13), range(1, 5), range(1, 6)):
        if replicas <= before:
            share = modulo_moved_share(before, before + joining, replicas)
            assert 100 * share == pytest.approx(modulo_percent(before, before + joining, replicas))


@pytest.mark.slow
def test_join_has_no_result_while_a_transfer_runs() -> None:
    cluster = StreamedCluster(4, profile="interactive", partitions=8)
    cluster.run("slow n1 100ms", "slow n2 100ms", "add")
    hosts, seen = cluster.session.simulation.world.hosts, set()
    for _ in range(60):
        cluster.advance(50 * MS)
        is_copying = any(host.node.transfers.receiving for host in hosts.values() if host.node)
        seen.add((is_copying, last_join_result(cluster.view, cluster.now) is not None))
    assert seen - {(False, False)} == {(True, False), (False, True)}
