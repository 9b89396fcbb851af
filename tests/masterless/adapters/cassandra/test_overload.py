"""Tests the reports about messages that a Cassandra node dropped between polls, or before them."""

from __future__ import annotations

import pytest

pytest.importorskip("cassandra")

from cluster.config import SECOND
from tests.masterless.adapters.cassandra.scenarios import INBOUND, N2, start
from tests.masterless.adapters.scenario import Session

pytestmark = pytest.mark.slow


async def test_drops_that_recur_stay_reported_between_their_episodes(session: Session) -> None:
    cluster = start(session, "healthy")
    seen = []
    for count in (0, 5, 10, 15, 15, 15):
        cluster.nodes[N2][INBOUND] = [{"expired_count": count}]
        seen.append(await cluster.look(3))
        cluster.at += 30 * SECOND
    assert [bool(each.diagnoses) for each in seen] == [False, False, False, True, True, False]
    seen[4].expect("unstable/drops-recur", N2, "gcstats")
    assert N2 in seen[4].status.verdict


@pytest.mark.parametrize(("later_s", "is_recent"), [(0, True), (3_600, False)])
async def test_single_status_mentions_the_drops_of_a_young_node(
    session: Session, later_s: int, is_recent: bool
) -> None:
    cluster = start(session, "healthy")
    cluster.at += later_s * SECOND
    cluster.nodes[N2][INBOUND] = [{"expired_count": 750}]
    seen = await cluster.look(4)
    assert seen.diagnoses == ["unstable/drops-earlier"] * is_recent
    assert ("750" in seen.status.verdict, seen.status.fine) == (is_recent, True)
