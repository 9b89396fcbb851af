"""Diagnoses an application from the latest state of its nodes.

The libraries replicate their state asynchronously, so the nodes disagree for a moment whenever one
joins or leaves. A disagreement is therefore reported only after it has persisted, and a node that is
starting an application or shutting down isn't checked at all.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from msgspec.structs import replace

from cluster.observe.polling.findings import CandidateFinding, FindingDebouncer
from cluster.values.members import NodeId
from cluster.values.observer.findings import Finding
from masterless.adapters.erlang.elixir.health.horde import find_horde_problems
from masterless.adapters.erlang.elixir.health.processes import (
    duplicate_name_findings,
    find_duplicate_names,
    find_hung_processes,
)
from masterless.adapters.erlang.elixir.health.routing import (
    check_tracker_pool_sizes,
    find_pubsub_problems,
    find_ring_problems,
    stale_presence_findings,
)
from masterless.adapters.erlang.elixir.health.services import SERVICE_MISSING, ServiceTracker
from masterless.adapters.erlang.elixir.presence import StalePresenceDetector
from masterless.adapters.erlang.elixir.state import AppStates, connected_pairs
from masterless.adapters.erlang.health.checker import FindingsAndUnsettled

CONVERGES_US: Final = 4_000_000
"""Microseconds that a disagreement must persist. Horde synchronizes every 300 ms by default."""
FIRST_READS_US: Final = 2_000_000
"""Microseconds after the first poll in which a new problem is assumed to predate the inspection."""


class ApplicationHealthChecker:
    """A checker that runs the health checks for an application and tracks when each problem first
    appeared.
    """

    def __init__(self) -> None:
        self._tracker = FindingDebouncer()
        self._copies = StalePresenceDetector()
        self._services = ServiceTracker(CONVERGES_US)
        self._duplicated_since: dict[tuple[str, str], int] = {}

    @property
    def pending_findings(self) -> tuple[Finding, ...]:
        """The problems of the latest check that were too recent to report."""
        return self._tracker.pending

    def check(
        self, states: AppStates, reported_nodes: Set[NodeId], now: int
    ) -> FindingsAndUnsettled:
        """Return the confirmed findings, and whether another problem is still too recent to report.

        `reported_nodes` contains the nodes that the general cluster checks already report when they are
        absent.
        """
        steady = {node: state for node, state in states.items() if not state.is_changing}
        duplicates = find_duplicate_names(steady)
        # Each name is timed separately, because processes that move are duplicated one at a time.
        self._duplicated_since = {key: self._duplicated_since.get(key, now) for key in duplicates}
        lasting = {
            key: nodes
            for key, nodes in duplicates.items()
            if now - self._duplicated_since[key] >= CONVERGES_US
        }
        presences = {node: state.presences for node, state in steady.items() if not state.is_new}
        stale = self._copies.find_stale_copies(presences, connected_pairs(steady, presences))
        services = self._services.check(states, now)
        missing = [(node, each) for node, each in services if each.subcode == SERVICE_MISSING]
        groups = (
            (find_hung_processes(steady), 0),
            (missing, 0),
            ([each for each in services if each not in missing], CONVERGES_US),
            (find_horde_problems(steady, states.keys(), reported_nodes), CONVERGES_US),
            (duplicate_name_findings(steady, lasting), 0),
            (find_pubsub_problems(steady), CONVERGES_US),
            (check_tracker_pool_sizes(steady), CONVERGES_US),
            (stale_presence_findings(steady, stale), 0),
            (find_ring_problems(steady, states.keys()), CONVERGES_US),
        )
        findings, unsettled = self._tracker.update(
            (
                CandidateFinding(finding, lasts_us, hash((finding.subcode, subject)))
                for problems, lasts_us in groups
                for subject, finding in problems
            ),
            now,
        )
        # The start of a problem that was timed before it became a candidate isn't known here.
        timed = (
            "name-runs-twice", "deadlock", "supervisor-hung", "server-hung", "calls-postponed",
            "presences-differ",
        )  # fmt: skip
        predates = self._tracker.began + FIRST_READS_US
        return tuple(
            replace(finding, since=0)
            if finding.since <= predates or finding.subcode in timed
            else finding
            for finding in findings
        ), unsettled or len(lasting) < len(duplicates) or self._copies.is_measuring
