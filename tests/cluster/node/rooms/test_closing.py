"""Tests that a closed room stays closed, and that a definite error means that nothing happened."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from cluster.config import DEMO, SECOND
from cluster.facts.node import RoomExited, TombstonesReaped
from cluster.node.rooms.job_queue import JOB_TIMER
from cluster.node.rooms.json_room import JsonBehaviour, JsonRoom
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.protocol.effects import PutRecord
from cluster.protocol.inputs import TimerFired
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from cluster.protocol.records.receipts import derive_write_id
from cluster.protocol.records.versions import Record, Versions, has_value
from cluster.protocol.store.ring import partition_of
from cluster.values.rooms import (
    CONTENT_TYPE,
    Durability,
    Token,
    room_key,
)
from tests.cluster.node.rooms.room_calls import Show, request
from tests.support.world import World

pytestmark = pytest.mark.slow

ROOM = "friday"
KEY = room_key(ROOM)
CLOSE = RoomRequest(ROOM, "close")
JOIN = {"join": {"player": "late"}}
KEEPS: tuple[Durability, ...] = ("checkpoint", "heir", "memory")


def with_open_room(size: int = 3, keep: Durability = "checkpoint", config=DEMO) -> Show:
    """Return a cluster whose room has one player, ada."""
    world = World(size, config=config)
    world.until(lambda: len(world.node("n1").members.records) == size and world.agreed(), 20)
    show = Show(world)
    show.open("n1", ROOM, keep)
    show.answer("n1", ROOM, "ada")
    world.run(0.5)
    return show


def stored(world: World, name: str) -> Versions | None:
    record = world.hosts[name].disk.record(partition_of(KEY, world.config.ring.partitions), KEY)
    return record and record.versions


def rewrite_records(world: World, change) -> None:
    """Change each sibling of the room's record on every disk."""
    partition = partition_of(KEY, world.config.ring.partitions)
    for name in world.hosts:
        if versions := stored(world, name):
            changed = replace(versions, siblings=tuple(map(change, versions.siblings)))
            world.change_disk(name, PutRecord(partition, KEY, Record(changed)))


def close_during_pause(show: Show) -> tuple[str, str]:
    """Pause the room's home, and close the room through another node. Return both nodes."""
    world = show.world
    home, other = world.owners(KEY)[:2]
    world.pause(home)
    world.until(lambda: show.home(ROOM, other) == other, 20)
    assert isinstance(world.call(other, CLOSE, 8), RoomResponse)
    return home, other


def split_owners(show: Show) -> tuple[str, str]:
    """Separate the home and a fallback node from the other nodes. Return the home of each side."""
    world = show.world
    home, other, _ = owners = world.owners(KEY)
    small = (home, next(name for name in world.hosts if name not in owners))
    world.partition(small, tuple(name for name in world.hosts if name not in small))
    world.until(lambda: show.home(ROOM, other) == other, 20)
    world.run(8)
    return home, other


def assert_closed(show: Show) -> None:
    world = show.world
    world.run(15)
    assert not show.processes(ROOM)
    assert {show.refused(node.name, ROOM, JOIN).status for node in world.live()} == {404}
    assert not any(has_value(stored(world, name)) for name in world.owners(KEY))


@pytest.mark.parametrize("keep", KEEPS)
def test_paused_home_acknowledges_nothing_after_a_close(keep: Durability) -> None:
    show = with_open_room(keep=keep)
    home, _ = close_during_pause(show)
    waiting = show.world.ask(home, request(ROOM, JOIN))
    show.world.resume(home)
    assert_closed(show)
    assert isinstance(show.world.replies[waiting], Refusal)


@pytest.mark.parametrize("keep", KEEPS)
def test_state_of_a_paused_home_never_enters_the_reopened_room(keep: Durability) -> None:
    show = with_open_room(keep=keep)
    home, other = close_during_pause(show)
    assert show.open(other, ROOM, keep).made
    show.answer(other, ROOM, "bob")
    show.world.resume(home)
    show.world.run(15)
    assert show.runner(ROOM) == home
    assert show.scores(home, ROOM) == {"bob": 10}


def test_close_is_remembered_through_many_reopenings() -> None:
    show = with_open_room()
    home, other = close_during_pause(show)
    for _ in range(30):
        show.open(other, ROOM)
        assert isinstance(show.world.call(other, CLOSE), RoomResponse)
    show.open(other, ROOM)
    show.world.resume(home)
    show.world.run(15)
    assert show.scores(home, ROOM) == {}


@pytest.mark.parametrize("keep", KEEPS)
@pytest.mark.parametrize("closing_side", [0, 1], ids=["lower token", "higher token"])
def test_close_discards_the_changes_of_the_other_side(keep: Durability, closing_side: int) -> None:
    show = with_open_room(5, keep)
    homes = split_owners(show)
    assert isinstance(show.world.call(homes[closing_side], CLOSE, 8), RoomResponse)
    show.say(homes[1 - closing_side], ROOM, JOIN)
    show.world.heal()
    assert_closed(show)
    assert "closed" in {fact.why for fact in show.world.told(RoomExited, homes[1 - closing_side])}


