"""Tests of user-defined rooms: the manual's example under faults, and invalid room files."""

from __future__ import annotations

import re
import sys
from datetime import date
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.node.rooms.behaviour import CrashError, RoomTimer
from cluster.node.rooms.json_room import (
    JsonBehaviour,
    JsonRoom,
    RoomContext,
    UnknownMessageError,
    merge_json,
)
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.protocol.effects import TopicHistory
from cluster.protocol.inputs import TopicQuery
from cluster.protocol.messages import Refusal, RoomRequest, RoomResponse
from cluster.runtime.rooms.files import RoomFileError
from cluster.values.rooms import CallbackContext
from tests.cluster.node.rooms.room_calls import Show, request
from tests.cluster.node.rooms.room_files import INVALID_ROOM_FILES, load_rooms
from tests.support.world import World

pytestmark = pytest.mark.usefixtures("restore_behaviours")

PAGE = Path(__file__).parents[4] / "docs/applications/rooms.md"
MOMENT = CallbackContext(5_000_000, "party", "1.n1.a")

json_values = st.recursive(
    st.none() | st.booleans() | st.integers(-9, 9) | st.floats(-2, 2) | st.text("ab", max_size=2),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.text("ab"), inner, max_size=2),
    max_leaves=8,
)


def party(tmp_path: Path, *, merges: bool = False) -> Show:
    """Start five nodes that load the example room class from the docs, and create one such room."""
    room, merge = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)[:2]
    file = tmp_path / "shopping.py"
    file.write_text(room + merge * merges)
    load_rooms(file)
    world = World(5)
    world.until(world.agreed, 5, "a ring")
    kind = "shared-shopping" if merges else "shopping"
    opened = world.call("n1", RoomRequest("party", "open", b"", kind), 8)
    assert isinstance(opened, RoomResponse)
    return Show(world)


@pytest.mark.slow
def test_documented_example_survives_the_death_of_its_node(tmp_path: Path) -> None:
    show = party(tmp_path)
    assert show.say("n2", "party", {"want": "milk"}) == "noted"
    show.say("n3", "party", {"want": "bread"})
    show.say("n4", "party", {"buy": "milk"})
    show.world.kill(show.runner("party"))
    at = show.world.live()[0].name
    show.world.until(lambda: show.settled("party"), 20, "it runs again")
    assert show.say(at, "party", {"list": {}}) == ["bread"]
    refused = show.refused(at, "party", {"buy": "fish"})
    assert (refused.status, '{"want": "milk"}' in refused.detail) == (400, True)


@pytest.mark.slow
def test_open_rejects_the_default_behaviour_only_if_the_client_names_it(tmp_path: Path) -> None:
    world = party(tmp_path).world
    assert isinstance(world.call("n2", RoomRequest("party", "open")), RoomResponse)
    refused = world.call("n2", RoomRequest("party", "open", names_behaviour=True))
    assert (refused.status, refused.error) == (409, "other behaviour")


@pytest.mark.slow
def test_lists_from_both_sides_of_a_partition_are_merged(tmp_path: Path) -> None:
    show = party(tmp_path, merges=True)
    show.say("n1", "party", {"want": "milk"})
    show.world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    show.world.until(lambda: len(show.processes("party")) == 2, 30, "one on each side")
    show.world.run(3)
    show.say("n1", "party", {"want": "tea"})
    show.say("n4", "party", {"want": "salt"})
    show.say("n5", "party", {"buy": "milk"})
    show.world.heal()
    show.world.until(lambda: show.settled("party"), 30, "one process")
    assert sorted(show.say("n2", "party", {"list": {}})) == ["salt", "tea"]


@pytest.mark.slow
def test_node_without_the_room_file_reports_the_missing_kind(tmp_path: Path) -> None:
    show = party(tmp_path)
    home = show.runner("party")
    del BEHAVIOURS["shopping"]
    refused = show.world.call("n1", RoomRequest("other", "open", b"", "shopping"), 8)
    assert isinstance(refused, Refusal)
    assert (refused.status, refused.error) == (400, "unknown behaviour")
    assert all(datum in refused.detail for datum in ("'shopping'", "quiz", "--rooms"))
    assert show.say("n1", "party", {"list": {}}) == []
    assert show.runner("party") == home


