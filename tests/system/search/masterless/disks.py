"""Checks of what the disks would recover if all nodes lost power now, and of the lists of keys."""

from __future__ import annotations

from collections import defaultdict
from functools import partial, reduce
from typing import TYPE_CHECKING

from cluster.protocol.effects import DiskWrite, DropAll, DropRecord, PutMeta, PutRecord
from cluster.protocol.inputs import Persisted
from cluster.protocol.records.receipts import Receipt
from cluster.protocol.records.versions import EMPTY, Versions, join_contexts, merge
from cluster.sim.clients.keys import KeyOperation
from cluster.sim.hosts import Host
from cluster.sim.invariants.base import context_covers
from cluster.sim.invariants.durability import WriteSurvivalInvariant, _superseded_write_op_ids
from cluster.values.replicas import Context
from tests.system.search.key_history import ListCheck
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.masterless.history import MasterlessHistory


def has_left(host: Host) -> bool:
    """Return whether a node will discard its data at its next start."""
    return bool(host.disk.durable.metas.get("left"))


class DiskChecks:
    """Checks the disks after every commit, because a later write usually hides a lost or resurrected
    value from the final reads.
    """

    def __init__(self, history: MasterlessHistory) -> None:
        self._history, self._world = history, history.world
        self._changes = history.clients.history.changes
        (self._survival,) = (i for i in history.invariants if type(i) is WriteSurvivalInvariant)
        self._stored: dict[tuple[str, bytes], Context] = defaultdict(dict)
        """All versions of a key that each node has ever had on disk."""
        self.deleted: dict[bytes, Context] = defaultdict(dict)
        """The versions of each key that a node has agreed to reap, so that no disk needs them."""
        self.reaped_receipts: dict[bytes, set[Receipt]] = defaultdict(set)
        """The receipts of each key that a node has kept when it agreed to reap the key."""
        self._changed: set[bytes] = set()
        self._dropped: set[bytes] = set()
        self._world.on_durable.append(self._on_durable)
        self._world.on_input[Persisted].append(self._on_commit)

    def has_stored(self, name: str, key: bytes, versions: Versions) -> bool:
        """Return whether a node has ever had these versions, or later ones, on disk."""
        deleted = self.deleted[key]
        known = join_contexts(self._stored[name, key], deleted)
        # A node also discards the other attempts of a write that it has agreed to reap.
        reaped = {r.write for r in versions.receipts if deleted.get(r.actor, 0) >= r.counter}
        reaped |= {r.write for r in self.reaped_receipts[key]}
        repeats = {(r.actor, r.counter) for r in versions.receipts if r.write in reaped}
        return all(
            known.get(s.actor, 0) >= s.counter or (s.actor, s.counter) in repeats
            for s in versions.siblings
        )

    def counted_copies(self, key: bytes) -> dict[str, Versions]:
        """Return the durable record on each disk that the cluster can still use."""
        partition, forgotten = self._history.partition(key), self._history.faults.forgotten_disks
        return {
            name: record.versions
            for name, host in self._world.hosts.items()
            if (record := host.disk.record(partition, key)) is not None
            and not has_left(host)
            and host.disk not in forgotten
        }

    def _on_durable(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            if type(write) is PutRecord:
                stored = self._stored[host.name, write.key]
                context = write.record.versions.context
                self._stored[host.name, write.key] = join_contexts(stored, context)
                self._changed.add(write.key)
            elif type(write) is DropRecord:
                self._dropped.add(write.key)
            elif type(write) is DropAll or (type(write) is PutMeta and write.name == "left"):
                self._dropped.update(key.encode() for key in self._changes)

    def _on_commit(self, _step: Step, _event: Persisted) -> None:
        changed, dropped = self._changed | self._dropped, self._dropped
        self._changed, self._dropped = set(), set()
        if not self._history.has_guarantees:
            return
        for key in sorted(changed):
            copies = self.counted_copies(key)
            if not self._history.clients.history.crdt_updates(key.decode()):
                merged = reduce(merge, copies.values(), EMPTY)
                self._survival.check_key(key.decode(), merged, "the merge of all disks")
            if key in dropped:
                self._check_enough_copies(key, copies)

    def _check_enough_copies(self, key: bytes, copies: dict[str, Versions]) -> None:
        """Check that every acknowledged write stays on W disks, apart from those that a fault destroys."""
        deleted = self.deleted[key]
        for op in self._changes.get(key.decode(), ()):
            if op.outcome != "ok" or context_covers(deleted, op.acked_context):
                continue
            holders = [
                name
                for name, versions in copies.items()
                if context_covers(join_contexts(versions.context, deleted), op.acked_context)
            ]
            lost = {loss.node for loss in self._history.faults.losses}
            self._history.require(
                len(lost.union(holders)) >= self._history.options.write_quorum,
                "too-few-copies",
                f"the acknowledged {op.kind} {op.number} of {op.key} remains only on {holders}",
            )

    # --- lists ---------------------------------------------------------------------------------

    def begin_list(self) -> ListCheck:
        acknowledged = {
            key: [op for op in changes if op.outcome == "ok"]
            for key, changes in self._changes.items()
        }
        return partial(self._check_list, acknowledged)

    def _check_list(self, acknowledged: dict[str, list[KeyOperation]], listed: list[bytes]) -> None:
        """Check a complete list against the changes that were acknowledged before it began."""
        if not self._history.has_guarantees:
            return
        for key, earlier in acknowledged.items():
            changes = self._changes[key]
            if key.encode() in listed:
                is_possible = any(_might_remain(op, earlier) for op in changes)
            else:
                superseded = _superseded_write_op_ids(changes)
                has_deletes = any(op.kind == "delete" for op in changes)
                is_possible = self._is_only_on_unread_node(key.encode()) or all(
                    op.kind == "delete" or (has_deletes and op.number in superseded)
                    for op in earlier
                )
            self._history.require(
                is_possible,
                "wrong-list",
                f"a complete list {'has' if key.encode() in listed else 'lacks'} {key}, which "
                "contradicts the acknowledged changes",
            )

    def _is_only_on_unread_node(self, key: bytes) -> bool:
        """Return whether the limit of a complete list in docs/applications/keys.md applies: at most
        one stopped member has the key, and its other disks are lost or unknown to the running nodes.
        """
        hosts = self._world.hosts
        members = {
            name
            for host in hosts.values()
            if host.running
            for name, record in host.node.members.records.items()
            if not (record.has_left_drained or record.is_forcibly_removed)
        }
        copies = self.counted_copies(key)
        holders = members.intersection(copies)
        if not holders:
            return bool(copies)
        return len(holders) == 1 and not hosts[holders.pop()].running


def _might_remain(write: KeyOperation, acknowledged: list[KeyOperation]) -> bool:
    """Return whether a write might still give its key a value after the acknowledged changes."""
    if write.kind == "delete" or not write.may_have_applied:
        return False
    return write.tries > 1 or not any(write.number in op.dependencies for op in acknowledged)
