"""Groups and sorts the values that nodes report."""

from collections.abc import Iterable
from typing import TypeVar

from cluster.values.members import NodeId, natural_sort_key

Key = TypeVar("Key")
Value = TypeVar("Value")


def group_pairs(pairs: Iterable[tuple[Key, Value]]) -> dict[Key, list[Value]]:
    """Return the values of each key. Keys and values keep their order."""
    groups: dict[Key, list[Value]] = {}
    for key, value in pairs:
        groups.setdefault(key, []).append(value)
    return groups


def sort_nodes(names: Iterable[NodeId]) -> tuple[NodeId, ...]:
    return tuple(sorted(dict.fromkeys(names), key=natural_sort_key))
