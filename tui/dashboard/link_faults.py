"""Cuts links in a cluster that the dashboard didn't start, at each end that runs with --allow-faults.

`undo` and exiting revert only the cuts of this dashboard, while `heal` heals every cut in the cluster.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from cluster.lab.lab_facts import LabError
from cluster.observe.recording.playback import Notice
from cluster.observe.state.nodes.liveness import fault_refusal
from cluster.observe.state.nodes.missed_nodes import MissedNodes, has_no_process, unread_processes
from cluster.observe.view.model import ClusterView
from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError
from cluster.values.fault_actions import (
    FaultAction,
    FaultRequest,
    Toggle,
    ToggledFault,
    resolve_toggle,
)
from cluster.values.faults import Direction, describe_link
from cluster.values.members import Address, NodeId
from tui.dashboard.actions import ONLY_CUTS

NOTHING_TO_UNDO: Final = "This dashboard has cut no links. Use :heal to heal links that others cut."
NO_NODE_ALLOWS_FAULTS: Final = "No reachable node was started with --allow-faults."

UNDO_MAX: Final = 32
"""Maximum number of cuts that can be undone. Only `heal` reverts older cuts."""
ORDER_TIMEOUT_S: Final = 3.0
PROCESS_NOT_CONTROLLED: Final = (
    "The dashboard can't control the process of {}. It can only cut links (i, :cut, :split)."
)
PeersByNode = Mapping[NodeId, tuple[NodeId, ...]]
"""For each node, the peers whose links it must cut or heal."""
_ActiveCut = tuple[str, PeersByNode, Direction]


def _describe_isolation(name: NodeId) -> str:
    return f"the links of {name}"


class LinkFaultInjector:
    """Cuts and heals network links in a running cluster, for `inspect --allow-faults`. `view` returns the
    current view of the cluster.
    """

    def __init__(
        self, view: Callable[[], ClusterView], *, undo_hint: str = "press u to undo"
    ) -> None:
        """Create the injector. `undo_hint` is appended to the result of a cut, and explains how to
        revert it.
        """
        self._view = view
        self._undo_hint = undo_hint
        self._cuts: list[_ActiveCut] = []
        """The description, the orders and the direction of each cut, oldest first."""
        self.unhealed: list[str] = []
        """A message for each cut that could not be healed on exit."""

    async def apply_fault(self, request: FaultRequest) -> Notice:
        """Cut or heal links. Raises LabError for any fault that affects a process."""
        fault, view = resolve_toggle(request, self._has_fault), self._view()
        if refusal := fault_refusal(view, fault, view.at):
            raise LabError(refusal, kind="not-running")
        return await self._change_links(fault)

    async def _change_links(self, fault: FaultAction) -> Notice:
        match fault.order, fault.nodes:
            case "isolate", (name,):
                if self._find_isolation(name) is not None:
                    raise LabError(f"{name} is already isolated.", kind="already-cut")
                others = self._nodes_outside((name,))
                return await self._cut_between(_describe_isolation(name), (name,), others)
            case "heal", (name,):
                if (isolation := self._find_isolation(name)) is None:
                    raise LabError(f"{name} is not isolated.", kind="not-cut")
                return await self._revert_cut(isolation)
            case "cut", (a, b) if not fault.one_way:
                return await self.cut(a, b)
            case "cut", (a, b):
                link = describe_link(a, b, one_way=True)
                return await self._apply_cut(link, {a: (b,)}, "out")
            case "split", side:
                return await self.partition(side)
            case (("heal" | "reconnect"), _):
                return await self.heal()
            case "undo", _:
                return await self.undo()
            case (("lose" | "slow"), _):
                raise LabError(ONLY_CUTS)
            case _, nodes:
                raise LabError(PROCESS_NOT_CONTROLLED.format(nodes[0] if nodes else "a new node"))

    async def isolate(self, name: NodeId) -> Notice:
        """Cut all network links of a node. If this dashboard has already isolated the node, restore
        the links instead.
        """
        return await self.apply_fault(Toggle(FaultAction("isolate", (name,))))

    def _has_fault(self, kind: ToggledFault, name: NodeId) -> bool:
        return kind == "isolate" and self._find_isolation(name) is not None

    def _find_isolation(self, name: NodeId) -> _ActiveCut | None:
        return next((cut for cut in self._cuts if cut[0] == _describe_isolation(name)), None)

    async def cut(self, a: NodeId, b: NodeId) -> Notice:
        """Cut the link between two nodes in both directions."""
        return await self._cut_between(describe_link(a, b, one_way=False), (a,), (b,))

    async def partition(self, side: tuple[NodeId, ...]) -> Notice:
        """Cut every link between the nodes of `side` and the remaining nodes."""
        others = self._nodes_outside(side)
        if not side or not others:
            raise LabError("A split needs nodes on both sides.")
        description = f"the links between ({', '.join(side)}) and ({', '.join(others)})"
        return await self._cut_between(description, side, others)

    async def heal(self) -> Notice:
        """Heal all links, including those that another client cut."""
        view = self._view()
        allowed, unread = self._nodes_allowing_faults(), unread_processes(view, view.at)
        if not allowed and not unread:
            raise LabError(NO_NODE_ALLOWS_FAULTS)
        missed = await self._try_link_requests("heal", dict.fromkeys(allowed, ()))
        missed.add_unread(unread)
        self._keep_cuts_of(missed.reasons)
        if missed.reasons:
            message = f"Faults might remain on {missed.describe()}. The other nodes have none."
            raise LabError(message, kind=missed.outcome)
        return f"Healed all links of {', '.join(allowed)}."

    def _keep_cuts_of(self, names: Collection[str]) -> None:
        """Forget the cuts of all other nodes."""
        cuts, self._cuts = self._cuts, []
        for description, orders, direction in cuts:
            if kept := {name: peers for name, peers in orders.items() if name in names}:
                self._cuts.append((description, kept, direction))

    async def undo(self) -> Notice:
        if not self._cuts:
            raise LabError(NOTHING_TO_UNDO)
        return await self._revert_cut(self._cuts[-1])

    async def stop(self) -> None:
        """Heal the links that this dashboard cut, because no other client knows about them.

        Cuts by other clients stay. If a node can't be reached, its cut stays and is listed in
        `unhealed`.
        """
        cuts, self._cuts = self._cuts, []
        for description, orders, _ in reversed(cuts):
            try:
                await self._send_link_requests("heal", orders)
            except LabError as error:
                self.unhealed.append(f"cannot heal {description}: {error}")

    def _nodes_outside(self, side: tuple[NodeId, ...]) -> tuple[NodeId, ...]:
        return tuple(name for name in self._view().nodes if name not in side)

    def _nodes_allowing_faults(self) -> list[NodeId]:
        nodes = self._view().nodes.values()
        return [node.name for node in nodes if node.faults_allowed and node.connected]

    def _require_one_end_of_each_link(self, links: PeersByNode, allowed: Sequence[NodeId]) -> None:
        """Raise LabError if a link between two running nodes has no end that can cut it."""
        view = self._view()
        for name, peers in links.items():
            if name in allowed or has_no_process(view, name, view.at):
                continue
            for peer in peers:
                is_cut_by_peer = peer in allowed and name in links.get(peer, ())
                if not is_cut_by_peer and not has_no_process(view, peer, view.at):
                    raise LabError(
                        f"Nothing was cut, because the link from {name} to {peer} needs a reachable "
                        f"node with --allow-faults. Nodes that allow it: {', '.join(allowed)}",
                        kind="failed",
                    )

    async def _cut_between(
        self, description: str, side: tuple[NodeId, ...], others: tuple[NodeId, ...]
    ) -> Notice:
        orders = dict.fromkeys(side, others) | dict.fromkeys(others, side)
        return await self._apply_cut(description, orders, "both")

    async def _apply_cut(
        self, description: str, links: PeersByNode, direction: Direction
    ) -> Notice:
        allowed = self._nodes_allowing_faults()
        if not allowed:
            raise LabError(NO_NODE_ALLOWS_FAULTS)
        self._require_one_end_of_each_link(links, allowed)
        links = {name: peers for name, peers in links.items() if name in allowed}
        if not links:
            raise LabError(
                f"The link can't be cut, because its nodes don't allow fault injection. Nodes that allow it: {', '.join(allowed)}"
            )
        missed = await self._try_link_requests("cut", links, direction)
        if missed.reasons:
            not_reverted = await self._try_link_requests("heal", links)
            message = f"The cut failed on {missed.describe()}."
            if not_reverted.reasons:
                message += f" It might remain on {', '.join(not_reverted.reasons)}."
            raise LabError(message, kind="outcome-unknown" if not_reverted.reasons else "failed")
        self._cuts = [*self._cuts, (description, links, direction)][-UNDO_MAX:]
        return f"cut {description}; {self._undo_hint}"

    async def _revert_cut(self, cut: _ActiveCut) -> Notice:
        description, orders, _ = cut
        await self._send_link_requests("heal", orders)
        self._cuts = [other for other in self._cuts if other is not cut]
        # Other cuts may include the links that were just healed, so they are applied again.
        for _, remaining, direction in self._cuts:
            await self._send_link_requests("cut", remaining, direction)
        return f"Undone: cut {description}"

    async def _send_link_requests(
        self, cut_or_heal: str, link_requests: PeersByNode, direction: Direction = "both"
    ) -> None:
        """Send the requests, and raise LabError if any of them fails."""
        missed = await self._try_link_requests(cut_or_heal, link_requests, direction)
        if missed.reasons:
            raise LabError(f"The request failed on {missed.describe()}.", kind=missed.outcome)

    async def _try_link_requests(
        self, cut_or_heal: str, link_requests: PeersByNode, direction: Direction = "both"
    ) -> MissedNodes:
        """Send each node its request to cut or heal links, concurrently."""
        nodes = self._view().nodes
        requests = (
            self._send_link_request(nodes[name].window, cut_or_heal, peers, direction)
            for name, peers in link_requests.items()
        )
        results = await asyncio.gather(*requests, return_exceptions=True)
        missed = MissedNodes()
        for name, result in zip(link_requests, results, strict=True):
            if isinstance(result, HttpApiError) and 400 <= result.status < 500:
                missed.add([name], str(result), "failed")
            elif isinstance(result, BaseException):
                missed.add([name], str(result), "outcome-unknown")
        return missed

    async def _send_link_request(
        self, address: Address, cut_or_heal: str, peers: tuple[NodeId, ...], direction: Direction
    ) -> None:
        async with HttpApiClient(address, timeout_s=ORDER_TIMEOUT_S) as client:
            await client.inject_fault(cut_or_heal, peers=peers, direction=direction)
