"""Quorum reads: whom to ask, when enough have answered, and read repair.

Asks R replicas, this node first, then one more for each that is late, lost or still being filled;
and one more beside them, once, when they take longer than reads usually do (speculative retry).
A replica that is still being filled joins the merge (it may hold the newest write) but proves
nothing; once one was met, whoever was asked is waited for, so that reads and writes still meet.

What is found is an answer; that there is nothing must be proved. An acknowledged write is on W disks:
those of owners, of members that stood in for them and keep it until every owner has it, or of the
owners before a change of the ring, from whom the present ones take it before they answer for it. So a
client is told "never written" only when N-W+1 owners of everything have never heard of the key, and no
other member within reach has either. Until then it is "no quorum": the key may well exist. W members or more
that are out of reach may have taken a write since: then the answer names them, also those that came back too
late to be asked. To refuse it instead would keep everybody who reads before he writes from new keys on both
sides of a split.
"""

from __future__ import annotations

from collections import deque

from cluster.config import DataConfig
from cluster.facts import ReadRepaired
from cluster.membership.members import ALIVE, NOBODY, SUSPECT, NodeId
from cluster.membership.membership import Membership
from cluster.messages import GetRequest, ReadResponse, Refusal, ReplicaRead, ReplicaWrite
from cluster.outbox import Outbox, key_text
from cluster.store.crdt import reserved
from cluster.store.operations import Operation, Operations
from cluster.store.placement import Placement
from cluster.store.replica import Replica
from cluster.store.versions import Versions, has_past, has_value, includes, merge


