"""Text and JSON output of `ring`, including the named rings of an external system."""

from __future__ import annotations

import os
from collections.abc import Container, Mapping, Sequence
from typing import Any

from msgspec.structs import asdict

from cluster.observe.rings.key_hashes import KEY_HASHES
from cluster.observe.rings.ring_ranges import owners_of, range_counts_by_node
from cluster.observe.state.data.coverage import most_common_ring
from cluster.observe.state.data.placement import (
    PartitionLocation,
    format_slot_range,
    locate_partition,
    members_without_partitions,
)
from cluster.observe.state.nodes.node_states import NodeState, node_states
from cluster.observe.state.observed import (
    format_position,
    invalid_key_reason,
    place_key,
    plural,
    range_bounds,
    ring_availability,
)
from cluster.observe.state.system import engine_info
from cluster.observe.view.model import ClusterView
from cluster.observe.wording.layout import format_table
from cluster.observe.wording.small_rings import no_partitions_text
from cluster.protocol.store.ring import key_hash, partition_of
from cluster.util.grammar import counted
from cluster.util.percentages import format_percent
from cluster.values.members import NodeId
from cluster.values.observer.observed import ObservedRing
from cluster.values.snapshot import RingTable
from masterless.cli.errors import EXIT_USAGE, CommandError
from masterless.cli.text.observed_report import format_ring_summary, ring_status


def _select_rings(view: ClusterView, name: str | None, key: str | None) -> list[ObservedRing]:
    """Return the rings that have the given name, or all rings if `name` is None. Raise CommandError
    if no ring matches, or if `key` is invalid for all matching rings.
    """
    rings = view.observed.rings
    chosen = [ring for ring in rings if name is None or name in ring.names]
    if not chosen:
        known = [each for ring in rings for each in ring.names]
        listed = ", ".join(known[:10]) + ", ..." * (len(known) > 10)
        scope = f"the {len(known):,} listed of {view.observed.ring_total:,} rings"
        where = f" among {scope}" if len(known) < view.observed.ring_total else ""
        raise CommandError(f"no ring is named {name!r}{where}. Choose from: {listed}", EXIT_USAGE)
    problems = [invalid_key_reason(view, ring.layout, key) for ring in chosen if key is not None]
    if problems and all(problems):
        raise CommandError(f"invalid --key: {problems[0]}", EXIT_USAGE)
    return chosen


def rings_json(view: ClusterView, now: int, name: str | None, key: str | None) -> dict[str, Any]:
    """Return the status of each selected ring as JSON data. If `key` is given, include the key's
    location on each ring. Otherwise, include each ring's exact ranges.
    """
    rings: list[dict[str, Any]] = []
    chosen = _select_rings(view, name, key)
    for ring in chosen:
        layout, entry = ring.layout, asdict(ring_status(view, now, ring))
        if key is None:
            entry["owners"] = [_range_json(ring, index) for index in range(len(layout.ends))]
        elif not invalid_key_reason(view, layout, key) and (place := place_key(layout, key)):
            entry["key"] = {
                "key": key,
                "position": place.position,
                **_range_json(ring, place.range),
            }
        else:
            entry["key"] = None
        rings.append(entry)
    return {"rings": rings, "ring_count": view.observed.ring_total}


def _range_json(ring: ObservedRing, index: int) -> dict[str, Any]:
    first, last = range_bounds(ring.layout, index)
    return {"first": first, "last": last, "owners": list(owners_of(ring.layout, index))}


def rings_text(view: ClusterView, now: int, name: str | None, key: str | None) -> list[str]:
    """Return lines that describe each ring and the share of it that each member owns. If `name`
    selects a ring, also list that ring's ranges.
    """
    lines: list[str] = []
    chosen = _select_rings(view, name, key)
    for ring in chosen:
        status, layout = ring_status(view, now, ring), ring.layout
        state = ring_availability(view, now, layout)
        down = frozenset[NodeId]() if state.side else state.down  # Each side has its own owners.
        lines += [*([""] if lines else []), format_ring_summary(status, name)]
        if key is not None:
            lines.append(_format_key_owners(view, ring, key, down))
            continue
        counts = range_counts_by_node(layout)
        rows = [["member", "owns", plural(layout.terms.range), "view of the ring"]]
        for member in dict.fromkeys((*layout.members, *status.differences, *ring.missing_on)):
            share = format_percent(status.shares.get(member, 0.0), 1)
            if member in ring.missing_on:
                own_view = f"no such {layout.terms.ring}"
            elif member in ring.opinions[0].observers or member not in status.differences:
                own_view = "agrees" if member in status.differences else "-"
            else:
                own_view = f"{format_percent(status.differences[member])} differs"
            rows.append([member, share, str(counts.get(member, 0)), own_view])
        lines += format_table(rows)
        if name is not None:
            ranges = (
                [
                    *(format_position(layout, bound) for bound in range_bounds(layout, index)),
                    _owners_text(owners_of(layout, index), down),
                ]
                for index in range(len(layout.ends))
            )
            lines += ["", *format_table([["first", "last", plural(layout.terms.replica)], *ranges])]
    omitted = view.observed.ring_total - sum(ring.count for ring in chosen)
    if name is None and omitted:
        lines += ["", f"{omitted:,} more rings are not shown."]
    return lines


