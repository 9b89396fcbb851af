"""Decides whether a node is running, stopped or unread. Every caption and verdict reads the result.

A late report, a poll that timed out and the peers' opinion can't prove that a process has stopped,
because an overloaded machine and a network split have the same symptoms. Code that only needs to know
whether a node can serve a request reads `NodeView.cannot_respond`, which claims no stop.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal

from cluster.analysis.incidents.model import Incident
from cluster.observe.state.nodes.agreement import is_live, member_agreement
from cluster.observe.state.nodes.service import is_waiting_to_join
from cluster.observe.state.system import has_left, is_inspected
from cluster.observe.view.model import ClusterView, NodeView, is_stopped_for_launcher
from cluster.runtime.http_api.http_client import HANGS, REFUSES
from cluster.util.memo import IdentityCache
from cluster.values.fault_actions import FaultAction, exited_node_refusal
from cluster.values.members import MemberState, NodeId

COMING_US: Final = 5_000_000
"""Microseconds within which a node that started with the rest of the cluster is expected to join.
"""

Liveness = Literal["running", "stopped", "unread"]
"""What the observer knows about a node's process.

- `running`: the node has reported recently.
- `stopped`: the node has announced its stop, or its launcher has ended or paused the process. For
  another command of the same user, the evidence is that the peers have lost the node and its port on
  this machine is closed.
- `unread`: there is evidence of neither. No sentence may say that such a node isn't running.
"""


_STOPS: Final = IdentityCache[frozenset[NodeId]](8)


def announced_stops(view: ClusterView) -> frozenset[NodeId]:
    """Return the nodes whose latest known process has told a peer or the observer that it is stopping."""
    return _STOPS.get(view.nodes, None, lambda: _find_announced_stops(view))


def _find_announced_stops(view: ClusterView) -> frozenset[NodeId]:
    stopped_in = {name: node.epoch for name, node in view.nodes.items() if node.is_stopping}
    for peer in view.nodes.values():
        for name, belief in peer.beliefs.items():
            if belief.accuser and belief.shows_stop_of(name):
                stopped_in[name] = max(belief.epoch, stopped_in.get(name, 0))
    return frozenset(
        name for name, epoch in stopped_in.items() if not _has_later_process(view, name, epoch)
    )


def _has_later_process(view: ClusterView, name: NodeId, epoch: int) -> bool:
    node = view.nodes.get(name)
    if node is None or node.epoch > epoch or node.process == "starting":
        return True
    if node.http_failure == HANGS:
        return True  # A process accepts connections at the node's address.
    beliefs = (peer.beliefs[name] for peer in view.nodes.values() if name in peer.beliefs)
    return any(belief.epoch > epoch for belief in beliefs)


def liveness(view: ClusterView, name: NodeId, now: int) -> Liveness:
    node = view.nodes.get(name)
    if node is None:
        return "unread"
    if is_live(node, now):
        return "running"
    if is_stopped_for_launcher(view, name) or name in announced_stops(view):
        return "stopped"
    # `Simulation.status` has no ports to probe, but it reads every running node at once.
    if view.launcher == "simulation" or (view.launcher and node.http_failure == REFUSES):
        opinion = member_agreement(view, now).majority_state(name)
        if opinion not in (None, MemberState.ALIVE, MemberState.LEFT):
            return "stopped"
    return "unread"


def is_kept_waiting(view: ClusterView, node: NodeView, now: int) -> bool:
    """Return whether an empty node waits for its cluster. Under a launcher, which starts the awaited
    nodes too, the first seconds of the wait are part of the start.
    """
    if not is_waiting_to_join(node):
        return False
    return is_inspected(view) or now - node.started_at >= COMING_US


def are_stopped(view: ClusterView, names: Iterable[NodeId], now: int) -> bool:
    """Return whether there is at least one name, and each of those nodes is known to be stopped."""
    return {liveness(view, name, now) for name in names} == {"stopped"}


def are_running(view: ClusterView, names: Iterable[NodeId], now: int) -> bool:
    """Return whether there is at least one name, and each of those nodes has reported recently."""
    return {liveness(view, name, now) for name in names} == {"running"}


def has_exited(view: ClusterView, name: NodeId, now: int) -> bool:
    """Return whether a node is known to be stopped, and not by a pause."""
    return liveness(view, name, now) == "stopped" and view.nodes[name].process != "paused"


def has_exited_since(view: ClusterView, name: NodeId, at: int) -> bool:
    """Return whether the process that a node had at a time is known to have exited."""
    node = view.nodes.get(name)
    if node is None:
        return False
    is_relaunched = node.process == "starting" and node.process_since > at
    return is_relaunched or node.started_at > at or has_exited(view, name, view.at)


def fault_refusal(view: ClusterView, fault: FaultAction, now: int) -> str:
    """Return the reason to refuse a fault whose node is known to have exited, or ""."""
    return exited_node_refusal(
        fault, lambda name: has_left(view, name) or has_exited(view, name, now)
    )


def has_returned(view: ClusterView, incident: Incident, now: int) -> bool:
    """Return whether there is evidence that an incident's node has run since its fault ended. The end
    of a network fault is none, because the node can have hung in the meantime.
    """
    name, back = incident.subject, incident.stage("back")
    if name not in view.nodes or back.ended or liveness(view, name, now) == "running":
        return True
    node, opinions = view.nodes[name], member_agreement(view, now).subjects[name]
    is_relaunched = node.process in ("starting", "running") and node.process_since > incident.began
    is_seen_by_peer = opinions.accusers < opinions.observers
    return is_relaunched or is_seen_by_peer or node.reported_at > back.began
