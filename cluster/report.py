"""Snapshots of a whole node, from which an observer starts, and its periodic totals (pulses).

Totals here are exact, whatever was traced. Ignores single events; machines state those themselves.
"""

from __future__ import annotations

from collections import deque

from msgspec import Struct, field

from cluster.config import SECOND, Config
from cluster.effects import Records
from cluster.facts import MessageDropped, PulseReported, SnapshotTaken
from cluster.inputs import ProcessMeasured, Rejected
from cluster.membership.identity import in_words
from cluster.membership.membership import Membership
from cluster.outbox import Outbox
from cluster.rooms.router import RoomService
from cluster.snapshot import OperationRates, RecentOperations, TreeComparison
from cluster.store.antientropy import AntiEntropy
from cluster.store.coordinator import Coordinator
from cluster.store.drain import Drain
from cluster.store.hints import Hints
from cluster.store.placement import Placement
from cluster.store.transfer import Transfers
from cluster.streams.topics import Topics

REFUSALS_MAX = 64
OTHER_SECRETS_MAX = 64
REFUSAL_LASTS_US = 2 * SECOND
REFUSAL_AGAIN_US = 600 * SECOND
RECENT_US = 10 * SECOND
"""The span of `RecentOperations`."""
DROPS_TOLD_PER_PULSE = 5
"""Dropped packets reported one by one; the rest are only counted."""


class ReportSources(Struct, frozen=True):
    """The parts of a node whose figures are reported."""

    members: Membership
    placement: Placement
    hints: Hints
    coordinator: Coordinator
    transfers: Transfers
    drain: Drain
    records: Records
    antientropy: AntiEntropy
    rooms: RoomService
    topics: Topics