class Notes(JsonRoom):
    name = "notes"

    def handle_call(self, state: dict[str, Any], message: Any, room: RoomContext) -> Any:
        state["note"] = "x" * message
        room.publish(message)


@pytest.mark.slow
def test_subscribers_receive_only_committed_changes() -> None:
    BEHAVIOURS["notes"] = JsonBehaviour(Notes())
    world = World(3)
    world.until(world.agreed, 5, "a ring")
    show = Show(world)

    def write(size: int) -> int:
        answer = world.call("n1", RoomRequest("r", "call", b"%d" % size), 8)
        return answer.status if isinstance(answer, Refusal) else 200

    def told() -> list[bytes]:
        history = world.call(show.runner("r"), TopicQuery("room/r"))
        assert isinstance(history, TopicHistory)
        return [each.payload for each in history.items]

    world.call("n1", RoomRequest("r", "open", b"", "notes"), 8)
    assert [write(size) for size in (1, 300_000, 2)] == [200, 413, 200]
    assert told() == [b"1", b"2"]
    runner = show.runner("r")
    world.partition((runner,), tuple(n for n in ("n1", "n2", "n3") if n != runner))
    alone = world.ask(runner, RoomRequest("r", "call", b"3"))
    world.run(1)
    # The third message isn't published yet, because the room's new state isn't stored on a second
    # disk.
    assert told() == [b"1", b"2"]
    world.heal()
    world.until(lambda: alone in world.replies, 10, "an answer")
    assert isinstance(world.replies[alone], RoomResponse)
    assert told() == [b"1", b"2", b"3"]


@pytest.mark.slow
@given(json_values, json_values, json_values)
def test_merge_is_commutative_associative_and_idempotent(a: Any, b: Any, c: Any) -> None:
    def text(value: Any) -> bytes:
        return msgspec.json.encode(value, order="sorted")

    assert text(merge_json(a, b)) == text(merge_json(b, a))
    assert text(merge_json(merge_json(a, b), c)) == text(merge_json(a, merge_json(b, c)))
    assert text(merge_json(merge_json(a, b), b)) == text(merge_json(a, b))


class Titled(JsonRoom):
    name = "titled"

    def init(self, state: dict[str, Any], argument: Any, room: RoomContext) -> None:
        state["title"] = argument["title"]


@pytest.mark.slow
def test_failing_init_rejects_the_open_and_reports_the_source_line() -> None:
    BEHAVIOURS["titled"] = JsonBehaviour(Titled())
    world = World(3)
    world.until(world.agreed, 5, "a ring")
    refused = world.call("n1", RoomRequest("r", "open", b"", "titled"), 8)
    assert isinstance(refused, Refusal)
    assert (refused.status, refused.error) == (500, "crashed")
    assert re.search(r"KeyError: 'title' .*\d+ .*test_user_rooms\.py", refused.detail)
    opened = world.call("n2", RoomRequest("r", "open", b'{"title": 1}', "titled"), 8)
    assert isinstance(opened, RoomResponse)


class Clumsy(JsonRoom):
    name = "clumsy"

    def awake(self, state: dict[str, Any], room: RoomContext) -> None:
        room.remind("tick", 1.5)

    def handle_call(self, state: dict[str, Any], message: Any, room: RoomContext) -> Any:
        if message == "exit":
            sys.exit(3)
        if message == "shout":
            room.publish("x" * 70_000)
        state["calls"] = state.get("calls", 0) + 1
        room.publish({"calls": state["calls"]})
        return 1 // message

    def merge(self, a: dict[str, Any], b: dict[str, Any]) -> dict[str, Any]:
        raise ZeroDivisionError


def test_failing_callback_changes_nothing_and_reports_the_source_line() -> None:
    rooms = JsonBehaviour(Clumsy())
    after = rooms.handle_call(b"{}", b"1", MOMENT)
    assert (after.state, after.reply, after.publish) == (b'{"calls":1}', b"1", (b'{"calls":1}',))
    with pytest.raises(CrashError, match=r"ZeroDivisionError: .* \d+ .*test_user_rooms\.py"):
        rooms.handle_call(after.state, b"0", MOMENT)
    for message, said in ((b'"exit"', "SystemExit: 3 "), (b'"shout"', "65,536")):
        with pytest.raises(CrashError, match=said):
            rooms.handle_call(after.state, message, MOMENT)
    # The `awake` callback returns the same state object, so the state needn't be saved again.
    assert rooms.awake(after.state, MOMENT).state is after.state
    assert rooms.awake(after.state, MOMENT).wakes == (RoomTimer("tick", 1_500_000),)


