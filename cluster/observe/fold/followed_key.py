"""Folds the observations of the followed key."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.client.demo_key.writer import is_own_value
from cluster.config import MS, ArchitectureName
from cluster.facts.envelope import Fact
from cluster.facts.node import OperationFinished, OperationStarted
from cluster.facts.observer import CopyObserved, KeyFollowed
from cluster.observe.fold.forks import track_fork
from cluster.observe.view.followed_key import (
    PURGING_ARCHITECTURES,
    EarlierKey,
    FollowedKey,
    ObservedCopy,
    TracedWrite,
    has_only_tombstones,
    has_value,
    includes,
    key_switch_text,
    lacks_write,
)
from cluster.observe.view.status_line import Phrase
from cluster.protocol.records.versions import join_contexts
from cluster.values.key_names import is_about_key
from cluster.values.members import NodeId
from cluster.values.replicas import Context, ReplicaJson

LATE_US: Final = 700 * MS
"""Delay after which a version counts as missed. Replication and polling take less time."""
WRITES_MAX: Final = 32
"""Number of writes, and of versions, that are remembered."""
_REPLACES_RECORDS: Final = ("failover", "majority")
"""The architectures in which a write replaces a record instead of merging with it."""


def follow_key(followed: FollowedKey, at: int, chosen: KeyFollowed) -> FollowedKey:
    """Return the state after a key was chosen. Choosing the same key again changes nothing."""
    if chosen.key == followed.key:
        return followed
    known = EarlierKey()
    if followed.earlier is not None and followed.earlier.key == chosen.key:
        known = followed.earlier
    earlier = None
    if followed.writes and all(map(is_own_value, followed.versions)):
        earlier = EarlierKey(followed.key, followed.writes, followed.versions)
    return FollowedKey(
        chosen.key,
        since=at,
        replaces=chosen.replaces,
        writes=known.writes,
        versions=known.versions,
        earlier=earlier,
        clocks=followed.clocks,
    )


def describe_key_switch(chosen: KeyFollowed, *_context: object) -> Phrase | None:
    """Return the log line for a switch that the user didn't ask for."""
    return Phrase(key_switch_text(chosen.key, chosen.replaces)) if chosen.replaces else None


def start_read(followed: FollowedKey, fact: Fact, started: OperationStarted) -> FollowedKey:
    """Return the state after a node received a request. Only a client's get of the key counts."""
    if started.kind != "get" or fact.causes or not is_about_key(started, followed.key):
        return followed
    return replace(followed, read_at=fact.at)


def start_write(followed: FollowedKey, fact: Fact, started: OperationStarted) -> FollowedKey:
    """Return the state after a node received a request. Only a client's write of the key counts."""
    if started.kind == "get" or fact.causes or not followed.key:
        return followed
    if not is_about_key(started, followed.key):
        return followed
    write = TracedWrite(fact.node, started.number, fact.at, is_requested=not started.is_sampled)
    writes = (*followed.writes, write)
    return replace(followed, written_at=fact.at, writes=writes[-WRITES_MAX:])


def finish_write(followed: FollowedKey, node: NodeId, result: OperationFinished) -> FollowedKey:
    """Return the state after a node responded to a request."""
    writes = followed.writes
    if not writes or not is_about_key(result, followed.key):
        return followed
    for index in reversed(range(len(writes))):
        write = writes[index]
        if (write.node, write.number, write.result) == (node, result.number, None):
            finished = replace(write, result=result)
            return replace(followed, writes=(*writes[:index], finished, *writes[index + 1 :]))
    return followed


def apply_copy(
    followed: FollowedKey, at: int, observed: CopyObserved, architecture: ArchitectureName
) -> FollowedKey:
    """Return the state after one node's storage was observed."""
    if observed.key != followed.key:
        return followed
    copies, name, held = dict(followed.copies), observed.subject, observed.held
    old = copies.get(name, ObservedCopy())
    if held is None:
        copies[name] = replace(old, responds=False)
    elif old.held is not None and old.held.context == held.context:
        is_outdated = lacks_write(held, (copy.held for copy in copies.values() if copy.held))
        copies[name] = replace(old, held=held, responds=True, stayed_outdated=is_outdated)
    else:
        has_master = architecture in _REPLACES_RECORDS
        is_late = _was_missed(followed, old, held, at, is_numbered_by_master=has_master)
        caught_up_at = at if is_late else 0
        copies[name] = ObservedCopy(held, at, caught_up_at=caught_up_at, history=held.context)
        if held.context and has_master:
            _remember_earlier_writes(copies, name, old)
    followed = replace(followed, copies=copies)
    if held is None:
        return followed
    if held.siblings:
        followed = _note_versions(followed, held)
    elif architecture in PURGING_ARCHITECTURES:
        followed = _note_removal(followed, at, name, old)
    return track_fork(followed, at, held) if architecture == "masterless" else followed


