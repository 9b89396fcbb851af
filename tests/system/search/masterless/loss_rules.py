"""The rules for the report of lost data, from "Lost partitions" in docs/reference/guarantees.md."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from cluster.config import MS, SECOND
from cluster.facts.node import PartitionFilled
from cluster.protocol.effects import Emit
from cluster.protocol.inputs import Booted
from cluster.protocol.messages import ReadResponse, WriteResponse
from cluster.protocol.records.versions import was_ever_written
from cluster.sim.clients.keys import KeyOperation
from cluster.sim.cluster import SimulatedCluster
from cluster.sim.invariants.base import context_covers
from cluster.values.losses import DiskId, DiskIds, Loss
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.masterless.history import MasterlessHistory

POLL_US = 100 * MS
ENDED_WITHIN_US = 10 * SECOND
"""Time after the recovery within which a loss must end, if its data has returned."""
REPAIR_KNOWN_WITHIN_US = 500 * MS
"""Time for which a repaired cluster must stay stable, so that probes have spread the repair."""


class LossRules:
    def __init__(self, history: MasterlessHistory) -> None:
        self._history, self._require = history, history.require
        self._world, self._faults = history.world, history.faults
        self._changes = history.clients.history.changes
        self._on_owners: list[KeyOperation] = []
        """The acknowledged writes that W owners have stored, according to every running node."""
        self._running: dict[int, list[str]] = {}
        """The nodes that were running at each of those writes, by its number."""
        self._cluster = SimulatedCluster(self._world, self._faults.expected)
        self._known: set[tuple[int, DiskIds, int]] = set()
        """The partition, the holders and the serial number of each loss so far."""
        self._repaired_count = 0
        """Number of erased disks and corrupt records that the cluster has repaired."""
        self._unsettled_at = 0
        self._sole_replicas: set[DiskId] = set()
        """The holders of losses from a ring of one node, in which one disk can acknowledge a write."""
        self._restarted_blank: set[str] = set()
        """The nodes that stopped before their first commit. To peers, their disks look erased."""
        self._drained_disks: set[DiskId] = set()
        """The disks that have begun a drain. Once such a disk is gone, no node knows what it had."""
        history.clients.listeners.append(self)
        self._world.step_watchers.append(self._on_step)
        self._note_repairs()

    # --- no loss in silence --------------------------------------------------------------------

    def wrote(self, op: KeyOperation, response: WriteResponse) -> None:
        key, partition = op.key.encode(), self._history.partition(op.key.encode())
        lost_since = self._faults.lost_since
        holders = {name for name in response.replicas if not lost_since(name, op.invoked, key)}
        for host in self._world.hosts.values():
            if host.node is not None:
                holders.intersection_update(host.node.placement.ring.owners[partition])
        if len(holders) >= self._history.options.write_quorum:
            self._on_owners.append(op)
            self._running[op.number] = [node.name for node in self._cluster.running_nodes()]

    def _must_be_reported(self, write: KeyOperation) -> bool:
        """Return whether the manual rules out that a write disappears without a report."""
        if any(op.kind == "delete" and op.may_have_applied for op in self._changes[write.key]):
            return False
        if self._history.has_guarantees:
            return True
        is_corrupted = self._faults.corrupted_since(write.invoked, write.key.encode())
        return not (is_corrupted or self._history.is_silence_allowed or self._is_all_new(write))

    def _is_all_new(self, write: KeyOperation) -> bool:
        """Return whether every node has lost its disk since a write, so that none need remember it."""
        lost_since = self._faults.lost_since
        return all(lost_since(name, write.invoked, b"") for name in self._running[write.number])

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        if was_ever_written(response.versions) or response.out_of_reach:
            return
        for write in self._on_owners:
            if write.key == op.key and write.ended < op.invoked:
                self._require(
                    not self._must_be_reported(write),
                    "acknowledged-key-denied",
                    f"{op.node} reports {op.key} as never written, although the owners "
                    f"{' '.join(write.acked_by)} have acknowledged {write.kind} {write.number}",
                )

    def check_final_state(self) -> None:
        for write in filter(self._must_be_reported, self._on_owners):
            key = write.key.encode()
            copies = self._history.disks.counted_copies(key).values()
            if not any(context_covers(copy.context, write.acked_context) for copy in copies):
                self._check_reported(write)
        self._world.run_until(lambda: not self._needless_losses(), ENDED_WITHIN_US)
        self._require(
            not (needless := self._needless_losses()),
            "loss-never-ends",
            f"{needless[:1]} stays open, although its data is back, or fewer than W nodes lost data",
        )

    def _needless_losses(self) -> list[Loss]:
        in_use = {
            (node.name, node.members.own_record.disk) for node in self._cluster.running_nodes()
        }
        losses = self._open_losses()
        emptied = self._restarted_blank.union(loss.node for loss in self._faults.losses)
        if len(emptied) < self._history.options.write_quorum:
            gone = (self._drained_disks | self._sole_replicas) - in_use
            if needless := [loss for loss in losses if gone.isdisjoint(loss.holders)]:
                return needless
        return [loss for loss in losses if len(in_use.intersection(loss.holders)) >= loss.needed]

    def _check_reported(self, write: KeyOperation) -> None:
        partition = self._history.partition(write.key.encode())
        nodes = self._cluster.running_nodes()
        unaware = [node.name for node in nodes if not node.transfers.losses.is_lost(partition)]
        self._require(
            not unaware,
            "loss-unreported",
            f"no disk has the acknowledged {write.kind} {write.number} of {write.key}, but "
            f"{unaware} have no loss of partition {partition}",
        )

    # --- no report without a cause -------------------------------------------------------------

    def _note_repairs(self) -> None:
        """Poll whether the cluster has repaired all damage, which then is no cause of a later loss."""
        self._world.after(POLL_US, self._note_repairs)
        if len(self._faults.losses) == self._repaired_count or not self._cluster.has_converged():
            self._unsettled_at = self._world.now
        if self._world.now < self._unsettled_at + REPAIR_KNOWN_WITHIN_US:
            return
        is_corrupt = any(host.disk.has_corrupt_records() for host in self._world.hosts.values())
        if not is_corrupt and not self._open_losses():
            self._repaired_count = len(self._faults.losses)

    def _on_step(self, step: Step) -> None:
        if type(step.cause) is Booted and step.cause.last_epoch and not step.cause.commits:
            self._restarted_blank.add(step.name)
        if (own := step.host.node.members.own_record).draining:
            self._drained_disks.add((own.name, own.disk))
        for loss in step.host.node.transfers.losses.records:
            identity = loss.partition, loss.holders, loss.serial
            if loss.is_open and identity not in self._known:
                self._known.add(identity)
                self._check_cause(step, loss)
                if step.host.node.placement.ring.replicas == 1:
                    self._sole_replicas.update(loss.holders)

    def _check_cause(self, step: Step, loss: Loss) -> None:
        """Check that damage, an unfinished drain or an empty start explains a new loss."""
        records = step.host.node.members.records.values()
        is_any_draining = any(
            record.draining and not record.is_drain_complete for record in records
        )
        count_sources = partial(self._history.transfers.count_complete_sources, step)
        self._require(
            len(self._faults.losses) > self._repaired_count
            or any(name in self._restarted_blank for name, _ in loss.holders)
            or is_any_draining
            or not all(map(count_sources, _filled_in(step)))
            or self._history.is_silence_allowed,
            "loss-without-cause",
            f"{step.name} records {loss}, although every disk is intact or has been refilled",
        )

    def _open_losses(self) -> list[Loss]:
        nodes = self._cluster.running_nodes()
        return [loss for node in nodes for loss in node.transfers.losses.records if loss.is_open]


def _filled_in(step: Step) -> list[int]:
    """Return the partitions whose transfers end in a step."""
    facts = (effect.fact.payload for effect in step.effects if type(effect) is Emit)
    return [fact.partition for fact in facts if type(fact) is PartitionFilled]
