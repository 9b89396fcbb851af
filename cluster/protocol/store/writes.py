"""Quorum writes: replica selection, acknowledgement, and fallback nodes for unresponsive replicas.

A replica of the key, either an owner or a fallback node, assigns the write's version. Any other
node forwards the write to a replica. That replica sends the key's full merged state to the other
replicas in parallel, and responds to the client when W replicas have persisted it. If a replica
doesn't respond, a fallback node stores the write with a hint, even after the client has its
response (Dynamo, sections 4.5 and 4.6).

If the replica that received a forwarded put or delete doesn't respond, the write is forwarded to
another replica. Both attempts have the same identity (see `cluster.protocol.records.receipts`).

The outcome is "not written" only if nothing was sent or stored anywhere. Any other write that
misses its quorum is "maybe written".
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from cluster.config import DataConfig
from cluster.facts.node import Outcome
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import Forward, Refusal, ReplicaWrite, UpdateRequest, WriteResponse
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.receipts import Receipts, derive_write_id
from cluster.protocol.records.versions import (
    Versions,
    bounded_context,
    join_contexts,
    live_siblings,
)
from cluster.protocol.store.operations import OpenOperations, Operation, WriteRequest
from cluster.protocol.store.placement import Placement, WriteTarget
from cluster.protocol.store.replica import Replica
from cluster.values.members import NOBODY, NodeId
from cluster.values.replicas import Context
from cluster.values.rooms import FENCED, room_name_from_key
from cluster.values.voters import StrictQuorum


class Writes:
    """Executes quorum writes for the coordinator."""

    def __init__(
        self,
        out: Outbox,
        config: DataConfig,
        members: Membership,
        placement: Placement,
        replica: Replica,
        operations: OpenOperations,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._replica = replica
        self._operations = operations
        self.is_complete_owner: Callable[[int], bool] = lambda _partition: True
        """Callback that returns whether this node owns a partition and has all of its data."""

    def should_apply_locally(self, op: Operation) -> bool:
        """Return whether this node would apply a write itself, instead of forwarding the write to a
        replica.
        """
        if op.reply_to.is_forwarded_write:
            return True
        return any(t.node == self._out.name for t in self._placement.write_targets(op.partition))

    def begin(self, op: Operation, request: WriteRequest) -> None:
        """Apply a write locally and replicate it, or forward it if this node isn't a replica of the
        key.
        """
        targets, strict = self._placement.write_targets(op.partition), op.reply_to.strict
        if strict is not None:
            targets = self._add_voters(targets, strict)
            if shortage := strict.describe_shortage([target.node for target in targets]):
                refusal = Refusal(503, "no quorum", f"not written: {shortage}")
                self._operations.finish(op, refusal, "not written")
                return
        local_target = next((t for t in targets if t.node == self._out.name), None)
        if not targets and not op.reply_to.is_forwarded_write:
            detail = "not written: no replica is reachable"
            self._operations.finish(op, Refusal(503, "no quorum", detail), "not written")
            return
        if local_target is None and strict is None and not op.reply_to.is_forwarded_write:
            op.candidates = deque(sorted((t.node for t in targets), key=self._might_not_respond))
            self._forward(op, request)
            return
        reachable = len(targets)
        if local_target is None:
            local_target = WriteTarget(self._out.name)
            reachable += 1
        op.quorum = request.w or self._config.write_quorum
        op.primary_quorum = request.pw
        needed = max(op.quorum, op.primary_quorum)
        if reachable < needed:
            detail = f"not written: only {reachable} of {needed} required replicas are reachable"
            self._operations.finish(op, Refusal(503, "no quorum", detail), "not written")
            return
        failure = self._apply_locally(op, request, local_target)
        if failure is not None:
            outcome: Outcome = "not written" if isinstance(failure, Refusal) else "maybe written"
            self._operations.finish(op, failure, outcome)
            return
        for target in targets:
            if target.node != local_target.node:
                self._send(op, target)
        self._hint_remaining_owners(op, targets)

    def _might_not_respond(self, node: NodeId) -> bool:
        return not self._members.is_alive(node) or node in self._members.suspicions.silent_peers

    def _add_voters(
        self, targets: tuple[WriteTarget, ...], strict: StrictQuorum
    ) -> tuple[WriteTarget, ...]:
        """Add the reachable voters that no longer own the key."""
        chosen = {target.node for target in targets}
        voters = filter(self._members.is_alive_or_suspect, strict.voters)
        return (*targets, *(WriteTarget(node) for node in voters if node not in chosen))

    def _hint_remaining_owners(self, op: Operation, targets: tuple[WriteTarget, ...]) -> None:
        """Store a hint for each unavailable owner that has no fallback node among `targets`."""
        owners = self._placement.ring.owners[op.partition]
        if len(targets) < len(owners) and self._placement.uses_fallbacks:
            served = {target.hint_for or target.node for target in targets}
            for owner in owners:
                if owner not in served:
                    self._send_to_fallback(op, owner, owner)

    def _apply_locally(
        self, op: Operation, request: WriteRequest, local_target: WriteTarget
    ) -> Refusal | WriteResponse | None:
        op.pending[local_target.node] = local_target.hint_for
        op.asked.add(local_target.node)
        self._out.replica_operations += 1
        versions = self._replica.apply_client_write(
            op.partition,
            request,
            local_target.hint_for,
            lambda refused: self.on_replica_response(op.number, self._out.name, refused),
            op.versions,
            None if request.write_id is None else partial(_record_duplicate_write, op, request),
            received_at=op.started,
        )
        if not isinstance(versions, Versions):
            return versions
        op.versions = versions
        return None

    def _send(self, op: Operation, target: WriteTarget) -> None:
        op.pending[target.node] = target.hint_for
        op.asked.add(target.node)
        key = op.request.key
        write = ReplicaWrite(op.number, op.partition, key, op.versions, target.hint_for)
        self._operations.send(op, target.node, write)

    def _forward(self, op: Operation, request: WriteRequest) -> None:
        if not op.candidates:
            return  # An earlier node might have applied the write, so wait for the deadline.
        node = op.candidates.popleft()
        op.asked.add(node)
        op.pending = {node: NOBODY}
        request = self._with_write_id(op, request, is_retry=op.forwarded_to)
        if not op.forwarded_to:
            op.forwarded_to, op.first_forwarded_to = True, node
        self._operations.send(op, node, Forward(op.number, request))

    def _with_write_id(
        self, op: Operation, request: WriteRequest, *, is_retry: bool
    ) -> WriteRequest:
        """Return a write to forward, with the client's identity for it or with a new identity."""
        if isinstance(request, UpdateRequest):
            return request  # An update is forwarded only once.
        out = self._out
        write_id = request.write_id or derive_write_id(out.name, out.epoch, op.number)
        if is_retry:
            write_id = write_id.for_retry(out.now - op.started)
        return replace(request, write_id=write_id)

    # --- handling responses -------------------------------------------------------------------

    def on_replica_response(
        self,
        operation_id: int,
        node: NodeId,
        error: str,
        fencing_token: int = 0,
        *,
        is_complete: bool = True,
    ) -> None:
        """Handle a replica's response to a write. `fencing_token` is the number of the fencing token that
        blocked the write, or 0. `is_complete` is the replica's `ReplicaWritten.is_complete`.
        """
        op = self._operations.open.get(operation_id)
        if op is None or node not in op.pending:
            return
        hint_for = op.pending.pop(node)
        if error and fencing_token:
            # A fenced write must not go to a fallback node. Other replicas might already have
            # stored it, so the outcome is unknown.
            if not op.answered:
                self._operations.finish(op, Refusal(409, FENCED, error, fencing_token), "failed")
            elif not op.pending:
                self._operations.close(op)
            return
        if error:
            op.last_error = error
            self._send_to_fallback(op, node, hint_for or node)
        else:
            op.done.append(node)
            if node == self._out.name:
                self._operations.report_own_copy(op)
            if not hint_for and node in self._placement.ring.owners[op.partition]:
                op.primaries += 1
            if op.reply_to.strict is not None:
                self._count_vote(op, node, is_complete=is_complete)
        self._acknowledge_at_quorum(op)

    def _count_vote(self, op: Operation, node: NodeId, *, is_complete: bool) -> None:
        if node == self._out.name:
            is_complete = self.is_complete_owner(op.partition)
        is_owner = node in self._placement.ring.owners[op.partition]
        op.count_vote(node, is_owner=is_owner, is_complete=is_complete)

    def _acknowledge_at_quorum(self, op: Operation) -> None:
        """Respond to the client once W nodes have the write, and close it when no node is pending."""
        strict = op.reply_to.strict
        has_quorum = len(op.done) >= op.quorum and op.primaries >= op.primary_quorum
        if not op.answered and has_quorum and (strict is None or strict.is_met_by(op.votes)):
            replicas = tuple(op.done) if strict is None else op.votes
            values = len(live_siblings(op.versions))
            context = _context_for_response(op)
            response = WriteResponse("ok", replicas, op.primaries, context, values)
            self._operations.respond(op, response, "ok")
        if op.answered and not op.pending:
            self._operations.close(op)

    def on_forward_response(
        self, operation_id: int, response: WriteResponse | Refusal, sender: NodeId = NOBODY
    ) -> None:
        """Handle the response from the node to which a write was forwarded."""
        op = self._operations.open.get(operation_id)
        if op is None or op.answered or not op.forwarded_to:
            return
        if isinstance(response, Refusal):
            op.refusals += 1
            if response.error in ("wrong options", "rejoining") and sender in op.pending:
                assert isinstance(op.request, WriteRequest)
                self._forward(op, op.request)
            # Some replicas might have stored a fenced write, so another error must not replace it.
            if op.refusals == len(op.asked) or response.error == FENCED:
                self._operations.finish(op, response, "failed")
            return  # An earlier node might have applied the write, so wait for it or the deadline.
        if response.outcome == "ok" and sender == op.first_forwarded_to and len(op.asked) > 1:
            # The second attempt might be delayed, so the first attempt's receipt has to last.
            assert isinstance(op.request, WriteRequest)
            repeat = self._with_write_id(op, op.request, is_retry=True)
            self._operations.send(op, sender, Forward(op.number, repeat))
        op.done = list(response.replicas)
        op.primaries = response.primaries
        outcome: Outcome = "ok" if response.outcome == "ok" else "maybe written"
        self._operations.finish(op, response, outcome)

    def replace_replica(
        self, op: Operation, request: WriteRequest, unresponsive_node: NodeId
    ) -> None:
        """Continue a write without an unresponsive node. A late response from that node still
        counts.

        A forwarded put or delete is repeated on another replica. An update is sent to one node only,
        because two replicas that each applied an increment couldn't undo one of them. If that node
        doesn't respond, the outcome is unknown.
        """
        if op.forwarded_to:
            if not isinstance(request, UpdateRequest):
                self._forward(op, request)
        elif unresponsive_node in op.pending:
            self._send_to_fallback(
                op, unresponsive_node, op.pending[unresponsive_node] or unresponsive_node
            )

    def _send_to_fallback(
        self, op: Operation, unresponsive_node: NodeId, hint_target: NodeId
    ) -> None:
        """Send a write to a fallback node in place of a replica that isn't responding. The fallback
        node stores a hint, so that it can deliver the write later. Each replica is replaced at most
        once.
        """
        if unresponsive_node in op.replaced:
            return
        op.replaced.add(unresponsive_node)
        fallbacks = self._placement.fallback_nodes(op.partition)
        for node in sorted(fallbacks, key=self._might_not_respond):
            if node not in op.asked and node != self._out.name:
                self._send(op, WriteTarget(node, hint_target))
                return
        # No fallback node is left, so store the hint on this node.
        if hint_target != self._out.name:
            self._replica.write(op.partition, op.request.key, op.versions, hint_target)

    def handle_timeout(self, op: Operation) -> None:
        """Close a write whose deadline has passed. If too few replicas have acknowledged it, the
        client gets the response "maybe written".
        """
        if op.answered:
            self._operations.close(op)
            return
        detail = op.last_error or (
            f"only {len(op.done)} of {op.quorum} required replicas acknowledged the write in time"
            if op.quorum  # Only the node that applies the write counts acknowledgements.
            else "the write was forwarded, but no replica responded in time"
        )
        context = _context_for_response(op)
        response = WriteResponse("maybe written", tuple(op.done), op.primaries, context, 0, detail)
        self._operations.finish(op, response, "maybe written")


def _context_for_response(op: Operation) -> Context:
    """Return the context with which the writer can replace its write. A room gets all entries,
    because its context never travels in a header.
    """
    context = op.earlier_context or op.versions.context
    if room_name_from_key(op.request.key) is not None:
        return context
    return bounded_context(context, op.versions.siblings)


def _record_duplicate_write(
    op: Operation, request: WriteRequest, earlier_receipts: Receipts
) -> None:
    """Record that the attempts with the receipts `earlier_receipts` have already made this write."""
    context = {} if isinstance(request, UpdateRequest) else request.context
    for receipt in earlier_receipts:
        context = join_contexts(context, {receipt.actor: receipt.counter})
    op.earlier_context = context
