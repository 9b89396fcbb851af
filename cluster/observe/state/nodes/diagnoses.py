"""Decides the one condition of each masterless node, which `NodeState.diagnosis` carries.

The verdict, the cards, the advice and `--without` all read it. It refines the node's `liveness`.
"""

from __future__ import annotations

from statistics import median
from typing import Final, Literal

from cluster.analysis.incidents.observed.node import CATCH_UP_US
from cluster.config import MS, SECOND
from cluster.observe.state.data.coverage import has_left, refuses_writes
from cluster.observe.state.nodes.agreement import MemberViews, member_agreement
from cluster.observe.state.nodes.liveness import liveness
from cluster.observe.state.nodes.service import Drained, service_of
from cluster.observe.state.system import engine_info, is_inspected
from cluster.observe.view.model import ClusterView, NodeView
from cluster.protocol.node_problems import is_disk_hung
from cluster.runtime.http_api.http_client import HANGS, REFUSES
from cluster.util.memo import cached
from cluster.values.members import MemberState, NodeId
from cluster.values.snapshot import RECENT_US

Diagnosis = Literal[
    "", "stopped", "refused", "silent", "no-reply", "unread", "disk-error", "disk-hung", "drained",
    "slow-process", "slow-disk", "slow-link", "returned-empty",
]  # fmt: skip
"""The condition of a node. If several apply, the first one counts.

- `stopped`: the node's process is known to have ended or to be paused.
- `refused`: the peers have lost the node, and its host or a firewall refuses connections.
- `silent`: neither the peers nor the observer reach the node, which is stopped or cut off.
- `no-reply`: the peers have lost the node, which accepts connections but doesn't respond.
- `unread`: the peers reach the node, but the observer has no report from it.
"""
ABSENT: Final[tuple[Diagnosis, ...]] = ("refused", "silent", "no-reply")
"""The conditions of a lost node that might still be running."""
FAILED_DISK: Final[tuple[Diagnosis, ...]] = ("disk-error", "disk-hung")
SLOW: Final[tuple[Diagnosis, ...]] = ("slow-process", "slow-disk", "slow-link")
"""A slow process comes first, because it also delays its commits and its pings."""

SLOW_US: Final = 50 * MS
SLOW_FACTOR: Final = 4
"""A delay is slow if it reaches both `SLOW_US` and this multiple of the peers' median. The
comparison keeps a busy machine, which delays all nodes alike, from making every node slow.
"""
RETURNED_EMPTY_US: Final = 3_600_000_000
"""Microseconds after its start for which a node counts as having returned without its data."""
REPROBE_US: Final = 6 * SECOND
"""Microseconds after a node's return within which a dashboard probes its HTTP API again."""


@cached()
def diagnose_nodes(view: ClusterView, now: int) -> dict[NodeId, Diagnosis]:
    """Return each node's condition. An external system has none. Don't modify the cached result."""
    if engine_info(view) is not None:
        return dict.fromkeys(view.nodes, "")
    membership = member_agreement(view, now)
    diagnoses: dict[NodeId, Diagnosis] = {}
    for name, node in view.nodes.items():
        match liveness(view, name, now):
            case "running":
                diagnoses[name] = _diagnose_report(view, node, now)
            case "stopped":
                diagnoses[name] = "stopped"
            case "unread":
                diagnoses[name] = _diagnose_absence(view, node, membership)
    return diagnoses


def delayed_nodes(view: ClusterView) -> set[NodeId]:
    """Return the nodes that have an injected delay, unless every node has one."""
    cluster = view.incident_log.cluster
    if cluster.injected_network_fault == "delay":
        return set()
    return {fault.subject for fault in cluster.faults if fault.kind == "delay"}


def slowed_disks(view: ClusterView) -> dict[NodeId, int]:
    """Return the injected delay of each node's commits, in microseconds."""
    faults = view.incident_log.cluster.host_faults
    return {each.subject: each.amount * MS for each in faults if each.kind == "slow disk"}


def had_slowed_disk(view: ClusterView, name: NodeId, now: int) -> bool:
    """Return whether a node's measurements still include an injected delay that has ended."""
    healed_at = view.incident_log.cluster.node(name).healed_faults.get("slow disk")
    return healed_at is not None and now - healed_at < RECENT_US


