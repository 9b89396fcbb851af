"""Tests of the health checks for rejected writes, paused writes and slot migrations in Redis."""

from __future__ import annotations

import pytest

from tests.masterless.adapters.redis.recorded import Recorded
from tests.masterless.adapters.redis.scenarios import writes
from tests.masterless.adapters.redis.scenarios.writes import open_between


@pytest.mark.slow
async def test_stuck_slot_is_fixed_at_a_node_that_knows_all_masters() -> None:
    seen = await writes.stuck_slot_with_forgotten_master.last()
    (stuck,) = (finding for finding in seen.view.adapter_findings if finding.code == "move-stuck")
    assert "--cluster" in stuck.next_step
    assert stuck.next_step.endswith("127.0.0.1:27122")


async def test_master_with_too_few_replicas_rejects_writes() -> None:
    enough, too_few = await writes.too_few_replicas.run()
    assert enough.status.fine
    too_few.expect("writes-refused/noreplicas", "r7801", "0-5460", " 1 ", " 2 ")


@pytest.mark.slow
async def test_shards_with_the_same_error_name_their_own_replicas() -> None:
    seen = await writes.two_shards_lack_replicas.last()
    first, second = (f for f in seen.view.adapter_findings if f.subcode == "noreplicas")
    assert (first.nodes, first.short_step) == (("r7801",), "resume r7804")
    assert (second.nodes, second.short_step) == (("r7803",), "start r7806")
    assert ("0-5460" in first.impact, "10923-16383" in second.impact) == (True, True)


@pytest.mark.slow
async def test_full_master_is_named_on_a_small_screen() -> None:
    seen = await writes.full_master.last()
    seen.expect("writes-refused/oom", "r7802", "0-3000", "5461-10922", "1.8 MB", "1.0 MB")
    assert "r7802" in seen.diagnosis()
    assert [node.name for node in seen.status.nodes if node.label == "refusing"] == ["r7802"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("variant", "subcode"),
    [
        ("aof", "misconf"),
        ("no_replica", "noreplicas"),
        ("readonly", "readonly"),
        ("save", "save-failed"),
    ],
)
async def test_rejected_writes_are_reported_with_the_error(variant: str, subcode: str) -> None:
    seen = await writes.master_rejects_writes.last(variant)
    seen.expect(f"writes-refused/{subcode}", "r7801", "0-5460")


@pytest.mark.parametrize("variant", writes.eviction_policy.variants)
async def test_full_master_rejects_writes_only_if_it_can_evict_nothing(variant: str) -> None:
    nothing_to_evict, evictable = await writes.eviction_policy.run(variant)
    nothing_to_evict.expect("writes-refused/oom", "r7801")
    assert evictable.status.fine


@pytest.mark.slow
async def test_status_waits_to_see_whether_the_count_of_rejected_writes_grows() -> None:
    """The ACL user can't read `min-replicas-to-write`, so only the count of rejected writes reveals
    the problem.
    """
    first, grown, later = await writes.rejected_writes_are_counted.run()
    assert (first.status.fine, first.poll.unsettled) == (True, True)
    grown.expect("writes-refused/noreplicas", "r7801", "0-5460")
    assert not later.poll.unsettled


@pytest.mark.slow
@pytest.mark.parametrize("variant", writes.client_pause.variants)
async def test_paused_writes_are_an_alarm_only_if_the_pause_lasts(variant: str) -> None:
    first, lasting, unpaused = await writes.client_pause.run(variant)
    assert (first.status.fine, first.poll.unsettled) == (True, True), "a failover also pauses"
    lasting.expect("writes-refused/client-pause", "r23101", "0-5460", "CLIENT UNPAUSE")
    assert "CLIENT PAUSE" in lasting.diagnosis()
    assert f"Action needed: {lasting.finding.next_step}" in "".join(lasting.home())
    assert unpaused.status.fine, "BLPOP waits for a key"


@pytest.mark.slow
async def test_status_waits_for_the_next_write_after_a_client_pause() -> None:
    first, _, retried = await writes.write_retried_during_pause.run()
    assert (first.status.fine, first.poll.unsettled) == (True, True)
    retried.expect("writes-refused/client-pause", "r23101", "0-5460")
    assert not retried.poll.unsettled


@pytest.mark.slow
async def test_running_reshard_is_distinguished_from_a_stuck_reshard() -> None:
    first, *_, moving, stuck = await writes.reshard_stalls.run()
    first.expect("slots-moving/open", "r7801 r7802", " 7 ")
    assert first.poll.unsettled
    moving.expect("slots-moving/migrating", "r7801 r7802", " 7 ")
    assert moving.status.agree
    stuck.expect("move-stuck/idle", "r7801 r7802", " 7 ")


async def test_reshard_is_reported_between_two_slots() -> None:
    seen = await writes.reshard_between_slots.last()
    seen.expect("slots-moving/between-slots", "r7801 r7802")
    assert seen.status.agree


@pytest.mark.slow
async def test_one_shot_poll_reports_a_slot_left_open_as_stuck(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = Recorded(monkeypatch, "filled")
    open_between(cluster)
    for answers in cluster.answers.values():
        answers.info["cmdstat_migrate"] = "calls=12"
    for _ in range(40):  # `poll_once` makes at most this many polls.
        report = await cluster.look()
        if not cluster.unsettled:
            break
    assert report.reasons[0].word == "move-stuck"
