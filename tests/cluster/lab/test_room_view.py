"""Tests that the dashboard's view and `GET /rooms` agree on the node and the fencing token of each
room (a stateful actor).
"""

from __future__ import annotations

import asyncio
import json
from random import Random

import pytest

from cluster.lab.room_load import QuizRoomWorkload, RoomsOptions
from cluster.observe.details.room_lanes import locate_room
from cluster.observe.health.problems.rooms import check_rooms
from cluster.values.members import NodeId
from masterless.cli.http_requests import send_request
from tests.system.real.stage import Stage, now, stage

pytestmark = [pytest.mark.real, pytest.mark.slow]
ROOMS = 24
N3 = NodeId("n3")


def settled(on: Stage) -> bool:
    """Return whether each room (a stateful actor) runs exactly once, on the node that the hash
    ring assigns to it.
    """
    found = check_rooms(on.view, now())
    rooms = on.view.rooms.by_name
    homes = {name: locate_room(on.view, name, now()) for name in rooms}
    return (
        found.total == ROOMS
        and found.healthy
        and all(
            home is not None and [p.node for p in rooms[name].instances] == [home.node]
            for name, home in homes.items()
        )
    )


def rooms_in_view(on: Stage) -> dict[str, tuple[str, int]]:
    """Return the node and fencing token of each room, according to the dashboard's view."""
    return {
        name: (room.instances[0].node, room.instances[0].token.number)
        for name, room in on.view.rooms.by_name.items()
    }


async def rooms_from_api(on: Stage) -> dict[str, tuple[str, int]]:
    """Return the node and fencing token of each room, according to `GET /rooms`."""
    window = next(iter(on.lab.http_addresses_by_node().values()))
    _, _, body = await asyncio.to_thread(send_request, window, "GET", "/rooms")
    rows = json.loads(body)["rooms"]
    return {row["room"]: (row["node"], row["token"]["number"]) for row in rows}


async def test_view_tracks_rooms_when_their_node_dies_and_restarts() -> None:
    async with stage(5, answers_per_s=20) as on:
        players = QuizRoomWorkload(
            RoomsOptions(rooms=ROOMS, answers_per_s=40), Random(5), on.lab.addresses, on.lab.cluster
        )
        players.start()
        try:
            await on.until(lambda: settled(on), "every room runs at home")
            await on.until(lambda: players.answered > 50, "players have answers")
            assert rooms_in_view(on) == await rooms_from_api(on)
            mine = [n for n, (node, _) in rooms_in_view(on).items() if node == N3]
            assert mine
            await on.lab.apply("kill", N3)
            await on.until(lambda: bool(on.view.rooms.recoveries), "the death is known")
            await on.until(lambda: on.view.rooms.recoveries[-1].ended > 0, "its rooms serve again")
            recovery = on.view.rooms.recoveries[-1]
            assert (recovery.node, recovery.rooms, len(recovery.times)) == (
                N3,
                len(mine),
                len(mine),
            )
            assert N3 not in {node for node, _ in rooms_in_view(on).values()}
            await on.until(lambda: settled(on), "every room runs at home without n3")
            assert rooms_in_view(on) == await rooms_from_api(on)
            await on.lab.apply("start", N3)
            await on.until(on.all_alive, "n3 is back", 60)
            await on.until(lambda: settled(on), "its rooms are home again", 60)
            assert rooms_in_view(on) == await rooms_from_api(on)
            assert {n for n, (node, _) in rooms_in_view(on).items() if node == N3} == set(mine)
            back = [f for f in on.view.rooms.latest_moves.values() if f.to == N3]
            assert {f.room for f in back} == set(mine)
            assert all(f.kind == "handoff" and f.ended and f.lost_us >= 0 for f in back)
        finally:
            await players.stop()