def slow_nodes(view: ClusterView, now: int) -> set[NodeId]:
    """Return the nodes that are measurably slower than their peers, or have or have just had a delay
    of their own.
    """
    slow = {name for name, each in diagnose_nodes(view, now).items() if each in SLOW}
    cluster = view.incident_log.cluster
    slow.update(delayed_nodes(view))
    healed = {
        name for name, node in cluster.nodes.items() if node.is_catching_up_after("delay", now)
    }
    if not healed.issuperset(cluster.live_nodes):
        slow.update(healed)
    for incident in view.incidents:
        is_recent = not incident.ended or now - incident.ended < CATCH_UP_US
        if incident.fault == "delay" and not incident.is_network_wide and is_recent:
            slow.add(incident.subject)
    return slow


def passing_suspects(view: ClusterView, now: int) -> set[NodeId]:
    """Return the nodes that are suspected only because they or their accusers are slow.

    Such a node refutes each suspicion. A node that has stopped reporting, or that any peer has
    declared dead, is never among them.
    """
    membership = member_agreement(view, now)
    slow = slow_nodes(view, now) if membership.suspicions else set()
    if not slow:
        return set()

    def is_explained(name: NodeId, observer: NodeId) -> bool:
        belief = view.nodes[observer].beliefs.get(name)
        if belief is None or belief.epoch != view.nodes[name].epoch:
            return False
        if belief.state is MemberState.SUSPECT:
            return not slow.isdisjoint((name, observer, belief.accuser))
        return belief.state is MemberState.ALIVE

    return {
        name
        for name in membership.suspicions
        if all(is_explained(name, each) for each in membership.observers if each != name)
    }


def _diagnose_absence(view: ClusterView, node: NodeView, membership: MemberViews) -> Diagnosis:
    state = membership.majority_state(node.name)
    if state is MemberState.ALIVE:
        return "unread"
    if state is None or has_left(node, membership) or not is_inspected(view):
        return ""
    if node.http_failure == HANGS:
        return "no-reply"
    return "refused" if node.http_failure == REFUSES else "silent"


def _diagnose_report(view: ClusterView, node: NodeView, now: int) -> Diagnosis:
    if refuses_writes(node, now):
        return "disk-error"
    if is_disk_hung(node.recent):
        return "disk-hung"
    if isinstance(service_of(node), Drained):
        return "drained"
    if node.name in slowed_disks(view):
        return "slow-disk"
    for kind in SLOW:
        if compare_delay(view, now, node, kind) is not None:
            return kind
    if node.returned_empty and now - node.started_at < RETURNED_EMPTY_US and is_inspected(view):
        return "returned-empty"
    return ""


def compare_delay(
    view: ClusterView, now: int, node: NodeView, kind: Diagnosis
) -> tuple[int, int] | None:
    """Return a node's delay and the median of its peers, or None if the node isn't slow.

    The latency of requests would blame the wrong nodes, because a coordinator waits for the slow
    replica. Each node therefore measures its own timers, commits and pings.
    """
    own_us = _delay_us(node, kind) or 0
    if own_us < SLOW_US or (kind == "slow-disk" and had_slowed_disk(view, node.name, now)):
        return None
    peers = (
        view.nodes[name] for name in member_agreement(view, now).observers if name != node.name
    )
    delays_us = [us for peer in peers if (us := _delay_us(peer, kind)) is not None]
    if not delays_us or own_us < SLOW_FACTOR * median(delays_us):
        return None
    return own_us, round(median(delays_us))


def _delay_us(node: NodeView, kind: Diagnosis) -> int | None:
    if kind == "slow-process":
        return node.recent.median_lag_us
    if kind == "slow-disk":
        return node.recent.median_commit_us
    return node.recent.shortest_round_trip_us


def has_failing_api(view: ClusterView, name: NodeId) -> bool:
    """Return whether the latest probe of a node's HTTP API failed. A probe from before the node's
    return doesn't count until the observer has had time to repeat it.
    """
    node = view.nodes[name]
    if not node.http_failure or not node.api_probed_at:
        return bool(node.http_failure)
    returns = (each.stage("back").began for each in view.incidents if name in each.subjects)
    returned_at = min((at for at in returns if at > node.api_probed_at - SECOND), default=0)
    return returned_at < view.at - REPROBE_US
