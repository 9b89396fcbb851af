"""Coordinates client reads and writes: admission checks, timeouts, fallback replicas.

Any node coordinates any key. Refuses what is too large, too much or impossible before anything is
done. One timer serves all open operations, because their deadlines come in the order in which they
began. How writes and reads reach their quorums is in `writes` and `reads`.

A removal from a set or a map affects only the additions that its replica has seen. The node that mints
a removal therefore reads the key first, and rejects the removal if that read has no quorum. Setting a
register also reads first, but proceeds without a quorum, because an unseen value is merely kept beside
the new one.
"""

from __future__ import annotations

from collections import deque

from cluster.config import DataConfig, RingConfig
from cluster.masters.policy import Masterless, Policy
from cluster.membership.members import NodeId
from cluster.membership.membership import Membership
from cluster.messages import GetRequest, PutRequest, ReadResponse, Refusal, UpdateRequest
from cluster.outbox import Outbox
from cluster.rooms.behaviour import room_of
from cluster.store.conditions import CONDITION_GUARD, UNSUPPORTED, is_conditional
from cluster.store.crdt import is_removal, needs_read, reserved
from cluster.store.operations import (
    ClientResponse,
    DataRequest,
    Operation,
    Operations,
    ReplyTo,
    WriteRequest,
)
from cluster.store.placement import Placement
from cluster.store.reads import Reads
from cluster.store.replica import Replica
from cluster.store.ring import partition_of
from cluster.store.writes import Writes


