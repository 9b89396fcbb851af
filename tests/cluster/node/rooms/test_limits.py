"""Tests of rooms under extreme conditions: many pending name registrations (claims), missing
quorums and concurrent closes.
"""

from __future__ import annotations

import re

import pytest
from msgspec.structs import replace

from cluster.config import DEMO
from cluster.protocol.inputs import RequestId
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from cluster.values.members import MemberState, NodeId
from tests.cluster.node.rooms.room_calls import Show, request
from tests.support.world import World


@pytest.mark.slow
@pytest.mark.long
def test_isolated_node_survives_thousands_of_pending_claims() -> None:
    # Let the node start only one room at a time. Each failed start then triggers the next start,
    # which must not overflow the stack.
    world = World(5, config=replace(DEMO, rooms=replace(DEMO.rooms, acquisitions_parallel=1)))
    world.until(world.agreed, 5, "a ring")
    node = world.node("n1")
    names = [f"room-{i}" for i in range(3_000)]
    world.partition(("n1",), ("n2", "n3", "n4", "n5"))
    world.until(lambda: len(node.members.peers(MemberState.SUSPECT)) == 0, 20, "it is alone")
    for name in names:
        world.ask("n1", RoomRequest(name, "open", b"{}"))
    world.run(1)
    assert len(node.rooms.acquirer.open) > 2_000
    world.run(6)
    assert world.node("n1") is node
    refused = [r for r in world.replies.values() if isinstance(r, Refusal)]
    assert len(refused) == len(names)
    assert {r.status for r in refused} <= {503, 504}


@pytest.mark.slow
def test_room_whose_owners_are_all_down_is_not_reported_as_missing() -> None:
    world = World(5)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    show.open("n1", "room-7")
    owners = world.node("n1").placement.ring.owners[
        world.node("n1").rooms.homes.partition_of_room("room-7")
    ]
    left = next(NodeId(n) for n in ("n1", "n2", "n3", "n4", "n5") if n not in owners)
    for owner in owners:
        world.kill(owner)
    world.run(2)
    answer = show.refused(left, "room-7", {"scores": {}})
    assert (answer.status, answer.error) == (503, "not known")


def test_open_without_a_quorum_fails_with_a_definite_error() -> None:
    world = World(1)
    world.run(1)
    answer = world.call("n1", RoomRequest("room-7", "open", b"{}"), 6)
    assert isinstance(answer, Refusal)
    assert (answer.status, answer.error) == (503, "not started")
    assert re.findall(r"\b\d+\b", answer.detail)[-2:] == ["1", "2"]


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_open_succeeds_during_a_concurrent_close(seed: int) -> None:
    world = World(5, seed)
    world.until(world.agreed, 5, "a ring")
    asked: list[RequestId] = []
    for number in range(60):
        at = f"n{number % 5 + 1}"
        if number % 3 == 2:
            world.ask(at, RoomRequest("room-7", "close"))
        else:
            asked.append(world.ask(at, RoomRequest("room-7", "open", b"{}")))
        world.run(0.002)
    world.run(2)
    opened = [world.replies[request] for request in asked]
    assert all(isinstance(answer, RoomResponse) for answer in opened), opened


@pytest.mark.slow
def test_states_are_merged_even_if_the_result_exceeds_the_size_limit() -> None:
    # The size limit allows seven players, and the merged state has more.
    small = replace(DEMO, rooms=replace(DEMO.rooms, state_bytes_max=420))
    world = World(5, config=small)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)
    show.open("n1", "room-7")
    world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    world.run(5)
    counted: list[str] = []
    for side, at in (("a", "n1"), ("b", "n3")):
        for number in range(30):
            body = {"answer": {"player": f"{side}{number}", "question": 1, "choice": 0}}
            answer = world.call(at, request("room-7", body), 8)
            if isinstance(answer, Refusal):
                assert answer.error == "room full"
                break
            counted.append(f"{side}{number}")
    assert {name[0] for name in counted} == {"a", "b"}
    world.heal()
    world.until(lambda: world.agreed() and show.settled("room-7"), 20, "one room")
    world.run(3)
    assert show.scores("n2", "room-7") == dict.fromkeys(counted, 10)
    full = show.refused("n2", "room-7", {"join": {"player": "eve"}})
    assert full.error == "room full"