def _note_versions(followed: FollowedKey, held: ReplicaJson) -> FollowedKey:
    """Return the state after a node was seen with `held`, which `followed.copies` already has."""
    new = tuple(sibling for sibling in held.siblings if sibling not in followed.versions)
    copies = followed.copies.values()
    # A value that a tombstone has replaced isn't lost when the nodes purge that tombstone.
    deleted = [each.history for each in copies if each.held and has_only_tombstones(each.held)]
    was_stored = any(
        each.held is not None
        and has_value(each.held)
        and not any(includes(history, each.history) for history in deleted)
        for each in copies
    )
    return replace(
        followed,
        was_stored=was_stored,
        versions=(*followed.versions, *new)[-WRITES_MAX:],
        purged_at=0 if new or has_value(held) else followed.purged_at,
    )


def _note_removal(followed: FollowedKey, at: int, name: NodeId, old: ObservedCopy) -> FollowedKey:
    """Return the state after a node was seen without a record. `old` is its previous observation.

    A running replica removes a tombstone only when every member has confirmed it. A node that
    didn't respond in between might instead have lost its disk.
    """
    copy = followed.copies[name]
    if old.held is None or copy.held is None or not old.held.siblings or copy.held.corrupt:
        return followed
    if not copy.held.owner:
        return followed
    copies = {**followed.copies, name: replace(copy, is_emptied=True)}
    purged_at = followed.purged_at
    if has_only_tombstones(old.held) and old.responds and not followed.was_stored:
        purged_at = purged_at or at
    return replace(followed, copies=copies, purged_at=purged_at)


def _remember_earlier_writes(
    copies: dict[NodeId, ObservedCopy], name: NodeId, old: ObservedCopy
) -> None:
    """Complete the history of the record that has just replaced `old` on one node."""
    new = copies[name]
    holders = [n for n, copy in copies.items() if _context_of(copy) == _context_of(new)]
    history: Context = {}
    for holder in holders:
        history = join_contexts(history, copies[holder].history)
    if new.caught_up_at and len(holders) > 1 and not includes(history, _context_of(old)):
        copies[name] = replace(new, dropped=old.held)
    else:
        history = join_contexts(history, old.history)
    for holder in holders:
        copies[holder] = replace(copies[holder], history=history)


def _context_of(copy: ObservedCopy) -> Context:
    return copy.held.context if copy.held is not None else {}


def apply_wipe(followed: FollowedKey, at: int, name: NodeId) -> FollowedKey:
    """Return the state after a node's disk was erased."""
    if not followed.key:
        return followed
    empty = ReplicaJson(name, owner=False, context={}, siblings=())
    wiped = ObservedCopy(empty, changed_at=at, responds=False, wiped=True)
    followed = replace(followed, copies={**followed.copies, name: wiped})
    return followed if followed.fork is None else track_fork(followed, at, empty)


def _was_missed(
    followed: FollowedKey,
    old: ObservedCopy,
    new: ReplicaJson,
    at: int,
    *,
    is_numbered_by_master: bool,
) -> bool:
    """Return whether a node that receives `new` has been outdated for some time."""
    if old.held is None or old.held.corrupt or not new.context:
        return False
    for copy in followed.copies.values():
        has_what_arrived = includes(new.context, _context_of(copy)) and bool(copy.history)
        is_news = has_what_arrived and not includes(old.history, copy.history)
        if is_news and at - copy.changed_at >= LATE_US:
            return True
    if old.is_emptied:
        return False  # The version vector of a new write includes the purged versions.
    # The other replicas might just have been written again. A master numbers the writes of all keys.
    return not is_numbered_by_master and sum(new.context.values()) - sum(old.history.values()) > 1
