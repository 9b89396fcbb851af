"""Tests of the reports and exports of decks that have no front matter title."""

from __future__ import annotations

import pytest
from markdown_it import MarkdownIt

from masterless.cli.commands.talk_export import page
from talk.check import DeckReport, SlideReport
from talk.notebook import render_notebook
from talk.rehearsal import slide_names
from talk.report import slide_summary_line
from tests.talk.small_decks import read

MARP = "---\nmarp: true\n---\n\n# First\n\nalpha\n\n---\n\n# Second\n\nbeta\n"
UNDERLINED = "First\n===\nalpha\n<!-- end_slide -->\nFirst\n===\nbeta\n"
UNTITLED = "alpha\n<!-- end_slide -->\nbeta\n"


def report_of(text: str) -> DeckReport:
    deck = read(text)
    slides = tuple(SlideReport(slide, (), (), 0) for slide in deck.slides)
    return DeckReport(deck, slides, "simulated nodes")


@pytest.mark.parametrize("text", [MARP, UNDERLINED, UNTITLED])
def test_exports_contain_every_slide(text: str) -> None:
    report = report_of(text)
    for exported in (render_notebook(report, seed=1), page(report, (), seed=1)):
        assert "alpha" in exported
        assert "beta" in exported


def test_headings_name_the_slides_and_the_deck() -> None:
    report = report_of(MARP)
    assert "Second" in slide_summary_line(report.slides[1])
    assert "<title>First</title>" in page(report, (), seed=1)
    assert "\n## Second\n\nbeta" in render_notebook(report, seed=1)


def test_headings_do_not_rename_the_slides_of_a_recording() -> None:
    assert slide_names(read(MARP).slides) == slide_names(read(UNTITLED).slides)


def test_code_that_contains_a_fence_stays_one_block_in_the_notebook() -> None:
    code = "```elixir\nSystem.halt()\n```\n"
    notebook = render_notebook(report_of(f"````markdown\n{code}````\n"), seed=1)
    fences = [token for token in MarkdownIt().parse(notebook) if token.type == "fence"]
    assert [(token.info, token.content) for token in fences] == [("markdown", code)]
