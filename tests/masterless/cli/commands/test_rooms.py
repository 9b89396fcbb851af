"""Tests of the output of the `rooms` and `room` commands, which manage stateful actors."""

from __future__ import annotations

import json
import re

import pytest
from msgspec.structs import replace

from cluster.protocol.effects import ClusterRooms
from cluster.runtime.http_api.routes_rooms import room_list_to_json
from cluster.values.members import NodeId
from cluster.values.rooms import ROOM_NAME_PATTERN, Token
from cluster.values.snapshot import RoomRow, RoomState
from masterless.cli.argument_types import ROOM_NAME
from masterless.cli.commands.rooms import ROOM_ENDS
from masterless.cli.text.json_text import to_json
from masterless.cli.text.rooms import (
    RoomReply,
    build_rooms_report,
    explain_missing_rooms,
    find_duplicate_rooms,
    format_reply_outcome,
    parse_room_listing,
    reply_json,
    rooms_text,
)
from tests.masterless.cli.scenarios import N1, N2, N10, missing, place, rooms_report
from tests.masterless.cli.test_invocation import run


def test_cluster_without_rooms_is_healthy() -> None:
    report = rooms_report()
    assert (report.names, report.fine) == (0, True)
    assert rooms_text(report) == [report.sentence]


def test_many_healthy_rooms_are_summarized_per_node() -> None:
    places = [place(f"room-{i:04}", (N1, N2)[i % 2]) for i in range(1_000)]
    report = rooms_report(*places)
    assert report.names == 1_000
    assert report.fine
    assert [(node.node, node.rooms, node.serving) for node in report.nodes] == [
        ("n1", 500, 500),
        ("n2", 500, 500),
    ]


def test_duplicate_room_is_unhealthy() -> None:
    report = rooms_report(place("a"), place("b", N1), place("b", N2))
    assert (report.fine, report.twice, report.names) == (False, ["b"], 2)


def test_migrating_room_is_not_a_duplicate() -> None:
    report = rooms_report(place("b", N1, "moving", to="n2"), place("b", N2, "starting"))
    assert (report.names, report.twice) == (1, [])
    assert report.fine
    assert [(node.moving, node.starting) for node in report.nodes] == [(1, 0), (0, 1)]


def test_room_that_is_being_looked_up_is_not_counted() -> None:
    asked = (N2, RoomRow("typo", "", Token(), "starting", 0, 1, 7))
    report = rooms_report(place("a"), asked)
    assert report.names == 1
    assert [row.room for row in report.rooms] == ["a", "typo"]


def test_transient_duplicate_is_not_reported() -> None:
    roll = room_list_to_json(ClusterRooms((place("b", N1), place("b", N2)), ()))
    assert find_duplicate_rooms(roll) == ["b"]
    assert build_rooms_report(roll, known_duplicates=[]).fine


def test_failed_rooms_are_listed() -> None:
    one = rooms_report(place("a"), place("b", N2, "failed"))
    assert (one.fine, one.failed) == (False, ["b"])
    many = rooms_report(*(place(name, N1, "failed") for name in "abcd"))
    assert many.failed == list("abcd")


@pytest.mark.parametrize(
    ("state", "error"),
    [("failed", "given up"), ("starting", "unknown behaviour"), ("serving", "no worker")],
)
def test_room_with_an_error_is_unhealthy_and_its_cause_is_printed(
    state: RoomState, error: str
) -> None:
    row = RoomRow("b", "shopping", Token(), state, 0, 0, 0, error=error, detail="CAUSE\x1b")
    report = rooms_report(place("a"), (N2, row))
    assert not report.fine
    assert "b: CAUSE\\x1b" in rooms_text(report)


def test_unresponsive_node_makes_the_report_unhealthy() -> None:
    report = rooms_report(place("a"), silent=(N2, N10))
    assert report.silent == ["n2", "n10"]
    assert not report.fine


def test_dead_node_that_might_still_run_rooms_makes_the_report_unhealthy() -> None:
    report = missing(place("a"), place("b", N2), dead=(NodeId("n3"), NodeId("n4")))
    assert (report.fine, report.unasked) == (False, ["n3", "n4"])
    alone = missing(dead=(N2,))
    assert (alone.fine, alone.unasked, alone.names) == (False, ["n2"], 0)


def test_removed_node_is_informational() -> None:
    report = missing(place("a"), dead=(), removed=(N2,))
    assert (report.fine, report.removed) == (True, ["n2"])


def test_table_has_a_row_per_node_and_per_room() -> None:
    report = rooms_report(
        place("a", N10, queue=2), place("b", N2, queue=5), place("c", N2, queue=1)
    )
    assert rooms_text(report) == [
        "3 rooms on 2 nodes, each with exactly one instance.",
        "node  rooms  serving  starting  moving  failed  queued  longest  bytes",
        "n2    2      2        0         0       0       6       5        200",
        "n10   1      1        0         0       0       2       2        100",
        "",
        "room  node  token     keep  state    queue  bytes",
        "a     n10   3 of n10  -     serving  2      100",
        "b     n2    3 of n2   -     serving  5      100",
        "c     n2    3 of n2   -     serving  1      100",
        f"registry digest {report.digest} (identical on all nodes that have the same room list)",
    ]


def test_node_filter_limits_the_list_but_not_the_health_check() -> None:
    roll = room_list_to_json(ClusterRooms((place("a", N1), place("b", N1), place("b", N2)), ()))
    report = build_rooms_report(roll, node="n1")
    assert [row.room for row in report.rooms] == ["a", "b"]
    assert (report.twice, report.names, len(report.nodes)) == (["b"], 2, 1)


