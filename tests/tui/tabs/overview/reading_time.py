"""Measures whether the sentences of the painted Overview stay long enough to be read.

The speed is that of subtitles. Sentences that appear together are read in turn. A sentence remains
the same when its digits change, and it needs no time once it has been readable. A sentence that the
user's own action removes isn't judged.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

CHARACTERS_PER_SECOND: Final = 17
_SHORTEST_S: Final = 5 / 6
_REACTION_S: Final = 0.4
_TOLERANCE_S: Final = 0.05
_WORDS_MIN: Final = 3
_WORD: Final = r"[^\s\u2500-\u28ff]+"
_FRAGMENT: Final = re.compile(rf"{_WORD}(?: {{1,2}}{_WORD})*")
_SENTENCE: Final = re.compile(r"\S.*?[.!?](?<!\s.)[”)]?(?=\s|$)")
_NUMBER: Final = re.compile(r"\d+(?:[.,]\d+)*(?: hints?\b)?")
"""A number that changes makes no new sentence, even if "1 hint" becomes "2 hints"."""


class Showing(NamedTuple):
    text: str
    began_s: float
    needs_s: float
    stayed_s: float = 0

    @property
    def is_readable(self) -> bool:
        return self.stayed_s + _TOLERANCE_S >= self.needs_s


class Reader:
    """Reads one part of the screen, frame by frame."""

    def __init__(self, rows: Sequence[str]) -> None:
        self.judged: list[Showing] = []
        self._visible: dict[str, Showing] = {}
        self._known = {_NUMBER.sub("#", text) for each in paragraphs(rows) for text in each}

    def read(self, rows: Sequence[str], now_s: float, action_s: float) -> None:
        """Take the next frame. `action_s` is the time of the user's latest action."""
        present = set()
        for sentences in paragraphs(rows):
            unread = 0
            for text in sentences:
                present.add(key := _NUMBER.sub("#", text))
                if key not in self._visible and key not in self._known:
                    unread += len(text)
                    needs_s = max(_SHORTEST_S, unread / CHARACTERS_PER_SECOND)
                    self._visible[key] = Showing(text, now_s, needs_s)
        for key in [key for key in self._visible if key not in present]:
            gone = self._visible.pop(key)
            gone = gone._replace(stayed_s=now_s - gone.began_s)
            if gone.is_readable:
                self._known.add(key)
            if gone.is_readable or not gone.began_s <= action_s >= now_s - _REACTION_S:
                self.judged.append(gone)


def _is_prose(text: str) -> bool:
    return sum(any(map(str.isalpha, word)) for word in text.split()) >= _WORDS_MIN


def paragraphs(rows: Sequence[str]) -> Iterator[list[str]]:
    """Yield the sentences of each run of lines that start in the same column."""
    runs: list[list[str]] = []
    above: dict[int, list[str]] = {}
    for row in rows:
        here = {}
        for fragment in _FRAGMENT.finditer(row):
            lines = above.get(fragment.start())
            if lines is None:
                runs.append(lines := [])
            lines.append(" ".join(fragment[0].split()))
            is_title = row[fragment.end() :].lstrip().startswith(("─", "━"))
            if _is_prose(fragment[0]) and not is_title:
                here[fragment.start()] = lines
        above = here
    for lines in runs:
        yield list(filter(_is_prose, _SENTENCE.findall(" ".join(lines))))


def parts_of(lines: Sequence[str]) -> dict[str, list[str]]:
    """Return the rows of the Overview's four places for sentences."""
    top = next(y for y, line in enumerate(lines) if line.startswith("╭"))
    return {
        "banner": list(lines[1:top]),
        "caption": _panel(lines, "├ 4 Messages")[:-1],
        "border": _panel(lines, "├ 4 Messages")[-1:],
        "Recovery": _panel(lines, "╭ 5 Recovery"),
    }


def _panel(lines: Sequence[str], title: str) -> list[str]:
    top = next(y for y, line in enumerate(lines) if title in line)
    rows = [line[lines[top].index(title) :] for line in lines[top:]]
    bottom = next(y for y, row in enumerate(rows) if row.startswith("╰"))
    return rows[: bottom + 1]
