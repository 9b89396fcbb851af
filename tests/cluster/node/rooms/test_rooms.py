"""Tests of rooms in a simulated cluster: routing, live migration and recovery."""

from __future__ import annotations

import pytest

from cluster.facts.node import (
    NameFenced,
    NameLost,
    NameRegistered,
    NameWon,
    RoomMoved,
    RoomStarted,
    SupervisorEscalated,
)
from cluster.protocol.effects import ClusterRooms, TopicHistory
from cluster.protocol.inputs import (
    DrainCommand,
    LeaveCommand,
    RoomsQuery,
    SubscribeCommand,
    TopicQuery,
)
from cluster.protocol.messages import (
    BroadcastItems,
    PutRequest,
    Refusal,
    RoomAsk,
    RoomRequest,
    RoomResponse,
)
from cluster.values.rooms import room_key
from tests.cluster.node.rooms.room_calls import Show
from tests.support.world import World

pytestmark = pytest.mark.slow

ROOMS = [f"room-{i}" for i in range(12)]


@pytest.fixture
def show() -> Show:
    world = World(5)
    world.until(world.agreed, 5, "a ring")
    return Show(world)


def test_a_room_is_found_from_every_node_in_one_hop(show: Show) -> None:
    made = show.open("n1", "room-7")
    assert made.made
    home = show.runner("room-7")
    for at in ("n1", "n2", "n3", "n4", "n5"):
        show.world.sent.clear()
        assert show.answer(at, "room-7", f"p-{at}") == 10
        asked = [(a, b) for a, b, p in show.world.sent if isinstance(p.body, RoomAsk)]
        assert asked == ([] if at == home else [(at, home)])
    assert show.scores("n2", "room-7") == {f"p-n{i}": 10 for i in range(1, 6)}


def test_opening_a_room_is_idempotent(show: Show) -> None:
    assert show.open("n1", "room-7").made
    assert not show.open("n5", "room-7").made
    assert len(show.processes("room-7")) == 1


def test_unopened_room_is_not_found(show: Show) -> None:
    assert show.refused("n3", "nowhere", {"scores": {}}).status == 404


def test_clients_cannot_write_to_room_keys(show: Show) -> None:
    answer = show.world.call("n1", PutRequest(room_key("room-7"), b"x", "text/plain", {}))
    assert isinstance(answer, Refusal)
    assert answer.status == 400


def test_rooms_of_a_dead_node_restart_elsewhere_with_all_answers(show: Show) -> None:
    for room in ROOMS:
        show.open("n1", room)
        show.answer("n2", room, "ada")
    victim = show.runner("room-0")
    lost = [room for room in ROOMS if show.runner(room) == victim]
    other = next(n for n in ("n1", "n2") if n != victim)
    show.world.kill(victim)
    took = show.world.until(lambda: show.settled(*ROOMS), 4, "every room serves")
    assert took < 2
    for room in ROOMS:
        assert show.scores(other, room) == {"ada": 10}
    started = [f for f in show.world.told(RoomStarted) if f.why == "died"]
    assert {f.room for f in started} == set(lost)
    assert not show.world.told(NameLost)


def test_call_to_a_dead_home_is_answered_by_its_successor(show: Show) -> None:
    show.open("n1", "room-7")
    victim = show.runner("room-7")
    other = next(n for n in ("n1", "n2") if n != victim)
    show.world.kill(victim)
    request = RoomRequest("room-7", "call", b'{"scores": {}}', again=True)
    answer = show.world.call(other, request, 5)
    assert isinstance(answer, RoomResponse), answer


def test_draining_node_hands_over_its_rooms_live(show: Show) -> None:
    for room in ROOMS:
        show.open("n1", room)
        show.answer("n2", room, "ada")
    giver = show.runner("room-0")
    mine = {room for room in ROOMS if show.runner(room) == giver}
    show.world.call(giver, DrainCommand(on=True))
    show.world.until(
        lambda: not show.world.node(giver).rooms.running_processes, 5, "it gave them away"
    )
    show.world.until(lambda: show.settled(*ROOMS), 1, "every room serves elsewhere")
    moved = show.world.told(RoomMoved, giver)
    assert {m.room for m in moved} == mine
    assert all(m.lost_us < 100_000 for m in moved)
    assert not show.world.node(giver).rooms.running_processes
    for room in ROOMS:
        assert show.answer(giver, room, "bob") == 10
        assert show.scores("n3", room) == {"ada": 10, "bob": 10}