class Keeps(JsonRoom):
    name = "keeps"

    def handle_call(self, state: dict[Any, Any], message: Any, room: RoomContext) -> Any:
        kept = {"set": {1}, "inf": float("inf"), "tuple": (1, 2), "key": {7: 1}, "date": date.min}
        if message == "reply":
            return kept["key"]
        state["best"] = [kept[message]]
        return "noted"


@pytest.mark.parametrize(
    ("message", "said"),
    [
        ("set", r"state\['best'\]\[0\] .* set,"),
        ("inf", r"state\['best'\]\[0\] .* inf,"),
        ("date", r"state\['best'\]\[0\] .* date,"),
        ("key", r"state\['best'\]\[0\] .* 7"),
        ("reply", "reply .* 7"),
    ],
)
def test_state_that_json_cannot_represent_is_rejected_immediately(message: str, said: str) -> None:
    with pytest.raises(CrashError, match=f"^TypeError: .*{said}"):
        JsonBehaviour(Keeps()).handle_call(b"{}", msgspec.json.encode(message), MOMENT)


def test_tuple_in_the_state_is_accepted() -> None:
    after = JsonBehaviour(Keeps()).handle_call(b"{}", b'"tuple"', MOMENT)
    assert after.state == b'{"best":[[1,2]]}'


def test_misspelt_callback_is_reported_without_a_crash() -> None:
    class Misspelt(JsonRoom):
        name = "misspelt"

    with pytest.raises(UnknownMessageError, match=r"Misspelt .* handle_call"):
        JsonBehaviour(Misspelt()).handle_call(b"{}", b"1", MOMENT)


def test_a_merge_that_raises_is_not_replaced_by_a_guess() -> None:
    with pytest.raises(CrashError, match="ZeroDivisionError"):
        JsonBehaviour(Clumsy()).merge(b'{"a":1}', b'{"b":2}')


@pytest.mark.parametrize(("code", "kind", "datum"), INVALID_ROOM_FILES)
def test_invalid_room_file_is_reported_in_one_line(
    tmp_path: Path, code: bytes | None, kind: str, datum: str
) -> None:
    file = tmp_path / "rooms.py"
    if code is not None:
        file.write_bytes(code)
    with pytest.raises(RoomFileError, match=re.escape(datum)) as raised:
        load_rooms(file)
    assert raised.value.kind == kind
    assert "\n" not in str(raised.value)
    assert list(BEHAVIOURS) == ["quiz"]


def test_room_file_with_bom_and_crlf_is_loaded(tmp_path: Path) -> None:
    file = tmp_path / "rooms.py"
    code = "import cluster.node.rooms.json_room as j\r\nclass A(j.JsonRoom):\r\n    name = 'a'\r\n"
    file.write_bytes(code.encode("utf-8-sig"))
    load_rooms(file)
    assert list(BEHAVIOURS) == ["quiz", "a"]


def test_crash_without_a_caller_is_logged(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    file = tmp_path / "late.py"
    file.write_text("""from cluster.node.rooms.json_room import JsonRoom
class Late(JsonRoom):
    name = "late"
    def handle_call(self, state, message, room): pass
    def handle_info(self, state, word, room): 1 / 0
""")
    load_rooms(file)
    with caplog.at_level("INFO", "masterless"), pytest.raises(CrashError):
        BEHAVIOURS["late"].handle_info(b"{}", "tick", MOMENT)
    (crash,) = caplog.messages
    assert re.search(r"party .* ZeroDivisionError: .* 5 .*late\.py", crash)


@pytest.mark.slow
def test_message_that_is_not_json_is_rejected(tmp_path: Path) -> None:
    show = party(tmp_path)
    sent = request("party", {})
    answer = show.world.call("n1", RoomRequest("party", "call", b"{", again=sent.again), 8)
    assert isinstance(answer, Refusal)
    assert (answer.status, answer.error) == (400, "not understood")
