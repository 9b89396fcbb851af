"""Tests when and where the Ring tab shows the scores and the result of a join."""

from __future__ import annotations

from functools import cache
from itertools import product
from typing import Any

import pytest
from msgspec import msgpack
from msgspec.structs import replace

from cluster.config import MS
from cluster.observe.view.model import ClusterView
from tests.tui.tabs.overview.simulated import InspectedCluster, SimulatedCluster
from tui.scene import Scene
from tui.tab_selection import TabSelection
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

SIZES = (80, 24), (120, 36)
RULE, OFFER, RESULT, POINTER = "Rendezvous", "Press →", "modulo placement", "Press 2"


def demo(nodes: int = 5, **options: Any) -> SimulatedCluster:
    return SimulatedCluster(nodes, **{"profile": "interactive", "partitions": 8} | options)


@cache
def scene_after(*steps: str | int) -> Scene:
    return demo().run(*steps).scene


def shown(scene: Scene, size: tuple[int, int] = SIZES[1], tab: str = "ring", **changes: Any) -> str:
    return "\n".join(paint_screen(tab, replace(scene, **changes), *size).lines())


def table_rows(text: str) -> list[int]:
    """Return the positions of the table's rows for the first five nodes."""
    top = text.index("Ownership")
    return [text.count("\n", 0, text.index(f"│ n{number} ", top)) for number in range(1, 6)]


@pytest.mark.parametrize("size", SIZES)
def test_scores_are_offered_at_rest_and_shown_on_request(size: tuple[int, int]) -> None:
    rest, selected = (
        shown(scene_after(), size),
        shown(scene_after(), size, selection=TabSelection(partition=3)),
    )
    assert (OFFER in rest, "W = 2" in rest, RULE in rest) == (True, True, False)
    assert (OFFER in selected, RULE in selected) == (False, True)
    assert table_rows(selected) == table_rows(rest)
    assert "Partitions are scattered" in selected


@pytest.mark.parametrize("size", SIZES)
def test_scores_give_way_to_a_warning(size: tuple[int, int]) -> None:
    killed, split = scene_after("kill n4", 3), scene_after("split n1,n2", 9)
    for scene, warning in ((killed, "n4 is down"), (split, "divides")):
        text = shown(scene, size, selection=TabSelection(partition=3))
        assert (warning in text, RULE in text) == (True, False)
    assert OFFER not in shown(split, size)
    assert RULE in shown(killed, size, selection=TabSelection(partition=2))


@pytest.mark.parametrize(
    ("nodes", "architecture"),
    [(1, "masterless"), (2, "masterless"), (3, "single"), (4, "primary"), (3, "failover")],
)
def test_nothing_is_explained_where_scores_decide_nothing(nodes: int, architecture: str) -> None:
    scene = demo(nodes, architecture=architecture).run("add", 2).scene
    for partition in (None, *range(8)):
        text = shown(scene, selection=TabSelection(partition=partition))
        assert not any(each in text for each in (RULE, OFFER, RESULT))


@pytest.mark.parametrize("size", SIZES)
def test_table_keeps_its_place_during_a_join(size: tuple[int, int]) -> None:
    cluster = demo()
    rows = table_rows(shown(cluster.scene, size))
    cluster.run("add")
    for _ in range(10):
        cluster.advance(100 * MS)
        assert table_rows(shown(cluster.scene, size)) == rows
    assert RESULT in shown(cluster.scene, size)


def test_result_and_its_marks_stay_even_in_a_stored_view() -> None:
    scene = scene_after("add", 12)
    text = shown(scene, view=msgpack.decode(msgpack.encode(scene.view), type=ClusterView))
    assert RESULT in text
    assert (text.count("+ new"), text.count("n6 received 4 of 24"), text.count("W = 2")) == (
        5,
        1,
        1,
    )


@pytest.mark.parametrize(
    "steps", [("kill n3", 1, "start n3", 3), ("slow n2 5ms", 1, "slow n2 nothing"), ("drain n2", 2)]
)
def test_result_ends_with_a_fault_or_another_ring(steps: tuple[str | int, ...]) -> None:
    cluster = demo().run("add", 3)
    assert RESULT in shown(cluster.scene)
    assert RESULT not in shown(cluster.run(*steps).scene)
    assert POINTER not in shown(cluster.scene, tab="overview")


def test_join_after_a_recovery_has_a_result() -> None:
    scene = scene_after("kill n4", 2, "start n4", 4, "add", 2)
    assert RESULT in shown(scene)
    assert POINTER in shown(scene, SIZES[0], "overview")


def test_join_beside_a_drained_node_has_a_result() -> None:
    assert RESULT in shown(scene_after("drain n4", 4, "add", 3))


def test_inspected_cluster_shows_the_result_until_a_node_fails() -> None:
    cluster = InspectedCluster().run("add", 2)
    assert RESULT in shown(cluster.scene)
    assert RESULT not in shown(cluster.run("kill n3", 2).scene)


def test_offers_lead_to_their_pictures_at_every_size() -> None:
    scene = scene_after("add", 12)
    for size in product((20, 50, 72, 80, 100, 160), (6, 16, 21, 24, 40)):
        rest = shown(scene, size)
        assert RESULT in rest or POINTER not in shown(scene, size, "overview"), size
        assert (
            RULE in shown(scene, size, selection=TabSelection(partition=5)) or OFFER not in rest
        ), size
    assert all(POINTER in shown(scene, size, "overview") for size in SIZES)


def test_slides_and_exports_offer_no_keys() -> None:
    scene = scene_after("add", 12)
    for changes in ({"surface": "slide"}, {"surface": "file"}):
        assert OFFER not in shown(scene, **changes)
        assert POINTER not in shown(scene, tab="overview", **changes)
