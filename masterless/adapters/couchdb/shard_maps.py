"""Shard maps, which assign the ranges of each database to nodes. This module does no I/O.

Every node stores the maps of all databases in its `_dbs` database. CouchDB places new databases in
only a few different ways, so thousands of databases share a few `Placement` objects. Checks run once
for each placement instead of once for each database.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from functools import cached_property, lru_cache
from typing import Final
from zlib import crc32

from msgspec import Raw, Struct, field
from msgspec.json import decode

from cluster.observe.polling.checks import quorum_size
from cluster.observe.polling.grouping import group_pairs
from cluster.observe.rings.ring_ranges import build_layout
from cluster.values.members import NodeId
from cluster.values.observer.observed import RingLayout, RingTerms

RING_TERMS: Final = RingTerms("database", "shard range", "copy", "document id")
HIGHEST: Final = 2**32 - 1
RANGE: Final = "[0-9a-f]{8}-[0-9a-f]{8}"
"""A regular expression for the name of a range, which has its first and last position."""
_PARTITION_HASH: Final = ["couch_partition", "hash", []]
IsValid = bool
RangePartsByOwner = dict[NodeId, tuple[str, ...]]


class Placement(Struct, frozen=True, cache_hash=True):
    """The ranges of a database and their owners."""

    ranges: tuple[tuple[str, tuple[NodeId, ...]], ...]
    hash_function: str = "crc32"


class ShardMap(Struct, frozen=True, gc=False):
    """The winning revision of one database's shard map."""

    revision: str
    suffix: str
    """The end of the shard files' names. It is the database's creation time, preceded by a dot."""
    placement: Placement
    conflicts: tuple[str, ...] = ()
    """The losing revisions."""
    valid: bool = True
    """Whether the map is well formed, and its `by_node` and `by_range` sections match."""


class _DatabaseProperties(Struct):
    hash: object = None


class _ShardMapDocument(Struct):
    revision: str = field(name="_rev")
    shard_suffix: list[int] = []
    by_range: dict[str, list[NodeId]] = {}
    by_node: dict[NodeId, list[str]] = {}
    props: _DatabaseProperties | None = None
    conflicts: tuple[str, ...] = field(name="_conflicts", default=())


def parse_shard_map(document: Raw | bytes) -> ShardMap:
    """Parse a shard map from a document in the `_dbs` database.

    Operators edit these documents by hand, so malformed content doesn't raise an error. The
    returned map is marked as invalid instead.
    """
    try:
        parsed = decode(document, type=_ShardMapDocument)
        suffix = bytes(parsed.shard_suffix).decode()
    except ValueError:
        return ShardMap("", "", Placement(()), valid=False)
    function = parsed.props.hash if parsed.props else None
    placement, valid = _parse_placement(
        tuple((name, tuple(owners)) for name, owners in parsed.by_range.items()),
        tuple((node, tuple(ranges)) for node, ranges in parsed.by_node.items()),
        "crc32" if function is None else "crc32-partition" if function == _PARTITION_HASH else "",
    )
    return ShardMap(parsed.revision, suffix, placement, parsed.conflicts, valid)


@lru_cache(maxsize=1_024)
def _parse_placement(
    by_range: tuple[tuple[str, tuple[NodeId, ...]], ...],
    by_node: tuple[tuple[NodeId, tuple[str, ...]], ...],
    hash_function: str,
) -> tuple[Placement, IsValid]:
    """Return the placement that the `by_range` and `by_node` sections of a shard map describe, and
    whether the sections are valid.

    Identical maps share one placement object.
    """
    ranges = sorted(
        (name, tuple(sorted({*owners}))) for name, owners in by_range if re.fullmatch(RANGE, name)
    )
    copies = {(name, node) for name, owners in ranges for node in owners}
    valid = bool(copies) and copies == {(name, node) for node, names in by_node for name in names}
    return Placement(tuple(ranges), hash_function), valid


@lru_cache(maxsize=1_024)
def to_ring_layout(placement: Placement, members: frozenset[NodeId] = frozenset()) -> RingLayout:
    """Convert a placement to a ring layout. Nodes in `members` are included even if they own no
    range.

    Ranges overlap while a shard is being split, because each replica is split separately. The ring
    is therefore divided at every range boundary. Each resulting segment belongs to the owners of
    all ranges that cover it.
    """
    spans = [(int(name[:8], 16), int(name[9:], 16), owners) for name, owners in placement.ranges]
    ends = {HIGHEST, *(end for first, last, _ in spans for end in (first - 1, last) if end >= 0)}
    owners_by_end = {
        end: sorted({n for first, last, owners in spans if first <= end <= last for n in owners})
        for end in ends
    }
    # `mem3:n` counts the copies of one fixed document, even if other ranges have more or fewer.
    position = crc32(b"_design/foo")
    copies = len(owners_by_end[min(end for end in ends if end >= position)])
    copies = copies or max(1, *map(len, owners_by_end.values()))
    template = RingLayout(
        (), (), (), 0, HIGHEST, copies, quorum_size(copies), placement.hash_function, RING_TERMS,
        hex_digits=8,
    )  # fmt: skip
    return build_layout(template, owners_by_end, members)


