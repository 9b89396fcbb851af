"""The commands `rooms` (which rooms run where) and `room` (speak to one)."""

from __future__ import annotations

import argparse
import os
import sys
from typing import TYPE_CHECKING, Any, Final

from tui.cli.argument_types import address, room_name, standard_input
from tui.cli.asking import ask, connect
from tui.cli.errors import FINE, NOT_FINE, WRONG_CALL, CommandError, NotANodeError
from tui.cli.options import add_address
from tui.cli.output import even_unread, show, warn
from tui.cli.parser import Commands
from tui.terminal import harmless_bytes

if TYPE_CHECKING:
    from cluster.client.results import RoomResult
    from cluster.client.sync_client import Client

ROOMS_END: Final = """\
Exits with 1 when a name runs twice, when a room was given up after too many crashes, when a node
did not answer, when a room waits for disks that its node cannot reach, or when one that is believed dead could not be asked: cut off, it may run rooms too.
One that was removed is named, and counts no more.
"""

ROOM_ENDS: Final = """\
examples (rooms are quizzes, and messages are JSON):
  %(prog)s 7400 friday open '{"title": "Friday"}'
  %(prog)s 7400 friday call '{"join": {"player": "ada"}}'
  %(prog)s 7400 friday call '{"ask": {"number": 1, "question": "2+2?",
      "choices": ["3", "4"], "right": 1, "closes_ms": 60000}}'
  %(prog)s 7400 friday call '{"answer": {"player": "ada", "question": 1, "choice": 1}}' --again
  %(prog)s 7400 friday cast '{"cheer": {"player": "ada"}}'
  %(prog)s 7400 friday                      the scores
  %(prog)s 7400 friday call '{"crash": {}}' its supervisor starts it again
  %(prog)s 7400 friday close                its state is forgotten

Any node will do, wherever the room runs. The reply goes to stdout, who gave it to stderr. Exits with
1 when the room is not open, was given up after too many crashes, has crashed of it or could not be
reached (the sentence says whether it was done), with 2 when it does not understand the message, with
3 when no node answers.
"""

SCORES: Final = '{"scores": {}}'
PATIENCE_S: Final = 8.0
"""A node looks five seconds for a room that is just finding a new home."""
CLOSED: Final = (404, 409)
"""Nothing is wrong with the call: the room is not open, or was given up."""
AGAIN_S: Final = 0.5
"""What seems to run twice is asked about once more after this: it may have moved in between."""


def add(words: Commands) -> None:
    word = words.add("rooms", rooms, "which rooms run where, and whether each runs once")
    add_address(word, json=True)
    word.add_argument("--node", default="", metavar="NODE", help="only the rooms of this node")
    word.epilog = ROOMS_END

    word = words.add("room", room, "speak to one room, wherever it runs")
    word.formatter_class = argparse.RawDescriptionHelpFormatter
    word.epilog = ROOM_ENDS
    word.add_argument("address", type=address, metavar="ADDRESS", help="any node's window")
    word.add_argument("name", type=room_name, metavar="NAME", help="the room")
    word.add_argument(
        "act", nargs="?", choices=("open", "call", "cast", "close"), help="what to do (call)"
    )
    word.add_argument(
        "message", nargs="?", metavar="MESSAGE", help="JSON; - reads standard input (scores)"
    )
    word.add_argument(
        "--keep",
        choices=("memory", "heir", "checkpoint"),
        help="open: what its state outlives: nothing, a crash, or the node (checkpoint)",
    )
    word.add_argument("--behaviour", metavar="KIND", help="open: what the room is to be (quiz)")
    word.add_argument("--again", action="store_true", help="call: doing it twice is as once")
    word.add_argument("--json", action="store_true", help="the answer and who gave it as JSON")


def rooms(args: argparse.Namespace) -> int:
    import time

    from tui.cli.rooms_text import rooms as judged
    from tui.cli.rooms_text import rooms_text, running_twice, why_no_rooms
    from tui.cli.status_text import to_json

    roll = _roll(args.address)
    doubled = running_twice(roll)
    if doubled:
        time.sleep(AGAIN_S)
        roll = _roll(args.address)
        before, doubled = doubled, running_twice(roll)
        doubled = [name for name in doubled if name in before]
    said = judged(roll, doubled=doubled, node=args.node)
    if args.node and (why := why_no_rooms(roll, args.node)):
        is_member = args.node in (*roll.silent, *roll.unasked, *roll.removed)
        raise CommandError(why, NOT_FINE if is_member else WRONG_CALL)
    show(to_json(said) if args.json else rooms_text(said))
    return FINE if said.fine else NOT_FINE


def _roll(at: str) -> Any:
    from tui.cli.rooms_text import read_rooms

    roll = read_rooms(ask(at, "GET", "/rooms", patience_s=PATIENCE_S)[2])
    if roll is None:
        raise NotANodeError(at)
    return roll


def room(args: argparse.Namespace) -> int:
    """The reply goes to stdout, who gave it to stderr."""
    from cluster.client.errors import RequestError
    from cluster.client.results import ROOM_TOKEN_HEADER
    from tui.cli.rooms_text import RoomReply, reply_json, reply_note

    act, message = _meant(args)
    with connect(args.address, PATIENCE_S) as client:
        try:
            result = _send(client, args, act, message)
        except RequestError as error:
            if error.response is None or error.status not in CLOSED or error.kind == "protocol":
                raise
            if args.json:
                show(
                    reply_json(RoomReply(args.name, act, error.status, "", "", error.response.body))
                )
            raise CommandError(f"{error.code}: {error.detail}", NOT_FINE, "rejected") from None
    status, _, body = result.response
    token = result.response.header(ROOM_TOKEN_HEADER)
    said = RoomReply(args.name, act, status, result.node, token, body)
    if args.json:
        return show(reply_json(said))
    if act == "call":
        reply = harmless_bytes(body) if sys.stdout.isatty() else body
        with even_unread():
            sys.stdout.buffer.write(reply.removesuffix(b"\n") + b"\n")
            sys.stdout.flush()
    warn(reply_note(said))
    return FINE


def _meant(args: argparse.Namespace) -> tuple[str, bytes]:
    """(act, message). Raises CommandError when they make no sense together."""
    act, message = args.act or "call", args.message
    if message is None and act == "cast":
        raise CommandError(
            """tell the room what? Like '{"cheer": {"player": "ada"}}'""", WRONG_CALL
        )
    if message is not None and act == "close":
        raise CommandError("close takes no message", WRONG_CALL)
    if act != "open" and (args.keep or args.behaviour):
        raise CommandError("--keep and --behaviour are said when a room is opened", WRONG_CALL)
    if message is None:
        return act, SCORES.encode() if act == "call" else b""
    return act, standard_input() if message == "-" else os.fsencode(message)


def _send(client: Client, args: argparse.Namespace, act: str, message: bytes) -> RoomResult:
    if act == "open":
        return client.open_room(args.name, args.behaviour or None, message, keep=args.keep)
    if act == "close":
        return client.close_room(args.name)
    send = client.cast_room if act == "cast" else client.call_room
    return send(args.name, message, idempotent=args.again)
