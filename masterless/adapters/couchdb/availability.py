"""Finds the ranges that have too few usable copies. This module does no I/O.

`/_up` reports "ok" even if all other nodes are down, so availability is computed from the shard maps
and from each node's connections. Any node coordinates requests, so the result can differ by node.

A node in maintenance mode doesn't count towards a quorum. A document that is written on both sides
of a network split keeps both revisions, and has `_conflicts`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import IntEnum
from typing import Final, NamedTuple

from cluster.observe.polling.diagnoses import Diagnosis
from cluster.observe.polling.grouping import group_pairs, separate_failures, sort_nodes
from cluster.observe.rings.ring_ranges import degraded_ranges
from cluster.util.grammar import counted, joined, with_verb
from cluster.util.percentages import format_percent
from cluster.values.members import NodeId
from cluster.values.observer.findings import AlarmCode, Finding
from masterless.adapters.couchdb.cluster_state import AbsenceReason, ClusterState
from masterless.adapters.couchdb.phrases import RINGS_MAX
from masterless.adapters.couchdb.shard_maps import ShardMaps, to_ring_layout


class Severity(IntEnum):
    """What a range lacks. The most severe level comes first."""

    NO_COPY = 0
    NO_QUORUM = 1
    COPY_MISSING = 2


_FINDINGS: Final[dict[Severity, tuple[AlarmCode, str, str]]] = {
    Severity.NO_COPY: ("queries-refused", "no-live-copy", "Requests fail"),
    Severity.NO_QUORUM: ("too-few-owners", "below-quorum", "Quorum fails"),
    Severity.COPY_MISSING: ("copies-missing", "copies-down", "A copy is missing"),
}
"""The code, the subcode and the effect on clients of each severity."""
_PREDICATES: Final[dict[AbsenceReason, tuple[str, str]]] = {
    "down": ("is down", "are down"),
    "unreachable": ("is down or cut off", "are down or cut off"),
    "hung": ("doesn't respond", "don't respond"),
    "removed": ("was removed from _nodes", "were removed from _nodes"),
    "maintenance": ("is in maintenance mode", "are in maintenance mode"),
}


class ReplicaShortage(NamedTuple):
    """A summary of the ranges that have too few usable copies."""

    level: Severity
    rings: tuple[str, ...]
    """One database for each affected placement. User databases come first, and among them the one
    with the largest affected part.
    """
    fraction: float
    """The affected part of the first database in `rings`."""
    databases: int
    failed_owners: frozenset[frozenset[NodeId]]
    """The unusable owners of each affected range, in all databases."""

    @property
    def owners(self) -> frozenset[NodeId]:
        return frozenset[NodeId]().union(*self.failed_owners)

    @property
    def percent_text(self) -> str:
        """A phrase such as "50% of database shop". A part is never rounded to 0% or 100%."""
        return f"{format_percent(self.fraction)} of database {self.rings[0]}"

    @property
    def affected_data_text(self) -> str:
        """The phrase from `share`, followed by the number of other affected databases."""
        others = counted(self.databases - 1, "other database")
        return (
            f"{self.percent_text} and parts of {others}"
            if self.databases > 1
            else self.percent_text
        )

    @property
    def short_affected_data_text(self) -> str:
        """A short phrase that still covers all affected databases."""
        return f"parts of {self.databases:,} databases" if self.databases > 1 else self.percent_text


def find_replica_shortage(
    maps: ShardMaps, unusable: frozenset[NodeId], min_severity: Severity
) -> ReplicaShortage | None:
    """Summarize the ranges that are at `min_severity` or worse without the nodes in `unusable`. Return
    None if there are no such ranges.
    """
    affected: list[ReplicaShortage] = []
    for placement, names in maps.databases_by_placement.items():
        layout = to_ring_layout(placement)
        if not layout.members or (min_severity and unusable.isdisjoint(layout.members)):
            continue
        needed = (1, layout.quorum, layout.replicas)[min_severity]
        _, fraction, failed = degraded_ranges(layout, unusable, needed)
        if fraction:
            affected.append(
                ReplicaShortage(min_severity, (names[0],), fraction, len(names), failed)
            )
    if not affected:
        return None
    affected.sort(key=lambda s: (s.rings[0].startswith("_"), -s.fraction, s.rings))
    return affected[0]._replace(
        rings=tuple(each.rings[0] for each in affected[:RINGS_MAX]),
        databases=sum(each.databases for each in affected),
        failed_owners=frozenset(nodes for each in affected for nodes in each.failed_owners),
    )


class _View(NamedTuple):
    """The nodes that can use the same copies, with their shard maps and the owners that they lack."""

    observers: list[NodeId]
    maps: ShardMaps
    absent: Mapping[NodeId, AbsenceReason]


class _PartitionSide(NamedTuple):
    """A view, and the most severe shortage that one failure causes for its clients."""

    view: _View
    shortage: ReplicaShortage

    @property
    def severity_and_percent(self) -> tuple[Severity, str]:
        return self.shortage.level, self.shortage.percent_text


def check_availability(state: ClusterState) -> list[Finding]:
    """Return a finding for the most severe shortage of each failure, starting with the worst."""
    views = list(_distinct_views(state))
    # A range that has no owner is unavailable without any failure.
    failures = _separate_failures(state, views) or [frozenset[NodeId]()]
    affected = [sides for failed in failures if (sides := _affected_sides(state, views, failed))]
    affected.sort(key=lambda sides: _severity_sort_key(sides[0]))
    return list(dict.fromkeys(_shortage_finding(state, sides) for sides in affected))


def _distinct_views(state: ClusterState) -> Iterator[_View]:
    owners = state.maps.copy_counts
    observers_by_reasons = group_pairs(
        (tuple(state.absence_reason(reply, owner) for owner in owners), name)
        for name, reply in state.replies.items()
    )
    for reasons, observers in observers_by_reasons.items():
        maps = max((state.replies[n].maps for n in observers), key=lambda m: len(m.by_database))
        yield _View(
            observers, maps, {n: why for n, why in zip(owners, reasons, strict=True) if why}
        )


def _separate_failures(state: ClusterState, views: list[_View]) -> list[frozenset[NodeId]]:
    """Return the nodes of each failure. All sides of a network split belong to one failure."""
    split = frozenset(n for v in views for n, why in v.absent.items() if why == "disconnected")
    by_range = {split}
    for view in views:
        if shortage := find_replica_shortage(view.maps, frozenset(view.absent), Severity.NO_QUORUM):
            by_range |= shortage.failed_owners
    outages = separate_failures(by_range)
    remaining = frozenset(state.down).difference(*outages)
    shortage = find_replica_shortage(state.maps, remaining, Severity.COPY_MISSING)
    return outages + separate_failures(shortage.failed_owners if shortage else ())


def _affected_sides(
    state: ClusterState, views: list[_View], failed: frozenset[NodeId]
) -> list[_PartitionSide]:
    """Return the sides that have a shortage because of one failure, the most severe one first."""
    sides: list[_PartitionSide] = []
    for view in views:
        absent = failed.intersection(view.absent)
        for level in Severity:
            # While a quorum remains, the other kinds of absence have findings of their own.
            unusable = absent if level < Severity.COPY_MISSING else absent.intersection(state.down)
            if shortage := find_replica_shortage(view.maps, unusable, level):
                sides.append(_PartitionSide(view, shortage))
                break
    return sorted(sides, key=_severity_sort_key)


def _severity_sort_key(side: _PartitionSide) -> tuple[Severity, float, int]:
    return side.shortage.level, -side.shortage.fraction, -len(side.view.observers)


def _shortage_finding(state: ClusterState, sides: list[_PartitionSide]) -> Finding:
    view, shortage = worst = sides[0]
    alike = [side for side in sides if side.severity_and_percent == worst.severity_and_percent]
    shortage = shortage._replace(databases=max(side.shortage.databases for side in alike))
    nodes = sort_nodes(shortage.owners)
    observers = sort_nodes(name for side in alike for name in side.view.observers)
    is_local = shortage.level < Severity.COPY_MISSING and len(observers) < len(state.replies)
    hangs = any(view.absent[name] == "hung" for name in nodes)
    effect = _describe_client_impact(shortage.level, requests_hang=hangs)
    where = f" on {joined(observers)}" if is_local else ""
    short_where = f" on {joined(observers, 1)}" if is_local else ""
    reason = cause = _describe_absence(nodes, view.absent)
    if shortage.level is Severity.NO_QUORUM:
        cause += ", so requests can hang" if hangs else ", so writes return 202"
    others = (s for s in sides if s not in alike and s.shortage.level < Severity.COPY_MISSING)
    if other := max(others, key=lambda side: len(side.view.observers), default=None):
        other_effect = _describe_client_impact(other.shortage.level, requests_hang=hangs).lower()
        cause += (
            f"; on {joined(other.view.observers)}, {other_effect} for {other.shortage.percent_text}"
        )
    code, subcode, _ = _FINDINGS[shortage.level]
    return Finding(
        code, f"{effect}{where} for {shortage.affected_data_text}", cause, nodes,
        next_step="" if nodes else f"correct /_node/_local/_dbs/{shortage.rings[0]}",
        short=f"{effect}{short_where} for {shortage.short_affected_data_text}", short_cause=reason,
        subcode=subcode, rings=shortage.rings, out_of_service=state.in_maintenance,
    )  # fmt: skip


def _describe_client_impact(level: Severity, *, requests_hang: bool) -> str:
    return "Requests hang" if requests_hang and level is Severity.NO_COPY else _FINDINGS[level][2]


def _describe_absence(nodes: tuple[NodeId, ...], absent: Mapping[NodeId, AbsenceReason]) -> str:
    clauses = [
        with_verb(names, *predicates)
        for absence, predicates in _PREDICATES.items()
        if (names := [name for name in nodes if absent[name] == absence])
    ]
    if any(absent[name] == "disconnected" for name in nodes):
        clauses.append("the cluster is split")
    return ", and ".join(clauses) or "the shard map assigns that part to no node"


DIAGNOSES: Final = (
    Diagnosis(
        "queries-refused", ("no-live-copy",), "affected", "Some shards have no available copy."
    ),
    Diagnosis(
        "too-few-owners",
        ("below-quorum",),
        "at-risk",
        "Some shards have fewer available copies than a quorum.",
    ),
    Diagnosis(
        "copies-missing",
        ("copies-down",),
        "at-risk",
        "Some shards lack a copy, but have a quorum.",
    ),
)
