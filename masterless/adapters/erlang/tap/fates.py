"""Follows each decoded message until it is delivered, and each call until it is answered."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable
from struct import pack
from typing import Final

from msgspec import Struct

from cluster.config import SECOND
from cluster.lab.beam.capture import Stream
from cluster.values.members import NodeId
from cluster.values.observer.process_messages import MessageOutcome, MessageUpdate, ProcessMessage
from masterless.adapters.erlang.dist.terms import ErlangRef
from masterless.adapters.erlang.tap.signals import Signal

REPLY_WAIT_US: Final = 5 * SECOND
"""Time after which a call counts as unanswered, although its caller might still wait."""
TIMEOUT_MIN_US: Final = REPLY_WAIT_US - SECOND // 4
"""The time after which a caller that stops waiting has probably reached the default timeout."""
CALLS_MAX: Final = 4_000
AWAITED_MAX: Final = 32
"""Number of calls of each node whose replies are searched for among the skipped packets."""
END_WAIT_US: Final = SECOND
"""Time in which the proxy reaches the end of a connection behind the data that a cut has held."""


class Sighting(Struct, eq=False):
    """A decoded message, whose processes are named only when it is published."""

    id: int
    at: int
    stream: Stream
    signal: Signal
    size: int
    end_offset: int
    is_held: bool
    call: Sighting | None = None
    latency_us: int = 0
    published: ProcessMessage | None = None

    @property
    def is_delivered(self) -> bool:
        return self.end_offset <= self.stream.delivered_bytes


class DeliveryTracker:
    """The messages in the proxies, whose buffers limit their number."""

    def __init__(self) -> None:
        self._in_transit: dict[Stream, deque[Sighting]] = defaultdict(deque)

    def add(self, message: Sighting) -> None:
        if message.is_held or not message.is_delivered:
            self._in_transit[message.stream].append(message)

    def take_updates(self, now: int) -> list[MessageUpdate]:
        updates: list[MessageUpdate] = []
        for stream, messages in list(self._in_transit.items()):
            while messages and (outcome := _delivery_outcome(messages[0], now)):
                message = messages.popleft()
                if outcome == "lost":
                    at = max(stream.undeliverable_at, message.at)
                    updates.append(MessageUpdate(message.id, at, outcome))
                    if message.call is not None:
                        updates.append(MessageUpdate(message.call.id, at, "unanswered"))
                elif message.is_held:
                    updates.append(MessageUpdate(message.id, stream.released_at, outcome))
            if not messages:
                del self._in_transit[stream]
        return updates


def _delivery_outcome(message: Sighting, now: int) -> MessageOutcome | None:
    stream = message.stream
    if not message.is_delivered:
        return "lost" if stream.undeliverable_at else None
    if message.is_held and stream.opposite is not None and stream.opposite.is_full:
        # The receiver might have closed the connection during the cut, without the proxy noticing.
        if stream.undeliverable_at:
            return "lost"
        if now < stream.released_at + END_WAIT_US:
            return None
    return "late"


class _PendingCall(Struct):
    message: Sighting
    abandoned_at: int = 0
    """Time at which the caller removed its monitor, or the callee ended."""
    might_be_answered: bool = False
    """Whether a reply from the caller's own node could explain why it removed its monitor."""
    outcome: MessageOutcome | None = None
    is_outcome_final: bool = False


