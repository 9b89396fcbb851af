"""Invariants for stored data: no acknowledged write is lost, repeated or resurrected."""

from __future__ import annotations

from typing import Final

from cluster.analysis.history import RunHistory, decode_value
from cluster.analysis.measures import RunMetrics, compute_run_metrics
from cluster.config import SECOND
from cluster.facts.envelope import Fact
from cluster.facts.node import RingChanged
from cluster.protocol.effects import DropRecord, Persist, PutRecord
from cluster.protocol.messages import ReadResponse
from cluster.protocol.records.versions import Sibling, Versions
from cluster.protocol.store.ring import partition_of
from cluster.sim.clients.keys import KeyClients, KeyOperation, live_values
from cluster.sim.hosts import Host
from cluster.sim.invariants.base import (
    Invariant,
    InvariantBrokenError,
    InvariantContext,
    context_covers,
)
from cluster.values.members import NodeId


class SafeDeletionInvariant(Invariant):
    """Checks that a node deletes a record only when another disk has all its versions.

    The other disk may belong to an owner or to a fallback node. A record that contains only
    tombstones may be removed. `WriteSurvivalInvariant` checks that no value reappears afterwards, and
    also covers a drained node that drops all its data on restart.
    """

    name = "deletions"

    def on_persist(self, host: Host, persist: Persist) -> None:
        for write in persist.writes:
            if isinstance(write, DropRecord):
                self._check_safe_to_drop(host, write)

    def _check_safe_to_drop(self, host: Host, drop: DropRecord) -> None:
        partition, key = drop.partition, drop.key
        stored = host.disk.load(partition, key)
        if stored is None or all(sibling.value is None for sibling in stored.versions.siblings):
            return
        if host.disk.durable.metas.get("left"):
            return  # The other members no longer count this disk, and can reap its deleted keys.
        self.checked += 1
        others = [name for name in self.world.hosts if name != host.name]
        if any(self._stores_or_lost_versions(name, drop, stored.versions) for name in others):
            return
        raise InvariantBrokenError(
            "deletion",
            f"{host.name} deleted {decode_value(key)} in partition {partition}, but no other "
            "disk has all its versions",
            "last-copy-dropped",
        )

    def _stores_or_lost_versions(self, name: NodeId, drop: DropRecord, versions: Versions) -> bool:
        """Return whether a node's disk stores the given versions of a key. Also return True if the
        node has lost data to a fault, because it might have stored them before that.
        """
        host = self.world.hosts[name]
        record = host.disk.record(drop.partition, drop.key)
        if record is None or not context_covers(record.versions.context, versions.context):
            return self.context.faults.lost_since(name, 0, drop.key)
        return True


Dot = tuple[str, int]


class UniqueDotInvariant(Invariant):
    """Checks that two different writes to a key never get the same version identifier. The
    identifier is a dot, which is a pair of actor and counter.

    Version vectors depend on this. A replica must not reuse a dot after a disk loss, a restart or a
    rejected write (Riak's kv679).
    """

    name = "dots"

    def __init__(self, context: InvariantContext) -> None:
        super().__init__(context)
        self._siblings_by_dot: dict[bytes, dict[Dot, Sibling]] = {}

    def on_persist(self, host: Host, persist: Persist) -> None:
        for write in persist.writes:
            if isinstance(write, PutRecord):
                known = self._siblings_by_dot.setdefault(write.key, {})
                for sibling in write.record.versions.siblings:
                    self._check_unique(host, write.key, known, sibling)

    def _check_unique(
        self, host: Host, key: bytes, siblings_by_dot: dict[Dot, Sibling], sibling: Sibling
    ) -> None:
        self.checked += 1
        dot = (sibling.actor, sibling.counter)
        before = siblings_by_dot.setdefault(dot, sibling)
        if before is not sibling and before != sibling:
            a, b = _describe_sibling(before), _describe_sibling(sibling)
            raise InvariantBrokenError(
                "dots",
                f"{host.name} stored {b} in {decode_value(key)} with version {sibling.actor}:{sibling.counter}, but that version already belongs to {a}",
                "dot-reused",
            )


def _describe_sibling(sibling: Sibling) -> str:
    return "a tombstone" if sibling.value is None else decode_value(sibling.value[:40])


