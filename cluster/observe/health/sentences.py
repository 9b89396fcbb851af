"""`Sentence`, one wording of a finding in the verdict. The layout reads only its fields and its width."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from cluster.observe.health.findings import Entry
from cluster.observe.wording.finding_text import complete_step
from cluster.values.members import NodeId


class Sentence(NamedTuple):
    entry: Entry
    text: str
    nodes: tuple[NodeId, ...] = ()
    """The nodes whose state the sentence explains, by their names or by their number."""
    step: str = ""
    """The form of the finding's next step that the sentence has, or an empty string."""
    quotes_effect: bool = False
    """Whether the sentence states the `ClientEffect`, with its nodes if it has any."""


def named_nodes(sentences: Iterable[Sentence]) -> set[NodeId]:
    return {name for sentence in sentences for name in sentence.nodes}


def is_said(entry: Entry, sentences: Iterable[Sentence]) -> bool:
    """Return whether the sentences already contain a finding, or the step that it repeats."""
    finding = entry.finding
    for sentence in sentences:
        earlier = sentence.entry.finding
        if earlier == finding:
            return True
        if finding.code == "client-effect" and sentence.quotes_effect:
            return True
        is_remedy = entry.rule.repeats_step_of == earlier.code and earlier.nodes == finding.nodes
        if is_remedy and sentence.step == complete_step(earlier):
            return True
    return False


def repeats(sentence: Sentence, earlier: Iterable[Sentence]) -> bool:
    """Return whether a line has this sentence already. Several findings shorten to their effect."""
    return any(each.text.endswith(sentence.text) for each in earlier)


def without_repeats(sentences: Iterable[Sentence]) -> list[Sentence]:
    """Omit each sentence that is identical to an earlier sentence."""
    distinct: dict[str, Sentence] = {}
    for sentence in sentences:
        distinct.setdefault(sentence.text, sentence)
    return list(distinct.values())
