"""Tests the reports about CouchDB faults that occur between polls, or before them."""

from __future__ import annotations

from time import monotonic

import pytest

from cluster.config import SECOND
from cluster.runtime import clock
from tests.masterless.adapters.couchdb import fake
from tests.masterless.adapters.couchdb.fake import C1, C2, C3, FakeCluster
from tests.masterless.adapters.couchdb.inspector import Inspector
from tests.masterless.adapters.scenario import Observation

pytestmark = pytest.mark.slow


async def poll_after_a_pause(inspector: Inspector, patch: pytest.MonkeyPatch) -> Observation:
    """Advance the clocks of the adapter and of the nodes by half a minute, and poll."""
    now, uptime = clock.now, fake.monotonic
    patch.setattr(clock, "now", lambda: now() + 30 * SECOND)
    patch.setattr(fake, "monotonic", lambda: uptime() + 30)
    return await inspector.poll()


def instabilities(seen: Observation) -> list[tuple[str, ...]]:
    return [(each.subcode, *each.nodes) for each in seen.poll.findings if each.code == "unstable"]


@pytest.mark.parametrize("restarts", [False, True])
async def test_reconnects_between_polls_are_reported_unless_a_node_restarted(
    cluster: FakeCluster, inspector: Inspector, monkeypatch: pytest.MonkeyPatch, restarts: bool
) -> None:
    await inspector.settled()
    for _ in range(3):
        assert instabilities(await poll_after_a_pause(inspector, monkeypatch)) == []
        cluster.nodes[C1].reconnect(C3)
        if restarts:
            cluster.nodes[C3].started_at = fake.monotonic()
        await poll_after_a_pause(inspector, monkeypatch)
    seen = [await poll_after_a_pause(inspector, monkeypatch) for _ in range(5)]
    assert instabilities(seen[1]) == ([] if restarts else [("links-reconnect", C1, C3)])
    assert instabilities(seen[-1]) == []


async def test_rising_timeouts_stay_reported(
    cluster: FakeCluster, inspector: Inspector, monkeypatch: pytest.MonkeyPatch
) -> None:
    await inspector.settled()
    seen = []
    for count in (20, 40, 60, 60, 60, 60):
        cluster.nodes[C2].timeouts = count
        seen.append(instabilities(await poll_after_a_pause(inspector, monkeypatch)))
    assert seen[:4] == [[], [], [("timeouts-recur", C2)], [("timeouts-recur", C2)]]
    assert seen[-1] == []


@pytest.mark.parametrize(("uptime_s", "is_recent"), [(600, True), (7_200, False)])
async def test_single_status_mentions_the_timeouts_of_a_young_node(
    cluster: FakeCluster, inspector: Inspector, uptime_s: int, is_recent: bool
) -> None:
    cluster.nodes[C2].timeouts = 37
    cluster.nodes[C2].started_at = monotonic() - uptime_s
    seen = await inspector.settled()
    assert instabilities(seen) == [("timeouts-earlier", C2)] * is_recent
    assert seen.status.fine


async def test_node_that_has_not_collected_its_statistics_yet_is_verified(
    cluster: FakeCluster, inspector: Inspector
) -> None:
    cluster.nodes[C2].timeouts = None
    seen = await inspector.settled()
    assert seen.status.fine
    assert not instabilities(seen)
