"""Resolves the node `master` in the faults of `--inject`."""

from __future__ import annotations

from cluster.observe.state.masters import leaders
from cluster.observe.view.model import ClusterView
from cluster.values.fault_actions import (
    MASTER,
    FaultRequest,
    InvalidFaultError,
    requested_fault,
    resolve_nodes,
    toggle_if_repeated,
)
from cluster.values.members import NodeId


class MasterAlias:
    """The node that is the master when a script first names it. As in the cues of a slide, the name
    then stays with that node, so that `restart master` reverts `kill master`.
    """

    def __init__(self) -> None:
        self._node: NodeId | None = None

    def resolve(self, request: FaultRequest, view: ClusterView, now: int) -> FaultRequest:
        """Return the request with the master's real name. Raises `InvalidFaultError`."""
        fault = requested_fault(request)
        if not fault.names_master:
            return request
        master = self._node = self._node or _latest_master(view, now)
        fault = fault.with_node_names(lambda name: master if name == MASTER else name)
        return toggle_if_repeated(resolve_nodes(fault, view.nodes))


def _latest_master(view: ClusterView, now: int) -> NodeId:
    masters = leaders(view, now)
    if not masters:
        raise InvalidFaultError("no node is the master at this time")
    return max(masters, key=lambda name: view.nodes[name].rule.term)
