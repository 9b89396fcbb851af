"""The Overview of a cluster with a large ring and its user's own names, in windows of every shape."""

from __future__ import annotations

import re
from functools import cache

import pytest
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.observer import HttpConnectionProbed
from cluster.observe.fold.fold import fold
from cluster.observe.view.model import OBSERVER
from tests.system.truth.judges.owner_checks import BAR, panel_text
from tests.tui.tabs.overview.simulated import InspectedCluster, SimulatedCluster, figures
from tui.panels.ring.summary import summarise_cluster
from tui.scene import Scene
from tui.tabs.registry import paint_screen

pytestmark = pytest.mark.slow

PODS = tuple(f"masterless-{number}" for number in range(3))
ZONED = tuple(f"db-eu-west-1{zone}-0{number}" for zone in "abc" for number in (1, 2))
CITIES = tuple(f"{city}.example.com" for city in ("frankfurt", "amsterdam", "stockholm", "oslo"))
SIZES = (80, 24), (100, 30), (120, 36), (160, 45), (170, 16), (95, 55)


@cache
def failure(names: tuple[str, ...]) -> list[Scene]:
    """Return one scene for each second from the kill of the first node until after its removal."""
    cluster = InspectedCluster(names, nodes=len(names), partitions=64).run(4)
    return [cluster.scene, *(cluster.run(step).scene for step in ("kill n1", *[1] * 23))]


def text_of(scene: Scene, size: tuple[int, int]) -> str:
    return "\n".join(paint_screen("overview", scene, *size).lines())


@pytest.mark.parametrize(("size", "name"), [((160, 45), "masterless-0"), ((80, 24), "m0")])
def test_a_name_is_whole_where_it_fits_and_otherwise_keeps_a_letter(size, name) -> None:
    frame = paint_screen("overview", failure(PODS)[10], *size)
    assert figures(frame, "sees")["masterless-1"] == f"{name} dead"


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("tab", ["overview", "ring", "members", "recovery", "node"])
def test_a_screen_has_one_short_form_of_a_name(tab, size) -> None:
    for scene in failure(CITIES)[4::8]:
        text = "\n".join(paint_screen(tab, replace(scene, selected=CITIES[1]), *size).lines())
        words = set(re.findall(r"\bfr?(?:an|a?…)[\w.…]*\w", text))
        assert words or tab == "node"
        assert len(words - {CITIES[0]}) <= 1


@pytest.mark.parametrize("size", [(120, 36), (160, 45)])
def test_events_shortens_all_names_instead_of_cutting_a_sentence(size) -> None:
    for scene in failure(ZONED):
        events = panel_text(paint_screen("overview", scene, *size), "6 Events")
        assert "…" not in events
        assert not ("db-eu" in events and re.search(r" [abc]-0", events))


def test_events_has_a_short_sentence_for_a_closed_http_port() -> None:
    scene = failure(CITIES)[4]
    refusal = HttpConnectionProbed(CITIES[0], "refuses connections")
    view = fold(scene.view, [Fact(OBSERVER, 1, 1, scene.now, scene.now, refusal, (), "inferred")])
    events = panel_text(paint_screen("overview", replace(scene, view=view), 120, 36), "6 Events")
    assert re.search("serves no clients|isn't serving *$", events, re.MULTILINE)


@pytest.mark.parametrize("size", [(160, 45), (120, 45)])
def test_the_table_stays_through_a_failure_and_displaces_nothing(size) -> None:
    for second, scene in enumerate(failure(ZONED)):
        frame = paint_screen("overview", scene, *size)
        assert panel_text(frame, "Ownership")
        assert panel_text(frame, "What to do") or second < 8
        assert {"hints", "ops/s", "p99"} <= set(panel_text(frame, "3 Membership").split())
        assert "partitions" not in panel_text(frame, "3 Membership")
        assert panel_text(frame, "4 Messages").count("╎" if second > 8 else "│") >= 5
        assert len(panel_text(frame, "4 Messages").splitlines()) >= 15


@pytest.mark.parametrize("size", [(170, 16), (95, 55)])
def test_a_low_and_a_narrow_window_show_all_four_views(size) -> None:
    for scene in failure(ZONED)[::4]:
        frame = paint_screen("overview", scene, *size)
        assert all(panel_text(frame, title) for title in ("2 Ring", "3 Membership", "4 Messages"))
        assert re.search("Silent.*Converged", panel_text(frame, "5 Recovery"), re.DOTALL)


