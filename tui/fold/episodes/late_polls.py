"""Corrects the copies in an episode's snapshots, which are taken before the next poll of the key.

A node reports when its versions arrived. If none arrived after a snapshot, a later poll therefore
shows what the node stored at the time of that snapshot.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from cluster.values.members import NodeId
from cluster.values.versions import ReplicaJson
from tui.fold.episodes.scope import Scope
from tui.fold.episodes.snapshots import latest_writes_only
from tui.view.episodes.model import END, OBSERVATION_US, ClusterSnapshot, Episode
from tui.view.followed_key import FollowedKey, ObservedCopy

_BEFORE_REPAIR: Final = ("hints", "back")
_AFTER_REPAIR: Final = ("rebuilt", "returned", "trees clean", "one view", END)
"""The snapshots that show waiting hints, and those that show the result of a repair."""


def with_polled_copy(
    episode: Episode, scope: Scope, followed: FollowedKey, node: NodeId, clock_ahead_us: int
) -> Episode:
    """Put a node's latest copy into each snapshot at whose time the node already had that copy."""
    polled = followed.copies[node]
    if polled.held is None or polled.held.arrivals is None:
        return episode
    changed: dict[str, ClusterSnapshot] = {}
    for name in (*_BEFORE_REPAIR, *_AFTER_REPAIR):
        snapshot = episode.snapshots.get(name)
        if snapshot is None or snapshot.followed.key != followed.key:
            continue
        old = copy = snapshot.followed.copies.get(node, ObservedCopy())
        arrived_at = _arrival_time(polled.held, scope, name, clock_ahead_us)
        if 0 < arrived_at <= snapshot.at and polled.history != old.history:
            copy = polled
        if copy.held is None or not snapshot.was_running(node):
            continue
        hints_for = _hints_at(episode, scope, name, copy.held, polled.held)
        copy = replace(copy, held=replace(copy.held, hints_for=hints_for))
        if copy != old:
            changed[name] = _with_copy(snapshot, followed, node, copy)
    return replace(episode, snapshots=episode.snapshots | changed) if changed else episode


def _arrival_time(held: ReplicaJson, scope: Scope, snapshot_name: str, clock_ahead_us: int) -> int:
    """Return the time since which a node has had its copy, or 0 if the node doesn't report that."""
    if (latest := held.latest_arrival) is None:
        return 0
    if snapshot_name != "hints":
        return latest.at - clock_ahead_us
    # This snapshot shows one whole write, whose other messages can arrive after its hint.
    is_repair = bool(latest.sender) and scope.concerns(NodeId(latest.sender), NodeId(held.node))
    return 0 if is_repair else max((each.written_at for each in held.siblings), default=0)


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


def _with_copy(
    snapshot: ClusterSnapshot, followed: FollowedKey, node: NodeId, copy: ObservedCopy
) -> ClusterSnapshot:
    """Replace one copy. The result of its write can also have been reported after the snapshot."""
    then = replace(
        snapshot.followed,
        copies={**snapshot.followed.copies, node: copy},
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
