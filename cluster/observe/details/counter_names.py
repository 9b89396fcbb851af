"""Names the counters of a version vector.

A node can have several counters for one key (`cluster.protocol.records.versions`). They are compared separately,
so each needs its own name: n4, n4(2nd), n4(3rd). The numbering depends on which counters are known.
Vectors that appear together must therefore be named together.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise

from cluster.observe.traces.message_wording import ordinal
from cluster.protocol.records.versions import node_of_actor
from cluster.values.replicas import Context


def counter_names(contexts: Iterable[Context]) -> dict[str, str]:
    """Return the name of each actor in the vectors, ordered by node and then by age."""
    names: dict[str, str] = {}
    for node, actors in _actors_by_node(contexts).items():
        for number, actor in enumerate(actors, 1):
            names[actor] = node if number == 1 else f"{node}({ordinal(number)})"
    return names


def explain_further_counters(contexts: Iterable[Context]) -> dict[str, str]:
    """Return a sentence about each actor that isn't its node's first. A master's terms aren't covered."""
    contexts = list(contexts)
    names = counter_names(contexts)
    sentences: dict[str, str] = {}
    for node, actors in _actors_by_node(contexts).items():
        for earlier, actor in pairwise(actors):
            is_same_process = earlier.rpartition(".")[0] == actor.rpartition(".")[0]
            cause = "dropped or lost its copy" if is_same_process else "restarted"
            sentences[actor] = f"{names[actor]} is a new counter, begun after {node} {cause}."
    return sentences


def _actors_by_node(contexts: Iterable[Context]) -> dict[str, list[str]]:
    actors = {actor for context in contexts for actor in context}
    by_node: dict[str, list[str]] = {}
    for actor in sorted(actors, key=_node_and_age):
        by_node.setdefault(node_of_actor(actor), []).append(actor)
    return by_node


def _node_and_age(actor: str) -> tuple[str, list[tuple[int, str]]]:
    # The epoch and the serial aren't parsed, because a client's context can contain any text.
    node, *numbers = actor.rsplit(".", 2)
    return node, [(len(number), number) for number in numbers]
