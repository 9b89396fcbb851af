"""The repairs of the followed key that a node reports with its copy."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.config import MS
from cluster.observe.details.key_copies import known_values
from cluster.observe.details.key_writes import record_values, unquoted_text
from cluster.observe.details.short_values import shortened
from cluster.observe.view.episodes.model import KeyArrival
from cluster.observe.view.followed_key import FollowedKey
from cluster.values.members import NodeId
from cluster.values.replicas import TOMBSTONE, ReplicaJson

_LATE_WRITE_US: Final = 250 * MS
"""Delay from which a write counts as a repair. It can wait in the socket of a paused node."""


def reported_repairs(
    held: ReplicaJson, followed: FollowedKey, clock_ahead_us: int
) -> Iterator[KeyArrival]:
    """Yield the repairs that a node reports, unless no poll has shown their values."""
    records = [copy.held for copy in followed.copies.values() if copy.held is not None]
    stored = (record.siblings for record in records)
    versions = {
        (each.actor, each.counter): each for group in (followed.versions, *stored) for each in group
    }

    def values_of(ids: Sequence[tuple[str, int]]) -> tuple[str, ...]:
        known = known_values(followed)
        values = tuple(unquoted_text(versions[each]) for each in ids)
        if set(values) == {TOMBSTONE}:
            return (TOMBSTONE,)  # The cards also show concurrent deletes as one.
        for record in records:
            if record.merged is not None and record.version_ids == tuple(ids):
                values = record_values(record)
        return tuple(shortened(value, known) for value in values)

    for arrival in held.arrivals or ():
        gained = [each for each in arrival.after if each not in arrival.before]
        if not gained or not all(each in versions for each in arrival.after):
            continue
        at = arrival.at - clock_ahead_us
        delay_us = at - min(versions[each].written_at for each in gained)
        if arrival.kind == "write" and (delay_us < _LATE_WRITE_US or not arrival.sender):
            continue
        is_before_known = all(each in versions for each in arrival.before)
        yield KeyArrival(
            key=followed.key,
            node=NodeId(held.node),
            at=at,
            is_after_return=False,
            before=values_of(arrival.before) if is_before_known else (),
            after=values_of(arrival.after),
            kind=arrival.kind,
            sender=NodeId(arrival.sender),
            gained=values_of(gained),
            is_before_known=is_before_known,
        )
