"""A small deck and helpers that build deck text for tests."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from talk.deck.model import Deck, DeckError
from talk.deck.parser import read_deck


@dataclass(frozen=True)
class Measure:
    """A fake of a cluster metric that slides can refer to. It has only the attributes that the deck
    parser uses.
    """

    args: tuple[str, ...] = ()
    unit: str = ""


MEASURES = {
    "views": Measure(),
    "deaths": Measure(),
    "suspecting": Measure(("NODE",), "nodes"),
    "queue": Measure(("[NODE]",)),
    "availability": Measure((), "%"),
    "longest-outage-s": Measure((), "s"),
    "lag-ms": Measure((), "ms"),
    "answers-in": Measure(("ROOM",)),
}
PAIRS = frozenset({"two-masters", "write-one"})
CUE = """\
start nodes=5 rooms=12
on enter as die
kill n4
wait suspecting n4 >= 1 within 3s
"""


def read(text: str, **files: str) -> Deck:
    """Parse a slide deck. Each keyword argument supplies the text of a file that the deck can
    include: `more="..."` provides `more.md`.
    """

    def load(path: str) -> str:
        name = path.removesuffix(".md")
        if name not in files:
            raise FileNotFoundError(2, "No such file or directory", path)
        return files[name]

    return read_deck(text, "deck.md", measures=MEASURES, experiment_names=PAIRS, load=load)


def mistake(text: str, **files: str) -> DeckError:
    """Return the error that parsing the text raises."""
    with pytest.raises(DeckError) as caught:
        read(text, **files)
    return caught.value


def fenced(language: str, body: str) -> str:
    """Return a fenced Markdown code block. `body` starts on its second line."""
    return f"```{language}\n{body.rstrip()}\n```\n"
