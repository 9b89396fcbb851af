"""Tests of the dashboard's command line and filter prompt."""

from __future__ import annotations

import pytest
from textual.events import Key

from cluster.observe.recording.playback import EARLIEST_MOMENT
from tests.tui.headless import (
    FakeHands,
    dashboard,
    letters,
    see,
    see_cluster,
    see_notice,
    see_screen,
    see_text,
    shown,
)
from tests.tui.story import DEAD
from tui.dashboard.frame_widget import FrameView
from tui.dashboard.options import DashboardOptions
from tui.explain.time_of_day import format_clock


@pytest.mark.slow
async def test_command_is_typed_completed_and_executed() -> None:
    app = dashboard(DEAD)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        await pilot.press("colon", "m", "e")
        await see_text(pilot, ":me")
        await pilot.press("tab", "enter")
        await see_screen(pilot, "members")
        await pilot.press("colon", *letters("node n2"), "enter")
        await see_screen(pilot, "node")
        assert app.state.selection.selected == "n2"


@pytest.mark.slow
async def test_letters_in_a_command_do_not_trigger_shortcuts() -> None:
    hands = FakeHands()
    app = dashboard(hands=hands)
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("down", "colon", *letters("q k 3 a"))
        await see_text(pilot, ":q k 3 a")
        assert app.state.selection.screen == "ring"
        await pilot.press("escape")
        await see_text(pilot, "k kill")
        assert hands.done == []


@pytest.mark.slow
async def test_fault_command_needs_no_selected_node() -> None:
    hands = FakeHands()
    hands.go.set()
    app = dashboard(hands=hands)
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("colon", *letters("kill n3"), "enter")
        await see(pilot, lambda: hands.done == ["kill n3"])
        await pilot.press("colon", *letters("kill n9"), "enter")
        await see_notice(pilot, "'n9'")
        assert hands.done == ["kill n3"]


@pytest.mark.slow
async def test_filter_applies_while_typed_and_persists_across_screens() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="events"))
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        everything = shown(app).splitlines()[4:-2]
        await pilot.press("slash", *"n4")
        await see(pilot, lambda: app.displayed_scene().filter == "n4")
        await see_cluster(pilot)
        assert shown(app).splitlines()[4:-2] != everything
        rows = [
            line for line in shown(app).splitlines()[2:-2] if line[0] == "│" and line.strip("│ ")
        ]
        assert rows
        assert all("n4" in row for row in rows)
        await pilot.press("enter")
        await see_text(pilot, "demo   /n4")
        await pilot.press("1")
        await see_screen(pilot, "overview")
        await see_text(pilot, "demo   /n4")
        await pilot.press("escape")
        await see(pilot, lambda: app.displayed_scene().filter == "")
        assert app.state.selection.filter == ""


@pytest.mark.slow
async def test_escape_in_the_filter_prompt_clears_the_filter() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="events"))
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        await pilot.press("slash", "x", "q", "escape")
        await see(pilot, lambda: app.displayed_scene().filter == "")
        assert app.state.selection.filter == ""


@pytest.mark.slow
async def test_at_command_seeks_to_a_time() -> None:
    app = dashboard(DEAD)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        moment = format_clock(app.displayed_scene(), DEAD - 2_000_000)
        await pilot.press("colon", *letters(f"at {moment}"), "enter")
        await see_text(pilot, f"FROZEN  {moment}")
        await pilot.press("colon", *letters("live"), "enter")
        await see(pilot, lambda: "FROZEN" not in shown(app))


@pytest.mark.slow
async def test_glyphs_command_applies_at_once() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="overview"))
    async with app.run_test(size=(120, 36)) as pilot:
        await see_text(pilot, "✕ 4 of 5 alive")
        await pilot.press("colon", *letters("glyphs ascii"), "enter")
        await see_text(pilot, "x 4 of 5 alive")


@pytest.mark.slow
async def test_theme_mono_command_removes_colour() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="overview"))
    async with app.run_test(size=(120, 36)) as pilot:
        await see_text(pilot, "✕ 4 of 5 alive")
        assert app.state.appearance.colour_depth == "truecolor"
        await pilot.press("colon", *letters("theme mono"), "enter")
        await see(pilot, lambda: app.state.appearance.colour_depth == "none")
        styles = [s.style for s in app.query_one(FrameView).render_line(1)]
        assert all(style and style.color and style.color.is_default for style in styles)
        await pilot.press("colon", *letters("theme dark"), "enter")
        await see(pilot, lambda: app.state.appearance.colour_depth == "truecolor")


@pytest.mark.slow
async def test_key_immediately_after_a_command_is_a_shortcut() -> None:
    app = dashboard(DEAD)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        for key in ("colon", *"members", "enter", "1"):
            app.post_message(Key(key, {"colon": ":", "enter": "\r"}.get(key, key)))
        await see_screen(pilot, "overview")
        assert app.state.selection.screen == "overview"


@pytest.mark.slow
async def test_successful_command_clears_the_previous_error() -> None:
    app = dashboard(DEAD)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        for wrong, expected in (("node n99", "'n99'"), ("at 25:00", "25:00")):
            await pilot.press("colon", *letters(wrong), "enter")
            await see(pilot, lambda expected=expected: expected in shown(app).splitlines()[-1])
            await pilot.press("colon", *letters("theme light"), "enter")
            await see(pilot, lambda expected=expected: expected not in shown(app).splitlines()[-1])
        moment = format_clock(app.displayed_scene(), app.displayed_scene().now, 0)
        await pilot.press("colon", *letters("at 00:00:01"), "enter")
        await see_text(pilot, EARLIEST_MOMENT)
        await pilot.press("colon", *letters(f"at {moment}"), "enter")
        await see(pilot, lambda: EARLIEST_MOMENT not in shown(app))


@pytest.mark.slow
async def test_command_keeps_the_notice_of_a_pending_fault() -> None:
    hands = FakeHands()
    app = dashboard(hands=hands)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        await pilot.press("colon", *letters("kill n3"), "enter")
        killing = await see_notice(pilot, "n3")
        before = app.state.appearance
        await pilot.press("colon", *letters("theme light"), "enter")
        await see(pilot, lambda: killing in shown(app) and app.state.appearance != before)
        hands.go.set()


@pytest.mark.slow
async def test_line_feed_submits_a_line_like_enter() -> None:
    app = dashboard(DEAD)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_cluster(pilot)
        await pilot.press("colon", *letters("members"), "ctrl+j")
        await see_screen(pilot, "members")
        await pilot.press("9", "slash", *letters("room"), "ctrl+j")
        await see(
            pilot,
            lambda: not app.keys.inspector.is_prompt_open and app.keys.inspector.seen.key == "room",
        )