class Coordinator:
    def __init__(
        self,
        out: Outbox,
        config: DataConfig,
        ring: RingConfig,
        members: Membership,
        placement: Placement,
        replica: Replica,
    ) -> None:
        self._out = out
        self._config = config
        self._ring = ring
        self._members = members
        self._placement = placement
        self._replica = replica
        self.operations = Operations(out, members)
        self.writes = Writes(out, config, members, placement, replica, self.operations)
        self.reads = Reads(out, config, members, placement, replica, self.operations)
        self.policy: Policy = Masterless()
        """Asked of every operation whether this node may carry it out (set by `Node`)."""
        self._fresh: deque[int] = deque()
        """Operations whose replicas have not been reminded yet, oldest first."""
        self._reading: deque[int] = deque()
        """Reads that have asked nobody beyond the first R yet, oldest first."""
        self._timer_due = 0
        """When the timer of all operations fires; 0 when it is not set."""

    def request(self, reply_to: ReplyTo, request: DataRequest) -> None:
        """A client asks, or another node on a client's behalf."""
        refusal = self._refuse(request)
        if isinstance(request, GetRequest):
            if refusal is None and request.here:
                self.operations.answer(reply_to, self._here(request.key))
                return
        elif refusal is None and not (reply_to.internal or reply_to.node):
            refusal = _not_for_clients(request)
        if refusal is not None:
            self.operations.answer(reply_to, refusal)
            return
        ring = self._placement.ring
        partition = partition_of(request.key, ring.partitions)
        op = self.operations.begin(reply_to, request, partition, ring.owners[partition])
        forwarded = reply_to.node and not reply_to.relayed
        was = self._out.because(op.causes) if op.causes else None
        if forwarded or self.policy.takes(op):
            self.carry_out(op)
        if was is not None:
            self._out.because(was)
        if not self._timer_due:
            self._arm()

    def carry_out(self, op: Operation) -> None:
        """Perform it by the owners on the ring."""
        request = op.request
        if (
            isinstance(request, UpdateRequest)
            and needs_read(request.update)
            and self._placement.spares  # the other architectures apply updates to their only copy
            and self.writes.mints_here(op)
        ):
            self._read_first(op, request)
        else:
            self._contact_replicas(op)

    def _read_first(self, op: Operation, request: UpdateRequest) -> None:
        read = self.operations.read_for(op, lambda result: self._after_read(op, request, result))
        read.all_owners = is_removal(request.update)
        self._contact_replicas(read)

    def _after_read(self, op: Operation, request: UpdateRequest, result: ClientResponse) -> None:
        if op.answered or not op.awaited_read:
            return
        op.awaited_read = 0
        if isinstance(result, Refusal) and is_removal(request.update):
            self._reject_unread(op, result.detail)
            return
        if isinstance(result, ReadResponse):
            op.versions = result.versions
        was = self._out.because(op.causes)
        self._contact_replicas(op)
        self._out.because(was)
        self._wake_by(op.carried_at + self._config.replica_timeout_us)

    def _reject_unread(self, op: Operation, reason: str) -> None:
        detail = f"not written: this update must read the key from a quorum first ({reason})"
        self.operations.finish(op, Refusal(503, "no quorum", detail), "not written")

    def _contact_replicas(self, op: Operation) -> None:
        op.carried = True
        op.carried_at = self._out.now
        self._fresh.append(op.number)
        request = op.request
        if isinstance(request, GetRequest):
            self.reads.begin(op, request)
            self._reading.append(op.number)
            self._wake_by(op.started + self.reads.patience())
        else:
            self.writes.begin(op, request)
        if not self._timer_due:
            self._arm()

    def _here(self, key: bytes) -> ReadResponse:
        """The record that this node alone holds."""
        ring = self._placement.ring
        partition = partition_of(key, ring.partitions)
        owner = self._out.name in ring.owners[partition]
        held = self._replica.read(partition, key)
        return ReadResponse(held, (self._out.name,), 1 if owner else 0)

    def _refuse(self, request: DataRequest) -> Refusal | None:
        config = self._config
        if not request.key:
            return Refusal(400, "empty key", "a key has at least one byte")
        if len(request.key) > config.key_bytes_max:
            return Refusal(413, "key too long", f"a key has at most {config.key_bytes_max} bytes")
        if isinstance(request, GetRequest):
            asked = max(request.r, request.pr)
        else:
            if is_conditional(request) and self._out.config.architecture.kind != "majority":
                return UNSUPPORTED
            guarded = request.condition is not None and request.pw == CONDITION_GUARD
            asked = request.w if guarded else max(request.w, request.pw)
            if isinstance(request, PutRequest) and (refusal := _refuse_value(request, config)):
                return refusal
        if asked and self._out.config.architecture.kind != "masterless":
            why = f"a {self._out.config.architecture.kind} cluster decides how many copies it asks"
            return Refusal(400, "quorum fixed", f"{why}: leave r, w, pr and pw out")
        if asked > self._ring.replicas:
            limit = f"there are {self._ring.replicas} copies of each key, {asked} were asked for"
            return Refusal(400, "quorum too large", limit)
        if self._members.leaving:
            return Refusal(503, "leaving", "not written: this node is leaving, ask another")
        if len(self.operations.open) >= config.operations_max:
            return Refusal(503, "overload", "not written: too many operations here, try again")
        return None

    # --- waiting ------------------------------------------------------------------------------

    def _arm(self) -> None:
        if self._timer_due or not self.operations.open:
            return
        oldest = next(iter(self.operations.open.values()))
        due = oldest.started + self._config.operation_timeout_us
        while self._fresh and self._fresh[0] not in self.operations.open:
            self._fresh.popleft()
        if self._fresh:
            fresh = self.operations.open[self._fresh[0]]
            due = min(due, fresh.carried_at + self._config.replica_timeout_us)
        while self._reading and self._reading[0] not in self.operations.open:
            self._reading.popleft()
        if self._reading:
            reading = self.operations.open[self._reading[0]]
            due = min(due, reading.started + self.reads.patience())
        self._timer_due = due
        self._out.set_timer(("ops",), due)

    def _wake_by(self, due: int) -> None:
        """A read waits less long than what the timer was set for."""
        if self._timer_due > due:
            self._timer_due = due
            self._out.set_timer(("ops",), due)

    def sweep(self) -> None:
        """Ask fallbacks where replicas are late; end the operations whose time is up."""
        self._timer_due = 0
        now = self._out.now
        self._speculate()
        while self._fresh:
            op = self.operations.open.get(self._fresh[0])
            if op is not None and now - op.carried_at < self._config.replica_timeout_us:
                break
            self._fresh.popleft()
            if op is not None:
                for node in list(op.pending):
                    self._replace(op, node)
                if op.on_result is not None and not op.all_owners and not op.answered:
                    self.reads.expire(op)  # a register doesn't wait for slow replicas
        while self.operations.open:
            op = next(iter(self.operations.open.values()))
            if now - op.started < self._config.operation_timeout_us:
                break
            if op.awaited_read:
                self._reject_unread(op, "the read timed out")
            elif not op.carried:
                self.policy.expired(op)
            elif isinstance(op.request, GetRequest):
                self.reads.expire(op)
            else:
                self.writes.expire(op)
        self._arm()

    def _speculate(self) -> None:
        patience = self.reads.patience()
        while self._reading:
            op = self.operations.open.get(self._reading[0])
            if op is not None and self._out.now - op.started < patience:
                return
            self._reading.popleft()
            if op is not None:
                self.reads.speculate(op)

    def _replace(self, op: Operation, silent: NodeId) -> None:
        self._out.because(op.causes)
        if isinstance(op.request, GetRequest):
            self.reads.replace(op, silent)
        else:
            self.writes.replace(op, op.request, silent)

    def peer_lost(self, name: NodeId) -> None:
        """The link to a node broke: what it has not answered it may never answer."""
        self.policy.peer_lost(name)
        for op in list(self.operations.open.values()):
            if op.carried and name in op.pending:
                self._replace(op, name)


def _refuse_value(request: PutRequest, config: DataConfig) -> Refusal | None:
    if len(request.value) > config.value_bytes_max:
        return Refusal(413, "value too long", f"a value has at most {config.value_bytes_max} bytes")
    if reserved(request.content_type):
        return Refusal(400, "reserved type", f"only updates store {request.content_type}")
    return None


def _not_for_clients(request: WriteRequest) -> Refusal | None:
    if room_of(request.key) is None:
        return None
    return Refusal(400, "reserved key", "only rooms write under room/: speak to the room instead")
