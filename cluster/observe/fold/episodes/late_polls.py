"""Corrects the copies in an episode's snapshots, which are taken before the next poll of the key.

A node reports when its versions arrived. If none arrived after a snapshot, a later poll therefore
shows what the node stored at the time of that snapshot.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.observe.fold.episodes.scope import Scope
from cluster.observe.fold.episodes.snapshots import latest_writes_only
from cluster.observe.view.episodes.model import END, OBSERVATION_US, ClusterSnapshot, Episode
from cluster.observe.view.followed_key import FollowedKey, ObservedCopy
from cluster.protocol.records.versions import join_contexts
from cluster.values.members import NOBODY, NodeId
from cluster.values.replicas import ReplicaJson

_BEFORE_REPAIR: Final = ("hints", "back")
_AFTER_REPAIR: Final = ("rebuilt", "returned", "trees clean", "one view", END)
"""The snapshots that show waiting hints, and those that show the result of a repair."""


def with_polled_copy(
    episode: Episode, scope: Scope, followed: FollowedKey, node: NodeId, clock_ahead_us: int
) -> Episode:
    """Correct one node's copy in each snapshot for which the latest poll shows what it stored."""
    polled = followed.copies[node]
    if polled.held is None:
        return episode
    changed: dict[str, ClusterSnapshot] = {}
    for name in (*_BEFORE_REPAIR, *_AFTER_REPAIR):
        snapshot = episode.snapshots.get(name)
        if snapshot is None or snapshot.followed.key != followed.key:
            continue
        old = snapshot.followed.copies.get(node, ObservedCopy())
        if name in _BEFORE_REPAIR:
            copy = polled if _has_only_hinted_write(polled.held, scope, snapshot) else None
        else:
            copy = _copy_at(snapshot, followed, polled, clock_ahead_us)
        if copy is None or copy.history == old.history:
            copy = old
        if copy.held is None or not snapshot.was_running(node):
            continue
        hints_for = _hints_at(episode, scope, name, copy.held, polled.held)
        held = replace(copy.held, hints_for=hints_for)
        if name in _AFTER_REPAIR and polled.held.owner == snapshot.was_replica(node):
            held = replace(held, owner=polled.held.owner)
        copy = replace(copy, held=held)
        if copy != old:
            changed[name] = _updated(snapshot, followed, {node: copy})
    return replace(episode, snapshots=episode.snapshots | changed) if changed else episode


def _has_only_hinted_write(held: ReplicaJson, scope: Scope, snapshot: ClusterSnapshot) -> bool:
    """Return whether a copy precedes the repair and any later write. The snapshot of Keep hints
    shows one whole write, whose other messages can arrive after its hint.
    """
    if not held.siblings or any(each.written_at > snapshot.at for each in held.siblings):
        return False
    if (latest := held.latest_arrival) is None:
        return not scope.returned_at or scope.id.subject not in (held.node, NOBODY)
    is_across = bool(latest.sender) and scope.concerns(NodeId(latest.sender), NodeId(held.node))
    return latest.kind == "write" and not is_across


def _copy_at(
    snapshot: ClusterSnapshot, followed: FollowedKey, polled: ObservedCopy, clock_ahead_us: int
) -> ObservedCopy | None:
    """Return what a node stored at the time of a snapshot, or None if its arrivals don't show that."""
    held = polled.held
    if held is None or held.latest_arrival is None:
        return None
    earlier = [each for each in held.arrivals or () if each.at - clock_ahead_us <= snapshot.at]
    if not earlier or earlier[-1] is held.latest_arrival:
        return polled if earlier else None
    # A newer write has overtaken the poll, so the versions must be known from other nodes.
    ids = earlier[-1].after
    known = {(each.actor, each.counter): each for each in followed.versions}
    if not all(each in known for each in ids):
        return None
    context = dict(ids)
    for other in snapshot.followed.copies.values():
        if other.held is not None and set(other.held.version_ids) <= {*ids, *earlier[-1].before}:
            context = join_contexts(context, other.history)
    siblings = tuple(known[each] for each in ids)
    then = replace(
        held,
        context=context,
        siblings=siblings,
        arrivals=tuple(earlier),
        merged=None,
        discarded=(),
        updates_seen={},
    )
    return ObservedCopy(then, changed_at=snapshot.at, history=context)


def _hints_at(
    episode: Episode, scope: Scope, snapshot_name: str, held: ReplicaJson, polled: ReplicaJson
) -> tuple[str, ...]:
    """Return the targets of a node's hints at the time of a snapshot."""
    node, snapshot = NodeId(held.node), episode.snapshots[snapshot_name]
    if snapshot_name == "hints":
        own = (e for e in episode.hints if (e.key, e.holder) == (snapshot.followed.key, node))
        waiting = {each.target for each in own if not 0 < each.lost_at <= snapshot.at}
        return tuple(sorted({*held.hints_for, *waiting}))
    if snapshot_name in _BEFORE_REPAIR or not scope.has_moved_all_data:
        return held.hints_for
    return tuple(
        target
        for target in held.hints_for
        if target in polled.hints_for or not scope.concerns(node, NodeId(target))
    )


def with_write_result(episode: Episode, followed: FollowedKey) -> Episode:
    """Add the result of the write that the snapshot of Keep hints shows, once it is reported."""
    snapshot = episode.snapshots.get("hints")
    if snapshot is None or snapshot.followed.key != followed.key:
        return episode
    known = [each for each in followed.writes if each.began <= snapshot.at]
    if not known or known[-1] in snapshot.followed.writes:
        return episode
    return replace(
        episode, snapshots=episode.snapshots | {"hints": _updated(snapshot, followed, {})}
    )


def _updated(
    snapshot: ClusterSnapshot, followed: FollowedKey, copies: dict[NodeId, ObservedCopy]
) -> ClusterSnapshot:
    """Replace some copies. The results of their writes can also have been reported after the snapshot."""
    then = replace(
        snapshot.followed,
        copies=snapshot.followed.copies | copies,
        writes=tuple(each for each in followed.writes if each.began <= snapshot.at),
        versions=tuple(each for each in followed.versions if each.written_at <= snapshot.at),
    )
    return replace(snapshot, followed=latest_writes_only(then))


def with_inferred_copies(episode: Episode, followed: FollowedKey, now: int) -> Episode:
    """Update the snapshots after a poll has shown a repair whose time the node doesn't report."""
    repaired_at = max((each.last_at for each in episode.reports_of("repaired")), default=0)
    snapshots = dict(episode.snapshots)
    for name in _AFTER_REPAIR:
        old = snapshots.get(name)
        if old is None or old.followed.key != followed.key or repaired_at > old.at:
            continue
        is_explained = any(
            episode.explains(each) and each.is_after_return == (name != "rebuilt")
            for each in episode.arrivals[-1:]
        )
        is_own = is_explained or now - old.at <= OBSERVATION_US
        if is_own and followed.written_at <= old.at:
            snapshots[name] = replace(old, followed=latest_writes_only(followed))
    return replace(episode, snapshots=snapshots)
