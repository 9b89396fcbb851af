"""Shortens the names of nodes to labels that remain distinct."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from cluster.observe.view.model import LAB, OBSERVER
from cluster.util.text_width import clip, fitting_suffix, text_width
from cluster.values.members import NodeId

NAME: Final = re.compile(r"[\w.+~-]+@[\w.:+~-]*\w|[\w.@-]*\w")
"""Matches a word that could be a node name. The host in NAME@HOST can be an IPv6 address."""
_NAMED_AFTER_PORT: Final = re.compile(r"(?:[^@]*:|r)(\d{4,5})")
_NUMBER_OR_RANGE: Final = re.compile(r"\d+(?:-\d+)?")
_ELLIPSIS_FROM_WIDTH: Final = 4
"""Width of a label below which initials say more than the two ends of a name."""
_WORD: Final = re.compile(r"\d+|[^\W\d_]+|.")


def log_source_label(name: NodeId) -> str:
    """Return the source of a log line: a node's name, or "cluster" if no node reported the event."""
    return "cluster" if name in (LAB, OBSERVER) else name


def abbreviate_name(name: str, max_width: int, tail_width: int | None = None) -> str:
    """Shorten a name to `max_width` columns by replacing its middle with an ellipsis, so that the
    result can't be mistaken for another name. `tail_width` is the number of final columns to keep.
    """
    if text_width(name) <= max_width:
        return name
    kept = max(0, max_width - 1)
    tail_width = max(0, min(kept, (kept + 1) // 2 if tail_width is None else tail_width))
    return f"{clip(name, kept - tail_width)}…{fitting_suffix(name, tail_width)}"


def _port(name: str) -> str:
    """Return the port in a name such as "host:7001", or "r7001" for Redis. Return any other name
    unchanged.
    """
    named_after_port = _NAMED_AFTER_PORT.fullmatch(name)
    return named_after_port[1] if named_after_port else name


def _last_octets(name: str, count: int) -> str:
    """Return the end of a name's IPv4 address, such as ".11". Return any other name unchanged."""
    octets = name.rpartition("@")[2].split(".")
    is_address = len(octets) == 4 and all(octet.isdigit() for octet in octets)
    return "." + ".".join(octets[-count:]) if is_address else name


def common_prefix_length(sequences: Iterable[Sequence[str]]) -> int:
    """Return the number of leading items that are equal in all sequences."""
    length = 0
    for items in zip(*sequences, strict=False):
        if len(set(items)) > 1:
            break
        length += 1
    return length


def _strip_common_affixes(names: list[str]) -> list[str]:
    """Remove the words and numbers with which all names begin or end, such as "web-" in "web-a1"."""
    words = [_WORD.findall(name) for name in names]
    start = common_prefix_length(words)
    end = common_prefix_length(each[::-1] for each in words)
    rests = ["".join(each[start : len(each) - end]) for each in words]
    if not all(rests) or rests == names:
        return names
    if not any(_NUMBER_OR_RANGE.fullmatch(rest) for rest in rests):
        return rests
    # A bare number would read as a count, as in "0 dead" or "1-17 dead".
    letter = next((character for character in names[0] if character.isalpha()), "#")
    return [letter + rest for rest in rests]


def _last_part(name: str) -> str:
    """Return the random suffix of a name such as a pod's, or the whole name if it ends with a number."""
    suffix = name.rpartition("-")[2]
    return name if suffix.isdigit() or not suffix else suffix


def _initials(name: str) -> str:
    """Return the numbers of a name and the first letters of its words, such as "ew1a" for "eu-west-1a"."""
    words = filter(str.isalnum, _WORD.findall(name))
    initials = "".join(word if word.isdigit() else word[0] for word in words)
    return name if not initials or initials.isdigit() else initials


def abbreviate_names(names: Iterable[str], max_width: int) -> dict[str, str]:
    """Shorten names such as NAME@HOST, HOST:PORT or HOST.DOMAIN to at most `max_width` columns.

    Return a mapping from each full name to its short form. The mapping is empty if the names can't
    be shortened without creating duplicates. Use the short forms only for labels in diagrams and
    narrow tables, never in a command.
    """
    full_names = list(names)
    if all(text_width(name) <= max_width for name in full_names):
        return {name: name for name in full_names}
    domain = "".join(full_names[0].partition(".")[1:])
    if not all(name.endswith(domain) for name in full_names):
        domain = ""
    candidates = [
        [name.partition("@")[0] for name in full_names],
        [name if name[:1].isdigit() else name.partition(".")[0] for name in full_names],
        [name.rpartition("@")[2] for name in full_names],
        [_port(name) for name in full_names],
        *([_last_octets(name, count) for name in full_names] for count in (1, 2)),
        _strip_common_affixes(full_names),
        _strip_common_affixes([name.partition("@")[0] for name in full_names]),
        _abbreviate_families(full_names, max_width),
        [_last_part(name) for name in full_names],
        [
            abbreviate_name(name.partition("@")[0].removesuffix(domain), max_width)
            for name in full_names
        ],
        [abbreviate_name(name, max_width) for name in full_names],
        [abbreviate_name(name, max_width) for name in _strip_common_affixes(full_names)],
        [abbreviate_name(name.partition("@")[0], max_width, max_width - 2) for name in full_names],
        [abbreviate_name(name.partition("@")[0], max_width, 0) for name in full_names],
        [abbreviate_name(name, max_width, max_width - 2) for name in full_names],
        [_initials(name) for name in _strip_common_affixes(full_names)],
    ]
    if max_width < _ELLIPSIS_FROM_WIDTH:
        candidates.sort(key=lambda labels: any("…" in label for label in labels))
    for shorter in candidates:
        if max(map(text_width, shorter)) <= max_width and len({*shorter}) == len(full_names):
            return dict(zip(full_names, shorter, strict=True))
    return {}


def _abbreviate_families(names: list[str], max_width: int) -> list[str]:
    """Shorten the names with the same first word together, so that they keep the part in which they
    differ. Return the names unchanged unless they form several families, of which one has several names.
    """
    families: dict[str, list[str]] = {}
    for name in names:
        families.setdefault(_WORD.findall(name)[0], []).append(name)
    # Labels for NAME@HOST would mix names with hosts.
    if len(families) in (1, len(names)) or any("@" in name for name in names):
        return names
    labels: dict[str, str] = {}
    for family in families.values():
        labels |= abbreviate_names(family, max_width)
    return [labels.get(name, name) for name in names]


def with_labels(text: str, labels: Mapping[str, str]) -> str:
    """Replace each node's name in a text with its label. A name that consists of letters stays,
    because it could be an ordinary word of the text, such as "replica".
    """

    def label(word: re.Match[str]) -> str:
        return word[0] if word[0].isalpha() else labels.get(word[0], word[0])

    return NAME.sub(label, text) if labels else text
