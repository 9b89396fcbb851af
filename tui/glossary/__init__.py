"""Explains the labels on the screens: what each means, and its current value.

Each area of the dashboard has a module with a table `ENTRIES`. To explain a new label, add an entry
to the module of its screen. If two entries list the same label, the one that names the screen wins,
and otherwise the later one in `EXPLANATIONS`. `tests/tui/test_explanations.py` reports labels that
have no entry.
"""

from __future__ import annotations

import re
from functools import cache
from typing import Final, NamedTuple

from cluster.observe.state.system import reports_metric
from cluster.observe.view.screen_names import ScreenName
from tui.glossary import (
    engines,
    general,
    keys,
    members,
    messages,
    observed,
    overview,
    panels,
    recovery,
    ring,
)
from tui.glossary.entry import E, GlossaryEntry
from tui.scene import Scene

CLOCK: Final = E((), "The time of the event, by the clock of the node that reported it.")

EXPLANATIONS: Final[tuple[GlossaryEntry, ...]] = tuple(
    entry
    for area in (
        observed,
        general,
        overview,
        ring,
        recovery,
        keys,
        messages,
        panels,
        engines,
        members,
    )
    for entry in area.ENTRIES
)


class GlossaryMatch(NamedTuple):
    """A glossary term that was found in a line of text, with its position and its definition."""

    start: int
    end: int
    explanation: GlossaryEntry


class _Vocabulary(NamedTuple):
    pattern: re.Pattern[str]
    explanations: tuple[GlossaryEntry, ...]
    """The glossary entry for each capture group of the pattern."""


_TEXT_BEGINS: Final = r"(?:^|(?<=^ )|(?<=  )|(?<=│ ))"
_WORD_BEGINS: Final = r"(?<![\w/-])"


@cache
def _screen_vocabulary(screen: ScreenName) -> _Vocabulary:
    """Return the glossary terms for a screen. Entries specific to the screen take precedence over
    general entries.
    """
    here = [e for e in EXPLANATIONS if screen in e.screens]
    everywhere = [e for e in EXPLANATIONS if not e.screens]
    by_word = {word: each for each in (*everywhere, *here) for word in each.words}
    longest = sorted(by_word, key=lambda word: (len(word.strip()), word[0] == " "), reverse=True)
    either = "|".join(
        f"({_TEXT_BEGINS if word[0] == ' ' else _WORD_BEGINS}{re.escape(word.strip())})"
        for word in longest
    )
    # Looked at first: hundreds of words are then tried only where one can begin.
    first = "".join(sorted({word.strip()[0] for word in longest}))
    begins = rf"{_WORD_BEGINS}(?=[{re.escape(first)}])"
    return _Vocabulary(
        re.compile(rf"{begins}(?:{either})(?![\w/-])"), tuple(by_word[w] for w in longest)
    )


def find_glossary_terms(line: str, screen: ScreenName) -> list[GlossaryMatch]:
    """Return the terms in a line that have a glossary entry, from left to right."""
    pattern, explanations = _screen_vocabulary(screen)
    return [
        GlossaryMatch(match.start(), match.end(), explanations[match.lastindex - 1])
        for match in pattern.finditer(line)
        if match.lastindex is not None
    ]


def describe_current_value(term: str, scene: Scene) -> str:
    """Return a sentence that gives the cluster's current values for a general glossary term. Return
    an empty string if the term has no such values.
    """
    entry = next((each for each in general.ENTRIES if term in each.words), None)
    if entry is None or (entry.figure is not None and not reports_metric(scene.view, entry.figure)):
        return ""
    return entry.current_values(scene)
