"""Tests of running Redis replicas that couldn't replace their master."""

import pytest
from msgspec.structs import replace

from cluster.observe.state.requirements import outdated_replicas
from cluster.observe.state.system import nodes_not_replicating
from masterless.cli.text.status import status_text
from masterless.cli.text.status_report import predict_outage
from tests.masterless.adapters.redis.recorded import Recorded
from tui.explain.ring_state import ring_state
from tui.tabs.registry import paint_screen

MASTER, REPLICA = "127.0.0.1:7801", "127.0.0.1:7804"
SYNCING = {"master_link_status": "down", "master_sync_in_progress": "1", "uptime_in_seconds": "15"}
EVICTS = {"maxmemory": "1000", "maxmemory_policy": "allkeys-lru", "db0": "keys=9,expires=0"}


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Recorded:
    cluster = Recorded(monkeypatch, "filled")
    cluster.answers[MASTER].info["save"] = "3600 1"
    return cluster


async def diagnose(cluster: Recorded) -> tuple[list[str], str]:
    """Return the alarms after a few seconds, and the outcome of stopping the master."""
    for _ in range(4):
        cluster.at += 2_000_000
        status = await cluster.look()
    outcome = predict_outage(cluster.view, cluster.at, [MASTER]).outcome
    return [reason.subcode for reason in status.reasons], outcome


@pytest.mark.slow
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
    assert (status.fine, status.verified, not cluster.unsettled) == (is_decided,) * 3
    assert not status.reasons


@pytest.mark.slow
@pytest.mark.parametrize(
    ("info", "outcome"),
    [
        ({"aof_enabled": "1", "redis_version": "7.0.15"}, "safe"),
        ({"aof_enabled": "0", "redis_version": "7.0.15", "save": "3600 1"}, "safe"),
        ({"aof_enabled": "0", "redis_version": "7.0.15"}, "fails"),
        ({"aof_enabled": "1", "redis_version": "6.2.14"}, "fails"),
    ],
    ids=["log", "snapshots", "unread", "no wait"],
)
async def test_stop_is_safe_only_if_the_master_keeps_its_writes(cluster, info, outcome) -> None:
    cluster.answers[MASTER].info.pop("save", None)
    cluster.answers[MASTER].info |= info
    assert await diagnose(cluster) == ([], outcome)


async def test_disabled_persistence_makes_a_stop_unsafe(cluster: Recorded) -> None:
    cluster.answers[MASTER].info["save"] = ""
    assert await diagnose(cluster) == ([], "fails")
    notices = (await cluster.look()).notices
    assert [each.nodes for each in notices if each.subcode == "no-persistence"] == [["r7801"]]


@pytest.mark.slow
async def test_the_persistence_warning_keeps_a_master_that_is_down(cluster: Recorded) -> None:
    cluster.answers[MASTER].info["save"] = ""
    await diagnose(cluster)
    del cluster.answers[MASTER]
    await diagnose(cluster)
    notices = (await cluster.look()).notices
    assert [each.nodes for each in notices if each.subcode == "no-persistence"] == [["r7801"]]


@pytest.mark.parametrize(("trims", "alarms"), [("1", []), ("0", ["replica-diverged"])])
async def test_key_counts_may_differ_while_moved_keys_are_deleted(cluster, trims, alarms) -> None:
    cluster.answers[MASTER].info |= {"master_repl_offset": "1000", "db0": "keys=3"}
    cluster.answers[REPLICA].info["cluster_slot_migration_active_trim_running"] = trims
    assert (await diagnose(cluster))[0] == alarms


@pytest.mark.parametrize(("is_connected", "alarms"), [(True, []), (False, ["replica-loading"])])
async def test_loading_is_no_alarm_if_it_ends_a_sync(cluster, is_connected, alarms) -> None:
    entry = "ip=127.0.0.1,port=7804,state=online,offset=0,lag=0"
    cluster.answers[MASTER].info["slave0"] = entry if is_connected else ""
    cluster.answers[REPLICA].info["loading"] = "1"
    assert await diagnose(cluster) == (alarms, "fails")


@pytest.mark.parametrize(("syncs", "label"), [("1", "catching up"), ("3", "outdated")])
async def test_replica_whose_sync_keeps_restarting_is_not_catching_up(cluster, syncs, label):
    cluster.answers[MASTER].info |= {"sync_full": syncs, "uptime_in_seconds": "15"}
    cluster.answers[REPLICA].info |= SYNCING
    await diagnose(cluster)
    assert outdated_replicas(cluster.view)["r7804"].label == label


async def test_sync_loop_of_an_older_replica_suggests_an_upgrade(cluster: Recorded) -> None:
    newer = {"sync_full": "3", "uptime_in_seconds": "15", "redis_version": "8.8.0"}
    cluster.answers[MASTER].info |= newer
    cluster.answers[REPLICA].info |= SYNCING
    (reason,) = (await cluster.look()).reasons
    assert reason.next_step.startswith("upgrade r7804")


