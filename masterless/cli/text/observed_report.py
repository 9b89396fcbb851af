"""Text and JSON output for an external system's groups, named rings, traffic and named processes.

Scripts depend on the field names of the JSON output. Node names are never abbreviated.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from cluster.observe.polling.grouping import group_pairs
from cluster.observe.rings.ring_ranges import fraction_with_different_owners, ownership_fractions
from cluster.observe.state.observed import (
    NOT_INSPECTED,
    format_count,
    list_named_processes,
    plural,
    ring_agreement_text,
    ring_availability,
)
from cluster.observe.state.requirements import outdated_replicas
from cluster.observe.view.model import ClusterView
from cluster.util.grammar import counted, joined
from cluster.util.percentages import format_percent
from cluster.util.quantities import format_bytes
from cluster.values.members import NodeId, natural_sort_key
from cluster.values.observer.observed import NodeRecovery, ObservedGroup, ObservedRing, StageState

LINES_MAX: Final = 8
"""Maximum number of lines that `status` prints for each topic."""


class GroupStatus(Struct, frozen=True):
    """A group of nodes, such as a Horde registry."""

    kind: str
    name: str
    agree: bool
    members: dict[NodeId, list[NodeId]]
    """The live members according to each reporting node."""
    down: dict[NodeId, list[NodeId]]
    """The members that each reporting node lists as dead. Nodes that list none are omitted."""


class NamedRingStatus(Struct, frozen=True):
    """The status of one named ring, or of several rings that have the same layout.

    If the nodes report different layouts, the numbers describe the most common layout.
    """

    kind: str
    names: list[str]
    count: int
    ranges: int
    replicas: int
    quorum: int | None
    shares: dict[NodeId, float]
    agree: bool
    differences: dict[NodeId, float]
    """For each reporting node, the fraction of the ring to which it assigns other owners."""
    missing_on: list[NodeId]
    degraded: float
    below_quorum: float | None
    unavailable: float
    summary: str


class LinkStatus(Struct, frozen=True):
    """The traffic from one node to another. A field is None if its value wasn't measured."""

    source: NodeId
    target: NodeId
    messages_per_s: float | None
    bytes_per_s: float | None
    queued_bytes: int | None
    hints: int


class NamedProcessStatus(Struct, frozen=True):
    """A process that is registered under a cluster-wide name."""

    registry: str
    name: str
    node: NodeId
    process: str
    restarted_by: str
    duplicate: bool


class MeasuredStageStatus(Struct, frozen=True):
    """A stage of an external system's recovery."""

    label: str
    state: StageState
    detail: str
    done: int
    total: int
    unit: str
    began: int
    ended: int


class RestartStatus(Struct, frozen=True):
    """A named process that ran on a failed node."""

    registry: str
    name: str
    node: NodeId | None
    at: int


class RecoveryStatus(Struct, frozen=True):
    """The measured recovery from the latest failure of one node."""

    node: NodeId
    began: int
    measured_stages: list[MeasuredStageStatus]
    process_count: int
    restarts: list[RestartStatus]


class SkippedCheckStatus(Struct, frozen=True):
    """A health check that couldn't be performed."""

    subject: str
    reason: str
    nodes: list[NodeId]


def group_status(group: ObservedGroup) -> GroupStatus:
    held = {name: opinion for opinion in group.opinions for name in opinion.observers}
    return GroupStatus(
        group.kind,
        group.name,
        len(group.opinions) == 1,
        {name: list(opinion.members) for name, opinion in held.items()},
        {name: list(opinion.down) for name, opinion in held.items() if opinion.down},
    )


def ring_status(view: ClusterView, now: int, ring: ObservedRing) -> NamedRingStatus:
    layout, terms = ring.layout, ring.layout.terms
    state = ring_availability(view, now, layout)
    parts = [
        f"{format_count(len(layout.ends), terms.range)} with {format_count(layout.replicas, terms.replica)} each",
        ring_agreement_text(ring) if state.is_known else NOT_INSPECTED,
    ]
    if layout.quorum and state.critical.ranges:
        parts.append(f"{format_percent(state.critical.fraction)} below {terms.quorum}")
    if state.unserved.ranges:
        parts.append(f"{format_percent(state.unserved.fraction)} with no {terms.replica} up")
    if state.degraded.ranges:
        parts.append(f"{format_percent(state.degraded.fraction)} with {plural(terms.replica)} down")
    if state.side and len(parts) > 2:
        parts[-1] += f" in the worst view ({joined(state.side)})"
    if outdated := outdated_replicas(view).keys() & layout.members:
        parts.append(f"{format_count(len(outdated), 'node')} with outdated data")
    return NamedRingStatus(
        kind=terms.ring,
        names=list(ring.names),
        count=ring.count,
        ranges=len(layout.ends),
        replicas=layout.replicas,
        quorum=layout.quorum or None,
        shares=ownership_fractions(layout),
        agree=ring.all_nodes_agree,
        differences={
            name: fraction
            for opinion in ring.opinions
            for fraction in [
                0.0
                if opinion.layout is layout
                else fraction_with_different_owners(layout, opinion.layout)
            ]
            for name in opinion.observers
        },
        missing_on=list(ring.missing_on),
        degraded=state.degraded.fraction,
        below_quorum=state.critical.fraction if layout.quorum else None,
        unavailable=state.unserved.fraction,
        summary=", ".join(parts),
    )


