"""Tests of the plots screen: its data series, and rendering at every size and in every glyph set."""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.observe.details.metrics import (
    PLOT_TARGET_PREFIX,
    PLOTS,
    PlotName,
    latency_curves,
    message_curves,
    throughput_curves,
)
from cluster.observe.details.node_detail import memory_mb
from cluster.observe.state.rates import complete_slots, current_latency, current_rate
from cluster.observe.view.clients import ClientsView
from cluster.observe.view.model import ClusterView
from cluster.observe.view.trace import FAMILIES, message_counts_by_family
from cluster.protocol.messages import KINDS
from cluster.util.glyphs import GlyphSet, ascii_only
from cluster.values.snapshot import bucket_midpoint_us, duration_bucket_index
from tests.tui.picture import assert_golden_body, assert_known_roles, target_at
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
    with_selection,
)
from tests.tui.tabs.overview.simulated import SimulatedCluster
from tui.dashboard.pacing import precompute_charts
from tui.dashboard.selection import Selection, apply_click, apply_shortcut
from tui.draw.axis import (
    linear_axis,
    linear_axis_for_rows,
    logarithmic_axis,
    logarithmic_axis_for_rows,
)
from tui.draw.frame import style_by_id
from tui.draw.panel import Box
from tui.scene import Scene
from tui.tabs.metrics.plot_contents import build_charts
from tui.tabs.metrics.plot_pane import (
    CurveSegment,
    PlotKind,
    plot_area_width,
    plot_row_for_fraction,
    rasterize_curves,
    render_curves,
    render_pane_curves,
)
from tui.tabs.metrics.screen import paint

MOMENTS = {"quiet": QUIET, "dead": DEAD, "recovered": RECOVERED}


@pytest.mark.slow
@pytest.mark.parametrize(("width", "height"), [(120, 36), (80, 24)])
@pytest.mark.parametrize("moment", MOMENTS)
def test_plots_screen_matches_golden_file(moment: str, width: int, height: int) -> None:
    frame = paint(scene_at(MOMENTS[moment]), width, height)
    assert_golden_body(f"plots-{moment}-{width}x{height}", frame)


@pytest.mark.slow
def test_enlarged_plot_matches_golden_file() -> None:
    scene = with_selection(scene_at(RECOVERED), plot="latency")
    assert_golden_body("plots-latency-120x36", paint(scene, 120, 36))


@pytest.mark.slow
def test_precomputed_charts_are_served_from_the_cache() -> None:
    scene = scene_at(DEAD)
    render_curves.cache_clear()
    precompute_charts(scene, 121, 36)
    misses = render_curves.cache_info().misses
    paint(scene, 121, 36)
    assert render_curves.cache_info().misses == misses > 0


def test_ascii_plots_match_golden_file() -> None:
    frame = paint(replace(scene_at(DEAD), glyphs="ascii"), 80, 24)
    body = frame.lines()[2:-2]
    assert all(ascii_only(line).count("?") == line.count("?") for line in body)
    assert_golden_body("plots-dead-ascii-80x24", frame)


@pytest.mark.slow
@pytest.mark.long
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
    scene = with_selection(replace(scene_at(at, scenario), glyphs=glyphs), plot=plot)
    frame = paint(scene, width, height)
    assert [len(row) for row in frame.chars] == [width] * height
    assert [len(row) for row in frame.inks] == [width] * height
    assert_known_roles(frame)


def test_missing_data_shows_a_message_instead_of_zero() -> None:
    text = "\n".join(paint(Scene(ClusterView(), START), 120, 36).lines())
    for sentence in ("No client requests", "No node has reported its messages yet."):
        assert sentence in text


# --- data series ---------------------------------------------------------------------------------


@pytest.mark.slow
def test_refused_writes_have_no_latency() -> None:
    kills = [f"kill n{number}" for number in range(1, 5)]
    scene = SimulatedCluster(answers_per_s=40).run(3, *kills, 14).scene
    assert any(sample.rates.put_times for sample in scene.view.nodes["n5"].samples[-8:])
    assert current_latency(scene.view.nodes.values(), scene.now, 99, ("put",)) is None


def test_percentiles_cover_the_requests_of_all_nodes() -> None:
    view = view_at(DEAD)
    span = complete_slots(DEAD)
    _, *curves = latency_curves(view, span)
    times: list[float] = []
    for node in view.nodes.values():
        for sample in node.samples:
            if span.end - SECOND < sample.at <= span.end:
                for bucket, count in sample.rates.put_times.items():
                    times += [bucket_midpoint_us(bucket)] * count
    times.sort()
    assert len(times) > 10
    for curve, percent in zip(curves, (50, 99), strict=True):
        assert curve.values[-1] == times[math.ceil(len(times) * percent / 100) - 1] / 1_000


@given(st.integers(0, 10**10))
def test_bucket_error_is_at_most_one_sixteenth(us: int) -> None:
    assert abs(bucket_midpoint_us(duration_bucket_index(us)) - us) <= us / 16
    assert (
        duration_bucket_index(us) <= duration_bucket_index(us + 1) <= duration_bucket_index(us) + 1
    )


@pytest.mark.slow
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


def test_curves_stay_unchanged_until_the_next_slot_completes() -> None:
    view = view_at(DEAD)
    at = complete_slots(DEAD).end + 300_000
    pictures = {
        tuple(c.values for c in message_curves(view, now, complete_slots(now, 60)))
        for now in (at, at + 1, at + 999_999)
    }
    assert len(pictures) == 1


