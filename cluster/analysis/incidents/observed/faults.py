"""An injected fault that is in effect, and the heals that end it."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from cluster.facts.envelope import FactId
from cluster.facts.node import FaultHealed
from cluster.values.faults import CUTTING, FAULTS, Direction, FaultKind
from cluster.values.members import NodeId


class ActiveFault(Struct, frozen=True):
    """An injected fault that is still in effect."""

    kind: FaultKind
    subject: NodeId
    peers: tuple[NodeId, ...]
    at: int
    id: FactId
    direction: Direction = "both"
    amount: int = 0
    """The delay of a slow disk or the offset of a clock, in milliseconds."""

    @property
    def is_reported_by_node(self) -> bool:
        """Whether this is a rule in the subject's own transport, and not a command of a launcher."""
        return self.id.node == self.subject

    @property
    def ends_with_process(self) -> bool:
        """Whether the fault is a state of the subject's process. A launcher applies its network
        faults again to each new process, so they stay.
        """
        return self.is_reported_by_node or self.kind == "pause"

    def ends_among(self, names: frozenset[NodeId]) -> tuple[frozenset[NodeId], frozenset[NodeId]]:
        """Return the nodes at the subject's end of the affected links, and those at the other end."""
        if self.kind == "partition":
            return names.difference(self.peers), names.intersection(self.peers)
        near = names & {self.subject}
        if self.kind == "isolate" or not self.peers:
            return near, names - near
        return near, names.intersection(self.peers) - near

    def affects_link(self, one: NodeId, other: NodeId) -> bool:
        if self.kind == "partition":
            return (one in self.peers) != (other in self.peers)
        has_peer = not self.peers or one in self.peers or other in self.peers
        return self.subject in (one, other) and has_peer


def faults_after(faults: tuple[ActiveFault, ...], heal: FaultHealed) -> tuple[ActiveFault, ...]:
    """Return the faults that stay after a heal. A node can be the subject of several cuts, and the
    heal of one command leaves the others in effect.
    """
    commands = [f for f in faults if f.kind == heal.kind and not f.is_reported_by_node]
    same = (f for f in commands if (f.subject, {*f.peers}) == (heal.subject, {*heal.peers}))
    command = next(same, None) if heal.kind in CUTTING else None
    names_links = heal.kind == "cut" and bool(heal.peers)
    kept: list[ActiveFault] = []
    for fault in faults:
        if fault is command or _is_cut_ended_by(fault, heal):
            continue
        if not ends_fault(fault, heal):
            kept.append(fault)
        elif names_links and fault.is_reported_by_node:
            if peers := tuple(peer for peer in fault.peers if peer not in heal.peers):
                kept.append(replace(fault, peers=peers))
        elif names_links or (command is not None and fault in commands):
            kept.append(fault)
    return tuple(kept)


def ends_fault(fault: ActiveFault, heal: FaultHealed) -> bool:
    """Return whether the event `heal` ends the active fault `fault`.

    An event of the kind "heal" ends every link fault that involves the healed node.
    """
    if heal.kind == "kill" and fault.kind in ("pause", "stop"):  # Every restart has that kind.
        return heal.subject == fault.subject
    if heal.kind != "heal":
        matches_kind = heal.kind in (fault.kind, FAULTS[fault.kind].repair)
        return matches_kind and heal.subject in ("", fault.subject)
    return FAULTS[fault.kind].affects_network and heal.subject in ("", fault.subject, *fault.peers)


def _is_cut_ended_by(fault: ActiveFault, heal: FaultHealed) -> bool:
    """Return whether healing a larger fault also ends the link cut `fault`. For example, isolating
    a node consists of one cut for each of its links.

    The node that reported such a cut also reports the end of the cut shortly afterwards.
    """
    if fault.kind != "cut" or not fault.is_reported_by_node:
        return False
    if heal.kind == "isolate":
        return heal.subject in (fault.subject, *fault.peers)
    on_listed_side = fault.subject in heal.peers
    return heal.kind == "partition" and any(
        (peer in heal.peers) != on_listed_side for peer in fault.peers
    )
