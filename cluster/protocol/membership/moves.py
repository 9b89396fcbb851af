"""The admission of a new process that uses a member's data directory or address.

Such a process is either the member after a restart or a move, or a clone of its machine. Its
boot epoch would supersede the original process, which then halts, and the order of records can't be
undone. A node therefore checks the new process first, unless the process advertises the member's
known address and that address has refused a connection since the original's last packet.
`move_phases` has the table of the check's phases.

1. The node withholds the record, and postpones the other messages of the process. It sends a request
   to the known address. The request identifies the check, so that a delayed response to an earlier
   request proves nothing.
2. If the original responds, the node notifies the new process, which halts.
3. Otherwise, the node waits until the address refuses a connection, until the new process itself
   responds there, or for `MOVE_CHECK_US`. Meanwhile, other peers can reject the process too.
4. The node sends the highest commit count that it knows (`disks`), followed by a request. An older copy
   halts on the count, so only a process that has passed the check responds, and that response admits it.

A cloned machine can advertise the original's address. A TCP message for that address then reaches
either process, because connections are filed under the advertised address. For such a process, the
request of step 1 is therefore a ping, which only the owner of the address receives. For the same
reason, every commit count names the process that it concerns, and the node also sends its result
to the source address of the process's datagrams.

A process that advertises the known address without having bound it might be unreachable there. It is
always checked, even with a new data directory, and only its own response to the ping ends step 3.
Otherwise, it could replace a member that is paused or restarting, and the cluster would have neither.

A record that a peer has accepted spreads without a further check. A copy can therefore still stop
the original if it reaches only peers that don't know a later count and can't reach the original.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from msgspec import Struct, field

from cluster.config import SECOND
from cluster.protocol.membership.move_phases import ASKING_PHASES, TRANSITIONS, Event, Phase
from cluster.protocol.membership.suspicion import Suspicions
from cluster.protocol.messages import Compound, Message, Ping, PushPull
from cluster.protocol.outbox import Outbox
from cluster.values.members import Address, MemberRecord, MemberState, NodeId

MOVE_CHECK_US: Final = SECOND
"""Time for which a node waits for a member's known address, in microseconds."""
PINGS_PER_CHECK: Final = 5
"""Number of pings that are spread over `MOVE_CHECK_US`, because a datagram can be lost."""
POSTPONED_MAX: Final = 128
"""Maximum number of postponed messages of one process. Further messages are dropped."""

Action = Callable[[], None]


def move_token(record: MemberRecord) -> Address:
    """Return the text that identifies a process in `PushPull.at` and `PushPull.concerns`."""
    return Address(f"{record.name}/{record.epoch}")


def is_running_original(record: MemberRecord, newer: MemberRecord) -> bool:
    """Return whether a process's own record shows that `newer` runs on a copy of its data directory."""
    is_same_directory = (record.name, record.disk) == (newer.name, newer.disk)
    return is_same_directory and record.epoch < newer.epoch and record.state is MemberState.ALIVE


def _ping_number(record: MemberRecord) -> int:
    """Return the number of the pings that check a process. Probes use only positive numbers."""
    return -record.epoch


class SenderEvidence(Struct, frozen=True):
    """The doubts that one packet raises about the process that sent it."""

    may_be_elsewhere: bool = False
    """Whether the process might not own its member's known address."""
    is_older_copy: bool = False
    """Whether the process has reported a lower commit count than its member."""


NO_DOUBTS: Final = SenderEvidence()


def may_be_elsewhere(body: Message | Compound, source: Address, known: MemberRecord) -> bool:
    """Return whether a sender might not own its member's known address. The source of a TCP packet
    is only what the sender advertises, so a push/pull also reports whether the sender has bound it.
    """
    return source != known.gossip or (isinstance(body, PushPull) and body.is_address_indirect)


def _must_respond(record: MemberRecord, old: MemberRecord, evidence: SenderEvidence) -> bool:
    return evidence.may_be_elsewhere and record.gossip == old.gossip


class Move(Struct):
    """The check of one new process."""

    record: MemberRecord
    must_respond: bool
    """Whether the process must prove that it receives the pings for its address. It never changes."""
    phase: Phase = Phase.UNCHECKED
    pings_left: int = 0
    postponed: list[Action] = field(default_factory=list[Action])


