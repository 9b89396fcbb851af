"""Tests of the age of a replica's data beyond which Redis doesn't elect the replica."""

from __future__ import annotations

import pytest

from masterless.cli.text.status_report import predict_outage
from tests.masterless.adapters.redis.recorded import Recorded, others_answer
from tests.masterless.adapters.redis.scenarios.outages import (
    FAILOVER,
    blocked_bus_port,
    leave_pings_unanswered,
)


def settings(factor: int = 10, timeout_ms: int = 2_000) -> dict[str, str]:
    """Return the settings of a replica. By default, its data may be 32 seconds old."""
    return {
        "cluster-node-timeout": str(timeout_ms),
        "cluster-replica-validity-factor": str(factor),
        "repl-ping-replica-period": "10",
    }


def disconnected(seconds: int) -> dict[str, str]:
    return {"master_link_status": "down", "master_link_down_since_seconds": str(seconds)}


def stalled(seconds: int) -> dict[str, str]:
    return {"master_link_status": "up", "master_last_io_seconds_ago": str(seconds)}


def with_dead_master(patch: pytest.MonkeyPatch, link: dict[str, str], dead_s: int) -> Recorded:
    ids = {letter: letter * 40 for letter in "abcd"}
    cluster = Recorded(patch, FAILOVER.format(**ids, flags="", third="", ago=dead_s * 1_000))
    others_answer(cluster, 7003, 7004)
    cluster.answers["127.0.0.1:7004"].info |= link
    return cluster


@pytest.mark.parametrize(
    ("link", "config", "dead_s", "is_expected"),
    [
        (disconnected(32), settings(), 6, True),
        (disconnected(33), settings(), 6, False),
        (stalled(32), settings(), 6, True),
        (stalled(33), settings(), 6, False),
        (disconnected(900), settings(factor=0), 6, True),
        (disconnected(-1), settings(factor=0), 6, True),
        (disconnected(-1), settings(), 6, False),
        (disconnected(-1), {}, 6, False),
        (disconnected(61), settings(timeout_ms=60_000), 61, True),
        (disconnected(61), settings(factor=0), 61, False),
        (disconnected(11), settings(), 11, True),
        (disconnected(12), settings(), 12, False),
        (disconnected(6), settings(), 90, True),
    ],
)
async def test_failover_depends_on_the_age_of_the_data(
    monkeypatch, link, config, dead_s, is_expected
) -> None:
    cluster = with_dead_master(monkeypatch, link, dead_s)
    cluster.settings = config
    subcode = (await cluster.look()).reasons[0].subcode
    assert ("failover-expected" if is_expected else "no-candidate") in subcode


@pytest.mark.parametrize(("age_s", "verb"), [(6, "can"), (40, "might")])
async def test_old_copy_is_in_doubt_without_the_settings(monkeypatch, age_s, verb) -> None:
    cluster = with_dead_master(monkeypatch, disconnected(age_s), 6)
    assert f"r7004 {verb} take over" in (await cluster.look()).reasons[0].cause


async def test_stalled_replica_might_be_elected_when_its_link_closes(monkeypatch) -> None:
    cluster = with_dead_master(monkeypatch, stalled(40), 6)
    cluster.settings = settings()
    assert "r7004 might take over" in (await cluster.look()).reasons[0].cause


@pytest.mark.slow
@pytest.mark.parametrize(("age_s", "factor"), [(40, 10), (-1, 0)])
async def test_master_of_an_expired_or_empty_copy_must_not_stop(monkeypatch, age_s, factor) -> None:
    cluster = Recorded(monkeypatch, "filled")
    cluster.settings = settings(factor)
    cluster.answers["127.0.0.1:7804"].info |= disconnected(age_s)
    await cluster.look(4)
    assert predict_outage(cluster.view, cluster.at, ["r7801"]).outcome == "fails"


@pytest.mark.slow
async def test_master_that_hears_no_request_for_votes_is_not_a_voter() -> None:
    seen = await blocked_bus_port.last()
    seen.expect("links-missing/bus-blocked", "r7802")
    (quorum,) = (each for each in seen.poll.evidence.requirements if each.kind == "quorum")
    assert quorum.nodes == ("r7801", "r7803")
    assert predict_outage(seen.view, seen.poll.at, ["r7803"]).outcome == "fails"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("silent", "observer", "ahead_s", "outcome"),
    [(7802, 7806, 0, "fails"), (7806, 7802, 0, "fails"), (7802, 7801, 0, "safe"), (7802, 7806, 18, "safe")],
)  # fmt: skip
async def test_election_needs_both_connections_between_the_replica_and_a_voter(
    monkeypatch, silent, observer, ahead_s, outcome
) -> None:
    """`ahead_s` is the time by which the inspector's clock is ahead of the observer's."""
    cluster = Recorded(monkeypatch, "filled")
    cluster.answers["127.0.0.1:7803"].info["save"] = "3600 1"
    await cluster.look(4)
    leave_pings_unanswered(cluster, silent, [observer])
    server_us = cluster.at - ahead_s * 1_000_000
    cluster.answers[f"127.0.0.1:{observer}"].info["server_time_usec"] = str(server_us)
    await cluster.look()
    assert predict_outage(cluster.view, cluster.at, ["r7803"]).outcome == outcome


TWO_DEAD_MASTERS = """\
[7001]
{a} 127.0.0.1:7001@17001 myself,master - 0 NOW 1 connected 0-2999
{b} 127.0.0.1:7002@17002 master,fail - NOW-6000 NOW-6000 2 disconnected 3000-5999
{c} 127.0.0.1:7003@17003 master,fail - NOW-6000 NOW-6000 3 disconnected 6000-8999
{d} 127.0.0.1:7004@17004 master - 0 NOW 4 connected 9000-11999
{e} 127.0.0.1:7005@17005 master - 0 NOW 5 connected 12000-16383
{f} 127.0.0.1:7006@17006 slave {b} 0 NOW 2 connected
state fail
"""


async def test_each_dead_master_has_the_diagnosis_of_its_own_shard(monkeypatch) -> None:
    ids = {letter: letter * 40 for letter in "abcdef"}
    cluster = Recorded(monkeypatch, TWO_DEAD_MASTERS.format(**ids))
    others_answer(cluster, 7004, 7005, 7006)
    cluster.answers["127.0.0.1:7006"].info |= disconnected(6)
    orphaned, replaceable = (await cluster.look()).reasons[:2]
    assert (orphaned.nodes, replaceable.nodes) == (["r7003"], ["r7002"])
    assert "no-candidate" in orphaned.subcode
    assert "failover-expected" in replaceable.subcode
    assert "6000-8999" in orphaned.cause