@pytest.mark.slow
async def test_rows_events_and_checks_all_show_an_outdated_replica(cluster: Recorded) -> None:
    cluster.answers[MASTER].info["master_repl_offset"] = "1001"
    await diagnose(cluster)
    seen = cluster.observations[-1]
    assert any(line.split()[:2] == ["r7804", "outdated"] for line in status_text(seen.status))
    for screen, expected in (("overview", "◐ outdated"), ("recovery", "r7804 outdated")):
        frame = paint_screen(screen, seen.scene, 120, 36)
        assert expected in "\n".join("".join(row) for row in frame.chars)
    cluster.answers[REPLICA].info["slave_repl_offset"] = "1001"
    await diagnose(cluster)
    events = [event.text for event in cluster.view.events if "data on" in event.text]
    assert events == ["The data on r7804 is outdated", "The data on r7804 is current again"]


@pytest.mark.parametrize(("offset", "is_bounded"), [("1000", True), ("1001", False)])
async def test_prediction_limits_the_loss_only_with_a_current_replica(cluster, offset, is_bounded):
    cluster.answers[MASTER].info |= {"master_repl_offset": offset, "save": ""}
    await diagnose(cluster)
    without = predict_outage(cluster.view, cluster.at, [MASTER])
    assert any("last 5 s" in text for text in without.warnings) == is_bounded
    lines = status_text(replace(cluster.observations[-1].status, without=without))
    assert sum(line.startswith("  Persistence") for line in lines) == 1
    assert not any("assum" in line for line in lines), "only a safe stop rests on assumptions"


@pytest.mark.slow
@pytest.mark.parametrize("in_progress", ["0", "1"])
async def test_replica_is_not_syncing_from_a_master_that_is_down(cluster, in_progress) -> None:
    never_synced = {"master_sync_in_progress": in_progress, "master_link_down_since_seconds": "-1"}
    cluster.answers[REPLICA].info |= SYNCING | never_synced
    await cluster.look()
    del cluster.answers[MASTER]
    await diagnose(cluster)
    (replica,) = [node for node in (await cluster.look()).nodes if node.name == "r7804"]
    assert replica.says.get("replica state") == "outdated"
    assert "copying from" not in replica.says
    assert ring_state(cluster.observations[-1].scene).conditions["r7804"] == "doubtful"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("transfer", "label", "alarms"),
    [
        ({"master_sync_read_bytes": "900"}, "catching up", []),
        ({"master_sync_read_bytes": "0"}, "outdated", []),
        ({"master_sync_in_progress": "0"}, "outdated", []),
        ({"master_sync_last_io_seconds_ago": "30"}, "outdated", ["replica-behind"]),
    ],
    ids=["receiving", "snapshot-pending", "sync-delayed", "stalled"],
)
async def test_replica_is_catching_up_only_while_it_receives_data(cluster, transfer, label, alarms):
    cluster.answers[MASTER].info["slave0"] = "ip=127.0.0.1,port=7804,state=wait_bgsave,offset=0"
    cluster.answers[REPLICA].info |= SYNCING | {"master_link_down_since_seconds": "-1"} | transfer
    assert await diagnose(cluster) == (alarms, "fails")
    (replica,) = [node for node in (await cluster.look()).nodes if node.name == "r7804"]
    assert replica.says["replica state"] == label
    assert ("copying from" in replica.says) == (label == "catching up")
    assert ("r7804" in nodes_not_replicating(cluster.view)) == (label == "outdated")


async def test_disconnected_replica_is_outdated_even_if_no_client_writes(cluster: Recorded) -> None:
    cluster.answers[MASTER].info |= {"master_repl_offset": "1000", "slave0": ""}
    cluster.answers[REPLICA].info.update(
        master_link_status="down", master_link_down_since_seconds="8"
    )
    assert await diagnose(cluster) == (["replica-link-down"], "unknown")
    assert outdated_replicas(cluster.view)["r7804"].label == "outdated"


@pytest.mark.slow
async def test_diagnosis_has_a_green_mark_only_while_the_cluster_is_healthy(cluster):
    def heading() -> str:
        lines = paint_screen("overview", cluster.observations[-1].scene, 120, 36).lines()
        return next(line for line in lines if "╭ Diagnosis" in line).partition("Diagnosis")[2]

    cluster.answers[MASTER].info["master_repl_offset"] = "1000"
    assert await diagnose(cluster) == ([], "safe")
    assert "✓" in heading()
    cluster.answers[MASTER].info["slave0"] = "ip=127.0.0.1,port=7804,state=wait_bgsave,offset=0"
    cluster.answers[REPLICA].info |= SYNCING | {"master_link_down_since_seconds": "-1"}
    assert await diagnose(cluster) == ([], "fails")
    assert "✓" not in heading()