@pytest.mark.slow
def test_throughput_uses_client_counts_and_falls_back_to_node_counts() -> None:
    view = view_at(RECOVERED)
    saved, failed = throughput_curves(view, RECOVERED, complete_slots(RECOVERED))
    assert (saved.word, failed.latest_value) == ("saved", 0)
    alone = throughput_curves(
        replace(view, clients=ClientsView()), RECOVERED, complete_slots(RECOVERED)
    )
    rates = [
        (s.rates.puts + s.rates.gets) * 1e6 / s.interval_us
        for node in view.nodes.values() for s in node.samples
    ]  # fmt: skip
    latest = alone[0].latest_value
    assert latest is not None
    assert 0 < latest <= max(rates) * len(view.nodes)


def test_every_kind_of_message_belongs_to_exactly_one_family() -> None:
    kinds = list(KINDS.values())
    homes = [[word for word, names in FAMILIES if kind in names] for kind in kinds]
    assert [kind for kind, home in zip(kinds, homes, strict=True) if len(home) != 1] == []
    assert message_counts_by_family({"ping": 3, "a kind of tomorrow": 4})[0] == 3
    assert sum(message_counts_by_family({"ping": 3, "a kind of tomorrow": 4})) == 7


# --- rendering -----------------------------------------------------------------------------------


@pytest.mark.slow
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


@given(st.floats(0, 1e9), st.integers(2, 60))
def test_linear_ticks_fall_exactly_on_rows(peak: float, rows: int) -> None:
    axis = linear_axis_for_rows(peak, rows)
    assert axis.high >= peak * 0.998
    assert len(axis.ticks) >= 2
    for tick in axis.ticks:
        row = axis.height_fraction(tick) * (rows - 1)
        assert row == pytest.approx(round(row))


@pytest.mark.slow
@pytest.mark.parametrize("height", range(14, 44, 3))
def test_latency_ticks_are_evenly_spaced(height: int) -> None:
    rows = enumerate(paint(scene_at(DEAD), 160, height).lines())
    ticks = [(y, *found.groups()) for y, row in rows if (found := re.search(r"(\S+) (m?)s ┤", row))]
    powers = [(y, round(math.log10(float(value))) + 3 * (not milli)) for y, value, milli in ticks]
    assert len({(b[0] - a[0], b[1] - a[1]) for a, b in pairwise(powers)}) == 1


@given(st.integers(-2, 2), st.floats(0.01, 1e5), st.integers(2, 60))
def test_logarithmic_ticks_fall_exactly_on_rows(power: int, peak: float, rows: int) -> None:
    axis = logarithmic_axis_for_rows(power, peak, rows)
    assert 10**axis.high >= peak * 0.998
    heights = [axis.height_fraction(tick) * (rows - 1) for tick in axis.ticks]
    assert heights == pytest.approx([n * round(heights[1]) for n in range(len(heights))])


@pytest.mark.parametrize("plot", [None, *PLOTS])
def test_a_healthy_cluster_has_no_red_or_amber_series(plot: PlotName | None) -> None:
    frame = paint(with_selection(scene_at(QUIET), plot=plot), 200, 55)
    roles = {style_by_id(ink).fg for row in frame.inks[2:-2] for ink in row}
    assert roles <= {
        "",
        "accent",
        "good",
        "gossip",
        "plain",
        "muted",
        "faint",
        "border",
        "title",
        "badge",
        "selection",
    }


@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
def test_failures_are_said_to_count_after_retries(size: tuple[int, int]) -> None:
    assert "after retries" in "\n".join(paint(scene_at(DEAD), *size).lines())


@pytest.mark.parametrize("seconds", [3, 6, 12])
def test_curves_use_the_full_width_from_the_first_seconds(seconds: int) -> None:
    scene, box = scene_at(START + seconds * SECOND), Box(0, 0, 60, 16)
    chart = build_charts(scene)["traffic"]
    used = {
        text.column + n
        for text in render_pane_curves(chart, "braille", box)
        for n in range(len(text.text))
    }
    assert used == set(range(plot_area_width(box.width)))
    assert chart.span_us <= seconds * SECOND


def test_the_memory_curve_is_the_sum_of_all_nodes() -> None:
    view = view_at(QUIET)
    megabytes = current_rate(view.nodes.values(), QUIET, memory_mb)
    total = sum(node.samples[-1].resident_bytes for node in view.nodes.values())
    assert megabytes == pytest.approx(total / 1e6, rel=0.05)


# --- keys ----------------------------------------------------------------------------------------


def test_keys_and_clicks_select_and_deselect_a_plot() -> None:
    view = ClusterView()
    selection = apply_shortcut(Selection(), "metrics", view, START)
    assert (selection.screen, selection.plot) == ("metrics", None)
    seen: list[PlotName | None] = []
    for _ in range(4):
        selection = apply_shortcut(selection, "right", view, START)
        seen.append(selection.plot)
    assert seen == [*PLOTS, None]
    selection = apply_shortcut(selection, "left", view, START)
    assert selection.plot == PLOTS[-1]
    assert apply_shortcut(selection, "back", view, START).plot is None
    selection = apply_click(selection, f"{PLOT_TARGET_PREFIX}latency", view)
    assert selection.plot == "latency"
    assert apply_click(selection, f"{PLOT_TARGET_PREFIX}latency", view).plot is None


def test_every_plot_is_a_click_target() -> None:
    frame = paint(scene_at(DEAD), 120, 36)
    targets = dict.fromkeys(target_at(frame, 60, y) for y in range(2, 34))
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


def test_logarithmic_ticks_end_at_the_first_one_above_the_peak() -> None:
    assert logarithmic_axis_for_rows(-1, peak=2_000, rows=8).ticks[-1] == 10_000
