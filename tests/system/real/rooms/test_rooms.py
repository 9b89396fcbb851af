"""Tests that rooms keep acknowledged answers when real nodes are killed or drained under load."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

import pytest

from cluster.values.members import NodeId
from tests.system.real.rooms.players import Players
from tests.system.real.stage import Stage, stage

pytestmark = [pytest.mark.real, pytest.mark.slow]


@asynccontextmanager
async def show(rooms: int) -> AsyncGenerator[tuple[Stage, Players]]:
    """Start five nodes, create the given number of quiz rooms, and run eight clients that submit
    quiz answers.
    """
    async with stage(5, answers_per_s=20) as on:
        players = Players(on.lab.addresses, on.lab.cluster, seed=7)
        await players.open(rooms)
        players.play(8)
        try:
            yield on, players
        finally:
            await players.stop()
            await players.close()


async def more(players: Players, answers: int) -> None:
    """Wait until the cluster has acknowledged the given number of additional quiz answers."""
    wanted = players.answered + answers
    async with asyncio.timeout(60):
        while players.answered < wanted:
            players.news.clear()
            await players.news.wait()


async def test_rooms_of_a_killed_node_recover_with_every_answer() -> None:
    async with show(40) as (on, players):
        await more(players, 60)
        await asyncio.gather(*(players.say(room, {"scores": {}}) for room in players.rooms))
        mine = [room for room in players.rooms if room.node == "n3"]
        assert mine
        await on.lab.apply("kill", NodeId("n3"))
        took = await players.serving_after(mine)
        assert max(took) < 30
        await more(players, 60)
        await on.lab.apply("start", NodeId("n3"))
        await on.until(on.all_alive, "everyone agrees", 60)
        await more(players, 60)
        await players.stop()
        assert await players.lost() == []


@pytest.mark.timed
async def test_rolling_restart_loses_no_answer_and_fails_few_calls() -> None:
    async with show(40) as (on, players):
        await more(players, 40)
        for name in on.lab.nodes.names():
            await on.lab.apply("leave", name)
            await on.lab.apply("start", name)
            await on.until(on.all_alive, "everyone agrees", 60)
            await on.until(lambda: on.hints() == 0 and on.filling() == 0, "copies are whole", 60)
            await more(players, 20)
        await players.stop()
        assert await players.lost() == []
        assert players.failed <= players.answered / 100
