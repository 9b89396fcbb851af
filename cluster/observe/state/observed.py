"""Interprets an external system's groups, named rings, named processes and recovery stages.

The dashboard and the commands share these results. All figures come from the exact ranges.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.config import TimeUs
from cluster.observe.rings.key_hashes import KEY_HASHES, document_id_error
from cluster.observe.rings.ring_ranges import owners_of, range_index_at, range_lengths, ring_size
from cluster.observe.state.data.coverage import is_serving
from cluster.observe.state.nodes.agreement import MemberViews, member_agreement
from cluster.observe.state.system import causes_by_node, traits_of
from cluster.observe.view.model import ClusterView, NodeView
from cluster.util.grammar import counted, joined
from cluster.util.memo import IdentityCache
from cluster.values.members import MemberState, NodeId, natural_sort_key
from cluster.values.observer.findings import ROUTE_FAILED
from cluster.values.observer.observed import (
    GroupOpinion,
    NamedProcess,
    ObservedGroup,
    ObservedRing,
    RecoveryStage,
    RingLayout,
    SkippedCheck,
)

NOT_INSPECTED: Final = "not inspected"
"""The label that replaces a state while `is_adapter_detached` is true."""


def plural(term: str) -> str:
    """Return the plural of a system's term, such as "copies" or "token ranges"."""
    return f"{term[:-1]}ies" if term.endswith("y") and term[-2:-1] not in "aeiou" else f"{term}s"


def format_count(count: int, noun: str) -> str:
    return counted(count, noun, plural(noun))


def skipped_text(check: SkippedCheck, *, brief: bool = False) -> str:
    """Describe a check that couldn't be performed.

    If `brief` is true, the reason is omitted.
    """
    text = f"Could not check {check.subject}"
    where = f" on {joined(check.nodes)}" if check.nodes else ""
    return f"{text}{where}" if brief else f"{text}{where}: {check.reason}"


def is_adapter_detached(view: ClusterView) -> bool:
    """Return whether the adapter has chosen to stay disconnected from the cluster. The state of the
    nodes is then unknown, and their silence is not an outage.
    """
    return any(finding.code == "nobody-reports" for finding in view.adapter_findings)


def is_tunnel_down(view: ClusterView) -> bool:
    """Return whether the view is old because the route to the cluster has failed."""
    return any(finding.subcode == ROUTE_FAILED for finding in view.adapter_findings)


def time_to_display(view: ClusterView, now: int) -> TimeUs:
    """Return the time at which to show a live view. It stands still while the route is down."""
    return view.at if is_tunnel_down(view) else max(now, view.at)


# --- rings -----------------------------------------------------------------------------------------


def ring_title(ring: ObservedRing) -> str:
    """Return a name such as "keyspace shop" or "database a and 99 more"."""
    more = f" and {ring.count - 1:,} more" if ring.count > 1 else ""
    return f"{ring.layout.terms.ring} {ring.names[0]}{more}"


def ring_agreement_text(ring: ObservedRing) -> str:
    """Describe how many nodes agree on a ring's most common layout, such as "2 of 3 nodes agree".

    Only the nodes that have the ring are counted.
    """
    same = len(ring.opinions[0].observers)
    if ring.all_nodes_agree:
        return f"{same} nodes agree" if same > 1 else "1 node reports it"
    total = sum(len(opinion.observers) for opinion in ring.opinions)
    return f"{same} of {total} nodes agree" if same > 1 else f"all {total} nodes differ"


class RangeCoverage(NamedTuple):
    """The size of a set of ranges, as a count and as a fraction of the ring."""

    ranges: int
    fraction: float


class RingAvailability(NamedTuple):
    """The availability of a ring's ranges, based on how many owners of each range are up.

    During a network split, the counts describe the clients of one side.
    """

    live: tuple[int, ...]
    """Number of live owners of each range."""
    degraded: RangeCoverage
    """The ranges that lack an owner, but still have a quorum."""
    critical: RangeCoverage
    """The ranges without a quorum, or without a live owner if the system has no quorums."""
    unserved: RangeCoverage
    """The ranges without a live owner."""
    down: frozenset[NodeId]
    """The members that aren't serving, or that `side` can't reach."""
    side: tuple[NodeId, ...] = ()
    """The nodes whose view the counts describe. Empty if all running nodes reach each other."""
    is_known: bool = True
    """Whether the cluster is being inspected. Otherwise, no owner counts as down."""


