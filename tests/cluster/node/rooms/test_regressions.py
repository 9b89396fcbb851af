"""Regression tests for room bugs that the simulator found."""

from __future__ import annotations

from functools import partial

import pytest
from msgspec.structs import replace

from cluster.config import DEMO
from cluster.node.rooms.quiz_state import Quiz, QuizQuestion, encode_quiz, with_answer
from cluster.protocol.inputs import DrainCommand, PacketReceived
from cluster.protocol.messages import (
    PROTOCOL,
    Packet,
    Refusal,
    ReplicaWrite,
    RoomAnswer,
    RoomAsk,
    RoomRequest,
)
from cluster.protocol.records.room_records import Checkpoint, encode_checkpoint
from cluster.protocol.records.versions import EMPTY, put
from cluster.values.members import NodeId
from cluster.values.rooms import CONTENT_TYPE, Token, room_key
from tests.cluster.node.rooms.room_calls import Show
from tests.support.world import World

WRITE_ALL = replace(DEMO, data=replace(DEMO.data, read_quorum=1, write_quorum=3))


def shown(world: World) -> Show:
    world.until(world.agreed, 5, "a ring")
    return Show(world)


@pytest.mark.slow
def test_room_starts_even_if_its_open_request_has_timed_out() -> None:
    # Found by `sim --faults partitions --seed 12 --rooms 20`: the request that opened the room has
    # timed out, and is no longer in the room's mailbox.
    show = shown(World(5))
    home = show.home("room-7")
    assert home is not None
    show.world.ask(home, RoomRequest("room-7", "open"))
    acquisitions = show.world.node(home).rooms.acquirer.open
    show.world.until(lambda: acquisitions["room-7"].step == "writing", 1, "it claims the name")
    show.world.partition((home,), tuple(n for n in show.world.hosts if n != home))
    show.world.run(8)
    show.world.heal()
    show.world.until(lambda: show.settled("room-7"), 20, "it serves")


@pytest.mark.slow
def test_room_keeps_serving_after_a_failed_close() -> None:
    # Found by `sim --faults partitions --seed 8 --rooms 12`: a client closes the room while
    # too few replicas are reachable to save the room's state.
    show = shown(World(5))
    show.open("n1", "room-7")
    home = show.runner("room-7")
    show.world.partition((home,), tuple(n for n in show.world.hosts if n != home))
    show.answering(home, "room-7", "ada")
    closing = show.world.ask(home, RoomRequest("room-7", "close"))
    show.world.run(2.6)
    show.world.heal()
    show.world.run(8)
    assert closing in show.world.replies
    found = show.processes("room-7")
    assert [process.status for _, process in found] in ([], ["serving"])


@pytest.mark.slow
def test_room_moves_even_if_its_last_checkpoint_had_no_quorum() -> None:
    # Found by `sim --faults partitions --seed 9 --rooms 12`: a room must be able to move to
    # another node even if the last attempt to save its state failed.
    show = shown(World(5, config=WRITE_ALL))
    show.open("n1", "room-7")
    giver = show.runner("room-7")
    node = show.world.node(giver)
    owners = node.placement.ring.owners[node.rooms.homes.partition_of_room("room-7")]
    taker = next(owner for owner in owners if owner != giver)
    for name in show.world.hosts:
        if name not in (giver, taker):
            show.world.cut(giver, name)
            show.world.cut(name, giver)
    answered = show.answering(giver, "room-7", "ada")
    show.world.ask(giver, DrainCommand(on=True))
    show.world.until(lambda: show.processes("room-7")[0][0] == taker, 8, "it has moved")
    show.world.until(lambda: answered in show.world.replies, 8, "its player has an answer")
    assert show.scores(taker, "room-7") == {"ada": 10}


@pytest.mark.slow
@pytest.mark.long
def test_state_handed_over_during_a_name_claim_is_kept() -> None:
    # Found by `sim --faults kills --seed 8 --rooms 12`: the previous host has already received an
    # acknowledgement for the state that it transferred, so that state must not be lost.
    lost: list[str] = []
    for seed in range(1, 13):
        show = shown(World(5, seed, WRITE_ALL))
        show.open("n1", "room-7")
        home = show.runner("room-7")
        partition = show.world.node(home).rooms.homes.partition_of_room("room-7")
        other = next(n for n in show.world.hosts if n != home)
        show.world.kill(home)
        show.world.run(2)
        show.say(other, "room-7", {"scores": {}}, again=True)
        assert show.answer(other, "room-7", "ada") == 10
        owners = show.world.node(other).placement.ring.owners[partition]
        slow = next(n for n in owners if n not in (home, show.runner("room-7")))
        show.world.pause(slow)  # Pause a replica, which delays the registration of the room's name.
        show.world.start(home, (other,))
        back = show.world.node(home)
        show.world.until(
            lambda node=back: "room-7" in node.rooms.running_processes, 5, "it is home again"
        )
        show.world.until(partial(show.settled, "room-7"), 5, "and nowhere else")
        if show.scores(home, "room-7") != {"ada": 10}:
            lost.append(f"seed {seed}")
    assert lost == []


