"""Tests of mouse input and of navigation with the Tab key. Both use the same clickable regions of
the screen.
"""

from __future__ import annotations

import pytest
from textual.events import MouseScrollDown, MouseScrollUp
from textual.pilot import Pilot

from cluster.observe.recording.playback import MARKED_LIVE
from tests.cluster.observe.recording.test_replay import heard, live
from tests.tui.headless import (
    dashboard,
    see,
    see_cluster,
    see_notice,
    see_screen,
    see_text,
    shown,
)
from tests.tui.story import DEAD, KILLED, QUIET
from tui.dashboard.app import MasterlessApp
from tui.dashboard.frame_widget import FrameView
from tui.dashboard.options import DashboardOptions
from tui.dashboard.pointer import NO_WAY_BACK
from tui.draw.frame import Button, ScreenLink, TimeRange
from tui.keymap import SCREENS


async def click(pilot: Pilot[int], text: str, *, last: bool = False) -> None:
    """Click the first or last occurrence of the text."""
    app = pilot.app
    assert isinstance(app, MasterlessApp)
    await see_text(pilot, text)
    rows = shown(app).splitlines()
    places = [(row.index(text), y) for y, row in enumerate(rows) if text in row]
    await pilot.click(FrameView, offset=places[-1 if last else 0])


async def turn(pilot: Pilot[int], step: int, at: tuple[int, int]) -> None:
    """Scroll the mouse wheel by one step."""
    view = pilot.app.query_one(FrameView)
    kind = MouseScrollDown if step > 0 else MouseScrollUp
    x, y = at
    view.post_message(kind(view, x, y, 0, step, 0, False, False, False, x, y))
    await pilot.pause()


@pytest.mark.slow
async def test_tabs_and_footer_actions_are_buttons() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="overview"))
    async with app.run_test(size=(120, 36)) as pilot:
        await click(pilot, "3 Members")
        await see_screen(pilot, "members")
        await see_text(pilot, "replay stages")  # The footer is final once the incident has arrived.
        await see_screen(pilot, "members")
        await click(pilot, "? help", last=True)
        await see(pilot, lambda: app.state.selection.help)
        await click(pilot, "? help", last=True)
        await see(pilot, lambda: not app.state.selection.help)
        await click(pilot, "5 Recovery")
        await see_screen(pilot, "recovery")


@pytest.mark.slow
async def test_the_shared_tab_opens_the_first_hidden_screen() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="overview"))
    async with app.run_test(size=(80, 30)) as pilot:
        await click(pilot, "6-0 More")
        await see_screen(pilot, "events")


@pytest.mark.slow
async def test_click_on_the_timeline_seeks_and_click_on_live_returns() -> None:
    app = live()
    async with app.run_test(size=(120, 36)) as pilot:
        await heard(pilot, app)
        await see_cluster(pilot)
        line = app.feed.playback.status(app.feed.live_time())
        frame = app.frame(app.displayed_scene(), 120, 36)
        hit = max((h for h in frame.hits if isinstance(h.target, TimeRange)), key=lambda h: h.width)
        middle = hit.x + hit.width // 2
        await pilot.click(FrameView, offset=(middle, 34))
        await see_text(pilot, "FROZEN")
        half = (line.begin + line.end) // 2
        assert (
            abs(app.displayed_scene().now - half) <= (line.end - line.begin) // (hit.width - 1) + 1
        )
        before = app.displayed_scene().now
        await turn(pilot, -1, (middle, 34))
        assert app.displayed_scene().now < before
        await click(pilot, "FROZEN")
        await see_text(pilot, "● LIVE")


@pytest.mark.slow
async def test_wheel_selects_nodes_and_scrolls_the_log_and_help() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="overview"))
    async with app.run_test(size=(80, 24)) as pilot:
        await see_screen(pilot, "overview")
        await turn(pilot, 1, (10, 6))
        await see(pilot, lambda: app.state.selection.selected == "n1")
        await pilot.press("6")
        await see_screen(pilot, "events")
        await see_cluster(pilot)
        # With a filter, similar log lines aren't merged, so the log is long enough to scroll.
        await pilot.press("slash", "n", "enter")
        await see(pilot, lambda: "n4" in shown(app).splitlines()[21])
        newest = shown(app).splitlines()[21]
        await turn(pilot, -1, (10, 6))
        await see(pilot, lambda: shown(app).splitlines()[21] != newest)
        assert app.state.selection.scroll == 3
        for _ in range(500):
            app.perform_action("older")
        top = app.state.selection.scroll
        app.perform_action("older")
        assert app.state.selection.scroll == top, "the wheel must not run past the first line"
        for _ in range(500):
            app.perform_action("newer")
        await see(pilot, lambda: shown(app).splitlines()[21] == newest)
        await pilot.press("question_mark")
        await see(pilot, lambda: app.state.selection.help)
        await see_cluster(pilot)
        assert "more lines below" in shown(app)
        for _ in range(30):
            await turn(pilot, 1, (10, 6))
        await see(pilot, lambda: "more line" not in shown(app))