def link_statuses(view: ClusterView) -> list[LinkStatus]:
    return [
        LinkStatus(
            link.source,
            link.target,
            link.messages_per_s if link.messages_per_s >= 0 else None,
            link.bytes_per_s if link.bytes_per_s >= 0 else None,
            link.queued_bytes if link.queued_bytes >= 0 else None,
            link.hints,
        )
        for link in view.observed.links
    ]


def process_statuses(view: ClusterView, now: int) -> list[NamedProcessStatus]:
    listing = list_named_processes(view, now)
    return [
        NamedProcessStatus(
            p.registry, p.name, p.node, p.process, p.restarted_by,
            (p.registry, p.name) in listing.duplicates and p.node not in listing.stale,
        )
        for p in listing.processes
    ]  # fmt: skip


def recovery_status(recovery: NodeRecovery) -> RecoveryStatus:
    stages = [
        MeasuredStageStatus(s.label, s.state, s.detail, s.done, s.total, s.unit, s.started_at, s.ended_at)
        for s in recovery.stages
    ]  # fmt: skip
    restarts = [RestartStatus(m.registry, m.name, m.node or None, m.at) for m in recovery.moves]
    return RecoveryStatus(recovery.subject, recovery.began, stages, recovery.processes, restarts)


# --- text ------------------------------------------------------------------------------------------


def truncate_lines(lines: list[str], item_name: str, list_command: str) -> list[str]:
    """Truncate a long list to `LINES_MAX` lines, and append a note that `list_command` lists the rest. A
    list that exceeds the limit by only one line is returned unchanged.
    """
    if len(lines) <= LINES_MAX + 1:
        return lines
    rest = counted(len(lines) - LINES_MAX, f"more {item_name}")
    return [*lines[:LINES_MAX], f"{rest}; `{list_command}` lists them"]


def format_group_summary(group: GroupStatus) -> str:
    title = f"{group.kind} {group.name}"
    views = group_pairs((tuple(members), observer) for observer, members in group.members.items())
    if group.agree:
        members = counted(len(next(iter(views))), "member")
        return f"{title}: {members}, as seen by {counted(len(group.members), 'node')}"
    if len(views) == 1:
        return f"{title}: the nodes disagree on which members are down"
    described = (
        f"{' '.join(observers)} {'sees' if len(observers) == 1 else 'see'} {counted(len(members), 'member')}"
        for members, observers in views.items()
    )
    return f"{title}: the views differ; {'; '.join(described)}"


def format_ring_summary(ring: NamedRingStatus, name: str | None = None) -> str:
    """Describe a ring. `name` is the one that the user selected among the rings with this layout."""
    more = f" and {ring.count - 1:,} more" if ring.count > 1 and not name else ""
    return f"{ring.kind} {name or ring.names[0]}{more}: {ring.summary}"


def format_link_backlogs(links: list[LinkStatus], hint_unit: str) -> Iterator[str]:
    """Yield a line for each link that has pending hints or data in its send queue."""
    for link in links:
        queue = f"{format_bytes(link.queued_bytes)} in the send queue" if link.queued_bytes else ""
        unit = hint_unit.removesuffix("s") if link.hints == 1 else hint_unit
        hints = f"{link.hints:,} pending {unit}" if link.hints else ""
        if backlog := ", ".join(filter(None, (hints, queue))):
            yield f"{link.source} to {link.target}: {backlog}"


def format_duplicate_processes(processes: list[NamedProcessStatus]) -> list[str]:
    hosts = group_pairs(((p.registry, p.name), p.node) for p in processes if p.duplicate)
    return [
        f"duplicate name {name} in {registry}: runs on {', '.join(nodes)}"
        for (registry, name), nodes in hosts.items()
    ]


def format_recoveries(recoveries: list[RecoveryStatus]) -> Iterator[str]:
    """Yield a line for the stages that each node is in. Nodes in the same stage share a line.

    A stage that waits for an earlier one is omitted.
    """
    groups: dict[tuple[str, StageState], dict[NodeId, MeasuredStageStatus]] = {}
    for recovery in recoveries:
        unfinished = [stage for stage in recovery.measured_stages if stage.state != "done"]
        for stage in [each for each in unfinished if each.state != "waiting"] or unfinished[:1]:
            groups.setdefault((stage.label, stage.state), {})[recovery.node] = stage
    for (label, state), by_node in groups.items():
        stages = list(by_node.values())
        done, total = sum(s.done for s in stages), sum(s.total for s in stages)
        progress = f", {done:,} of {total:,} {stages[0].unit}" * bool(total)
        state_text = "not automatic" if state == "manual" else state
        detail = stages[0].detail if len({stage.detail for stage in stages}) == 1 else ""
        nodes = ", ".join(sorted(by_node, key=natural_sort_key))
        yield f"recovery of {nodes}: {label} ({state_text}{progress}). {detail}".rstrip()