@pytest.mark.slow
def test_checkpoint_does_not_overwrite_unread_state_of_another_process() -> None:
    # Saving the room's state returns a version vector that also covers concurrent versions. If the
    # next save used that vector, it would overwrite versions that the room has never read.
    show = shown(World(5))
    show.open("n1", "room-7")
    asked = [show.answering("n1", "room-7", f"p{i}") for i in range(3)]
    show.world.until(lambda: set(asked) <= set(show.world.replies), 5, "they are answered")
    bring(show, "room-7", Token(1, NodeId("a9"), 1), "eve")
    # Keep sending calls, so that the room tries to save its state again while it is still reading
    # the conflicting version from the store.
    for number in range(3, 60):
        show.answering("n1", "room-7", f"p{number}")
        show.world.run(0.0005)
    show.world.run(3)
    scores = show.scores("n1", "room-7")
    assert scores.pop("eve", 0) == 10
    assert len(scores) == 60


@pytest.mark.slow
def test_state_of_an_older_process_is_merged_when_it_appears() -> None:
    show = shown(World(5))
    show.open("n1", "room-7")
    assert show.answer("n1", "room-7", "ada") == 10
    bring(show, "room-7", Token(1, NodeId("a9"), 1), "eve")
    show.world.run(3)
    assert show.scores("n1", "room-7") == {"ada": 10, "eve": 10}


@pytest.mark.slow
def test_new_token_exceeds_the_token_that_the_caller_has_seen() -> None:
    # Found by `sim --faults partitions --seed 111 --rooms 16`: a client has seen a fencing
    # token that is stored only on unreachable replicas.
    show = shown(World(5))
    home = show.home("room-7")
    requester = next(name for name in show.world.hosts if name != home)
    assert home is not None
    seen = Token(7, NodeId("n9"), 1)
    open_it = RoomRequest("room-7", "open")
    show.world.node(home).rooms.on_message(RoomAsk(1, open_it, seen), NodeId(requester))
    show.world.until(lambda: show.settled("room-7"), 5, "it serves")
    assert show.token("room-7") > seen


@pytest.mark.slow
def test_resent_call_is_indeterminate_if_only_one_attempt_was_rejected() -> None:
    # Found by `sim --faults hell --seed 19 --rooms 20 --for 20s`: the room's node is paused. When it
    # resumes, it executes the first attempt of a call, and rejects the second because the room's
    # mailbox is full.
    show = shown(World(5))
    show.open("n1", "room-7")
    home = show.runner("room-7")
    requester = next(name for name in show.world.hosts if name != home)
    show.world.pause(home)
    body = b'{"answer": {"player": "ada", "question": 1, "choice": 0}}'
    asked = show.world.ask(requester, RoomRequest("room-7", "call", body, again=True))
    rooms = show.world.node(requester).rooms
    ((number, call),) = getattr(rooms.router, "_calls").items()  # noqa: B009
    show.world.until(lambda: call.maybe_applied, 5, "its home is given up, and it is asked again")
    full = Refusal(503, "mailbox full", "not done: 4 messages wait in room-7, try again later")
    rooms.on_message(RoomAnswer(number, full), home)
    show.world.until(lambda: asked in show.world.replies, 1, "it is answered")
    answer = show.world.replies[asked]
    assert isinstance(answer, Refusal)
    assert answer.status == 504


def bring(show: Show, room: str, token: Token, player: str) -> None:
    """Simulate a second instance of the room: deliver its conflicting state to the node that hosts
    the room, as hinted handoff would.
    """
    node = show.world.node(show.runner(room))
    state = encode_quiz(
        with_answer(
            Quiz(), token.writer_id, player, QuizQuestion(1, "", False, "?", ("a",), 0, 10), True
        )
    )
    value = encode_checkpoint(Checkpoint("quiz", "checkpoint", token, b"{}", state))
    record = put(EMPTY, {}, "a9.1.1", value, CONTENT_TYPE, show.world.now)
    other = next(each for each in show.world.live() if each is not node)
    write = ReplicaWrite(-7, node.rooms.homes.partition_of_room(room), room_key(room), record)
    packet = Packet(
        "masterless",
        other.name,
        other.epoch,
        10**6,
        show.world.now,
        False,
        write,
        protocol=PROTOCOL,
    )
    hosts = show.world.hosts
    show.world.give(hosts[node.name], PacketReceived(packet, hosts[other.name].address, 50))
