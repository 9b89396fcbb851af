"""The rules for the report of a master that has lost its disk."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from cluster.facts.node import TermBegan
from cluster.protocol.inputs import Booted
from cluster.protocol.messages import Heartbeat, HeartbeatAck
from cluster.sim.disk import Disk
from cluster.sim.hosts import Host
from cluster.values.losses import DiskId
from cluster.values.members import NodeId
from tests.system.search.steps import Step

if TYPE_CHECKING:
    from tests.system.search.failover.history import FailoverHistory


@dataclass(eq=False)
class _Term:
    """The latest term of one disk."""

    disk: Disk
    number: int
    is_compared: bool = False
    """Whether the disk's node has since begun to store the last page of another master's data."""
    witnesses: set[str] = field(default_factory=set)
    """The running processes that have followed the master after it had acknowledged a write."""
    informed: set[str] = field(default_factory=set)
    """The running processes to which the disk's node has confirmed a complete copy."""


class MasterDiskRules:
    """Checks that a possible loss is recorded exactly for the master disks that weren't compared."""

    def __init__(self, history: FailoverHistory) -> None:
        self._history, self._world = history, history.world
        self._terms: dict[DiskId, _Term] = {}
        self._sent: dict[int, tuple[Heartbeat | HeartbeatAck, _Term]] = {}
        """The messages, by identity, that make their recipient a witness or inform it."""
        self._reported: dict[Disk, set[DiskId]] = defaultdict(set)
        self._world.on_input[Booted].append(self._on_boot)
        self._world.on_effect[TermBegan].append(self._on_term_began)
        self._world.on_send[Heartbeat].append(self._on_heartbeat_sent)
        self._world.on_send[HeartbeatAck].append(self._on_ack_sent)
        self._world.on_input[HeartbeatAck].append(self._on_ack)

    def _on_boot(self, step: Step, _event: Booted) -> None:
        for term in self._terms.values():
            term.witnesses.discard(step.name)
            term.informed.discard(step.name)
        policy = step.host.node.policy
        record_loss = policy.on_master_replaced

        def check_and_record(disk: DiskId) -> None:
            self._check_report(step.name, disk)
            record_loss(disk)

        policy.on_master_replaced = check_and_record

    def _on_term_began(self, step: Step, fact: TermBegan) -> None:
        self._terms[_disk_id(step.host)] = _Term(step.host.disk, fact.term)

    def _on_heartbeat_sent(self, step: Step, _to: NodeId, heartbeat: Heartbeat) -> None:
        stamps = (write.stamp for write in self._history.masters.acknowledged)
        term = self._terms[_disk_id(step.host)]
        is_own = any((stamp.term, stamp.master) == (term.number, step.name) for stamp in stamps)
        if is_own and step.host.disk.partition_key_pairs():
            self._sent[id(heartbeat)] = heartbeat, term

    def _on_ack_sent(self, step: Step, _to: NodeId, ack: HeartbeatAck) -> None:
        if id(step.cause) in self._sent:
            self._sent[id(step.cause)][1].witnesses.add(step.name)
        term = self._terms.get(_disk_id(step.host))
        if term is not None and ack.seq:
            term.is_compared = True
            self._sent[id(ack)] = ack, term

    def _on_ack(self, step: Step, ack: HeartbeatAck) -> None:
        if id(ack) in self._sent:
            self._sent[id(ack)][1].informed.add(step.name)

    def _check_report(self, reporter: str, disk: DiskId) -> None:
        term = self._terms.get(disk)
        is_lost = term is not None and term.disk is not self._world.hosts[disk[0]].disk
        self._history.require(
            is_lost and reporter not in term.informed,
            "false-master-loss",
            f"{reporter} records a loss for {disk[0]}, which has lost no uncompared master disk",
        )

    def check_reports(self, master: Host) -> None:
        """Check the recovered cluster, before the operator accepts its losses."""
        if self._history.faults.accepting_disks:
            return
        expected = self._history.faults.expected
        holders = {
            name for row in master.node.transfers.losses.status_rows() for name in row.holders
        }
        for (name, _), term in self._terms.items():
            is_lost = name in expected and term.disk is not self._world.hosts[name].disk
            is_known = not term.is_compared and not term.witnesses.isdisjoint(expected)
            self._history.require(
                name in holders or not (is_lost and is_known),
                "lost-master-not-reported",
                f"{name} has lost the disk of term {term.number}, and no loss is recorded",
            )


def _disk_id(host: Host) -> DiskId:
    return host.name, host.node.members.records[host.name].directory_epoch
