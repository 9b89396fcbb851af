"""Health checks for a Redis cluster, which decide whether clients are served and explain why not.

`RedisHealthChecker` takes the replies of one poll and returns findings, most severe first. It checks:

- node states and `cluster_state`, for rejected queries and possible failovers;
- slot tables, for slots with two masters or none, and for stuck migrations;
- the masters' `INFO`, for rejected writes (MISCONF, OOM, NOREPLICAS) and paused writes;
- key counts before and after a restart, for lost data;
- replication links and offsets, for slots with only one current copy.

A condition that a healthy cluster also shows briefly, such as a connecting replica, is reported
only if it persists. Until then, the result is marked as unsettled.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from cluster.config import TimeUs
from cluster.observe.polling.findings import CandidateFinding, FindingDebouncer, IsUnsettled
from cluster.values.members import NodeId
from cluster.values.observer.evidence import Evidence
from cluster.values.observer.findings import Finding
from cluster.values.observer.observed import SkippedCheck
from masterless.adapters.redis.health.combiner import ReplyCombiner
from masterless.adapters.redis.health.evidence import (
    collect_health_evidence,
    nodes_without_persistence,
    skipped_failover_checks,
)
from masterless.adapters.redis.health.extensions import ExtensionTracker
from masterless.adapters.redis.health.loss_tracker import KeyLossTracker
from masterless.adapters.redis.health.membership import check_blocked_buses, check_stale_entries
from masterless.adapters.redis.health.migrations import MigrationTracker, has_resharded
from masterless.adapters.redis.health.offsets import OffsetTracker
from masterless.adapters.redis.health.ownership import check_disputed_slots, check_two_clusters
from masterless.adapters.redis.health.queries import (
    check_rejected_queries,
    check_unresponsive_masters,
)
from masterless.adapters.redis.health.reconnects import ReconnectTracker
from masterless.adapters.redis.health.rejections import (
    PermissionErrorTracker,
    WriteErrorTracker,
    check_client_buffers,
    check_paused_writes,
    check_redirects,
    check_write_permissions,
)
from masterless.adapters.redis.health.replicas import check_replicas, check_storage
from masterless.adapters.redis.health.resync import ResyncLoopTracker
from masterless.adapters.redis.replies import may_be_write_paused
from masterless.adapters.redis.slots import NodeReplies, Outage, PollResult

COUNTED_US: Final = 1_500_000
"""Time within which all counters are refreshed."""


class RedisHealthChecker:
    """The health checks for a Redis Cluster. Each check that compares successive polls keeps its own
    state.
    """

    def __init__(self) -> None:
        self._findings = FindingDebouncer()
        self._combiner = ReplyCombiner()
        self._permissions = PermissionErrorTracker()
        self._writes = WriteErrorTracker()
        self._extensions = ExtensionTracker()
        self._losses = KeyLossTracker()
        self._migrations = MigrationTracker()
        self._reconnects = ReconnectTracker()
        self._resync_loops = ResyncLoopTracker()
        self._volatile = frozenset[str]()
        """The IDs of the nodes without persistence."""
        self.offsets = OffsetTracker()
        self.evidence: Evidence | None = None
        """The facts that the last poll verified."""
        self.skipped_checks: tuple[SkippedCheck, ...] = ()
        """The requirements that the last poll couldn't determine."""

    @property
    def unconfirmed_findings(self) -> tuple[Finding, ...]:
        """The problems that are too recent to report. A notice already reports an idle migration."""
        return tuple(
            f for f in self._findings.pending if (f.code, f.subcode) != ("move-stuck", "idle")
        )

    def check(
        self,
        answers: Sequence[NodeReplies],
        names: Mapping[str, NodeId],
        former_masters: Mapping[str, str],
        now: TimeUs,
        outages: Mapping[str, Outage] | None = None,
        extra_findings: Sequence[CandidateFinding] = (),
    ) -> tuple[tuple[Finding, ...], IsUnsettled]:
        """Run the health checks on one poll, and return the problems found and a flag. The flag is
        true if another problem is still too recent to report.

        `former_masters` is passed to `map_dead_masters_to_successors`, and `outages` becomes `PollResult.outages`.
        `extra_findings` lists rejected queries whose cause isn't visible in the replies.
        """
        if not answers:
            self.evidence, self.skipped_checks = None, ()
            self.offsets.undecided.clear()
            return (), False
        poll = self._combiner.combine(answers, names, former_masters, now, outages or {})
        first_poll_at = self._findings.began or now
        self._reconnects.update(poll)
        self._resync_loops.update(poll, self._reconnects.masters_in_full_sync_loop(poll))
        candidates = [
            *check_rejected_queries(poll), *check_unresponsive_masters(poll), *extra_findings, *self._permissions.check(poll),
            *check_two_clusters(poll), *check_disputed_slots(poll), *self._writes.check(poll),
            *check_redirects(poll), *check_write_permissions(poll),
            *check_paused_writes(poll), *self._losses.check(poll, first_poll_at),
            *self._migrations.check(poll, first_poll_at), *self._resync_loops.check(poll),
            *check_replicas(poll, self._resync_loops.looping), *check_storage(poll),
            *check_blocked_buses(poll), *check_client_buffers(poll), *self._extensions.check(poll),
        ]  # fmt: skip
        explained = {name for candidate in candidates for name in candidate.finding.nodes}
        candidates += check_stale_entries(poll, explained)
        candidates += self._reconnects.check(poll, self._resync_loops.looping)
        findings, unsettled = self._findings.update(candidates, now)
        self.offsets.update(poll)
        unsettled |= bool(self.offsets.undecided)
        self._volatile = nodes_without_persistence(poll, self._volatile)
        self.evidence = collect_health_evidence(
            poll, (each.finding for each in candidates), self.offsets.replicas, self._volatile
        )
        self.skipped_checks = tuple(skipped_failover_checks(poll))
        if now - first_poll_at < COUNTED_US:
            is_moving = any(finding.code == "slots-moving" for finding in findings)
            might_move = not is_moving and any(map(has_resharded, poll.answers.values()))
            unsettled = unsettled or might_move or self._has_rejected_writes(poll)
        return findings, unsettled

    def _has_rejected_writes(self, poll: PollResult) -> bool:
        """Return whether a master has rejected or paused writes before, and might still do so.

        A one-shot command then keeps polling, because a client's retry would show up in the next
        counters.
        """
        return any(
            any(self._writes.counts[id_].values())
            or id_ in self._permissions.counts
            or ("cmdstat_client|pause" in answer.info and may_be_write_paused(answer.info, {}))
            for id_, answer in poll.answers.items()
            if answer.own_entry.slots
        )
