"""Quorum writes: where they go, when enough disks have them, and fallbacks for silent replicas.

A write is minted by a node that holds the key (an owner, or a fallback standing in for one); any
other node forwards it. The full merged state of the key goes to the other replicas at once; the
client is answered when W of them have it on disk. A replica that stays silent is covered by a
fallback with a hint, also after the client has its answer (Dynamo 4.5, 4.6).

"Not written" is said only if nothing was sent or stored anywhere; everything else that misses its
quorum is "maybe written".
"""

from __future__ import annotations

from collections import deque

from cluster.config import DataConfig
from cluster.facts import Outcome
from cluster.membership.members import NOBODY, NodeId
from cluster.membership.membership import Membership
from cluster.messages import Forward, Refusal, ReplicaWrite, UpdateRequest, WriteResponse
from cluster.outbox import Outbox
from cluster.rooms.behaviour import FENCED, read_fence
from cluster.store.operations import Operation, Operations, WriteRequest
from cluster.store.placement import Placement, Target
from cluster.store.replica import Replica


class Writes:
    def __init__(
        self,
        out: Outbox,
        config: DataConfig,
        members: Membership,
        placement: Placement,
        replica: Replica,
        operations: Operations,
    ) -> None:
        self._out = out
        self._config = config
        self._members = members
        self._placement = placement
        self._replica = replica
        self._operations = operations

    def mints_here(self, op: Operation) -> bool:
        """Return whether `begin` would mint the write on this node instead of forwarding it."""
        if op.reply_to.node and not op.reply_to.relayed:
            return True
        return any(t.node == self._out.name for t in self._placement.targets(op.partition))

    def begin(self, op: Operation, request: WriteRequest) -> None:
        """Mint here and send to the other replicas, or forward to a node that may mint."""
        targets = self._placement.targets(op.partition)
        own = next((t for t in targets if t.node == self._out.name), None)
        if own is None and (op.reply_to.relayed or not op.reply_to.node):
            # Owners that are alive first; those only suspected last.
            nearest = sorted(targets, key=lambda t: not self._members.alive(t.node))
            op.candidates = deque(t.node for t in nearest)
            self._forward(op, request)
            return
        places = len(targets)
        if own is None:
            own = Target(self._out.name)
            places += 1
        op.w = request.w or self._config.write_quorum
        op.pw = request.pw
        needed = max(op.w, op.pw)
        if places < needed:
            why = f"not written: {places} of {needed} replicas can be reached"
            self._operations.finish(op, Refusal(503, "no quorum", why), "not written")
            return
        refusal = self._mint(op, request, own)
        if refusal is not None:
            self._operations.finish(op, refusal, "not written")
            return
        for target in targets:
            if target.node != own.node:
                self._send(op, target)
        owners = self._placement.ring.owners[op.partition]
        if len(targets) < len(owners) and self._placement.spares:
            served = {target.hint_for or target.node for target in targets}
            for absent in owners:
                if absent not in served:
                    self._cover(op, absent, absent)

    def _mint(self, op: Operation, request: WriteRequest, own: Target) -> Refusal | None:
        op.pending[own.node] = own.hint_for
        op.asked.add(own.node)
        versions = self._replica.mint(
            op.partition,
            request,
            own.hint_for,
            lambda refused: self.written(op.number, self._out.name, refused),
            op.versions,
        )
        if isinstance(versions, Refusal):
            return versions
        op.versions = versions
        return None

    def _send(self, op: Operation, target: Target) -> None:
        op.pending[target.node] = target.hint_for
        op.asked.add(target.node)
        key = op.request.key
        write = ReplicaWrite(op.number, op.partition, key, op.versions, target.hint_for)
        self._operations.send(op, target.node, write)

    def _forward(self, op: Operation, request: WriteRequest) -> None:
        if not op.candidates:
            return  # the deadline answers: somebody may have written it
        node = op.candidates.popleft()
        op.asked.add(node)
        op.forwarded_to = True
        op.pending = {node: NOBODY}
        self._operations.send(op, node, Forward(op.number, request))

    # --- what comes back ----------------------------------------------------------------------

    def written(self, number: int, node: NodeId, refused: str, fence: int = 0) -> None:
        """Handle a replica's response. `fence` is the token number that fenced the write, or 0."""
        op = self._operations.open.get(number)
        if op is None or node not in op.pending:
            return
        hint_for = op.pending.pop(node)
        if refused and (fence := read_fence(fence, refused)):
            # No fallback may keep it either. Whoever took it before holds it: the outcome is unknown.
            if not op.answered:
                self._operations.finish(op, Refusal(409, FENCED, refused, fence), "failed")
            elif not op.pending:
                self._operations.close(op)
            return
        if refused:
            op.trouble = refused
            self._cover(op, node, hint_for or node)
        else:
            op.done.append(node)
            if not hint_for and node in self._placement.ring.owners[op.partition]:
                op.primaries += 1
        if op.answered:
            if not op.pending:
                self._operations.close(op)
            return
        if len(op.done) >= op.w and op.primaries >= op.pw:
            live = len([s for s in op.versions.siblings if s.value is not None])
            context = op.versions.context
            response = WriteResponse("ok", tuple(op.done), op.primaries, context, live)
            self._operations.respond(op, response, "ok")
            if not op.pending:
                self._operations.close(op)

    def forwarded(self, number: int, response: WriteResponse | Refusal) -> None:
        """The node that minted a forwarded write has its outcome."""
        op = self._operations.open.get(number)
        if op is None or op.answered or not op.forwarded_to:
            return
        if isinstance(response, Refusal):
            op.refusals += 1
            if op.refusals == len(op.asked):
                self._operations.finish(op, response, "failed")
            return  # another was asked before and may have written it: it, or the deadline, answers
        op.done = list(response.replicas)
        op.primaries = response.primaries
        outcome: Outcome = "ok" if response.outcome == "ok" else "maybe written"
        self._operations.finish(op, response, outcome)

    def replace(self, op: Operation, request: WriteRequest, silent: NodeId) -> None:
        """Go on without a silent node (its late answer still counts).

        A put that is minted twice leaves one value twice; to refuse the retry would cost
        availability exactly during failures. An update would count twice: it goes to one node only,
        and if that stays silent nobody knows whether it was written.
        """
        if op.forwarded_to:
            if not isinstance(request, UpdateRequest):
                self._forward(op, request)
        elif silent in op.pending:
            self._cover(op, silent, op.pending[silent] or silent)

    def _cover(self, op: Operation, silent: NodeId, owed_to: NodeId) -> None:
        """Ask a fallback to keep a hint for a silent replica, once."""
        if silent in op.covered:
            return
        op.covered.add(silent)
        for node in self._placement.fallbacks(op.partition):
            if node not in op.asked and node != self._out.name:
                self._send(op, Target(node, owed_to))
                return
        # Nobody is left: keep the hint here, beside our own copy.
        if owed_to != self._out.name:
            self._replica.write(op.partition, op.request.key, op.versions, owed_to)

    def expire(self, op: Operation) -> None:
        """The deadline has passed."""
        if op.answered:
            self._operations.close(op)
            return
        why = op.trouble or f"{len(op.done)} of {max(op.w, 1)} replicas confirmed in time"
        context = op.versions.context
        maybe = WriteResponse("maybe written", tuple(op.done), op.primaries, context, 0, why)
        self._operations.finish(op, maybe, "maybe written")