def range_severity_level(layout: RingLayout, range_index: int, live_owners: int) -> int:
    """Return the severity level of a range that has `live_owners` owners up.

    The level is 2 if the range has no quorum or no live owner. Otherwise, it is 1 if some owners
    are down, and 0 if all owners are up.
    """
    return (
        2
        if live_owners < max(1, layout.quorum)
        else int(live_owners < len(layout.owners[range_index]))
    )


def ring_availability(
    view: ClusterView, now: int, layout: RingLayout, seen_from: NodeId | None = None
) -> RingAvailability:
    """Return the availability of a ring's ranges.

    An owner that isn't a node of the cluster is considered down. However, if none of the ring's
    members are nodes of the cluster, all owners are considered up. During a network split, the
    result describes the side of the node `seen_from`, or by default the worst side.
    """
    members, membership = frozenset(layout.members), member_agreement(view, now)
    if is_adapter_detached(view):
        return _compute_availability(layout, members, ())._replace(is_known=False)
    if members.isdisjoint(view.nodes):
        return _compute_availability(layout, members, ())
    idle = out_of_service_nodes(view)
    views = _VIEWS.get(view, now, lambda: _reachable_peers_by_group(view, membership))
    sides = [side for side in views if not members.isdisjoint(side)]
    if not sides:
        up = frozenset(
            node.name
            for node in _nodes_ignoring_closed_client_ports(view)
            if is_serving(node, membership)
        )
        return _compute_availability(layout, up - idle, ())
    chosen = [side for side in sides if seen_from in side] or sides
    states = (_compute_availability(layout, views[side] - idle, side) for side in chosen)
    return max(states, key=lambda state: (state.unserved.fraction, state.critical.fraction))


def _nodes_ignoring_closed_client_ports(view: ClusterView) -> list[NodeView]:
    """Return the nodes. A node that has only closed its client port still responds to its peers."""
    closed = causes_by_node(view, traits_of(view.nodes).client_only_subcodes)
    return [replace(n, mute=False) if n.name in closed else n for n in view.nodes.values()]


def out_of_service_nodes(view: ClusterView) -> frozenset[NodeId]:
    """Return the running nodes whose replicas serve no requests, as in maintenance mode."""
    return frozenset(name for finding in view.adapter_findings for name in finding.out_of_service)


_VIEWS: Final = IdentityCache[dict[tuple[NodeId, ...], frozenset[NodeId]]](4)


def _reachable_peers_by_group(
    view: ClusterView, membership: MemberViews
) -> dict[tuple[NodeId, ...], frozenset[NodeId]]:
    """Group the live nodes by the peers that they can reach, and return those peers for each group.

    The result is empty unless a running node is cut off from some peer. A node that is only slow to
    respond to polls is reachable for every node that considers it alive.
    """
    if not membership.network_groups and not any(
        membership.subjects[n].accusers for n in membership.observers
    ):
        return {}
    running = {
        node.name
        for node in _nodes_ignoring_closed_client_ports(view)
        if not node.mute and not node.has_closed_port
    }
    groups: dict[frozenset[NodeId], list[NodeId]] = {}
    for name in membership.observers:
        beliefs = view.nodes[name].beliefs.items()
        alive = (peer for peer, belief in beliefs if belief.state is MemberState.ALIVE)
        groups.setdefault(frozenset((name, *running.intersection(alive))), []).append(name)
    return {tuple(names): reached for reached, names in groups.items()}


