"""Tests of the line editor: editing, history and completion."""

from __future__ import annotations

from random import Random

from cluster.observe.view.model import ClusterView
from cluster.values.key_requests import KeyRequest
from tui.actions.commands import parse_command
from tui.chrome.prompt import paint_input
from tui.draw.frame import Frame
from tui.line_editor import HISTORY_MAX, LINE_MAX, LineEditor, TypedLine


def offer(text: str) -> tuple[str, ...]:
    words = ("kill n1", "kill n2", "kill n3", "members")
    return tuple(word for word in words if word.startswith(text))


def at_work(text: str = "") -> LineEditor:
    console = LineEditor(offer)
    console.open(":")
    for character in text:
        console.handle_key(character, character)
    return console


def shown(console: LineEditor) -> str:
    return "closed" if console.line is None else console.line.text


def test_enter_returns_the_line_and_closes_the_editor() -> None:
    console = at_work("live")
    entered = console.handle_key("enter", "\r")
    assert entered is not None
    assert (entered.kind, entered.text) == (":", "live")
    assert console.line is None


def test_characters_are_inserted_at_the_cursor() -> None:
    console = at_work("kil n4")
    for _ in range(3):
        console.handle_key("left", None)
    console.handle_key("l", "l")
    assert shown(console) == "kill n4"
    console.handle_key("ctrl+w", None)
    assert shown(console) == " n4"
    console.handle_key("end", None)
    console.handle_key("backspace", None)
    assert shown(console) == " n"


def test_escape_or_backspace_on_an_empty_line_cancels() -> None:
    console = at_work("x")
    console.handle_key("escape", None)
    assert console.line is None
    console = at_work("x")
    console.handle_key("backspace", None)
    assert shown(console) == ""
    console.handle_key("backspace", None)
    assert console.line is None


def test_up_and_down_browse_the_history_and_restore_the_draft() -> None:
    console = at_work("one")
    console.handle_key("enter", None)
    console.open(":")
    for character in "two":
        console.handle_key(character, character)
    console.handle_key("enter", None)
    console.open(":")
    console.handle_key("t", "t")
    seen = [
        console.handle_key(key, None) or shown(console)
        for key in ("up", "up", "up", "down", "down")
    ]
    assert seen == ["two", "one", "one", "two", "t"]


def test_tab_cycles_through_completions() -> None:
    console = at_work("k")
    seen = [console.handle_key("tab", None) or shown(console) for _ in range(4)]
    assert seen == ["kill n1", "kill n2", "kill n3", "kill n1"]
    console.handle_key("shift+tab", None)
    assert shown(console) == "kill n3"


def test_unique_completion_appends_a_space() -> None:
    console = at_work("mem")
    console.handle_key("tab", None)
    assert shown(console) == "members "


def test_a_filter_is_not_completed_and_has_a_history_of_its_own() -> None:
    console = at_work("kill n1")
    console.handle_key("enter", None)
    console.open("/")
    console.handle_key("k", "k")
    console.handle_key("tab", None)
    console.handle_key("up", None)
    assert shown(console) == "k"


def test_lines_and_histories_are_bounded() -> None:
    console = LineEditor(offer)
    for number in range(HISTORY_MAX + 20):
        console.open(":")
        console.paste(f"{number}\n" * 100)
        assert console.line is not None
        assert len(console.line.text) <= LINE_MAX
        console.handle_key("enter", None)
    assert len(console.history[":"]) == HISTORY_MAX


def test_cursor_stays_within_the_line_for_any_keys() -> None:
    random = Random(7)
    keys = ["left", "right", "home", "end", "backspace", "delete", "tab", "shift+tab", "up", "down",
            "ctrl+w", "ctrl+u", "k", "i", "space", "enter", "f5"]  # fmt: skip
    console = LineEditor(offer)
    for step in range(5_000):
        if console.line is None:
            console.open("/" if step % 3 == 0 else ":")
        key = random.choice(keys)
        console.handle_key(key, key if len(key) == 1 else " " if key == "space" else None)
        line = console.line or TypedLine(":")
        assert 0 <= line.cursor <= len(line.text), (step, key)


def test_special_spaces_and_joiners_are_kept_and_shown() -> None:
    line = at_work("put \xa0a\u200db\x1b\u202e v\u3000").line
    assert line is not None
    assert parse_command(line.text, ClusterView()) == KeyRequest("put", "\xa0a\u200db", "v\u3000")
    frame = Frame(80, 1)
    paint_input(frame, line)
    assert r":put \u00a0a\u200db v\u3000 " in "".join(frame.chars[0])