class MovedMembers:
    """The new processes that a node hasn't admitted yet, at most one for each member."""

    def __init__(
        self, out: Outbox, records: Mapping[NodeId, MemberRecord], suspicions: Suspicions
    ) -> None:
        self._out = out
        self._records = records
        self._suspicions = suspicions
        self._moves: dict[NodeId, Move] = {}
        self.is_admitted = False
        """Whether a peer has accepted this node's own process, which then supersedes any original."""
        self.ask_old_address: Callable[[MemberRecord], None] = lambda _record: None
        """Callback that sends the token of a new process to its member's known address."""
        self.reject: Callable[[MemberRecord], None] = lambda _record: None
        """Callback that notifies a new process that its original is running."""
        self.challenge: Callable[[MemberRecord], None] = lambda _record: None
        """Callback that sends a commit count and a request to a new process."""

    def admits(self, record: MemberRecord, old: MemberRecord, evidence: SenderEvidence) -> bool:
        """Return whether a record that a member makes about itself needs no further check."""
        if record.epoch <= old.epoch:
            return True
        move = self.find_check(record.name, record.epoch)
        if move is not None and move.phase is Phase.PASSED:
            return True
        if _must_respond(record, old, evidence) or (move is not None and move.must_respond):
            return False
        if record.disk != old.disk or old.state is MemberState.LEFT:
            return True
        if move is not None or evidence.is_older_copy:
            return False
        return record.gossip == old.gossip and record.name in self._suspicions.refused_at

    def withholds(self, record: MemberRecord, old: MemberRecord, evidence: SenderEvidence) -> bool:
        """Return whether a record must wait, as `admits` decides. If so, start its check."""
        if self.admits(record, old, evidence):
            return False
        move = self._moves.get(record.name)
        if move is not None and move.record.epoch > record.epoch and move.phase in ASKING_PHASES:
            return True  # The check of a later process goes first.
        if move is None or move.record.epoch != record.epoch:
            move = self._moves[record.name] = Move(record, _must_respond(record, old, evidence))
        move.record = record
        self._advance(move, Event.CLAIMED)
        return True

    def find_check(self, name: NodeId, boot_epoch: int) -> Move | None:
        """Return the check of a process, or None if this node doesn't withhold that process."""
        move = self._moves.get(name)
        if move is None or move.record.epoch != boot_epoch or self._is_over(move):
            return None
        return move

    def try_postpone(self, name: NodeId, boot_epoch: int, action: Action) -> bool:
        """Postpone the handling of a message until its sender is admitted. Return False if this
        node doesn't withhold the sender.

        A copy can receive requests that are meant for its original, and must not acknowledge them.
        """
        move = self.find_check(name, boot_epoch)
        if move is None:
            return False
        if len(move.postponed) < POSTPONED_MAX:
            move.postponed.append(action)
        return True

    def finish_checks(self) -> None:
        """End the checks that a member's record has overtaken, and handle the postponed messages
        of the processes that were admitted.
        """
        for move in [move for move in self._moves.values() if self._is_over(move)]:
            name = move.record.name
            self._moves.pop(name, None)
            if name in self._records and self._records[name].epoch == move.record.epoch:
                while move.postponed:
                    move.postponed.pop(0)()

    def on_timer(self, name: NodeId) -> None:
        """Repeat the ping of a check, or end its wait."""
        move = self._moves.get(name)
        if move is not None and move.phase in ASKING_PHASES and move.pings_left:
            self._ping_known_address(move)
        else:
            self.end_wait(name)

    def end_wait(self, name: NodeId) -> None:
        """Stop waiting for the original, which hasn't responded at a member's known address."""
        move = self._moves.get(name)
        if move is None:
            return
        if not move.must_respond:
            self._advance(move, Event.ADDRESS_CLEARED)
        elif not move.pings_left:
            self._advance(move, Event.ADDRESS_UNPROVEN)

    def on_ack(self, name: NodeId, boot_epoch: int, ping_number: int) -> None:
        """Handle an ack from a process, which shows who owns the address if it belongs to a check."""
        move = self._moves.get(name)
        if move is None or ping_number != _ping_number(move.record):
            return
        if boot_epoch == move.record.epoch:
            self._advance(move, Event.ADDRESS_CLEARED)
        elif boot_epoch < move.record.epoch:
            self._advance(move, Event.ORIGINAL_RESPONDED)

    def on_response(self, record: MemberRecord, token: Address) -> None:
        """Handle a push/pull response from the process with this record. `token` is its `PushPull.at`."""
        move = self._moves.get(record.name)
        if move is None:
            return
        if record.epoch == move.record.epoch:
            self._advance(move, Event.PROCESS_RESPONDED)
        elif token == move_token(move.record) and is_running_original(record, move.record):
            self._advance(move, Event.ORIGINAL_RESPONDED)

    def _is_over(self, move: Move) -> bool:
        known = self._records.get(move.record.name)
        return known is None or known.epoch >= move.record.epoch

    def _advance(self, move: Move, event: Event) -> None:
        """Apply an event and send its messages, unless the phase of the check ignores the event."""
        phase = TRANSITIONS[move.phase].get(event)
        if phase is None:
            return
        move.phase = phase
        match event:
            case Event.CLAIMED:
                self._start_check(move)
            case Event.ADDRESS_CLEARED:
                self.challenge(move.record)
            case Event.ORIGINAL_RESPONDED:
                move.postponed.clear()
                self.reject(move.record)
            case Event.ADDRESS_UNPROVEN | Event.PROCESS_RESPONDED:
                pass

    def _start_check(self, move: Move) -> None:
        record = move.record
        if record.gossip == self._records[record.name].gossip:
            move.pings_left = PINGS_PER_CHECK
            self._ping_known_address(move)
            return
        move.pings_left = 0
        self.ask_old_address(record)
        self._out.set_timer(("move", record.name), self._out.now + MOVE_CHECK_US)

    def _ping_known_address(self, move: Move) -> None:
        record, out = move.record, self._out
        move.pings_left -= 1
        out.send(record.name, record.gossip, "datagram", Ping(_ping_number(record), record.name))
        out.set_timer(("move", record.name), out.now + MOVE_CHECK_US // PINGS_PER_CHECK)