class Reads:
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
        self.filling: set[int] = set()
        """Partitions this node owns but may not answer for yet (kept by transfers)."""

    def begin(self, op: Operation, request: GetRequest) -> None:
        op.w = request.r or self._config.read_quorum
        op.pw = request.pr
        op.readers = self._placement.readers(op.partition)
        needed = max(op.w, op.pw)
        if len(op.readers) < needed:
            have = f"{len(op.readers)} of {needed} replicas can be reached"
            self._operations.finish(op, Refusal(503, "no quorum", have), "failed")
            return
        if op.all_owners:
            owners = self._placement.ring.owners[op.partition]
            needed = max(needed, sum(node in owners for node in op.readers))
        first = op.readers[:needed]
        op.candidates = deque(op.readers[needed:])
        # All are pending before any answers: this node's own answer comes at once, and must not
        # look like that of the last one asked.
        op.pending = dict.fromkeys(first, NOBODY)
        for node in first:
            self._ask(op, node)
        if op.values and not op.answered and not self._told_all(op):
            self._ask_all(op)  # this node has nothing: probably there is nothing, so save a round

    def _ask_next(self, op: Operation) -> None:
        if not op.candidates or op.answered:
            return
        node = op.candidates.popleft()
        op.pending[node] = NOBODY
        self._ask(op, node)

    def _ask(self, op: Operation, node: NodeId) -> None:
        key = op.request.key
        if node == self._out.name:
            held = self._replica.read(op.partition, key)
            filling, owner = op.partition in self.filling, self._placement.owns(op.partition)
            self.value(op.number, node, held, filling=filling, owner=owner)
            return
        self._operations.send(op, node, ReplicaRead(op.number, op.partition, key))

    def value(
        self, number: int, node: NodeId, versions: Versions, *, filling: bool, owner: bool
    ) -> None:
        """A replica answered. `owner`: by the ring that it follows."""
        op = self._operations.open.get(number)
        if op is None or node not in op.pending:
            return
        del op.pending[node]
        if not op.values:
            op.versions = versions
        elif versions != op.versions:
            op.versions = merge(op.versions, versions)
            op.differ = True
        op.values[node] = versions
        if filling:
            op.met_filling = True
            self._ask_next(op)
        else:
            op.done.append(node)
            if node in self._placement.ring.owners[op.partition]:
                op.primaries += 1
                op.denials += owner
        if len(op.done) >= op.w or not op.pending:
            self._judge(op)

    def _enough(self, op: Operation) -> bool:
        proved = op.primaries if len(op.done) == op.primaries else self._proved(op)
        return proved >= op.w and op.primaries >= op.pw

    def _proved(self, op: Operation) -> int:
        """The number of answers that count. A stand-in answers for an owner that is believed gone, or at
        least suspected; while all owners are only slow it proves nothing: two stand-ins that knew
        nothing would make a key absent that every owner held. Nor does it while no owner has
        answered, if any may still.
        """
        if len(op.done) == op.primaries:
            return op.primaries
        states = [self._members.state(o) for o in self._placement.ring.owners[op.partition]]
        alive = states.count(ALIVE)
        if not op.primaries and alive + states.count(SUSPECT):
            return 0
        return op.primaries + min(len(op.done) - op.primaries, max(0, op.w - alive))

    def _judge(self, op: Operation) -> None:
        if op.answered:
            return
        if self._enough(op) and not (op.met_filling and op.pending):
            if not (op.all_owners and self._awaits_owner(op)):
                self._conclude(op)
        elif not op.pending:
            self._ask_next(op)
            if not op.pending and not op.answered:
                self._fail(op)

    def _awaits_owner(self, op: Operation) -> bool:
        """Return whether an owner has yet to respond and hasn't timed out."""
        owners = self._placement.ring.owners[op.partition]
        return any(node in op.pending and node not in op.covered for node in owners)

    def _conclude(self, op: Operation) -> None:
        """Enough have answered for what they hold; for that nobody holds anything, all are asked."""
        if self._told_all(op):
            self._finish(op)
            return
        self._ask_all(op)
        if op.answered or op.pending.keys() - op.covered:
            return
        if self._denied(op):
            self._finish(op)
        else:
            self._fail(op)

    def _ask_all(self, op: Operation) -> None:
        others = list(op.candidates)[: self._config.witnesses_max]
        op.candidates.clear()
        op.pending.update(dict.fromkeys(others, NOBODY))
        for node in others:
            self._ask(op, node)

    def _told_all(self, op: Operation) -> bool:
        """Whether an answer needs no proof that there is nothing more. Rooms prove it themselves; where
        copies follow a master, its word is enough.

        What only stand-ins hold of a typed value is what was done to it since its owners are gone.
        """
        siblings = op.versions.siblings
        if len(siblings) == 1 and siblings[0].value is not None and op.primaries:
            return True  # as nearly always
        if op.reply_to.internal or not self._placement.spares:
            return True
        if op.primaries == 0 and any(reserved(s.content_type) for s in op.versions.siblings):
            return False
        return has_past(op.versions)

    def _denied(self, op: Operation) -> bool:
        """Whether so many owners have never heard of the key that no W of them can have it."""
        return op.denials > self._placement.ring.replicas - self._needed()

    def _needed(self) -> int:
        """Disks that prove a write."""
        return min(self._config.write_quorum, self._placement.ring.replicas)

    def _out_of_reach(self, op: Operation) -> tuple[NodeId, ...]:
        """Members that did not answer, if they are enough to have taken a write without the others.

        Who is alive now but was not when the read began has not been asked; nor has who is back and not on
        the ring yet.
        """
        members, alive = self._placement.ring.members, self._members.alive
        unasked: set[NodeId] = set()
        if self._placement.spares:
            unasked = {*members, *self._members.ring_members()} - set(op.readers)
        silent = [
            name
            for name in sorted({*members, *unasked, *self._members.removed()})
            if name not in op.values and (name in op.pending or name in unasked or not alive(name))
        ]
        return tuple(silent) if len(silent) >= self._needed() else ()

    def patience(self) -> int:
        """The time that a read waits for those it asked before it asks one more."""
        config = self._config
        usual = self._operations.latencies.get_p99_us
        if usual <= config.speculate_after_us <= config.replica_timeout_us:
            return config.speculate_after_us  # nearly always, and each read asks
        return min(max(config.speculate_after_us, usual), config.replica_timeout_us)

    def speculate(self, op: Operation) -> None:
        """One of those asked is slow: ask one more, beside it (Dean and Barroso 2013)."""
        if op.pending and op.candidates and not op.answered:
            self._operations.latencies.speculated += 1
            self._ask_next(op)

    def replace(self, op: Operation, silent: NodeId) -> None:
        """Go on without a silent replica (its late answer still counts)."""
        op.covered.add(silent)
        if self._enough(op) and not op.answered:
            self._conclude(op)
        else:
            self._ask_next(op)

    def expire(self, op: Operation) -> None:
        """The deadline has passed."""
        if self._enough(op) and (self._told_all(op) or self._denied(op)):
            self._finish(op)
        else:
            self._fail(op)

    def _fail(self, op: Operation) -> None:
        if self._enough(op):
            self._operations.finish(op, Refusal(503, "no quorum", self._unproved(op)), "failed")
            return
        got = f"{self._proved(op)} of {max(op.w, op.pw)} replicas answered"
        if op.met_filling:
            got += "; others are still being filled"
        self._operations.finish(op, Refusal(503, "no quorum", got), "failed")

    def _unproved(self, op: Operation) -> str:
        """The reason nobody knows whether the key was written."""
        owners = self._placement.ring.owners[op.partition]
        away = " ".join(n for n in owners if n not in op.done) or "its owners"
        held = "only stand-ins have some of it" if op.versions.siblings else "nobody else has it"
        return f"it may exist: {held}, and {away} cannot tell now"

    def _finish(self, op: Operation) -> None:
        live = has_value(op.versions)
        out_of_reach = () if op.versions.siblings else self._out_of_reach(op)
        response = ReadResponse(op.versions, tuple(op.done), op.primaries, out_of_reach)
        self._operations.finish(op, response, "ok" if live else "absent")
        if op.differ:
            self._repair(op)

    def _repair(self, op: Operation) -> None:
        """Send the merged state to owners that were behind (read repair, Dynamo 5)."""
        owners = self._placement.ring.owners[op.partition]
        behind = [
            node
            for node, held in op.values.items()
            if held is not op.versions and node in owners and not includes(held, op.versions)
        ]
        if not behind:
            return
        key = op.request.key
        self._out.emit(ReadRepaired(key_text(key), tuple(behind)))
        for node in behind:
            if node == self._out.name:
                self._replica.write(op.partition, key, op.versions)
            else:
                self._operations.send(op, node, ReplicaWrite(0, op.partition, key, op.versions))
