"""One request creates one room, every known room starts, and a stop hands over every room."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from cluster.config import LOCAL, SECOND, STOP_MAX_US
from cluster.node.rooms.process import RoomProcess
from cluster.node.rooms.registry import RoomPlacement
from cluster.protocol.inputs import LeaveCommand, StopCommand
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from cluster.values.rooms import room_key
from tests.cluster.node.rooms.room_calls import Show
from tests.support.world import World

ONE_AT_A_TIME = replace(
    LOCAL, rooms=replace(LOCAL.rooms, acquisitions_parallel=1, moves_parallel=1)
)


def cluster(size: int, config=LOCAL) -> Show:
    world = World(size, config=config)
    world.until(world.agreed, 10, "a ring")
    world.run(3)
    return Show(world)


def names_at(show: Show, home: str, count: int) -> list[str]:
    return [name for name in (f"r{n}" for n in range(9 * count)) if show.home(name) == home][:count]


@pytest.mark.slow
def test_one_close_ends_a_room_whose_open_was_resent_in_a_one_way_cut():
    show = cluster(4)
    world, names = show.world, names_at(show, "n3", 8)
    for sender in ("n3", "n4"):
        for receiver in ("n1", "n2"):
            world.cut(sender, receiver)
    for name in names:
        world.ask("n1", RoomRequest(name, "open", b"{}"))
    world.run(6)
    duplicated = [name for name in names if len(show.processes(name)) == 2]
    assert duplicated
    for name in duplicated:
        assert isinstance(world.call("n1", RoomRequest(name, "close"), 8), RoomResponse)
    world.heal()
    world.run(15)
    assert [name for name in duplicated if show.processes(name)] == []


@pytest.mark.slow
def test_an_open_at_the_home_node_gives_the_room_the_opening_of_the_request():
    show = cluster(3)
    (name,) = names_at(show, "n1", 1)
    show.world.call("n1", RoomRequest(name, "open", b"{}"))
    ((_, process),) = show.processes(name)
    assert len(process.lineage.openings) == 2


@pytest.mark.slow
def test_a_record_that_arrives_while_a_call_fails_starts_its_room():
    source, show = cluster(3), cluster(3)
    (name,) = names_at(show, "n1", 1)
    source.open("n1", name)
    node = show.world.node("n1")
    partition = node.rooms.homes.partition_of_room(name)
    record = source.world.node("n1").replica.read(partition, room_key(name))
    show.world.ask("n1", RoomRequest(name, "call", b'{"scores": {}}'))
    acquisition = node.rooms.acquirer.open[name]
    node.replica.write(partition, room_key(name), record)
    node.rooms.on_timer(("look",))
    node.rooms.acquirer.attempts.abandon(acquisition, Refusal(503, "not known", ""))
    node.rooms.on_timer(("look",))
    assert name in node.rooms.acquirer.open


@pytest.mark.slow
@pytest.mark.parametrize("command", [StopCommand(), LeaveCommand()])
def test_a_slow_departure_hands_over_every_room(command):
    show = cluster(3, ONE_AT_A_TIME)
    world, names = show.world, names_at(show, "n1", 40)
    for name in names:
        show.open("n1", name, "heir")
        show.answer("n1", name, "ada")
    for peer in ("n2", "n3"):
        world.hosts[peer].disk.sync_us = (SECOND // 5, SECOND // 5)
    began = world.now
    world.ask("n1", command)
    world.until(lambda: len(world.live()) == 2, 120, "the exit")
    assert world.now - began > STOP_MAX_US
    assert [show.scores("n2", name) for name in names] == [{"ada": 10}] * len(names)


@pytest.mark.slow
def test_an_open_visits_no_other_room(monkeypatch):
    show = cluster(3)
    for number in range(50):
        show.open("n1", f"old{number}")
    show.world.run(1)
    visited = []
    look_up = RoomPlacement.assigned_node_of_partition
    monkeypatch.setattr(
        RoomPlacement,
        "assigned_node_of_partition",
        lambda homes, partition: visited.append(partition) or look_up(homes, partition),
    )
    monkeypatch.setattr(RoomProcess, "is_idle", property(lambda p: not visited.append(p.partition)))
    show.open("n1", "new")
    show.world.run(1)
    assert set(visited) == {show.world.node("n1").rooms.homes.partition_of_room("new")}


@pytest.mark.slow
@pytest.mark.parametrize("is_running", [True, False])
@pytest.mark.parametrize(
    ("behaviour", "keep", "error"),
    [("quiz", "checkpoint", "other keep"), ("shopping", "memory", "other behaviour")],
)
def test_opening_an_open_room_with_other_options_is_an_error(is_running, behaviour, keep, error):
    show = cluster(3)
    show.open("n1", "party", "memory")
    if not is_running:
        show.world.node(show.runner("party")).rooms.running_processes.clear()
    response = show.world.call("n2", RoomRequest("party", "open", b"{}", behaviour, keep))
    assert (response.status, response.error) == (409, error)
    show.open("n2", "party", "memory")


@pytest.mark.slow
def test_loser_of_two_concurrent_opens_with_other_options_gets_a_definite_error():
    world = cluster(3).world
    requests = [RoomRequest("party", "open", keep=keep) for keep in ("checkpoint", "memory")]
    numbers = {world.ask("n2", request) for request in requests}
    world.until(lambda: numbers <= world.replies.keys(), 10, "both opens have a response")
    responses = [world.replies[number] for number in numbers]
    assert [each.error for each in responses if isinstance(each, Refusal)] == ["other keep"]
