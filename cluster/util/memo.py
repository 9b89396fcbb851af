"""A cache for results that are computed from parts of a view.

Successive views share their unchanged parts, so most results stay valid from frame to frame. The
caches are keyed by identity, because the structs contain dictionaries and can't be hashed, and
comparing them would cost as much as recomputing.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import Final, Generic, TypeVar

T = TypeVar("T")
ENTRIES_MAX: Final = 1_024


class IdentityCache(Generic[T]):
    """A bounded cache that is keyed by the identity of a value and by hashable arguments.

    The cache keeps a reference to each value, so that its identity can't be reused while it is
    cached.
    """

    def __init__(self, entries_max: int = ENTRIES_MAX) -> None:
        self._entries: dict[Hashable, tuple[object, T]] = {}
        self._entries_max = entries_max

    def get(self, value: object, key: Hashable, make: Callable[[], T]) -> T:
        """Return the cached result for `value` and `key`, calling `make` if there is none."""
        return self._get_or_compute((id(value), key), value, make)

    def get_for_all(self, sources: Sequence[object], key: Hashable, compute: Callable[[], T]) -> T:
        """Like `get`, but keyed by the identities of several values."""
        return self._get_or_compute((tuple(map(id, sources)), key), sources, compute)

    def peek(self, value: object, key: Hashable) -> T | None:
        entry = self._entries.get((id(value), key))
        return entry[1] if entry is not None else None

    def evict(self, source: object, key: Hashable) -> None:
        self._entries.pop((id(source), key), None)

    def _get_or_compute(self, cache_key: Hashable, source: object, compute: Callable[[], T]) -> T:
        entry = self._entries.get(cache_key)
        if entry is not None:
            return entry[1]
        result = compute()
        if len(self._entries) >= self._entries_max:
            del self._entries[next(iter(self._entries))]
        self._entries[cache_key] = (source, result)
        return result
