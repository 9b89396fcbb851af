"""Tests of the health checks for Redis clusters that have lost keys, or are about to."""

from __future__ import annotations

import pytest

from cluster.observe.polling import grouping
from tests.masterless.adapters.redis.recorded import Recorded
from tests.masterless.adapters.redis.scenarios import losses

MASTERS = "r23101 r23102 r23103"


@pytest.mark.slow
async def test_master_that_restarts_empty_has_lost_its_keys() -> None:
    before, emptied, restored = await losses.master_restarts_empty.run()
    emptied.expect("data-lost/lost-in-restart", "r7803", "5,000")
    assert (before.status.fine, restored.status.fine) == (True, True)


@pytest.mark.parametrize(
    ("case", "subcode", "nodes", "datum"),
    [
        ("restarted_just_now", "empty-master-replica-has-keys", "r7301", "1,005"),
        ("restarted_empty", "fewer-keys-than-peers", "r7303", " 3 "),
        ("all_restarted", "replicas-have-keys", MASTERS, "3,000"),
        ("all_emptied", "replicas-had-copied", "r23101", "26 kB"),
    ],
)
async def test_restart_without_data_is_found_in_the_first_poll(
    case: str, subcode: str, nodes: str, datum: str
) -> None:
    (await losses.first_poll.last(case)).expect(f"data-lost/{subcode}", nodes, datum)


@pytest.mark.slow
@pytest.mark.parametrize("variant", losses.empty_master_with_slot_ranges.variants)
async def test_step_that_saves_the_keys_fits_every_width(variant: str) -> None:
    seen = await losses.empty_master_with_slot_ranges.last(variant)
    for width in (120, 80):
        assert "CLUSTER FAILOVER TAKEOVER" in seen.diagnosis(width)
        assert "r7305" in seen.diagnosis(width)


@pytest.mark.slow
async def test_old_file_is_reported_while_the_replica_has_more_keys() -> None:
    before_sync, after_sync = await losses.master_loads_old_file.run()
    before_sync.expect("data-lost/replica-has-keys", "r7301", "423", "r7305")
    assert "data-lost/replica-has-keys" not in after_sync.diagnoses


@pytest.mark.slow
async def test_keys_are_lost_only_after_the_replica_copies_its_empty_master() -> None:
    _, before_sync, after_sync = await losses.replica_outlasts_empty_master.run()
    before_sync.expect("data-lost/replica-has-keys", "r7803", "5,000", "4,593")
    assert "r7806" in before_sync.diagnosis()
    after_sync.expect("data-lost/lost-in-restart", "r7803", "5,000")


@pytest.mark.slow
async def test_urgent_takeovers_are_one_finding_and_each_loss_has_its_own() -> None:
    before, restarted, emptied, one_restored = await losses.all_masters_restart_empty.run()
    assert before.status.fine
    restarted.expect("data-lost/replicas-have-keys", MASTERS, "3,000")
    assert all(name in restarted.diagnosis() for name in ("r23104", "r23105", "r23106"))
    emptied.expect("data-lost/lost-in-restart", "r23101", "1,005")
    one_restored.expect("data-lost/lost-in-restart", "r23102", "1,003")
    assert [f.nodes for f in one_restored.view.adapter_findings] == [("r23102",), ("r23103",)]


