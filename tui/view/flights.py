"""Traced messages in flight at a moment, and how far each has come. Pure.

On one machine a message arrives within a millisecond, which nobody can see, so every flight is
stretched to `FLIGHT_US` from its real start (and the screen says so). A message whose arrival has
not been reported by `DOUBT` of its stretched flight is drawn as lost: it stops there, with a cross.
What reached a newcomer before it told of itself nobody knows: that has no cross.

A busy cluster traces hundreds a second. What is drawn is a sample, chosen without memory so that
any moment of a recording can be drawn on its own: each message has a fixed lot, and is drawn when
its lot is under a bar that depends on how many of its family fly. Because lots are fixed and the
bar moves slowly, nothing vanishes in mid-flight. Totals are not taken from here; those are the
pulses' exact numbers.
"""

from __future__ import annotations

from collections import Counter
from functools import lru_cache
from typing import Final, Literal
from zlib import crc32

from msgspec import Struct

from cluster.membership.members import NodeId
from tui.view.model import ClusterView, MessageId, TracedMessage

FLIGHT_US: Final = 600_000
LINGER_US: Final = 700_000
"""How long the cross of a lost message stays."""
MIXED_US: Final = 500_000
"""Facts of different nodes may come so much out of order."""
DOUBT: Final = 0.62
TALLY_US: Final = 1_000_000
SEEN: Final[dict[MessageFamily, int]] = {"probe": 6, "gossip": 5, "data": 9, "repair": 6}
"""About how many of each family are drawn at once in a large picture."""
FOLLOWED_MAX: Final = 12
"""Messages in flight at once, of which somebody may still follow one."""
WEIGHED_US: Final = 1_000_000
"""Time between two counts of how many messages of each kind a picture can show."""
CHOSEN_MAX: Final = 200
"""With so many chosen a flood has begun, and new bars are due."""

MessageFamily = Literal["probe", "gossip", "data", "repair"]
FAMILIES: Final[tuple[MessageFamily, ...]] = ("probe", "gossip", "data", "repair")
_FAMILY: Final[dict[str, MessageFamily]] = {
    "ping": "probe",
    "ack": "probe",
    "pingreq": "probe",
    "gossip": "gossip",
    "pushpull": "gossip",
    "hello": "gossip",
    "fetch": "repair",
    "fetchpage": "repair",
    "treeroots": "repair",
    "treeleaves": "repair",
    "leafkeys": "repair",
    "leafrecords": "repair",
    "leafpush": "repair",
    "hintwrite": "repair",
    "herald": "probe",
    "heed": "probe",
    "solicit": "gossip",
    "vote": "gossip",
    "survey": "repair",
    "surveypage": "repair",
}


class MessageFlight(Struct, frozen=True):
    """One message as seen now."""

    message: TracedMessage
    family: MessageFamily
    progress: float
    """0 at its sender, 1 at its receiver; a lost one stops at `DOUBT`."""
    lost: bool


class FamilyRate(Struct, frozen=True):
    """The number of messages of one family that all nodes together send each second."""

    family: MessageFamily
    per_second: float


def family_of(kind: str) -> MessageFamily:
    """The family a message kind is drawn as. What is neither gossip, probe nor copy is data."""
    return _FAMILY.get(kind, "data")


class PlayedFlights:
    """The messages of one picture after another.

    Once a second all messages are looked at, else only those that were told since: they stand at the end.
    """

    def __init__(self) -> None:
        self._bars: dict[str, float] = {}
        self._weighed: tuple[int, float] = 0, 0.0
        """When the bars were set, and for how much room."""
        self._chosen: dict[MessageId, None] = {}
        self._latest: MessageId | None = None
        self.crowded = False
        """More fly than an eye can follow."""

    def at(self, view: ClusterView, now: int, room: float = 1.0) -> list[MessageFlight]:
        """The flights to draw now, oldest first. A picture with less `room` (1: large) draws fewer."""
        weighed_at, weighed_for = self._weighed
        stands = room == weighed_for and 0 <= now - weighed_at < WEIGHED_US
        if not stands or len(self._chosen) > CHOSEN_MAX:
            self._bars, self._weighed = _bars(view, now, room), (now, room)
            self._chosen, self._latest = {}, None
        self._choose(view, now)
        seen: list[MessageFlight] = []
        for name in self._chosen:
            message = view.messages.get(name)
            flight = _flight(view, message, now) if message is not None else None
            if flight is not None:
                seen.append(flight)
        self.crowded = len(seen) > FOLLOWED_MAX
        return seen

    def _choose(self, view: ClusterView, now: int) -> None:
        """Take up the messages that came since."""
        flying, oldest = now - FLIGHT_US, now - FLIGHT_US - LINGER_US
        fresh: list[MessageId] = []
        for name, message in reversed(view.messages.items()):
            if name == self._latest or message.sent_at < oldest - MIXED_US:
                break
            if message.sent_at < flying and 0 < message.received_at < now:
                continue  # it has landed, as most have
            bar = self._bars.get(message.kind, 1.0)
            if message.sent_at >= oldest and (bar >= 1.0 or _lot(name) < bar):
                fresh.append(name)
        self._chosen |= dict.fromkeys(reversed(fresh))
        self._latest = next(reversed(view.messages), None)


