"""The outbox, which collects the effects that a node's components produce for one input.

The outbox assigns fact sequence numbers, message numbers and hybrid logical clock values, and
decides which messages are traced. The sender marks a traced message, so both ends report it or
neither does. All messages are counted by kind, so totals are exact regardless of sampling.

All components of a node share one outbox, which has no protocol state of its own.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable

from cluster.config import HLC_AHEAD_US_MAX, SECOND, STALL_US, Config
from cluster.facts.envelope import Fact, FactId, Payload
from cluster.facts.node import MessageReceived, MessageSent
from cluster.protocol.effects import (
    CancelTimer,
    Channel,
    DeliverToListeners,
    DiskWrite,
    Effect,
    Emit,
    Halt,
    HaltKind,
    Persist,
    Reply,
    ReportMissed,
    Response,
    Send,
    SetTimer,
)
from cluster.protocol.holds import TimerHold
from cluster.protocol.inputs import RequestId, TimerKey
from cluster.protocol.messages import KINDS, PROTOCOL, BroadcastItem, Compound, Message, Packet
from cluster.values.key_names import format_key, name_of_key, name_to_report
from cluster.values.members import NOBODY, Address, MemberRecord, NodeId
from cluster.values.request_counts import RequestCounter
from cluster.values.request_errors import RequestService

NUMBERS_PER_MS = 4_096
"""Request numbers reserved per millisecond of boot epoch. A node issues fewer requests than this
per millisecond, so two boots never share a number.
"""


OnPersisted = Callable[[str], None]
"""Callback for a completed `Persist`. It receives the error message, or an empty string on success.
"""


class Outbox:
    """Collects the actions that a node requests while it handles one input, in order. Examples are
    sending a packet, setting a timer and writing to disk.
    """

    def __init__(self, name: NodeId, boot_epoch: int, config: Config) -> None:
        self.name = name
        self.epoch = boot_epoch
        self.config = config
        self.identity = ""
        """Identity of this node's cluster (see `cluster.protocol.membership.identity`)."""
        self.numbers = boot_epoch * NUMBERS_PER_MS
        """First request number of this boot. Distinct numbers keep a late response to an earlier
        boot from being matched to a new request, which could return the wrong value or count a
        false acknowledgement.
        """
        self.counts_commits = True
        """The value of `Persist.is_counted`."""
        self.has_disk_error = False
        """Whether the driver reports that the disk rejects writes."""
        self.hold = TimerHold()
        """The timers that a demo is holding. Each component checks it before its timer acts."""
        self.now = 0
        self.clock_offset_us = 0
        """The injected error of the timestamps of writes."""
        self._stalled_at = 0
        self._backlog_until = 0
        self.sent: defaultdict[str, int] = defaultdict(int)
        self.received: defaultdict[str, int] = defaultdict(int)
        self.untraced = 0
        self.replica_operations = 0
        """The next value of `OperationRates.as_replica`."""
        self.delivered = 0
        """Number of messages delivered to topic subscribers since the last metrics report."""
        self.published = 0
        """Number of messages that this node's clients and rooms published since the last metrics
        report.
        """
        self.options_warning = ""
        """The next value of `MetricsReported.options_warning`."""
        self.requests = RequestCounter()
        """The responses to clients since the last metrics report."""
        self.piggyback: Callable[[int], tuple[MemberRecord, ...]] = lambda _free_bytes: ()
        self.on_writes: Callable[[tuple[DiskWrite, ...]], None] = lambda _writes: None
        """Callback that receives every batch of writes before it is passed to the driver."""
        self.effects: list[Effect] = []
        """The effects of the current input so far. `Node.handle` returns and clears them."""
        self._hlc = 0
        self._seq = 0
        self._number = 0
        self._token = 0
        self._callbacks: dict[int, tuple[tuple[FactId, ...], OnPersisted]] = {}
        self._rejected_saves: list[Callable[[], None]] = []
        self._trace_tokens = 0.0
        self._trace_at = 0
        self._cause: tuple[FactId, ...] = ()

    # --- per-input state ---------------------------------------------------------------------

    def begin_handling_input(self, now: int) -> None:
        idle_us = now - self.now
        if idle_us > STALL_US and self.now and now > self._backlog_until:
            self._stalled_at, self._backlog_until = self.now, now + min(idle_us, SECOND)
        self.now = now
        self._cause = ()

    def earliest_arrival(self) -> int:
        """Return the earliest time at which the current input can have reached this node. Just after
        a pause, the input might have waited in a socket since the pause began.
        """
        return self._stalled_at if self.now <= self._backlog_until else self.now

    def backdate_input(self, arrived_at: int) -> None:
        """Make `earliest_arrival` cover a request that this node has postponed until now."""
        self._stalled_at = min(arrived_at, self.earliest_arrival())
        self._backlog_until = max(self._backlog_until, self.now)

    def _next_hlc_timestamp(self) -> int:
        hlc = self._hlc + 1
        if hlc < self.now:
            hlc = self.now
        self._hlc = hlc
        return hlc

    # --- facts -------------------------------------------------------------------------------

    def swap_causing_fact_ids(self, causes: tuple[FactId, ...]) -> tuple[FactId, ...]:
        """Set the causes that are attached by default to the events emitted for the current input.
        Return the previous causes.

        Use this method when a timer or a pending operation separates an event from its cause. For
        example, a suspicion comes some time after the missed ping that caused it.
        """
        previous, self._cause = self._cause, causes
        return previous

    @property
    def causing_fact_ids(self) -> tuple[FactId, ...]:
        return self._cause

    def emit(self, payload: Payload, causes: tuple[FactId, ...] | None = None) -> Fact:
        """Publish an event to observers. Return the event, so that later events can list its ID as
        a cause.
        """
        self._seq += 1
        if causes is None:
            causes = self._cause
        fact = Fact(
            self.name, self.epoch, self._seq, self.now, self._next_hlc_timestamp(), payload, causes
        )
        self.effects.append(Emit(fact))
        return fact

    def make_unpublished_fact(self, payload: Payload) -> Fact:
        """Create an event for a single requester, without publishing it to other observers.

        The event reuses the latest sequence number, so that the numbers of the published events
        have no gaps.
        """
        return Fact(self.name, self.epoch, self._seq, self.now, self._next_hlc_timestamp(), payload)

    # --- messages ----------------------------------------------------------------------------

    def record_received(self, packet: Packet) -> None:
        """Count a received packet and advance the logical clock.

        If the packet is traced, its arrival is recorded as the cause of the events that follow.
        """
        body = packet.body
        if type(body) is Compound:  # A batch has one kind of message and is never traced.
            kind = KINDS[type(body.messages[0])]
            self.received[kind] += len(body.messages)
        else:
            kind = KINDS[type(body)]
            self.received[kind] += 1
        if self._hlc < packet.hlc <= self.now + HLC_AHEAD_US_MAX:
            self._hlc = packet.hlc
        if packet.traced and packet.sender:
            fact = self.emit(MessageReceived(packet.sender, packet.epoch, packet.number, kind))
            self._cause = (fact.id,)

    def try_use_trace_budget(self, message_count: int = 1) -> bool:
        """Return whether the rate limit for tracing allows `message_count` more messages. If so, count them
        against the limit.
        """
        rate = self.config.observe.traced_messages_per_s
        tokens = self._trace_tokens + (self.now - self._trace_at) * rate / 1_000_000
        if tokens > rate:
            tokens = float(rate)
        self._trace_at = self.now
        allowed = tokens >= message_count
        self._trace_tokens = tokens - message_count if allowed else tokens
        return allowed

    def send(
        self,
        to: NodeId,
        address: Address,
        channel: Channel,
        body: Message,
        *,
        traced: bool | None = None,
        key: bytes = b"",
        about: NodeId = NOBODY,
        records: tuple[MemberRecord, ...] = (),
        piggyback_bytes: int = 0,
    ) -> tuple[FactId, ...]:
        """Send a message to another node.

        Return the ID of the `MessageSent` event if the message is traced, and an empty tuple
        otherwise. If `traced` is None, the rate limit for tracing decides. `piggyback_bytes` is the number of
        bytes available for piggybacked membership updates.
        """
        kind = KINDS[type(body)]
        self.sent[kind] += 1
        number = self._number = self._number + 1
        if traced is None:
            traced = self.try_use_trace_budget()
        fact_ids: tuple[FactId, ...] = ()
        if traced:
            report = MessageSent(
                number, to, kind, 0, format_key(key), about, key_name=name_to_report(key)
            )
            fact_ids = (self.emit(report).id,)
        else:
            self.untraced += 1
        if piggyback_bytes:
            included = {record.name for record in records}
            records += tuple(c for c in self.piggyback(piggyback_bytes) if c.name not in included)
        hlc = (
            self._hlc + 1
        )  # This inlines `_next_hlc_timestamp`, because it runs for every message.
        if hlc < self.now:
            hlc = self.now
        self._hlc = hlc
        packet = Packet(
            self.config.cluster,
            self.name,
            self.epoch,
            number,
            hlc,
            traced,
            body,
            records,
            self.identity,
            PROTOCOL,
        )
        self.effects.append(Send(to, address, channel, packet))
        return fact_ids

    # --- timers, disk writes and replies -----------------------------------------------------

    def set_timer(self, timer: TimerKey, due_us: int) -> None:
        """Schedule a `TimerFired` input for the time `due_us`."""
        self.effects.append(SetTimer(timer, due_us))

    def cancel_timer(self, timer: TimerKey) -> None:
        self.effects.append(CancelTimer(timer))

    def persist(self, writes: tuple[DiskWrite, ...], on_stored: OnPersisted | None = None) -> None:
        """Request disk writes, and call the callback `on_stored` when they finish.

        The callback receives an empty string on success, and an error message on failure. If
        `writes` is empty, the callback runs once all earlier writes are durable.
        """
        if self._rejected_saves and writes:
            saves, self._rejected_saves = self._rejected_saves, []
            for save in saves:
                save()
        if writes:
            self.on_writes(writes)  # This can request an earlier write, so it precedes the token.
        self._token += 1
        if on_stored is not None:
            self._callbacks[self._token] = (self._cause, on_stored)
        self.effects.append(Persist(self._token, writes, self.counts_commits))

    def persist_or_repeat(self, writes: tuple[DiskWrite, ...], save: Callable[[], None]) -> None:
        """Request writes on which later writes rely. If the disk rejects them, call `save` ahead of
        the next write, so that no later write becomes durable without them.
        """

        def on_stored(error: str) -> None:
            if error and save not in self._rejected_saves:
                self._rejected_saves.append(save)

        self.persist(writes, on_stored)

    def on_persisted(self, write_token: int) -> None:
        """Run the callbacks of all writes up to and including `write_token`, in order."""
        while self._callbacks:
            first = next(iter(self._callbacks))
            if first > write_token:
                return
            self._cause, callback = self._callbacks.pop(first)
            callback("")

    def on_persist_failed(self, write_token: int, reason: str) -> None:
        """Report a failed disk write to its callback. `write_token` identifies the write, and `reason` is
        the error message.
        """
        entry = self._callbacks.pop(write_token, None)
        if entry is not None:
            self._cause, callback = entry
            callback(reason)

    def reply(self, request: RequestId, response: Response) -> None:
        self.effects.append(Reply(request, response))

    def count_error(
        self,
        service: RequestService,
        code: str,
        key: bytes,
        *,
        is_new_room: bool = False,
        is_write: bool = False,
    ) -> None:
        """Count an error response to a client of this node."""
        label = name_of_key(key).label
        self.requests.count_error(
            service, code, label, self.now, is_new_room=is_new_room, is_write=is_write
        )

    def deliver_to_listeners(
        self, item: BroadcastItem, listener_number: int = 0, *, is_history: bool = False
    ) -> None:
        """Deliver a message to one local listener, or to all listeners of its topic if `listener_number`
        is 0.
        """
        self.effects.append(DeliverToListeners(item, listener_number, is_history))

    def report_missed(self, count: int, *, is_history: bool) -> None:
        """Notify the local listeners of messages that can't be recovered."""
        self.effects.append(ReportMissed(count, is_history))

    def halt(
        self,
        reason: str,
        *,
        failed: bool,
        newer_epoch: int = 0,
        older_copy: bool = False,
        kind: HaltKind = "other",
    ) -> None:
        """Request that the driver stop this node."""
        self.effects.append(Halt(reason, failed, newer_epoch, older_copy, kind))
