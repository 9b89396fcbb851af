"""Finds the requests that this node can't serve, with the rules that decide those requests."""

from __future__ import annotations

from collections.abc import Hashable

from msgspec.structs import replace

from cluster.protocol.inputs import ProcessMeasured
from cluster.protocol.membership.absences import stopped_keepers
from cluster.protocol.membership.membership import Membership
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.access import Reach, Replicas, can_read, can_write
from cluster.protocol.store.coordinator import Coordinator
from cluster.protocol.store.placement import Placement
from cluster.values.availability import Availability
from cluster.values.members import NodeId


class AvailabilityCheck:
    """The source of the `Availability` in one node's reports."""

    def __init__(
        self, out: Outbox, members: Membership, placement: Placement, coordinator: Coordinator
    ) -> None:
        self._out = out
        self._members = members
        self._placement = placement
        self._coordinator = coordinator
        self._inputs: Hashable = None
        self._unreadable = 0
        """The result of `_count_unreadable` for `_inputs`."""

    def report(self, measured: ProcessMeasured) -> Availability:
        members, silent = self._members, self._members.suspicions.silent_peers
        blocked = (each.peer for each in measured.path_problems if each.kind == "tcp-blocked")
        return replace(
            self._find_failures(frozenset(silent.union(blocked))),
            silent_peers=tuple(sorted(silent)),
            blocked_ports=measured.blocked_ports,
            stopped_keepers=tuple(stopped_keepers(members)),
        )

    def _find_failures(self, unreachable: frozenset[NodeId]) -> Availability:
        coordinator, total = self._coordinator, self._placement.ring.partitions
        if reason := coordinator.describe_outage() or coordinator.policy.obstacle(unreachable):
            return Availability(total, total, reason)
        if not self._placement.uses_fallbacks:
            return Availability()
        reach = self._reach(unreachable)
        unreadable = self._count_unreadable(reach)
        storing = (
            reach.responding - {self._out.name} if self._out.has_disk_error else reach.responding
        )
        unwritable = 0 if can_write(storing, self._out.config.data.write_quorum) else total
        if not (unreadable or unwritable):
            return Availability()
        return Availability(unreadable, unwritable, self._describe_shortage(reach))

    def _reach(self, unreachable: frozenset[NodeId]) -> Reach:
        members = self._members
        names = [name for name in self._placement.ring.members if name in members.records]
        responding = frozenset(filter(members.is_alive_or_suspect, names)) - unreachable
        return Reach({name: members.records[name].state for name in names}, responding)

    def _count_unreadable(self, reach: Reach) -> int:
        reads, ring, me = self._coordinator.reads, self._placement.ring, self._out.name
        waiting = frozenset(filter(reads.awaits_absent, reads.receiving))
        lacking = frozenset(reads.receiving).difference(filter(reads.has_full_copy, waiting))
        inputs = ring.digest, tuple(reach.states.values()), reach.responding, waiting, lacking
        if inputs == self._inputs:
            return self._unreadable
        self._inputs, self._unreadable = inputs, 0
        for partition, owners in enumerate(ring.owners):
            holders = [name for name in owners if name != me or partition not in lacking]
            replicas = Replicas(owners, holders, (me,) if partition in waiting else ())
            if not can_read(replicas, reach, self._out.config.data.read_quorum):
                self._unreadable += 1
        return self._unreadable

    def _describe_shortage(self, reach: Reach) -> str:
        if missing := [name for name in reach.states if name not in reach.responding]:
            return f"it gets no response from {' '.join(missing)}"
        if self._coordinator.reads.receiving:
            return "it is still receiving partitions"
        if self._out.has_disk_error:
            return "its disk rejects writes"
        return "its ring has too few members for a quorum"
