"""Tests that the charts show an outage and its faults as the simulator ran them."""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.config import MS, SECOND
from cluster.observe.view.key_operation import pending_operation
from cluster.observe.view.model import TimelineMark
from cluster.sim.interactive.manual_requests import ManualRequest
from cluster.values.key_requests import KeyRequest
from cluster.values.members import NodeId
from tests.tui.story import QUIET, scene_at
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.draw.frame import Frame, style_by_id
from tui.own_requests import OwnRequests
from tui.scene import Scene
from tui.tabs.metrics import plot_pane
from tui.tabs.metrics.plot_contents import build_charts
from tui.tabs.metrics.screen import paint

pytestmark = pytest.mark.slow

SIZES = [(80, 24), (120, 36), (200, 55)]


@pytest.fixture(scope="module")
def outage() -> Scene:
    """The only master is down for six seconds."""
    cluster = SimulatedCluster(3, architecture="single", answers_per_s=20)
    return cluster.run(3, "kill n1", 6, "start n1", 5).scene


def curve_cells(frame: Frame) -> dict[tuple[int, int], tuple[str, str]]:
    return {
        (x, y): (char, style_by_id(frame.inks[y][x]).fg)
        for y, row in enumerate(frame.chars)
        for x, char in enumerate(row)
        if "⠁" <= char <= "⣿" or (char == "×" and x < len(row) - plot_pane.RIGHT - 2)
    }


def test_the_areas_add_up_to_the_totals_of_the_clients(outage: Scene) -> None:
    chart, load = build_charts(outage)["answers"], outage.view.load
    assert load is not None
    seconds = chart.span_us / SECOND / len(chart.lines[0].values)
    saved, failed = (sum(filter(None, line.values)) * seconds for line in chart.lines)
    assert load.acknowledged - 30 <= saved <= load.acknowledged  # The last slot is incomplete.
    assert failed == pytest.approx(load.failed + load.maybe, abs=1)
    assert failed > 50


@pytest.mark.parametrize("size", SIZES)
def test_an_outage_is_labelled_between_its_markers(outage: Scene, size: tuple[int, int]) -> None:
    lines = paint(outage, *size).lines()
    killed, started = lines[3].index("✕"), lines[3].index("◌")
    for label in ("(write|none) saved", "(request|none) completed"):
        (row,) = [line for line in lines if re.search(label, line)]
        bracket = row.index("├"), row.rindex("┤")
        assert killed <= bracket[0] < bracket[1] <= started + (started - killed) // 3
        assert bracket[1] - bracket[0] > (started - killed) // 2


@pytest.mark.parametrize("size", SIZES)
def test_markers_change_no_data(outage: Scene, size: tuple[int, int]) -> None:
    unmarked = replace(outage, view=replace(outage.view, marks=()))
    assert curve_cells(paint(outage, *size)) == curve_cells(paint(unmarked, *size))


@pytest.mark.parametrize("size", SIZES)
def test_no_failure_is_drawn_before_its_fault(outage: Scene, size: tuple[int, int]) -> None:
    frame = paint(outage, *size)
    first = min(x for (x, _), (_, role) in curve_cells(frame).items() if role == "bad")
    assert 0 <= first - frame.lines()[3].index("✕") <= size[0] // 15


def test_failed_requests_have_their_own_character(outage: Scene) -> None:
    cells = set(curve_cells(paint(outage, 80, 24)).values())
    assert {cell for cell in cells if {"×", "bad"} & set(cell)} == {("×", "bad")}


def test_the_site_draws_the_same_charts(outage: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    expected = curve_cells(paint(outage, 120, 36))
    monkeypatch.setattr(plot_pane, "find_spec", lambda _name: None)
    monkeypatch.setattr(plot_pane, "import_module", None)
    monkeypatch.setattr(plot_pane, "render_curves", plot_pane.render_curves.__wrapped__)
    monkeypatch.setattr(plot_pane, "_render_lines", plot_pane._render_lines.__wrapped__)
    drawn = curve_cells(paint(outage, 120, 36))
    same = [place for place, (_, role) in drawn.items() if expected.get(place, "  ")[1] == role]
    assert len(same) > 0.85 * len(drawn.keys() | expected.keys())


@given(
    st.lists(st.tuples(st.integers(0, 50_000), st.booleans()), max_size=12), st.sampled_from(SIZES)
)
def test_each_label_names_one_marker_and_touches_no_other(
    faults: list[tuple[int, bool]], size: tuple[int, int]
) -> None:
    marks = tuple(
        TimelineMark(
            QUIET - ms * MS,
            "node started" if is_repair else "node killed",
            "heal" if is_repair else "fault",
        )
        for ms, is_repair in faults
    )
    scene = scene_at(QUIET)
    row = paint(replace(scene, view=replace(scene.view, marks=marks)), *size).lines()[3]
    labels = re.findall("✕ node killed [ ─]|[ ─] node killed ✕|[^ ─✕] node started [ ─]|[ ─] node started [^ ─✕]", row)  # fmt: skip
    assert len(labels) == row.count("node")
    assert labels or len(marks) != 1


def test_one_label_covers_the_faults_of_one_command() -> None:
    cluster = SimulatedCluster(answers_per_s=10).run("kill n1", "kill n2", "kill n3", "kill n5", 9)
    text = "".join(paint(cluster.scene, 80, 24).lines())
    assert "✕ 4 nodes killed" in text
    assert "no workload write saved" in text


def test_join_is_not_marked_as_a_failure() -> None:
    scene = SimulatedCluster(answers_per_s=10).run("add", 5).scene
    assert "◌ n6 joins" in "".join(paint(scene, 80, 24).lines())


def test_idle_time_is_no_outage_and_the_legend_is_no_total() -> None:
    cluster = SimulatedCluster(3, background_writes=False)
    write = KeyRequest("put", "cart", "milk", NodeId("n1"))
    cluster.send(ManualRequest(1, write))
    cluster.run(8, "kill n2", "kill n3", 1)
    failed_at = cluster.now
    cluster.send(ManualRequest(2, write))
    own = OwnRequests(finished=(pending_operation(write, failed_at),))
    scene = replace(cluster.run(12).scene, own_requests=own)
    charts = build_charts(scene)
    *before, failure, after = charts["answers"].empty_periods
    assert (failure.role, failure.labels[0]) == ("bad", "no request served")
    assert failed_at - SECOND < failure.began < failure.ended < failed_at + 6 * SECOND
    assert {(each.role, each.labels[0]) for each in (*before, after)} == {("muted", "no requests")}
    text = "".join(paint(scene, 80, 24).lines())
    assert "served 0 now" in text
    assert "each of your writes reads first" in text
