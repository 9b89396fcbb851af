"""The rules for the removal of tombstones, from the docstring of `cluster.protocol.store.tombstones`."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

import msgspec

from cluster.protocol.effects import DiskWrite, DropRecord, PutMeta, PutRecord
from cluster.protocol.inputs import Booted, TimerFired
from cluster.protocol.messages import FetchPage, ReapAnswer, ReapAsk, ReapCommit
from cluster.protocol.records.versions import Versions, has_value, join_contexts, same_versions
from cluster.protocol.store.tombstones import REAPED_KEYS_BLOB, _ReapedKey
from cluster.sim.hosts import Host
from cluster.sim.invariants.base import context_covers
from cluster.values.members import NodeId
from cluster.values.replicas import Context
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.masterless.history import MasterlessHistory


def _decode_entries(blob: bytes | None) -> tuple[_ReapedKey, ...]:
    return msgspec.msgpack.decode(blob, type=tuple[_ReapedKey, ...]) if blob else ()


def has_agreed_to_reap(host: Host, key: bytes, context: Context) -> bool:
    """Return whether a node's disk records its confirmation for these versions of a key."""
    entries = _decode_entries(host.disk.durable.metas.get(REAPED_KEYS_BLOB))
    return any(entry.key == key and context_covers(entry.context, context) for entry in entries)


def _members_with_data(step: Step) -> set[str]:
    """Return the members that a node knows, except those that can only return with an empty disk."""
    records = step.host.node.members.records
    return {
        name
        for name, record in records.items()
        if not (record.has_left_drained or record.is_forcibly_removed)
    }


def _has_value_within(versions: Versions, context: Context) -> bool:
    return any(
        sibling.value is not None and context.get(sibling.actor, 0) >= sibling.counter
        for sibling in versions.siblings
    )


