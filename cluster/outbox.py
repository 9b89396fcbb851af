"""The effects of one input, collected from all machines of a node, numbered and stamped.

Decides the numbers that make facts and messages nameable (sequence, message number, hybrid clock)
and which messages are traced. A message is traced at both ends or at neither, because its sender
marks it; the rest are counted by kind, so that totals are exact whatever the sampling.
Machines share one outbox; it holds no protocol state of its own.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache

from cluster.config import HLC_AHEAD_US_MAX, Config
from cluster.effects import (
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
    Response,
    Send,
    SetTimer,
)
from cluster.facts import Fact, FactId, MessageReceived, MessageSent, Payload
from cluster.inputs import RequestId, TimerKey
from cluster.membership.members import NOBODY, Address, Claim, NodeId
from cluster.messages import KINDS, BroadcastItem, Compound, Message, Packet

NUMBERS_PER_MS = 4_096
"""Epochs are milliseconds: no node asks more in one, so no two boots use one number."""

OnDisk = Callable[[str], None]
"""Called when a `Persist` ended, with "" or why the disk refused."""


class Outbox:
    """Collects the effects of one `Node.handle`, in order."""

    def __init__(self, name: NodeId, epoch: int, config: Config) -> None:
        self.name = name
        self.epoch = epoch
        self.config = config
        self.identity = ""
        """Of this node's cluster (`cluster.membership.identity`)."""
        self.numbers = epoch * NUMBERS_PER_MS
        """From here this boot counts what it asks. An answer to a question of an earlier life would
        otherwise be taken for the answer to one of this life with the same number: a read once
        returned another key's value so, and an acknowledgement may count a disk that has nothing.
        """
        self.now = 0
        self.sent: dict[str, int] = {}
        self.received: dict[str, int] = {}
        self.untraced = 0
        self.delivered = 0
        """Messages handed to subscribers of topics since the last pulse."""
        self.published = 0
        """Messages that clients and rooms of this node published since the last pulse."""
        self.piggyback: Callable[[int], tuple[Claim, ...]] = lambda _room: ()
        self.on_writes: Callable[[tuple[DiskWrite, ...]], None] = lambda _writes: None
        """Called with every batch of writes, before it is on its way to the disk."""
        self.effects: list[Effect] = []
        """What this input has asked for so far; `Node.handle` takes it."""
        self._hlc = 0
        self._seq = 0
        self._number = 0
        self._token = 0
        self._waiting: dict[int, tuple[tuple[FactId, ...], OnDisk]] = {}
        self._trace_tokens = 0.0
        self._trace_at = 0
        self._cause: tuple[FactId, ...] = ()

    # --- one input ---------------------------------------------------------------------------

    def begin(self, now: int) -> None:
        self.now = now
        self._cause = ()

    def _tick(self) -> int:
        hlc = self._hlc + 1
        if hlc < self.now:
            hlc = self.now
        self._hlc = hlc
        return hlc

    # --- facts -------------------------------------------------------------------------------

    def because(self, causes: tuple[FactId, ...]) -> tuple[FactId, ...]:
        """From here to the end of the input this is what facts come of; returns what it was.

        Called where a timer or an operation stands between cause and fact, so that a story can be followed
        from a ping that nobody answered to the suspicion.
        """
        was, self._cause = self._cause, causes
        return was

    @property
    def cause(self) -> tuple[FactId, ...]:
        return self._cause

    @property
    def seq(self) -> int:
        return self._seq

    def emit(self, payload: Payload, causes: tuple[FactId, ...] | None = None) -> Fact:
        """State a fact; returns it so that later facts can name its id as a cause."""
        self._seq += 1
        if causes is None:
            causes = self._cause
        fact = Fact(self.name, self.epoch, self._seq, self.now, self._tick(), payload, causes)
        self.effects.append(Emit(fact))
        return fact

    def as_of_now(self, payload: Payload) -> Fact:
        """A fact for one asker only. It carries the number of the last fact that it includes and takes none
        of its own, so that a node's numbers have no gaps."""
        return Fact(self.name, self.epoch, self._seq, self.now, self._tick(), payload)

    # --- messages ----------------------------------------------------------------------------

    def heard(self, packet: Packet) -> None:
        """Count an arrival, follow its clock, and make it the cause of what comes of it."""
        body, received = packet.body, self.received
        if type(body) is Compound:  # of one kind, and never traced
            kind = KINDS[type(body.messages[0])]
            received[kind] = received.get(kind, 0) + len(body.messages)
        else:
            kind = KINDS[type(body)]
            received[kind] = received.get(kind, 0) + 1
        if self._hlc < packet.hlc <= self.now + HLC_AHEAD_US_MAX:
            self._hlc = packet.hlc
        if packet.traced and packet.sender:
            fact = self.emit(MessageReceived(packet.sender, packet.epoch, packet.number, kind))
            self._cause = (fact.id,)

    def may_trace(self, cost: int = 1) -> bool:
        """Take `cost` messages from this second's budget of traced messages, if it has them."""
        rate = self.config.observe.traced_messages_per_s
        tokens = self._trace_tokens + (self.now - self._trace_at) * rate / 1_000_000
        if tokens > rate:
            tokens = float(rate)
        self._trace_at = self.now
        taken = tokens >= cost
        self._trace_tokens = tokens - cost if taken else tokens
        return taken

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
        claims: tuple[Claim, ...] = (),
        room: int = 0,
    ) -> tuple[FactId, ...]:
        """Send a message. `traced` None asks the budget; `room` > 0 lets rumours ride along.

        Returns the fact that says so, if one does.
        """
        kind, sent = KINDS[type(body)], self.sent
        sent[kind] = sent.get(kind, 0) + 1
        number = self._number = self._number + 1
        if traced is None:
            traced = self.may_trace()
        told: tuple[FactId, ...] = ()
        if traced:
            shown = key_text(key) if key else ""
            told = (self.emit(MessageSent(number, to, kind, 0, shown, about)).id,)
        else:
            self.untraced += 1
        if room:
            known = {claim.name for claim in claims}
            claims += tuple(c for c in self.piggyback(room) if c.name not in known)
        hlc = self._hlc + 1  # as `_tick`, once for each message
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
            claims,
            self.identity,
        )
        self.effects.append(Send(to, address, channel, packet))
        return told

    # --- timers, disk, answers ---------------------------------------------------------------

    def set_timer(self, timer: TimerKey, due: int) -> None:
        """Wake this node with `TimerFired(timer)` at `due`."""
        self.effects.append(SetTimer(timer, due))

    def cancel_timer(self, timer: TimerKey) -> None:
        self.effects.append(CancelTimer(timer))

    def persist(self, writes: tuple[DiskWrite, ...], then: OnDisk | None = None) -> None:
        """Bring writes to disk; `then` is called with "" once they are, or with the refusal.

        With no writes it waits for those already asked for.
        """
        self._token += 1
        if writes:
            self.on_writes(writes)
        if then is not None:
            self._waiting[self._token] = (self._cause, then)
        self.effects.append(Persist(self._token, writes))

    def persisted(self, token: int) -> None:
        """Everything up to `token` is on disk: go on with what waited for it, in order."""
        while self._waiting:
            first = next(iter(self._waiting))
            if first > token:
                return
            self._cause, then = self._waiting.pop(first)
            then("")

    def persist_refused(self, token: int, reason: str) -> None:
        """The disk refused exactly this token."""
        waiting = self._waiting.pop(token, None)
        if waiting is not None:
            self._cause, then = waiting
            then(reason)

    def reply(self, request: RequestId, response: Response) -> None:
        self.effects.append(Reply(request, response))

    def hand_over(self, item: BroadcastItem, listener: int = 0) -> None:
        """Give a message to those who listen here: all of them, or one."""
        self.effects.append(DeliverToListeners(item, listener))

    def halt(
        self,
        reason: str,
        *,
        failed: bool,
        outlived_by: int = 0,
        older_copy: bool = False,
        kind: HaltKind = "other",
    ) -> None:
        """Ask the driver to end this node."""
        self.effects.append(Halt(reason, failed, outlived_by, older_copy, kind))


@lru_cache(maxsize=4_096)
def key_text(key: bytes) -> str:
    """A key as the screens show it: at most 40 characters, never control characters."""
    text = key[:64].decode("utf-8", "replace")
    if not text.isprintable():
        text = "".join(c if c.isprintable() else "·" for c in text)
    return text if len(text) <= 40 else text[:39] + "…"
