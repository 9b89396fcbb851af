"""Finds the fork and the merge behind the followed key's siblings, from the observed records.

A record has one version vector for all its siblings. A sibling's own vector is therefore known only if
some node was seen to store that sibling alone. Polls can miss that state, and it never exists for the
second of two concurrent writes through one node. Such a conflict has no fork, because no vector is inferred.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import reduce
from typing import Final

from msgspec.structs import replace

from cluster.observe.view.followed_key import FollowedKey, Fork, SeenRecord, includes, shared_writes
from cluster.protocol.records.versions import join_contexts
from cluster.values.replicas import ReplicaJson, SiblingJson

RECORDS_MAX: Final = 8
"""Number of records that are remembered, in addition to those of the fork."""

Dot = tuple[str, int]


def track_fork(followed: FollowedKey, at: int, held: ReplicaJson) -> FollowedKey:
    """Return the state after a node was seen with `held`, which `followed.copies` already has."""
    records, fork = followed.records, followed.fork
    if held.siblings and not any(_is_record_of(each, held) for each in records):
        records = (*records, SeenRecord(at, held.context, held.siblings))[-RECORDS_MAX:]
    current = _current_dots([copy.held for copy in followed.copies.values() if copy.held])
    if len(current) > 1:
        earlier = fork.records if fork is not None else ()
        fork = _find_fork(current, [*earlier, *records])
    elif fork is not None and fork.successor is None:
        fork = _with_successor(fork, records)
    return replace(followed, records=records, fork=fork)


def _is_record_of(record: SeenRecord, held: ReplicaJson) -> bool:
    return record.context == held.context and record.siblings == held.siblings


def _dots(siblings: Sequence[SiblingJson]) -> frozenset[Dot]:
    return frozenset((each.actor, each.counter) for each in siblings)


def _current_dots(copies: Sequence[ReplicaJson]) -> frozenset[Dot]:
    """Return the writes that some node stores, and that no node has replaced."""
    current = _dots([sibling for copy in copies for sibling in copy.siblings])
    for copy in copies:
        absent = current - _dots(copy.siblings)
        current -= {(actor, n) for actor, n in absent if copy.context.get(actor, 0) >= n}
    return current


def _find_fork(dots: frozenset[Dot], records: Sequence[SeenRecord]) -> Fork | None:
    by_dots = {_dots(record.siblings): record for record in records}
    branches: list[SeenRecord] = []
    for dot in sorted(dots):
        branch = by_dots.get(frozenset([dot]))
        if branch is None:
            return None
        if any(includes(branch.context, {actor: n}) for actor, n in dots - {dot}):
            return None  # The branch had replaced another one, on a disk that has been erased.
        branches.append(branch)
    shared = shared_writes([branch.context for branch in branches])
    ancestor = next((each for each in reversed(records) if each.context == shared), None)
    return Fork(tuple(branches), ancestor, merged=by_dots.get(dots))


def _with_successor(fork: Fork, records: Sequence[SeenRecord]) -> Fork | None:
    """Complete a fork whose conflict is over. Return None if a value was lost instead of replaced."""
    joined = reduce(join_contexts, (branch.context for branch in fork.branches))
    for record in records:
        is_newer = includes(record.context, joined) and record.context != joined
        if is_newer and len(record.siblings) == 1:
            return replace(fork, successor=record)
    return None
