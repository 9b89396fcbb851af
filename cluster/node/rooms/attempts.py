"""Schedule the attempts of a node's acquisitions (see `acquirer`), of which `acquisitions_parallel` run at a time."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable

from cluster.node.rooms.acquisition import ReceivedHandoff, RoomAcquisition
from cluster.node.rooms.runner import RoomRunner
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Refusal, RoomHandoffAck
from cluster.protocol.outbox import Outbox
from cluster.values.rooms import NO_TOKEN, Token


class AcquisitionAttempts:
    """The open acquisitions of a node, with their concurrency limit, their retries and their tokens."""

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
        """Callback for an abandoned acquisition that might not have read the latest record of its room."""
        self._active: set[str] = set()
        self._ready: deque[str] = deque()
        """Names of the acquisitions that are waiting for a slot, in arrival order."""
        self._starting = False
        self._token_numbers: dict[str, int] = {}
        """Highest token number that this node has tried for each room since it started."""

    def start(self, acquisition: RoomAcquisition) -> None:
        """Begin an attempt, or queue the acquisition until a slot is free."""
        is_full = self._count_other_acquisitions(acquisition) >= self._config.acquisitions_parallel
        if is_full and acquisition.name not in self._active:
            acquisition.step = "waiting"
            self.enqueue(acquisition)
            return
        self._active.add(acquisition.name)
        self._begin(acquisition)

    def _count_other_acquisitions(self, acquisition: RoomAcquisition) -> int:
        """Return how many other rooms are being acquired, for checking whether the concurrency
        limit lets `acquisition` start.

        If `acquisition` has received a room handoff, attempts that are still waiting for a handoff don't
        count. Otherwise, two nodes could deadlock, because the sender might need this handoff to
        finish before it can send the others.
        """
        if not acquisition.handoffs:
            return len(self._active)
        return sum(self.open[name].step != "bringing" for name in self._active)

    def enqueue(self, acquisition: RoomAcquisition) -> None:
        if not acquisition.queued:
            acquisition.queued = True
            self._ready.append(acquisition.name)

    def start_queued(self) -> None:
        """Start queued attempts to acquire rooms until the concurrency limit is reached.

        The store can reject a request immediately, which ends the attempt and calls this method
        again. A guard turns that recursion into a loop, because thousands of rooms on an isolated
        node would overflow the stack.
        """
        if self._starting:
            return
        self._starting = True
        while self._ready and len(self._active) < self._config.acquisitions_parallel:
            acquisition = self.open.get(self._ready.popleft())
            if acquisition is None:
                continue
            acquisition.queued = False
            if acquisition.step == "waiting" and acquisition.due <= self._out.now:
                self.start(acquisition)
        self._starting = False

    def is_superseded(self, acquisition: RoomAcquisition, attempt: int) -> bool:
        """Return whether an attempt to acquire a room is obsolete, because it was abandoned or a
        newer attempt replaced it. `attempt` identifies the attempt.
        """
        return acquisition.number != attempt or self.open.get(acquisition.name) is not acquisition

    def release_slot(self, acquisition: RoomAcquisition) -> None:
        """Let other rooms start while this room waits for its user-defined code to run. The room
        stops counting toward the limit on concurrent starts, so a slow worker doesn't delay
        built-in rooms.
        """
        acquisition.step = "writing"
        self._active.discard(acquisition.name)
        self.start_queued()

    def retake_slot(self, acquisition: RoomAcquisition) -> None:
        self._active.add(acquisition.name)

    def retry_with_backoff(self, acquisition: RoomAcquisition, reason: str = "") -> None:
        """Abandon the current attempt and schedule another with exponential backoff."""
        acquisition.last_error = reason or acquisition.last_error
        acquisition.tries += 1
        acquisition.number += 1
        acquisition.step = "waiting"
        acquisition.quorum, acquisition.votes, acquisition.promised = None, (), NO_TOKEN
        acquisition.due = self._out.now + (
            self._config.acquisition_retry_us << min(acquisition.tries - 1, 4)
        )
        self._active.discard(acquisition.name)
        self.start_queued()

    def finish(self, acquisition: RoomAcquisition) -> None:
        """End an acquisition whose room runs. The caller takes over its messages."""
        self.open.pop(acquisition.name, None)
        self._active.discard(acquisition.name)

    def abandon(self, acquisition: RoomAcquisition, refusal: Refusal) -> None:
        """Stop trying to acquire a room, and reject the room's queued messages with `refusal`."""
        self.finish(acquisition)
        acquisition.number += 1
        for caller in (*acquisition.choosers, *(message.caller for message in acquisition.queue)):
            self._runner.respond(caller, refusal)
        acquisition.queue.clear()
        if acquisition.has_new_record:
            self.on_record_missed(acquisition.name)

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