@pytest.mark.slow
async def test_loss_of_many_shards_is_one_finding(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(grouping, "SEPARATE_FAILURES_MAX", 2)
    cluster = Recorded(monkeypatch, "all_filled")
    await cluster.look()
    cluster.play("all_emptied")
    await cluster.look(2)
    cluster.observations[-1].expect("data-lost/keys-lost", MASTERS, "3,000")


@pytest.mark.slow
async def test_replica_that_takes_over_with_far_fewer_keys_has_lost_them() -> None:
    _, promoted, restored = await losses.replica_takes_over_with_fewer_keys.run("half")
    promoted.expect(
        "data-lost/lost-in-failover", "r23104", "499", "506", "1,005", must_start="r23101"
    )
    assert "copies-missing" in promoted.codes
    assert promoted.finding.next_step in promoted.diagnosis()
    assert "data-lost" not in restored.codes


@pytest.mark.slow
async def test_small_difference_in_key_counts_is_no_loss() -> None:
    _, promoted, _ = await losses.replica_takes_over_with_fewer_keys.run("nearly_all")
    assert "copies-missing" in promoted.codes
    assert "data-lost" not in promoted.codes


@pytest.mark.slow
async def test_unreplicated_writes_are_found_after_a_failover() -> None:
    promoted, rejoined = await losses.replica_took_over_behind.run("behind")
    promoted.expect("data-lost/unreplicated-writes", "r23104 r23101", "40 kB", must_start="r23101")
    assert promoted.finding.next_step in promoted.diagnosis()
    rejoined.expect("data-lost/unreplicated-writes", "r23104 r23101", "40 kB")
    assert not rejoined.finding.next_step
    assert "data-lost" not in (await losses.replica_took_over_behind.last("in_sync")).codes


@pytest.mark.parametrize(("variant", "size"), [("both", "36 kB"), ("one", "17 kB")])
async def test_unreplicated_writes_of_two_masters_are_summed(variant: str, size: str) -> None:
    seen = await losses.two_replicas_took_over_behind.last(variant)
    seen.expect(
        "data-lost/unreplicated-writes",
        "r25104 r25105 r25102 r25103",
        size,
        must_start="r25102 r25103",
    )


async def test_two_replicas_that_were_in_sync_lose_no_writes() -> None:
    seen = await losses.two_replicas_took_over_behind.last("neither")
    seen.expect("copies-missing/several-promoted", "r25104 r25105 r25102 r25103")
    assert set(seen.codes) == {"copies-missing", "member-away"}


@pytest.mark.slow
async def test_empty_masters_have_lost_keys_if_a_peer_loaded_many() -> None:
    restarted, written = await losses.one_master_keeps_its_keys.run("many")
    restarted.expect("data-lost/fewer-keys-than-peers", "r23102", "5461-10922", "1,000")
    assert restarted.view.adapter_findings[1].nodes == ("r23103",)
    assert not written.status.fine


@pytest.mark.slow
@pytest.mark.parametrize("variant", ["few", "new_cluster"])
async def test_empty_masters_of_a_small_or_new_cluster_have_lost_nothing(variant: str) -> None:
    assert all(seen.status.fine for seen in await losses.one_master_keeps_its_keys.run(variant))


@pytest.mark.slow
async def test_ignored_snapshot_is_to_be_copied_until_it_is_overwritten() -> None:
    before, restarted, saved = await losses.master_ignores_snapshot.run()
    assert before.status.fine
    restarted.expect("data-lost/lost-in-restart", "r29242", "998", "1,003", "dump.rdb")
    assert not saved.finding.next_step


@pytest.mark.slow
async def test_cluster_that_never_held_a_key_has_lost_none() -> None:
    restarted, created = await losses.cluster_never_held_keys.run()
    restarted.expect("began-empty/all-masters", MASTERS)
    assert created.diagnoses == []


@pytest.mark.slow
async def test_second_restart_keeps_the_original_key_count() -> None:
    (await losses.master_restarts_twice.last()).expect(
        "data-lost/lost-in-restart", "r7803", "5,000"
    )


@pytest.mark.slow
@pytest.mark.long
async def test_loss_is_still_reported_after_new_writes() -> None:
    (await losses.new_writes_after_loss.last()).expect(
        "data-lost/lost-in-restart", "r7803", "5,000"
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("base", "log", "lost"), [("0", "51", True), ("89", "140", False), ("0", "16661", False)]
)
async def test_a_master_that_read_its_append_only_file_has_lost_no_keys(
    base: str, log: str, lost: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With `aof-use-rdb-preamble no`, an empty append-only file has a size of zero, like a missing
    one. Only the file's growth then distinguishes the two.
    """
    cluster = Recorded(monkeypatch, "lost_appendonlydir")
    info = cluster.answers["127.0.0.1:29102"].info
    info |= {"aof_base_size": base, "aof_current_size": log}
    assert (await cluster.look(2)).fine != lost
    for answers in cluster.answers.values():
        del answers.info["rdb_last_load_keys_loaded"]  # Redis 6 doesn't report this field.
    assert (await cluster.look(2)).fine != lost


@pytest.mark.slow
@pytest.mark.parametrize(
    ("port", "fields"),
    [
        (7303, {"rdb_last_load_keys_loaded": "3"}),  # The master loaded its few keys from disk.
        # The master hasn't restarted, so clients deleted the keys.
        (7303, {"uptime_in_seconds": "90000"}),
        (7303, {"db0": "keys=900,expires=0"}),  # Clients have written the keys again.
    ],
)
async def test_a_master_with_few_keys_has_not_always_lost_them(
    port: int, fields: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Recorded(monkeypatch, "restarted_empty")
    cluster.answers[f"127.0.0.1:{port}"].info |= fields
    assert (await cluster.look(2)).reasons == []
