"""Schedule the attempts of a node's claims (see `claims`), of which `claims_parallel` run at a time."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable

from cluster.node.rooms.acquisition import ReceivedHandoff, RoomAcquisition
from cluster.node.rooms.runner import RoomRunner
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Refusal, RoomHandoffAck
from cluster.protocol.outbox import Outbox
from cluster.values.rooms import NO_TOKEN, Token


class ClaimAttempts:
    """The open claims of a node, with their concurrency limit, their retries and their tokens."""

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        runner: RoomRunner,
        begin: Callable[[RoomAcquisition], None],
    ) -> None:
        self._out = out
        self._members = members
        self._runner = runner
        self._config = runner.config
        self._begin = begin
        self.open: dict[str, RoomAcquisition] = {}
        self.on_record_missed: Callable[[str], None] = lambda _room: None
        """Callback for an abandoned claim that might not have read the latest record of its room."""
        self._active: set[str] = set()
        self._ready: deque[str] = deque()
        """Names of the claims that are waiting for a slot, in arrival order."""
        self._starting = False
        self._token_numbers: dict[str, int] = {}
        """Highest token number that this node has tried for each room since it started."""

    def start(self, claim: RoomAcquisition) -> None:
        """Begin an attempt, or queue the claim until a slot is free."""
        is_full = self._count_other_acquisitions(claim) >= self._config.claims_parallel
        if is_full and claim.name not in self._active:
            claim.step = "waiting"
            self.enqueue(claim)
            return
        self._active.add(claim.name)
        self._begin(claim)

    def _count_other_acquisitions(self, claim: RoomAcquisition) -> int:
        """Return how many other rooms are being acquired, for checking whether the concurrency
        limit lets `claim` start.

        If `claim` has received a room handoff, attempts that are still waiting for a handoff don't
        count. Otherwise, two nodes could deadlock, because the sender might need this handoff to
        finish before it can send the others.
        """
        if not claim.handoffs:
            return len(self._active)
        return sum(self.open[name].step != "bringing" for name in self._active)

    def enqueue(self, claim: RoomAcquisition) -> None:
        if not claim.queued:
            claim.queued = True
            self._ready.append(claim.name)

    def start_queued(self) -> None:
        """Start queued attempts to acquire rooms until the concurrency limit is reached.

        The store can reject a request immediately, which ends the attempt and calls this method
        again. A guard turns that recursion into a loop, because thousands of rooms on an isolated
        node would overflow the stack.
        """
        if self._starting:
            return
        self._starting = True
        while self._ready and len(self._active) < self._config.claims_parallel:
            claim = self.open.get(self._ready.popleft())
            if claim is None:
                continue
            claim.queued = False
            if claim.step == "waiting" and claim.due <= self._out.now:
                self.start(claim)
        self._starting = False

    def is_superseded(self, claim: RoomAcquisition, attempt: int) -> bool:
        """Return whether an attempt to acquire a room is obsolete, because it was abandoned or a
        newer attempt replaced it. `attempt` identifies the attempt.
        """
        return claim.number != attempt or self.open.get(claim.name) is not claim

    def release_slot(self, claim: RoomAcquisition) -> None:
        """Let other rooms start while this room waits for its user-defined code to run. The room
        stops counting toward the limit on concurrent starts, so a slow worker doesn't delay
        built-in rooms.
        """
        claim.step = "writing"
        self._active.discard(claim.name)
        self.start_queued()

    def retake_slot(self, claim: RoomAcquisition) -> None:
        self._active.add(claim.name)

    def retry_with_backoff(self, claim: RoomAcquisition, reason: str = "") -> None:
        """Abandon the current attempt and schedule another with exponential backoff."""
        claim.last_error = reason or claim.last_error
        claim.tries += 1
        claim.number += 1
        claim.step = "waiting"
        claim.quorum, claim.votes, claim.promised = None, (), NO_TOKEN
        claim.due = self._out.now + (self._config.claim_retry_us << min(claim.tries - 1, 4))
        self._active.discard(claim.name)
        self.start_queued()

    def finish(self, claim: RoomAcquisition) -> None:
        """End a claim whose room runs. The caller takes over its messages."""
        self.open.pop(claim.name, None)
        self._active.discard(claim.name)

    def abandon(self, claim: RoomAcquisition, refusal: Refusal) -> None:
        """Stop trying to acquire a room, and reject the room's queued messages with `refusal`."""
        self.finish(claim)
        claim.number += 1
        for caller in (*claim.choosers, *(message.caller for message in claim.queue)):
            self._runner.respond(caller, refusal)
        claim.queue.clear()
        if claim.has_new_record:
            self.on_record_missed(claim.name)

    def next_token(self, room: str, floor: int) -> Token:
        """Return a new fencing token whose number is above `floor`."""
        number = max(floor, self._token_numbers.get(room, 0)) + 1
        if len(self._token_numbers) > 2 * self._config.rooms_max:
            self._token_numbers.clear()  # The numbers that were written remain in the records.
        self._token_numbers[room] = number
        return Token(number, self._out.name, self._out.epoch)

    def dismiss(self, handoffs: Iterable[ReceivedHandoff]) -> None:
        """Tell the senders of handoffs to stop, without acknowledging their latest changes."""
        for received in handoffs:
            if received.sender in self._members.records:
                room, token = received.handoff.room, received.handoff.token
                ack = RoomHandoffAck(room, token, NO_TOKEN, is_discarded=True)
                self._members.send(received.sender, ack)
