"""`Sentence`, one wording of a finding in the verdict.

A finding's texts are stored as plain strings, and each of them names a different part of its nodes. The
members' names are therefore located once, when a sentence is created. The layout reads only the fields.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache
from typing import NamedTuple

from cluster.values.members import NodeId
from tui.status.health.findings import Entry
from tui.status.text.finding_text import complete_step


class NodeList(NamedTuple):
    """One or more nodes that a sentence lists together, and their position in its text."""

    names: tuple[NodeId, ...]
    start: int
    end: int


class Sentence(NamedTuple):
    entry: Entry
    text: str
    nodes: tuple[NodeList, ...] = ()
    """The nodes that the sentence names. A long list of nodes appears only as a count."""
    step: str = ""
    """The form of the finding's next step that the sentence has, or an empty string."""
    locates_effect: bool = False
    """Whether the sentence is `ClientEffect.where`."""


def sentence_of(entry: Entry, text: str, members: Iterable[NodeId], step: str = "") -> Sentence:
    """Create the sentence for a text that includes its final period."""
    names = frozenset(name for name in (*members, *entry.finding.nodes) if name and name in text)
    lists: list[NodeList] = []
    for match in _name_pattern(names).finditer(text) if names else ():
        name = NodeId(match[0])
        if lists and text[lists[-1].end : match.start()] in (", ", " and "):
            lists[-1] = NodeList((*lists[-1].names, name), lists[-1].start, match.end())
        else:
            lists.append(NodeList((name,), *match.span()))
    return Sentence(entry, text, tuple(lists), step)


@lru_cache(maxsize=256)
def _name_pattern(names: frozenset[NodeId]) -> re.Pattern[str]:
    """Return a pattern for the names that doesn't match a part of a longer name."""
    longest_first = sorted(names, key=len, reverse=True)
    return re.compile(rf"(?<![\w.@-])(?:{'|'.join(map(re.escape, longest_first))})(?![.@-]?\w)")


def named_nodes(sentences: Iterable[Sentence]) -> set[NodeId]:
    return {name for sentence in sentences for listed in sentence.nodes for name in listed.names}


def is_said(entry: Entry, sentences: Iterable[Sentence]) -> bool:
    """Return whether the sentences already contain a finding, or the step that it repeats."""
    finding = entry.finding
    for sentence in sentences:
        earlier = sentence.entry.finding
        if earlier == finding:
            return True
        is_remedy = entry.rule.repeats_step_of == earlier.code and earlier.nodes == finding.nodes
        if is_remedy and sentence.step == complete_step(earlier):
            return True
    return False


def without_repeated_lists(
    sentences: Sequence[Sentence], members: Collection[NodeId]
) -> list[Sentence]:
    """Replace the list of a finding's nodes with "those 2 nodes" wherever the same list was named
    last, because names can be long addresses.
    """
    result: list[Sentence] = []
    last_named: tuple[NodeId, ...] = ()
    for sentence in sentences:
        finding, text = sentence.entry.finding, sentence.text
        # `status` prints such a finding on its own lines, where it can name further nodes.
        stands_alone = finding.alarm or bool(finding.next_step)
        named = [() if stands_alone else last_named, *(each.names for each in sentence.nodes)]
        for index, (names, start, end) in reversed(list(enumerate(sentence.nodes))):
            if len(names) > 1 and names == named[index] == finding.nodes:
                reference = f"{'those' if start else 'Those'} {len(names)} nodes"
                text = text[:start] + reference + text[end:]
        last_named = () if stands_alone else named[-1]
        result.append(sentence_of(sentence.entry, text, members, sentence.step))
    return result
