"""Tests that the web page that mirrors the slides receives only the screen rows that changed."""

from __future__ import annotations

from random import Random

from msgspec import json

from talk.pictures.svg import (
    CELLS_MAX,
    SvgCanvas,
    SvgUpdate,
    encode_update,
    update_decoder,
)
from tui.draw.frame import Frame
from tui.draw.svg import TextRun, background_hex, text_runs
from tui.draw.themes import Theme

THEME = Theme("truecolor")


def drawn(frame: Frame, *rows: int) -> SvgUpdate:
    """Return an update with the given rows of a frame, or with all rows by default."""
    changes = {y: list(text_runs(frame, y, THEME)) for y in rows or range(frame.height)}
    return SvgUpdate(frame.width, frame.height, background_hex("dark"), "a slide", changes)


def test_update_is_length_prefixed() -> None:
    frame = Frame(9, 2)
    frame.text(1, 1, "a <b>", "suspect", bold=True)
    bytes_ = encode_update(drawn(frame))
    assert int.from_bytes(bytes_[:4], "big") == len(bytes_) - 4
    changes = update_decoder.decode(bytes_[4:])
    assert changes.rows[0] == []
    assert changes.rows[1][0].text == "a <b>"
    assert (changes.rows[1][0].x, changes.rows[1][0].cells, changes.rows[1][0].bold) == (1, 5, True)


def test_viewer_gets_all_rows_changed_since_its_version() -> None:
    canvas, frame = SvgCanvas(), Frame(10, 3)
    canvas.apply(drawn(frame))
    assert set(update_decoder.decode(canvas.since(0)).rows) == {0, 1, 2}
    assert update_decoder.decode(canvas.since(1)).rows == {}
    for y in (1, 2):
        frame.text(0, y, f"row {y}")
        canvas.apply(drawn(frame, y))
    assert set(update_decoder.decode(canvas.since(2)).rows) == {2}
    assert set(update_decoder.decode(canvas.since(1)).rows) == {1, 2}


def test_resize_sends_every_row() -> None:
    canvas = SvgCanvas()
    canvas.apply(drawn(Frame(10, 3)))
    canvas.apply(drawn(Frame(12, 5)))
    changes = update_decoder.decode(canvas.since(1))
    assert (changes.width, changes.height) == (12, 5)
    assert set(changes.rows) == set(range(5))


def test_viewers_converge_after_missed_updates() -> None:
    draw = Random(7)
    canvas, frame = SvgCanvas(), Frame(20, 8)
    pages: list[tuple[int, dict[int, list[TextRun]]]] = [(0, {}) for _ in range(5)]
    canvas.apply(drawn(frame))
    for number in range(200):
        y = draw.randrange(8)
        frame.text(draw.randrange(20), y, str(number), draw.choice(["", "suspect", "muted"]))
        canvas.apply(drawn(frame, y))
        for place, (seen, rows) in enumerate(pages):
            if draw.random() < 0.3 or number == 199:
                rows |= update_decoder.decode(canvas.since(seen)).rows
                pages[place] = (canvas.version, rows)
    whole = drawn(frame).rows
    assert all(rows == whole for _, rows in pages)


def test_invalid_rows_and_sizes_are_ignored() -> None:
    canvas = SvgCanvas()
    canvas.apply(SvgUpdate(4, 1, "#000000", "", {3: [], -1: []}))
    canvas.apply(SvgUpdate(CELLS_MAX + 1, 1, "#000000", "", {}))
    assert json.decode(canvas.since(0))["rows"] == {"0": []}
    assert canvas.version == 1
