"""The sides of a network split as separate clusters, and the links that are cut in one direction."""

from __future__ import annotations

from typing import Literal, NamedTuple

from cluster.values.members import NodeId
from cluster.values.snapshot import RingTable
from tui.status.state.agreement import member_agreement
from tui.status.state.coverage import ring_of_split_side
from tui.status.state.masters import architecture_of, leaders
from tui.status.state.placement import write_and_read_quorums
from tui.status.state.system import engine_info
from tui.view.model import ClusterView

Service = Literal["writes", "no-quorum", "no-master"]


class NetsplitSide(NamedTuple):
    nodes: tuple[NodeId, ...]
    ring: RingTable | None
    """The ring that most nodes of this side use."""
    service: Service
    """Whether the side accepts writes, or why it doesn't."""
    master: NodeId | None
    hints: int
    """Number of hints that the side holds for nodes that it can't reach."""


def network_sides(view: ClusterView, now: int) -> list[NetsplitSide]:
    """Return the sides of a split masterless cluster of any architecture, the smallest first."""
    groups = member_agreement(view, now).network_groups if engine_info(view) is None else ()
    return [_build_split_side(view, now, group) for group in sorted(groups, key=len)]


def _build_split_side(view: ClusterView, now: int, nodes: tuple[NodeId, ...]) -> NetsplitSide:
    kind = architecture_of(view)
    master = next((name for name in leaders(view, now) if name in nodes), None)
    service: Service = "writes"
    if kind in ("masterless", "majority") and len(nodes) < write_and_read_quorums(view)[0]:
        service = "no-quorum"
    elif kind != "masterless" and master is None:
        service = "no-master"
    hints = sum(h.count for name in nodes for h in view.nodes[name].hints if h.target not in nodes)
    return NetsplitSide(nodes, ring_of_split_side(view.nodes, nodes, now), service, master, hints)


def links_cut_one_way(view: ClusterView) -> list[tuple[NodeId, NodeId]]:
    """Return the (sender, receiver) pairs whose packets an injected fault drops, although packets
    pass in the other direction.
    """
    blocked: dict[tuple[NodeId, NodeId], None] = {}
    for fault in view.casebook.lives.faults:
        for peer in (fault.peers or view.nodes) if fault.kind == "cut" else ():
            if peer in view.nodes and peer != fault.subject:
                if fault.direction != "in":
                    blocked[fault.subject, peer] = None
                if fault.direction != "out":
                    blocked[peer, fault.subject] = None
    stopped = {name for name, node in view.nodes.items() if node.process == "gone"}
    return [link for link in blocked if link[::-1] not in blocked and stopped.isdisjoint(link)]
