"""The `rooms` and `room` commands, which list rooms and send messages to them."""

from __future__ import annotations

import argparse
import os
import shlex
import sys
from typing import TYPE_CHECKING, Any, Final

from cluster.util.errors import ExitStatus
from masterless.cli.argument_types import address_to_type, parse_room_name, read_standard_input
from masterless.cli.default_address import add_optional_address
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_OK,
    EXIT_UNVERIFIED,
    EXIT_USAGE,
    CommandError,
    NotANodeError,
    OptionError,
)
from masterless.cli.http_requests import connect, send_request
from masterless.cli.options import JSON_HELP, add_address_argument
from masterless.cli.output import ignore_broken_pipe, print_result, warn
from masterless.cli.parser import Commands
from tui.terminal import strip_control_bytes

if TYPE_CHECKING:
    from cluster.client.results import RoomResult
    from cluster.client.sync_client import Client

ROOMS_END: Final = """\
The exit status is 1 if a room is running on more than one node, was stopped after too many crashes,
has diverged, or is waiting for unreachable replicas. Otherwise, it is 4 if a node did not respond or is marked as dead, because
that node might still be running rooms behind a network split. Removed nodes are listed, but do not
affect the exit status.
"""

ROOM_ENDS: Final = """\
examples (for the built-in quiz room):
  %(prog)s 7500 friday open '{"title": "Friday"}'
  %(prog)s 7500 friday call '{"join": {"player": "ada"}}'
  %(prog)s 7500 friday call '{"ask": {"number": 1, "question": "2+2?",
      "choices": ["3", "4"], "right": 1, "closes_ms": 60000}}'
  %(prog)s 7500 friday call --idempotent \\
      '{"answer": {"player": "ada", "question": 1, "choice": 1}}'
  %(prog)s 7500 friday cast '{"cheer": {"player": "ada"}}'
  %(prog)s 7500 friday                       # print the scores
  %(prog)s 7500 friday call '{"crash": {}}'  # crash and restart the room
  %(prog)s 7500 friday close                 # close it and delete its state

A room whose states cannot be merged is stopped until you choose one of them:
  %(prog)s 7500 friday states                # print the states and their IDs
  %(prog)s 7500 friday resolve ID            # keep that state, discard the rest

You can send the request to any node, which forwards it to the room. The reply is
printed on standard output, and the name of the room's node on standard error.

The exit status is 1 if the message had no effect, because the room is not open,
is unreachable, crashed while handling the message, or is stopped. It is 2 if the
room rejects the message as invalid, 3 if no node responds, and 4 if the message
might have been processed, or if the room wasn't found but unreachable nodes
might have it.
"""

SCORES: Final = '{"scores": {}}'
CALL_TIMEOUT_S: Final = 8.0
"""Request timeout in seconds. A node can wait five seconds for a room that is moving."""
CLOSED: Final = (404, 409)
"""HTTP statuses for a valid request to a room that isn't open or is stopped."""
RETRY_DELAY_S: Final = 0.5
"""Seconds to wait before rechecking an apparent duplicate room, which might only have moved."""


def add_room_commands(commands: Commands) -> None:
    command = commands.add(
        "rooms",
        rooms_command,
        "List the rooms (named, stateful actors) and the nodes that run them",
    )
    add_optional_address(command)
    command.add_flag("--json", JSON_HELP)
    command.add_argument(
        "--node", default="", metavar="NODE", help="List only the rooms that run on NODE"
    )
    command.epilog = ROOMS_END
    command.reserve_failure_status()

    command = commands.add(
        "room", room_command, "Open or close a room (a named, stateful actor), or send it a message"
    )
    command.formatter_class = argparse.RawDescriptionHelpFormatter
    command.epilog = ROOM_ENDS
    add_address_argument(command)
    add = command.add_argument
    add("name", type=parse_room_name, metavar="NAME", help="Name of the room")
    add(
        "act",
        nargs="?",
        choices=("open", "call", "cast", "close", "states", "resolve"),
        help="Action to perform. 'call' sends a message and waits for the reply, and 'cast' sends it without waiting. 'states' and 'resolve' are for a diverged room (default: call)",
    )
    add(
        "message",
        nargs="?",
        metavar="MESSAGE",
        help="Message as JSON, or - to read it from standard input. For resolve, the ID of a state (default for call: request the quiz scores)",
    )
    add(
        "--keep",
        choices=("memory", "heir", "checkpoint"),
        help="Durability of a new room's state. With 'memory', the state is lost if the room crashes. With 'heir', the state survives a room crash. With 'checkpoint', it also survives a node failure (default: checkpoint)",
    )
    add("--behaviour", metavar="TYPE", help="Type of room to open (default: quiz)")
    add(
        "--idempotent",
        action="store_true",
        help="Mark the message as idempotent, so that it can be retried safely",
    )
    command.add_flag("--json", "Print the reply and the name of the room's node as JSON")
    command.limit_options(
        ["--idempotent"], "to call and cast", lambda args: args.act in (None, "call", "cast")
    )


