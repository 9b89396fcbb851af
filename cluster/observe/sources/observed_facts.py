"""Converts the groups, rings, traffic and named processes in polls into facts.

The reports of all nodes are merged into one cluster-wide value per topic. A fact is produced only
when that value changes. Every value has a bounded size, and the entries with problems are kept.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterable
from typing import Final, NamedTuple, TypeVar

from msgspec.structs import replace

from cluster.facts.envelope import Payload
from cluster.facts.observer import (
    ChecksSkipped,
    EvidenceObserved,
    GroupsObserved,
    NamesObserved,
    RecoveryObserved,
    RingsObserved,
    TrafficObserved,
)
from cluster.observe.polling.grouping import group_pairs
from cluster.observe.polling.poll import Poll, PolledNode
from cluster.observe.rings.ring_ranges import degraded_ranges
from cluster.observe.sources.recovery_tracker import RecoveryTracker, down_nodes
from cluster.observe.sources.sanitize import (
    FUNCTION_MAX,
    clamp_count,
    safe_name,
    safe_text,
    sanitize_evidence,
    sanitize_group_view,
    sanitize_named_process,
    sanitize_ring_layout,
    sanitize_skipped_check,
)
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.observed import (
    NOT_REPORTED,
    GroupOpinion,
    GroupView,
    LinkTraffic,
    NamedProcess,
    ObservedGroup,
    ObservedRing,
    PeerTraffic,
    RingLayout,
    RingOpinion,
)
from cluster.values.snapshot import SystemTraits

GROUPS_MAX: Final = 64
RINGS_MAX: Final = 32
"""Maximum number of distinct rings. Rings with equal layouts count as one."""
RING_NAMES_MAX: Final = 100
"""Maximum number of names that are kept for rings with equal layouts."""
LINKS_MAX: Final = 1_024
NAMES_MAX: Final = 5_000
"""Maximum number of named processes that are listed. Further processes are only counted."""
CHECKS_MAX: Final = 20
RATE_WINDOW_US: Final = 1_000_000
"""Minimum time over which a rate is measured, and between two facts about traffic."""
SLOW_NODE_US: Final = 5_000_000
"""Time for which the last report of a slow node still counts, if no request to it has failed."""

Opinion = TypeVar("Opinion", bound=Hashable)


class ObservedStateDiffer:
    """A change detector that compares each poll with the previous one and returns fact payloads."""

    def __init__(self) -> None:
        self._reported: dict[type, Payload] = {
            GroupsObserved: GroupsObserved(()),
            RingsObserved: RingsObserved((), 0),
            TrafficObserved: TrafficObserved(()),
            ChecksSkipped: ChecksSkipped(()),
            EvidenceObserved: EvidenceObserved(None),
        }
        self._rows: dict[NodeId, tuple[int, PolledNode]] = {}
        """The latest report of each responding node, with the time of its poll."""
        self._ring_inputs: object = None
        self._meter = _TrafficMeter()
        self._traffic_at = 0
        self._raw_processes: tuple[NamedProcess, ...] = ()
        self._processes: tuple[NamedProcess, ...] = ()
        self._listed: dict[NamedProcess, None] = {}
        self._recoveries = RecoveryTracker()

    def diff(self, poll: Poll) -> list[Payload]:
        """Return the changes since the previous poll as fact payloads.

        The node names in `poll` must already be sanitized.
        """
        rows = self._latest_node_reports(poll)
        if not rows:  # The last known state remains on display, but rates and checks expire.
            return self._select_changed_payloads(
                [TrafficObserved(()), ChecksSkipped(()), EvidenceObserved(None)]
            )
        verification: list[Payload] = [
            ChecksSkipped(tuple(map(sanitize_skipped_check, poll.skipped_checks[:CHECKS_MAX]))),
            EvidenceObserved(poll.evidence and sanitize_evidence(poll.evidence)),
        ]
        if not poll.rows:  # A partial reply can end a measurement, and with it a one-shot command.
            return self._select_changed_payloads(verification) if poll.evidence else []
        latest = replace(poll, rows={row.name: row for row in rows})
        down = down_nodes(latest)
        current: list[Payload] = [GroupsObserved(_merge_membership_groups(rows)), *verification]
        ring_inputs = down, [(row.name, row.rings) for row in rows if row.rings]
        if ring_inputs != self._ring_inputs:
            self._ring_inputs = ring_inputs
            traits = (poll.engine_info and poll.engine_info.traits) or SystemTraits()
            reports = [row for row in rows if row.rings]
            current.append(_merge_ring_reports(reports, down, traits.internal_prefixes))
        links = self._meter.measure(rows, poll.at)
        if poll.at - self._traffic_at >= RATE_WINDOW_US:
            current.append(TrafficObserved(links))
        changes = self._select_changed_payloads(current)
        if any(isinstance(payload, TrafficObserved) for payload in changes):
            self._traffic_at = poll.at
        changes += self._named_process_changes(poll.named_processes)
        processes = None if poll.named_processes is None else self._processes
        recoveries = self._recoveries.update(poll, down, processes, latest=latest)
        return [*changes, *map(RecoveryObserved, recoveries)]

    def _select_changed_payloads(self, latest_payloads: list[Payload]) -> list[Payload]:
        changes = [
            payload for payload in latest_payloads if payload != self._reported[type(payload)]
        ]
        self._reported |= {type(payload): payload for payload in changes}
        return changes

    def _latest_node_reports(self, poll: Poll) -> list[PolledNode]:
        """Return the latest report of each node.

        If a node is missing from the poll but isn't marked as silent, it is considered slow. Its
        previous report is reused until that report is `SLOW_NODE_US` old.
        """
        self._rows = {
            name: (at, replace(row, traffic_at=row.traffic_at or at))
            for name, (at, row) in self._rows.items()
            if name not in poll.rows and name not in poll.silent and poll.at - at < SLOW_NODE_US
        } | {name: (poll.at, row) for name, row in poll.rows.items()}
        return [self._rows[name][1] for name in sorted(self._rows, key=natural_sort_key)]

    def _named_process_changes(self, reported: tuple[NamedProcess, ...] | None) -> list[Payload]:
        if reported is None or reported == self._raw_processes:
            return []
        old_total, self._raw_processes = len(self._processes), reported
        self._processes = tuple(dict.fromkeys(map(sanitize_named_process, reported)))
        counts = Counter((process.registry, process.name) for process in self._processes)
        ranked = sorted(
            self._processes, key=lambda p: (counts[p.registry, p.name] == 1, p.registry, p.name)
        )
        before, self._listed = self._listed, dict.fromkeys(ranked[:NAMES_MAX])
        added = tuple(process for process in self._listed if process not in before)
        removed = tuple(process for process in before if process not in self._listed)
        changed = added or removed or len(ranked) != old_total
        return [NamesObserved(added, removed, len(ranked))] if changed else []


def _group_nodes_by_opinion(
    opinions: Iterable[tuple[NodeId, Opinion]],
) -> list[tuple[tuple[NodeId, ...], Opinion]]:
    """Return each distinct opinion with the nodes that hold it, most common first."""
    holders = group_pairs((opinion, name) for name, opinion in opinions)
    ranked = sorted(holders.items(), key=lambda item: -len(item[1]))
    return [(tuple(names), opinion) for opinion, names in ranked]


def _merge_membership_groups(reports: list[PolledNode]) -> tuple[ObservedGroup, ...]:
    views: dict[tuple[str, str], list[tuple[NodeId, GroupView]]] = {}
    for row in reports:
        for view in map(sanitize_group_view, row.groups):
            views.setdefault((view.kind, view.name), []).append((row.name, view))
    groups: list[ObservedGroup] = []
    for (kind, name), held in sorted(views.items()):
        opinions = (
            GroupOpinion(nodes, v.members, v.down) for nodes, v in _group_nodes_by_opinion(held)
        )
        groups.append(ObservedGroup(kind, name, tuple(opinions)))
    return tuple(sorted(groups, key=lambda group: len(group.opinions) == 1)[:GROUPS_MAX])


def _merge_ring_reports(
    reports: list[PolledNode], down: Collection[NodeId], internal_prefixes: tuple[str, ...] = ()
) -> RingsObserved:
    # Equal layouts become one object, so that the names can be grouped by identity.
    canonical: dict[RingLayout, RingLayout] = {}
    by_id: dict[int, RingLayout] = {}
    for row in reports:
        for identity, layout in {id(each): each for each in row.rings.values()}.items():
            safe = sanitize_ring_layout(layout)
            by_id[identity] = canonical.setdefault(safe, safe)
    names_by_layouts: dict[tuple[RingLayout | None, ...], list[str]] = {}
    names = sorted(
        {name for row in reports for name in row.rings},
        key=lambda name: (name.startswith(internal_prefixes), name),
    )
    for name in names:
        layouts = tuple(by_id.get(id(row.rings.get(name))) for row in reports)
        names_by_layouts.setdefault(layouts, []).append(name)
    rings: list[ObservedRing] = []
    for layouts, shared in names_by_layouts.items():
        held = list(zip((row.name for row in reports), layouts, strict=True))
        ranked = _group_nodes_by_opinion((node, each) for node, each in held if each is not None)
        opinions = tuple(RingOpinion(*opinion) for opinion in ranked)
        listed = tuple(safe_text(name, FUNCTION_MAX) for name in shared[:RING_NAMES_MAX])
        lacking = tuple(node for node, each in held if each is None)
        rings.append(ObservedRing(listed, len(shared), opinions, lacking))
    if len(rings) > RINGS_MAX:
        kept = sorted(rings, key=lambda ring: _severity_sort_key(ring, down), reverse=True)[
            :RINGS_MAX
        ]
        rings = sorted(kept, key=lambda ring: ring.names)
    return RingsObserved(tuple(rings), len(names))


def _severity_sort_key(
    ring: ObservedRing, down: Collection[NodeId]
) -> tuple[bool, bool, bool, bool, int]:
    layout = ring.layout
    lost, no_quorum, degraded = (
        degraded_ranges(layout, frozenset(down), needed).total > 0
        for needed in (1, layout.quorum, layout.replicas)
    )
    return lost, no_quorum, not ring.all_nodes_agree, degraded, ring.count


class _TrafficSnapshot(NamedTuple):
    """A snapshot of a node's traffic counters, with the rates for the interval that ended at the
    snapshot.
    """

    at: int
    counters: dict[NodeId, PeerTraffic]
    rates: dict[NodeId, tuple[float, float]]


class _TrafficMeter:
    """Computes rates from the cumulative counters of successive polls."""

    def __init__(self) -> None:
        self._readings: dict[NodeId, _TrafficSnapshot] = {}

    def measure(self, reports: list[PolledNode], time_us: int) -> tuple[LinkTraffic, ...]:
        """Return the traffic of each link. A rate is unknown until there are two readings."""
        self._readings = {
            row.name: self._take_snapshot(row, row.traffic_at or time_us) for row in reports
        }
        links: list[LinkTraffic] = []
        for row in reports:
            hints = {hint.target: hint.count for hint in row.hints if hint.count}
            rates = self._readings[row.name].rates
            for peer in sorted({*row.traffic, *hints}, key=natural_sort_key):
                queued = row.traffic.get(peer, PeerTraffic()).queued_bytes
                queued = NOT_REPORTED if queued < 0 else clamp_count(queued)
                rate = rates.get(peer, (NOT_REPORTED, NOT_REPORTED))
                links.append(
                    LinkTraffic(row.name, safe_name(peer), *rate, queued, hints.get(peer, 0))
                )
        if len(links) > LINKS_MAX:
            links.sort(key=lambda k: (k.hints, k.queued_bytes, k.bytes_per_s), reverse=True)
        return tuple(links[:LINKS_MAX])

    def _take_snapshot(self, node: PolledNode, time_us: int) -> _TrafficSnapshot:
        last = self._readings.get(node.name)
        if last is None or not last.counters or time_us < last.at:
            return _TrafficSnapshot(time_us, node.traffic, {})
        if time_us - last.at < RATE_WINDOW_US:
            return last
        seconds = (time_us - last.at) / 1e6
        rates = {
            peer: (
                _rate_per_second(old.messages_sent, new.messages_sent, seconds),
                _rate_per_second(old.bytes_sent, new.bytes_sent, seconds),
            )
            for peer, new in node.traffic.items()
            if (old := last.counters.get(peer)) is not None
        }
        return _TrafficSnapshot(time_us, node.traffic, rates)


def _rate_per_second(old: int, new: int, seconds: float) -> float:
    """Return a counter's increase per second, rounded to three significant digits.

    Return `NOT_REPORTED` if the counter was reset.
    """
    if not 0 <= old <= new:
        return NOT_REPORTED
    return float(f"{clamp_count(new - old) / seconds:.3g}")
