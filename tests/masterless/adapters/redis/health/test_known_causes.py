"""Tests that a Redis diagnosis claims only what the replies show."""

from __future__ import annotations

import re

import pytest

from masterless.adapters.redis.adapter import RedisAdapter
from tests.masterless.adapters.redis.recorded import Recorded, others_answer
from tests.masterless.adapters.redis.scenarios import losses
from tests.masterless.adapters.redis.scenarios.outages import FAILOVER
from tests.masterless.adapters.scenario import reschedule

IDS = {letter: letter * 40 for letter in "abcd"}
EXPECTED, OVERDUE = "cluster-down-failover-expected", "cluster-down-no-candidate-start"


def master_died(seconds_ago: int, *, third_flags: str = "") -> str:
    return FAILOVER.format(**IDS, flags="", third=third_flags, ago=seconds_ago * 1_000)


async def lead(cluster: Recorded, seconds: float = 0.1) -> str:
    return (await cluster.look(seconds)).reasons[0].subcode


@pytest.mark.slow
async def test_failover_is_overdue_only_from_the_return_of_the_majority(monkeypatch) -> None:
    reschedule(monkeypatch, RedisAdapter, retry_s=0)
    cluster = Recorded(monkeypatch, master_died(90, third_flags=",fail"))
    others_answer(cluster, 7004)
    assert "too-few-voters" in await lead(cluster)
    cluster.play(master_died(90))
    others_answer(cluster, 7003, 7004)
    assert await lead(cluster, 1) == EXPECTED
    cluster.at += 60_000_000
    assert await lead(cluster) == OVERDUE


@pytest.mark.parametrize(("uptime_s", "subcode"), [(5, EXPECTED), (500, OVERDUE)])
async def test_first_poll_dates_the_majority_by_uptime(monkeypatch, uptime_s, subcode) -> None:
    cluster = Recorded(monkeypatch, master_died(90))
    others_answer(cluster, 7003, 7004)
    cluster.answers["127.0.0.1:7003"].info["uptime_in_seconds"] = str(uptime_s)
    assert await lead(cluster) == subcode


async def test_slow_server_clock_makes_no_failover_overdue(monkeypatch) -> None:
    cluster = Recorded(monkeypatch, master_died(90))
    others_answer(cluster, 7003, 7004)
    for answers in cluster.answers.values():
        answers.info["server_time_usec"] = str(cluster.at - 85_000_000)
    assert await lead(cluster) == EXPECTED


async def test_loss_that_fits_several_shards_blames_none_of_them() -> None:
    seen = await losses.two_replicas_took_over_behind.last("one")
    assert seen.finding.cause.startswith("at least one of r25104 and r25105 ")


async def failover_during_migration(patch: pytest.MonkeyPatch, direction: str):
    """Return the findings after r7802 was replaced while r7801 had slot 7 open with it."""
    cluster = Recorded(patch, "filled")
    del cluster.answers["127.0.0.1:7802"]
    dead = next(n.split()[0] for n in cluster.answers["127.0.0.1:7801"].nodes if ":7802@" in n)
    for answers in cluster.answers.values():
        text = "\n".join(answers.nodes)
        text = re.sub(r"(:7802@\d+) master (.*) 5461-10922", r"\1 master,fail \2", text)
        text = re.sub(
            r"(:7805@\d+ \S*)slave \S+ (\S+ \S+) \d+ (.*)", r"\1master - \2 9 \3 5461-10922", text
        )
        text = re.sub(r"(myself,master .* 0-5460)", rf"\1 [7{direction}{dead}]", text)
        answers.nodes = text.splitlines()
    cluster.answers["127.0.0.1:7805"].info["role"] = "master"
    await cluster.look(3.5)
    return cluster.observations[-1]


@pytest.mark.slow
async def test_dead_target_of_a_migration_makes_its_slot_unreadable(monkeypatch) -> None:
    seen = await failover_during_migration(monkeypatch, "->-")
    seen.expect("move-stuck/target-down", "r7801 r7802", "slot 7 ", must_start="r7802")
    assert 0 <= seen.finding.next_step.find("r7802") < seen.finding.next_step.find("--cluster fix")


@pytest.mark.slow
async def test_dead_source_of_a_migration_is_started_before_the_fix(monkeypatch) -> None:
    seen = await failover_during_migration(monkeypatch, "-<-")
    (step,) = (each.next_step for each in seen.poll.findings if each.code == "move-stuck")
    assert 0 <= step.find("r7802") < step.find("--cluster fix")


@pytest.mark.slow
@pytest.mark.parametrize("is_loading", [False, True])
async def test_loading_explains_unanswered_pings(monkeypatch, is_loading) -> None:
    cluster = Recorded(monkeypatch, "filled")
    for address, answers in cluster.answers.items():
        if address.endswith(":7802"):
            answers.info["loading"] = str(int(is_loading))
        else:
            answers.nodes = [
                re.sub(r"(:7802@\d+ master -) 0", r"\1 NOW-5000", n) for n in answers.nodes
            ]
    subcodes = [reason.subcode for reason in (await cluster.look(2)).reasons]
    assert ("bus-blocked" in subcodes) != is_loading