def _owners_text(owners: Sequence[NodeId], down: Container[NodeId]) -> str:
    return ", ".join(f"{name} (unavailable)" if name in down else name for name in owners) or "none"


def _format_key_owners(
    view: ClusterView, ring: ObservedRing, key: str, down: Container[NodeId]
) -> str:
    layout = ring.layout
    terms, place = layout.terms, place_key(layout, key)
    if place is None:
        return f"The hash function of this {terms.ring} is unknown, so keys can't be looked up."
    if problem := invalid_key_reason(view, layout, key):
        return f"This {terms.ring} can't store the key, because {problem}."
    label = key if key.isprintable() else repr(key)
    position = format_position(layout, place.position)
    owners = _owners_text(place.owners, down)
    if KEY_HASHES[layout.hash_function].assumes_text(key.encode(errors="surrogateescape")):
        label += " (as text)"
    return f"{terms.key} {label} is at position {position}; {plural(terms.replica)}: {owners}"


def ring_json(view: ClusterView, now: int) -> dict[str, Any]:
    current_ring = most_common_ring(view.nodes, now)
    if current_ring is None:
        return {"partitions": 0, "n": 0, "digest": "", "members": [], "owners": []}
    return {
        "partitions": current_ring.partitions,
        "n": current_ring.replicas,
        "digest": current_ring.digest,
        "members": list(current_ring.members),
        "owners": [
            [current_ring.members[index] for index in owners] for owners in current_ring.owners
        ],
    }


def ring_text(
    document: dict[str, Any],
    table: RingTable | None = None,
    states: Mapping[NodeId, NodeState] | None = None,
) -> list[str]:
    """List the owners of each partition, or of each group of slots if `table` has hash slots."""
    count, digest = document["partitions"], document["digest"]
    heading, parts = "partition", f"{count} partitions"
    labels = [str(number) for number in range(count)]
    if table is not None and table.slots:
        heading, parts = "slots", f"{table.slots:,} slots in groups of {table.slots // count}"
        labels = [format_slot_range(table, number) for number in range(count)]
    columns = max(map(len, document["owners"]), default=0)
    rows = [[heading, *(f"owner {rank + 1}" for rank in range(columns))]]
    for label, owners in zip(labels, document["owners"], strict=True):
        cells = [_owner_with_state(name, states or {}) for name in owners]
        rows.append([label, *cells, *["-"] * (columns - len(cells))])
    lines = [f"ring {digest}: {parts}, {counted(document['n'], 'owner')} each"]
    if count:
        lines += format_table(rows)
        lines.append(
            f"{digest} is the ring's checksum. Nodes with the same checksum agree on the owners."
        )
    if idle := members_without_partitions(table):
        lines.append(no_partitions_text(idle))
    return lines


def _owner_with_state(name: NodeId, states: Mapping[NodeId, NodeState]) -> str:
    """Return an owner's name, followed by its state unless it is healthy, as in "n4 (dead)"."""
    state = states.get(name)
    return name if state is None or state.healthy else f"{name} ({state.label})"


def _locate_own_key(view: ClusterView, now: int, key: str) -> PartitionLocation:
    """Return the location of a key in a masterless cluster, or raise `CommandError`."""
    ring = most_common_ring(view.nodes, now)
    if ring is None or engine_info(view) is not None:
        message = "--key needs a masterless cluster, or an external system with named rings."
        raise CommandError(message, EXIT_USAGE)
    if not key:
        raise CommandError("invalid --key: the key must not be empty", EXIT_USAGE)
    encoded = os.fsencode(key)  # These are the bytes that `kv` sends.
    location = locate_partition(ring, partition_of(encoded, ring.partitions))
    return location._replace(key=encoded.decode(errors="replace"), hash=key_hash(encoded))


def key_json(view: ClusterView, now: int, key: str) -> dict[str, Any]:
    """Return the hash, the partition and the owners of a key in a masterless cluster."""
    location = _locate_own_key(view, now, key)
    return {
        "key": location.key,
        "position": location.hash,
        "partition": location.partition,
        "owners": list(location.replicas),
    }


def key_text(view: ClusterView, now: int, key: str) -> str:
    """Describe the location of a key in a masterless cluster."""
    location = _locate_own_key(view, now, key)
    label = key if key.isprintable() else repr(key)
    owners = [_owner_with_state(name, node_states(view, now)) for name in location.replicas]
    return (
        f"key {label} has the hash {location.hash:#010x} and is in partition "
        f"{location.partition}; owners: {', '.join(owners)}"
    )
