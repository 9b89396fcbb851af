"""Tests that `forget` removes a node permanently, and that its old data directory is rejected."""

from __future__ import annotations

import pytest

from cluster.runtime.http_api.http_client import HttpApiClient, HttpApiError
from cluster.values.members import MemberState, NodeId
from tests.system.real.stage import stage

pytestmark = [pytest.mark.real]

N1, N4 = NodeId("n1"), NodeId("n4")


@pytest.mark.slow
async def test_forgotten_node_is_removed_and_can_rejoin_only_with_an_empty_disk() -> None:
    async with stage(4) as play, HttpApiClient(play.lab.http_addresses_by_node()[N1]) as n1:
        with pytest.raises(HttpApiError, match="n4") as rejected:
            await n1.forget(N4)
        assert rejected.value.status == 409
        await play.lab.apply("kill", N4)
        await play.until(
            lambda: play.view.nodes[N1].beliefs[N4].state is MemberState.DEAD,
            "n1 to mark n4 as dead",
        )
        await n1.forget(N4)
        await play.until(lambda: N4 not in play.view.nodes, "n4 to leave the screen")
        await play.answers(20)
        await play.lab.apply("start", N4)
        old = play.lab.nodes.get(N4)
        await play.until(lambda: not play.lab.is_running(N4), "n4 to be refused")
        assert old.failure is not None
        assert (old.failure.error, old.failure.detail) == ("forgotten", old.exit_reason)
        old.data.rename(old.data.with_name("lost"))
        await play.lab.apply("start", N4)
        await play.until(play.all_alive, "n4 to be a new member")
        await play.answers(20)
        assert not (await play.quiz.check_lost_writes()).unreadable_keys
