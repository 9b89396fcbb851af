"""Tokens, durations and numbers in a block, and suggestions for misspelled keywords."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from difflib import get_close_matches
from typing import Final, NamedTuple, TypeVar

from talk.deck.limits import replace_control_chars
from talk.deck.model import DeckError, DeckWarning

US: Final[dict[str, int]] = {
    "us": 1,
    "ms": 1000,
    "s": 1_000_000,
    "min": 60_000_000,
    "h": 3_600_000_000,
}
"""Microseconds per unit of time."""
NUMBER: Final = r"[0-9]+(?:,[0-9]{3})*(?:\.[0-9]+)?"
_DURATION: Final = re.compile(rf"({NUMBER})\s*(us|ms|s|min|h)")
_CURLY_CAPTION: Final = re.compile(r'^(\s*say\s+)[“„]([^"]*)[”“](?=\s*$|\s+#)')
"""A caption whose quotation marks an editor has replaced with typographic ones."""
_WORD: Final = re.compile(r'"((?:[^"\\]|\\.)*)"|(?<![^\s])#(?=\s|$).*|[^\s"]+|(")')
_DURATION_MAX_S: Final = 24 * 3600
"""Maximum duration in seconds. A duration of more than a day is assumed to be a typo."""
_QUOTED_CHARS_MAX: Final = 60
"""Maximum number of characters of deck text that an error message quotes."""
_LISTED_MAX: Final = 40
"""Maximum number of valid keywords that an error message lists."""
_Keyword = TypeVar("_Keyword", bound=str)


class DeckToken(NamedTuple):
    """A token of a deck line. For a quoted token, `text` excludes the quotes."""

    text: str
    quoted: bool = False


class DeckSource:
    """A deck file that is being parsed. Its methods raise errors that include the file's path."""

    def __init__(self, path: str, warnings: list[DeckWarning] | None = None) -> None:
        self.path = path
        self.warnings = [] if warnings is None else warnings
        """The warnings so far. All files of a deck share one list."""

    def warn(self, line: int, message: str) -> None:
        """Record a warning that the parser ignored or replaced an item on the given line of this
        file.
        """
        self.warnings.append(DeckWarning(self.path, max(1, line), replace_control_chars(message)))

    def error(self, line: int, message: str) -> DeckError:
        """Return a `DeckError` for a line of this file. Lines are counted from 1."""
        return DeckError(self.path, max(1, line), message)

    def tokenize(self, text: str, line: int) -> list[DeckToken]:
        """Split a line into tokens and drop its comment. Raise `DeckError` for an unclosed quote."""
        if text.lstrip().startswith("#"):
            return []
        tokens: list[DeckToken] = []
        for match in _WORD.finditer(_CURLY_CAPTION.sub(r'\1"\2"', text)):
            if match[2]:
                raise self.error(
                    line, 'this quotation mark is never closed; end the caption with "'
                )
            if match[1] is not None:
                tokens.append(DeckToken(re.sub(r"\\(.)", r"\1", match[1]), quoted=True))
            elif not match[0].startswith("#") or match[0][1:2].strip():
                tokens.append(DeckToken(match[0]))
        return tokens

    def tokenize_unquoted(self, text: str, line: int) -> list[str]:
        """Split a line into tokens, and raise `DeckError` if any token is quoted."""
        tokens = self.tokenize(text, line)
        quoted = next((word for word in tokens if word.quoted), None)
        if quoted is not None:
            raise self.error(
                line,
                f"quotes are not allowed here; write {quote_for_error(quoted.text)} without quotes",
            )
        return [word.text for word in tokens]

    def parse_keyword(
        self, word: str, keywords: Collection[_Keyword], line: int, error_label: str
    ) -> _Keyword:
        """Return `word` if it is in `keywords`. Otherwise, raise `DeckError` with a suggestion."""
        for keyword in keywords:
            if keyword == word:
                return keyword
        raise self.error(
            line,
            f"unknown {error_label} {quote_for_error(word)}; {suggest_keyword(word, keywords)}",
        )

    def parse_duration_us(self, text: str, line: int, label: str) -> int:
        """Parse a duration such as `3s`, `250ms` or `1.5min` into microseconds. `label` names the
        value in errors.
        """
        match = _DURATION.fullmatch(text)
        if match is None:
            hint = f"{text}s" if re.fullmatch(NUMBER, text) else "3s, 500ms or 2min"
            raise self.error(
                line,
                f"invalid duration {quote_for_error(text)}: {label} needs a unit, as in {hint}",
            )
        us = parse_number(match[1]) * US[match[2]]
        if us > _DURATION_MAX_S * US["s"]:  # This also catches an overflow to infinity.
            raise self.error(line, f"{label} is longer than a day: {quote_for_error(text)}")
        return round(us)


def parse_number(text: str) -> float:
    """Parse a number that may contain thousands separators, such as `0.5` or `499,500`."""
    return float(text.replace(",", ""))


def quote_for_error(text: str) -> str:
    """Quote and truncate deck text for use in an error message."""
    text = " ".join(text.split())
    return f"“{text if len(text) <= _QUOTED_CHARS_MAX else text[: _QUOTED_CHARS_MAX - 1] + '…'}”"


def suggest_keyword(word: str, known: Iterable[str]) -> str:
    """Return a hint for an unknown keyword: the closest valid keyword, or a list of all valid
    keywords.
    """
    names = list(known)
    similar = get_close_matches(word.lower(), names, n=1, cutoff=0.6)
    if similar:
        return f"did you mean {similar[0]}?"
    if len(names) > _LISTED_MAX:
        return "run `talk --keywords` for the valid names"
    return f"write one of: {', '.join(names)}"
