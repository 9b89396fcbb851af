"""The rules for a replica's records and hints, and for quorum reads."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from cluster.analysis.history import decode_value
from cluster.facts.node import RingChanged
from cluster.protocol.effects import DropHint, Persist, PutHint, PutRecord, Reply
from cluster.protocol.inputs import Booted, PersistRefused, RequestReceived
from cluster.protocol.messages import (
    GetRequest,
    LeafPush,
    ReadResponse,
    Refusal,
    ReplicaRead,
    ReplicaValue,
    ReplicaWrite,
    ReplicaWritten,
)
from cluster.protocol.records.versions import EMPTY, Versions, was_ever_written
from cluster.protocol.store.reads import NOT_KNOWN
from cluster.protocol.store.ring import Ring
from cluster.sim.disk import Disk
from cluster.sim.invariants.base import context_covers
from cluster.values.members import LEFT, MemberState, NodeId
from cluster.values.replicas import Context
from tests.system.search.masterless.update_rules import KEY_PREFIX
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.masterless.history import MasterlessHistory


@dataclass
class _Read:
    """A client's read, and the responses that its coordinator has received."""

    key: bytes
    ring: Ring
    ring_changes: int
    """The number of times that the coordinator's ring had changed when the read began."""
    own: Versions
    """The coordinator's record when the read began."""
    is_own_complete: bool
    is_own_waiting: bool
    values: dict[str, ReplicaValue] = field(default_factory=dict)


