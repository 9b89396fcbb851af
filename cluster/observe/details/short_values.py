"""Shortens stored values so that two different values never look equal."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from cluster.observe.view.node_labels import common_prefix_length
from cluster.util.text_width import clip, text_width
from cluster.values.replicas import TOMBSTONE

VALUE_CHARS_MAX: Final = 16
"""Maximum number of cells of a key or a value in a caption."""
_TOMBSTONE_NAMES: Final = ("deleted", "del")


def shortened(text: str, among: tuple[str, ...] = (), width: int = VALUE_CHARS_MAX) -> str:
    """Return a name of at most `width` cells for a text, which no other text in `among` gets."""
    if text_width(text) <= width:
        return text
    for word in _TOMBSTONE_NAMES if text == TOMBSTONE else ():
        if len(word) <= width and word not in among:
            return word
    return _short_names(among if text in among else (*among, text), width)[text]


def sibling_texts(values: Sequence[str]) -> list[str]:
    """Return the variants of a card's text for several siblings, longest first."""
    texts, count = [" / ".join(values), "/".join(values)], len(values)
    if TOMBSTONE not in values:
        return [*texts, f"{count} values", f"{count} vals"]
    renamed = "/".join("deleted" if value == TOMBSTONE else value for value in values)
    return [*texts, renamed, f"{count} siblings", f"{count} sibs"]


@lru_cache(maxsize=32)
def _short_names(values: tuple[str, ...], width: int) -> dict[str, str]:
    """Name each value by its start, or else by the part in which it differs, or else by a number."""
    alike: dict[str, list[str]] = {}
    for value in dict.fromkeys(values):
        alike.setdefault(_start_of(value, width), []).append(value)
    names: dict[str, str] = {}
    for start, group in alike.items():
        shared = common_prefix_length(group)
        for value in group:
            names[value] = start if len(group) == 1 else _part_from(value, shared, width)
    uses = Counter(names.values())
    for number, (value, name) in enumerate(names.items(), 1):
        if uses[name] > 1:
            names[value] = f"{_start_of(value, width - 3)}#{number}"
    return names


def _start_of(text: str, width: int) -> str:
    return text if text_width(text) <= width else f"{clip(text, max(0, width - 1))}…"


def _part_from(value: str, position: int, width: int) -> str:
    """Return the part of a value that begins at `position`, or earlier if the value ends soon."""
    while position > 0 and text_width(value[position - 1 :]) < width:
        position -= 1
    return f"…{_start_of(value[position:], width - 1)}"
