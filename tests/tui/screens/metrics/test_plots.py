"""Tests of the plots screen: its data series, and rendering at every size and in every glyph set."""

from __future__ import annotations

import math
import re
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts import Fact
from cluster.messages import KINDS
from cluster.values.snapshot import bucket_midpoint_us, duration_bucket_index
from tests.tui.picture import assert_golden_body, assert_known_roles
from tests.tui.screens.overview.simulated import SimulatedCluster
from tests.tui.story import (
    BACK,
    DEAD,
    QUIET,
    RECOVERED,
    SECOND,
    START,
    paused_story,
    scene_at,
    split_story,
    story,
    view_at,
)
from tui.dashboard.pacing import precompute_charts
from tui.dashboard.selection import Selection, apply_click, apply_shortcut
from tui.draw.axis import linear_axis, logarithmic_axis
from tui.draw.frame import Frame, style_by_id
from tui.draw.panel import Box
from tui.glyphs import GlyphSet, ascii_only
from tui.scene import Scene
from tui.screens.metrics.plot_contents import CHARTS
from tui.screens.metrics.plot_pane import (
    LEFT,
    CurveSegment,
    PlotKind,
    paint_pane,
    plot_area_width,
    plot_row_for_fraction,
    rasterize_curves,
    render_curves,
    render_pane_curves,
)
from tui.screens.metrics.screen import paint
from tui.status.details.metrics import (
    MEMORY,
    PLOT_TARGET_PREFIX,
    PLOTS,
    PlotName,
    axis_end_us,
    convergence_seconds_series,
    gauge_curves,
    latency_curves,
    membership_changes,
    throughput_curves,
    time_axis_span_us,
    traffic_curves,
    traffic_unit,
)
from tui.view.model import ClusterView
from tui.view.trace import FAMILIES, message_counts_by_family

MOMENTS = {"quiet": QUIET, "dead": DEAD, "recovered": RECOVERED}


@pytest.mark.parametrize(("width", "height"), [(120, 36), (80, 24)])
@pytest.mark.parametrize("moment", MOMENTS)
@pytest.mark.wording
def test_plots_screen_matches_golden_file(moment: str, width: int, height: int) -> None:
    frame = paint(scene_at(MOMENTS[moment]), width, height)
    assert_golden_body(f"plots-{moment}-{width}x{height}", frame)


@pytest.mark.parametrize("plot", PLOTS)
@pytest.mark.wording
def test_enlarged_plot_matches_golden_file(plot: PlotName) -> None:
    scene = replace(scene_at(RECOVERED), plot=plot)
    assert_golden_body(f"plots-{plot}-120x36", paint(scene, 120, 36))


def test_precomputed_charts_are_served_from_the_cache() -> None:
    scene = scene_at(DEAD)
    render_curves.cache_clear()
    precompute_charts(scene, 120, 36)
    misses = render_curves.cache_info().misses
    paint(scene, 120, 36)
    assert render_curves.cache_info().misses == misses > 0


@pytest.mark.wording
def test_ascii_plots_match_golden_file() -> None:
    frame = paint(replace(scene_at(DEAD), glyphs="ascii"), 80, 24)
    body = frame.lines()[2:-2]
    assert all(ascii_only(line).count("?") == line.count("?") for line in body)
    assert_golden_body("plots-dead-ascii-80x24", frame)


@pytest.mark.slow
@given(
    st.integers(1, 220),
    st.integers(1, 70),
    st.sampled_from([story, paused_story, split_story]),
    st.sampled_from([START, QUIET, DEAD, BACK, RECOVERED]),
    st.sampled_from([None, *PLOTS]),
    st.sampled_from(["braille", "block", "ascii"]),
)
def test_frame_has_the_requested_size_at_any_time(
    width: int,
    height: int,
    scenario: Callable[[], tuple[Fact, ...]],
    at: int,
    plot: PlotName | None,
    glyphs: GlyphSet,
) -> None:
    scene = replace(scene_at(at, scenario), plot=plot, glyphs=glyphs)
    frame = paint(scene, width, height)
    assert [len(row) for row in frame.chars] == [width] * height
    assert [len(row) for row in frame.inks] == [width] * height
    assert_known_roles(frame)


@pytest.mark.wording
def test_missing_data_shows_a_message_instead_of_zero() -> None:
    text = "\n".join(paint(Scene(ClusterView(), START), 120, 36).lines())
    for sentence in (
        "No client requests to show yet.",
        "No node has reported its traffic yet.",
        "No membership change",
    ):
        assert sentence in text


# --- data series ---------------------------------------------------------------------------------


