"""Tests of replicas that reconnect between polls, so that only their master's counters show it."""

from __future__ import annotations

import re

import pytest

from masterless.adapters.redis.replies import count_full_syncs
from tests.masterless.adapters.redis.recorded import Recorded

pytestmark = pytest.mark.slow
MASTER, REPLICA = "127.0.0.1:7801", "127.0.0.1:7804"
LOOP = [("resync-loop", ("r7801", "r7804"))]
EARLIER = [("earlier", ("r7801",))]


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Recorded:
    cluster = Recorded(monkeypatch, "filled")
    for answers in cluster.answers.values():
        answers.info |= {"uptime_in_seconds": "1000000", "sync_full": "1"}
        answers.info["master_repl_offset"] = "1000"
    return cluster


async def after(cluster: Recorded, seconds: int, **rises: int) -> list[tuple[str, tuple[str, ...]]]:
    """Let time pass, raise the master's counters, and return the findings."""
    info = cluster.answers[MASTER].info
    info |= {name: str(int(info.get(name, "0")) + rise) for name, rise in rises.items()}
    cluster.at += seconds * 1_000_000
    await cluster.look(0.6)
    return [(each.subcode, each.nodes) for each in cluster.view.adapter_findings]


async def test_rising_counter_keeps_the_loop_open_between_slow_syncs(cluster) -> None:
    await after(cluster, 0)
    assert [await after(cluster, 30, sync_full=1) for _ in range(3)] == [[], [], LOOP]
    assert await after(cluster, 80) == LOOP
    assert await after(cluster, 20) == EARLIER
    assert await after(cluster, 200) == []


@pytest.mark.parametrize(
    ("ages", "expected"),
    [([9_000], []), ([9_000, 0], []), ([1], LOOP), ([1, 0], LOOP)],
    ids=["finished-backup", "running-backup", "loop", "loop-and-backup"],
)
async def test_sync_counts_only_if_the_replica_has_a_new_connection(
    cluster, ages, expected
) -> None:
    master = cluster.answers[MASTER]
    master.clients = [f"id=9 age={age} idle=0 flags=S" for age in ages]
    await after(cluster, 0)
    seen = [await after(cluster, 5, sync_full=1, uptime_in_seconds=5) for _ in range(5)]
    assert seen[-1] == expected
    assert any(seen) == bool(expected)


@pytest.mark.parametrize(
    ("psyncs", "partial_syncs", "expected"),
    [(1, 0, 1), (18, 9, 9)],
    ids=["backups", "dual-channel"],
)
def test_backups_are_not_counted_as_full_syncs(psyncs, partial_syncs, expected) -> None:
    info = {
        "sync_full": "9",
        "sync_partial_ok": str(partial_syncs),
        "cmdstat_sync": "calls=8",
        "cmdstat_psync": f"calls={psyncs + 2},usec=9,rejected_calls=0,failed_calls=2",
    }
    assert count_full_syncs(info) == expected


async def test_backups_are_no_loop_without_the_list_of_connections(cluster) -> None:
    cluster.answers[MASTER].info |= {"cmdstat_sync": "calls=1", "cmdstat_psync": "calls=1"}
    await after(cluster, 0)
    assert [await after(cluster, 5, sync_full=1) for _ in range(5)] == [[]] * 5


async def test_partial_syncs_are_a_notice(cluster) -> None:
    await after(cluster, 0)
    seen = [await after(cluster, 10, sync_partial_ok=1) for _ in range(3)]
    assert seen == [[], [], [("reconnects", ("r7801",))]]
    assert await after(cluster, 40) == []


async def test_restarts_of_the_replica_are_no_loop(cluster) -> None:
    await after(cluster, 0)
    for run_id in "abcd":
        cluster.answers[REPLICA].info |= {"run_id": run_id, "uptime_in_seconds": "2"}
        assert await after(cluster, 30, sync_full=1) == []


async def test_each_of_two_replicas_may_synchronize_twice(cluster) -> None:
    master_id = next(n.split()[0] for n in cluster.answers[MASTER].nodes if "myself" in n)
    for answers in cluster.answers.values():
        pattern = r"(:7805@\d+ \S+) \S+"
        answers.nodes = [re.sub(pattern, rf"\1 {master_id}", n) for n in answers.nodes]
    await after(cluster, 0)
    assert [await after(cluster, 10, sync_full=2) for _ in range(2)] == [[], []]
    assert await after(cluster, 10, sync_full=1) == [("resync-loop", ("r7801",))]


@pytest.mark.parametrize(
    ("syncs", "link_age_s", "replica_age_s", "expected"),
    [
        (15, 2, 10**6, EARLIER),
        (3, 2, 10**6, []),
        (15, 400, 10**6, []),
        (15, None, 10**6, []),
        (15, 60, 62, []),
    ],
    ids=["recent", "few", "long-ago", "undated", "restarted"],
)
async def test_first_poll_mentions_only_recent_syncs(
    cluster, syncs, link_age_s, replica_age_s, expected
) -> None:
    master = cluster.answers[MASTER]
    master.info |= {"sync_full": str(syncs), "connected_slaves": "1"}
    master.clients = [] if link_age_s is None else [f"id=9 age={link_age_s} idle=0 flags=S"]
    cluster.answers[REPLICA].info["uptime_in_seconds"] = str(replica_age_s)
    assert await after(cluster, 0) == expected
