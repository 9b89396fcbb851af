"""Hand off running rooms, with their state, to their new home node.

The sender stops serving the room, waits for any checkpoint in progress, and sends the state. The
receiver acquires the name with a higher token, or merges the state into its own process of that room.
It acknowledges the handoff once the state is on W replicas (see `acquirer`). Only then does the
sender's process exit. It replies to the callers that are still waiting, and redirects the messages
that arrived during the move.

The state is resent until it is acknowledged. If the receiver fails, the sender acquires the room
again, because it can't know what the receiver has written. A process that was fenced off is handed
off in the same way, so its callers still get replies.

Only rooms whose home is another node are handed off, and the rate is limited. A stopping node has no
rate limit, because its peers already wait for its rooms.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable

from cluster.config import SECOND
from cluster.facts.node import NameLost, RoomMoveBegan, RoomMoved, RoomMoveFailed
from cluster.node.rooms.process import HasPendingWork, RoomProcess
from cluster.node.rooms.runner import RoomRunner
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Refusal, RoomHandoff, RoomHandoffAck, RoomResponse
from cluster.protocol.outbox import Outbox
from cluster.values.members import NodeId
from cluster.values.rooms import NO_TOKEN


class RoomHandoffs:
    """Moves running rooms from this node to the nodes that the ring assigns them to."""

    def __init__(self, out: Outbox, members: Membership, runner: RoomRunner) -> None:
        self._out = out
        self._members = members
        self._runner = runner
        self._config = runner.config
        self._queued: OrderedDict[str, None] = OrderedDict()
        """Names of the rooms whose home is another node, in the order in which they were detected.
        """
        self._moving: dict[str, RoomProcess] = {}
        self._budget = 0.0
        self._budget_at = 0
        self.on_lost: Callable[[RoomProcess], None] = lambda _p: None
        """Callback for a handoff with an unknown outcome, after which the room must be acquired
        again.
        """

    def enqueue(self, process: RoomProcess) -> None:
        """Queue a room to be handed off."""
        if process.name not in self._moving:
            self._queued.setdefault(process.name)

    def hand_off_next(self, process: RoomProcess) -> None:
        """Hand off a room before the other queued rooms, because its home is waiting for it."""
        if process.name not in self._moving:
            self._queued[process.name] = None
            self._queued.move_to_end(process.name, last=False)
        self.start_queued()

    @property
    def pending_count(self) -> int:
        """The number of rooms that are queued or moving."""
        return len(self._queued) + len(self._moving)

    def queue_rooms_to_rebalance(self) -> None:
        """Recompute which rooms must move to another node. Call this method whenever the assignment
        of rooms to nodes may have changed.
        """
        homes, own_name = self._runner.homes, self._out.name
        self._queued.clear()
        for process in self._runner.running.values():
            home = homes.assigned_node_of_partition(process.partition)
            if process.name in self._moving:
                if home != process.to:
                    self._change_destination(process, home)
            elif home not in (own_name, None):
                self._queued[process.name] = None
        self.start_queued()

    def _change_destination(self, process: RoomProcess, destination: NodeId | None) -> None:
        """Change the destination of a room that is being moved to the node `destination`. If `destination` is
        None or this node, cancel the move.
        """
        if destination is None or destination == self._out.name:
            self._cancel_move(process, "this node is the room's home again")
        else:
            process.to = destination
            self._send_state(process)

    def start_queued(self) -> HasPendingWork:
        """Start as many handoffs as the limits allow. Return whether any handoff is in progress or
        queued.
        """
        now = self._out.now
        rate = self._config.moves_per_s
        self._budget = min(float(rate), self._budget + (now - self._budget_at) * rate / SECOND)
        self._budget = min(self._budget, max(1.0, rate / 10))
        self._budget_at = now
        parallel = self._config.moves_parallel
        if self._members.stopping:
            parallel = self._budget = self._config.acquisitions_parallel
        postponed: list[str] = []
        while self._queued and len(self._moving) < parallel and self._budget >= 1:
            name, _ = self._queued.popitem(last=False)
            process = self._runner.running.get(name)
            home = self._runner.homes.assigned_node(name)
            if process is None or home is None or home == self._out.name:
                continue
            if process.status == "moving" or process.stay_until > now or process.close_request:
                postponed.append(name)
            else:
                self._budget -= 1
                self._begin_handoff(process, home)
        self._queued.update(dict.fromkeys(postponed))
        return bool(self._queued or self._moving)

    def _begin_handoff(self, process: RoomProcess, to: NodeId) -> None:
        process.status, process.to, process.since = "moving", to, self._out.now
        process.handoff_at = 0
        self._moving[process.name] = process
        if not process.writing:
            self._send_state(process)

    def on_checkpoint_written(self, process: RoomProcess) -> None:
        """Continue moving a room after its state has been saved, by sending the state to the new
        node.
        """
        if process.status == "moving" and not process.handoff_at:
            self._send_state(process)

    def _send_state(self, process: RoomProcess) -> None:
        blob = process.serialize_state()
        if not process.handoff_at:
            began = RoomMoveBegan(process.name, process.token, process.to, len(blob))
            self._out.emit(began)
        again = process.handoff_at > 0
        process.handoff_at = self._out.now
        process.size = len(blob)
        self.send_handoff(process, is_retry=again)

    def send_handoff(self, process: RoomProcess, *, is_retry: bool) -> None:
        handoff = RoomHandoff(
            process.name,
            process.behaviour.name,
            process.keep,
            process.token,
            process.argument,
            process.serialize_state(),
            process.context,
            is_retry,
            process.calls.receipts,
            process.lineage,
            process.history,
            process.acceptance,
            process.saved_changes,
        )
        self._members.send(process.to, handoff)

    # --- acknowledgements -----------------------------------------------------------------------

    def on_ack(self, body: RoomHandoffAck, sender: NodeId) -> None:
        """Handle the receiver's acknowledgement or rejection of a handoff."""
        process = self._moving.get(body.room)
        if process is None or process.to != sender or process.token != body.token:
            return
        if body.refused:
            process.stay_until = self._out.now + self._config.move_timeout_us
            self._queued[process.name] = None
            self._cancel_move(process, body.refused)
            return
        del self._moving[process.name]
        if body.by == NO_TOKEN:
            if body.is_discarded:
                self._out.emit(NameLost(process.name, process.token, sender))
                self._runner.stop_room(process, "lost", f"{sender} has a different state")
            else:
                self._runner.stop_room(process, "closed", f"after it moved to {sender}")
            self._redirect_queued_requests(process, sender)
            self.start_queued()
            return
        out, waiters = self._out, process.waiting
        # The receiver has persisted the state on W replicas, so the pending replies are safe to
        # send.
        process.waiting = []
        self._runner.publish(process, process.events)
        for waiter in waiters:
            self._runner.respond(waiter.caller, RoomResponse(waiter.reply, sender, body.by))
        downtime_us, queued = out.now - process.since, len(process.queue)
        if body.merged_duplicate:
            out.emit(NameLost(process.name, process.token, sender))
        out.emit(RoomMoved(process.name, process.token, sender, process.size, downtime_us, queued))
        detail = f"{sender} runs a duplicate" if body.merged_duplicate else f"to {sender}"
        self._runner.stop_room(process, "lost" if body.merged_duplicate else "moved", detail)
        self._redirect_queued_requests(process, sender)
        self.start_queued()

    def _redirect_queued_requests(self, process: RoomProcess, to: NodeId) -> None:
        """Redirect the requests that arrived during the move to the room's new node."""
        for message in process.queue:
            self._runner.respond(message.caller, Refusal(421, "elsewhere", to))
        process.queue.clear()

    def _cancel_move(self, process: RoomProcess, reason: str) -> None:
        del self._moving[process.name]
        self._out.emit(RoomMoveFailed(process.name, process.token, process.to, reason))
        process.status = "starting"
        self.on_lost(process)  # A resent handoff that is in flight might still be accepted.

    def cancel_handoff(self, process: RoomProcess) -> None:
        """Cancel the handoff of a process that has exited for another reason."""
        self._moving.pop(process.name, None)
        self._queued.pop(process.name, None)

    def tick(self) -> HasPendingWork:
        """Resend unacknowledged handoffs and start queued ones. Return whether any handoff is in
        progress or queued.
        """
        now = self._out.now
        for process in list(self._moving.values()):
            if not self._runner.homes.is_reachable(process.to):
                self._change_destination(process, self._runner.homes.assigned_node(process.name))
            elif process.handoff_at and now - process.handoff_at >= self._config.move_timeout_us:
                self._send_state(process)
        return self.start_queued()
