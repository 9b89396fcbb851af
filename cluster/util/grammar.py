"""Counts, lists of names and verb forms, for sentences in every front end."""

from __future__ import annotations

from collections.abc import Sequence, Sized


def counted(count: int, singular: str, plural: str = "") -> str:
    """Return a count with the singular or plural noun, such as "1 hint" or "1,204 hints"."""
    return f"{count:,} {singular if count == 1 else plural or singular + 's'}"


def join_spaced(names: Sequence[str], max_names: int = 5) -> str:
    """Join names with spaces, or return their count if there are more than `max_names`."""
    return " ".join(names) if len(names) <= max_names else f"{len(names):,} nodes"


def joined(names: Sequence[str], max_names: int = 5) -> str:
    """Join names as in "n3 and n4", or return their count if there are more than `max_names`."""
    if len(names) < 2 or len(names) > max_names:
        return join_spaced(names, max_names)
    return f"{', '.join(names[:-1])} and {names[-1]}"


def singular_or_plural(names: Sized, singular: str, plural: str) -> str:
    """Return `singular` if there is exactly one name, and `plural` otherwise."""
    return singular if len(names) == 1 else plural


def with_verb(
    names: Sequence[str], singular_verb: str, plural_verb: str, max_names: int = 5
) -> str:
    """Join node names and append the matching verb form, as in "n3 and n4 are". More than `max_names`
    nodes are counted instead of listed.
    """
    return f"{joined(names, max_names)} {singular_or_plural(names, singular_verb, plural_verb)}"


def capitalized(text: str) -> str:
    """Return `text` with an uppercase first letter."""
    return text[:1].upper() + text[1:]