def test_memory_room_reads_its_record_when_a_split_ends() -> None:
    slow_hints = replace(DEMO.data, hint_window_us=1)
    slow_repair = replace(DEMO.repair, exchange_period_us=600 * SECOND)
    show = with_open_room(5, "memory", replace(DEMO, data=slow_hints, repair=slow_repair))
    world, (home, other) = show.world, split_owners(show)
    assert isinstance(world.call(other, CLOSE, 8), RoomResponse)
    world.run(2)
    world.heal()
    world.until(lambda: all(map(world.node(home).members.is_alive, world.owners(KEY))), 30)
    world.run(0.001)
    assert show.refused(home, ROOM, JOIN).status == 404


def test_memory_room_serves_after_a_pause_without_a_quorum() -> None:
    show = with_open_room(keep="memory")
    world = show.world
    home, *others = world.owners(KEY)
    world.pause(home)
    for name in others:
        world.kill(name)
    world.run(3)
    world.resume(home)
    assert show.answer(home, ROOM, "bob") == 10


def test_room_that_must_verify_itself_still_obeys_the_callers_higher_token() -> None:
    show = with_open_room(keep="memory")
    world = show.world
    home, caller, _ = world.owners(KEY)
    # A split has just ended, in which the caller saw another instance of the room.
    seen = Token(7, caller, 1)
    world.node(caller).rooms.router._record_fencing_token(ROOM, seen)
    world.node(home).rooms.running_processes[ROOM].verification = "due"
    assert world.call(caller, request(ROOM, JOIN)).token > seen


def test_room_that_was_created_without_knowing_of_a_close_survives_it() -> None:
    show = with_open_room(5)
    world, owners = show.world, show.world.owners(KEY)
    fallbacks = tuple(name for name in world.hosts if name not in owners)
    world.partition(owners, fallbacks)
    world.run(12)
    assert isinstance(world.call(owners[0], CLOSE), RoomResponse)
    assert show.open(fallbacks[0], ROOM).made
    show.answer(fallbacks[0], ROOM, "bob")
    world.heal()
    world.run(20)
    assert show.scores(owners[0], ROOM) == {"bob": 10}


def test_stored_room_of_an_earlier_release_stays_closed() -> None:
    def without_lineage(sibling):
        fields = msgspec.msgpack.decode(sibling.value)[:7]
        return replace(sibling, value=msgspec.msgpack.encode(fields), content_type=CONTENT_TYPE)

    show = with_open_room(5)
    world = show.world
    for name in world.hosts:
        world.kill(name)
    rewrite_records(world, without_lineage)
    for name in world.hosts:
        world.start(name, ("n1",))
    world.until(lambda: world.agreed() and show.settled(ROOM), 20)
    assert show.scores("n1", ROOM) == {"ada": 10}
    home, other = split_owners(show)
    assert isinstance(world.call(other, CLOSE, 8), RoomResponse)
    show.say(home, ROOM, JOIN)
    world.heal()
    assert_closed(show)


def test_close_by_an_earlier_release_stops_a_paused_home() -> None:
    show = with_open_room()
    world = show.world
    home, other = world.owners(KEY)[:2]
    for node in world.live():  # Such a release writes a tombstone without a content type.
        submit = node.rooms.runner.submit_to_store

        def submit_as_before(request, on_response, submit=submit, **options) -> None:
            if hasattr(request, "tombstone_type"):
                request = replace(request, tombstone_type="")
            submit(request, on_response, **options)

        node.rooms.runner.submit_to_store = submit_as_before
    close_during_pause(show)
    assert [sibling.content_type for sibling in stored(world, other).siblings] == [""]
    world.resume(home)
    assert_closed(show)


def test_tombstone_stays_while_a_node_has_a_state_of_the_room() -> None:
    config = replace(DEMO, reap=replace(DEMO.reap, tombstone_grace_us=SECOND))
    show = with_open_room(5, config=config)
    world = show.world
    process = show.processes(ROOM)[0][1]
    assert isinstance(world.call("n1", CLOSE), RoomResponse)

    # A node that stores no replica of the record still has an instance that it can't hand off.
    outsider = world.node(next(name for name in world.hosts if name not in world.owners(KEY)))
    process.stay_until = world.now + 60 * SECOND
    outsider.rooms.running_processes[ROOM] = process
    world.run(15)
    assert not world.told(TombstonesReaped)
    del outsider.rooms.running_processes[ROOM]
    world.until(lambda: bool(world.told(TombstonesReaped)), 15)


def test_reopened_room_does_not_acknowledge_a_call_that_the_closed_room_applied() -> None:
    show = with_open_room(5)
    world, (home, other) = show.world, split_owners(show)
    assert isinstance(world.call(other, CLOSE, 8), RoomResponse)
    show.open(other, ROOM)
    write_id = derive_write_id("join")
    show.say(home, ROOM, JOIN, again=True, write_id=write_id)  # The client misses this reply.
    world.heal()
    world.run(15)
    repeat = show.refused(home, ROOM, JOIN, again=True, write_id=write_id.for_retry(15 * SECOND))
    assert repeat.status == 504


