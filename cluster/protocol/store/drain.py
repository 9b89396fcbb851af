"""Draining: move a node's partitions to other nodes before the node leaves.

A draining node sets a flag in its member record, which removes it from the ring. It remains a live
member, so it still serves transfers and reads, probes other members and coordinates requests. It
polls every member of the new ring, and the drain is complete when all of these conditions are true:

- For each of its former partitions, every live owner has finished the transfer, and enough owners
  are alive for a write quorum.
- For each partition in which it still stores keys, one owner has merged all of its data, and W
  owners have persisted that data. Otherwise, an acknowledged write could leave with the node.
- Each of its hints has been delivered or passed to another node.

A node that stays announces the completion in its member record, so that its peers don't wait for it if
it stops (`MemberRecord.might_have_unique_writes`). A ring change, or a late write from a node with an older
ring, reopens the drain. Such a node returns to the ring only after W owners have stored that the
announcement is withdrawn. A read or a list is exact only if fewer than W other members are unreachable,
so it reaches one of those owners. With fewer confirmations, the node could acknowledge writes with the
informed owners, and the remaining owners would later report those keys as absent.

A node that was ordered to leave exits when the drain is complete, however long that takes, so a member
that has left has no data that the cluster needs. A leave or a drain is refused if too few running
members would remain (`cluster.protocol.membership.departures`). It is cancelled if failures or concurrent drains
have that effect before it is complete. The `transfer` module moves the data.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

from msgspec import Struct, field

from cluster.config import Config
from cluster.facts.node import DrainEnded, DrainProgressed, NodeStopped
from cluster.protocol.effects import PutMeta, Records
from cluster.protocol.inputs import RequestId
from cluster.protocol.membership.departures import reason_to_stay
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import DrainAnswer, DrainAsk, Refusal
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.hints import Hints
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.ring import Ring
from cluster.protocol.store.transfer import Transfers
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import DrainRow

DrainOutcome = Literal["drained", "undone"]


class _OwnerProgress(Struct):
    """The progress of one node that takes over data from this draining node. It has the latest
    query to that node and the response.
    """

    number: int = 0
    """Number of the latest request."""
    asked: tuple[int, ...] = ()
    """Partitions that the member was asked to fetch from this node."""
    digest: str = ""
    receiving: frozenset[int] = field(default_factory=frozenset[int])
    """Partitions that the member is still receiving."""


class Drain:
    """Drains this node, and responds to the progress requests of other draining nodes."""

    def __init__(
        self,
        out: Outbox,
        config: Config,
        members: Membership,
        placement: Placement,
        records: Records,
        transfers: Transfers,
        hints: Hints,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._records = records
        self._transfers = transfers
        self._hints = hints
        self.is_active = False
        """Whether this node is draining or has been drained."""
        self._leaving = False
        self._is_revocable = False
        """Whether an operator has ordered the drain, and it has not been complete since."""
        self._done = False
        self._is_announced = False
        """Whether a peer might have a record in which this drain is complete."""
        self._undo_requests: list[RequestId] = []
        """The requests to undo the drain that are waiting for the owners' responses."""
        self._informed_owners: set[NodeId] = set()
        """The owners that have stored the withdrawal of the completion."""
        self._undo_deadline = 0
        self._started_at = 0
        self._initial_partitions: set[int] = set()
        """Partitions that this node owned when the drain started."""
        self._initial_ring: Ring = placement.ring
        self._owners: dict[NodeId, _OwnerProgress] = {}
        self._fetched_by: dict[int, NodeId] = {}
        """For each partition, the owner that has merged all of this node's data."""
        self._number = out.numbers
        self._progress = DrainRow(leaving=False, done=False, partitions=0, hints=0, waiting_on="")
        self._reported_progress: DrainRow = self._progress
        self._reported_at = 0
        self.complete_owners: Callable[[int], int] = lambda _partition: 0
        """Callback into `antientropy` that counts the owners that have all of this node's data in a
        partition.
        """
        self.verify_copies: Callable[[], None] = lambda: None
        """Callback that makes `antientropy` update the result of `complete_owners` immediately."""
        self.rooms: Callable[[], str] = str
        """Callback that describes what the rooms on this node are waiting for. It returns an empty
        string if no room is running.
        """
        self.on_leave: Callable[[DrainOutcome], None] = lambda _outcome: None
        """Callback that runs when the drain has ended and the node can leave."""
        self.on_undone: Callable[[], None] = lambda: None
        """Callback that runs when an operator's request has returned the node to the ring."""

    # --- operator commands --------------------------------------------------------------------

    def begin(self, *, leaving: bool) -> None:
        """Start draining this node. If `leaving` is true, the node leaves the cluster afterwards."""
        self._is_revocable = True
        self._start(leaving=leaving)

    def resume(self) -> None:
        """Stay drained after a restart, even while the other members are still stopped."""
        self._is_announced = True
        self._start(leaving=False)

    def _start(self, *, leaving: bool) -> None:
        if leaving and not self._leaving:
            self._leaving = True
            self._started_at = self._out.now
        if not self.is_active:
            self.is_active = True
            self._started_at = self._out.now
            self._initial_ring = self._placement.ring
            self._initial_partitions = set(self._placement.owned_partitions())
            self._members.set_draining(draining=True)
            self._hints.is_draining = True
        self._set_done(is_done=False)
        self._update_progress()
        self._reported_at = 0
        self._report_progress()
        self._schedule_tick()

    def _set_done(self, *, is_done: bool) -> None:
        self._done = is_done
        is_complete = is_done and not self._leaving
        self._is_announced |= is_complete
        self._members.set_drain_complete(is_complete=is_complete)

    @property
    def survives_restart(self) -> bool:
        """Whether the node is still off the ring after a restart with its data."""
        return self.is_active and (self._is_announced or not self._leaving)

    @property
    def is_leaving(self) -> bool:
        """Whether the node leaves when the drain is complete."""
        return self._leaving

    @property
    def is_final(self) -> bool:
        """Whether the node has handed over its data in order to leave, so that nothing can undo it."""
        return self._leaving and not self._is_revocable

    def undo(self, request: RequestId) -> None:
        """Return this node to the ring at an operator's request, unless the drain is final."""
        owners = self._members.ring_members()
        if not self.is_active or self.is_final:
            self._out.reply(request, None)
        elif not (self._is_announced and owners):
            self._undo_requests.append(request)
            self._finish_undo()
        elif sum(map(self._members.is_alive, owners)) >= self._count_owners_to_inform():
            self._undo_requests.append(request)
            self._ask_owners_before_undo()
        else:
            self._out.reply(request, self._undo_refusal())

    def _count_owners_to_inform(self) -> int:
        """Return W, or the number of owners if that is lower. A removed owner can still return."""
        member_records = self._members.records
        removed = [
            name for name in self._members.removed_members() if not member_records[name].draining
        ]
        return min(self._config.data.write_quorum, len(self._members.ring_members()) + len(removed))

    def _ask_owners_before_undo(self) -> None:
        """Withdraw the announced completion. An owner that responds to a later poll has learned that."""
        self._undo_deadline = self._out.now + self._config.data.operation_timeout_us
        self._set_done(is_done=False)
        self._owners.clear()
        self._informed_owners.clear()
        self._poll_new_owners()
        self._schedule_tick()

    def _finish_undo(self) -> None:
        self._return_to_ring()
        self.on_undone()
        self._reply_to_undo_requests(None)

    def _reply_to_undo_requests(self, response: Refusal | None) -> None:
        while self._undo_requests:
            self._out.reply(self._undo_requests.pop(), response)

    def _undo_refusal(self) -> Refusal:
        count = self._count_owners_to_inform()
        reason = f"{count} of the owners must learn that it stores writes again, but fewer respond"
        advice = "Start or reconnect the owners, or forget them if they are gone permanently"
        detail = f"{self._out.name} must stay drained: {reason}. {advice}"
        return Refusal(409, "too few members", detail)

    def revoke(self) -> None:
        """Cancel an unfinished drain or leave. A node that was drained before its leave stays drained."""
        if self._is_announced:
            self._leaving = self._is_revocable = False
            self._schedule_tick()
            self.on_leave("undone")
        else:
            self._return_to_ring()

    def _return_to_ring(self) -> None:
        was_leaving, self._leaving = self._leaving, False
        self.is_active = self._is_announced = False
        self._hints.is_draining = False
        self._set_done(is_done=False)
        self._members.set_draining(draining=False)
        self._emit_drain_ended("undone")
        self._owners.clear()
        self._fetched_by.clear()
        if was_leaving:
            self.on_leave("undone")

    def refusal(self, worst_state: MemberState = MemberState.ALIVE) -> Refusal | None:
        """Return the refusal of a leave or a drain, or None if enough members would remain. Members up
        to `worst_state` count as running.
        """
        member_records, architecture = self._members.records, self._config.architecture
        reason = reason_to_stay(
            architecture.kind,
            architecture.founders,
            self._config.data.write_quorum,
            departing=(self._out.name,),
            running=[
                n for n in self._members.ring_members() if member_records[n].state <= worst_state
            ],
        )
        if not reason:
            return None
        advice = "Start or add other nodes first, or only stop this node"
        return Refusal(409, "too few members", f"{self._out.name} must stay: {reason}. {advice}")

    def progress(self) -> DrainRow | None:
        """Return the progress of the drain, or None if this node isn't draining."""
        return self._progress if self.is_active else None

    # --- draining this node -------------------------------------------------------------------

    def _schedule_tick(self) -> None:
        period = self._config.data.transfer_retry_us
        self._out.set_timer(("drain",), self._out.now + period)

    def on_ring_changed(self) -> None:
        """Discard the owners' responses after a ring change, because they applied to the previous
        ring.
        """
        if self.is_active:
            self._owners.clear()
            owners = self._placement.ring.owners
            self._fetched_by = {p: n for p, n in self._fetched_by.items() if n in owners[p]}
            self._set_done(is_done=False)
            self._schedule_tick()

    def on_record_stored(self) -> None:
        """Reopen a complete drain, because the owners might lack the new version."""
        if self._done and not self._leaving:
            self._set_done(is_done=False)
            self._schedule_tick()

    def tick(self) -> None:
        """Poll the new owners for their progress, and end the drain if it is complete."""
        if not self.is_active or self._done or self.is_final or self._members.stopping:
            return
        self._poll_new_owners()
        self._update_progress()
        if self._out.now >= self._undo_deadline:
            self._reply_to_undo_requests(self._undo_refusal())
        if self._is_revocable and self.refusal(MemberState.SUSPECT) is not None:
            self.revoke()
        elif not (self._progress.waiting_on or self._undo_requests):
            self._finish()
        else:
            self.verify_copies()
            self._report_progress()
            self._schedule_tick()

    def _finish(self) -> None:
        self._set_done(is_done=True)
        self._is_revocable = False
        self._update_progress()
        self._emit_drain_ended("drained")
        if self._leaving:
            self.on_leave("drained")

    def _emit_drain_ended(self, outcome: DrainOutcome) -> None:
        self._out.emit(DrainEnded(outcome, self._progress, self._out.now - self._started_at))

    def _poll_new_owners(self) -> None:
        ring = self._placement.ring
        if self._out.name in ring.members:
            return
        assignments = self._partitions_by_new_owner()
        withdrawal = (self._members.own_record,) if self._undo_requests else ()
        for name in ring.members:
            if not self._members.is_alive(name):
                continue
            owner = self._owners.setdefault(name, _OwnerProgress())
            self._number += 1
            owner.number = self._number
            owner.asked = tuple(sorted(assignments.get(name, ())))
            poll = DrainAsk(owner.number, owner.asked, is_undo=bool(withdrawal))
            self._out.send(name, self._members.address(name), "stream", poll, records=withdrawal)

    def _partitions_by_new_owner(self) -> dict[NodeId, list[int]]:
        """Choose which node should fetch each of this node's remaining partitions. Return the
        partitions, grouped by the chosen node.

        The chosen node is a live owner of the partition. A new owner is preferred, because it has
        to fetch the partition anyway.
        """
        assignments: dict[NodeId, list[int]] = {}
        ring = self._placement.ring
        for partition, owners in enumerate(ring.owners):
            if partition in self._fetched_by or not self._records.keys(partition):
                continue
            live = [n for n in owners if self._members.is_alive(n)]
            previous_owners = self._initial_ring.owners[partition]
            recipient = min(live, key=lambda n: n in previous_owners, default=None)
            if recipient is not None:
                assignments.setdefault(recipient, []).append(partition)
        return assignments

    def on_new_owner_progress(self, response: DrainAnswer, sender: NodeId) -> None:
        owner = self._owners.get(sender)
        if owner is None or owner.number != response.number:
            return
        if self._undo_requests and not self._members.stopping:
            self._informed_owners.add(sender)
            # The ring can still list an owner that is leaving, and that later reads won't reach.
            staying = self._informed_owners.intersection(self._members.ring_members())
            if len(staying) >= self._count_owners_to_inform():
                self._finish_undo()
            return
        owner.digest = response.digest
        owner.receiving = frozenset(response.receiving)
        if response.digest == self._placement.ring.digest:
            for partition in owner.asked:
                if partition not in response.must_fetch:
                    self._fetched_by[partition] = sender

    def _update_progress(self) -> None:
        """Recompute the drain's progress, including the first condition that it is waiting for."""
        ring = self._placement.ring
        hint_counts = self._hints.counts_by_target()
        hints = sum(depth.count for depth in hint_counts)
        partitions = [
            p
            for p in range(ring.partitions)
            if p in self._initial_partitions or self._records.keys(p)
        ]
        if self._out.name in ring.members:
            blocker = f"the ring to exclude {self._out.name}"
            if not any(self._members.is_alive(n) for n in self._members.ring_members()):
                blocker = "another node to take over"
            blockers = [blocker] * len(partitions)
        else:
            blockers = [reason for p in partitions if (reason := self._handoff_wait_reason(p))]
        waiting_on = blockers[0] if blockers else ""
        if not waiting_on and hints:
            waiting_on = f"{hint_counts[0].target} or another node to accept its hints"
        if not waiting_on:
            waiting_on = self.rooms()
        done = self._done and not waiting_on
        awaited = tuple(sorted({name for p in partitions for name in self._awaited_owners(p)}))
        self._progress = DrainRow(self._leaving, done, len(blockers), hints, waiting_on, awaited)

    def _awaited_owners(self, partition: int) -> list[NodeId]:
        """Return the absent owners of a partition, if the other owners are no write quorum."""
        owners = self._placement.ring.owners[partition]
        absent = [name for name in owners if not self._members.is_alive(name)]
        needed = min(self._config.data.write_quorum, len(owners))
        return absent if len(owners) - len(absent) < needed else []

    def _handoff_wait_reason(self, partition: int) -> str:
        """Return the reason that a partition can't be handed over yet. Return an empty string if
        the partition is safely replicated on other nodes.
        """
        ring = self._placement.ring
        owners = ring.owners[partition]
        live = [n for n in owners if self._members.is_alive(n)]
        for name in live:
            owner = self._owners.get(name)
            if owner is None or owner.digest != ring.digest:
                return f"{name} to use the same ring"
            if partition in owner.receiving:
                return f"{name} to receive partition {partition}"
        if awaited := self._awaited_owners(partition):
            return f"{awaited[0]} to return"
        if not self._records.keys(partition):
            return ""
        if partition not in self._fetched_by:
            return f"{live[0]} to take over partition {partition}"
        if self.complete_owners(partition) < min(self._config.data.write_quorum, len(owners)):
            if not self._records.scan(partition, b"", 1):
                return ""  # Only corrupt records remain, which no owner can confirm.
            return f"one more complete replica of partition {partition}"
        return ""

    def _report_progress(self) -> None:
        now = self._out.now
        too_soon = now - self._reported_at < self._config.data.transfer_told_us
        if self._progress == self._reported_progress or (self._reported_at and too_soon):
            return
        self._reported_progress, self._reported_at = self._progress, now
        self._out.emit(DrainProgressed(self._progress))

    # --- responding to other draining nodes ---------------------------------------------------

    def on_draining_peer_poll(self, request: DrainAsk, sender: NodeId) -> None:
        if sender not in self._members.records:
            return
        answer = DrainAnswer(
            request.number,
            self._placement.ring.digest,
            self._transfers.incomplete_partitions(),
            self._transfers.fetch_from_draining(sender, request.must_fetch),
        )

        def send_answer(error: str) -> None:
            if not error and sender in self._members.records:
                self._members.send(sender, answer)

        # A response that waits for a slow disk can be outdated by the next poll, so only an undo waits.
        if request.is_undo:
            self._out.persist((), send_answer)
        else:
            self._members.send(sender, answer)