@lru_cache(maxsize=256)
def _compute_availability(
    layout: RingLayout, up: frozenset[NodeId], split_side: tuple[NodeId, ...]
) -> RingAvailability:
    indexes = {index for index, name in enumerate(layout.members) if name in up}
    live, lengths = tuple(map(len, map(indexes.intersection, layout.owners))), range_lengths(layout)
    levels = [range_severity_level(layout, index, count) for index, count in enumerate(live)]

    def extent(values: Sequence[int], wanted: int) -> RangeCoverage:
        chosen = [length for length, value in zip(lengths, values, strict=True) if value == wanted]
        return RangeCoverage(len(chosen), sum(chosen) / ring_size(layout))

    down = frozenset(layout.members) - up
    return RingAvailability(
        live,
        extent(levels, 1),
        extent(levels, 2),
        extent(live, 0),
        down,
        split_side,
    )


def _is_system_ring(view: ClusterView, name: str) -> bool:
    """Return whether a ring holds the system's own data, such as `_users` or `system_auth`."""
    return name.startswith(traits_of(view.nodes).internal_prefixes)


def _preferred_ring_names(view: ClusterView, selected: str) -> list[str]:
    """Return `selected`, followed by the names of the rings that the alarms concern."""
    alarms = (finding for finding in view.adapter_findings if finding.alarm)
    return [selected, *(ring for alarm in alarms for ring in alarm.rings)]


def ring_to_display(view: ClusterView, now: int, selected: str) -> ObservedRing | None:
    """Return the ring with the given name, or None if there are no rings.

    If no ring has that name, return the ring that the first alarm concerns, or otherwise the ring
    with the most severe problem.
    """
    rings = view.observed.rings
    if len(rings) < 2:
        return rings[0] if rings else None

    def ring_priority_key(ring: ObservedRing) -> tuple[bool, bool, bool, float, bool, bool, bool]:
        state = ring_availability(view, now, ring.layout)
        fails = state.critical.ranges > 0
        has_user_data = not all(_is_system_ring(view, each) for each in ring.names)
        return (
            state.unserved.ranges > 0, fails, fails and has_user_data, state.critical.fraction,
            not ring.all_nodes_agree, state.degraded.ranges > 0, has_user_data,
        )  # fmt: skip

    named = (
        ring
        for each in _preferred_ring_names(view, selected)
        for ring in rings
        if each in ring.names
    )
    return next(named, None) or max(rings, key=ring_priority_key)


def ring_name(view: ClusterView, ring: ObservedRing, preferred: str = "") -> str:
    """Return the name that represents a set of rings with equal layouts.

    The first choice is `preferred`, the second a ring that an alarm concerns, and the third a ring with
    user data.
    """
    wanted = (each for each in _preferred_ring_names(view, preferred) if each in ring.names)
    return next(wanted, "") or min(ring.names, key=lambda each: _is_system_ring(view, each))


def adjacent_ring_name(view: ClusterView, now: int, selected: str, step: int) -> str:
    """Return the name of the ring after or before the shown ring."""
    rings, ring = view.observed.rings, ring_to_display(view, now, selected)
    return ring_name(view, rings[(rings.index(ring) + step) % len(rings)]) if ring else ""


class KeyPlacement(NamedTuple):
    """The position of a key on a ring, and the range that contains it."""

    position: int
    range: int
    owners: tuple[NodeId, ...]


def place_key(layout: RingLayout, key: str) -> KeyPlacement | None:
    """Return a key's position on the ring, the range that contains the key, and the owners of that
    range.

    Return None if the ring's hash function is unknown or if the ring has no ranges.
    """
    function = KEY_HASHES.get(layout.hash_function)
    if function is None or not layout.ends:
        return None
    position = function.position(key.encode(errors="surrogateescape"))
    index = range_index_at(layout, position)
    return KeyPlacement(position, index, owners_of(layout, index))


def invalid_key_reason(view: ClusterView, layout: RingLayout, key: str) -> str:
    """Return the reason why a ring can't store `key`, or an empty string."""
    function, encoded = KEY_HASHES.get(layout.hash_function), key.encode(errors="surrogateescape")
    if function is None:
        return ""
    is_document = traits_of(view.nodes).document_ids
    return function.rejects(encoded) or (document_id_error(encoded) if is_document else "")


