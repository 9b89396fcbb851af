"""Looks up the terms of distributed systems, for `:explain WORD` and `masterless help WORD`."""

from __future__ import annotations

import re
from typing import Final

from tui.help.definitions import TERMS, Term

__all__ = [
    "TERMS",
    "TERM_NAMES",
    "Term",
    "look_up",
    "suggest_similar_terms",
    "unknown_term_message",
]

TERM_NAMES: Final = tuple(term.name for term in TERMS)
_SUGGESTIONS_MAX: Final = 3
_PLURALS: Final = (("", ""), ("s", ""), ("es", ""), ("ies", "y"))
"""Endings, each with the ending of the singular."""


def _normalize_term(word: str) -> str:
    return re.sub(r"[\W_]+", "", word.casefold())


_BY_SPELLING: Final = {
    _normalize_term(spelling): term for term in TERMS for spelling in (term.name, *term.aliases)
}


def look_up(word: str) -> Term | None:
    """Return the term with this name or alias. Case, spaces, hyphens and plural endings are ignored."""
    key = _normalize_term(word)
    singulars = (key.removesuffix(end) + new for end, new in _PLURALS if key.endswith(end))
    return next((_BY_SPELLING[each] for each in singulars if each in _BY_SPELLING), None)


def suggest_similar_terms(word: str) -> list[str]:
    """Return the names of the terms that resemble or contain a word, the most similar first."""
    from difflib import get_close_matches

    key = _normalize_term(word)
    similar = get_close_matches(key, _BY_SPELLING, _SUGGESTIONS_MAX, cutoff=0.72)
    containing = [spelling for spelling in _BY_SPELLING if len(key) >= 3 and key in spelling]
    names = dict.fromkeys(_BY_SPELLING[spelling].name for spelling in (*similar, *containing))
    return list(names)[:_SUGGESTIONS_MAX]


def unknown_term_message(word: str) -> str:
    """Return the message for a word that is not a term, with suggestions if there are any."""
    message = f'"{word}" is not in the glossary.'
    names = suggest_similar_terms(word)
    return f"{message} Did you mean {' or '.join(names)}?" if names else message
