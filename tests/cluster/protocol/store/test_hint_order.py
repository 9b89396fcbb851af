"""Tests that stored hints (hinted handoff) keep their age and order across a restart, on both
simulated and LMDB storage.
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.facts.node import HintsExpired
from cluster.protocol.effects import PutHint
from cluster.protocol.store.hints import Hints
from cluster.runtime.storage.store import Store
from cluster.values.members import NodeId
from cluster.values.snapshot import HintCount
from tests.cluster.runtime.soon import soon
from tests.support.world import World

ABSENT = NodeId("n9")
CONFIG = replace(DEMO, data=replace(DEMO.data, hint_window_us=10 * SECOND))


@pytest.fixture
def single_node() -> World:
    world = World(1, config=CONFIG)
    world.run(30)
    return world


def hints_of_mixed_age(now: int) -> tuple[PutHint, ...]:
    """Return 20 recent hints, followed by 20 overdue hints of which the last is 20 seconds old."""
    ages = [SECOND] * 20 + [20 * SECOND - index for index in reversed(range(20))]
    return tuple(PutHint(ABSENT, 3, b"key%d" % i, now - age) for i, age in enumerate(ages))


def test_overdue_hints_expire_after_a_restart(single_node: World) -> None:
    now = single_node.now
    single_node.kill("n1")
    single_node.change_disk("n1", *hints_of_mixed_age(now))
    single_node.start("n1")
    assert single_node.node("n1").hints.counts_by_target() == (
        HintCount(ABSENT, 40, now - 20 * SECOND),
    )
    single_node.until(lambda: bool(single_node.told(HintsExpired)), 5)
    assert single_node.told(HintsExpired) == [HintsExpired(ABSENT, 20, now - 20 * SECOND)]


async def test_hints_from_lmdb_expire_oldest_first(single_node: World, tmp_path: Path) -> None:
    node, now = single_node.node("n1"), single_node.now
    persisted: list[int] = []
    store = Store(tmp_path / "n1", "n1", "test", 64)
    try:
        wake = asyncio.get_running_loop().call_soon_threadsafe
        store.start(lambda run: run(), wake, persisted.append, print, print, None)
        store.persist(1, hints_of_mixed_age(now))
        await soon(lambda: persisted)
        store.close()
        store = Store(tmp_path / "n1", "n1", "test", 64)
        hints = Hints(node.hints._out, CONFIG.data, node.members, node.placement, store)
        hints.load()
    finally:
        store.close()
    assert hints.counts_by_target() == (HintCount(ABSENT, 40, now - 20 * SECOND),)
    hints.retry_delivery(ABSENT)
    assert hints.counts_by_target() == (HintCount(ABSENT, 20, now - SECOND),)


def test_rewriting_a_key_keeps_the_stored_age_of_its_hint(single_node: World) -> None:
    hints = single_node.node("n1").hints
    first = hints.add(ABSENT, 3, b"key")
    single_node.run(2)
    assert hints.add(ABSENT, 3, b"key") == first


def test_hint_from_the_future_does_not_hide_newer_hints(single_node: World) -> None:
    now = single_node.now
    single_node.kill("n1")
    single_node.change_disk("n1", PutHint(ABSENT, 3, b"key", now + 3_600 * SECOND))
    single_node.start("n1")
    assert single_node.node("n1").hints.counts_by_target() == (HintCount(ABSENT, 1, now),)
