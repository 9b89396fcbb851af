"""Snapshots of a node's state, and its periodic metrics reports.

The totals are exact regardless of tracing. Each component reports its own individual events.
"""

from __future__ import annotations

from typing import Protocol, TypeVar

from msgspec import Struct, field
from msgspec.structs import replace

from cluster.config import SECOND, Config
from cluster.facts.node import MessageDropped, MetricsReported, NodeStarted, SnapshotTaken
from cluster.node.availability import AvailabilityCheck
from cluster.node.rooms.service import RoomService
from cluster.node.streams.topics import Topics
from cluster.protocol.effects import Records
from cluster.protocol.inputs import (
    PacketRejected,
    Persisted,
    PersistRefused,
    ProcessMeasured,
    RequestRefused,
)
from cluster.protocol.membership.identity import format_cluster_name
from cluster.protocol.membership.membership import Membership
from cluster.protocol.membership.protocols import PeerProtocols
from cluster.protocol.outbox import Outbox
from cluster.protocol.store.antientropy import AntiEntropy
from cluster.protocol.store.coordinator import Coordinator
from cluster.protocol.store.drain import Drain
from cluster.protocol.store.hints import Hints
from cluster.protocol.store.listing import KeyLister
from cluster.protocol.store.placement import Placement
from cluster.protocol.store.transfer import Transfers
from cluster.values.faults import FaultKind
from cluster.values.figures import ReportedFigures
from cluster.values.request_counts import RecentIntervals, RequestCounter
from cluster.values.snapshot import LostPartitions, OperationRates, TreeComparison
from cluster.version import VERSION

REFUSALS_MAX = 64
OTHER_SECRETS_MAX = 64
REFUSAL_REPORT_DELAY_US = 2 * SECOND
REFUSAL_REPEAT_US = 600 * SECOND
DROPS_REPORTED_PER_PERIOD = 5
"""Maximum number of dropped packets that are reported individually per metrics interval."""
_Report = TypeVar("_Report", bound=SnapshotTaken | MetricsReported)


class ReportSources(Protocol):
    """The public components of `Node` that supply data for its reports, by their attribute names."""

    members: Membership
    placement: Placement
    hints: Hints
    coordinator: Coordinator
    transfers: Transfers
    drain: Drain
    antientropy: AntiEntropy
    rooms: RoomService
    topics: Topics
    lister: KeyLister