class ReplicaRules:
    def __init__(self, history: MasterlessHistory) -> None:
        self._history, self._require = history, history.require
        world = self._world = history.world
        self._log = history.clients.history
        self._received: dict[tuple[str, str, int], tuple[tuple[bytes, Versions], ...]] = {}
        """The records of each replicated write, by recipient, sender and number."""
        self._dots: dict[bytes, dict[bytes, Context]] = defaultdict(lambda: defaultdict(dict))
        """The versions of each value of a key. A repeated write can have several."""
        self._owed: dict[tuple[Disk, str, bytes], tuple[Versions, int]] = {}
        """The record that each hint stands for, with the hint's time, by disk, target and key."""
        self._reads_by_request: dict[int, _Read] = {}
        self._reads_by_number: dict[tuple[str, int], _Read] = {}
        self._ring_changes: Counter[str] = Counter()
        world.on_effect[RingChanged].append(
            lambda step, _fact: self._ring_changes.update([step.name])
        )
        world.on_input[ReplicaWrite].append(self._on_replica_write)
        world.on_input[LeafPush].append(self._on_leaf_push)
        world.on_input[ReplicaValue].append(self._on_value)
        world.on_input[PersistRefused].append(self._on_writes_lost)
        world.on_input[Booted].append(self._on_writes_lost)
        world.on_send[ReplicaWritten].append(self._on_written)
        world.on_send[ReplicaRead].append(self._on_replica_read)
        world.on_send[ReplicaValue].append(self._on_value_sent)
        world.on_effect[PutRecord].append(self._on_record)
        world.on_effect[PutHint].append(self._on_hint)
        world.on_effect[DropHint].append(self._on_hint_dropped)
        world.on_effect[Reply].append(self._on_reply)

    # --- acknowledgements ----------------------------------------------------------------------

    def _on_replica_write(self, step: Step, write: ReplicaWrite) -> None:
        self._received[step.name, step.sender, write.number] = ((write.key, write.versions),)

    def _on_leaf_push(self, step: Step, push: LeafPush) -> None:
        self._received[step.name, step.sender, push.number] = push.records

    def _on_written(self, step: Step, to: NodeId, response: ReplicaWritten) -> None:
        if response.refused:
            return
        for key, versions in self._received[step.name, to, response.number]:
            self._require(
                self._history.disks.has_stored(step.name, key, versions),
                "ack-not-durable",
                f"{step.name} acknowledges a write of {key.decode()} that isn't on its disk",
            )

    # --- records -------------------------------------------------------------------------------

    def _on_record(self, step: Step, write: PutRecord) -> None:
        key, versions, disk = write.key, write.record.versions, step.host.disk
        self._require(
            context_covers(versions.context, disk.latest(write.partition, key).context)
            or disk.is_corrupt(write.partition, key),
            "record-regressed",
            f"{step.name} replaces its record of {key.decode()} with one that has seen less",
        )
        self._require(
            step.host.node.placement.owns(write.partition) or _hint_targets_in(step, key),
            "hint-missing",
            f"{step.name} stores {key.decode()} without a hint, although it isn't an owner",
        )
        self._check_causality(step, key, versions)
        if disk.is_corrupt(write.partition, key):
            self._on_corrupt_record_replaced(disk, write)

    def _check_causality(self, step: Step, key: bytes, versions: Versions) -> None:
        """Check that a value disappears only if a client has sent a change that had seen it."""
        if self._log.crdt_updates(key.decode()) or key.startswith(KEY_PREFIX):
            return
        dots, present = self._dots[key], {sibling.value for sibling in versions.siblings}
        for sibling in versions.siblings:
            if sibling.value is not None:
                dots[sibling.value].setdefault(sibling.actor, sibling.counter)
        for value, attempts in dots.items():
            if value not in present and _covers_any(versions.context, attempts):
                changes = self._log.changes[key.decode()]
                self._require(
                    any(_covers_any(change.context, attempts) for change in changes),
                    "unseen-value-dropped",
                    f"{step.name} drops {decode_value(value)} of {key.decode()}, which no client "
                    "has replaced",
                )

    # --- hints ---------------------------------------------------------------------------------

    def _on_hint(self, step: Step, hint: PutHint) -> None:
        disk = step.host.disk
        self._owed[disk, hint.target, hint.key] = disk.latest(hint.partition, hint.key), hint.at

    def _on_writes_lost(self, step: Step, _event: PersistRefused | Booted) -> None:
        """Cancel the debt for each hinted write that the disk hasn't stored."""
        for (disk, target, key), (owed, _) in list(self._owed.items()):
            record = disk.latest(self._history.partition(key), key)
            if disk is step.host.disk and not context_covers(record.context, owed.context):
                del self._owed[disk, target, key]

    def _on_corrupt_record_replaced(self, disk: Disk, write: PutRecord) -> None:
        """Cancel the debt for each hinted write that the corruption has destroyed."""
        context = write.record.versions.context
        for (holder, target, key), (owed, _) in list(self._owed.items()):
            if holder is disk and key == write.key and not context_covers(context, owed.context):
                del self._owed[holder, target, key]

    def _on_hint_dropped(self, step: Step, drop: DropHint) -> None:
        disk, node, key = step.host.disk, step.host.node, drop.key
        owed, created_at = self._owed.get((disk, drop.target, key), (EMPTY, 0))
        record = disk.latest(drop.partition, key)
        is_gone = disk.is_corrupt(drop.partition, key) or not context_covers(
            record.context, owed.context
        )
        age_us = step.host.clock.to_local_us(self._world.now) - created_at
        if is_gone or age_us >= node.config.data.hint_window_us:
            return
        recipients = self._world.hosts.keys() - {step.name} if self._has_drained(step) else ()
        has_stored = self._history.disks.has_stored
        self._require(
            any(has_stored(name, key, owed) for name in (drop.target, *recipients))
            or _is_reassigned(step, drop),
            "hint-dropped-early",
            f"{step.name} drops its hint of {key.decode()}, although {drop.target} lacks the write",
        )

    def _has_drained(self, step: Step) -> bool:
        """Return whether a process has ever drained, and so may have passed hints to other nodes."""
        return step.host.node in self._history.transfers.drained_processes

    # --- reads ---------------------------------------------------------------------------------

    def _on_replica_read(self, step: Step, _to: NodeId, query: ReplicaRead) -> None:
        event = step.cause
        if type(event) is not RequestReceived or type(event.request) is not GetRequest:
            return
        disk, partition = step.host.disk, query.partition
        read = _Read(
            query.key,
            step.host.node.placement.ring,
            self._ring_changes[step.name],
            EMPTY if disk.is_corrupt(partition, query.key) else disk.latest(partition, query.key),
            self._history.transfers.is_complete(step.name, partition),
            self._history.transfers.has_asked_live_members(step, partition),
        )
        self._reads_by_request[event.id] = self._reads_by_number[step.name, query.number] = read

    def _on_value_sent(self, step: Step, _to: NodeId, value: ReplicaValue) -> None:
        if type(step.cause) is not ReplicaRead or self._history.has_wrong_options(step):
            return
        partition = step.cause.partition
        is_complete = self._history.transfers.is_complete(step.name, partition, step.cause.key)
        self._require(
            value.receiving or is_complete or not value.owner,
            "incomplete-replica-counts",
            f"{step.name} responds as a complete owner of partition {partition}, but isn't one",
        )
        self._require(
            not value.awaits_absent
            or self._history.transfers.has_asked_live_members(step, partition),
            "incomplete-replica-counts",
            f"{step.name} awaits only absent members for partition {partition}, but lacks a live one",
        )

    def _on_value(self, step: Step, value: ReplicaValue) -> None:
        read = self._reads_by_number.get((step.name, value.number))
        if read is not None:
            read.values.setdefault(step.sender, value)

    def _on_reply(self, step: Step, reply: Reply) -> None:
        read, response = self._reads_by_request.pop(reply.id, None), reply.response
        if read is None:
            return
        if type(response) is Refusal and response.error == NOT_KNOWN:
            self._check_doubt(step, read)
        if type(response) is not ReadResponse:
            return
        key = read.key.decode()
        for name, value in read.values.items():
            self._require(
                context_covers(response.versions.context, value.versions.context),
                "read-drops-versions",
                f"{step.name} returns {key} without the versions that {name} has sent",
            )
        self._check_causality(step, read.key, response.versions)
        is_ring_stable = self._ring_changes[step.name] == read.ring_changes
        if is_ring_stable and not self._history.has_wrong_options(step):
            self._check_read_quorum(step, read, response)

    def _check_doubt(self, step: Step, read: _Read) -> None:
        """Check that a loss or W silent members explain why a key might exist. A completely drained
        member has no write that the owners lack.
        """
        node = step.host.node
        queried = {*read.values, *({step.name} & set(read.ring.members))}
        silent = [
            name
            for name, record in node.members.records.items()
            if name not in queried
            and not (
                record.is_drain_complete or record.has_left_drained or record.is_forcibly_removed
            )
        ]
        self._require(
            len(silent) >= min(self._history.options.write_quorum, node.placement.ring.replicas)
            or node.transfers.losses.is_lost(self._history.partition(read.key)),
            "doubt-without-cause",
            f"{step.name} doesn't know whether {read.key.decode()} exists, although only {silent} "
            "might have it",
        )

    def _check_read_quorum(self, step: Step, read: _Read, response: ReadResponse) -> None:
        key, partition = read.key.decode(), self._history.partition(read.key)
        owners, options = set(read.ring.owners[partition]), self._history.options
        counted = {name for name, value in read.values.items() if not value.receiving}
        complete_owners = {name for name in counted & owners if read.values[name].owner}
        if self._history.transfers.is_complete(step.name, partition) or read.is_own_complete:
            complete_owners.add(step.name)
        if step.name in complete_owners or step.name not in owners:
            counted.add(step.name)
        waiting = {name for name, value in read.values.items() if value.awaits_absent}
        if read.is_own_waiting and step.name not in counted:
            waiting.add(step.name)
        alive_owners = sum(map(step.host.node.members.is_alive, owners - waiting))
        stand_ins = (counted - owners) | waiting
        fallbacks = min(len(stand_ins), max(0, options.read_quorum - alive_owners))
        self._require(
            len(counted & owners) + fallbacks >= options.read_quorum,
            "read-without-quorum",
            f"{step.name} returns {key} after the responses of {sorted(counted)}",
        )
        needed = read.ring.replicas - min(options.write_quorum, read.ring.replicas) + 1
        self._require(
            was_ever_written(response.versions) or len(complete_owners) >= needed,
            "absence-without-proof",
            f"{step.name} reports {key} as absent after the responses of {sorted(complete_owners)}",
        )


def _covers_any(context: Context, dots: Context) -> bool:
    return any(context.get(actor, 0) >= counter for actor, counter in dots.items())


def _hint_targets_in(step: Step, key: bytes) -> set[str]:
    """Return the nodes for which a step stores a hint of the key."""
    return {
        write.target
        for effect in step.effects
        if type(effect) is Persist
        for write in effect.writes
        if type(write) is PutHint and write.key == key
    }


def _is_reassigned(step: Step, drop: DropHint) -> bool:
    """Return whether a hint's target has left the ring, and the step stores hints for the owners."""
    node = step.host.node
    ring, state = node.placement.ring, node.members.state(drop.target)
    if drop.target in ring.members and state not in (LEFT, MemberState.REMOVED):
        return False
    owners = set(ring.owners[drop.partition]) - {step.name, drop.target}
    might_be_full = node.config.data.hints_max == 1
    return might_be_full or owners <= _hint_targets_in(step, drop.key)
