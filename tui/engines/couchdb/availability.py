"""Finds the ranges that have too few usable copies. This module does no I/O.

`/_up` reports "ok" even if all other nodes are down, so availability is computed from the shard maps
and from each node's connections. Any node coordinates requests, so the result can differ by node.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import IntEnum
from typing import Final, NamedTuple

from cluster.analysis.percentages import format_percent
from cluster.values.findings import AlarmCode, Finding
from cluster.values.members import NodeId
from tui.engines.couchdb.cluster_state import AbsenceReason, ClusterState
from tui.engines.couchdb.phrases import RINGS_MAX, name_or_count
from tui.engines.couchdb.replies import NodeReply
from tui.engines.couchdb.shard_maps import ShardMaps, to_ring_layout
from tui.engines.grouping import sort_nodes
from tui.view.format import counted, joined, with_verb
from tui.view.ring_ranges import degraded_count_share_and_owners


class Severity(IntEnum):
    """What a range lacks. The most severe level comes first."""

    NO_COPY = 0
    NO_QUORUM = 1
    COPY_MISSING = 2


_CODES: Final[dict[Severity, tuple[AlarmCode, str]]] = {
    Severity.NO_COPY: ("queries-refused", "no-live-copy"),
    Severity.NO_QUORUM: ("too-few-owners", "below-quorum"),
    Severity.COPY_MISSING: ("copies-missing", "copies-down"),
}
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
    owners: frozenset[NodeId]
    """The unusable owners of the affected ranges, in all databases."""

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
        _, fraction, owners = degraded_count_share_and_owners(layout, unusable, needed)
        if fraction:
            affected.append(
                ReplicaShortage(min_severity, (names[0],), fraction, len(names), owners & unusable)
            )
    if not affected:
        return None
    affected.sort(key=lambda s: (s.rings[0].startswith("_"), -s.fraction, s.rings))
    return affected[0]._replace(
        rings=tuple(each.rings[0] for each in affected[:RINGS_MAX]),
        databases=sum(each.databases for each in affected),
        owners=frozenset[NodeId]().union(*(each.owners for each in affected)),
    )


class _PartitionSide(NamedTuple):
    """The nodes that can use the same copies, and the most severe shortage of their clients."""

    observers: tuple[NodeId, ...]
    absent: Mapping[NodeId, AbsenceReason]
    shortage: ReplicaShortage

    @property
    def severity_and_percent(self) -> tuple[Severity, str]:
        return self.shortage.level, self.shortage.percent_text


def _sides_lacking_replicas(state: ClusterState) -> list[_PartitionSide]:
    """Return the sides that have a shortage, with the most severe shortage first."""
    views: dict[frozenset[tuple[NodeId, AbsenceReason]], list[NodeReply]] = {}
    for reply in state.replies.values():
        reasons = ((owner, state.absence_reason(reply, owner)) for owner in state.maps.copy_counts)
        views.setdefault(frozenset((n, why) for n, why in reasons if why), []).append(reply)
    sides: list[_PartitionSide] = []
    for view, observers in views.items():
        maps = max((reply.maps for reply in observers), key=lambda m: len(m.by_database))
        for level in Severity:
            # While a quorum remains, the other kinds of absence have findings of their own.
            absent: dict[NodeId, AbsenceReason] = {
                n: why for n, why in view if level < Severity.COPY_MISSING or n in state.down
            }
            if shortage := find_replica_shortage(maps, frozenset(absent), level):
                sides.append(
                    _PartitionSide(sort_nodes(r.name for r in observers), absent, shortage)
                )
                break
    return sorted(sides, key=lambda s: (s.shortage.level, -s.shortage.fraction, -len(s.observers)))


def check_availability(state: ClusterState) -> Finding | None:
    """Return a finding for the most severe shortage that affects the clients of any node, or None
    if there is no shortage.
    """
    sides = _sides_lacking_replicas(state)
    if not sides:
        return None
    worst = sides[0]
    shortage, alike = (
        worst.shortage,
        [side for side in sides if side.severity_and_percent == worst.severity_and_percent],
    )
    if len({side.shortage.databases for side in alike}) > 1:
        shortage = shortage._replace(databases=max(side.shortage.databases for side in alike))
    nodes, observers = (
        sort_nodes(shortage.owners),
        sort_nodes(n for s in alike for n in s.observers),
    )
    is_local = shortage.level < Severity.COPY_MISSING and len(observers) < len(state.replies)
    hangs = any(worst.absent[name] == "hung" for name in nodes)
    effect = _describe_client_impact(shortage.level, requests_hang=hangs)
    where = f" on {joined(observers)}" if is_local else ""
    short_where = f" on {name_or_count(observers)}" if is_local else ""
    reason = cause = _describe_absence(nodes, worst.absent)
    if shortage.level is Severity.NO_QUORUM:
        cause += ", so requests can hang" if hangs else ", so writes return 202"
    others = (s for s in sides if s not in alike and s.shortage.level < Severity.COPY_MISSING)
    if other := max(others, key=lambda side: len(side.observers), default=None):
        other_effect = _describe_client_impact(other.shortage.level, requests_hang=hangs).lower()
        cause += f"; on {joined(other.observers)}, {other_effect} for {other.shortage.percent_text}"
    code, subcode = _CODES[shortage.level]
    return Finding(
        code, f"{effect}{where} for {shortage.affected_data_text}", cause, nodes,
        next_step="" if nodes else f"correct /_node/_local/_dbs/{shortage.rings[0]}",
        short=f"{effect}{short_where} for {shortage.short_affected_data_text}", short_cause=reason,
        subcode=subcode, rings=shortage.rings, out_of_service=state.in_maintenance,
    )  # fmt: skip


def _describe_client_impact(level: Severity, *, requests_hang: bool) -> str:
    match level:
        case Severity.NO_COPY:
            return "Requests hang" if requests_hang else "Requests fail"
        case Severity.NO_QUORUM:
            return "Quorum fails"
        case Severity.COPY_MISSING:
            return "A copy is missing"


def _describe_absence(nodes: tuple[NodeId, ...], absent: Mapping[NodeId, AbsenceReason]) -> str:
    clauses = [
        with_verb(names, *predicates)
        for absence, predicates in _PREDICATES.items()
        if (names := [name for name in nodes if absent[name] == absence])
    ]
    if any(absent[name] == "disconnected" for name in nodes):
        clauses.append("the cluster is split")
    return ", and ".join(clauses) or "the shard map assigns that part to no node"