def test_messages_before_a_close_get_their_replies() -> None:
    show = with_open_room()
    world, home = show.world, show.runner(ROOM)
    answers = [show.answering(home, ROOM, player) for player in ("bob", "eve")]
    assert isinstance(world.call(home, CLOSE), RoomResponse)
    assert all(isinstance(world.replies[number], RoomResponse) for number in answers)


# --- definite errors ---------------------------------------------------------------------------


def reject_commits(world: World, names, *, full: bool = True) -> None:
    for name in names:
        world.hosts[name].disk.full = full


def test_open_that_has_reached_one_replica_has_an_unknown_outcome() -> None:
    world = with_open_room().world
    home, *others = world.owners(room_key("new"))
    reject_commits(world, others)
    assert world.call(home, RoomRequest("new", "open", b"{}"), 8).status == 504
    reject_commits(world, others, full=False)
    world.until(lambda: Show(world).settled("new"), 20)


def test_fenced_close_has_an_unknown_outcome() -> None:
    show = with_open_room(5)
    world, (home, other) = show.world, split_owners(show)
    assert isinstance(world.call(other, CLOSE, 8), RoomResponse)
    show.open(other, ROOM)

    # The old home's own replica accepts a second close, and another one has the reopened room.
    companion = next(
        name
        for name in world.node(home).members.ring_members()
        if name != home and world.node(home).members.is_alive(name)
    )
    partition = partition_of(KEY, world.config.ring.partitions)
    world.change_disk(companion, PutRecord(partition, KEY, Record(stored(world, other))))
    assert world.call(home, CLOSE, 8).status == 504


def test_repeated_close_is_acknowledged_only_by_a_quorum() -> None:
    show = with_open_room()
    world = show.world
    home, *others = world.owners(KEY)
    write_id = derive_write_id("close")
    repeat = replace(CLOSE, write_id=write_id.for_retry(SECOND))
    reject_commits(world, others)
    assert world.call(home, replace(CLOSE, write_id=write_id), 8).status == 504
    assert not show.processes(ROOM)  # The home's own replica has the tombstone.
    assert world.call(home, repeat, 8).status == 504
    reject_commits(world, others, full=False)
    assert isinstance(world.call(home, repeat, 8), RoomResponse)


def test_room_on_one_owner_and_a_fallback_node_is_not_reported_as_missing() -> None:
    world = with_open_room(5).world
    home, *others = world.owners(room_key("new"))
    reject_commits(world, others)
    assert world.call(home, RoomRequest("new", "open", b"{}"), 8).made
    world.kill(home)
    world.until(lambda: Show(world).home("new", others[0]) == others[0], 10)
    assert isinstance(world.call(others[0], request("new", JOIN), 8), RoomResponse)


def test_missing_room_names_the_nodes_that_might_have_it() -> None:
    world = with_open_room(5).world
    first, *others = world.owners(room_key("new"))
    rest = tuple(name for name in world.hosts if name not in others)
    world.partition(rest, tuple(others))
    world.run(6)
    assert world.call(first, RoomRequest("new", "open", b"{}"), 8).made
    refusal = world.call(others[0], RoomRequest("new", "close"), 8)
    assert refusal.status == 404
    assert all(name in refusal.detail for name in rest)


def test_request_without_a_quorum_leaves_no_room_waiting() -> None:
    world = with_open_room().world
    world.kill("n2")
    world.kill("n3")
    world.run(6)
    assert world.call("n1", request("typo", JOIN), 8).status == 503
    world.run(3)
    assert [row.room for row in world.node("n1").rooms.status_rows()] == [ROOM]


def test_message_that_arrives_during_a_read_gets_its_own_read() -> None:
    show = with_open_room()
    world, home = show.world, show.runner(ROOM)
    assert isinstance(world.call(home, CLOSE), RoomResponse)
    first = world.ask(home, request(ROOM, JOIN))
    world.run(0.000_01)
    second = world.ask(home, request(ROOM, JOIN))
    world.until(lambda: first in world.replies, 5)
    assert second not in world.replies
    world.until(lambda: second in world.replies, 5)
    assert world.replies[second].status == 404


def test_open_that_expires_before_its_init_has_run_creates_no_room(restore_behaviours) -> None:
    class Empty(JsonRoom):
        name = "empty"

    BEHAVIOURS["empty"] = JsonBehaviour(Empty())
    world = with_open_room().world
    home = world.owners(room_key("new"))[0]
    jobs = world.node(home).rooms.acquirer.user_rooms.jobs
    jobs._dispatching = True  # The worker is busy with other rooms.
    assert world.call(home, RoomRequest("new", "open", b"{}", "empty"), 8).status == 503
    jobs._dispatching = False
    world.give(world.hosts[home], TimerFired(JOB_TIMER, world.now))
    world.run(3)
    assert not Show(world).processes("new")