@lru_cache(maxsize=1_024)
def subranges_by_range(placement: Placement) -> dict[str, RangePartsByOwner]:
    """Return the ranges for which copies can be compared, and the parts of each on each owner.

    Each copy is split separately, so one node's range can equal several ranges of another node.
    Overlapping ranges are therefore merged. A node that has only a part of the result is omitted.
    """
    groups: list[tuple[str, str, dict[NodeId, tuple[str, ...]]]] = []
    for name, owners in placement.ranges:
        overlaps = bool(groups) and name[:8] <= groups[-1][1]
        first, last, parts = groups.pop() if overlaps else (name[:8], name[9:], {})
        parts |= {node: (*parts.get(node, ()), name) for node in owners}
        groups.append((first, max(last, name[9:]), parts))
    return {
        whole: {
            node: own
            for node, own in parts.items()
            if sum(map(_range_size, own)) == _range_size(whole)
        }
        for first, last, parts in groups
        for whole in [f"{first}-{last}"]
    }


def _range_size(hex_range: str) -> int:
    return int(hex_range[9:], 16) - int(hex_range[:8], 16) + 1


def database_sort_key(database: str) -> tuple[bool, str]:
    """Return a sort key that puts system databases, such as `_users`, last."""
    return database.startswith("_"), database


class ShardMaps:
    """A snapshot of one node's shard maps. When a map changes, a new snapshot replaces this one."""

    def __init__(self, by_database: Mapping[str, ShardMap], *, complete: bool = True) -> None:
        self.by_database = by_database
        self.complete = complete
        """Whether all maps have been read."""
        self._rings: tuple[object, dict[str, RingLayout]] = None, {}

    @cached_property
    def databases_by_placement(self) -> dict[Placement, list[str]]:
        """The database names grouped by placement. Each group is sorted by `database_sort_key`."""
        names = sorted(self.by_database, key=database_sort_key)
        return group_pairs((self.by_database[name].placement, name) for name in names)

    @cached_property
    def copy_counts(self) -> dict[NodeId, int]:
        """The number of shard copies that each owner has."""
        counts: dict[NodeId, int] = {}
        for placement, databases in self.databases_by_placement.items():
            for _, owners in placement.ranges:
                for owner in owners:
                    counts[owner] = counts.get(owner, 0) + len(databases)
        return counts

    @cached_property
    def conflicted_databases(self) -> list[str]:
        """The names of the databases whose shard maps have conflicting revisions."""
        return [name for name, each in self.by_database.items() if each.conflicts]

    @cached_property
    def invalid_databases(self) -> list[str]:
        """The databases whose maps aren't valid."""
        return [name for name, each in self.by_database.items() if not each.valid]

    @cached_property
    def unevenly_split_dbs(self) -> dict[NodeId, list[str]]:
        """The databases in which each node has a range that overlaps a different range. Only the
        document counts of such copies can be compared.
        """
        databases: dict[NodeId, list[str]] = {}
        for placement, names in self.databases_by_placement.items():
            wholes = subranges_by_range(placement)
            parts = {name for name, _ in placement.ranges}.difference(wholes)
            for node in {
                node
                for name, owners in placement.ranges
                if any(name[:8] <= part[9:] and part[:8] <= name[9:] for part in parts)
                for node in owners
            }:
                databases.setdefault(node, []).extend(names)
        return databases

    @cached_property
    def _owner_sets(self) -> frozenset[tuple[NodeId, ...]]:
        ranges = (subranges_by_range(placement) for placement in self.databases_by_placement)
        return frozenset(tuple(owners) for each in ranges for owners in each.values())

    def nodes_sharing_ranges_with(self, names: Collection[NodeId]) -> set[NodeId]:
        """Return the other nodes that share a range with one of the given nodes."""
        shared = (owners for owners in self._owner_sets if any(name in owners for name in names))
        return {owner for owners in shared for owner in owners}.difference(names)

    def ring_layouts(
        self, members: frozenset[NodeId], only_database: str = ""
    ) -> dict[str, RingLayout]:
        """Return the ring layout of each database, keyed by database name. If `only_database` is given,
        include only that database.
        """
        if self._rings[0] != (members, only_database):
            rings = {
                name: layout
                for placement, names in self.databases_by_placement.items()
                for layout in [to_ring_layout(placement, members)]
                for name in names
                if only_database in ("", name)
            }
            self._rings = (members, only_database), rings
        return self._rings[1]


def were_created_separately(versions: Collection[ShardMap]) -> bool:
    """Return whether some maps of one database come from different requests to create it.

    Requests in the same second give the same suffix, but their first revisions can still differ.
    """
    first_revisions = {each.revision for each in versions if each.revision.startswith("1-")}
    return len(first_revisions) > 1 or len({each.suffix for each in versions}) > 1


def find_added_owners(old: ShardMaps, new: ShardMaps) -> set[NodeId]:
    """Return the nodes that `new` adds to a range that already exists in `old`."""
    changes = {
        (before.placement, after.placement)
        for name, after in new.by_database.items()
        if (before := old.by_database.get(name))
        and before.suffix == after.suffix
        and before.placement is not after.placement
    }
    return {
        node
        for before, after in changes
        for previous in [dict(before.ranges)]
        for name, owners in after.ranges
        for node in owners
        if node not in previous.get(name, owners)
    }


@lru_cache(maxsize=1)
def differing_databases(all_maps: tuple[ShardMaps, ...]) -> frozenset[str]:
    """Return the databases that some nodes lack, or for which the nodes use different revisions."""
    revisions = [
        {(name, each.revision) for name, each in maps.by_database.items()} for maps in all_maps
    ]
    return frozenset(name for other in revisions[1:] for name, _ in revisions[0] ^ other)
