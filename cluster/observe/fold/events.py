"""Builds the event log from facts. A fact gets its own line, or many similar facts share a line
that is updated.

Some events come in large numbers. After a failure, all nodes compare their replicas and drop the
data that they no longer own. A full disk rejects one write after another. When a node dies, two
hundred rooms might restart elsewhere. One line for each of these events would push the cause out of
the log. Lines are written once per batch, and only for what the batch changed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.model import Incident
from cluster.analysis.incidents.observed.faults import ActiveFault
from cluster.facts.envelope import Fact
from cluster.facts.node import (
    CopiesDropped,
    ExitReason,
    MemberChanged,
    MessageDropped,
    NameFenced,
    NameLost,
    NameRegistered,
    NameWon,
    PersistFailed,
    RoomExited,
    RoomMoveBegan,
    RoomMoved,
    RoomMoveFailed,
    RoomStarted,
    SiblingsKept,
    StartReason,
    SupervisorEscalated,
    TreeCompared,
)
from cluster.observe.fold.event_kinds import EventKindAndNode, classify_event
from cluster.observe.fold.event_retention import trim_log
from cluster.observe.view.model import OBSERVER, EventLine, Upkeep, UpkeepKind
from cluster.observe.view.rooms import BURST_US, BurstKind, RoomEventBurst, RoomsRecovery
from cluster.observe.view.status_line import Phrase
from cluster.observe.wording.event_log import (
    describe_room_burst,
    describe_room_recovery,
    maintenance_text,
)
from cluster.values.members import MemberState, NodeId, natural_sort_key

DescribeFact = Callable[[Fact], Phrase | None]
"""Returns the log line of a fact, like `cluster.observe.fold.fold.describe_fact`."""

REPEAT_US: Final = 2_000_000
"""Minimum time between two similar lines of one node."""


class EventLog:
    """Builds the event log during one call of `fold`."""

    def __init__(
        self,
        lines: tuple[EventLine, ...],
        routine: dict[UpkeepKind, Upkeep],
        dropped_until: dict[str, int] | None = None,
    ) -> None:
        self._old = lines
        self._new: list[EventLine] = []
        self.upkeep = RoutineEventMerger(routine)
        self.dropped_until = dropped_until or {}
        """The time of the latest line of each kind that `updated_lines` has dropped."""

    def add(
        self,
        fact: Fact,
        phrase: Phrase,
        *,
        suppress_repeats: bool,
        upkeep: bool,
        topic: EventKindAndNode | None = None,
    ) -> None:
        """Add a log line for an event. If `suppress_repeats` is true, the line is skipped when the same node
        has just reported the same event.
        """
        key = _dedup_key(fact) if suppress_repeats else ""
        if key and self._is_recent_repeat(fact, key):
            return
        if not self.upkeep.try_merge(fact, phrase.text):
            topic = topic or classify_event(fact, None)
            self._new.append(
                EventLine(fact.at, fact.node, *phrase, upkeep, key, _evicted_node(fact), *topic)
            )

    def _is_recent_repeat(self, fact: Fact, dedup_key: str) -> bool:
        return any(
            line.node == fact.node
            and fact.at - line.at < REPEAT_US
            and line.repeat_key == dedup_key
            for line in (*self._old[-40:], *self._new)
        )

    def updated_lines(
        self,
        stale: set[EventLine],
        added: list[EventLine],
        incidents: Sequence[Incident] = (),
        faults: Sequence[ActiveFault] = (),
    ) -> tuple[EventLine, ...]:
        """Return the updated event log in order. The `stale` lines are removed, and the `added`
        lines are added.
        """
        outdated, replacements = self.upkeep.stale_and_new_lines()
        stale, added = stale | outdated, added + replacements
        if not self._new and not added:
            return self._old
        kept = [line for line in self._old if line not in stale] if stale else self._old
        lines = sorted([*kept, *self._new, *added], key=_line_sort_key)
        trimmed = trim_log(lines, incidents, faults)
        earlier = self.dropped_until
        self.dropped_until = earlier | {
            line.kind: max(line.at, earlier.get(line.kind, 0)) for line in trimmed.dropped
        }
        return trimmed.kept


def _dedup_key(fact: Fact) -> str:
    """Return a key for detecting repeated log lines. Facts with the same key count as duplicates."""
    kind = str(fact.payload.__struct_config__.tag)
    match fact.payload:
        case MessageDropped(reason="foreign"):
            return f"{kind}/foreign"
        case SiblingsKept(count=count):
            return f"{kind}/{count}"
        case _:
            return kind


def _evicted_node(fact: Fact) -> NodeId:
    """Return the node that the fact reports as dead or removed, or an empty name."""
    payload = fact.payload
    if not isinstance(payload, MemberChanged) or fact.basis != "reported":
        return NodeId("")
    is_evicted = payload.record.state in (MemberState.DEAD, MemberState.REMOVED)
    return payload.record.name if is_evicted else NodeId("")


def _line_sort_key(line: EventLine) -> tuple[int, tuple[tuple[int, int, str], ...], str]:
    """Return the sort key of a line. The order doesn't depend on how the facts were batched."""
    if line.node == OBSERVER:
        return line.at, (), line.text
    return line.at, natural_sort_key(line.node), ""


