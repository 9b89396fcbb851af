"""Tests of the elements that every screen shares: the tabs, the state indicator, the health summary
(verdict), the timeline and the footer.
"""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from cluster.facts.observer import WatchSampled
from cluster.observe.health.findings import cluster_state
from cluster.observe.health.verdict import brief_verdict, verdict
from cluster.observe.recording.rec_format import RecordedMark, TimelineStatus
from cluster.observe.view.screen_names import SCREEN_TITLES, TAB_DIGITS, ScreenName
from tests.cluster.observe.scenarios import SCENARIOS
from tests.tui.picture import assert_golden_chrome, assert_known_roles, target_at
from tests.tui.story import DEAD, QUIET, SECOND, SUSPECTED, view_at
from tui.chrome.layout import body_box, screen_height_for
from tui.chrome.links import FIGURE
from tui.chrome.painter import paint_chrome
from tui.draw.frame import Button, Frame, TimeRange, style_by_id
from tui.line_editor import TypedLine
from tui.scene import Scene
from tui.sheets.help import paint_help
from tui.sheets.start import paint_startup_screen

SIZES = [(80, 24), (120, 36), (200, 55)]


def chrome(
    size: tuple[int, int], screen: ScreenName = "overview", at: int = DEAD, **fields: Any
) -> Frame:
    frame = Frame(*size)
    paint_chrome(frame, Scene(view_at(at), at, faults="all", **fields), screen)
    assert_known_roles(frame)
    return frame


def timeline(*marks: RecordedMark, **fields: Any) -> TimelineStatus:
    return TimelineStatus(
        DEAD - 60 * SECOND, DEAD, True, marks=marks, **{"following": True, **fields}
    )


@pytest.mark.parametrize("size", SIZES)
def test_chrome_matches_golden_file(size: tuple[int, int]) -> None:
    frames = (chrome(size, at=QUIET), chrome(size), chrome(size, "rooms", frozen=True))
    assert_golden_chrome(f"chrome-{size[0]}x{size[1]}", *frames)


@pytest.mark.parametrize("size", [(1, 1), (3, 3), (12, 4), (40, 12), (80, 29), (80, 30), *SIZES])
def test_the_frame_leaves_the_body_empty(size: tuple[int, int]) -> None:
    box = body_box(*size)
    for fields in ({}, {"notice": "x" * 300}, {"typing": TypedLine(":", completions=("a", "b"))}):
        frame = chrome(size, filter="n3", **fields)
        bottom = box.bottom - ("notice" in fields)  # A long notice may cover the last border.
        assert not any(frame.lines()[box.y : max(box.y, bottom)]) or size[1] < 4


def test_every_number_of_body_rows_has_a_height() -> None:
    assert all(body_box(80, screen_height_for(rows)).height == rows for rows in range(60))


@pytest.mark.slow
@pytest.mark.parametrize("width", [40, 80, 119, 120, 200])
@pytest.mark.parametrize("height", [24, 36])
def test_clicks_reach_every_tab_and_the_open_one_is_named(width: int, height: int) -> None:
    reached: set[ScreenName] = set()
    pending: list[ScreenName] = ["node"]
    while pending:
        screen = pending.pop()
        frame = chrome((width, height), screen)
        assert SCREEN_TITLES[screen] in frame.lines()[0]
        targets = {target_at(frame, x, 0) for x in range(width)}
        opened = {name for name in TAB_DIGITS if Button(name) in targets} - reached
        reached |= opened
        pending += opened
    assert reached == set(TAB_DIGITS)


