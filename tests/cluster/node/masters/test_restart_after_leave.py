"""Tests that a node which copies a master starts no partition transfer after a restart."""

from __future__ import annotations

import pytest

from tests.cluster.node.masters.three_voters import THREE, ThreeVoters


@pytest.mark.slow
def test_voter_that_once_left_merges_no_older_write_into_its_record() -> None:
    cluster = ThreeVoters(*THREE)
    world = cluster.world
    assert cluster.put("n1", "k", "old") == "ok"
    # n2 and n3 get SIGTERM together, so each saves a ring in which it owns no partition.
    for name in ("n2", "n3"):
        world.leave(name)
    cluster.wait(2)
    for name in ("n2", "n3"):
        cluster.start(name)
    assert cluster.serves("k", "old")
    cluster.wait(2)
    # n2 misses a write of a later term.
    world.kill("n2")
    world.kill("n1")
    cluster.start("n1")
    assert cluster.serves("k", "old")
    assert cluster.put(cluster.masters()[0], "k", "new") == "ok"
    # n3 restarts again, and has the only running copy of that write.
    world.kill("n1")
    world.kill("n3")
    cluster.start("n2")
    cluster.start("n3")
    assert cluster.serves("k", "new")
