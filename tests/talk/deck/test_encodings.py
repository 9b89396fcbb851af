"""Tests that decks parse identically with any byte order mark, line ending or Unicode space."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.experiments.pairs.model import PAIRS
from talk.deck.model import Deck
from talk.deck.parser import open_deck
from talk.slideshow.measures import MEASURES

CLEAN = """\
---
title: Zoë’s road – is it true?
---

What happens when a node dies?
===

A promise is “kept”…

- one *thing*

```cue
start nodes=5 rooms=12
on key as die
kill n4
say "Nobody has declared it dead."
wait suspecting n4 >= 1 within 3s
```
```claim
nobody alive is called dead: believing-dead n1 = 0 always
```
<!-- pause -->

Café.
"""


def opened(folder: Path, data: bytes) -> Deck:
    path = folder / "deck.md"
    path.write_bytes(data)
    return open_deck(str(path), measures=MEASURES, experiment_names=frozenset(PAIRS))


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("ends", ["\n", "\r\n", "\r"])
def test_encoding_and_line_endings_do_not_affect_the_deck(
    tmp_path: Path, encoding: str, ends: str
) -> None:
    clean = opened(tmp_path, CLEAN.encode())
    assert opened(tmp_path, CLEAN.replace("\n", ends).encode(encoding)) == clean


@pytest.mark.parametrize("blank", ["\xa0", "\u202f", " \u200b", "\ufeff "])
def test_unicode_spaces_are_treated_as_spaces(tmp_path: Path, blank: str) -> None:
    clean = opened(tmp_path, CLEAN.encode())
    assert opened(tmp_path, CLEAN.replace(" ", blank).encode()) == clean


def test_nbsp_entity_is_preserved(tmp_path: Path) -> None:
    (block,) = opened(tmp_path, b"10&nbsp;ms\n").slides[0].blocks
    assert block.lines == ((("10\xa0ms", ""),),)
