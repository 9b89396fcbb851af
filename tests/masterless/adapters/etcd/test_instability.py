"""Tests of failures that repeat, although no single poll finds a problem afterwards."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator

import pytest

from masterless.adapters.etcd.client import METRICS, STATUS, EtcdMember
from masterless.adapters.etcd.replies import LEADER_CHANGES_FIGURE, STARTED_FIGURE
from tests.masterless.adapters.etcd.recorded import START, Recorded
from tests.masterless.adapters.etcd.scenarios import AT_N1, AT_N2, AT_N3, elect, kill, part

pytestmark = pytest.mark.slow


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Recorded]:
    recorded = Recorded(monkeypatch, "quiet")
    yield recorded
    await recorded.close()


def instabilities(status) -> list[str]:
    return [notice.subcode for notice in status.notices if notice.word == "unstable"]


async def test_fourth_election_ends_the_healthy_verdict_for_five_minutes(cluster) -> None:
    await cluster.look(1)
    seen = []
    for term, port in enumerate((AT_N1, AT_N2, AT_N3, AT_N1), start=3):
        elect(cluster, port, term)
        status = await cluster.look(20, 5)
        seen.append(instabilities(status))
    assert seen == [[], [], [], ["elections"]]
    assert status.fine
    assert not status.verdict.startswith("Healthy")
    assert (await cluster.look(300, 100)).verdict.startswith("Healthy")


async def test_member_that_keeps_failing_is_reported_while_it_runs(cluster) -> None:
    await cluster.look(1)
    seen = []
    for _ in range(3):
        kill(cluster, AT_N3)
        await cluster.play()
        await cluster.look(4, 1)
        await cluster.play("quiet")
        seen.append(instabilities(await cluster.look(20, 2)))
    assert seen == [[], [], ["failures"]]


@pytest.mark.parametrize(("uptime_s", "notices"), [(60, ["since-start"]), (10**7, [])])
async def test_counter_since_the_start_is_only_mentioned(cluster, uptime_s, notices) -> None:
    answers = cluster.answers[AT_N1]
    lines = [line for line in answers[METRICS].splitlines() if STARTED_FIGURE not in line]
    lines += [f"{LEADER_CHANGES_FIGURE} 7", f"{STARTED_FIGURE} {START // 10**6 - uptime_s}"]
    answers[METRICS] = "\n".join(lines)
    status = await cluster.look(1)
    assert [each.subcode for each in status.notices if each.word == "leader-changed"] == notices
    assert status.verdict.startswith("Healthy")


def forget_leader(cluster: Recorded, *ports: str) -> None:
    for port in ports:
        answers = cluster.answers[port]
        answers[STATUS] = re.sub(r'"leader":"\d+"', '"leader":"0"', answers[STATUS])


def subcodes(status) -> list[str]:
    return [each.subcode for each in (*status.reasons, *status.notices)]


@pytest.mark.parametrize("leaderless", [(AT_N1,), (AT_N1, AT_N2), (AT_N2, AT_N3)])
async def test_leader_that_only_stale_replies_name_is_no_leader(cluster, leaderless) -> None:
    await cluster.look(1)
    elect(cluster, AT_N1, 9)
    assert "new-leader" in subcodes(await cluster.look(1))
    forget_leader(cluster, *leaderless)
    status = await cluster.look()
    assert not status.fine
    assert status.reasons[0].subcode == "no-leader"
    assert "new-leader" not in subcodes(status)


async def interrupt(cluster: Recorded, *links: tuple[str, str]) -> None:
    """Break the links together for a moment."""
    for link in links:
        part(cluster, *link)
    await cluster.look(0.5)
    await cluster.play("quiet")
    await cluster.look(1)


TRIANGLE = (AT_N1, AT_N2), (AT_N2, AT_N3), (AT_N1, AT_N3)


async def test_links_that_all_break_in_turn_have_no_culprit(cluster) -> None:
    await cluster.look(1)
    for link in TRIANGLE:
        await interrupt(cluster, link)
    forget_leader(cluster, AT_N3)
    status = await cluster.look(4, 1)
    assert [(r.subcode, r.nodes) for r in status.reasons] == [("unreliable-links", [])]
    await cluster.play("quiet")
    assert (await cluster.look(61, 30.5)).fine


@pytest.mark.parametrize("interruptions", [[TRIANGLE], [TRIANGLE[:1], TRIANGLE[1:2]] * 2])
async def test_one_outage_or_one_member_is_no_unreliable_network(cluster, interruptions) -> None:
    await cluster.look(1)
    for links in interruptions:
        await interrupt(cluster, *links)
    assert "unreliable-links" not in subcodes(await cluster.look())


async def test_election_explains_the_reads_that_waited_for_it(cluster, monkeypatch) -> None:
    await cluster.look(1)
    forget_leader(cluster, AT_N1, AT_N2, AT_N3)
    began = cluster.at
    monkeypatch.setattr(EtcdMember, "read_slowness", lambda _, now: (now - began, 5_000_000))
    await cluster.look(5, 1)
    elect(cluster, AT_N1, 9)
    assert "slow-reads" not in subcodes(await cluster.look(1))
    assert "slow-reads" in subcodes(await cluster.look(3, 1))
