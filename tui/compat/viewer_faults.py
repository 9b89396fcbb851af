"""The fault requests of a browser viewer in earlier releases, whose arguments were one string."""

from __future__ import annotations

from typing import Any

from cluster.compat.adapters.faults import manual_fault
from cluster.compat.signatures import stand_in
from cluster.values.fault_actions import requested_fault
from cluster.values.faults import FaultCommand
from cluster.values.members import NodeId
from tui.web.dashboard_page import ViewerFault


def _viewer_act(number: int, verb: FaultCommand, node: str = "") -> ViewerFault:
    return ViewerFault(number, manual_fault(verb, node))


ViewerAct = stand_in(ViewerFault, _viewer_act, match_args=("number", "verb", "node"))
verb = property(lambda message: requested_fault(message.fault).order)
node = property(lambda message: requested_fault(message.fault).compact_arguments)


async def act(self: Any, verb: FaultCommand, node: str = "") -> str:
    return await self.apply_fault(manual_fault(verb, node))


async def inject(self: Any, order: FaultCommand, *nodes: NodeId) -> str:
    return await self.source.act(order, ",".join(nodes))
