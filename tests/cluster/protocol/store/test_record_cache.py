"""Tests that a scan and the count of keys include the writes of the current input."""

from __future__ import annotations

from random import Random

import pytest

from cluster.protocol.effects import DropRecord, Persist, PutRecord
from cluster.protocol.records.versions import Record
from cluster.protocol.store.replica import RecordCache
from cluster.sim.disk import Disk
from tests.support.scripted import NEW, OLD, ScriptedNode


def scan_all(records, bytes_max: int) -> list:
    rows = []
    while page := records.scan(0, rows[-1][0] if rows else b"", bytes_max):
        rows += page
    return rows


@pytest.mark.parametrize("bytes_max", [1, 200, 100_000])
@pytest.mark.parametrize("seed", range(10))
def test_scan_equals_that_of_a_disk_with_the_same_writes(seed: int, bytes_max: int) -> None:
    rng, keys = Random(seed), [b"key %d" % number for number in range(12)]
    disk = Disk()
    disk.open()
    stored = tuple(PutRecord(0, key, Record(OLD)) for key in rng.sample(keys, seed))
    disk.enqueue_and_check_idle(Persist(1, stored))
    writes = tuple(
        rng.choice((PutRecord(0, key, Record(NEW)), DropRecord(0, key)))
        for key in rng.sample(keys, 8)
    )
    cache = RecordCache(disk)
    cache.apply_writes(writes)
    through_cache = scan_all(cache, bytes_max)
    disk.enqueue_and_check_idle(Persist(2, writes))
    assert through_cache == scan_all(disk, bytes_max)


@pytest.mark.parametrize("seed", range(4))
def test_count_equals_that_of_a_disk_with_the_same_writes(seed: int) -> None:
    rng, disk = Random(seed), Disk()
    disk.open()
    cache = RecordCache(disk)
    for number in range(1, 10):
        places = [(rng.randrange(2), b"key %d" % rng.randrange(4)) for _ in range(6)]
        writes = tuple(
            rng.choice((PutRecord(*place, Record(NEW)), DropRecord(*place))) for place in places
        )
        cache.apply_writes(writes)
        through_cache = [cache.keys(0), cache.keys(1)]
        disk.enqueue_and_check_idle(Persist(number, writes))
        cache.clear()
        assert through_cache == [disk.keys(0), disk.keys(1)]


def test_key_of_a_finished_input_is_counted_once():
    """The simulator lists keys between two inputs, and skips a partition whose count is 0."""
    node = ScriptedNode()
    with node.slow_disk():
        node.store(OLD)
        assert node.core._records.keys(0) == 1