@pytest.mark.slow
async def test_tab_selects_a_link_enter_follows_it_and_backspace_returns() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="overview"))
    async with app.run_test(size=(120, 36)) as pilot:
        await see_text(pilot, "n4")
        await pilot.press("tab")
        await see_notice(pilot)
        await pilot.press("tab", "tab", "shift+tab", "enter")
        await see(pilot, lambda: app.state.selection.screen != "overview")
        await pilot.press("backspace")
        await see_screen(pilot, "overview")
        await pilot.press("backspace")
        await see_text(pilot, NO_WAY_BACK)


@pytest.mark.slow
async def test_escape_returns_from_a_jump_to_the_live_picture() -> None:
    app = live()
    async with app.run_test(size=(120, 36)) as pilot:
        await heard(pilot, app)
        await see_cluster(pilot)
        frame = app.frame(app.displayed_scene(), 120, 36)
        jump = next(
            hit
            for hit in frame.hits
            if isinstance(hit.target, ScreenLink) and hit.target.at > KILLED
        )
        await pilot.click(FrameView, offset=(jump.x, jump.y))
        await see_screen(pilot, "messages")
        await see_text(pilot, "FROZEN")
        await pilot.press("escape")
        await see_screen(pilot, "overview")
        await see_text(pilot, "● LIVE")


@pytest.mark.slow
async def test_every_screen_has_a_button_and_a_link() -> None:
    app = dashboard(DEAD)
    async with app.run_test(size=(120, 36)) as pilot:
        await see_text(pilot, "n4")
        for screen in SCREENS:
            app.perform_action(screen)
            frame = app.frame(app.displayed_scene(), 120, 36)
            assert any(isinstance(hit.target, Button) for hit in frame.hits), screen
            assert frame.link_regions(), screen


@pytest.mark.slow
async def test_help_overlay_blocks_clicks_on_the_screen_below() -> None:
    app = dashboard(QUIET)
    async with app.run_test(size=(80, 24)) as pilot:
        await see_text(pilot, "n4")
        app.perform_action("help")
        frame = app.frame(app.displayed_scene(), 80, 24)
        assert {hit.y for hit in frame.hits} == {23}


@pytest.mark.slow
async def test_user_mark_is_labelled_and_added_to_the_timeline() -> None:
    app = live()
    async with app.run_test(size=(120, 36)) as pilot:
        await heard(pilot, app)
        await see_cluster(pilot)
        await pilot.press("m")
        await see_text(pilot, ":mark")
        await pilot.press(*"here", "enter")
        await see_text(pilot, MARKED_LIVE)
        assert [mark.label for mark in app.feed.playback.timeline.marks if mark.kind == "user"] == [
            "here"
        ]
        await pilot.press("left_square_bracket", "right_square_bracket")
        await see_text(pilot, "FROZEN")
        await see_text(pilot, "here")


@pytest.mark.slow
async def test_recovery_tab_selects_a_stage_and_opens_its_chart_and_its_messages() -> None:
    app = dashboard(DEAD, options=DashboardOptions(screen="recovery"))
    async with app.run_test(size=(80, 24)) as pilot:
        await see_text(pilot, "╭ Keep hints")
        await pilot.press("left")
        await see_text(pilot, "╭ Dead")
        await pilot.press("pagedown")
        await see_text(pilot, "Stages")
        await click(pilot, "Silent")
        await see_text(pilot, "╭ Silent")
        await pilot.press("f")
        await see_screen(pilot, "messages")
        await pilot.press("backspace")
        await see_text(pilot, "╭ Silent")
        await pilot.press("escape")
        await see_text(pilot, "╭ Keep hints")