def test_leaving_node_exits_only_after_its_rooms_have_moved(show: Show) -> None:
    for room in ROOMS:
        show.open("n1", room)
    giver = show.runner("room-0")
    other = next(n for n in ("n1", "n2") if n != giver)
    show.world.call(giver, LeaveCommand(), 10)
    show.world.until(lambda: show.settled(*ROOMS), 1, "every room serves elsewhere")
    for room in ROOMS:
        assert show.answer(other, room, "bob") == 10
    assert len(show.world.told(RoomMoved)) >= 1


def test_join_moves_only_the_rooms_that_belong_to_the_new_node(show: Show) -> None:
    rooms = [f"room-{i}" for i in range(40)]
    for room in rooms:
        show.open("n1", room)
    before = {room: show.runner(room) for room in rooms}
    show.world.start("n6", ("n1",))
    show.world.until(show.world.agreed, 10, "a ring of six")
    show.world.until(lambda: show.settled(*rooms), 5, "every room at its home")
    moved = {room for room in rooms if show.runner(room) != before[room]}
    assert moved
    assert all(show.runner(room) == "n6" for room in moved)


def test_scores_from_both_sides_of_a_partition_are_summed(show: Show) -> None:
    show.open("n1", "room-7")
    show.answer("n1", "room-7", "ada")
    show.world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    show.world.run(5)
    small, large = show.answering("n1", "room-7", "eve"), show.answering("n3", "room-7", "bob")
    show.world.until(lambda: {small, large} <= set(show.world.replies), 8, "both sides answer")
    assert isinstance(show.world.replies[large], RoomResponse), show.world.replies[large]
    assert isinstance(show.world.replies[small], RoomResponse), show.world.replies[small]
    assert len(show.processes("room-7")) == 2
    show.world.heal()
    took = show.world.until(lambda: show.world.agreed() and show.settled("room-7"), 20, "one room")
    show.world.run(3)
    assert show.settled("room-7"), took
    assert show.scores("n2", "room-7") == {"ada": 10, "eve": 10, "bob": 10}
    tokens = [f.token for f in show.world.told(NameRegistered)]
    assert len(set(tokens)) == len(tokens)


def test_paused_process_cannot_write_after_a_takeover(show: Show) -> None:
    show.open("n1", "room-7")
    old = show.runner("room-7")
    other = next(n for n in ("n1", "n2") if n != old)
    show.world.pause(old)
    show.world.run(6)
    assert show.answer(other, "room-7", "ada") == 10
    show.world.resume(old)
    show.world.until(lambda: show.settled("room-7"), 10, "one room")
    assert show.scores(other, "room-7") == {"ada": 10}
    show.world.run(15)
    assert show.settled("room-7")
    assert show.scores(old, "room-7") == {"ada": 10}


@pytest.mark.parametrize(("keep", "left"), [("memory", {}), ("heir", {"ada": 10})])
def test_state_survives_a_crash_only_with_an_heir(
    show: Show, keep: str, left: dict[str, int]
) -> None:
    show.open("n1", "room-7", keep)
    show.answer("n2", "room-7", "ada")
    before = show.token("room-7")
    assert show.refused("n2", "room-7", {"crash": {}}).status == 500
    show.world.until(lambda: show.settled("room-7"), 0.1, "it is back")
    assert show.scores("n2", "room-7") == left
    assert show.token("room-7") > before


def test_a_crash_of_a_room_with_checkpoints_loses_nothing(show: Show) -> None:
    show.open("n1", "room-7")
    show.answer("n2", "room-7", "ada")
    assert show.refused("n2", "room-7", {"crash": {}}).status == 500
    show.world.until(lambda: show.settled("room-7"), 0.1, "it is back")
    assert show.scores("n2", "room-7") == {"ada": 10}