class NodeStatusReporter(Struct):
    """A node's running totals, from which it builds snapshots and metrics reports."""

    out: Outbox
    config: Config
    sources: ReportSources
    records: Records
    protocols: PeerProtocols
    availability: AvailabilityCheck
    pid: int = 0
    started_at: int = 0
    measured: ProcessMeasured = field(default_factory=lambda: ProcessMeasured(0, 0))
    faults: tuple[str, ...] = ()
    disk_error: str = ""
    corrupt_entries: int = 0
    bytes_in: int = 0
    metrics_reported_at: int = 0
    dropped: dict[str, int] = field(default_factory=dict[str, int])
    refusals: dict[str, int] = field(default_factory=dict[str, int])
    """For each message that rejects another cluster's node, the time when it may next be reported.
    """
    other_secrets: dict[str, int] = field(default_factory=dict[str, int])
    """Time at which each address last used a different secret, with the most recent entry last."""
    operations: RecentIntervals = field(default_factory=lambda: RecentIntervals(SECOND))
    disk_full: bool = False
    """Whether `disk_error` reports a full disk."""
    disk_cause: str = ""
    """The short cause of `disk_error`, without advice."""
    link_faults: dict[FaultKind, int] = field(default_factory=dict[FaultKind, int])
    healed_faults: dict[FaultKind, int] = field(default_factory=dict[FaultKind, int])
    restored_keys: int = 0
    restarts: int | None = None

    def __post_init__(self) -> None:
        self.operations = RecentIntervals(self.config.observe.metrics_period_us)

    def set_disk_error(
        self, message: str, event: Persisted | PersistRefused | ProcessMeasured
    ) -> None:
        self.out.has_disk_error = bool(message)
        self.disk_error, self.disk_full, self.disk_cause = (
            message,
            event.disk_full,
            event.disk_cause,
        )

    def record_start(self, pid: int, restarts: int | None) -> None:
        self.pid = pid
        self.restarts = restarts
        self.started_at = self.metrics_reported_at = self.out.now

    def _has_returned_empty(self) -> bool:
        """Return whether this node has replaced its disk with one that had no keys, unlike a copy."""
        return self.sources.members.returned_empty and not self.restored_keys

    def emit_start(self, restored_keys: int) -> None:
        self.restored_keys = restored_keys
        self.out.emit(NodeStarted(self.config.profile, self.pid, restored_keys))

    def count_refused_request(self, event: RequestRefused) -> None:
        self.out.count_error(event.service, event.code, event.key)

    def count_dropped_packet(self, event: PacketRejected) -> None:
        """Count a dropped packet. Only the first few drops in each metrics interval are also
        reported as events.
        """
        drop = MessageDropped(event.reason, event.peer[:128], event.detail[:256], event.code)
        if drop.is_secret_mismatch:
            self.other_secrets.pop(drop.peer, None)
            if len(self.other_secrets) >= OTHER_SECRETS_MAX:
                del self.other_secrets[next(iter(self.other_secrets))]
            self.other_secrets[drop.peer] = self.out.now
        count = self.dropped.get(event.reason, 0) + 1
        self.dropped[event.reason] = count
        if count <= DROPS_REPORTED_PER_PERIOD and (
            event.reason != "foreign" or self._should_report_rejection(event.detail)
        ):
            self.out.emit(drop)

    def _should_report_rejection(self, message: str) -> bool:
        """Return whether to report that this node is rejecting a peer's packets.

        A rejection is reported only if it has lasted for a while and wasn't reported recently.
        Short rejections are normal, because members reject a new node until they learn of it. In
        contrast, a node of another cluster keeps retrying indefinitely.
        """
        due = self.refusals.get(message)
        if due is None:
            if len(self.refusals) >= REFUSALS_MAX:
                del self.refusals[next(iter(self.refusals))]
            self.refusals[message] = self.out.now + REFUSAL_REPORT_DELAY_US
            return False
        if self.out.now < due:
            return False
        self.refusals[message] = self.out.now + REFUSAL_REPEAT_US
        return True

    def _count_owned_keys(self) -> int:
        partitions = self.sources.placement.owned_partitions()
        if self.sources.members.options.differs_from_cluster:
            # Its ring is wrong, and might omit the only replica of a key.
            partitions = tuple(range(self.config.ring.partitions))
        return sum(map(self.records.keys, partitions))

    def _merkle_comparisons(self) -> tuple[TreeComparison, ...]:
        """Return the latest results of comparing Merkle trees with peers. The result is empty in
        architectures where replicas copy a master.
        """
        merges = self.sources.coordinator.policy.merges
        return self.sources.antientropy.latest_comparisons() if merges else ()

    def _lost_partitions(self) -> tuple[LostPartitions, ...] | None:
        """Return the partitions that lack their data, or None if every node has every partition."""
        losses = self.sources.transfers.losses
        if self.config.architecture.kind in ("failover", "majority") and not losses.records:
            return None
        return losses.status_rows()

    def _count_damaged_partitions(self) -> int:
        """Count the partitions with a corrupt record, including one that a stale replica might have
        replaced.
        """
        transfers = self.sources.transfers
        unverified = transfers.source.damaged.union(transfers.corrupt_copies.relied_on)
        return len(unverified | self.sources.lister.damaged_partitions())

    def _figures(self) -> ReportedFigures:
        """Return the node's current figures. Every periodic report calls this, so it must be cheap."""
        return ReportedFigures(
            availability=self.availability.report(self.measured),
        )

    def _with_shared_fields(self, report: _Report) -> _Report:
        """Return the report with the optional fields that snapshots and metrics reports share."""
        out, sources, measured = self.out, self.sources, self.measured
        return replace(
            report,
            trees=self._merkle_comparisons(),
            room_code=sources.rooms.loaded_code_summary(),
            disk_error=self.disk_error,
            disk_full=self.disk_full,
            disk_cause=self.disk_cause,
            disk_usage=measured.disk_usage,
            protection=measured.protection,
            new_disks=sources.members.replaced.member_names(),
            unproven=len(sources.transfers.unproven),
            recent=self.operations.summarize(out.now),
            path_problems=measured.path_problems,
            voting=sources.coordinator.policy.voting_state(),
            lost_partitions=self._lost_partitions(),
            other_clusters=sources.members.other_clusters.status_rows(),
            discarded_writes=sources.coordinator.policy.discarded_writes(),
            blocked_keys=sources.coordinator.policy.blocked_keys(),
            repeated_restarts=sources.members.restarts.status_rows(out.now),
            returned_empty=self._has_returned_empty(),
            held_timers=out.hold.timers,
            hold_expired_at=out.hold.expired_at,
            cluster_options=sources.members.options.cluster_options,
            has_wrong_options=sources.members.options.differs_from_cluster,
            awaited_members=sources.coordinator.admission.awaited_members(),
            rejoin_wait=sources.coordinator.admission.describe_wait(),
            refused_nodes=self.protocols.refused_nodes(),
            unseen_members=sources.coordinator.reads.unseen_members(),
            damaged_partitions=self._count_damaged_partitions(),
            figures=self._figures(),
        )

    def snapshot(self) -> SnapshotTaken:
        """Return a snapshot of the node's complete state."""
        sources = self.sources
        own = sources.members.own_record
        snapshot = SnapshotTaken(
            name=own.name,
            incarnation=own.incarnation,
            profile=self.config.profile,
            pid=self.pid,
            gossip=own.gossip,
            http_address=own.http_address,
            started_at=self.started_at,
            write_quorum=self.config.data.write_quorum,
            read_quorum=self.config.data.read_quorum,
            members=sources.members.known_members(),
            ring=sources.placement.ring_table(),
            keys=self._count_owned_keys(),
            receiving=sources.transfers.incomplete_partitions(),
            hints=sources.hints.counts_by_target(),
            faults=self.faults,
            link_faults=dict(self.link_faults),
            healed_faults=dict(self.healed_faults),
            faults_allowed=self.config.faults_allowed,
            transfers=sources.transfers.status_rows(),
            drain=sources.drain.progress(),
            architecture=self.config.architecture.kind,
            followed_master=sources.coordinator.policy.rule(),
            rooms=tuple(sources.rooms.status_rows()),
            keys_by_partition=tuple(map(self.records.keys, range(self.config.ring.partitions))),
            cluster=format_cluster_name(self.config.cluster, self.out.identity),
            other_secrets=dict(self.other_secrets),
            clock_step_us=self.measured.clock_step_us,
            is_joining=sources.members.is_joining,
            restored_keys=self.restored_keys,
            links=sources.members.links,
            replicas=self.config.ring.replicas,
            options_differ=sources.members.options.has_differing_peer()
            or sources.members.options.differs_from_cluster,
            options_error=sources.members.options.error(),
            version=VERSION,
            restarts=self.restarts,
            founders=self.config.architecture.founders,
        )
        return self._with_shared_fields(snapshot)

    def _take_operation_rates(self) -> OperationRates:
        rates = self.sources.coordinator.operations.latencies.take_interval_rates()
        counter, self.out.requests = self.out.requests, RequestCounter()
        as_replica, self.out.replica_operations = self.out.replica_operations, 0
        rates = replace(
            rates,
            valid=counter.valid_requests("keys"),
            errors=counter.errors_by_class(),
            as_replica=as_replica,
        )
        self.operations.add_requests(self.out.now, rates, counter)
        return rates

    def emit_metrics(self) -> None:
        """Emit the metrics report for the current interval, and start the next interval."""
        out, sources, measured = self.out, self.sources, self.measured
        out.set_timer(("pulse",), out.now + self.config.observe.metrics_period_us)
        round_trips = sources.members.take_round_trips_us()
        self.operations.add_delays(measured.lag_us, measured.commit_us, round_trips.values())
        report = MetricsReported(
            interval_us=out.now - self.metrics_reported_at,
            incarnation=sources.members.own_record.incarnation,
            rates=self._take_operation_rates(),
            sent=dict(out.sent),
            received=dict(out.received),
            dropped=self.dropped,
            bytes_out=measured.bytes_out,
            bytes_in=self.bytes_in,
            untraced=out.untraced,
            keys=self._count_owned_keys(),
            receiving=len(sources.transfers.receiving),
            hints=sources.hints.counts_by_target(),
            last_contact=dict(sources.members.last_heard),
            view=sources.members.digest(),
            ring=sources.placement.ring.digest,
            lag_us=measured.lag_us,
            resident_bytes=measured.resident_bytes,
            health=sources.members.health.score,
            corrupt_entries=self.corrupt_entries,
            queue=sources.coordinator.policy.queued(),
            delivered=out.delivered,
            rooms=sources.rooms.take_metrics(),
            topics=sources.topics.subscribers.topic_metrics(out.published, measured.missed),
            bytes_by_kind=measured.bytes_by_kind,
            round_trips=round_trips,
            disk_bytes=measured.disk_bytes,
            options_warning=out.options_warning,
        )
        report = self._with_shared_fields(report)
        out.emit(report)
        out.options_warning = ""
        sources.members.links = sources.members.links.after_report(report, out.now)
        out.sent.clear()
        out.received.clear()
        self.dropped = {}
        out.untraced = out.delivered = out.published = self.bytes_in = 0
        self.metrics_reported_at = out.now
