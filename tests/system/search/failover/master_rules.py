"""The rules for the terms, the writes and the responses of a `failover` master."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from cluster.facts.node import TermBegan, TermEnded
from cluster.node.masters.failover_terms import _TERM_KEY
from cluster.node.masters.replication import WriteStamp, write_stamp_of
from cluster.protocol.effects import DiskWrite, PutRecord
from cluster.protocol.inputs import Booted
from cluster.protocol.messages import Accept, Heartbeat, PutRequest, ReadResponse, WriteResponse
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import Sibling, Versions, has_value
from cluster.protocol.store.conditions import CHANGED, EXISTS
from cluster.protocol.store.operations import ClientResponse, Operation
from cluster.sim.disk import Disk
from cluster.sim.hosts import Host
from cluster.values.members import NodeId
from tests.system.search.failover.clients import writes_in
from tests.system.search.failover.lineage import AppliedWrite, NewRecord, replaces_whole_value
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.failover.history import FailoverHistory

GROWING_TYPES = ("counter", "set", "map")
"""The types from which the clients never remove a single write."""


def durable_term(disk: Disk) -> int:
    return int(disk.durable.metas.get(_TERM_KEY, 0))


def only_grows(versions: Versions) -> bool:
    typed = type_and_value(versions)
    return typed is not None and typed[0] in GROWING_TYPES


class MasterRules:
    """Checks each node as if it were the only master."""

    def __init__(self, history: FailoverHistory) -> None:
        self._history, self._lineage = history, history.lineage
        self._require = history.require
        self._leading: set[str] = set()
        self._used_terms: dict[Disk, int] = {}
        self._stored: dict[tuple[Disk, bytes], set[Sibling]] = defaultdict(set)
        """Every record that each disk has stored for a key."""
        self._readable: dict[tuple[Disk, bytes], frozenset[AppliedWrite]] = {}
        """The writes that a read must reflect, because the node has acknowledged or copied them."""
        self.acknowledged: set[AppliedWrite] = set()
        world = history.world
        world.on_input[Booted].append(self._on_boot)
        world.on_input[Heartbeat].append(self._check_conflict)
        world.on_effect[TermBegan].append(self._on_term_began)
        world.on_effect[TermEnded].append(lambda step, _fact: self._leading.discard(step.name))
        world.on_send[Heartbeat].append(self._check_sent_term)
        world.on_send[Accept].append(self._check_sent_term)
        world.on_durable.append(self._on_durable)
        self._lineage.on_new_record.append(self._check_new_record)

    def _on_boot(self, step: Step, _event: Booted) -> None:
        """Observe the node's responses at their source, because a relayed response names no key."""
        host, operations = step.host, step.host.node.coordinator.operations
        finish = operations.finish
        self._leading.discard(step.name)

        def check_and_finish(op: Operation, response: ClientResponse, *details: object) -> None:
            if not op.relayed_to and not op.answered:
                self._check_response(host, op.request.key, response)
                if response in (CHANGED, EXISTS):
                    self._check_declined(host, op)
            finish(op, response, *details)

        operations.finish = check_and_finish

    # --- terms ---------------------------------------------------------------------------------

    def _on_term_began(self, step: Step, fact: TermBegan) -> None:
        disk = step.host.disk
        self._check_term(step, fact.term)
        is_new = fact.term > self._used_terms.get(disk, 0)
        self._require(is_new, "term-reused", f"{step.name} begins term {fact.term} again")
        self._used_terms[disk] = fact.term
        self._leading.add(step.name)

    def _check_sent_term(self, step: Step, _to: NodeId, message: Heartbeat | Accept) -> None:
        self._check_term(step, message.term)

    def _check_term(self, step: Step, term: int) -> None:
        is_durable = term <= durable_term(step.host.disk)
        self._require(is_durable, "term-not-durable", f"{step.name} uses term {term} too early")

    def _check_conflict(self, step: Step, _heartbeat: Heartbeat) -> None:
        is_member = step.sender in step.host.node.members.records
        if step.name in self._leading and is_member and self._is_same_cluster(step):
            stays = step.host.node.policy.rule().leads
            self._require(
                stays == (step.name < step.sender),
                "wrong-master-stays",
                f"{step.name} {'stays' if stays else 'steps down'} after it meets {step.sender}",
            )

    def _is_same_cluster(self, step: Step) -> bool:
        """Return False if lost disks have left two clusters with the same names."""
        sender = self._history.world.hosts[step.sender].node
        own = step.host.node.identity.cluster_id
        return sender is None or sender.identity.cluster_id[1:] == own[1:]

    # --- records -------------------------------------------------------------------------------

    def _on_durable(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            if type(write) is PutRecord:
                versions = write.record.versions
                self._stored[host.disk, write.key].add(versions.siblings[0])
                self._require(
                    write_stamp_of(versions).term <= durable_term(host.disk),
                    "record-before-its-term",
                    f"{host.name} stores {write.key.decode()} in a term that isn't on its disk",
                )

    def on_record_copied(self, host: Host, key: bytes, versions: Versions) -> None:
        """Note that another master's record, or its absence, has become durable on a node."""
        self._readable[host.disk, key] = self._lineage.ancestry(key, versions).writes

    def _check_new_record(self, record: NewRecord) -> None:
        if record.merged is not None:
            return
        self._check_context(record)
        name, key = record.step.name, record.key
        before, after = writes_in(record.own), writes_in(record.versions)
        repeated = self._lineage.ancestry(key, record.own).numbers.intersection(after - before)
        self._require(
            not repeated,
            "write-applied-twice",
            f"{name} applies write {sorted(repeated)} of {key.decode()} again",
        )
        self._require(
            not only_grows(record.versions) or (before <= after and (after - before).total() == 1),
            "wrong-update",
            f"{name} changes the writes of {key.decode()} from {sorted(before)} to {sorted(after)}",
        )
        if not replaces_whole_value(record.versions):
            self._require(
                record.own.siblings or not self._history.is_blocked(record.step.host, key),
                "corrupt-value-restarted",
                f"{name} updates {key.decode()} as if its corrupt record were absent",
            )

    def _check_context(self, record: NewRecord) -> None:
        """Check that a write with a condition directly follows the version in its context."""
        for op in record.step.host.node.coordinator.operations.open.values():
            if op.versions != record.versions or getattr(op.request, "condition", None) is None:
                continue
            context = op.request.context
            self._require(
                record.own.context == context if context else not has_value(record.own),
                "outdated-context-accepted",
                f"{record.step.name} replaces {record.own.context} of {record.key.decode()} "
                f"for a client that has read {context}",
            )

    # --- responses -----------------------------------------------------------------------------

    def _check_response(self, host: Host, key: bytes, response: ClientResponse) -> None:
        if isinstance(response, ReadResponse):
            self._check_read(host, key, response.versions)
        elif isinstance(response, WriteResponse) and response.outcome == "ok":
            ((actor, seq),) = response.context.items()
            master, term, _ = actor.split(".")
            self._on_acknowledged(host, key, WriteStamp(int(term, 16), seq, NodeId(master)))

    def _check_declined(self, host: Host, op: Operation) -> None:
        """Check that the master's record doesn't descend from a put that fails its condition."""
        if type(op.request) is not PutRequest:
            return
        key, number = op.request.key, int(op.request.value)
        ancestry = self._lineage.ancestry(key, host.disk.committed(op.partition, key))
        self._require(
            number not in ancestry.numbers,
            "applied-write-declined",
            f"{host.name} returns 412 for write {number} of {key.decode()}, which it has applied",
        )

    def _on_acknowledged(self, host: Host, key: bytes, stamp: WriteStamp) -> None:
        write = self._lineage.find_write(host, key, stamp)
        if write is None:
            return  # The response to a repeat has the stamp that a merge gave to the record.
        self._require(
            self._has_stored(host.disk, write),
            "acknowledged-before-durable",
            f"{host.name} acknowledges {write}, which isn't on its disk",
        )
        if not self._is_only_on_followers(write):
            self.acknowledged.add(write)
        self._readable[host.disk, key] = self._readable.get((host.disk, key), frozenset()) | {write}

    def _has_stored(self, disk: Disk, write: AppliedWrite) -> bool:
        records = (Versions({}, (sibling,)) for sibling in self._stored[disk, write.key])
        return any(write in self._lineage.ancestry(write.key, each).writes for each in records)

    def _is_only_on_followers(self, write: AppliedWrite) -> bool:
        """Return whether only followers have stored a write, so that its loss might not be counted
        (`cluster.node.masters.lost_writes`).
        """
        disk = self._history.world.hosts[write.stamp.master].disk
        return disk.has_rejected and not self._has_stored(disk, write)

    def was_rejected_by_its_master(self, key: bytes, versions: Versions) -> bool:
        """Return whether only followers have stored a record."""
        if not versions.siblings:
            return False
        disk = self._history.world.hosts[write_stamp_of(versions).master].disk
        return disk.has_rejected and versions.siblings[0] not in self._stored[disk, key]

    def _check_read(self, host: Host, key: bytes, versions: Versions) -> None:
        is_own_write = write_stamp_of(versions).term == host.node.policy.rule().term
        if is_own_write and not self._lineage.has_merged:
            self._require(
                versions.siblings[0] in self._stored[host.disk, key],
                "read-before-durable",
                f"{host.name} reveals a write to {key.decode()} that isn't on its disk",
            )
        if self._history.has_accepted_corruption(host, key):
            return
        required = self._readable.get((host.disk, key), frozenset())
        missing = self._lineage.ancestry(key, versions).lacks(required)
        if missing and not self._history.has_rewritten_corrupt_record(host, key):
            self._require(
                False,
                "stale-read" if versions.siblings else "false-404",
                f"{host.name} responds to a read without {missing[-1]}",
            )
