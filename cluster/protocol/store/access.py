"""Counts the responses that a request can get, and finds the partitions that have a quorum.

A read counts its real responses with `count_read_responses`. A node applies the same rule to the
responses that it expects, and reports the result. An observer applies it once more, to add what other
nodes report about their replicas and disks, and to predict the effect of other quorums.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from cluster.values.members import ALIVE, SUSPECT, MemberState, NodeId

Partitions = frozenset[int]


def count_read_responses(
    quorum: int, *, primaries: int, others: int, owner_states: list[MemberState | None]
) -> int:
    """Return the number of responses that count towards a read quorum.

    `primaries` come from owners that aren't receiving the partition. `others` come from fallback nodes,
    and from owners whose transfer only awaits absent members. `owner_states` omits those owners.

    A fallback node counts only in place of an owner that is dead or suspected. If the owners are merely
    slow, two fallback nodes without the key could otherwise hide a key that every owner has. Fallback
    nodes also don't count until one owner has responded, unless all owners are dead.
    """
    alive = owner_states.count(ALIVE)
    if not primaries and alive + owner_states.count(SUSPECT):
        return 0
    return primaries + min(others, max(0, quorum - alive))


class Reach(NamedTuple):
    """The members of a ring, as one coordinator finds them."""

    states: Mapping[NodeId, MemberState]
    """The coordinator's opinion of each member, including itself."""
    responding: frozenset[NodeId]
    """The members whose responses arrive."""


class Replicas(NamedTuple):
    """The copies of one partition."""

    owners: Sequence[NodeId]
    holders: Collection[NodeId]
    """The owners that have the partition's earlier data."""
    waiting: Collection[NodeId] = ()
    """The owners whose transfer only awaits absent members."""


def can_read(replicas: Replicas, reach: Reach, quorum: int) -> bool:
    """Return whether a read finds a stored key of the partition, and gets a sloppy quorum."""
    holders = reach.responding.intersection(replicas.holders)
    if not holders:
        return False
    waiting = reach.responding.intersection(replicas.waiting)
    fallbacks = reach.responding.difference(replicas.owners)
    responses = count_read_responses(
        quorum,
        primaries=len(holders - waiting),
        others=len(waiting) + len(fallbacks),
        owner_states=[reach.states.get(name) for name in replicas.owners if name not in waiting],
    )
    return responses >= quorum


def can_write(storing: Collection[NodeId], quorum: int) -> bool:
    """Return whether a write gets a sloppy quorum, in which any member can replace an owner. `storing`
    has the responding members whose disks accept writes.
    """
    return len(storing) >= quorum
