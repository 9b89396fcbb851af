"""Measures the requests that fail at present.

Every check reads `measured_failures`, so that the badge, the verdict and the check marks describe
the same window of time.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from cluster.config import DEMO, SECOND
from cluster.observe.state.data.coverage import MIN_SUCCESS_RATE, nodes_failing_operations
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.masters import leading_since
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.state.nodes.stability import instabilities
from cluster.observe.state.sides import last_heal_at
from cluster.observe.view.model import ClusterView, NodeView, OperationOutcomeCounts
from cluster.util.grammar import joined
from cluster.util.memo import cached
from cluster.util.percentages import format_percent
from cluster.values.faults import FAULTS
from cluster.values.members import MemberState, NodeId
from cluster.values.request_errors import RequestService
from cluster.values.snapshot import RECENT_US

SPAN_US: Final = 2_000_000
"""Length in microseconds of the window whose operations count as current."""
STALE_US: Final = 2_000_000
"""Microseconds without new results after which the workload is ignored."""
TRIED_LEAST: Final = 5
"""Minimum number of operations from which a success rate counts as low."""
_ROOM_EXPIRY_US: Final = 3 * DEMO.rooms.tick_us
"""Time after its timeout within which a room call fails. A node expires calls only on a tick, which
can be late. A resumed node starts all the calls that waited in its sockets at the moment of its return.
"""


class MeasuredFailures(NamedTuple):
    """The failed requests of one window of time."""

    share: float
    span_us: int
    is_frequent: bool
    """Whether more requests failed than a healthy cluster may lose."""
    nodes: tuple[NodeId, ...]
    """The nodes that report failures, which can be none."""
    paused: tuple[NodeId, ...] = ()
    """The paused nodes, if no running node has failed a request."""

    def __str__(self) -> str:
        share, span_s = format_percent(self.share), self.span_us // SECOND
        place = f" at {joined(self.paused)}" if self.paused else ""
        return f"{share} of requests failed{place} in the last {span_s} s"


@cached()
def measured_failures(view: ClusterView, now: int) -> MeasuredFailures | None:
    """Return the current failures, or None if there are none.

    While a workload has results, its window decides, and the nodes' counts only locate failures.
    Otherwise those counts decide. Their window is longer, because real clients can be few.
    """
    nodes = currently_failing_nodes(view, now, "keys")
    names = tuple(node.name for node in nodes)
    tallies = _current_tallies(view, now)
    if tried := sum(each.tried for each in tallies):
        succeeded = sum(each.succeeded for each in tallies)
        accounts = incident_accounts(view, now)
        is_recovered = bool(accounts) and all(each.ended for each in accounts)
        is_leftover = is_recovered and now - SPAN_US < _last_leftover_at(view, "keys")
        if succeeded == tried or is_leftover:
            return None
        is_frequent = tried >= TRIED_LEAST and succeeded < MIN_SUCCESS_RATE * tried
        share = 1 - succeeded / tried
        return MeasuredFailures(share, SPAN_US, is_frequent, names, _paused_culprits(view, now))
    if not nodes:
        return None
    counts = [node.recent.key_requests for node in nodes]
    share = sum(each.failed for each in counts) / sum(each.tried for each in counts)
    return MeasuredFailures(share, RECENT_US, is_frequent=True, nodes=names)


def _paused_culprits(view: ClusterView, now: int) -> tuple[NodeId, ...]:
    """Return the paused nodes if the workload's requests can have failed nowhere else."""
    reporting = member_agreement(view, now).observers
    if any(view.nodes[name].recent.key_requests.failed_lately for name in reporting):
        return ()
    absent = [
        node for node in view.nodes.values() if node.name not in reporting and not node.departed
    ]
    if any(node.process != "paused" for node in absent):
        return ()
    return tuple(node.name for node in absent)


def has_failing_writes(view: ClusterView, now: int, name: NodeId) -> bool:
    """Return whether a write has just failed through a node. A write that began before the node had
    detected an absent peer says nothing about the next one.
    """
    node = view.nodes[name]
    failed_at = node.recent.write_failed_at - node.clock_ahead_us
    if not node.recent.write_failed_at or failed_at < now - RECENT_US // 2:
        return False
    # A node sends its writes to the former master until it takes over.
    changed_at = max(_last_detection_at(view, name), leading_since(view, name))
    return failed_at > changed_at + DEMO.data.operation_timeout_us


def has_saved_writes(view: ClusterView, now: int, span_us: int) -> bool:
    """Return whether a write has succeeded in the last `span_us`, and since the membership changed.
    A success is out of date once only failures have followed it for half of the nodes' window.
    """
    nodes = [view.nodes[name] for name in member_agreement(view, now).observers]
    saved_at = failed_at = 0
    changed_at = view.marks[-1].at if view.marks else 0
    for node in nodes:
        saved_at = max(saved_at, node.recent.write_saved_at - node.clock_ahead_us)
        failed_at = max(failed_at, node.recent.write_failed_at - node.clock_ahead_us)
        changed_at = max(changed_at, _last_detection_at(view, node.name))
    settled_at = changed_at + DEMO.data.operation_timeout_us
    return saved_at > max(settled_at, now - span_us, failed_at - RECENT_US // 2)


def _last_detection_at(view: ClusterView, name: NodeId) -> int:
    """Return the time at which a node last began to suspect a peer that is still absent, or 0."""
    opinions = view.incident_log.cluster.node(name).opinions.values()
    absent = [each for each in opinions if each.reports_failure]
    return max((each.suspected_at or each.since for each in absent), default=0)


def currently_failing_nodes(view: ClusterView, now: int, service: RequestService) -> list[NodeView]:
    """Return the nodes that fail many requests, unless those began before the last recovery."""
    candidates = nodes_failing_operations(view.nodes, now, of_rooms=service == "rooms")
    if not candidates:
        return []
    leftover_at = _last_leftover_at(view, service)
    failing: list[NodeView] = []
    for node in candidates:
        errors = (e for e in node.recent.errors if e.service == service and not e.is_invalid)
        failed_at = max((error.last_at - node.clock_ahead_us for error in errors), default=None)
        if failed_at is None or failed_at > leftover_at:
            failing.append(node)
    return failing


def _last_leftover_at(view: ClusterView, service: RequestService) -> int:
    """Return the time by which the requests from before the last heal or return have timed out, or 0
    while a fault remains. The member lists show that return even to an observer without history.
    """
    is_injected = any(
        FAULTS[each.kind].affects_network for each in view.incident_log.cluster.faults
    )
    if is_injected or view.incident_log.network_fault or instabilities(view, view.at):
        return 0
    returned_at = last_heal_at(view, view.nodes)
    for name in member_agreement(view, view.at).observers:
        for belief in view.nodes[name].beliefs.values():
            if MemberState.SUSPECT <= belief.state <= MemberState.DEAD:
                return 0
            if belief.state is MemberState.ALIVE:
                returned_at = max(returned_at, belief.since)
    if service == "rooms":
        return returned_at + DEMO.rooms.call_timeout_us + _ROOM_EXPIRY_US
    return returned_at + DEMO.data.operation_timeout_us


def _current_tallies(view: ClusterView, now: int) -> list[OperationOutcomeCounts]:
    """Return the outcomes of the workload's operations in the last `SPAN_US`, if a workload runs."""
    tallies = view.masters.operation_counts
    if not tallies or now - tallies[-1].at > STALE_US:
        return []
    return [tally for tally in tallies if tally.at > tallies[-1].at - SPAN_US]
