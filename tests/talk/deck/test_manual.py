"""Tests that the guide's examples are valid decks and that the keyword reference is complete."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from cluster.experiments.pairs.model import PAIRS
from talk.check import check_deck
from talk.deck import vocabulary
from talk.deck.comments import COMMANDS, TALK_SETTINGS
from talk.deck.grammar.cue_block import CONTROL_STEPS
from talk.deck.lint import lint, presenterm_warnings
from talk.deck.parser import read_deck, read_deck_text
from talk.deck.vocabulary import LIVES, VERBS, keyword_reference_lines
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.measures import MEASURES
from talk.slideshow.painting import overflow_warnings

GUIDE = str(Path(__file__).parents[3] / "docs" / "reference" / "writing-decks.md")
DECK_SECTIONS = read_deck_text(GUIDE).partition("## Write a lesson")[0]
"""The text before the example lesson, which tests/talk/learn/test_bundled.py runs."""
EXAMPLES = re.findall(r"^````markdown\n(.*?)^````$", DECK_SECTIONS, re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize("text", EXAMPLES)
def test_guide_examples_are_valid_presenterm_decks(text: str) -> None:
    deck = read_deck(
        text, GUIDE, measures=MEASURES, experiment_names=frozenset(PAIRS), load=read_deck_text
    )
    assert deck.slides
    assert presenterm_warnings(text, "guide.md") == []


def test_complete_guide_example_has_no_warnings() -> None:
    deck = read_deck(EXAMPLES[0], "guide.md", measures=MEASURES, experiment_names=frozenset(PAIRS))
    assert lint(deck) == []
    assert overflow_warnings(deck) == []
    assert len(EXAMPLES) > 3


@pytest.mark.slow
async def test_guide_example_audits_a_cluster_with_a_dead_node() -> None:
    (text,) = (example for example in EXAMPLES if "\naudit\n" in example)
    deck = read_deck(text, "guide.md", measures=MEASURES)
    report = await check_deck(deck, SimulatedBackend(1), lambda _slide: None)
    assert (report.exit_status, [claim.state for claim in report.claims]) == (0, ["held"] * 3)


def test_keyword_reference_lists_exactly_the_known_keywords() -> None:
    listed = "\n".join(
        keyword_reference_lines(MEASURES, {name: pair.do for name, pair in PAIRS.items()})
    )
    names = (*VERBS, *LIVES, *MEASURES, *PAIRS, *CONTROL_STEPS, *COMMANDS, *TALK_SETTINGS)
    assert [name for name in names if name not in listed] == []
    examples = [left for left, _ in vocabulary.COMMENTS]
    assert sorted(re.findall(r"<!-- (\w+)", " ".join(examples))) == sorted(COMMANDS)
    assert sorted(left.split(":")[0] for left, _ in vocabulary.SETTINGS) == sorted(TALK_SETTINGS)
    columns = "<!-- column_layout: [1, 1] -->\n"
    for example in examples:
        if "include" not in example:
            read_deck(f"{columns if 'column:' in example else ''}{example}\n", "x.md")
