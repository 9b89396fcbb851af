"""Estimate the clock offset of each node, and convert the times in its facts to local time.

A node timestamps its facts with its own clock. Without a correction, a healthy node whose clock is
behind would appear to have stopped reporting. A node sends each fact immediately, so the fact with
the shortest delay gives a good estimate of the offset. Small offsets aren't corrected, and nodes on
the same machine have no offset.

A lasting delay is corrected like an offset, so the estimate is no evidence of a wrong clock.
`clock_offsets` decides what is reported.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import HLC_AHEAD_US_MAX, DurationUs, TimeUs
from cluster.facts.envelope import Fact, Payload
from cluster.facts.node import (
    HintsExpired,
    MetricsReported,
    SnapshotTaken,
    SuspicionConfirmed,
    SuspicionRaised,
)
from cluster.values.members import NodeId

OFFSET_MIN_US: Final = 1_500_000
"""Clock offset in microseconds above which times are corrected. It is much shorter than the period
of silence after which a node's opinions are ignored. The nodes' own clocks time the stages of an
incident, so a smaller offset distorts their durations without a warning.
"""
MEASURED_US: Final = 5_000_000
"""Microseconds for which facts must arrive late before the delay is attributed to the node's clock
instead of to load.
"""


class _ClockOffsetEstimate(Struct):
    ahead_us: int
    """Offset that is currently subtracted from the node's times, in microseconds."""
    largest_us: int
    """Largest offset measured since `since`, which comes from the message with the shortest delay.
    """
    since: int


class NodeClocks:
    """Estimates how far each node's clock differs from the local clock. The estimate uses the
    timestamps of the events that the node reports.
    """

    def __init__(self) -> None:
        self._clocks: dict[NodeId, _ClockOffsetEstimate] = {}

    def update_offset(
        self, node: NodeId, sent_at: TimeUs, received_at: TimeUs
    ) -> DurationUs | None:
        """Record that a fact with the timestamp `sent_at` arrived from `node` at the local time `received_at`.

        If the estimate of the node's clock offset changes, return the new offset in microseconds,
        which is positive if the node's clock is ahead. Otherwise, return None.
        """
        ahead = sent_at - received_at
        clock = self._clocks.get(node)
        if clock is None:
            clock = self._clocks[node] = _ClockOffsetEstimate(
                clock_skew_or_zero_us(sent_at, received_at), ahead, received_at
            )
            return clock.ahead_us or None
        clock.largest_us = max(clock.largest_us, ahead)
        # A fact from the future proves that the clock is ahead. A late fact is evidence only if the
        # delay persists.
        if ahead <= clock.ahead_us + OFFSET_MIN_US and received_at < clock.since + MEASURED_US:
            return None
        offset = clock_skew_or_zero_us(clock.largest_us, 0)
        clock.largest_us, clock.since = ahead, received_at
        if abs(offset - clock.ahead_us) <= OFFSET_MIN_US and (offset or not clock.ahead_us):
            return None
        clock.ahead_us = offset
        return offset

    def clock_ahead_us(self, node: NodeId) -> int:
        clock = self._clocks.get(node)
        return clock.ahead_us if clock is not None else 0


def clock_skew_or_zero_us(sent_at: TimeUs, received_at: TimeUs) -> int:
    """Return the offset `at - received_at` in microseconds, or 0 if it is too small to correct."""
    return sent_at - received_at if abs(sent_at - received_at) > OFFSET_MIN_US else 0


def to_local_time(facts: Sequence[Fact], ahead_us: int) -> list[Fact]:
    """Return one node's events with their timestamps converted to the local clock. `ahead_us` is
    how far the node's clock is ahead.
    """
    if not ahead_us:
        return list(facts)
    # Hybrid logical clocks follow the fastest clock in the cluster, so they need a correction only
    # if the offset exceeds the limit for that.
    hlc_offset = ahead_us if abs(ahead_us) > HLC_AHEAD_US_MAX else 0
    return [
        replace(
            f, at=f.at - ahead_us, hlc=f.hlc - hlc_offset, payload=_shift_times(f.payload, ahead_us)
        )
        for f in facts
    ]


def _shift_times(payload: Payload, ahead_us: int) -> Payload:
    """Return the payload with `ahead_us` subtracted from all of its times. The value 0 means "never"
    and isn't changed.
    """

    def to_local_us(at: int) -> int:
        return at - ahead_us if at else 0

    match payload:
        case SnapshotTaken():
            return replace(
                payload,
                started_at=to_local_us(payload.started_at),
                members=tuple(
                    replace(m, since=to_local_us(m.since), last_contact=to_local_us(m.last_contact))
                    for m in payload.members
                ),
                hints=tuple(replace(h, oldest_at=to_local_us(h.oldest_at)) for h in payload.hints),
                trees=tuple(replace(t, at=to_local_us(t.at)) for t in payload.trees),
                rooms=tuple(replace(r, since=to_local_us(r.since)) for r in payload.rooms),
                other_secrets={peer: to_local_us(at) for peer, at in payload.other_secrets.items()},
                links=payload.links and payload.links.earlier_by(ahead_us),
                link_faults={kind: to_local_us(at) for kind, at in payload.link_faults.items()},
                healed_faults={kind: to_local_us(at) for kind, at in payload.healed_faults.items()},
            )
        case MetricsReported():
            return replace(
                payload,
                hints=tuple(replace(h, oldest_at=to_local_us(h.oldest_at)) for h in payload.hints),
                last_contact={name: to_local_us(at) for name, at in payload.last_contact.items()},
                trees=tuple(replace(t, at=to_local_us(t.at)) for t in payload.trees),
            )
        case SuspicionRaised() | SuspicionConfirmed():
            return replace(payload, deadline=to_local_us(payload.deadline))
        case HintsExpired():
            return replace(payload, oldest_at=to_local_us(payload.oldest_at))
        case _:
            return payload
