"""Finds the faults that recur between polls. This module does no I/O.

A closed connection between nodes is opened again by the next request, often before any poll sees the
gap. The new socket's counters start at 0, which reveals it. A stalled copy leaves a trace in
`fabric/worker/timeouts` on the node that waited for it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import combinations
from typing import Final

from cluster.config import TimeUs
from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import sort_nodes
from cluster.util.grammar import counted, joined
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.couchdb.cluster_state import ClusterState
from masterless.adapters.couchdb.replies import NodeReply
from masterless.adapters.trouble_counters import Recurrence

EARLIER_TIMEOUTS_MIN: Final = 10
"""Number of past timeouts that is worth a notice. One slow request causes several."""


class _Link:
    """The connection between two processes, as the first of them reports it."""

    def __init__(self, started_at: tuple[int, int]) -> None:
        self.started_at = started_at
        self.reconnects = Recurrence()
        self._packets = 0
        self._was_closed = False

    def update(self, reply: NodeReply, peer: NodeId, now: TimeUs) -> None:
        counters = reply.stats.distribution.get(peer)
        if counters is None:
            self._was_closed = True
            return
        if self._was_closed or counters.send_cnt < self._packets:
            self.reconnects.record_event(now)
        self._packets, self._was_closed = counters.send_cnt, False


class InstabilityMonitor:
    """Follows the connections between members. A restart of either end starts a new history."""

    def __init__(self) -> None:
        self._links: dict[tuple[NodeId, NodeId], _Link] = {}

    def update(self, state: ClusterState, now: TimeUs) -> None:
        """Record the state of one poll."""
        self._links = {
            ends: link for ends, link in self._links.items() if state.members.issuperset(ends)
        }
        for first, second in combinations(state.replies.values(), 2):
            ends, started_at = (first.name, second.name), (first.started_at, second.started_at)
            if ends not in self._links or self._links[ends].started_at != started_at:
                self._links[ends] = _Link(started_at)
            self._links[ends].update(first, second.name, now)

    def check(self, state: ClusterState, now: TimeUs) -> Iterator[Finding]:
        """Report the recurring faults, except the timeouts that an absent node explains."""
        links = [ends for ends, link in self._links.items() if link.reconnects.is_recurring(now)]
        if links:
            yield _reconnects_finding(links)
        elif not (state.down or state.hung):
            yield from _check_timeouts(state.replies)


def _reconnects_finding(links: list[tuple[NodeId, NodeId]]) -> Finding:
    impact = f"The connection between {joined(links[0])} keeps closing"
    if len(links) > 1:
        impact = f"{len(links):,} connections keep closing, such as that of {joined(links[0])}"
    steps = [
        "search the nodes' logs for nodedown",
        "check the network and any firewall between the nodes",
    ]
    return Finding(
        "unstable",
        impact,
        "writes can skip a copy until the nodes reconnect",
        sort_nodes(name for ends in links for name in ends),
        alarm=False,
        short="Connections between nodes keep closing",
        short_step="check the network between the nodes",
        subcode="links-reconnect",
    ).with_steps(steps)


def _check_timeouts(replies: Mapping[NodeId, NodeReply]) -> Iterator[Finding]:
    earlier = {
        name: reply.timeouts.earlier_errors
        for name, reply in replies.items()
        if reply.timeouts.earlier_errors >= EARLIER_TIMEOUTS_MIN
    }
    if names := tuple(name for name, reply in replies.items() if reply.timeouts.is_recurring):
        impact = f"Requests through {joined(names)} keep timing out on some copies"
        cause, subcode = "fabric/worker/timeouts keeps rising", "timeouts-recur"
    elif names := tuple(earlier):
        impact = f"Requests through {joined(names)} timed out on some copies in the last hour"
        cause = f"fabric/worker/timeouts counts {counted(sum(earlier.values()), 'timeout')}"
        subcode = "timeouts-earlier"
    else:
        return
    yield Finding(
        "unstable",
        impact,
        cause,
        names,
        alarm=False,
        next_step=f"search the log of {joined(names)} for fabric_worker_timeout, which names the slow node",
        short_step="search the logs for fabric_worker_timeout",
        subcode=subcode,
    )


DIAGNOSES: Final = (
    Diagnosis(
        "unstable",
        ("links-reconnect",),
        "none",
        "A connection between two running nodes has closed in at least three episodes.",
    ),
    Diagnosis(
        "unstable",
        ("timeouts-recur",),
        "none",
        "A node's requests to copies have timed out in at least three episodes.",
    ),
    Diagnosis(
        "unstable",
        ("timeouts-earlier",),
        "none",
        "A node that started within the last hour had counted at least 10 timeouts before the first poll.",
    ),
)