def rooms_command(args: argparse.Namespace) -> ExitStatus:
    import time

    from masterless.cli.text.json_text import to_json
    from masterless.cli.text.rooms import build_rooms_report as rooms_report
    from masterless.cli.text.rooms import (
        explain_missing_rooms,
        find_duplicate_rooms,
        has_unhealthy_room,
        rooms_text,
    )

    listing = _fetch_room_listing(args.address)
    doubled = find_duplicate_rooms(listing)
    if doubled:
        time.sleep(RETRY_DELAY_S)
        listing = _fetch_room_listing(args.address)
        before, doubled = doubled, find_duplicate_rooms(listing)
        doubled = [name for name in doubled if name in before]
    report = rooms_report(listing, known_duplicates=doubled, node=args.node)
    if args.node and (reason := explain_missing_rooms(listing, args.node)):
        is_member = args.node in (*listing.silent, *listing.unasked, *listing.removed)
        raise CommandError(reason, EXIT_UNVERIFIED if is_member else EXIT_USAGE)
    print_result(to_json(report) if args.json else rooms_text(report))
    if report.fine:
        return EXIT_OK
    return EXIT_FAILURE if has_unhealthy_room(listing, doubled) else EXIT_UNVERIFIED


def _fetch_room_listing(address: str) -> Any:
    from masterless.cli.text.rooms import parse_room_listing

    listing = parse_room_listing(
        send_request(address, "GET", "/rooms", timeout_s=CALL_TIMEOUT_S)[2]
    )
    if listing is None:
        raise NotANodeError(address)
    return listing


def room_command(args: argparse.Namespace) -> ExitStatus:
    """Send a request to a room. Print the reply on standard output and the room's node on standard
    error.
    """
    from cluster.client.errors import RequestError
    from cluster.client.results import ROOM_TOKEN_HEADER
    from cluster.util.input_limits import parse_json
    from masterless.cli.text.rooms import RoomReply, format_reply_outcome, reply_json, states_text

    act, message = _parse_action_and_message(args)
    with connect(args.address, CALL_TIMEOUT_S) as client:
        try:
            result = _send_room_request(client, args, act, message)
        except RequestError as error:
            reason = f"{error.code}: {error.detail}"
            if error.code == "not known":
                raise CommandError(reason, EXIT_UNVERIFIED, "rejected") from None
            if error.response is None or error.status not in CLOSED or error.kind == "protocol":
                raise
            if args.json:
                print_result(
                    reply_json(RoomReply(args.name, act, error.status, "", "", error.response.body))
                )
            might_be_open = parse_json(error.response.body).get("out_of_reach")
            exit_status = EXIT_UNVERIFIED if might_be_open else EXIT_FAILURE
            raise CommandError(reason, exit_status, "rejected") from None
    status, _, body = result.response
    token = result.response.header(ROOM_TOKEN_HEADER)
    report = RoomReply(args.name, act, status, result.node, token, body)
    if args.json:
        return print_result(reply_json(report))
    if act == "states":
        print_result(states_text(result.value))
        warn(f"To continue with one state and discard the others, run: {_resolve_command(args)}")
        return EXIT_OK
    if act == "call":
        reply = strip_control_bytes(body) if sys.stdout.isatty() else body
        with ignore_broken_pipe():
            sys.stdout.buffer.write(reply.removesuffix(b"\n") + b"\n")
            sys.stdout.flush()
    warn(format_reply_outcome(report))
    return EXIT_OK


def _resolve_command(args: argparse.Namespace) -> str:
    separator = ("--",) if args.name.startswith("-") else ()
    words = (*separator, address_to_type(args.address), args.name, "resolve", "ID")
    return f"{args.prog} room {shlex.join(words)}"


def _parse_action_and_message(args: argparse.Namespace) -> tuple[str, bytes]:
    """Return the action and the message. Raises `CommandError` if the arguments conflict."""
    act, message = args.act or "call", args.message
    if message is None and act == "cast":
        raise OptionError(
            """a JSON message is required, for example '{"cheer": {"player": "ada"}}'"""
        )
    if message is None and act == "resolve":
        raise OptionError("the resolve action requires the ID of a state, which `states` prints")
    if message is not None and act in ("close", "states"):
        raise OptionError(f"the {act} action does not accept a message")
    if act != "open" and (args.keep or args.behaviour):
        raise OptionError("--keep and --behaviour can be used only with the open action")
    if args.behaviour == "":
        raise OptionError("--behaviour is empty. Give the `name` of a room class")
    if message is None:
        return act, SCORES.encode() if act == "call" else b""
    return act, read_standard_input() if message == "-" else os.fsencode(message)


def _send_room_request(
    client: Client, args: argparse.Namespace, action: str, message: bytes
) -> RoomResult:
    if action == "open":
        return client.open_room(args.name, args.behaviour, message, keep=args.keep)
    if action == "close":
        return client.close_room(args.name)
    if action == "states":
        return client.room_states(args.name)
    if action == "resolve":
        return client.resolve_room(args.name, message.decode(errors="replace"))
    send = client.cast_room if action == "cast" else client.call_room
    return send(args.name, message, idempotent=args.idempotent)
