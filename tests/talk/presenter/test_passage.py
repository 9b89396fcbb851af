"""Tests that both presenter views mark the notes of the current step."""

from __future__ import annotations

from pathlib import Path

import pytest

from talk.presenter.terminal.layout import paint_presenter_view
from talk.presenter.terminal.panels import TerminalState
from tests.support.chromium import NEEDS_CHROMIUM, chromium
from tests.talk.deck.writing import read
from tests.talk.presenter.served_talk import presented, served
from tui.draw.frame import style_by_id

NOTES = "Opening words. " * 200 + "[Space: more] Middle. [Space] Closing."
DECK = read(f"A\n<!-- pause -->\nB\n<!-- pause -->\nC\n<!--\nspeaker_note: |\n  {NOTES}\n-->\n")


@pytest.mark.parametrize("size", [(120, 36), (80, 24)])
async def test_terminal_scrolls_to_the_passage_and_dims_the_rest(size: tuple[int, int]) -> None:
    async with presented(deck=DECK) as talk:
        await talk.press("next")
        frame = paint_presenter_view(talk.programme, talk.moment(), TerminalState(), *size)
    roles = {
        word: style_by_id(inks[line.index(word)]).fg
        for line, inks in zip(frame.lines(), frame.inks, strict=True)
        for word in ("Middle", "Closing")
        if word in line
    }
    assert roles == {"Middle": "title", "Closing": "faint"}


@NEEDS_CHROMIUM
@pytest.mark.real
@pytest.mark.slow
async def test_page_scrolls_to_the_passage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.talk.presenter.served_talk.small", lambda: DECK)
    marked = "[...document.querySelectorAll('#notes span.current')].map(e => e.textContent).join()"
    async with served() as (notes, _), chromium(tmp_path) as browser:
        page = await browser.open(notes.address)
        await page.until(f"{marked}.startsWith('Opening')")
        await page.press("Space")
        await page.until(f"{marked}.trim() === 'Middle.'")
        assert await page.evaluate("document.getElementById('notes-part').scrollTop") > 0
        assert page.errors == []
