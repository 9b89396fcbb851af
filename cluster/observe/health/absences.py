"""Names the reason why nodes are absent.

Peers declare a paused node and a wiped node dead, like a killed one. The reader needs to tell them
apart, because one returns with its memory, one with its disk, and one with nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from cluster.observe.health.statements import sorted_nodes
from cluster.observe.state.assessment import Assessment, assess
from cluster.observe.state.nodes.agreement import is_live
from cluster.observe.state.nodes.diagnoses import Diagnosis, diagnose_nodes
from cluster.observe.state.nodes.liveness import are_running, are_stopped
from cluster.observe.state.nodes.node_states import NOT_READY, injected_cause, state_predicate
from cluster.observe.state.system import engine_info, unready_nodes
from cluster.observe.view.model import ClusterView, NodeView
from cluster.util.grammar import joined
from cluster.values.members import STOPPED, MemberState, NodeId

_UNPROVEN: Final[dict[Diagnosis, tuple[str, str]]] = {
    "silent": ("is stopped or cut off", "are stopped or cut off"),
    "unread": ("is not reporting", "are not reporting"),
    "refused": ("refuses connections", "refuse connections"),
}
"""What the observer can say in place of "is dead" or "is down", for one node and for several."""


def unreported_members(assessment: Assessment, *states: MemberState) -> list[NodeId]:
    """Return the nodes without a recent report to which most peers give one of these states."""
    names: list[NodeId] = []
    for name, node in assessment.view.nodes.items():
        state = assessment.membership.majority_state(name)
        if state in states and not is_live(node, assessment.now):
            names.append(name)
    return names


def known_absence(view: ClusterView, name: NodeId) -> str:
    """Return the reason for a node's absence, or an empty string if the reason is unknown.

    The fault injector reports "paused" and "wiped", and the node itself reports "stopped" and
    "not ready".
    """
    if name in unready_nodes(view):
        return NOT_READY
    cause = injected_cause(view, view.nodes[name]) if name in view.nodes else ""
    return "" if cause == "killed" else cause


def down_or_unreachable(view: ClusterView, now: int, names: Iterable[NodeId]) -> str:
    """Return the word for nodes that their peers have lost. An external system's member is down if
    that system says so.
    """
    names = list(names)
    if {known_absence(view, name) for name in names} == {STOPPED}:
        return STOPPED
    is_down = engine_info(view) is not None or are_stopped(view, names, now)
    return "down" if is_down else "unreachable"


def start_or_reconnect(view: ClusterView, now: int, names: Iterable[NodeId]) -> str:
    """Return the verb that brings absent nodes back, as far as their processes are known."""
    names = list(names)
    if are_running(view, names, now):
        return "reconnect"
    return "start" if are_stopped(view, names, now) else "start or reconnect"


def address_takers(assessment: Assessment) -> dict[NodeId, NodeId]:
    """Return each absent node whose address a running member now uses, with that member. An HTTP
    address can be a loopback address, so it is compared only within one host.
    """
    takers: dict[NodeId, NodeId] = {}
    for name in assessment.down:
        absent = assessment.view.nodes[name]
        for other in assessment.view.nodes.values():
            is_alive = assessment.membership.majority_state(other.name) is MemberState.ALIVE
            is_running = is_alive or other.name in assessment.membership.observers
            if other is not absent and is_running and _share_address(absent, other):
                takers[name] = other.name
    return takers


def _share_address(node: NodeView, other: NodeView) -> bool:
    if not node.gossip or node.gossip.rpartition(":")[0] != other.gossip.rpartition(":")[0]:
        return False
    return node.gossip == other.gossip or (bool(node.window) and node.window == other.window)


def absence_predicate(
    view: ClusterView, now: int, name: NodeId, state: str, *, many: bool = False
) -> str:
    """Return what is known about a node in this state, such as "is dead" or "was wiped"."""
    unproven = _UNPROVEN.get(diagnose_nodes(view, now).get(name, ""))
    if unproven and state in ("dead", "down", "removed"):
        return unproven[many]
    if state == "down":
        state = down_or_unreachable(view, now, [name])
    return state_predicate(known_absence(view, name) or state, many=many)


def absences_text(view: ClusterView, now: int, states: Mapping[NodeId, str]) -> str:
    """Describe nodes by their states, as in "n2 and n4 are dead; n3 is paused"."""
    nodes = (view.nodes[name] for name in states if name in view.nodes)
    killed = [node.name for node in nodes if injected_cause(view, node) == "killed"]
    if len({states[name] for name in killed}) > 1:  # They differ only in how far detection has got.
        states = {**states, **dict.fromkeys(killed, "killed")}
    groups: dict[str, list[NodeId]] = {}
    for name, state in states.items():
        groups.setdefault(absence_predicate(view, now, name, state), []).append(name)
    clauses: list[str] = []
    for names in groups.values():
        predicate = absence_predicate(view, now, names[0], states[names[0]], many=len(names) > 1)
        clauses.append(f"{joined(sorted_nodes(names))} {predicate}")
    return "; ".join(clauses)


def still_degraded_text(view: ClusterView, now: int, removed: Iterable[NodeId]) -> str:
    """Explain why a cluster stays degraded although it has replaced the `removed` nodes. Return an
    empty string if it has another problem, or if one of those nodes is only unreachable.

    The text says that the replicas are complete if they are, because "degraded" suggests otherwise.
    """
    assessment, states = assess(view, now), dict.fromkeys(removed, "down")
    if assessment.is_external or assessment.open_incidents or assessment.has_lost_data:
        return ""
    if assessment.unreachable or not states.keys().isdisjoint(assessment.membership.observers):
        return ""
    absences = absences_text(view, now, states)
    if assessment.replicas and min(assessment.replicas) >= assessment.health.wanted:
        return f"Replicas are complete, but {absences}"
    return f"Still degraded because {absences}"