# --- Routine events that many nodes report ---------------------------------------------------------

PAUSE_US: Final = 5_000_000
"""An event that follows after a longer pause starts a new line."""
NODES_MAX: Final = 64


class RoutineEventMerger:
    """Merges similar routine events into one log line per kind."""

    def __init__(self, previous: dict[UpkeepKind, Upkeep]) -> None:
        self._old = previous
        self.now = previous
        self._ended: list[Upkeep] = []
        """The groups that ended in this batch, because a new group of the same kind started."""

    def try_merge(self, fact: Fact, log_text: str) -> bool:
        """Merge a routine maintenance event into a summary line of the log.

        Return True if the event was merged, and False if it is not routine. `log_text` is the line that
        the event would have on its own.
        """
        match fact.payload:
            case TreeCompared(keys_repaired=0, left=0, partitions=amount):
                kind, reason = "equal", ""
            case CopiesDropped(keys=amount):
                kind, reason = "dropped", ""
            case PersistFailed(reason=reason):
                kind, amount = "refused", 1
            case _:
                return False
        before = self.now.get(kind)
        if before is not None and fact.at - before.at > PAUSE_US:
            self._ended.append(before)
            before = None
        if before is None:
            after = Upkeep(kind, fact.at, 1, amount, (fact.node,), log_text, fact.node, reason)
        else:
            after = _add_to_routine_summary(before, fact, amount, reason or before.reason)
        self.now = {**self.now, kind: after}
        return True

    def stale_and_new_lines(self) -> tuple[set[EventLine], list[EventLine]]:
        """Return the outdated lines and their replacements."""
        if self.now is self._old:
            return set(), []
        fresh = [u for u in (*self._ended, *self.now.values()) if self._old.get(u.kind) != u]
        stale = [u for u in self._old.values() if u not in self._ended and self.now[u.kind] != u]
        return {_routine_summary_line(u) for u in stale}, [_routine_summary_line(u) for u in fresh]


def _add_to_routine_summary(summary: Upkeep, fact: Fact, item_count: int, reason: str) -> Upkeep:
    nodes = summary.nodes
    if fact.node not in nodes and len(nodes) < NODES_MAX:
        nodes = (*nodes, fact.node)
    if len(nodes) > 1 and isinstance(fact.payload, PersistFailed):
        reason = fact.payload.disk_cause or reason  # The advice applies to one node only.
    after = replace(
        summary,
        at=max(summary.at, fact.at),
        count=summary.count + 1,
        amount=summary.amount + item_count,
        nodes=nodes,
        reporter=fact.node if len(nodes) == 1 else OBSERVER,
        reason=reason,
    )
    return replace(after, text=maintenance_text(after))


def _routine_summary_line(summary: Upkeep) -> EventLine:
    refused = summary.kind == "refused"
    tone, kind = "bad" if refused else "plain", f"upkeep.{summary.kind}"
    return EventLine(
        summary.at, NodeId(summary.reporter), summary.text, tone, not refused, kind=kind
    )


# --- Room events that one node reports within `BURST_US` of each other -----------------------------

RoomEvent = (
    NameRegistered
    | NameWon
    | NameLost
    | NameFenced
    | RoomStarted
    | RoomExited
    | RoomMoveBegan
    | RoomMoved
    | RoomMoveFailed
    | SupervisorEscalated
)
_STARTS: Final[dict[StartReason, BurstKind | None]] = {
    "opened": "opened",
    "crashed": "restarted",
    "escalated": "restarted",
    "died": "died",
    "moved": None,  # The source node reports more details.
    "merged": None,
}
_EXITS: Final[dict[ExitReason, BurstKind | None]] = {
    "closed": "closed",
    "crashed": "crashed",
    "failed": "failed",
    "moved": None,
    "lost": None,
    "escalated": None,
}
OTHERS_MAX: Final = 8
"""Maximum number of other nodes that the line of a burst names."""