class ReapingRules:
    def __init__(self, history: MasterlessHistory) -> None:
        self._history, self._require = history, history.require
        world = self._world = history.world
        self._entries: dict[str, tuple[_ReapedKey, ...]] = {}
        """The reaped keys that each process has last loaded or written."""
        self._confirmed: dict[tuple[str, bytes], Context] = defaultdict(dict)
        """The versions of a key whose removal each node has durably confirmed."""
        self._proposals: dict[tuple[str, int], ReapAsk] = {}
        """Each proposal, by proposer and number."""
        self._required: dict[str, set[str]] = {}
        """The members that must confirm each node's latest proposal."""
        self._reaped: dict[bytes, Context] = defaultdict(dict)
        world.on_input[Booted].append(self._on_boot)
        world.on_send[ReapAsk].append(self._on_proposal)
        world.on_send[ReapAnswer].append(self._on_answer)
        world.on_send[ReapCommit].append(self._on_commit)
        world.on_effect[PutMeta].append(self._on_meta)
        world.on_effect[DropRecord].append(self._on_drop)
        world.on_effect[PutRecord].append(self._on_record)
        world.on_durable.append(self._on_durable)

    def _on_boot(self, step: Step, _booted: Booted) -> None:
        blob = step.host.disk.durable.metas.get(REAPED_KEYS_BLOB)
        self._entries[step.name] = _decode_entries(blob)

    def _on_proposal(self, step: Step, _to: NodeId, proposal: ReapAsk) -> None:
        self._proposals[step.name, proposal.number] = proposal
        self._required[step.name] = _members_with_data(step)
        due_before = self._world.now - self._world.config.reap.tombstone_grace_us
        for key, versions in proposal.rows:
            self._require(
                all(s.value is None and s.written_at <= due_before for s in versions.siblings),
                "reap-proposed-early",
                f"{step.name} proposes to reap {key.decode()}, which has a value or a new tombstone",
            )

    def _on_meta(self, step: Step, write: PutMeta) -> None:
        if write.name != REAPED_KEYS_BLOB:
            return
        if type(step.cause) is TimerFired:  # A proposer without peers sends no proposal.
            self._required[step.name] = _members_with_data(step)
        entries, deleted = _decode_entries(write.blob), self._history.disks.deleted
        for entry in entries:
            if entry not in self._entries[step.name]:
                self._check_confirmation(step, entry.partition, entry.key)
                deleted[entry.key] = join_contexts(deleted[entry.key], entry.context)
                self._history.disks.reaped_receipts[entry.key].update(entry.receipts)
        self._entries[step.name] = entries

    def _check_confirmation(self, step: Step, partition: int, key: bytes) -> None:
        """Check the conditions under which a member confirms a proposal."""
        disk, node = step.host.disk, step.host.node
        obstacles = []
        if disk.has_hint(key):
            obstacles.append("a hint")
        if any(op.request.key == key for op in node.coordinator.operations.open.values()):
            obstacles.append("an open operation")
        if type(step.cause) is ReapAsk:
            record, proposed = disk.latest(partition, key), dict(step.cause.rows)[key]
            is_readable = record.context and not disk.is_corrupt(partition, key)
            if is_readable and not same_versions(record, proposed):
                obstacles.append("other versions")
            if _members_with_data(step) - {step.name, *step.cause.members}:
                obstacles.append("a member that the proposal omits")
        self._require(
            not obstacles,
            "reap-confirmed-wrongly",
            f"{step.name} agrees to reap {key.decode()}, but has {' and '.join(obstacles)}",
        )

    def _on_durable(self, host: Host, writes: tuple[DiskWrite, ...]) -> None:
        for write in writes:
            if type(write) is PutMeta and write.name == REAPED_KEYS_BLOB:
                for entry in _decode_entries(write.blob):
                    confirmed = self._confirmed[host.name, entry.key]
                    self._confirmed[host.name, entry.key] = join_contexts(confirmed, entry.context)

    def _has_confirmed(self, name: str, key: bytes, versions: Versions) -> bool:
        return context_covers(self._confirmed[name, key], versions.context)

    def _on_answer(self, step: Step, proposer: NodeId, answer: ReapAnswer) -> None:
        for index in answer.agreed:
            key, versions = self._proposals[proposer, answer.number].rows[index]
            self._require(
                self._has_confirmed(step.name, key, versions),
                "reap-confirmation-not-durable",
                f"{step.name} agrees to reap {key.decode()} before that is on its disk",
            )

    def _on_commit(self, step: Step, _to: NodeId, commit: ReapCommit) -> None:
        for key, versions in commit.rows:
            members = sorted(self._required[step.name])
            missing = [name for name in members if not self._has_confirmed(name, key, versions)]
            self._require(
                not missing,
                "reaped-without-consent",
                f"{step.name} reaps {key.decode()} without the confirmation of {missing}",
            )
            self._reaped[key] = join_contexts(self._reaped[key], versions.context)
            for name, copy in self._history.disks.counted_copies(key).items():
                self._check_no_deleted_value(name, key, copy)

    def _on_drop(self, step: Step, drop: DropRecord) -> None:
        """Check that an owner deletes only a record that every member has agreed to reap."""
        record = step.host.disk.latest(drop.partition, drop.key)
        if step.host.node.placement.owns(drop.partition) or type(step.cause) is ReapCommit:
            # An agreement that isn't on disk yet is committed no later than the deletion.
            has_agreed = self._has_confirmed(step.name, drop.key, record) or any(
                entry.key == drop.key and context_covers(entry.context, record.context)
                for entry in self._entries[step.name]
            )
            self._require(
                not has_value(record) and has_agreed,
                "unconfirmed-record-dropped",
                f"{step.name} deletes a record of {drop.key.decode()} that it hasn't agreed to reap",
            )

    def _on_record(self, step: Step, write: PutRecord) -> None:
        if step.host.disk in self._history.faults.forgotten_disks:
            return
        is_deleted = _has_value_within(write.record.versions, self._reaped[write.key])
        if is_deleted and self._has_joined_forgotten_node(step):
            self._history.end_guarantees()
        self._check_no_deleted_value(step.name, write.key, write.record.versions)

    def _has_joined_forgotten_node(self, step: Step) -> bool:
        """Return whether a node fetches from a forgotten disk, before it has learned of the `forget`."""
        if type(step.cause) is not FetchPage:
            return False
        is_forgotten = (
            self._history.world.host(step.sender).disk in self._history.faults.forgotten_disks
        )
        return is_forgotten and not step.host.node.members.records[step.sender].is_forcibly_removed

    def _check_no_deleted_value(self, name: str, key: bytes, versions: Versions) -> None:
        self._require(
            not (self._history.has_guarantees and _has_value_within(versions, self._reaped[key])),
            "value-outlives-tombstone",
            f"{name} has a deleted value of {key.decode()}, whose tombstone is reaped",
        )
