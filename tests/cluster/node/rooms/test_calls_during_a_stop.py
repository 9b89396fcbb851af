"""A stopping node finishes the room calls that it has received, however slow the handoff is."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from cluster.config import LOCAL, MS, Config
from cluster.node.rooms import job_queue
from cluster.protocol.inputs import StopCommand
from cluster.protocol.messages import RoomRequest, RoomResponse
from cluster.values.rooms import Durability
from tests.cluster.node.rooms.room_calls import Show, request
from tests.cluster.node.rooms.room_files import load_rooms
from tests.support.world import World

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("restore_behaviours")]

TALLY = """
from masterless import JsonRoom


class Tally(JsonRoom):
    name = "tally"

    def handle_call(self, state, message, room):
        state["calls"] = state.get("calls", 0) + 1
        return state["calls"]
"""


@pytest.fixture(autouse=True)
def slow_callbacks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, restore_behaviours: None
) -> None:
    (tmp_path / "tally.py").write_text(TALLY)
    load_rooms(tmp_path / "tally.py")
    monkeypatch.setattr(job_queue, "IN_PROCESS_JOB_US", 400 * MS)


def open_tally(size: int, keep: Durability, config: Config = LOCAL) -> Show:
    world = World(size, config=config)
    world.until(world.agreed, 10, "a ring")
    world.run(3)
    opened = world.call("n1", RoomRequest("party", "open", b"", "tally", keep), 8)
    assert isinstance(opened, RoomResponse)
    show = Show(world)
    assert show.say("n1", "party", {}) == 1
    return show


def call_during_stop(show: Show, caller: str, stopped: str) -> RoomResponse:
    world = show.world
    call = world.ask(caller, request("party", {}))
    world.run(0.1)
    world.ask(stopped, StopCommand())
    world.until(lambda: call in world.replies, 8, "the call ends")
    world.until(lambda: all(node.name != stopped for node in world.live()), 2, "the node exits")
    response = world.replies[call]
    assert isinstance(response, RoomResponse), response
    return response


@pytest.mark.parametrize("keep", ["memory", "checkpoint"])
@pytest.mark.parametrize("route", ["through-the-home", "to-the-home", "from-the-stopping-node"])
def test_running_call_gets_its_reply_and_is_applied_once(keep: Durability, route: str) -> None:
    show = open_tally(3, keep)
    home = show.runner("party")
    other, third = (node.name for node in show.world.live() if node.name != home)
    for peer in (other, third):
        show.world._world.network.set_link_delay(home, peer, 80 * MS)
    caller = home if route == "through-the-home" else other
    stopped = other if route == "from-the-stopping-node" else home
    assert call_during_stop(show, caller, stopped).reply == b"2"
    assert show.say(third, "party", {}) == 3


def test_only_node_finishes_its_call() -> None:
    config = replace(LOCAL, data=replace(LOCAL.data, read_quorum=1, write_quorum=1))
    assert call_during_stop(open_tally(1, "memory", config), "n1", "n1").reply == b"2"