def flights(view: ClusterView, now: int, room: float = 1.0) -> list[MessageFlight]:
    """The messages to draw in a picture of this moment, oldest first."""
    return PlayedFlights().at(view, now, room)


def _bars(view: ClusterView, now: int, room: float) -> dict[str, float]:
    """Under which bar a message's lot must be to be drawn, by kind. Those of another kind are few: all are drawn."""
    oldest = now - FLIGHT_US - LINGER_US
    recent = [message for message in view.messages.values() if oldest <= message.sent_at <= now]
    if not recent:
        return {}
    span = max(FLIGHT_US, now - min([message.sent_at for message in recent]))
    kinds = Counter([message.kind for message in recent])
    flying: Counter[MessageFamily] = Counter()
    for kind, count in kinds.items():
        flying[family_of(kind)] += count
    return {
        kind: SEEN[family] * room * span / (flying[family] * FLIGHT_US)
        for kind in kinds
        for family in (family_of(kind),)
    }


class LinkTally(Struct, frozen=True):
    """The messages between two nodes in one second, for pictures in which nothing moves."""

    one: NodeId
    other: NodeId
    """Behind `one` by name."""
    sent: int
    """Traced messages, both ways."""
    lost: tuple[tuple[NodeId, int], ...] = ()
    """Messages that have not arrived, by receiver."""


def tallies(view: ClusterView, now: int) -> list[LinkTally]:
    """Tallies of the last full second, most messages first; unchanged until the next is over."""
    end = now // TALLY_US * TALLY_US
    sent: Counter[tuple[NodeId, NodeId]] = Counter()
    lost: Counter[tuple[NodeId, NodeId]] = Counter()
    for message in reversed(view.messages.values()):
        if message.sent_at < end - TALLY_US - MIXED_US:
            break
        way = message.id[0], message.to
        if end - TALLY_US <= message.sent_at < end and way[0] != way[1]:
            sent[way] += 1
            lost[way] += now - message.sent_at > FLIGHT_US * DOUBT and _missed(view, message)
    pairs = sorted({(min(way), max(way)) for way in sent})
    found = [
        LinkTally(
            one,
            other,
            sent[one, other] + sent[other, one],
            tuple(
                (to, n)
                for way in ((other, one), (one, other))
                if (n := lost[way])
                for to in way[1:]
            ),
        )
        for one, other in pairs
    ]
    return sorted(found, key=lambda tally: -tally.sent)


def in_flight(view: ClusterView, now: int) -> bool:
    """Whether anything may be moving, so that the picture must be painted again."""
    latest = next(reversed(view.messages.values()), None)
    return latest is not None and now - latest.sent_at <= FLIGHT_US + LINGER_US


@lru_cache(maxsize=4_096)
def _lot(message: MessageId) -> float:
    """A number between 0 and 1 that belongs to one message, the same in every process."""
    sender, epoch, number = message
    return crc32(f"{sender}/{epoch}/{number}".encode()) / 0xFFFFFFFF


def _missed(view: ClusterView, message: TracedMessage) -> bool:
    """Whether its arrival is not reported, and would have been."""
    to = view.nodes.get(message.to)
    untold = to is not None and to.started_at <= message.sent_at < to.told_from
    return not message.received_at and not untold


def _flight(view: ClusterView, message: TracedMessage, now: int) -> MessageFlight | None:
    family, age = family_of(message.kind), now - message.sent_at
    real = message.received_at - message.sent_at if message.received_at else 0
    progress = age / max(FLIGHT_US, real)
    if message.received_at:
        return MessageFlight(message, family, progress, lost=False) if progress <= 1.0 else None
    if progress <= DOUBT:
        return MessageFlight(message, family, progress, lost=False)
    if age <= FLIGHT_US + LINGER_US and _missed(view, message):
        return MessageFlight(message, family, DOUBT, lost=True)
    return None


def rates(view: ClusterView, span_us: int = 1_000_000) -> list[FamilyRate]:
    """Messages sent per second by family, from the last pulses of every node still heard."""
    totals = dict.fromkeys(FAMILIES, 0.0)
    for node in view.nodes.values():
        if not node.samples or not node.connected:
            continue
        latest = node.samples[-1].at
        recent = [sample for sample in node.samples[-8:] if latest - sample.at < span_us]
        interval = sum(sample.interval_us for sample in recent)
        if not interval:
            continue
        for sample in recent:
            for kind, count in sample.sent.items():
                totals[family_of(kind)] += count * 1_000_000 / interval
    return [FamilyRate(family, totals[family]) for family in FAMILIES]


def losses(view: ClusterView, now: int, span_us: int = 3_000_000) -> list[tuple[NodeId, int]]:
    """Per target, how many traced messages of the last seconds have not arrived; most first."""
    quiet = [message for message in view.messages.values() if not message.received_at]
    counts = Counter(
        message.to
        for message in quiet
        if FLIGHT_US * DOUBT < now - message.sent_at < span_us and _missed(view, message)
    )
    return sorted(counts.items(), key=lambda item: (-item[1], item[0]))