class HistoryInvariant(Invariant):
    """Checks the whole history with `cluster.analysis.history`, which live measurements also use.

    Every acknowledged write of a plain key must still be present, or be superseded by a write or
    delete that had seen it. Every value that is read must have been written. Stale reads are
    counted but allowed, because sloppy quorums need not overlap.
    """

    name = "judged"

    def __init__(self, context: InvariantContext) -> None:
        super().__init__(context)
        self.excused = 0
        self.measures: RunMetrics | None = None
        """The result of the check, or None before it has run."""

    def check_final_state(self, final: dict[str, Versions]) -> None:
        log = self.log
        plain = tuple(op for op in log.operations.values() if not log.crdt_updates(op.key))
        final_values = {key: live_values(versions) for key, versions in final.items()}
        measures = compute_run_metrics(RunHistory(plain, final=final_values, siblings=True))
        self.measures = measures
        self.checked += measures.acknowledged + measures.reads
        for loss in measures.lost:
            op = log.operations[loss.write.number]
            if not self.context.is_write_loss_allowed(op):
                raise InvariantBrokenError(
                    "judged",
                    f"acknowledged write {op.number} of {op.key} was lost: none of the "
                    f"remaining values {list(loss.found)} supersedes it",
                    "write-lost",
                )
            self.excused += 1
        if measures.unexplained:
            first = measures.unexplained[0]
            raise InvariantBrokenError(
                "judged",
                f"{first.value!r} was found in {first.key!r}, but {first.why}",
                "unexplained-value",
            )


class WriteSurvivalInvariant(Invariant):
    """Checks that acknowledged writes survive, based on the final siblings of each key.

    - Unless W of its replicas were lost, an acknowledged write is either readable or superseded by
      a write that had seen it. "Seen" is based on the clients' reads and not on the nodes'
      contexts, because an overly broad context is the bug to detect.
    - A value that an acknowledged write or delete had seen never reappears.
    """

    name = "outcomes"

    def __init__(self, context: InvariantContext) -> None:
        super().__init__(context)
        self.excused = 0
        """Number of acknowledged writes that were skipped because they lost W replicas."""

    def check_key(self, key: str, versions: Versions, location: str) -> None:
        changes = self.log.changes.get(key, [])
        present = {decode_value(s.value) for s in versions.siblings if s.value is not None}
        superseded = _superseded_write_op_ids(changes)
        for op in changes:
            if op.outcome != "ok":
                continue
            self.checked += 1
            if op.kind == "write" and op.value not in present and op.number not in superseded:
                self._report_lost_write(op, location)
            self._check_no_resurrection(op, versions, location)

    def _report_lost_write(self, op: KeyOperation, location: str) -> None:
        lost = self.context.replicas_that_lost_write(op)
        if self.context.is_write_loss_allowed(op):
            self.excused += 1
            return
        disks = f"it was persisted by {' '.join(op.acked_by)}"
        losers = f"of which only {' '.join(lost)}" if lost else "none of which"
        raise InvariantBrokenError(
            "survival",
            f"acknowledged write {op.number} of {op.key} is missing at {location}, and no "
            f"later write superseded it; {disks}, {losers} lost a disk",
            "write-lost",
        )

    def _check_no_resurrection(self, op: KeyOperation, final: Versions, location: str) -> None:
        for sibling in final.siblings:
            if op.context.get(sibling.actor, 0) >= sibling.counter:
                what = "a tombstone" if sibling.value is None else decode_value(sibling.value)
                verb = "deleted" if op.kind == "delete" else "replaced"
                raise InvariantBrokenError(
                    "resurrection",
                    f"{what} of {op.key} reappeared at {location}, although the acknowledged "
                    f"write {op.number} had read and {verb} that value",
                    "value-resurrected",
                )


def _superseded_write_op_ids(changes: list[KeyOperation]) -> set[int]:
    """Return the operation numbers of the writes that might have been overwritten. A write counts
    if a later write or delete had seen it, either directly or through a chain of other writes.
    """
    superseded: set[int] = set()
    for op in reversed(changes):  # An operation can only have seen earlier ones.
        if op.may_have_applied or op.number in superseded:
            superseded.update(op.dependencies)
    return superseded


