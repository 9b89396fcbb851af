"""Tests which writes the Overview draws, and how it spaces and labels their arrows."""

from __future__ import annotations

import pytest

from tests.system.truth.judges.picture_checks import marks_of
from tests.system.truth.judges.walk_checks import drawn_stop
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.panels.messages.step_rows import BLANK

pytestmark = pytest.mark.slow


def demo(**options) -> SimulatedCluster:
    return SimulatedCluster(profile="interactive", partitions=8, rotate_writes=True, **options)


def drawn_writes(cluster: SimulatedCluster, rows: int) -> list[tuple[str, ...]]:
    """Return the node and the value of each drawn request."""
    stop = drawn_stop(cluster.scene, rows)
    requests = stop.arrows("request")
    assert len(stop.arrows("response")) == len(requests)
    return [(each.links[0].target, *each.meaning.values) for each in requests]


@pytest.mark.parametrize("rows", [6, 13])
def test_split_draws_the_write_whose_value_each_side_stores(rows: int) -> None:
    cluster = demo().run("split n1,n2", 11)
    for _ in range(3):  # The sides take turns.
        writes = drawn_writes(cluster.run(6), rows)
        assert sorted(node in ("n1", "n2") for node, _ in writes) == [False, True]
        cards = drawn_stop(cluster.scene).cards
        assert all(cards[node].values == (value,) for node, value in writes)


def test_writes_from_before_another_fault_or_the_heal_are_not_drawn() -> None:
    for command in ("kill n4", "heal"):
        cluster = demo().run("split n1,n2", 11)
        earlier = drawn_writes(cluster, 13)
        assert len(earlier) == 2
        assert set(earlier).isdisjoint(drawn_writes(cluster.run(command, 8), 13))


def test_arrows_have_a_blank_row_between_them_only_if_all_of_them_fit() -> None:
    scene = demo().scene
    arrows = [row for row in drawn_stop(scene, 40).rows if row is not BLANK]
    spaced = drawn_stop(scene, 2 * len(arrows) - 1).rows
    assert (list(spaced[::2]), set(spaced[1::2])) == (arrows, {BLANK})
    assert list(drawn_stop(scene, 2 * len(arrows) - 2).rows) == [BLANK, *arrows]


def test_every_acknowledgement_without_an_arrow_is_called_the_coordinators_own() -> None:
    cluster, numbers = demo(), set()
    for _ in range(10):
        for mark in marks_of(drawn_stop(cluster.run(6).scene, 20).rows):
            if mark.meaning.count and mark.meaning.kind in ("copy", "message"):
                assert {"own" in text for text in mark.texts} == {not mark.links}
                numbers.add((mark.meaning.count, bool(mark.links)))
    assert numbers >= {(1, False), (2, True)}
