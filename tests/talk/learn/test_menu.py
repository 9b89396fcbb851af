"""Tests that opening the lesson menu doesn't stop the demo's cluster or clear its history."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from talk.learn.menu import DIGITS, LessonMenu
from talk.learn.progress import CompletedLessons
from tests.talk.learn.support import short_lesson
from tests.tui.headless import FakeHands, dashboard, see, see_cluster, see_text, shown
from tui.dashboard.options import DashboardOptions


@pytest.mark.slow
async def test_only_starting_a_lesson_stops_the_demo(tmp_path) -> None:
    lessons = (short_lesson(), replace(short_lesson("quorum", "majority"), number=2))
    menu, injector = LessonMenu(lessons, CompletedLessons(tmp_path / "progress")), FakeHands()
    injector.go.set()
    options = DashboardOptions(screen="events", tutorial=True, lesson_list=lambda: menu)
    app = dashboard(hands=injector, options=options)
    async with app.run_test(size=(80, 24)) as pilot:
        await see_cluster(pilot)
        view = app.feed.view
        await pilot.press("t")
        await see_text(pilot, "Lessons")
        await pilot.press("a", "2", "escape")
        await see(pilot, lambda: "Lessons" not in shown(app))
        assert (injector.done, app.state.selection.screen) == ([], "events")
        assert app.feed.view is view
        await pilot.press("t", "enter")
        await see(pilot, lambda: injector.done == ["stop"])
    assert app.switching
    assert menu.lesson is lessons[1]


def test_digits_form_a_number_while_such_a_lesson_exists(tmp_path) -> None:
    actions = {str(digit % 10): action for action, digit in DIGITS.items()}
    lessons = [replace(short_lesson(), number=n) for n in (*range(1, 11), 16, *range(11, 16))]
    for typed, number in {
        "12": 12,
        "16": 16,
        "10": 10,
        "0": 10,
        "19": 9,
        "123": 3,
        "211": 11,
    }.items():
        menu = LessonMenu(lessons, CompletedLessons(tmp_path / "progress"))
        for digit in typed:
            menu.handle_action(actions[digit])
        assert menu.lesson.number == number
