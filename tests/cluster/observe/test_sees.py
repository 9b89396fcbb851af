"""Tests that the short forms of the row "sees" keep their meaning."""

from __future__ import annotations

import re

import pytest

from cluster.observe.wording.sees import sees_texts
from cluster.values.members import ALIVE, DEAD, SUSPECT, MemberState


def test_a_live_peer_is_never_counted() -> None:
    assert sees_texts(ALIVE, 1, ["n8"]) == ("n8 alive", "n8 up", "alive", "up")


@pytest.mark.parametrize("state", [SUSPECT, DEAD])
def test_a_count_does_not_look_like_a_name(state: MemberState) -> None:
    assert all(re.search("3 nodes|: ?3", text) for text in sees_texts(state, 3))


def test_the_whole_word_is_preferred_to_its_abbreviation() -> None:
    assert next(text for text in sees_texts(SUSPECT, 2) if len(text) <= 9) == "suspect:2"


@pytest.mark.parametrize(
    ("names", "width", "text"),
    [
        (["n3", "n4", "n5"], 10, "n3–n5 dead"),
        (["n3", "n4", "n5"], 7, "✕ n3–n5"),
        (["n1", "n3", "n5"], 10, "✕ n1,n3,n5"),
        (["n1", "n3", "n5"], 7, "dead: 3"),
    ],
)
def test_names_are_preferred_to_a_bare_count(names: list[str], width: int, text: str) -> None:
    assert next(each for each in sees_texts(DEAD, 3, names) if len(each) <= width) == text