def test_fourth_crash_in_five_seconds_restarts_all_rooms_of_the_node(show: Show) -> None:
    for room in ROOMS:
        show.open("n1", room)
    home = show.runner("room-0")
    mine = [room for room in ROOMS if show.runner(room) == home]
    for _ in range(4):
        show.refused("n2", "room-0", {"crash": {}})
        show.world.until(lambda: show.settled(*ROOMS), 0.5, "it is back")
    (escalated,) = show.world.told(SupervisorEscalated)
    assert (escalated.level, escalated.children) == (1, len(mine))
    restarted = [f.room for f in show.world.told(RoomStarted) if f.why == "escalated"]
    assert sorted(restarted) == sorted(mine)


def test_full_mailbox_rejects_calls_immediately(show: Show) -> None:
    show.open("n1", "room-7")
    home = show.runner("room-7")
    limit = show.world.config.rooms.mailbox_max
    asked = [show.answering(home, "room-7", f"p{i}") for i in range(limit + 20)]
    refused = [show.world.replies.get(r) for r in asked]
    full = [r for r in refused if isinstance(r, Refusal) and r.error == "mailbox full"]
    assert len(full) == 20
    show.world.run(1)
    answered = [r for r in asked if isinstance(show.world.replies[r], RoomResponse)]
    assert len(answered) == limit


def test_every_node_returns_the_same_room_list(show: Show) -> None:
    for room in ROOMS:
        show.open("n1", room)
    rolls = [show.world.call(at, RoomsQuery()) for at in ("n1", "n4")]
    assert rolls[0] == rolls[1]
    assert isinstance(rolls[0], ClusterRooms)
    assert sorted(row.room for _, row in rolls[0].rooms) == sorted(ROOMS)


def test_closed_room_is_gone_and_can_be_reopened_empty(show: Show) -> None:
    show.open("n1", "room-7")
    show.answer("n2", "room-7", "ada")
    assert isinstance(show.world.call("n3", RoomRequest("room-7", "close")), RoomResponse)
    assert show.refused("n2", "room-7", {"scores": {}}).status == 404
    assert show.open("n2", "room-7").made
    assert show.scores("n2", "room-7") == {}


def test_rooms_come_back_when_every_node_was_killed(show: Show) -> None:
    for room in ROOMS:
        show.open("n1", room)
        show.answer("n2", room, "ada")
    for name in list(show.world.hosts):
        show.world.kill(name)
    show.world.run(2)
    for name in list(show.world.hosts):
        show.world.start(name)
    show.world.until(lambda: show.settled(*ROOMS), 10, "every room serves")
    for room in ROOMS:
        assert show.scores("n3", room) == {"ada": 10}


def test_name_conflict_reports_the_winner_and_the_loser(show: Show) -> None:
    show.open("n1", "room-7")
    show.world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    show.world.run(5)
    for at in ("n1", "n3"):
        show.answering(at, "room-7", f"p-{at}")
    show.world.run(3)
    show.world.heal()
    show.world.until(lambda: show.world.agreed() and show.settled("room-7"), 20, "one room")
    assert show.world.told(NameWon)
    assert show.world.told(NameLost) or show.world.told(NameFenced)


def test_room_publishes_only_while_it_has_subscribers(show: Show) -> None:
    show.open("n1", "room-7")
    show.world.run(5)
    show.world.sent.clear()
    show.answer("n1", "room-7", "ada")
    show.world.run(1)
    assert not [p for _, _, p in show.world.sent if isinstance(p.body, BroadcastItems)]
    show.world.call("n4", SubscribeCommand("room/room-7", 1))
    show.world.run(5)
    show.answer("n1", "room-7", "bob")
    show.world.run(1)
    history = show.world.call("n4", TopicQuery("room/room-7"))
    assert isinstance(history, TopicHistory)
    assert b"bob" in history.items[-1].payload
