"""Tests that the dashboard locates keys as the nodes do, and that the health of each partition is
consistent with the cluster's health summary.
"""

from __future__ import annotations

import pytest

from cluster.config import RingConfig
from cluster.observe.state.assessment import assess
from cluster.observe.state.data.coverage import live_replica_histogram, most_common_ring
from cluster.observe.state.data.placement import Health, hash_tag, hint_fallback_nodes, locate_key
from cluster.observe.state.nodes.agreement import member_agreement
from cluster.observe.view.model import ClusterView
from cluster.protocol.store.ring import build_ring, partition_of
from tests.tui.narrator import names, table
from tests.tui.story import KILLED, SECOND, removed_story, scene_at, split_story
from tests.tui.tabs.ring_scenes import cluster_of, redis
from tui.scene import Scene


def health_counts(scene: Scene) -> list[int]:
    partitions = assess(scene.view, scene.now).health.partitions
    return [partitions.count(level) for level in Health]


@pytest.mark.slow
def test_health_agrees_with_the_counts_of_the_verdict() -> None:
    filling, split = (
        scene_at(KILLED + 9_600_000, removed_story),
        scene_at(KILLED + 5 * SECOND, split_story),
    )
    for scene in (cluster_of(5), cluster_of(7, "n2", "n3"), filling, split):
        none, one, two, three = live_replica_histogram(
            scene.view.nodes, member_agreement(scene.view, scene.now), scene.now
        )
        assert health_counts(scene) == [three, two, one + none]


def test_slots_are_critical_without_their_master_and_degraded_without_a_replica() -> None:
    assert health_counts(redis("r7002", "r7006")) == [86, 85, 85]


def test_key_has_the_replicas_and_fallbacks_that_the_nodes_compute() -> None:
    members = tuple(names(7))
    ring, reported = build_ring(members, 64, 3, RingConfig().load_slack), table(members)
    for key in ("cat", "quiz/room1", "käse"):
        location = locate_key(ClusterView(), reported, key)
        assert location is not None
        assert location.partition == partition_of(key.encode(), 64)
        ranking = (*location.replicas, *hint_fallback_nodes(reported, location.partition))
        assert ranking == ring.preference_list(location.partition)


@pytest.mark.parametrize(
    ("key", "slot"), [("123456789", 0x31C3), ("foo", 12182), ("somekey", 11058), ("a{foo}b", 12182)]
)
def test_redis_key_has_the_slot_that_redis_documents(key: str, slot: int) -> None:
    ring = most_common_ring(redis().view.nodes, redis().now)
    assert ring is not None
    location = locate_key(redis().view, ring, key)
    assert location is not None
    assert location.slot == slot


@pytest.mark.parametrize(
    ("key", "hashed"),
    [
        ("foo{}{bar}", "foo{}{bar}"),
        ("foo{{bar}}zap", "{bar"),
        ("foo{bar}{zap}", "bar"),
        ("a{b", "a{b"),
    ],
)
def test_hash_tag_follows_the_redis_cluster_specification(key: str, hashed: str) -> None:
    assert hash_tag(key) == hashed