def test_the_ring_is_amber_after_one_of_three_nodes_is_removed() -> None:
    scene = failure(PODS)[-1]
    summary = summarise_cluster(scene)
    assert summary.move.left == ("masterless-0",)
    assert {summary.status_role, *(arc.role for arc in summary.arcs)} == {"warn"}
    assert "lack a replica" in panel_text(paint_screen("overview", scene, 120, 36), "2 Ring")


def test_the_ring_tab_counts_the_removed_replica() -> None:
    text = "\n".join(paint_screen("ring", failure(PODS)[-1], 160, 45).lines())
    assert "N = 3" in text
    assert "N = 2" not in text


def test_the_ring_tab_has_one_figure_for_a_join() -> None:
    scene = SimulatedCluster(5, partitions=8).run("add", 3).scene
    text = "\n".join(paint_screen("ring", scene, 120, 36).lines())
    assert set(re.findall(r"(\d+) of 24", text)) == {"4"}


def test_the_legend_names_only_the_numbers_of_replicas_that_occur() -> None:
    scene = SimulatedCluster(7, partitions=64, replicas=5).run("kill n2", 2).scene
    assert "have 4 of 5 replicas up" in text_of(scene, (120, 36))


def test_the_forecast_names_no_more_nodes_than_replicas() -> None:
    """One of n2's partitions gains two nodes, because a second replica moves to balance the load."""
    scene = SimulatedCluster(7, partitions=8, profile="interactive").run("kill n2", 5).scene
    assert "its 3 replicas are rebuilt on other nodes" in text_of(scene, (160, 45))


def test_names_without_a_distinct_abbreviation_have_one_number_in_all_panels() -> None:
    names = ("a", *(f"{'x' * 20}{letter}{'x' * 20}" for letter in "ab"))
    frame = paint_screen("overview", failure(names)[0], 120, 36)
    for title in ("2 Ring", "3 Membership"):
        assert re.findall(r"#\d", panel_text(frame, title))[:2] == ["#2", "#3"]


def test_no_copy_is_drawn_for_a_partition_without_a_replica() -> None:
    cluster = SimulatedCluster(3, partitions=2, replicas=1).run("kill n1", 12)
    messages = panel_text(paint_screen("overview", cluster.scene, 170, 50), "4 Messages")
    assert "no reachable replica" in messages
    assert "copy" not in messages


def test_selected_failed_and_new_nodes_keep_their_bars() -> None:
    cluster = SimulatedCluster(10, partitions=64).run(5, "add", 2, "kill n9", 2)
    frame = paint_screen("overview", replace(cluster.scene, selected="n10"), 80, 24)
    names = [bar["name"] for bar in BAR.finditer(panel_text(frame, "2 Ring"))]
    assert names[-3:] == ["n9", "n10", "n11"]
    assert "n8" not in names


def test_a_join_has_one_figure_and_several_sources() -> None:
    text = text_of(InspectedCluster(partitions=64).run(5, "add", 4).scene, (120, 36))
    assert "n6 received 33 of 192 replicas" in text
    assert "replicas from several nodes" in text
    assert "╌ given up" in text
    assert not re.search(r"\d+ (partitions )?(moved|did not move)", text)


@pytest.mark.parametrize("size", SIZES)
def test_the_remark_about_a_hint_is_nearest_to_its_holder(size) -> None:
    remarks = 0
    for scene in failure(ZONED):
        lines = panel_text(paint_screen("overview", scene, *size), "4 Messages").splitlines()
        centres = [name.start() + 2 for name in re.finditer(r"[abc]-0\d", lines[1])]
        for line in lines[2:]:
            if remark := re.search(
                r"(instead of|for) a-01(?= │◀)|(?<=▶│ )(instead of|for) a-01", line
            ):
                assert not any(remark.start() <= x < remark.end() for x in centres), line
            remarks += bool(re.search("(instead of|for) a-01", line))
    assert remarks


def test_a_narrow_matrix_has_distinct_headings() -> None:
    matrix = panel_text(paint_screen("members", failure(ZONED)[0], 80, 24), "Membership views")
    headings = next(line for line in matrix.splitlines()[1:] if "view" in line).split()[-6:]
    assert [each.replace("-", "") for each in headings] == [
        "a01",
        "a02",
        "b01",
        "b02",
        "c01",
        "c02",
    ]