class GracefulLeave:
    """The graceful leave sequence: drain, mark the disk, notify the other members and halt."""

    def __init__(
        self,
        out: Outbox,
        members: Membership,
        drain: Drain,
        send_gossip: Callable[[NodeId], None],
    ) -> None:
        self._out = out
        self._members = members
        self._drain = drain
        self._send_gossip = send_gossip
        """Callback that immediately sends pending membership updates to one member."""
        self._waiting: list[RequestId] = []

    def leave(self, request: RequestId, *, drain: bool) -> None:
        """Start leaving the cluster. The request gets its reply after the departure has been
        announced.
        """
        if self._members.leaving or self._drain.is_final:
            self._waiting.append(request)
        elif (refusal := self._drain.refusal()) is not None:
            self._out.reply(request, refusal)
        elif drain:
            self._waiting.append(request)
            self._drain.begin(leaving=True)
            self.notify_members()
        else:
            self._waiting.append(request)
            self._announce_leave(drained=False)

    def try_cancel(self) -> bool:
        """Cancel any leave that is in progress. Return False if the leave is already final."""
        if self._members.leaving or self._drain.is_final:
            return False
        if self._drain.is_leaving:
            self._drain.revoke()
        return True

    def notify_members(self) -> None:
        """Send pending membership updates to every live member immediately."""
        for name in self._members.peers(MemberState.SUSPECT):
            self._send_gossip(name)

    def on_drain_ended(self, outcome: DrainOutcome) -> None:
        """Finish leaving the cluster if the node's data has been transferred, and otherwise reject
        the pending leave requests.
        """
        if outcome == "drained":
            self._leave_without_data()
            return
        self.notify_members()
        cause = self._drain.refusal(MemberState.SUSPECT)
        outcome_text = cause.detail if cause else f"{self._out.name} stays"
        undone = Refusal(409, "undone", f"the leave was cancelled, and {outcome_text}")
        while self._waiting:
            self._out.reply(self._waiting.pop(), undone)

    def _leave_without_data(self) -> None:
        # The mark must be durable before the announcement, because peers then expect this node
        # to return without data.
        mark = PutMeta("left", b"drained")
        self._out.persist((mark,), lambda refused: self._announce_leave(drained=not refused))

    def _announce_leave(self, *, drained: bool) -> None:
        if self._members.leaving:
            return  # Two announcements have the same version, so the peers would never agree on one.
        self._members.leave(drained=drained)
        self.notify_members()
        self._out.set_timer(("left",), self._out.now + self._out.config.membership.leave_linger_us)

    def finish_leaving(self) -> None:
        """Reply to the pending leave requests and halt the node."""
        self._out.emit(NodeStopped("left"))
        for request_id in self._waiting:
            self._out.reply(request_id, None)
        self._out.halt("left the cluster", failed=False, kind="left")
