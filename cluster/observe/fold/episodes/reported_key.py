"""Keeps what the nodes report about the followed key: the hints they store, and the repairs they get.

A node reports the kind, the sender and the time of each repair, so a late poll changes nothing. The
pictures assign a repair to its stage, because a poll can precede the report of the node's return.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import HintStored
from cluster.observe.fold.episodes.scope import Scope
from cluster.observe.view.episodes.model import KEY_ENTRIES_MAX, Episode, KeyArrival, KeyHint
from cluster.values.key_names import is_about_key
from cluster.values.members import NodeId


def with_repairs(episode: Episode, scope: Scope, repairs: Sequence[KeyArrival]) -> Episode:
    """Add the repairs that happened during an episode. Each poll repeats the earlier ones."""

    def identity(arrival: KeyArrival) -> tuple[object, ...]:
        return arrival.key, arrival.node, arrival.at, arrival.sender

    known = set(map(identity, episode.arrivals))
    new = [each for each in repairs if identity(each) not in known and _belongs(each, scope)]
    if not new:
        return episode
    arrivals = sorted((*episode.arrivals, *new), key=lambda each: each.at)
    return replace(episode, arrivals=tuple(arrivals[-KEY_ENTRIES_MAX:]))


def _belongs(repair: KeyArrival, scope: Scope) -> bool:
    if repair.kind == "write" and not scope.concerns(repair.sender, repair.node):
        return False
    return repair.at >= scope.id.began and not scope.has_ended("one view", repair.at)


def with_stored_hint(episode: Episode, scope: Scope, fact: Fact, key: str) -> Episode:
    """Return an episode after a node has stored a hint, which might be for another key."""
    stored = fact.payload
    assert isinstance(stored, HintStored)
    if not key or not is_about_key(stored, key) or not scope.concerns(fact.node, stored.target):
        return episode
    if scope.incident is None or scope.incident.removed or scope.has_ended("back", fact.at):
        return episode
    hint = KeyHint(key, holder=fact.node, target=stored.target, stored_at=fact.at)
    identity = key, hint.holder, hint.target
    others = [each for each in episode.hints if (each.key, each.holder, each.target) != identity]
    return replace(episode, hints=(*others, hint)[-KEY_ENTRIES_MAX:])


def with_wiped_disk(episode: Episode, scope: Scope, node: NodeId, at: int) -> Episode:
    """Mark the hints as lost that were still waiting on a node whose disk was erased."""
    if scope.incident is None or scope.incident.removed or scope.returned_at:
        return episode
    hints = list(episode.hints)
    for index, hint in enumerate(hints):
        if hint.holder == node and not hint.lost_at:
            hints[index] = replace(hint, lost_at=at)
    return replace(episode, hints=tuple(hints))