class NodeReport(Struct):
    """The running totals of one node."""

    out: Outbox
    config: Config
    sources: ReportSources
    pid: int = 0
    started_at: int = 0
    measured: ProcessMeasured = field(default_factory=lambda: ProcessMeasured(0, 0))
    faults: tuple[str, ...] = ()
    trouble: str = ""
    rotted: int = 0
    bytes_in: int = 0
    pulsed_at: int = 0
    dropped: dict[str, int] = field(default_factory=dict[str, int])
    refusals: dict[str, int] = field(default_factory=dict[str, int])
    """When each refusal of another cluster's node is told next."""
    other_secrets: dict[str, int] = field(default_factory=dict[str, int])
    """When each address last spoke under another secret, the latest last."""
    operations: deque[tuple[int, int, int]] = field(default_factory=deque[tuple[int, int, int]])
    """Of each recent pulse that had any: when it was, how many operations ended, and how many of them failed."""
    disk_full: bool = False
    """Whether `trouble` is a full disk."""

    def boot(self, pid: int) -> None:
        self.pid = pid
        self.started_at = self.pulsed_at = self.out.now

    def reject(self, event: Rejected) -> None:
        """Count something that was not taken; tell the first few of each pulse one by one."""
        drop = MessageDropped(event.reason, event.peer[:128], event.detail[:256], event.code)
        if drop.other_secret:
            self.other_secrets.pop(drop.peer, None)
            if len(self.other_secrets) >= OTHER_SECRETS_MAX:
                del self.other_secrets[next(iter(self.other_secrets))]
            self.other_secrets[drop.peer] = self.out.now
        count = self.dropped.get(event.reason, 0) + 1
        self.dropped[event.reason] = count
        if count <= DROPS_TOLD_PER_PULSE and (
            event.reason != "foreign" or self._lasts(event.detail)
        ):
            self.out.emit(drop)

    def _lasts(self, refusal: str) -> bool:
        """Whether nodes are still refused for this after a while: then it is told, and again seldom.

        A newcomer is refused by members that have yet to hear of it; a neighbour calls for ever.
        """
        due = self.refusals.get(refusal)
        if due is None:
            if len(self.refusals) >= REFUSALS_MAX:
                del self.refusals[next(iter(self.refusals))]
            self.refusals[refusal] = self.out.now + REFUSAL_LASTS_US
            return False
        if self.out.now < due:
            return False
        self.refusals[refusal] = self.out.now + REFUSAL_AGAIN_US
        return True

    def _keys(self) -> int:
        return sum(map(self.sources.records.keys, self.sources.placement.owned()))

    def _trees(self) -> tuple[TreeComparison, ...]:
        """Nothing is compared where copies follow a master."""
        merges = self.sources.coordinator.policy.merges
        return self.sources.antientropy.table() if merges else ()

    def snapshot(self) -> SnapshotTaken:
        """The whole state, as an observer needs it."""
        sources = self.sources
        own = sources.members.own
        return SnapshotTaken(
            name=own.name,
            incarnation=own.incarnation,
            profile=self.config.profile,
            pid=self.pid,
            gossip=own.gossip,
            window=own.window,
            started_at=self.started_at,
            write_quorum=self.config.data.write_quorum,
            read_quorum=self.config.data.read_quorum,
            members=sources.members.fates(),
            ring=sources.placement.table(),
            keys=self._keys(),
            filling=sources.transfers.waiting(),
            hints=sources.hints.depths(),
            faults=self.faults,
            faults_allowed=self.config.faults_allowed,
            trouble=self.trouble,
            disk_full=self.disk_full,
            transfers=sources.transfers.rows(),
            trees=self._trees(),
            drain=sources.drain.row(),
            architecture=self.config.architecture.kind,
            rule=sources.coordinator.policy.rule(),
            rooms=tuple(sources.rooms.rows()),
            room_code=sources.rooms.code(),
            stock=tuple(map(sources.records.keys, range(self.config.ring.partitions))),
            cluster=in_words(self.config.cluster, self.out.identity),
            other_secrets=dict(self.other_secrets),
            new_disks=sources.members.replaced.names(),
            unproven=len(sources.transfers.unproven),
            recent=self._recent(),
            path_problems=self.measured.path_problems,
            voting=sources.coordinator.policy.voting_state(),
        )

    def _recent(self) -> RecentOperations:
        now, told = self.out.now, self.operations
        while told and told[0][0] <= now - RECENT_US:
            told.popleft()
        return RecentOperations(
            sum(tried for _, tried, _ in told),
            sum(failed for _, _, failed in told),
            sum(failed for at, _, failed in told if at > now - RECENT_US // 2),
        )

    def _take_rates(self) -> OperationRates:
        rates = self.sources.coordinator.operations.latencies.take()
        if tried := rates.puts + rates.gets:
            self.operations.append((self.out.now, tried, rates.failed))
        return rates

    def pulse(self) -> None:
        """State the totals of the period that ends now, and begin the next."""
        out, sources, measured = self.out, self.sources, self.measured
        out.set_timer(("pulse",), out.now + self.config.observe.pulse_period_us)
        out.emit(
            PulseReported(
                interval_us=out.now - self.pulsed_at,
                incarnation=sources.members.own.incarnation,
                rates=self._take_rates(),
                sent=out.sent,
                received=out.received,
                dropped=self.dropped,
                bytes_out=measured.bytes_out,
                bytes_in=self.bytes_in,
                untraced=out.untraced,
                keys=self._keys(),
                filling=len(sources.transfers.filling),
                hints=sources.hints.depths(),
                heard=dict(sources.members.last_heard),
                view=sources.members.digest(),
                ring=sources.placement.ring.digest,
                lag_us=measured.lag_us,
                resident_bytes=measured.resident_bytes,
                health=sources.members.health.score,
                trees=self._trees(),
                rotted=self.rotted,
                queue=sources.coordinator.policy.queued(),
                delivered=out.delivered,
                rooms=sources.rooms.tally(),
                room_code=sources.rooms.code(),
                topics=sources.topics.subscribers.tally(out.published, measured.missed),
                weights=measured.weights,
                round_trips=sources.members.take_round_trips(),
                disk_bytes=measured.disk_bytes,
                trouble=self.trouble,
                disk_full=self.disk_full,
                new_disks=sources.members.replaced.names(),
                unproven=len(sources.transfers.unproven),
                recent=self._recent(),
                path_problems=measured.path_problems,
                voting=sources.coordinator.policy.voting_state(),
            )
        )
        out.sent, out.received, self.dropped = {}, {}, {}
        out.untraced = out.delivered = out.published = self.bytes_in = 0
        self.pulsed_at = out.now
