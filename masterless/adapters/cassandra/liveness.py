"""Determines whether one node considers each of its peers up. This module does no I/O.

No table has the result of a node's failure detector. The node reveals it in three ways: it pushes a
STATUS_CHANGE event for each change, it lists the state of each target of its hints, and it marks a
peer down when the peer announces its shutdown. `PeerLivenessTracker` collects these verdicts.

The verdicts are incomplete and late. A peer that failed before the connection was opened causes no
event, events cover only peers that accept clients, and the failure detector needs about 18 seconds.
`LivenessEstimator` therefore estimates a peer as down when the node's copy of the peer's heartbeat stops
advancing. Heartbeats arrive irregularly, so the time limit is short only if other evidence agrees.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from math import log2
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.polling.errors import PollError
from cluster.values.members import Address, NodeId
from masterless.adapters.cassandra.replies import (
    MARKED_DOWN,
    STOPPED,
    GossipRow,
    HintRow,
    Liveness,
    NodeReport,
)

CONFIRM_US: Final = 3_000_000
"""Microseconds without a heartbeat that confirm other evidence of a failure."""
LAST_HEARTBEAT_US: Final = 5_000_000
"""Microseconds after a crash during which a peer's last heartbeats can still arrive."""
SUSPECTED_US: Final = 60_000_000
"""Microseconds without a heartbeat after which a node's own verdict is no longer awaited."""
GAP_MAX_S: Final = 20.0
"""Upper limit of the normal gap between heartbeats. The failure detector reacts after this time."""
PAUSE_US: Final = 18_000_000
"""Microseconds for which a node that stops responding is only slow, as in a garbage collection. The
failure detector tolerates about the same.
"""
CRASH_KINDS: Final = ("refused", "closed", "timeout")
"""The kinds of `PollError` that suggest a crashed or paused process."""


def max_heartbeat_gap_s(member_count: int, failed_count: int) -> float:
    """Return the longest normal interval between two heartbeats of a peer, in seconds.

    Gossip needs more rounds in a larger cluster, and the rounds with failed members are wasted.
    """
    slowdown = member_count / max(1, member_count - failed_count)
    return min(GAP_MAX_S, (3 + 2 * log2(max(2, member_count))) * slowdown)


class _Heartbeat(NamedTuple):
    value: tuple[int | None, int | None]
    at: int
    """Time at which the value was first read."""
    advanced: bool


class PeerLivenessTracker:
    """One node's own verdicts about its peers, collected over one connection to that node."""

    def __init__(self) -> None:
        self._events: dict[Address, Liveness] = {}
        self._heartbeats: dict[NodeId, _Heartbeat] = {}

    def record_status_change(self, client_address: Address, is_up: bool, now: TimeUs) -> None:
        self._events[client_address] = Liveness(is_up, since=now)

    def drop_unlisted_members(self, gossip: dict[NodeId, GossipRow]) -> None:
        """Forget the members that the node no longer lists. An event identifies a member by its
        client address, so the events about a shared address are dropped too.
        """
        members = Counter(row.client_address for row in gossip.values())
        self._events = {a: verdict for a, verdict in self._events.items() if members[a] == 1}
        self._heartbeats = {n: beat for n, beat in self._heartbeats.items() if n in gossip}

    def reset_heartbeat_timers(self, now: TimeUs) -> None:
        """Discount the time for which the node itself was paused, and received no heartbeats."""
        self._heartbeats = {n: beat._replace(at=now) for n, beat in self._heartbeats.items()}

    def liveness_of(
        self, peer: NodeId, row: GossipRow, hints: HintRow | None, now: TimeUs
    ) -> Liveness:
        """Return the node's verdict about a peer. Without a verdict, the peer is assumed to be up."""
        value, beat = (row.generation, row.heartbeat), self._heartbeats.get(peer)
        if beat is None or beat.value != value:
            beat = self._heartbeats[peer] = _Heartbeat(value, now, advanced=beat is not None)
        event = self._events.get(row.client_address)
        if row.status in MARKED_DOWN:
            verdict = Liveness(False, since=event.since if event and not event.up else 0)
        elif hints is not None and hints.status in ("UP", "DOWN"):
            up = hints.status == "UP"
            verdict = event if event and event.up == up else Liveness(up)
        elif event is not None and row.serves_clients:
            verdict = event
        else:
            # If a peer that serves clients was up during this connection, its failure is an event.
            verdict = Liveness(True, estimated=not (beat.advanced and row.serves_clients))
        return verdict._replace(heard_at=beat.at, still_us=now - beat.at, advanced=beat.advanced)


class LivenessEstimator:
    """Completes the nodes' verdicts with estimates, from the reports of all nodes."""

    def __init__(self) -> None:
        self._crashed_at: dict[NodeId, int] = {}
        """The time at which each member stopped responding in a way that suggests a crash."""

    def add_liveness_estimates(
        self,
        reports: Mapping[NodeId, NodeReport],
        errors: Mapping[NodeId, PollError],
        slow_nodes: Collection[NodeId],
        now: TimeUs,
    ) -> dict[NodeId, NodeReport]:
        """Record the results of one poll, and return the reports with estimated verdicts.

        There is no estimate about a `slow_nodes` node, or for a node whose gossip is disabled. Such a node
        receives no heartbeats, and keeps its last verdicts.
        """
        self._crashed_at = {
            name: self._crashed_at.get(name, now)
            for name, error in errors.items()
            if name in self._crashed_at or error.kind in CRASH_KINDS
        }
        estimated: dict[NodeId, NodeReport] = {}
        for observer, report in reports.items():
            gap_s = max_heartbeat_gap_s(
                len(report.verdicts), len(self._crashed_at.keys() & report.verdicts)
            )
            gossips = report.gossip_status != STOPPED
            verdicts = {
                name: self._verify_peer_is_up(report, name, reports.get(name), gap_s)
                if verdict.up and name != observer and name not in slow_nodes and gossips
                else verdict
                for name, verdict in report.verdicts.items()
            }
            estimated[observer] = replace(report, verdicts=verdicts)
        return estimated

    def _verify_peer_is_up(
        self,
        report: NodeReport,
        peer_name: NodeId,
        peer_report: NodeReport | None,
        max_gap_s: float,
    ) -> Liveness:
        """Check a verdict that a peer is up. `peer_report` is the peer's own report, if it responds."""
        verdict, row = report.verdicts[peer_name], report.gossip[peer_name]
        if peer_report is not None:
            own = peer_report.gossip.get(peer_name, row)
            lag = (own.heartbeat or 0) - (row.heartbeat or 0)
            if lag < max_gap_s and (own.generation or 0) <= (row.generation or 0):
                return verdict
            # Other gossip state increases the counter too, so the lag is only a rough clock.
            is_doubtful, is_pending = lag >= 3 * max_gap_s, True
        else:
            crashed_at, link = self._crashed_at.get(peer_name), report.outbound.get(peer_name)
            is_doubtful = not (verdict.advanced or (link and link.active_connections)) or (
                crashed_at is not None and verdict.heard_at < crashed_at + LAST_HEARTBEAT_US
            )
            is_pending = is_doubtful or not verdict.advanced
        if verdict.still_us < (CONFIRM_US if is_doubtful else max_gap_s * 1e6):
            return verdict._replace(pending=is_pending)
        is_suspected = not verdict.estimated and verdict.still_us < SUSPECTED_US
        return Liveness(False, estimated=True, suspected=is_suspected)
