"""The decorator `cached` reuses a result only for the same arguments."""

from __future__ import annotations

import weakref

from cluster.util.memo import cached


class Source:
    """A value that equals every other one, so that only its identity distinguishes it."""

    def __eq__(self, other: object) -> bool:
        return True

    def __hash__(self) -> int:
        return 0


def test_result_is_reused_only_for_the_same_source_and_an_equal_time() -> None:
    @cached()
    def derive(_source: Source, _now: int) -> object:
        return object()

    source = Source()
    result = derive(source, 1_000_000)
    assert derive(source, int("1000000")) is result
    assert derive(source, 1_000_001) is not result
    assert derive(Source(), 1_000_000) is not result


def test_each_of_several_sources_is_part_of_the_key() -> None:
    @cached(by_identity=2)
    def derive(_first: Source, _second: Source, _now: int) -> object:
        return object()

    first, second = Source(), Source()
    result = derive(first, second, 1)
    assert derive(first, second, 1) is result
    assert derive(first, Source(), 1) is not result
    assert derive(Source(), second, 1) is not result
    assert derive(first, second, 2) is not result


def test_source_stays_alive_exactly_as_long_as_its_result_is_cached() -> None:
    """A new object could otherwise get the identity of a freed one, and its result."""

    @cached(entries_max=2)
    def derive(_source: Source) -> None:
        return None

    source = Source()
    reference = weakref.ref(source)
    derive(source)
    del source
    derive(Source())
    assert reference() is not None
    derive(Source())
    assert reference() is None
