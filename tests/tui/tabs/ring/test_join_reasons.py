"""Compares the guided demo's explanation of a join with the simulated nodes' rings."""

from __future__ import annotations

import re
from functools import cache
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from cluster.protocol.store.ring import Ring
from tests.system.truth.judges.number_checks import panels
from tests.system.truth.judges.placement_checks import false_statements, modulo_percent, score
from tests.tui.tabs.overview.simulated import InspectedCluster, SimulatedCluster
from tests.tui.tabs.ring.nodes import running_nodes
from tests.tui.tabs.step_pictures import LARGE, LOW, SMALL, assert_paints_at_any_size, in_step
from tui.guided import StepPicture
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

JOIN = StepPicture(explains_join=True)
SHAPES = [(5, 8), (3, 8), (5, 64)]
"""The numbers of nodes and of partitions."""


class Join(NamedTuple):
    scene: Scene
    before: Ring
    after: Ring

    @property
    def new_replicas(self) -> list[str]:
        pairs = zip(self.before.owners, self.after.owners, strict=True)
        return [name for old, new in pairs for name in new if name not in old]


@cache
def join_of(nodes: int, partitions: int) -> Join:
    """Return a join that is older than the ring's usual marks of a change."""
    cluster = SimulatedCluster(nodes, partitions=partitions, background_writes=False)
    before = running_nodes(cluster)[0].placement.ring
    after = running_nodes(cluster.run("add", 10))[0].placement.ring
    return Join(in_step(cluster.scene, JOIN), before, after)


def ring_and_reasons(scene: Scene, size: tuple[int, int]) -> list[str]:
    return list(panels(paint_screen("ring", scene, *size)))


@pytest.mark.parametrize("size", [LARGE, SMALL, LOW])
@pytest.mark.parametrize("shape", SHAPES, ids=str)
def test_counts_and_shares_are_true(shape: tuple[int, int], size: tuple[int, int]) -> None:
    join = join_of(*shape)
    text = " ".join(ring_and_reasons(join.scene, size)[1].split())
    assert re.search(r"is fixed.* took \d+ replicas.* moved \d+%.* would move.* Modulo place", text)
    assert not false_statements(text, [join.before, join.after], partition=0)
    to_old_nodes = sum(name in join.before.members for name in join.new_replicas)
    expected = [str(to_old_nodes)] if to_old_nodes else []
    assert re.findall(r"limit .* moved (\d+) more", text) == expected
    moved_percent = 100 * len(join.new_replicas) / (3 * shape[1])
    is_modulo_better = modulo_percent(shape[0], shape[0] + 1, 3) <= moved_percent
    assert ("in a larger cluster" in text) == is_modulo_better


@pytest.mark.parametrize("size", [LARGE, SMALL])
@pytest.mark.parametrize("nodes", [3, 5])
def test_ring_marks_every_moved_replica(nodes: int, size: tuple[int, int]) -> None:
    join = join_of(nodes, 8)
    slices = ring_and_reasons(join.scene, size)[0].partition("+ marks")[0]
    assert sorted(re.findall(r"\+(n\d)", slices)) == sorted(join.new_replicas)


@pytest.mark.parametrize("size", [LARGE, SMALL, LOW])
@pytest.mark.parametrize("shape", SHAPES, ids=str)
def test_rankings_are_those_of_a_real_partition(shape, size: tuple[int, int]) -> None:
    join = join_of(*shape)
    text = ring_and_reasons(replace(join.scene, colour=False), size)[1]
    partition = int(re.search(r"partition\s+(\d+)", text)[1])
    for title, ring in (("before", join.before), ("after", join.after)):
        row = re.search(f"{title} .*", text)[0]
        ranked = sorted(ring.members, key=lambda name: -score(partition, name))
        assert re.findall(r"n\d", row) == ranked
        assert re.findall(r"\[.(n\d)\]", row) == ranked[:3] == list(ring.owners[partition])
    assert re.findall(r"\+(n\d)", text) == [join.after.members[-1]]


@pytest.mark.parametrize("size", [LARGE, SMALL])
def test_long_names_leave_room_for_the_whole_explanation(size: tuple[int, int]) -> None:
    names = "amsterdam", "birmingham", "copenhagen", "dusseldorf", "edinburgh", "frankfurt"
    cluster = InspectedCluster(names, partitions=8).run("add", 3)
    text = ring_and_reasons(in_step(replace(cluster.scene, colour=False), JOIN), size)[1]
    listed = re.findall("[a-z]+", re.search("after (.*)", text)[1])
    assert len(listed) >= 4, text
    assert re.search(r"(?s)is fixed.*\[\+.* took .*node count\.", " ".join(text.split())), text


def test_join_is_painted_at_any_size() -> None:
    assert_paints_at_any_size("ring", join_of(5, 8).scene)


@pytest.mark.parametrize("size", [LARGE, SMALL])
@pytest.mark.parametrize("shape", [*SHAPES, (3, 64)], ids=str)
def test_tab_says_why_modulo_placement_does_well_in_a_small_cluster(shape, size) -> None:
    join = join_of(*shape)
    cluster = SimulatedCluster(shape[0], partitions=shape[1], background_writes=False)
    had_every_key = all(len(owners) == shape[0] for owners in join.before.owners)
    for scene in (join.scene, cluster.run("add", 10).scene):
        text = " ".join(" ".join(ring_and_reasons(scene, size)).split())
        if "modulo placement" in text:
            assert ("had every key" in text) == had_every_key