class RoomEventBursts:
    """Groups similar room events of one node, so that each group (a burst) gets a single log line.

    An instance exists only during one call of `fold`.
    """

    def __init__(self, previous: dict[tuple[NodeId, BurstKind], RoomEventBurst]) -> None:
        self._old = previous
        self._now = previous
        self.finished: list[RoomEventBurst] = []
        """The bursts that ended in this batch, because a new burst of the same kind started."""

    def add_event(self, fact: Fact, payload: RoomEvent) -> None:
        """Add a room event to a group of similar recent events. Kinds of events that are never
        logged are ignored.
        """
        kind, other, lost_us = _event_kind_peer_and_downtime_us(payload)
        if kind is None:
            return
        if self._now is self._old:
            self._now = dict(self._old)
        key = (fact.node, kind)
        burst = self._now.get(key)
        if burst is not None and fact.at - burst.at > BURST_US:
            self.finished.append(burst)
            burst = None
        if burst is None:
            burst = RoomEventBurst(kind, fact.node, fact.at, fact.at, 0, ())
        rooms, others = burst.rooms, burst.others
        if len(rooms) < 2 and payload.room not in rooms:
            rooms = (*rooms, payload.room)
        if other and other not in others and len(others) < OTHERS_MAX:
            others = (*others, other)
        self._now[key] = replace(
            burst,
            at=max(burst.at, fact.at),
            count=burst.count + 1,
            rooms=rooms,
            others=others,
            worst_us=max(burst.worst_us, lost_us),
            last=fact,
        )

    def active_bursts(self, now: int) -> dict[tuple[NodeId, BurstKind], RoomEventBurst]:
        """Return the groups of room events that are recent enough to accept more events. If no
        group has expired, the dictionary is not copied.
        """
        if all(now - burst.at <= BURST_US for burst in self._now.values()):
            return self._now
        return {key: burst for key, burst in self._now.items() if now - burst.at <= BURST_US}

    def stale_and_new_lines(
        self, old: tuple[RoomsRecovery, ...], new: tuple[RoomsRecovery, ...], describe: DescribeFact
    ) -> tuple[set[EventLine], list[EventLine]]:
        """Return the log lines about rooms that are out of date, and the lines that replace them.

        One line summarizes the recovery of all rooms of a dead node. That line is replaced when the
        recovery differs between `old` and `new`.
        """
        stale: set[EventLine] = set()
        fresh: list[EventLine] = []
        if self._now is not self._old:
            for burst in (*self.finished, *self._now.values()):
                before = self._old.get((burst.node, burst.kind))
                if before is burst:
                    continue
                if before is not None and before.began == burst.began:
                    stale.add(_burst_log_line(before, describe))
                fresh.append(_burst_log_line(burst, describe))
        if old is not new:
            known = {(r.node, r.epoch): r for r in old}
            for recovery in new:
                before = known.get((recovery.node, recovery.epoch))
                if recovery is before or not recovery.times:
                    continue
                if before is not None and before.times:
                    stale.add(_recovery_log_line(before))
                fresh.append(_recovery_log_line(recovery))
        return stale, fresh


def _burst_log_line(burst: RoomEventBurst, describe: DescribeFact) -> EventLine:
    single = describe(burst.last) if burst.count == 1 and burst.last is not None else None
    phrase = single or describe_room_burst(burst)
    subject = burst.others[0] if len(burst.others) == 1 else NodeId("")
    kind = "rooms.spread" if burst.kind == "moved" and not subject else f"rooms.{burst.kind}"
    return EventLine(burst.at, burst.node, *phrase, kind=kind, subject=subject)


def _recovery_log_line(recovery: RoomsRecovery) -> EventLine:
    phrase = describe_room_recovery(recovery)
    at = recovery.began + recovery.worst_us
    return EventLine(at, OBSERVER, *phrase, kind="rooms.recovered", subject=recovery.node)


def _event_kind_peer_and_downtime_us(
    payload: RoomEvent,
) -> tuple[BurstKind | None, NodeId | None, int]:
    """Classify a room event for grouping in the log. Return the kind of group, the other node
    involved, and the room's downtime in microseconds.
    """
    match payload:
        case RoomStarted(why=reason):
            return _STARTS[reason], None, payload.took_us
        case RoomExited(why=reason):
            return _EXITS[reason], None, 0
        case NameWon(loser=loser):
            return "won", loser.node, 0
        case NameLost(winner=winner):
            return "lost", winner, 0
        case NameFenced(by=by):
            return "fenced", by.node, 0
        case RoomMoved(to=to, lost_us=lost_us):
            return "moved", to, lost_us
        case RoomMoveFailed(to=to):
            return "stayed", to, 0
        case SupervisorEscalated():
            return "escalated", None, 0
        case NameRegistered() | RoomMoveBegan():
            return None, None, 0
