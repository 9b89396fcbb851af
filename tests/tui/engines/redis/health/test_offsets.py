"""Tests of running Redis replicas that couldn't replace their master."""

import pytest

from tests.tui.engines.redis.recorded import Recorded
from tui.cli.text.status_report import predict_outage

MASTER, REPLICA = "127.0.0.1:7801", "127.0.0.1:7804"
SYNCING = {"master_link_status": "down", "master_sync_in_progress": "1", "uptime_in_seconds": "15"}
EVICTS = {"maxmemory": "1000", "maxmemory_policy": "allkeys-lru", "db0": "keys=9,expires=0"}


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Recorded:
    return Recorded(monkeypatch, "filled")


async def diagnose(cluster: Recorded) -> tuple[list[str], str]:
    """Return the alarms after a few seconds, and the outcome of stopping the master."""
    for _ in range(4):
        cluster.at += 2_000_000
        status = await cluster.look()
    outcome = predict_outage(cluster.view, cluster.at, [MASTER]).outcome
    return [reason.subcode for reason in status.reasons], outcome


@pytest.mark.parametrize(
    ("master", "replica", "alarms", "outcome"),
    [
        ({"master_repl_offset": "1000"}, {}, [], "safe"),
        ({"master_repl_offset": "1001"}, {}, ["replica-behind"], "fails"),
        ({"master_repl_offset": "1000", "db0": "keys=3"}, {}, ["replica-diverged"], "fails"),
        ({"master_replid": "a"}, {"master_replid": "b"}, [], "unknown"),
        ({}, EVICTS, [], "fails"),
        (EVICTS, EVICTS, [], "safe"),
        ({"sync_full": "1", "uptime_in_seconds": "15"}, SYNCING, [], "fails"),
        ({"sync_full": "3", "uptime_in_seconds": "15"}, SYNCING, ["resync-loop"], "fails"),
        (
            {"sync_full": "3"},
            SYNCING | {"total_net_repl_input_bytes": "9999"},
            ["resync-loop"],
            "fails",
        ),
    ],
)
async def test_only_a_current_replica_with_enough_memory_counts(
    cluster: Recorded, master: dict, replica: dict, alarms: list[str], outcome: str
) -> None:
    cluster.answers[MASTER].info |= master
    cluster.answers[REPLICA].info |= replica
    assert await diagnose(cluster) == (alarms, outcome)


@pytest.mark.parametrize(("kbps", "is_decided"), [("9000.50", True), ("60.00", False)])
async def test_one_poll_is_enough_for_a_replica_that_keeps_up(
    cluster: Recorded, kbps: str, is_decided: bool
) -> None:
    cluster.answers[MASTER].info["master_repl_offset"] = "2000000"
    cluster.answers[REPLICA].info.update(
        master_last_io_seconds_ago="0", instantaneous_input_repl_kbps=kbps
    )
    status = await cluster.look()
    assert (status.fine, status.verified, not cluster.unsettled) == (True, is_decided, is_decided)


async def test_disabled_persistence_is_only_a_warning(cluster: Recorded) -> None:
    cluster.answers[MASTER].info["save"] = ""
    assert await diagnose(cluster) == ([], "safe")
    notices = (await cluster.look()).notices
    assert [each.nodes for each in notices if each.subcode == "no-persistence"] == [["r7801"]]
