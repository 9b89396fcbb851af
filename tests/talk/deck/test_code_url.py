"""Tests of the deck setting `code_url`."""

from __future__ import annotations

import pytest

from talk.deck.parser import read_deck

URL = "https://example.org/quiz"
DECK = """\
---
title: A talk
---
<!--
talk:
  duration: 5min
  {setting}
-->
The middle
<!-- end_slide -->
The end
<!-- end_slide -->
<!--
talk:
  appendix: true
-->
The appendix
"""


@pytest.mark.parametrize(("setting", "numbers"), [(f"code_url: {URL}", [1, 3]), ("", [])])
def test_address_is_on_the_first_and_last_main_slides(setting: str, numbers: list[int]) -> None:
    slides = read_deck(DECK.format(setting=setting), "deck.md").slides
    linked = [(slide.number, block.links) for slide in slides for block in slide.blocks]
    assert [each for each in linked if each[1]] == [(number, (URL,)) for number in numbers]
