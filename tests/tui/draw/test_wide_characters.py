"""Tests that wide and combining characters occupy the same number of columns in a frame as in a
terminal.
"""

from __future__ import annotations

from random import Random

import pytest
from msgspec.structs import replace
from rich.cells import cell_len

from cluster.observe.view.key_operation import KeyOperation
from cluster.util.text_width import char_width, is_narrow
from cluster.values.members import NodeId
from tests.tui.draw.every_screen import SCREENS, SIZES, paint, scenes
from tui.chrome.prompt import paint_input
from tui.draw.frame import Frame
from tui.draw.panel import fit
from tui.draw.svg import text_runs
from tui.draw.themes import Theme
from tui.draw.wrapping import wrap
from tui.line_editor import TypedLine
from tui.own_requests import OwnRequests

ACCENTED = "e\N{COMBINING ACUTE ACCENT}"


def test_quick_test_accepts_only_characters_of_one_cell() -> None:
    accepted = filter(is_narrow, map(chr, range(0x10000)))
    assert {(char_width(char), cell_len(char)) for char in accepted} == {(1, 1)}


def test_wide_character_takes_two_cells_and_combining_character_none() -> None:
    frame = Frame(8, 1)
    assert frame.text(0, 0, f"日{ACCENTED}") == 3
    frame.text_right(8, 0, "本|")
    assert frame.lines() == [f"日{ACCENTED}  本|"]


@pytest.mark.parametrize(("x", "expected"), [(0, "x 本"), (1, " x本"), (3, "日 x")])
def test_overwriting_one_half_blanks_the_other(x: int, expected: str) -> None:
    frame = Frame(4, 1)
    frame.text(0, 0, "日本")
    frame.text(x, 0, "x")
    assert frame.lines() == [expected]


@pytest.mark.slow
def test_row_keeps_the_width_of_the_frame() -> None:
    random, frame = Random(1), Frame(12, 1)
    pieces = ["a", "─", "日", "🙂", ACCENTED, "\u0301", "\u200d", "❤\ufe0f", "\x1b"]
    for _ in range(2_000):
        text, x = "".join(random.choices(pieces, k=3)), random.randrange(-3, 13)
        picture = Frame(3, 1)
        picture.write_spans(0, 0, [(text, "good")])
        if random.random() < 0.3:
            frame.paste(picture, max(0, x), 0)
        else:
            frame.text(x, 0, text)
        assert cell_len("".join(frame.row_cells(0))) == frame.width, frame.chars


def test_svg_places_text_in_its_cells() -> None:
    frame = Frame(12, 1)
    frame.text(0, 0, f"a日本{ACCENTED} b  |")
    placed = [
        (run.x, run.cells, run.text) for run in text_runs(frame, 0, Theme("truecolor", "dark"))
    ]
    assert placed == [(0, 1, "a"), (1, 4, "日本"), (5, 3, f"{ACCENTED} b"), (10, 1, "|")]


@pytest.mark.parametrize("width", range(3, 12))
def test_shortened_and_wrapped_text_fits(width: int) -> None:
    text = f"put 日本語のキー = caf{ACCENTED} 🙂"
    lines = wrap(text, width)
    assert max(map(cell_len, [fit(text, width), *lines])) <= width
    assert "".join(lines).replace(" ", "") == text.replace(" ", "")


def test_cursor_follows_wide_text() -> None:
    frame = Frame(20, 1)
    paint_input(frame, TypedLine(":", "日" * 30 + "本", 31))
    assert frame.lines()[0].endswith("日本")


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
def test_wide_key_leaves_the_borders_in_place(size: tuple[int, int]) -> None:
    def right_edges(key: str) -> list[list[str]]:
        scene = next(scene for name, scene in scenes().items() if name.startswith("key "))
        assert scene.inspection is not None
        operation = KeyOperation("put", key, key, NodeId("n1"), at=scene.now, outcome="ok")
        inspection = replace(scene.inspection, key=key)
        scene = replace(
            scene,
            followed_key=key,
            inspection=inspection,
            own_requests=OwnRequests(latest=operation),
        )
        return [[row[-1] for row in paint(each, scene, *size).chars] for each in SCREENS]

    for edge in right_edges("日本語" * 30):
        assert not {"", *"日本語"}.intersection(edge)
