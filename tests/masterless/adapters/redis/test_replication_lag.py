"""Tests of replication lag as reported by Redis 7 and Valkey 8, including malformed replies."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.values.members import NodeId
from masterless.adapters.redis.replies import (
    NodeEntry,
    ReplicationOffset,
    bus_queue_rows,
    parse_cluster_nodes,
    parse_send_buffer_sizes,
    parse_shard_offsets,
    replication_lag_bytes,
    replication_rows,
)

A, B, C = ("a" * 40, "b" * 40, "c" * 40)
NAMES = {A: NodeId("m"), B: NodeId("s1"), C: NodeId("s2")}
KNOWN = parse_cluster_nodes(
    f"{A} 10.0.0.1:1@2 myself,master - 0 0 1 connected 0-16383\n"
    f"{B} 10.0.0.2:1@2 slave {A} 0 0 1 connected\n"
    f"{C} 10.0.0.3:1@2 slave {A} 0 0 1 connected\n"
)
MASTER, S1, _ = KNOWN
MB = 1_000_000


def words(
    own: NodeEntry, known: list[NodeEntry] = KNOWN, **stands: ReplicationOffset
) -> list[tuple[str, str]]:
    """Return the (label, value) rows that display a node's replication lag for these offsets."""
    held = {name * 40: standing for name, standing in stands.items()}
    return replication_rows(own, known, {k.id: held.get(k.id) for k in known}, NAMES, MB)


def online(offset: int) -> ReplicationOffset:
    return ReplicationOffset("online", offset)


def test_shards_are_read_by_id() -> None:
    text: list[object] = [
        "id",
        A,
        "port",
        1,
        "role",
        "master",
        "replication-offset",
        50,
        "health",
        "online",
    ]
    other: list[object] = [
        "id",
        B,
        "replication-offset",
        0,
        "health",
        "loading",
        "a field of tomorrow",
        [],
    ]
    answer: list[object] = [
        ["slots", [0, 16383], "nodes", [text, other]],
        ["slots", [], "nodes", [["id", C]]],
    ]
    assert parse_shard_offsets(answer) == {A: online(50), B: ReplicationOffset("loading", 0)}


def test_a_link_counts_when_it_has_something_to_send() -> None:
    """Valkey 8 reports 48 used bytes for an empty send buffer, so only the `events` field of
    `CLUSTER LINKS` shows whether data is queued.
    """
    idle = ["node", A, "events", "r", "send-buffer-allocated", 48, "send-buffer-used", 48]
    busy = ["node", B, "events", "rw", "send-buffer-allocated", 2_048, "send-buffer-used", 99]
    assert parse_send_buffer_sizes([idle, busy, busy]) == {B: 4_096}
    assert bus_queue_rows({}, NAMES) == []


def test_replica_lag_is_the_difference_of_the_offsets() -> None:
    assert replication_lag_bytes(online(900), online(400)) == 500
    assert replication_lag_bytes(online(400), online(900)) == 0
    assert replication_lag_bytes(None, online(1)) is None


def test_master_names_its_successor_only_if_a_failover_would_lose_much() -> None:
    loading = ReplicationOffset("loading", 0)
    assert words(MASTER, a=online(9 * MB), b=online(9 * MB), c=online(0)) == []
    ((_, successor),) = words(MASTER, a=online(9 * MB), b=online(2 * MB), c=online(5 * MB))
    assert successor.startswith("s2, 4.0 MB")
    ((_, successor),) = words(MASTER, a=online(9), b=loading, c=loading)
    assert successor.startswith("s1, ")
    assert words(MASTER) == [], "an older server reports no offsets"


def test_wording_of_lag_and_backlog() -> None:
    loading = ReplicationOffset("loading", 0)
    assert bus_queue_rows({B: 4_096}, NAMES) == [("waits on its bus", "4.1 kB, most to s1")]
    assert words(S1, a=online(900), b=online(400)) == [("behind its master", "500 B")]
    assert words(S1, b=online(900)) == [("behind its master", "not reported")]
    assert words(MASTER, a=online(9 * MB), c=online(5 * MB)) == [
        ("next master", "s2, 4.0 MB behind")
    ]
    assert words(MASTER, a=online(9), b=loading) == [("next master", "s1, loading, 9 B behind")]


def test_replica_has_no_lag_if_both_offsets_are_zero() -> None:
    """In the first seconds of a new cluster, Redis reports a replica's health as `loading`."""
    assert (
        words(
            MASTER,
            a=online(0),
            b=ReplicationOffset("loading", 0),
            c=ReplicationOffset("loading", 0),
        )
        == []
    )


def test_dead_replica_is_not_a_successor() -> None:
    dead = parse_cluster_nodes(
        f"{A} 10.0.0.1:1@2 myself,master - 0 0 1 connected 0-16383\n"
        f"{B} 10.0.0.2:1@2 slave,fail {A} 0 0 1 connected\n"
    )
    assert words(dead[0], dead, a=online(9 * MB), b=online(0)) == []


FIELDS = st.sampled_from(
    ["id", "nodes", "node", "health", "events", "rw", "replication-offset", "send-buffer-allocated"]
)
NONSENSE = st.recursive(
    st.one_of(FIELDS, st.integers(), st.text(max_size=9), st.none(), st.floats()),
    lambda inner: st.lists(inner, max_size=8),
    max_leaves=40,
)


@pytest.mark.slow
@given(NONSENSE)
def test_malformed_replies_are_ignored(answer: object) -> None:
    assert all(standing.offset >= 0 for standing in parse_shard_offsets(answer).values())
    assert all(size > 0 for size in parse_send_buffer_sizes(answer).values())
