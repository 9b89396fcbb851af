"""Tests of failures that repeat, although no single poll finds a problem afterwards."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest

from tests.tui.engines.etcd.recorded import START, Recorded
from tests.tui.engines.etcd.scenarios import AT_N1, AT_N2, AT_N3, elect, kill
from tui.engines.etcd.client import METRICS
from tui.engines.etcd.replies import LEADER_CHANGES_FIGURE, STARTED_FIGURE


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
