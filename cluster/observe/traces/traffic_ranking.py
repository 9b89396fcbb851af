"""Ranks an application's traffic by receiver and message tag."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from cluster.observe.view.application import ApplicationView
from cluster.util.memo import IdentityCache
from cluster.util.quantities import duration
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import AUDIT, LinkMode, MessageKind, ProcessMessage

_LAG_MAX_US: Final = 2_000_000
RECEIVERS_MAX: Final = 5
"""Number of receivers of one kind of message above which they share one row."""
MANY: Final = "many processes"
"""The receiver in the key of such a row."""
_MODE_NOTICES: Final[dict[LinkMode, tuple[str, ...]]] = {
    "encrypted": ("TLS: only bytes are counted", "TLS: bytes only"),
    "unreadable": ("unreadable stream: only bytes are counted", "unreadable: bytes only"),
    "overloaded": ("too much traffic: only bytes are counted", "overloaded: bytes only"),
    "sampled": ("messages are sampled: rates are estimates", "sampled"),
}


class TrafficKey(NamedTuple):
    receiver: str
    kind: MessageKind
    tag: str
    library: str

    def matches(self, message: ProcessMessage) -> bool:
        key = traffic_key(message)
        return self in (key, key._replace(receiver=MANY))


@dataclass
class TrafficRow:
    key: TrafficKey
    messages_per_s: float = 0.0
    bytes_per_s: float = 0.0
    link_bytes: Counter[tuple[NodeId, NodeId]] = field(default_factory=Counter)
    receivers: set[str] = field(default_factory=set)
    example: ProcessMessage | None = None
    problem: str = ""
    """The latest `TrackedMessage.problem` since the last fault."""


def traffic_key(message: ProcessMessage) -> TrafficKey:
    return TrafficKey(message.receiver.name, message.kind, message.tag, message.library)


def _counted_seconds(application: ApplicationView) -> float:
    return max(1, sum(each.interval_us for each in application.counts)) / 1e6


_RANKINGS: Final = IdentityCache[list[TrafficRow]](2)


def rank_traffic(application: ApplicationView, fault_at: int) -> list[TrafficRow]:
    """Return the rows by their share of the messages or of the bytes, whichever is larger. The
    audit's rows follow the other current traffic.

    Traffic that has stopped stays at the end of the list for as long as it has an example.
    """
    return _RANKINGS.get(application, fault_at, lambda: _rank(application, fault_at))


def _keys_with_many_receivers(application: ApplicationView) -> set[TrafficKey]:
    keys = {traffic_key(tracked.message) for tracked in application.messages.values()}
    for interval in application.counts:
        keys.update(TrafficKey(c.receiver, c.kind, c.tag, c.library) for c in interval.counts)
    receivers = Counter(key._replace(receiver=MANY) for key in keys)
    return {key for key, count in receivers.items() if count > RECEIVERS_MAX}


def _rank(application: ApplicationView, fault_at: int) -> list[TrafficRow]:
    rows: dict[TrafficKey, TrafficRow] = {}
    shared = _keys_with_many_receivers(application)

    def row_for(key: TrafficKey) -> TrafficRow:
        receiver = key.receiver
        if key._replace(receiver=MANY) in shared:
            key = key._replace(receiver=MANY)
        row = rows.get(key) or rows.setdefault(key, TrafficRow(key))
        row.receivers.add(receiver)
        return row

    seconds = _counted_seconds(application)
    for interval in application.counts:
        for count in interval.counts:
            row = row_for(TrafficKey(count.receiver, count.kind, count.tag, count.library))
            row.messages_per_s += count.messages / seconds
            row.bytes_per_s += count.bytes / seconds
            row.link_bytes[count.source, count.target] += count.bytes
            row.example = count.example or row.example
    for tracked in application.messages.values():
        message = tracked.message
        row = row_for(traffic_key(message))
        if not row.messages_per_s:
            row.link_bytes[message.sender.node, message.receiver.node] += message.size
        if tracked.problem and max(message.at, tracked.abandoned_at) >= fault_at:
            row.problem = tracked.problem
    messages = sum(row.messages_per_s for row in rows.values()) or 1.0
    size = sum(row.bytes_per_s for row in rows.values()) or 1.0

    def rank(row: TrafficRow) -> tuple[bool, bool, float, bool, str, TrafficKey]:
        share = max(row.messages_per_s / messages, row.bytes_per_s / size)
        return (
            not share,
            row.key.library == AUDIT,
            -share,
            not row.problem,
            row.key.library,
            row.key,
        )

    return sorted(rows.values(), key=rank)


def rates_by_subject(application: ApplicationView) -> list[tuple[str, bool, float]]:
    """Return the rate of heartbeats, of each library, of the other calls and of each other tag,
    highest first. The flag is false for the application's own calls and tags.
    """
    totals: Counter[tuple[str, bool]] = Counter()
    for interval in application.counts:
        for count in interval.counts:
            if count.example is not None and count.example.heartbeat:
                totals["heartbeats", True] += count.messages
            elif count.library:
                totals[count.library, True] += count.messages
            elif count.kind == "call":
                totals["calls", False] += count.messages
            elif count.kind not in ("reply", "signal"):
                totals[count.tag or count.kind, False] += count.messages
    seconds = _counted_seconds(application)
    return [(*subject, total / seconds) for subject, total in totals.most_common()]


def ticks_per_second(application: ApplicationView) -> float:
    ticks = sum(link.ticks for interval in application.counts for link in interval.links)
    return ticks / _counted_seconds(application)


def decoding_notice(application: ApplicationView) -> tuple[str, ...]:
    """Return the variants of a notice that some messages weren't decoded, or none if all were."""
    modes = {link.mode for interval in application.counts for link in interval.links}
    for mode, variants in _MODE_NOTICES.items():
        if mode in modes:
            return variants
    if application.lag_us > _LAG_MAX_US:
        lag = duration(application.lag_us)
        return (f"decoding is {lag} behind", f"{lag} behind")
    return ()
