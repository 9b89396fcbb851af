"""Quorum reads: replica selection, quorum rules and read repair.

A read queries R replicas, starting with this node. It queries one more node for each replica that
times out, disconnects or is still receiving the partition. It also sends one speculative request if
the replicas take longer than usual. The versions of a replica that is still receiving the partition
are merged, because they might include the newest write, but the response doesn't count towards the
quorum. After such a response, the read waits for every queried node, so that read and write quorums
still overlap. A replica whose transfer has merged the data of every live member, and only waits for
absent owners, counts as a fallback node does. Otherwise, its partition would be unreadable until they
return. If it has merged a complete replica, it also has the earlier updates of a CRDT, which a
fallback node lacks.

Reporting that a key doesn't exist needs more evidence than returning a value. An acknowledged write
is on W disks. These belong to owners, to fallback nodes that keep the write until every owner has
it, or to former owners, from which the current owners copy the partition before they serve it. A
read therefore reports a missing key only if N-W+1 owners with the complete partition don't have the
key, and no other reachable member has it. Otherwise, the read fails with "no quorum", because the
key might exist.

Even those responses prove nothing in two cases, in which the read fails with "not known":

- The partition has an open loss (`cluster.protocol.store.losses`), so its owners might lack some keys. An
  owner reports its own record in its response, because the coordinator might not have it yet.
- W or more members are unreachable, and this process hasn't known all of them to be running
  (`Membership.seen_alive`). They might have been the whole cluster while this node was down. This
  case needs fallback nodes, without which only the owners can accept a write.

If this process has known all of the unreachable members to be running, the read reports a missing
key and lists them, including members that returned too late to be queried. They might have accepted
a write behind a network split. However, a split looks like a crash, and two crashes in a large
cluster must not fail every read of a missing key. A member whose drain is complete doesn't count as
unreachable in either case (`MemberRecord.might_have_unique_writes`).

Both kinds of doubt end when the nodes or the data return, or when an operator forgets the nodes or
accepts the loss. Writes continue meanwhile, and an earlier value that returns becomes a sibling.

These rules apply at any R. Only an internal read that asks for no proof is exempt, because its
caller doesn't report an absence.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

from cluster.config import DataConfig, DurationUs
from cluster.facts.node import ReadRepaired
from cluster.protocol.membership.absences import absent_holders
from cluster.protocol.membership.membership import Membership
from cluster.protocol.messages import (
    GetRequest,
    ReadResponse,
    Refusal,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
)
from cluster.protocol.outbox import Outbox
from cluster.protocol.records.typed_records import is_reserved_type
from cluster.protocol.records.versions import (
    contains_or_supersedes,
    has_value,
    merge,
    was_ever_written,
)
from cluster.protocol.store.access import count_read_responses
from cluster.protocol.store.operations import OpenOperations, Operation
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.replica import Replica
from cluster.values.key_names import format_key, name_to_report
from cluster.values.members import NOBODY, NodeId

NOT_KNOWN: Final = "not known"
"""Error code of a request that found no record of a key, but has no evidence that none exists."""
PARTITION_LOST: Final = (
    "the key might exist: its partition might have lost data. Run `masterless status`, which shows how "
    "to restore the data or accept the loss"
)


def describe_unreachable(members: tuple[NodeId, ...]) -> str:
    """Return the message for a key that only these unreachable members might have."""
    return (
        f"the key might exist on unreachable members: {' '.join(members)}. Start or reconnect "
        "them, or forget them if they are gone permanently"
    )


class Reads:
    """Executes quorum reads for the coordinator."""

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
        self.receiving: set[int] = set()
        """Partitions that this node owns but is still receiving. `Transfers` maintains this set."""
        self.is_lost: Callable[[int], bool] = lambda _partition: False
        """Callback that returns whether a partition has an open loss."""
        self.awaits_absent: Callable[[int], bool] = lambda _partition: False
        """Callback that returns whether a partition's transfer only waits for absent members."""
        self.has_full_copy: Callable[[int], bool] = lambda _partition: False
        """Callback that returns whether such a transfer has merged a complete replica."""

    def is_complete_owner(self, partition: int) -> bool:
        """Return whether this node owns a partition, has received it, and knows of no loss in it."""
        is_received = self._placement.owns(partition) and partition not in self.receiving
        return is_received and not self.is_lost(partition)

    def read_own_replica(self, number: int, partition: int, key: bytes) -> ReplicaValue:
        """Return this node's response to the read `number`."""
        self._out.replica_operations += 1
        versions = self._replica.read(partition, key)  # A corrupt record changes `receiving`.
        receiving = partition in self.receiving or self._members.is_waiting
        return ReplicaValue(
            number,
            versions,
            receiving,
            owner=self._placement.owns(partition) and not self.is_lost(partition),
            awaits_absent=receiving and self.awaits_absent(partition),
            has_full_copy=receiving and self.has_full_copy(partition),
        )

    def begin(self, op: Operation, request: GetRequest) -> None:
        op.quorum = request.r or self._config.read_quorum
        op.primary_quorum = request.pr
        op.readers = self._placement.read_targets(op.partition)
        op.initial_replicas = self._placement.ring.replicas
        needed = max(op.quorum, op.primary_quorum)
        if len(op.readers) < needed:
            detail = f"only {len(op.readers)} of {needed} required replicas are reachable"
            self._operations.finish(op, Refusal(503, "no quorum", detail), "failed")
            return
        if op.all_owners:
            owners = self._placement.ring.owners[op.partition]
            needed = max(needed, sum(node in owners for node in op.readers))
        if op.reply_to.strict is not None:
            voters = tuple(filter(self._members.is_alive_or_suspect, op.reply_to.strict.voters))
            op.readers = tuple(dict.fromkeys((*voters, *op.readers)))
            needed = max(needed, len(voters))
        first_replicas = op.readers[:needed]
        op.candidates = deque(op.readers[needed:])
        # Mark all nodes as pending first. The local replica responds synchronously, and its
        # response must not look like the last one.
        op.pending = dict.fromkeys(first_replicas, NOBODY)
        for node in first_replicas:
            self._query_replica(op, node)
        if op.values and not op.answered and not self._can_return_early(op):
            # The key probably doesn't exist, so querying all nodes now saves a round trip.
            self._query_remaining_nodes(op)

    def _query_next_replica(self, op: Operation) -> None:
        if not op.candidates or op.answered:
            return
        node = op.candidates.popleft()
        op.pending[node] = NOBODY
        self._query_replica(op, node)

    def _query_replica(self, op: Operation, node: NodeId) -> None:
        key = op.request.key
        if node == self._out.name:
            self.on_read_response(node, self.read_own_replica(op.number, op.partition, key))
            return
        self._operations.send(op, node, ReplicaRead(op.number, op.partition, key))

    def on_read_response(self, node: NodeId, response: ReplicaValue) -> None:
        op, versions = self._operations.open.get(response.number), response.versions
        if op is None or node not in op.pending:
            return
        del op.pending[node]
        if not op.values:
            op.versions = versions
        elif versions != op.versions:
            op.versions = merge(op.versions, versions)
            op.replicas_differ = True
        op.values[node] = versions
        is_owner = node in self._placement.ring.owners[op.partition]
        if not response.receiving:
            op.done.append(node)
            op.primaries += is_owner
            op.complete_owner_responses += is_owner and response.owner
            if op.reply_to.strict is not None:
                op.count_vote(node, is_owner=is_owner, is_complete=response.owner)
        elif response.awaits_absent and self._placement.uses_fallbacks:
            op.done.append(node)
            op.waiting_owners += (node,)
            op.saw_full_copy |= response.has_full_copy
        else:
            op.saw_incomplete_replica = True
            self._query_next_replica(op)
        if len(op.done) >= op.quorum or not op.pending:
            self._decide_next_step(op)

    def _has_quorum(self, op: Operation) -> bool:
        if op.reply_to.strict is not None and not op.reply_to.strict.is_met_by(op.votes):
            return False
        if op.primaries < op.primary_quorum:
            return False
        return op.primaries >= op.quorum or self._count_quorum_responses(op) >= op.quorum

    def _count_quorum_responses(self, op: Operation) -> int:
        if len(op.done) == op.primaries:
            return op.primaries
        owners = self._placement.ring.owners[op.partition]
        return count_read_responses(
            op.quorum,
            primaries=op.primaries,
            others=len(op.done) - op.primaries,
            owner_states=[self._members.state(o) for o in owners if o not in op.waiting_owners],
        )

    def _decide_next_step(self, op: Operation) -> None:
        """Decide the next step of a read. If enough replicas have responded, finish the read.
        Otherwise, if no response is pending, query another node or fail the read.
        """
        if op.answered:
            return
        if self._has_quorum(op) and not (op.saw_incomplete_replica and op.pending):
            if not self._is_waiting_beyond_quorum(op):
                self._finish_with_quorum(op)
        elif not op.pending:
            self._query_next_replica(op)
            if not op.pending and not op.answered:
                self._fail(op)

    def _is_waiting_beyond_quorum(self, op: Operation) -> bool:
        """Return whether a read that has a quorum still needs the response of another node. A node
        that has timed out or disconnected doesn't count.
        """
        if op.saw_incomplete_replica:
            return not op.replaced.issuperset(op.pending)
        if not op.all_owners:
            return False
        owners = self._placement.ring.owners[op.partition]
        return any(node in op.pending and node not in op.replaced for node in owners)

    def _finish_with_quorum(self, op: Operation) -> None:
        """Finish a read that has a quorum. If the key wasn't found, query the remaining nodes
        first.
        """
        if self._can_return_early(op):
            self._finish(op)
            return
        self._query_remaining_nodes(op)
        if op.answered or op.pending.keys() - op.replaced:
            return
        if self._is_key_proven_absent(op):
            self._finish(op)
        else:
            self._fail(op)

    def _query_remaining_nodes(self, op: Operation) -> None:
        remaining = list(op.candidates)[: self._config.witnesses_max]
        op.candidates.clear()
        op.pending.update(dict.fromkeys(remaining, NOBODY))
        for node in remaining:
            self._query_replica(op, node)

    def _can_return_early(self, op: Operation) -> bool:
        """Return whether the versions found so far can be returned without querying all nodes.

        This is true for an internal read, unless it asks for proof that a key is missing. In
        architectures with a master, one replica is authoritative if it owns the partition in its own ring too.
        The result is false for a CRDT value that comes only from fallback nodes, because that value
        contains only the updates since its owners became unavailable.
        """
        siblings = op.versions.siblings
        if len(siblings) == 1 and siblings[0].value is not None and op.primaries:
            return True  # This is the common case.
        is_authoritative = not self._placement.uses_fallbacks and op.complete_owner_responses > 0
        if not _needs_proof(op) or is_authoritative:
            return True
        has_earlier_updates = op.primaries > 0 or op.saw_full_copy
        if not has_earlier_updates and any(is_reserved_type(s.content_type) for s in siblings):
            return False
        return was_ever_written(op.versions)

    def _is_key_proven_absent(self, op: Operation) -> bool:
        """Return whether the read has proved that the key doesn't exist.

        That is the case when so many owners lack the key that the remaining owners can't form a
        write quorum. An incomplete owner can have shared a write with a member that was removed since,
        and any owner can have missed a write whose replicas are all being drained.
        """
        owners = self._placement.ring.owners[op.partition]
        removed: Iterable[NodeId] = ()
        if sum(node in op.values for node in owners) > op.complete_owner_responses:
            removed = self._members.removed_members()
        replicas = self._placement.replicas_before_drains(removed)
        replicas = max(replicas, op.initial_replicas)  # A response can precede a ring change.
        return op.complete_owner_responses > replicas - self._write_quorum()

    def _write_quorum(self) -> int:
        """Return the number of replicas that an acknowledged write is stored on."""
        return min(self._config.write_quorum, self._placement.ring.replicas)

    def _unreachable_members(self, op: Operation) -> tuple[NodeId, ...]:
        """Return the unresponsive members that could be hiding a write from this read. The result
        is empty if they are too few to form a write quorum by themselves.

        The result includes members that weren't queried because they returned after the read
        started, haven't rejoined the ring yet, or stopped outside the ring with their data.
        """
        members, alive = self._placement.ring.members, self._members.is_alive
        not_queried: set[NodeId] = set()
        if self._placement.uses_fallbacks:
            off_ring = set(absent_holders(self._members)).difference(members)
            not_queried = {*members, *self._members.ring_members(), *off_ring} - set(op.readers)
        unreachable = [
            name
            for name in sorted({*members, *not_queried, *self._members.removed_members()})
            if name not in op.values
            and (name in op.pending or name in not_queried or not alive(name))
            and not self._has_handed_over(name)
        ]
        return tuple(unreachable) if len(unreachable) >= self._write_quorum() else ()

    def _has_handed_over(self, name: NodeId) -> bool:
        """Return whether the owners have all writes of a member, which an outdated ring can still list."""
        member_record = self._members.records.get(name)
        return (
            member_record is not None
            and member_record.draining
            and not member_record.might_have_unique_writes
        )

    def speculation_delay(self) -> DurationUs:
        """Return how long a read waits before it sends a speculative request, in microseconds."""
        config = self._config
        usual = self._operations.latencies.get_p99_us
        if usual <= config.speculate_after_us <= config.replica_timeout_us:
            return config.speculate_after_us  # This is a fast path for the common case.
        return min(max(config.speculate_after_us, usual), config.replica_timeout_us)

    def send_speculative_read(self, op: Operation) -> None:
        """Query one more replica because a response is slow (Dean and Barroso 2013)."""
        if op.pending and op.candidates and not op.answered:
            self._operations.latencies.speculated += 1
            self._query_next_replica(op)

    def replace_replica(self, op: Operation, unresponsive_node: NodeId) -> None:
        """Continue a read without an unresponsive replica. A late response from that replica still
        counts.
        """
        op.replaced.add(unresponsive_node)
        if op.answered or not self._has_quorum(op):
            self._query_next_replica(op)
        elif not self._is_waiting_beyond_quorum(op):
            self._finish_with_quorum(op)

    def handle_timeout(self, op: Operation) -> None:
        """Finish or fail a read whose deadline has passed."""
        if self._has_quorum(op) and (self._can_return_early(op) or self._is_key_proven_absent(op)):
            self._finish(op)
        else:
            self._fail(op)

    def _fail(self, op: Operation) -> None:
        if self._has_quorum(op):
            if self._might_be_lost(op):
                self._fail_as_not_known(op, PARTITION_LOST)
                return
            detail = self._describe_unknown_outcome(op)
        elif op.reply_to.strict is not None and not op.reply_to.strict.is_met_by(op.votes):
            detail = op.reply_to.strict.describe_shortage(op.votes)
        else:
            detail = f"only {self._count_quorum_responses(op)} of {max(op.quorum, op.primary_quorum)} required replicas responded"
            if op.saw_incomplete_replica:
                detail += "; other replicas are still receiving the partition"
        self._operations.finish(op, Refusal(503, "no quorum", detail), "failed")

    def _describe_unknown_outcome(self, op: Operation) -> str:
        """Return the message that explains why the read can't determine whether the key exists."""
        owners = self._placement.ring.owners[op.partition]
        missing_owners = " ".join(n for n in owners if n not in op.done) or "its owners"
        evidence = (
            "only fallback nodes returned data" if op.versions.siblings else "no node returned it"
        )
        return f"the key might exist: {evidence}, and {missing_owners} cannot currently confirm whether it exists"

    def _fail_as_not_known(self, op: Operation, detail: str) -> None:
        self._operations.finish(op, Refusal(503, NOT_KNOWN, detail), "failed")

    def _might_be_lost(self, op: Operation) -> bool:
        """Return whether the read has found no write of the key in a partition with an open loss."""
        return not was_ever_written(op.versions) and self.is_lost(op.partition)

    def _reason_to_doubt_absence(self, op: Operation, out_of_reach: tuple[NodeId, ...]) -> str:
        """Return why a key that the read hasn't found might exist, or an empty string."""
        if self._might_be_lost(op):
            return PARTITION_LOST
        return describe_unreachable(out_of_reach) if self._has_unseen(out_of_reach) else ""

    def _has_unseen(self, names: Iterable[NodeId]) -> bool:
        return self._placement.uses_fallbacks and not self._members.seen_alive.issuperset(names)

    def unseen_members(self) -> tuple[NodeId, ...]:
        """Return the absent members because of which every read of a missing key fails."""
        absent = absent_holders(self._members)
        is_doubtful = len(absent) >= self._write_quorum() and self._has_unseen(absent)
        return tuple(absent) if is_doubtful else ()

    def _finish(self, op: Operation) -> None:
        exists = has_value(op.versions)
        out_of_reach: tuple[NodeId, ...] = ()
        if not exists and not was_ever_written(op.versions):
            out_of_reach = self._unreachable_members(op)
            if _needs_proof(op) and (doubt := self._reason_to_doubt_absence(op, out_of_reach)):
                self._fail_as_not_known(op, doubt)
                return
        replicas = tuple(op.done) if op.reply_to.strict is None else op.votes
        response = ReadResponse(op.versions, replicas, op.primaries, out_of_reach)
        self._operations.finish(op, response, "ok" if exists else "absent")
        if op.replicas_differ:
            self._send_read_repair(op)

    def _send_read_repair(self, op: Operation) -> None:
        """Send the merged versions to the owners that returned stale data (read repair; Dynamo,
        section 5).
        """
        owners = self._placement.ring.owners[op.partition]
        stale_owners = [
            node
            for node, versions in op.values.items()
            if versions is not op.versions
            and node in owners
            and not contains_or_supersedes(versions, op.versions)
        ]
        if not stale_owners:
            return
        key = op.request.key
        self._out.emit(ReadRepaired(format_key(key), tuple(stale_owners), name_to_report(key)))
        for node in stale_owners:
            if node == self._out.name:
                self._repair_own_replica(op)
            else:
                self._operations.send(op, node, ReplicaWrite(0, op.partition, key, op.versions))

    def _repair_own_replica(self, op: Operation) -> None:
        own = op.values[self._out.name]
        senders = (
            node
            for node, versions in op.values.items()
            if contains_or_supersedes(merge(own, versions), op.versions)
        )
        key, sender = op.request.key, next(senders, NOBODY)
        self._replica.write(op.partition, key, op.versions, kind="own read", sender=sender)


def _needs_proof(op: Operation) -> bool:
    """Return whether a read needs evidence before it reports that a key doesn't exist."""
    return not op.reply_to.internal or op.reply_to.needs_proof
