"""Infers the repairs of the followed key on nodes that don't report them, as in earlier releases.

Such nodes report how many hints and partitions they moved, but not which keys. A message is assumed
to have carried the followed key if its sender had the key, and its receiver has the same versions
afterwards. `reported_key` handles the other nodes.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.facts.node import TransferFinished
from cluster.facts.observer import CopyObserved
from cluster.observe.details.key_copies import known_values
from cluster.observe.details.key_detail import key_hash_partition_and_owners
from cluster.observe.details.key_writes import record_values, version_id_of
from cluster.observe.details.short_values import shortened
from cluster.observe.fold.episodes.reports import receives_partitions
from cluster.observe.fold.episodes.scope import Scope
from cluster.observe.view.episodes.model import (
    KEY_ENTRIES_MAX,
    OBSERVATION_US,
    Episode,
    KeyArrival,
    KeyDelivery,
)
from cluster.observe.view.followed_key import FollowedKey, ObservedCopy, includes
from cluster.values.members import NodeId
from cluster.values.replicas import ReplicaJson
from cluster.values.snapshot import RingTable


def with_transfer(
    episode: Episode, scope: Scope, fact: Fact, followed: FollowedKey, ring: RingTable | None
) -> Episode:
    """Return an episode after a node has copied a partition. `ring` is that node's ring."""
    transfer = fact.payload
    assert isinstance(transfer, TransferFinished)
    source = followed.copies.get(transfer.source, ObservedCopy())
    if source.held is None or not source.held.siblings or not transfer.keys:
        return episode
    _, partition, _ = key_hash_partition_and_owners(followed.key, ring)
    if transfer.partition != partition or not receives_partitions(scope, fact):
        return episode
    same = followed.key, "transfer", fact.node, scope.is_after_return(fact.at)
    if any((e.key, e.kind, e.target, e.is_after_return) == same for e in episode.deliveries):
        return episode  # The first source has brought the value.
    target = followed.copies.get(fact.node, ObservedCopy())
    if target.changed_at < fact.at - transfer.took_us and includes(target.history, source.history):
        return episode  # The node already had the value, for example as a hint.
    values = _values_of(source.held, known_values(followed))
    if source.changed_at > fact.at - transfer.took_us:
        values = ()  # The transfer might have read an earlier version.
    delivery = KeyDelivery(
        key=followed.key,
        kind="transfer",
        source=transfer.source,
        target=fact.node,
        is_after_return=scope.is_after_return(fact.at),
        values=values,
        context=source.held.context,
    )
    return _with_deliveries(episode, scope, [*episode.deliveries, delivery], followed)


def with_observed_copy(
    episode: Episode, scope: Scope, fact: Fact, before: FollowedKey, after: FollowedKey
) -> Episode:
    """Return an episode after one node's copy was observed."""
    observed = fact.payload
    assert isinstance(observed, CopyObserved)
    if observed.held is None or observed.key != after.key:
        return episode
    old = before.copies.get(observed.subject, ObservedCopy()).held
    known = (*known_values(before), *known_values(after))
    if scope.has_moved_all_data or scope.moves_data(fact.at - OBSERVATION_US):
        deliveries = _track_hints(episode.deliveries, scope, before, observed.held)
        episode = _with_deliveries(episode, scope, deliveries, after)
    if observed.held.latest_arrival is not None:
        return episode
    if old is None and scope.id[:2] != ("join", observed.subject):
        return episode  # The node might have had these versions all along.
    if not _has_received_earlier_write(old, observed.held, scope.repair_began):
        return episode
    arrival = KeyArrival(
        key=observed.key,
        node=observed.subject,
        at=fact.at,
        is_after_return=scope.is_after_return(fact.at),
        before=_values_of(old, known),
        after=_values_of(observed.held, known),
    )
    return replace(episode, arrivals=(*episode.arrivals, arrival)[-KEY_ENTRIES_MAX:])


def awaits_observation(episode: Episode, scope: Scope, followed: FollowedKey) -> bool:
    """Return whether a poll has yet to show the effect of a message with the followed key."""
    if any(each.key == followed.key and not each.is_confirmed for each in episode.deliveries):
        return True
    return bool(scope.returned_at) and any(
        scope.concerns(holder, NodeId(target))
        for holder, copy in followed.copies.items()
        if copy.held is not None
        for target in copy.held.hints_for
    )


def _track_hints(
    known: Sequence[KeyDelivery], scope: Scope, before: FollowedKey, new: ReplicaJson
) -> list[KeyDelivery]:
    """Return the deliveries after the copy of a node that holds hints has changed.

    A hint sends whatever its holder stores at that moment. It has therefore carried the values that
    the holder had from the return until the hint was gone, but maybe not those that arrived meanwhile.
    """
    deliveries, key, holder = list(known), before.key, NodeId(new.node)
    old = before.copies.get(holder, ObservedCopy()).held
    if old is None or not old.siblings or not scope.returned_at:
        return deliveries
    values = _values_of(old, known_values(before))
    has_kept_values = not new.siblings or all(each in new.siblings for each in old.siblings)
    for target in map(NodeId, old.hints_for):
        if not scope.concerns(holder, target):
            continue
        hint = None
        if all(each.written_at < scope.returned_at for each in old.siblings):
            hint = KeyDelivery(key, "hint", holder, target, True, values, old.context)
        for each in known:
            if (each.key, each.source, each.target, each.is_sent) == (key, holder, target, False):
                hint = each
                deliveries.remove(each)
        if hint is not None and has_kept_values:
            deliveries.append(replace(hint, is_sent=target not in new.hints_for))
    return deliveries


def _with_deliveries(
    episode: Episode, scope: Scope, new: list[KeyDelivery], followed: FollowedKey
) -> Episode:
    """Replace the deliveries, and confirm those whose target is now known to have the versions."""
    deliveries: list[KeyDelivery] = []
    for each in new[-KEY_ENTRIES_MAX:]:
        target = followed.copies.get(each.target, ObservedCopy())
        if target.held is not None and target.held.arrivals is not None:
            continue
        has_arrived = each.key == followed.key and includes(target.history, each.context)
        is_current = each.is_sent and each.is_after_return == bool(scope.returned_at)
        deliveries.append(replace(each, is_confirmed=True) if has_arrived and is_current else each)
    if tuple(deliveries) == episode.deliveries:
        return episode
    return replace(episode, deliveries=tuple(deliveries))


def _has_received_earlier_write(old: ReplicaJson | None, new: ReplicaJson, began: int) -> bool:
    """Return whether a copy has gained versions, all of which were written before `began`."""
    known = set(map(version_id_of, old.siblings if old is not None else ()))
    gained = [each for each in new.siblings if version_id_of(each) not in known]
    return bool(gained) and all(each.written_at < began for each in gained)


def _values_of(held: ReplicaJson | None, known: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(shortened(value, known) for value in record_values(held))
