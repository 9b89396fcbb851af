"""Groups and sorts the values that nodes report, and separates unrelated failures."""

from collections.abc import Iterable
from typing import Final, TypeVar

from cluster.values.members import NodeId, natural_sort_key

Key = TypeVar("Key")
Value = TypeVar("Value")
Name = TypeVar("Name", bound=str)

SEPARATE_FAILURES_MAX: Final = 8
"""Number of failures above which they count as one, such as the outage of a rack."""


def group_pairs(pairs: Iterable[tuple[Key, Value]]) -> dict[Key, list[Value]]:
    """Return the values of each key. Keys and values keep their order."""
    groups: dict[Key, list[Value]] = {}
    for key, value in pairs:
        groups.setdefault(key, []).append(value)
    return groups


def sort_nodes(names: Iterable[NodeId]) -> tuple[NodeId, ...]:
    return tuple(sorted(dict.fromkeys(names), key=natural_sort_key))


def merge_overlapping(sets: Iterable[Iterable[Value]]) -> list[frozenset[Value]]:
    """Merge the sets that have a common element, directly or through other sets."""
    merged: list[frozenset[Value]] = []
    for each in map(frozenset, sets):
        overlapping = [other for other in merged if not other.isdisjoint(each)]
        merged = [other for other in merged if other.isdisjoint(each)]
        if union := each.union(*overlapping):
            merged.append(union)
    return merged


def separate_failures(failed_by_range: Iterable[Iterable[Name]]) -> list[frozenset[Name]]:
    """Return the nodes of each failure, given the failed nodes of each affected shard or range.

    Each failure gets its own finding, which describes only the data of its nodes. Ranges that have
    a failed node in common belong to one failure. With virtual nodes, every combination of the
    failed nodes would otherwise have a finding, and each finding would understate the outage.
    """
    failures = sorted(merge_overlapping(failed_by_range), key=min)
    if len(failures) > SEPARATE_FAILURES_MAX:
        return [frozenset[Name]().union(*failures)]
    return failures