def _supersedes_write(change: KeyOperation, write: KeyOperation) -> bool:
    """Return whether the context of `change` covers the acknowledged attempt of `write`."""
    return write.acked_context is not None and context_covers(change.context, write.acked_context)


class NoDuplicateWriteInvariant(Invariant):
    """Checks that no attempt of an acknowledged write survives a change that had read its value.

    The attempts of a write can have different dots, so the check compares values, which are unique.
    It applies to the final reads. It also applies to every read from a replica that has both writes,
    if the change had read the acknowledged attempt. It needs clients that identify their writes, as
    the public client does.
    """

    name = "once"
    _applies = False

    def attach(self, clients: KeyClients) -> None:
        super().attach(clients)
        self._applies = clients.public_client is not None

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        seen = response.versions.context
        for write, change in self._find_superseded_writes(op.key, response.versions):
            lost = self.context.replicas_that_lost_write(write)
            holders = set(write.acked_by).intersection(response.replicas).difference(lost)
            has_both = bool(holders) and context_covers(seen, change.acked_context or {})
            if has_both and write.ended < change.invoked and _supersedes_write(change, write):
                self._raise_violation(write, change, f"read {op.number}")

    def check_key(self, key: str, versions: Versions, location: str) -> None:
        for write, change in self._find_superseded_writes(key, versions):
            if self.context.is_write_loss_allowed(write) or self.context.is_write_loss_allowed(
                change
            ):
                continue
            # The receipt of an unacknowledged attempt might have been on a single disk.
            lost_since = self.context.faults.lost_since
            lost_a_disk = any(lost_since(n, write.invoked, key.encode()) for n in self.world.hosts)
            if _supersedes_write(change, write) or not lost_a_disk:
                self._raise_violation(write, change, location)

    def _find_superseded_writes(
        self, key: str, versions: Versions
    ) -> list[tuple[KeyOperation, KeyOperation]]:
        """Return the acknowledged writes in `versions` that an acknowledged change had read, each
        with that change.
        """
        if not self._applies or self.log.crdt_updates(key):
            return []
        self.checked += 1
        writes = (self.log.find_write(key, value) for value in live_values(versions))
        return [
            (write, change)
            for write in writes
            if write is not None and write.outcome == "ok"
            for change in self.log.changes[key]
            if change.outcome == "ok" and write.number in change.dependencies
        ]

    def _raise_violation(
        self, write: KeyOperation, superseding_op: KeyOperation, location: str
    ) -> None:
        raise InvariantBrokenError(
            self.name,
            f"{location} shows {write.value} in {write.key}, although the acknowledged {superseding_op.kind} "
            f"{superseding_op.number} had read that value; write {write.number} took effect twice",
            "write-repeated",
        )


REPLICATION_GRACE_US: Final = SECOND
"""Time for the last owner to store a write after it was acknowledged."""


class OwnerHasDataInvariant(Invariant):
    """Checks that a new owner doesn't serve a partition before it has the data.

    When a node adopts a new ring, its disk must contain every key in the partitions that it serves
    whose write was acknowledged at least `REPLICATION_GRACE_US` ago. The check applies only to
    schedules without failures, because a sloppy quorum can otherwise leave an owner without a
    write.
    """

    name = "readable"

    def on_fact(self, fact: Fact) -> None:
        if type(fact.payload) is not RingChanged or not self.context.failure_free:
            return
        host = self.world.hosts[fact.node]
        node = host.node
        if node is None:
            return
        self.checked += 1
        for key, writes in self.log.changes.items():
            raw = key.encode()
            partition = partition_of(raw, node.placement.ring.partitions)
            if not node.placement.owns(partition) or partition in node.transfers.receiving:
                continue
            old = self.world.now - REPLICATION_GRACE_US
            known = next((op for op in writes if op.outcome == "ok" and op.ended < old), None)
            if known is not None and host.disk.load(partition, raw) is None:
                raise InvariantBrokenError(
                    "readable",
                    f"{fact.node} serves partition {partition} but lacks {key}, although "
                    f"write {known.number} was acknowledged",
                    "owner-lacks-key",
                )