@pytest.mark.slow
@pytest.mark.parametrize("size", [(110, 24), *SIZES[1:]])
def test_source_architecture_and_filter_are_shown(size: tuple[int, int]) -> None:
    view, now = SCENARIOS["one-master"]()
    frame = Frame(*size)
    paint_chrome(frame, Scene(view, now, source="10.0.0.1:7001,b", filter="n3"), "overview")
    text = "\n".join(frame.lines())
    assert all(part in text for part in ("10.0.0.1:7001 +1", "failover", "/n3", "LIVE"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("scenario", "state"),
    [
        ("empty", "NO DATA"), ("starting", "STARTING"), ("joining", "STARTING"), ("quiet", "HEALTHY"),
        ("dead", "DEGRADED"), ("back", "RECOVERING"), ("recovered", "HEALTHY"),
        ("just-cut-off", "NETWORK SPLIT"), ("split", "NETWORK SPLIT"), ("two-masters", "SPLIT BRAIN"),
        ("one-of-three-left", "UNAVAILABLE"), ("single-master-dead", "UNAVAILABLE"),
        ("audit-failed", "DATA LOSS"), ("reports-ended", "NO DATA"),
    ],
)  # fmt: skip
def test_the_state_follows_from_the_findings(scenario: str, state: str) -> None:
    assert cluster_state(*SCENARIOS[scenario]()) == state


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_the_verdict_fits_and_has_few_figures(scenario: str) -> None:
    for width in (61, 101):
        text = brief_verdict(*SCENARIOS[scenario](), width).text
        assert 0 < len(text) <= width, text
        assert len(FIGURE.findall(text)) <= 3, text


def test_the_main_fact_is_bold() -> None:
    frame = chrome((120, 36))
    cells = zip(frame.chars[1], map(style_by_id, frame.inks[1]), strict=True)
    assert "".join(c for c, ink in cells if ink.bold and ink.bg == "warn.bg") == "n4 was killed."


def test_marks_are_labelled_and_a_notice_leaves_the_timeline_alone() -> None:
    killed = DEAD - 30 * SECOND
    line = timeline(
        RecordedMark(killed, "first", "fault"),
        RecordedMark(killed + SECOND, "second", "dead"),
        RecordedMark(DEAD, "last", "key"),
    )
    frame = chrome((120, 36), timeline=line)
    row = frame.lines()[-2]
    assert all(part in row for part in ("✕ first ", " last ◆"))
    assert target_at(frame, row.index("first"), 34) == TimeRange(killed, killed)
    noticed = chrome((120, 36), timeline=line, notice="A notice").lines()
    assert noticed[-2] == row
    assert "A notice" in noticed[-1]
    assert "q quit" in noticed[-1]


@pytest.mark.parametrize("size", SIZES)
def test_slow_replay_is_labelled(size: tuple[int, int]) -> None:
    def text(pace: str, *, is_slow: bool) -> str:
        line = timeline(following=False, playing=True, pace=pace, is_slow=is_slow)
        return "\n".join(chrome(size, timeline=line, frozen=True).lines())

    assert "SLOW REPLAY ¼×" in text("¼×", is_slow=True)
    assert "SLOW" not in text("2×", is_slow=False)


@pytest.mark.slow
@pytest.mark.parametrize("size", [(1, 1), (5, 4), (40, 12), *SIZES])
def test_the_help_and_the_start_screen_paint_at_any_size(size: tuple[int, int]) -> None:
    scene = Scene(view_at(QUIET), QUIET, faults="all")
    assert_known_roles(paint_startup_screen(scene, *size, "a long stage " * 12, 5))
    for screen in SCREEN_TITLES:
        frame = Frame(*size)
        paint_help(frame, scene, screen)
        assert_known_roles(frame)


@pytest.mark.parametrize("size", [(80, 24), (120, 36), (200, 55)])
@pytest.mark.parametrize("notice", ["x" * 300, "word " * 60], ids=["one-word", "many-words"])
def test_a_very_long_notice_leaves_help_and_quit(size: tuple[int, int], notice: str) -> None:
    assert chrome(size, notice=notice).lines()[-1].endswith("? help  q quit")


@pytest.mark.parametrize(
    ("scenario", "fields", "label"),
    [
        ("one-master", {"source": "demo"}, "failover"),
        ("one-master", {"source": "demo", "filter": "n3"}, "/n3"),
        ("quiet", {"source": "192.168.100.200:7001"}, ":7001"),
        ("quiet", {"source": "demo", "frozen": True}, "FROZEN"),
    ],
)
def test_labels_never_displace_the_fifth_tab_at_80_columns(
    scenario: str, fields: dict[str, Any], label: str
) -> None:
    frame = Frame(80, 24)
    paint_chrome(frame, Scene(*SCENARIOS[scenario](), **fields), "overview")
    row = frame.lines()[0]
    assert f"5 {SCREEN_TITLES['recovery']}" in row
    assert label in row
    assert target_at(frame, row.index("…"), 0) == Button("events")


@pytest.mark.slow
def test_the_verdict_of_a_sampled_cluster_counts_sampled_peers() -> None:
    view = view_at(SUSPECTED)
    sampled = replace(view, sample=WatchSampled(100, tuple(view.nodes), 1, 100))
    assert " 4 sampled peers suspect it" in verdict(sampled, SUSPECTED).text


@pytest.mark.parametrize("size", [(60, 18), (80, 24), (120, 36)])
def test_urls_of_a_notice_stay_whole(size: tuple[int, int]) -> None:
    urls = "http://127.0.0.1:39363/", f"http://127.0.0.1:39363/?token={'abcdefghij-' * 2}"
    frame = chrome(size, notice=f"view only: {urls[0]}  control URL: {urls[1]}")
    assert set(urls) <= set(" ".join(frame.lines()).split())