def range_bounds(layout: RingLayout, index: int) -> tuple[int, int]:
    """Return the first and the last position of a range.

    If the range wraps around the ring, the first position is greater than the last.
    """
    after = layout.ends[index - 1]
    return layout.lowest if after == layout.highest else after + 1, layout.ends[index]


def format_position(layout: RingLayout, position: int) -> str:
    """Format a position on a ring in the system's own notation."""
    return f"{position:0{layout.hex_digits}x}" if layout.hex_digits else str(position)


def format_range(layout: RingLayout, index: int) -> str:
    """Format the first and the last position of a range, such as "40000000-5fffffff" or "-9 to 5"."""
    first, last = (format_position(layout, bound) for bound in range_bounds(layout, index))
    return f"{first}-{last}" if layout.hex_digits else f"{first} to {last}"


# --- groups ----------------------------------------------------------------------------------------


def nodes_of_group(group: ObservedGroup) -> list[NodeId]:
    """Return the nodes that report a group or are listed in the group, in natural sort order."""
    names = {n for each in group.opinions for n in (*each.observers, *each.members, *each.down)}
    return sorted(names, key=natural_sort_key)


def member_state_in_group(opinion: GroupOpinion, name: NodeId) -> str:
    """Return "member", "down" or "absent" for a node in one view of a group."""
    return "member" if name in opinion.members else "down" if name in opinion.down else "absent"


def group_agreement_text(group: ObservedGroup) -> str:
    same = len(group.opinions[0].observers)
    total = sum(len(opinion.observers) for opinion in group.opinions)
    if same == total:
        return f"all {total} views agree" if total > 1 else "only one view"
    return f"{same} of {total} views agree" if same > 1 else "all views differ"


# --- named processes -------------------------------------------------------------------------------


class ProcessList(NamedTuple):
    """The named processes, with the duplicates first."""

    processes: tuple[NamedProcess, ...]
    duplicates: frozenset[tuple[str, str]]
    """The (registry, name) pairs that have more than one process on running nodes."""
    stale: frozenset[NodeId]
    """The nodes that are down, but for which a registry still lists processes."""


_PROCESS_LISTS: Final = IdentityCache[ProcessList](4)


def list_named_processes(view: ClusterView, now: int) -> ProcessList:
    membership, processes = member_agreement(view, now), view.observed.processes
    down = frozenset(
        name
        for name, node in view.nodes.items()
        if not node.connected and not is_serving(node, membership) and not is_adapter_detached(view)
    )
    return _PROCESS_LISTS.get(processes, down, lambda: _build_process_list(processes, down))


def _build_process_list(
    processes: tuple[NamedProcess, ...], down: frozenset[NodeId]
) -> ProcessList:
    instances: dict[tuple[str, str], set[tuple[NodeId, str]]] = {}
    for each in processes:
        if each.node not in down:
            instances.setdefault((each.registry, each.name), set()).add((each.node, each.process))
    duplicates = frozenset(key for key, running in instances.items() if len(running) > 1)
    ordered = sorted(
        processes,
        key=lambda p: ((p.registry, p.name) not in duplicates, p.registry, len(p.name), p.name),
    )
    return ProcessList(tuple(ordered), duplicates, down.intersection(p.node for p in processes))


# --- recovery stages -------------------------------------------------------------------------------


def stage_progress_text(stage: RecoveryStage) -> str:
    """Format a stage's progress, such as "12 of 25 processes".

    Return an empty string if the stage has no counts.
    """
    if stage.total and stage.state == "running":
        return f"{stage.done:,} of {stage.total:,} {stage.unit}".rstrip()
    count = stage.total or stage.done
    return f"{count:,} {_singular(stage.unit) if count == 1 else stage.unit}".rstrip() * bool(count)


def _singular(unit: str) -> str:
    if unit.endswith("ies"):
        return f"{unit[:-3]}y"
    return unit[:-2] if unit.endswith("sses") else unit.removesuffix("s")
