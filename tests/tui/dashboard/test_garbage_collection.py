"""Tests of the garbage collection that runs between frames."""

from __future__ import annotations

import gc
import weakref

import pytest

from tui.dashboard.heap import OLDER_AFTER, OLDEST_AFTER, YOUNG_MIN, collect_garbage


class CyclicObject:
    """An object in a reference cycle."""

    def __init__(self) -> None:
        self.itself = self


@pytest.mark.slow
@pytest.mark.long
def test_cycles_are_collected_although_gc_thresholds_are_never_reached() -> None:
    before = gc.get_threshold()
    gc.set_threshold(10_000_000, 1_000, 1_000)
    try:
        gc.collect()
        aged = [CyclicObject()]
        last = weakref.ref(aged[0])
        for moment in range((OLDER_AFTER + 1) * (OLDEST_AFTER + 2)):
            young = [CyclicObject() for _ in range(YOUNG_MIN)]
            first = weakref.ref(young[0])
            del young
            collect_garbage()
            assert first() is None
            if moment == OLDER_AFTER * 2:
                aged.clear()
        assert last() is None
    finally:
        gc.set_threshold(*before)


@pytest.mark.slow
def test_collection_is_skipped_when_there_is_little_garbage() -> None:
    gc.collect()
    knot = weakref.ref(CyclicObject())
    collect_garbage()
    assert knot() is not None
    gc.collect()