@pytest.mark.slow
def test_refused_writes_have_no_latency() -> None:
    kills = [f"kill n{number}" for number in range(1, 5)]
    scene = SimulatedCluster(answers_per_s=40).run(3, *kills, 14).scene
    assert any(sample.rates.put_times for sample in scene.view.nodes["n5"].samples[-8:])
    curves = latency_curves(scene.view, scene.now, 60, "put")
    assert [curve.latest_value for curve in curves] == [None] * 3


def test_percentiles_cover_the_requests_of_all_nodes() -> None:
    view = view_at(DEAD)
    curves = latency_curves(view, DEAD, 60, "put")
    assert [curve.word for curve in curves] == ["p99", "p95", "p50"]
    begin, end = axis_end_us(DEAD, 60) - SECOND, axis_end_us(DEAD, 60)
    times: list[float] = []
    for node in view.nodes.values():
        for sample in node.samples:
            if begin <= sample.at < end:
                for bucket, count in sample.rates.put_times.items():
                    times += [bucket_midpoint_us(bucket)] * count
    times.sort()
    assert len(times) > 10
    for curve, percent in zip(curves, (99, 95, 50), strict=True):
        assert curve.values[-1] == times[(len(times) - 1) * percent // 100] / 1_000


@given(st.integers(0, 10**10))
def test_bucket_error_is_at_most_one_sixteenth(us: int) -> None:
    assert abs(bucket_midpoint_us(duration_bucket_index(us)) - us) <= us / 16
    assert (
        duration_bucket_index(us) <= duration_bucket_index(us + 1) <= duration_bucket_index(us) + 1
    )


@pytest.mark.wording
def test_missing_histograms_are_not_reported_as_no_requests() -> None:
    view = view_at(QUIET)
    older = {
        name: replace(node, samples=tuple(
            replace(s, rates=replace(s.rates, put_times={}, get_times={})) for s in node.samples
        ))
        for name, node in view.nodes.items()
    }  # fmt: skip
    scene = replace(scene_at(QUIET), view=replace(view, nodes=older))
    text = "\n".join(paint(scene, 120, 36).lines())
    assert "These nodes don't report latency histograms." in text
    assert "Memory" in text


@pytest.mark.parametrize("size", [(120, 36), (150, 50), (80, 24)])
@pytest.mark.wording
def test_curve_label_matches_the_value_in_its_table_row(size: tuple[int, int]) -> None:
    text = "\n".join(paint(replace(scene_at(RECOVERED), plot="latency"), *size).lines())
    found: list[str] = re.findall(r"p99 ([0-9.]+ ms)", text)
    assert len(found) >= 2
    assert found[0] == re.findall(r"write p99 ([0-9.]+ ms)", text)[-1]


def test_curves_stay_unchanged_until_the_next_slot_completes() -> None:
    view = view_at(DEAD)
    at = axis_end_us(DEAD, 60) + 300_000
    pictures = {
        tuple(c.values for c in traffic_curves(view, now, 60)) for now in (at, at + 1, at + 999_999)
    }
    assert len(pictures) == 1


def test_throughput_uses_client_counts_and_falls_back_to_node_counts() -> None:
    view = view_at(RECOVERED)
    answered, refused = throughput_curves(view, RECOVERED, 60)
    assert view.load is not None
    assert answered.latest_value == pytest.approx(view.load.successes * 1e6 / view.load.interval_us)
    assert refused.latest_value == 0
    alone = throughput_curves(replace(view, load=None), RECOVERED, 60)
    rates = [
        (s.rates.puts + s.rates.gets) * 1e6 / s.interval_us
        for node in view.nodes.values() for s in node.samples
    ]  # fmt: skip
    latest = alone[0].latest_value
    assert latest is not None
    assert 0 < latest <= max(rates) * len(view.nodes)


def test_traffic_adds_up_to_what_the_nodes_sent() -> None:
    view = view_at(QUIET)
    assert traffic_unit(view) == "bytes"
    curves = traffic_curves(view, QUIET, 1)
    samples = [
        s for node in view.nodes.values() for s in node.samples if s.at < axis_end_us(QUIET, 1)
    ]
    if samples:
        means = {
            name: sum(
                sum(s.bytes_by_family) * 1e6 / s.interval_us for s in node.samples if s in samples
            )
            / max(1, sum(s in samples for s in node.samples))
            for name, node in view.nodes.items()
        }
        total = sum(curve.values[0] or 0 for curve in curves)
        assert total == pytest.approx(sum(means.values()))


@pytest.mark.wording
def test_traffic_falls_back_to_message_counts_without_byte_counts() -> None:
    view = view_at(QUIET)
    light = {
        name: replace(node, samples=tuple(replace(s, bytes_by_family=()) for s in node.samples))
        for name, node in view.nodes.items()
    }
    scene = replace(scene_at(QUIET), view=replace(view, nodes=light))
    text = "\n".join(paint(scene, 120, 36).lines())
    assert "messages/s" in text
    assert "bytes/s between" not in text


def test_every_kind_of_message_belongs_to_exactly_one_family() -> None:
    kinds = list(KINDS.values())
    homes = [[word for word, names in FAMILIES if kind in names] for kind in kinds]
    assert [kind for kind, home in zip(kinds, homes, strict=True) if len(home) != 1] == []
    assert message_counts_by_family({"ping": 3, "a kind of tomorrow": 4})[0] == 3
    assert sum(message_counts_by_family({"ping": 3, "a kind of tomorrow": 4})) == 7


@pytest.mark.wording
def test_change_that_is_still_spreading_is_drawn_separately() -> None:
    view = view_at(DEAD)
    last = replace(view.disagreements[-1], began=DEAD - 2 * SECOND, ended=0, text="n4 is dead")
    view = replace(view, disagreements=(*view.disagreements, last))
    found = membership_changes(view, DEAD)
    assert found[-1].open
    known, spreading = convergence_seconds_series(found, DEAD, time_axis_span_us(found, DEAD), 40)
    assert [value for value in spreading if value is not None] == [2.0]
    assert any(known)
    text = "\n".join(paint(replace(scene_at(DEAD), view=view, plot="agreement"), 120, 36).lines())
    assert "still spreading after 2.0 s: n4 is dead" in text


# --- rendering -----------------------------------------------------------------------------------


@given(st.floats(0, 1), st.integers(4, 60), st.integers(4, 160))
def test_constant_series_is_drawn_on_the_row_of_its_value(
    share: float, rows: int, width: int
) -> None:
    value = round(share * 1_000.0, 1)
    drawn = render_curves(width, rows, 1_000.0, ((value,) * width,), "line", "ascii")
    used = {stroke.row for stroke in drawn}
    assert "".join(stroke.text for stroke in drawn) == "*" * width
    assert used <= {plot_row_for_fraction(value / 1_000.0, rows) + d for d in (-1, 0, 1)}
    assert len(used) == 1


def test_gap_in_the_data_is_a_gap_in_the_curve() -> None:
    values = (5.0,) * 10 + (None,) * 20 + (5.0,) * 10
    drawn = render_curves(40, 9, 10.0, (values,), "line", "ascii")
    assert {stroke.row for stroke in drawn} == {drawn[0].row}
    columns = {stroke.column + place for stroke in drawn for place in range(len(stroke.text))}
    assert not columns & set(range(12, 28))
    assert {2, 37} <= columns


@given(st.lists(st.floats(0.001, 1e9), min_size=1, max_size=20))
def test_axes_have_round_ticks_and_cover_every_value(values: list[float]) -> None:
    for axis in (linear_axis(values), logarithmic_axis(values)):
        assert axis.height_fraction(max(values)) <= 1
        assert axis.height_fraction(axis.ticks[0]) == 0
        assert axis.height_fraction(axis.ticks[-1]) == pytest.approx(1)
        assert list(axis.ticks) == sorted(set(axis.ticks))
    assert linear_axis(values).high >= max(values) * 0.998


def roles_by_column(frame: Frame) -> list[set[tuple[int, str]]]:
    """Return the columns and colour roles that each chart uses."""
    return [
        {
            (x, style_by_id(frame.inks[y][x]).fg)
            for y in range(hit.y + 1, hit.y + hit.height - 1)
            for x in range(hit.x, hit.x + hit.width)
        }
        for hit in frame.hits
        if str(hit.target).startswith(PLOT_TARGET_PREFIX)
    ]


@pytest.mark.parametrize("size", [(120, 36), (100, 30), (200, 55)])
def test_all_charts_share_one_time_axis(size: tuple[int, int]) -> None:
    frame = paint(scene_at(RECOVERED), *size)
    charts = roles_by_column(frame)
    assert len(charts) == len(PLOTS)
    assert len({min(x for x, role in chart if role == "dead") for chart in charts}) == 1
    assert sum(bool(re.search(r"\d\d:\d\d:\d\d", line)) for line in frame.lines()[2:-2]) == 1


@pytest.mark.parametrize("plot", [None, *PLOTS])
def test_a_healthy_cluster_has_no_red_or_amber_series(plot: PlotName | None) -> None:
    frame = paint(replace(scene_at(QUIET), plot=plot), 200, 55)
    roles = {style_by_id(ink).fg for row in frame.inks[2:-2] for ink in row}
    assert roles <= {
        "",
        "accent",
        "good",
        "gossip",
        "muted",
        "faint",
        "border",
        "title",
        "badge",
        "selection",
    }


@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
@pytest.mark.wording
def test_failures_are_said_to_count_after_retries(size: tuple[int, int]) -> None:
    assert "after retries" in "\n".join(paint(scene_at(DEAD), *size).lines())


@pytest.mark.parametrize("seconds", [3, 6, 12])
def test_curves_use_the_full_width_from_the_first_seconds(seconds: int) -> None:
    scene, box = scene_at(START + seconds * SECOND), Box(0, 0, 60, 16)
    chart = CHARTS["traffic"](scene, plot_area_width(box.width))
    lanes = Frame(box.width, box.height)
    paint_pane(lanes, scene, chart, box)
    rows = [
        row for row in lanes.lines() if any(f" {line.word} " in row[40:] for line in chart.lines)
    ]
    assert len(rows) == len(chart.lines)
    assert all(" " not in row[2 + LEFT :][: plot_area_width(box.width)] for row in rows)
    used = {
        text.column + n
        for text in render_pane_curves(replace(chart, has_lanes=False), "braille", box)
        for n in range(len(text.text))
    }
    assert used == set(range(plot_area_width(box.width)))
    assert chart.span_us <= seconds * SECOND


def test_the_memory_curve_is_the_sum_of_all_nodes() -> None:
    view = view_at(QUIET)
    (curve,) = gauge_curves(view, QUIET, 60, MEMORY)
    total = sum(node.samples[-1].resident_bytes for node in view.nodes.values())
    assert curve.latest_value == pytest.approx(total, rel=0.05)


def test_a_wide_terminal_lists_the_metrics_beside_an_enlarged_chart() -> None:
    frame = paint(replace(scene_at(DEAD), plot="traffic"), 200, 55)
    assert {frame.target_at(5, y) for y in range(2, 53)} >= {
        PLOT_TARGET_PREFIX + name for name in PLOTS
    }


# --- keys ----------------------------------------------------------------------------------------


def test_keys_and_clicks_select_and_deselect_a_plot() -> None:
    view = ClusterView()
    selection = apply_shortcut(Selection(), "plots", view, START)
    assert (selection.screen, selection.plot) == ("plots", None)
    seen: list[PlotName | None] = []
    for _ in range(5):
        selection = apply_shortcut(selection, "right", view, START)
        seen.append(selection.plot)
    assert seen == [*PLOTS, None]
    selection = apply_shortcut(selection, "left", view, START)
    assert selection.plot == PLOTS[-1]
    assert apply_shortcut(selection, "back", view, START).plot is None
    selection = apply_click(selection, f"{PLOT_TARGET_PREFIX}traffic", view)
    assert selection.plot == "traffic"
    assert apply_click(selection, f"{PLOT_TARGET_PREFIX}traffic", view).plot is None


def test_every_plot_is_a_click_target() -> None:
    frame = paint(scene_at(DEAD), 120, 36)
    targets = dict.fromkeys(frame.target_at(60, y) for y in range(2, 34))
    assert list(targets) == [PLOT_TARGET_PREFIX + name for name in PLOTS]


@pytest.mark.parametrize("kind", ["line", "stem"])
def test_charts_without_plotext_fill_the_same_cells_within_one(kind: PlotKind) -> None:
    wave = tuple(None if 20 < x < 26 else 50 + 60 * math.sin(x / 5) for x in range(50))
    arguments = (50, 10, 100.0, (wave, (8.0,) * 50), kind, "braille")

    def cells(segments: tuple[CurveSegment, ...]) -> set[tuple[int, int, int]]:
        return {(s.column + x, s.row, s.curve) for s in segments for x in range(len(s.text))}

    ours, theirs = cells(rasterize_curves(*arguments)), cells(render_curves(*arguments))
    for these, those in ((ours, theirs), (theirs, ours)):
        for x, y, curve in these:
            assert any(c == curve and abs(a - x) <= 1 and abs(b - y) <= 1 for a, b, c in those)
    assert len(ours & theirs) > 0.85 * len(ours | theirs)


@pytest.mark.wording
def test_narrow_curve_labels_keep_their_percentile() -> None:
    text = "\n".join(paint(replace(scene_at(RECOVERED), plot="latency"), 40, 12).lines())
    assert re.findall(r"([wr])\S+ (p\d\d)", text) == [("w", "p99"), ("w", "p50"), ("r", "p99")]