class CallTracker:
    def __init__(self) -> None:
        self.awaited: dict[str, dict[bytes, None]] = defaultdict(dict)
        """The encoded references of each node's latest unanswered calls."""
        self._calls: dict[ErlangRef, list[_PendingCall]] = {}
        """The calls by reference. A forwarded call or a call to many nodes repeats its reference."""
        self._count = 0
        self._updates: list[MessageUpdate] = []

    def add(self, message: Sighting) -> None:
        """Remember a call, or connect another message to the call that it belongs to."""
        signal, reference = message.signal, message.signal.reference
        if reference is None:
            return
        if signal.awaits:
            self._add_call(message, reference)
            return
        calls = self._calls.get(reference)
        if not calls:
            return
        callee = message.stream.receiver if signal.action == "demonitor" else message.stream.sender
        call = next((each for each in calls if each.message.stream.receiver == callee), calls[0])
        if signal.kind == "down" or signal.action == "demonitor":
            if not call.abandoned_at:
                call.abandoned_at = message.at
                call.might_be_answered = _might_follow_local_reply(message, call.message)
            message.call = call.message
        elif signal.action == call.message.signal.awaits:
            if signal.kind != "reply":
                signal.unwrap_reply()
            message.call = call.message
            self._remove(reference, call)
            if call.might_be_answered:  # The reply shows that the caller had given up.
                self._updates.append(
                    MessageUpdate(call.message.id, call.abandoned_at, "unanswered")
                )
            # The reply to a forwarded call also answers the calls that led to it.
            if call.message.stream.sender != message.stream.receiver and calls:
                self._updates.append(MessageUpdate(call.message.id, message.at, "unknown"))
                message.call = calls[0].message
                self._remove(reference, calls[0])

    def take_updates(self, now: int, last_skip_to: Callable[[NodeId], int]) -> list[MessageUpdate]:
        """Report the calls without a reply. All traffic up to `now` must have been added.

        `last_skip_to` returns the latest time at which a packet to a node might have been skipped.
        """
        updates, self._updates = self._updates, []
        for reference, calls in self._calls.items():
            for call in calls:
                message = call.message
                ended_at = call.abandoned_at or message.stream.ended_at
                at = max(ended_at, message.at) if ended_at else message.at + REPLY_WAIT_US
                if at > now or call.is_outcome_final:
                    continue
                outcome: MessageOutcome = "unseen" if call.might_be_answered else "unanswered"
                skipped_at = last_skip_to(NodeId(reference.node))
                if not call.abandoned_at:  # The removal of the monitor might have been skipped.
                    skipped_at = max(skipped_at, last_skip_to(message.stream.receiver))
                if message.is_delivered and skipped_at >= message.at:
                    outcome = "unknown"
                call.is_outcome_final = bool(ended_at) or outcome == "unknown"
                if outcome != call.outcome:
                    call.outcome = outcome
                    updates.append(MessageUpdate(message.id, at, outcome))
                    self.awaited[reference.node].pop(_encode_words(reference), None)
        return updates

    def _add_call(self, message: Sighting, reference: ErlangRef) -> None:
        self._calls.setdefault(reference, []).append(_PendingCall(message))
        self._count += 1
        awaited = self.awaited[reference.node]
        awaited[_encode_words(reference)] = None
        if len(awaited) > AWAITED_MAX:
            del awaited[next(iter(awaited))]
        if self._count > CALLS_MAX:
            oldest_reference = next(iter(self._calls))
            oldest = self._calls[oldest_reference][0]
            self._remove(oldest_reference, oldest)
            if not oldest.is_outcome_final:
                self._updates.append(MessageUpdate(oldest.message.id, message.at, "unknown"))

    def _remove(self, reference: ErlangRef, call: _PendingCall) -> None:
        self._count -= 1
        self._calls[reference].remove(call)
        if not self._calls[reference]:
            del self._calls[reference]
            self.awaited[reference.node].pop(_encode_words(reference), None)


def _might_follow_local_reply(ending: Sighting, call: Sighting) -> bool:
    """Return whether a caller might have removed its monitor because its own node replied, as in Ra."""
    is_received = call.is_delivered and not (call.is_held and ending.is_held)
    is_early = ending.at - call.at < TIMEOUT_MIN_US
    return ending.signal.action == "demonitor" and is_received and is_early


def _encode_words(reference: ErlangRef) -> bytes:
    return pack(f">{len(reference.words)}I", *reference.words)
