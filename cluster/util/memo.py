"""Caches for results that are computed from a view, or from its parts.

Views and scenes are immutable, and successive views share their unchanged parts. A result therefore
stays valid for as long as its inputs are the same objects. The caches are keyed by identity, because
the structs contain dictionaries and can't be hashed, and comparing them would cost as much as
recomputing.

Invariants
----------

- The key has everything that the result depends on, including the time. No cache is ever
  invalidated, and no entry expires.
- Callers share a cached result, so they must not modify it.

Prefer the decorator `cached`, whose key is the whole list of arguments and so can't omit an input.
To keep a result from frame to frame, give the function only the parts of the view that it reads. Use
an `IdentityCache` directly only if the key has to be derived from the arguments.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from functools import wraps
from typing import Final, Generic, TypeVar, TypeVarTuple

T = TypeVar("T")
Arguments = TypeVarTuple("Arguments")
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
        cache_key = id(value), key
        entry = self._entries.get(cache_key) or self._add(cache_key, value, make())
        return entry[1]

    def get_for_all(self, sources: Sequence[object], key: Hashable, compute: Callable[[], T]) -> T:
        """Like `get`, but keyed by the identities of several values."""
        cache_key = tuple(map(id, sources)), key
        entry = self._entries.get(cache_key) or self._add(cache_key, sources, compute())
        return entry[1]

    def peek(self, value: object, key: Hashable) -> T | None:
        entry = self._entries.get((id(value), key))
        return entry[1] if entry is not None else None

    def evict(self, source: object, key: Hashable) -> None:
        self._entries.pop((id(source), key), None)

    def _add(self, cache_key: Hashable, source: object, result: T) -> tuple[object, T]:
        if len(self._entries) >= self._entries_max:
            del self._entries[next(iter(self._entries))]
        entry = self._entries[cache_key] = source, result
        return entry


def cached(
    *, by_identity: int = 1, entries_max: int = 8
) -> Callable[[Callable[[*Arguments], T]], Callable[[*Arguments], T]]:
    """Return a decorator that reuses the results of a function that reads only its arguments.

    The first `by_identity` arguments are compared by identity, and the remaining ones by value.
    """

    def decorate(function: Callable[[*Arguments], T]) -> Callable[[*Arguments], T]:
        cache = IdentityCache[T](entries_max)
        entries = cache._entries

        @wraps(function)
        def reuse(*arguments: *Arguments) -> T:
            if by_identity == 1:
                key = id(arguments[0]), arguments[1:]
            else:
                key = tuple(map(id, arguments[:by_identity])), arguments[by_identity:]
            entry = entries.get(key) or cache._add(key, arguments, function(*arguments))
            return entry[1]

        return reuse

    return decorate
