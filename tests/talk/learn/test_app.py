"""Tests of the interactive tutorial, which press the keys that a reader would press."""

from __future__ import annotations

from pathlib import Path

import pytest

from talk.learn.lesson import open_lessons
from talk.learn.progress import CompletedLessons
from tests.talk.learn.support import short_lesson, tutorial
from tui.action_names import Action
from tui.dashboard.frame_widget import FrameView

WRITE = ("w", *"cat", "enter", *"meow", "enter")


@pytest.mark.slow
async def test_reader_completes_a_lesson_with_the_dashboard_keys(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress") as reader:
        await reader.press("enter")
        await reader.press("w", *"cat", "enter", *"typo", "enter")
        assert reader.state.next_action == "act"
        await reader.press(*WRITE)
        assert reader.state.outcomes[0].is_as_expected
        await reader.press("enter")
        await reader.press("k")
        assert reader.state.next_action == "choose"
        await reader.press("right")
        # The instruction stays hidden until the question is answered.
        assert "Select n3 again" not in reader.screen
        await reader.press("2", "3", "1")
        assert (reader.state.choices[1], reader.app.state.selection.screen) == (0, "overview")
        assert "Select n3 again" in reader.screen
        await reader.press("enter", "k")
        assert reader.state.outcomes[1].is_as_expected
        assert "Two replicas are left." in reader.screen
        for width, height in ((40, 12), (60, 20), (100, 30), (120, 36), (200, 55)):
            lines = reader.app.frame(reader.app.displayed_scene(), width, height).lines()
            assert any("Lesson 1" in line for line in lines)
        await reader.press("enter", "enter")
        assert reader.app.in_menu
    assert CompletedLessons(tmp_path / "progress").names == {short_lesson().progress_id}


@pytest.mark.slow
async def test_enter_accepts_the_key_and_the_value_of_a_step(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress") as reader:
        await reader.press("enter")
        await reader.press("w", "enter")
        assert "enter writes meow" in reader.screen
        await reader.press("enter")
        assert reader.state.outcomes[0].is_as_expected


@pytest.mark.slow
async def test_a_click_chooses_an_answer(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress") as reader:
        await reader.press("enter")
        await reader.press(*WRITE)
        await reader.press("enter")
        for number in (2, 1):
            frame = reader.app.frame(reader.app.displayed_scene(), 80, 24)
            (y,) = (y for y, line in enumerate(frame.lines()) if f"○ {number} " in line)
            hit = frame.click_region_at(40, y)
            assert hit is not None
            reader.app.post_message(FrameView.Chosen(hit, 40))
            await reader.until(lambda index=number - 1: reader.state.choices.get(1) == index)
        assert reader.state.next_action == "act"


@pytest.mark.slow
async def test_lesson_recovers_after_the_wrong_node_is_killed(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress") as reader:
        await reader.press("enter")
        await reader.press("enter")  # Pressing Enter fills in the command that the step asks for.
        assert "enter  Run the command :put cat meow" in reader.screen
        await reader.press("enter")
        await reader.press("enter")
        await reader.press("right", "k")
        assert reader.state.next_action == "rebuild"
        assert "n4" in reader.state.detour
        await reader.press("enter")
        assert (reader.state.current, reader.state.next_action) == (1, "choose")
        await reader.press("up", "k")
        assert reader.state.outcomes[1].is_as_expected
        await reader.press("ctrl+r")
        assert (reader.state.current, reader.state.outcomes) == (0, {})


@pytest.mark.slow
async def test_page_keys_move_through_a_lesson(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress") as reader:
        await reader.press("pagedown")
        assert not reader.app.in_menu
        await reader.press("pagedown")
        assert reader.state.outcomes[0].is_as_expected
        await reader.press("pagedown", "2")
        await reader.press("pageup")
        assert (reader.state.shown, reader.state.showing_result) == (0, True)
        await reader.press("pagedown", "pagedown")
        assert reader.state.outcomes[1].is_as_expected
        await reader.press("pagedown", "pagedown")
        assert reader.app.in_menu
        await reader.press("pageup")
        assert (reader.app.in_menu, reader.state.shown) == (False, 2)


@pytest.mark.slow
async def test_page_key_that_cannot_move_is_answered_and_not_queued(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress") as reader:
        app = reader.app

        def is_answered(action: Action) -> bool:
            app.state.show_notice("")
            app.action_do(action)
            return bool(app.state.notice) and app.state.notice in reader.screen

        app.action_do("run")
        assert is_answered("newer"), "the cluster is starting"
        await reader.press()
        assert (reader.state.next_action, app.state.notice) == ("act", "")
        assert is_answered("older"), "this is the first step"
        assert not is_answered("newer")
        assert is_answered("newer"), "the step is running"
        assert is_answered("older")
        await reader.press()
        assert (reader.state.shown, reader.state.showing_result, app.state.notice) == (0, True, "")
        await reader.press("pagedown")
        assert is_answered("newer"), "the question is open"
        await reader.press("2")
        assert reader.state.next_action == "act"


@pytest.mark.slow
async def test_page_down_does_not_reveal_the_hint_of_a_challenge(tmp_path: Path) -> None:
    challenge = next(each for each in open_lessons() if each.is_challenge)
    async with tutorial(tmp_path / "progress", challenge) as reader:
        await reader.press("enter")
        await reader.press("pagedown")
        assert (reader.state.hint, reader.state.outcomes) == (0, {})
        assert reader.app.state.notice


@pytest.mark.slow
async def test_page_keys_scroll_a_tab_that_scrolls_and_leave_any_other(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress") as reader:
        await reader.press("enter")
        await reader.press("6", "pageup", "pagedown")
        assert reader.app.state.selection.screen == "events"
        await reader.press("2", "pagedown")
        assert (reader.app.state.selection.screen, reader.state.next_action) == ("overview", "act")
        reader.app.action_do("help")
        reader.app.action_do("newer")
        assert reader.app.state.selection.help
        assert reader.state.next_action == "act"


@pytest.mark.slow
async def test_escape_leaves_another_tab_then_the_lesson_then_the_tutorial(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress") as reader:
        await reader.press("enter")
        await reader.press("2", "escape")
        assert (reader.app.state.selection.screen, reader.app.in_menu) == ("overview", False)
        await reader.press("escape")
        assert reader.app.in_menu
        reader.app.perform_action("back")
        assert reader.app.switching


@pytest.mark.slow
async def test_the_arrow_of_a_cued_read_names_its_value(tmp_path: Path) -> None:
    lesson = short_lesson("write cat meow n4\n", "write cat meow n4\nread cat n1\nsleep 1s\n")
    async with tutorial(tmp_path / "progress", lesson) as reader:
        await reader.press("enter")
        await reader.press(*WRITE)
        await reader.press("4")
        await reader.until(lambda: "got " in reader.screen)
        assert "got meow" in reader.screen


@pytest.mark.slow
async def test_footer_drops_a_request_that_the_lesson_has_followed_up(tmp_path: Path) -> None:
    lesson = short_lesson("write cat meow n4", "write cat meow n4\nsleep 1s\nread cat n1")
    async with tutorial(tmp_path / "progress", lesson) as reader:
        await reader.press("enter")
        await reader.press(*WRITE)
        assert reader.state.showing_result
        assert "Wrote" not in reader.screen.splitlines()[-1]


@pytest.mark.slow
async def test_completions_leave_the_card_whole(tmp_path: Path) -> None:
    async with tutorial(tmp_path / "progress") as reader:
        await reader.press("enter")
        await reader.press(*WRITE)
        reader.app.command_line.open_prompt("command")
        reader.app.command_line.paste("delete c")
        border, completions, _ = reader.screen.splitlines()[-3:]
        assert (border[0], completions.strip()) == ("╰", "cat")
        await reader.press(*"at")
        assert reader.screen.splitlines()[-2].strip() == ""
        await reader.press("escape")
