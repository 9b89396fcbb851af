"""Tests that emphasis in a title is rendered, and never shown as markup."""

from __future__ import annotations

import pytest

from cluster.observe.view.model import ClusterView
from masterless.cli.commands.talk_export import page
from talk.check import DeckReport, SlideReport
from talk.slideshow.layout.scene import SlideScene
from talk.slideshow.painting import paint_slide
from tests.talk.deck.writing import read
from tui.scene import Scene

DECKS = {
    "front matter": "---\ntitle: Keep **copies**\nsub_title: of *files*\n---\n",
    "underlined": "Keep **copies**\n===\nof *files*\n---\n",
}


@pytest.mark.parametrize("size", [(80, 24), (120, 36)])
@pytest.mark.parametrize("kind", DECKS)
def test_emphasized_word_has_its_own_colour(kind: str, size: tuple[int, int]) -> None:
    (slide,) = read(DECKS[kind]).slides
    frame = paint_slide(SlideScene(slide, 0, 1, Scene(view=ClusterView(), now=0)), *size)
    for text in ("Keep copies", "of files"):
        ((y, x),) = [(y, row.index(text)) for y, row in enumerate(frame.lines()) if text in row]
        assert frame.inks[y][x] != frame.inks[y][x + len(text) - 1]


@pytest.mark.parametrize("text", [*DECKS.values(), "# Keep **copies**\n"])
def test_handout_keeps_the_emphasis(text: str) -> None:
    deck = read(text)
    report = DeckReport(deck, (SlideReport(deck.slides[0], (), (), 0),), "simulated nodes")
    html = page(report, (), seed=1)
    assert "<title>Keep copies</title>" in html
    assert "Keep <strong>copies</strong>" in html
