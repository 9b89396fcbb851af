"""Tests that the handout, the notebook and the piped talk follow the steps of a slide."""

from __future__ import annotations

import asyncio
import re
from xml.etree import ElementTree as Xml

import pytest
from markdown_it import MarkdownIt

from masterless.cli.commands.talk_export import ScreenshotCollector, page
from talk.check import DeckReport, check_deck
from talk.deck.model import Deck
from talk.notebook import render_notebook
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.performance import RunningTalk
from talk.transcript import TextPicture, transcript_lines
from talk.written_steps import written_steps
from tests.talk.deck.writing import fenced
from tests.talk.small_decks import read

TITLE = "Title\n===\n\n"
FAILURE_THEN_FIX = (
    TITLE
    + fenced("live", "matrix place=whole")
    + fenced("text", "the_code")
    + "the_text[^1]\n\n[^1]: the_footnote\n\n"
    + fenced(
        "cue",
        "start nodes=3 answers=1\non enter\nwait views = 1 within 20s\nhold\n"
        'say "the_action"\nkill n2\nwait believing-dead n2 = all within 10s\nsay "the_failure"\n'
        'hold\nhide\nsay "the_fix"',
    )
    + fenced("claim", "the_result: running = 3 at end")
    + "<!--\nspeaker_note: |\n  the_opening [Space: kill] `the_middle`\n\n  [Space] the_closing\n-->\n"
)


def checked(deck: Deck) -> tuple[DeckReport, str]:
    """Return the report and the handout of a deck."""
    collector = ScreenshotCollector(80, 30)
    report = asyncio.run(
        check_deck(deck, SimulatedBackend(1), lambda _slide: None, on_step=collector)
    )
    return report, page(report, collector.render_screenshots(), seed=1, with_notes=True)


def order_in(text: str) -> str:
    text = re.sub(r"<svg.*?</svg>", "the_picture", text, flags=re.DOTALL).replace("\\", "")
    return " ".join(re.findall(r"the_([a-z]+)", text))


def handout_order(markdown: str) -> str:
    return order_in(checked(read(markdown))[1])


@pytest.mark.slow
def test_all_versions_show_the_failure_before_its_fix() -> None:
    deck = read(FAILURE_THEN_FIX)
    report, handout = checked(deck)
    assert order_in(handout) == (
        "picture opening action picture failure result middle code text fix closing footnote"
    )
    assert "<code>the_middle</code>" in handout
    assert order_in(render_notebook(report, seed=1, with_notes=True)) == (
        "opening action failure result middle code text fix closing footnote"
    )
    results = {"Title": {"model": ["the_result"]}}
    pictures = {"Title": {1: TextPicture("model", ("the_picture",))}}
    piped = "\n".join(transcript_lines(deck, 0, 80, results, pictures))
    assert order_in(piped) == "action failure picture result code text fix footnote"
    assert re.findall(r"(\d)\. the_", piped) == ["1", "2", "3"]


def test_steps_are_those_of_the_stage() -> None:
    """The cues are written in another order than the one in which they run."""
    deck = read(
        TITLE
        + "A\n<!-- pause -->\nB\n\n"
        + fenced("cue", 'on key\nsay "four"\nhold\nhide\nsay "five"')
        + fenced("cue", 'on enter\nsay "one"\nhold\nshow architecture\nsay "two"')
        + fenced("cue", 'on key\nshow phone\nsay "six"')
    )
    on_stage: dict[str, int] = {}

    def look(talk: RunningTalk) -> None:
        on_stage.setdefault(talk.director.caption, talk.director.key_presses)

    asyncio.run(check_deck(deck, SimulatedBackend(1), lambda _slide: None, on_step=look))
    steps = written_steps(deck.slides[0])
    assert {each.text: step.key_presses for step in steps for each in step.captions} == on_stage
    assert len(on_stage) == 5
    assert [step.key_presses for step in steps if step.final_diagram] == [3, 5]


@pytest.mark.parametrize(
    ("notes", "order"),
    [
        (("the_whole", ""), "first second whole"),
        (("the_one", "the_two"), "first one second two"),
        (("the_one [Space] the_two", ""), "first one second two"),
        (("the_one [Space] the_two [Space] the_three", ""), "first second one two three"),
    ],
)
def test_notes_appear_once_however_they_are_divided(notes: tuple[str, str], order: str) -> None:
    first, second = (f"<!-- speaker_note: {text} -->\n" if text else "" for text in notes)
    assert handout_order(f"{TITLE}the_first\n{first}<!-- pause -->\nthe_second\n{second}") == order


def test_text_that_a_picture_always_covers_is_kept() -> None:
    assert handout_order(f"{TITLE}the_text\n\n{fenced('live', 'phone place=whole')}") == (
        "text picture"
    )


@pytest.mark.slow
def test_revealing_text_repeats_no_picture() -> None:
    cue = fenced("cue", "start nodes=3 answers=5\non enter\nsleep 2s")
    text = f"{TITLE}the_a\n<!-- pause -->\nthe_b\n\n{fenced('live', 'clients')}{cue}"
    assert handout_order(text) == "a picture b"


@pytest.mark.slow
def test_caption_that_was_never_displayed_is_omitted() -> None:
    cue = 'start nodes=3 answers=1\non enter\nsay "the_start"\nwait running = 9 within 1s\nsay "the_end"'
    assert handout_order(TITLE + fenced("cue", cue)) == "start"


def test_list_stays_whole_unless_notes_divide_it() -> None:
    items = f"{TITLE}<!-- incremental_lists: true -->\n- a\n    - b\n    - c\n- d\n"
    assert checked(read(items))[1].count("<ul>") == 2
    divided = (
        f"{TITLE}- a\n    - b\n<!-- pause -->\n    - c\n    - d\n<!-- speaker_note: 1 [Space] 2 -->"
    )
    last = re.findall(r'<div class="step">(.*?)<aside', checked(read(divided))[1], re.DOTALL)[-1]
    assert [item.text for item in Xml.fromstring(last).iterfind("li")] == ["c", "d"]


def test_stated_figures_do_not_displace_the_final_picture() -> None:
    cue = fenced("cue", "on key\nshow outcomes A=1%,2% source=a_test")
    steps = written_steps(read(TITLE + fenced("live", "matrix") + cue).slides[0])
    assert [step.key_presses for step in steps if step.final_diagram] == [0]


def test_notebook_keeps_notes_as_text_and_lists_nested() -> None:
    notes = (
        "<!--\nspeaker_note: |\n  A <script> and `Vec<T>`\n\n  ## No section\n\n  1. No list\n-->"
    )
    report, _ = checked(read(f"{TITLE}1. outer\n   - inner\n\n{notes}\n"))
    html = MarkdownIt().render(render_notebook(report, seed=1, with_notes=True))
    assert "<p>A &lt;script&gt; and <code>Vec&lt;T&gt;</code></p>" in html
    assert "<p>## No section</p>\n<p>1. No list</p>" in html
    assert re.search(r"outer\s*<ul>", html)