def test_node_without_rooms_has_a_row_and_an_unknown_node_is_rejected() -> None:
    roll = room_list_to_json(ClusterRooms((place("a", N1),), (), (NodeId("n3"),), (), (N1, N2)))
    assert [(node.node, node.rooms) for node in build_rooms_report(roll).nodes] == [
        ("n1", 1),
        ("n2", 0),
    ]
    assert explain_missing_rooms(roll, "n2") == ""
    assert re.findall(r"n\d+", explain_missing_rooms(roll, "n99")) == ["n99", "n1", "n2"]
    assert re.findall(r"n\d+", explain_missing_rooms(roll, "n3")) == ["n3"]


def test_room_that_cannot_checkpoint_is_reported_as_blocked() -> None:
    node, row = place("a")
    report = rooms_report((node, replace(row, keep="checkpoint", blocked=True)), place("b"))
    assert (report.fine, report.blocked) == (False, ["a"])


def test_json_has_the_documented_keys() -> None:
    report = json.loads(to_json(rooms_report(place("a"))))
    assert set(report) == {
        "sentence",
        "fine",
        "names",
        "twice",
        "failed",
        "blocked",
        "silent",
        "unasked",
        "removed",
        "nodes",
        "rooms",
        "digest",
    }
    assert set(report["nodes"][0]) >= {"node", "rooms", "serving", "queued", "longest", "bytes"}
    assert set(report["rooms"][0]) >= {"room", "node", "token", "state", "queue", "bytes"}


@pytest.mark.parametrize("body", [b"", b"{}", b"[]", b'{"rooms": [1]}', b"\xff"])
def test_invalid_room_list_is_parsed_as_none(body: bytes) -> None:
    assert parse_room_listing(body) is None


TOKEN = '{"number":3,"node":"n2","epoch":1}'


def test_note_names_the_responding_node_and_its_token() -> None:
    call = RoomReply("r", "call", 200, "n2", TOKEN, b'{"players":3}')
    assert format_reply_outcome(call) == "r on n2 replied (token 3 of n2)"
    made = replace(call, act="open", status=201)
    assert format_reply_outcome(made) == "r on n2 is open (token 3 of n2)"
    assert "already" in format_reply_outcome(replace(call, act="open"))
    again = replace(call, act="open", body=b'{"made":false,"revived":true}')
    assert (
        format_reply_outcome(again) == "r on n2 was stopped, and is running again (token 3 of n2)"
    )
    assert "deleted" in format_reply_outcome(replace(call, act="close"))
    assert "no result" in format_reply_outcome(replace(call, act="cast", status=202))


@pytest.mark.parametrize(
    ("body", "reply"), [(b'{"players":3}', {"players": 3}), (b"\xff", "\\xff")]
)
def test_reply_is_formatted_as_json(body: bytes, reply: object) -> None:
    report = json.loads(reply_json(RoomReply("r", "call", 200, "n2", TOKEN, body)))
    token = {"number": 3, "node": "n2", "epoch": 1}
    assert report == {
        "room": "r",
        "act": "call",
        "status": 200,
        "node": "n2",
        "token": token,
        "reply": reply,
    }


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "code", "sentence"),
    [
        (["room", "1", "r", "shout"], 2, "invalid choice: 'shout'"),
        (["room", "1", "r", "cast"], 2, "a JSON message is required"),
        (["room", "1", "r", "close", "{}"], 2, "does not accept a message"),
        (["room", "1", "r", "call", "{}", "--keep", "heir"], 2, "only with the open action"),
        (["room", "1", "r", "open", "--behaviour", ""], 2, "--behaviour is empty"),
        (["room", "1", "r", "open", "{}", "--keep", "disk"], 2, "invalid choice: 'disk'"),
        (["room", "127.0.0.1:1"], 2, "NAME"),
        (["room", "1", ".."], 2, "invalid room name '..'"),
        (["room", "1", "a/b"], 2, "invalid room name"),
        (["room", "1", "r" * 65], 2, "invalid room name"),
        (["room", "1", "r\n"], 2, "invalid room name"),
        (["room", "1", "r"], 3, "cannot connect to 127.0.0.1:1"),
        (["rooms", "1"], 3, "cannot connect to 127.0.0.1:1"),
        (["rooms"], 2, "ADDRESS"),
    ],
)
def test_usage_error_prints_one_line(words: list[str], code: int, sentence: str) -> None:
    ran = run(*words)
    assert ran.returncode == code
    assert sentence in ran.stderr
    assert ran.stderr.count("\n") == 1
    assert ran.stdout == ""


def test_command_and_protocol_accept_the_same_room_names() -> None:
    assert ROOM_NAME == ROOM_NAME_PATTERN


def test_help_examples_are_valid_quiz_messages() -> None:
    from cluster.node.rooms.behaviour import UnknownMessageError
    from cluster.node.rooms.quiz import CrashAskedError, QuizBehaviour
    from cluster.values.rooms import CallbackContext

    quiz = QuizBehaviour()
    at = CallbackContext(0, "friday", "1.n1.a")
    state = quiz.init(b"{}", at).state
    spoken = 0
    for example in ROOM_ENDS.partition("\n\n")[0].split("%(prog)s 7500 friday")[1:]:
        act, quoted, rest = example.strip().partition("'")
        if not quoted:
            continue
        message = rest.partition("'")[0].encode()
        spoken += 1
        try:
            match act.split()[0]:
                case "open":
                    quiz.init(message, at)
                case "cast":
                    state = quiz.handle_cast(state, message, at).state
                case _:
                    state = quiz.handle_call(state, message, at).state
        except CrashAskedError:
            assert b"crash" in message
        except UnknownMessageError as error:
            raise AssertionError(message) from error
    assert spoken == 6
    assert state.score("ada") == 10
