"""Folds the observations of the followed key."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.config import MS
from cluster.facts import CopyObserved, KeyFollowed
from cluster.values.members import NodeId
from cluster.values.versions import ReplicaJson
from tui.view.followed_key import FollowedKey, ObservedCopy

LATE_US: Final = 700 * MS
"""Delay after which a version counts as missed. Replication and polling take less time."""


def follow_key(followed: FollowedKey, at: int, chosen: KeyFollowed) -> FollowedKey:
    """Return the state after a key was chosen. Choosing the same key again changes nothing."""
    if chosen.key == followed.key:
        return followed
    return FollowedKey(chosen.key, since=at, replaces=chosen.replaces)


def apply_copy(followed: FollowedKey, at: int, observed: CopyObserved) -> FollowedKey:
    """Return the state after one node's storage was observed."""
    if observed.key != followed.key:
        return followed
    old = followed.copies.get(observed.subject, ObservedCopy())
    held = observed.held
    if held is None:
        new = replace(old, responds=False)
    elif old.held is not None and old.held.context == held.context:
        new = replace(old, held=held, responds=True)
    else:
        is_late = old.held is not None and _was_missed(followed, old.held, held, at)
        new = ObservedCopy(held, changed_at=at, caught_up_at=at if is_late else 0)
    return replace(
        followed,
        copies={**followed.copies, observed.subject: new},
        was_stored=followed.was_stored or (held is not None and bool(held.siblings)),
    )


def apply_wipe(followed: FollowedKey, at: int, name: NodeId) -> FollowedKey:
    """Return the state after a node's disk was erased."""
    if not followed.key:
        return followed
    empty = ReplicaJson(name, owner=False, context={}, siblings=())
    wiped = ObservedCopy(empty, changed_at=at, responds=False, wiped=True)
    return replace(followed, copies={**followed.copies, name: wiped})


def _was_missed(followed: FollowedKey, old: ReplicaJson, new: ReplicaJson, at: int) -> bool:
    """Return whether `new` adds a version that another node has stored for some time."""
    added = {(s.actor, s.counter) for s in new.siblings if old.context.get(s.actor, 0) < s.counter}
    for copy in followed.copies.values():
        if copy.held is None or at - copy.changed_at < LATE_US:
            continue
        if any((sibling.actor, sibling.counter) in added for sibling in copy.held.siblings):
            return True
    return False
