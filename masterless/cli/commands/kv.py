"""The `kv` command. It writes values to standard output and metadata to standard error."""

from __future__ import annotations

import argparse
import json
import os
import re
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from cluster.util.errors import ExitStatus
from cluster.util.input_limits import parse_json
from cluster.util.shell_words import command_with_operands
from masterless.cli.argument_types import (
    address_to_type,
    parse_header_value,
    parse_node_address,
    parse_replica_count,
    read_standard_input,
)
from masterless.cli.commands.kv_list import add_list_arguments
from masterless.cli.default_address import DEFAULT_ADDRESS_HELP, default_to_own_cluster
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_OK,
    EXIT_SIBLINGS,
    EXIT_UNVERIFIED,
    EXIT_USAGE,
    CommandError,
    NotANodeError,
    OptionError,
)
from masterless.cli.http_requests import connect
from masterless.cli.options import ADDRESS_HELP, add_node_address_option
from masterless.cli.output import ignore_broken_pipe, print_result, warn
from masterless.cli.parser import Commands, Parser
from masterless.cli.text.kv import (
    FollowUpCommands,
    KvResponse,
    count_surviving_values,
    kv_json,
    kv_stderr_lines,
    kv_stdout_bytes,
    kv_terminal_lines,
)

if TYPE_CHECKING:
    from cluster.client.results import KeyResult
    from cluster.protocol.records.crdt import ChangeArgument

UPDATE_EPILOG: Final = """\
An argument that looks like an integer is stored as a number, and any other argument is stored as a string.
To store digits as a string, include double quotes in the argument: --add '"5"'.
"""
GET_EPILOG: Final = """\
The exit status is 1 only if the key is proven to be missing. It is 3 if the read fails, 4 if the key wasn't found but
unreachable nodes might have it, and 5 if the key has siblings.
"""
WRITE_EPILOG: Final = """\
The exit status is 1 if the key has changed since the read of its context, if --no-replace finds a value under failover or
majority, or if a value survives a delete. It is 3 if an error prevents the write, and 4 if the write might have been applied.
"""


class _ConditionRefusedError(Exception):
    """Raised if the key doesn't meet a write's condition, which is a result instead of an error."""


_SUBCOMMAND_HELP: Final = {
    "get": "Print the value of a key, and exit with status 1 if the key is missing",
    "put": "Write a value to a key",
    "delete": "Delete a key, and exit with status 1 if a value survives",
    "update": "Update a CRDT value, such as a counter, set or map",
}
_DEFAULT_TYPE: Final = "text/plain"
_REPEATED_VALUE_CHARACTERS_MAX: Final = 200
_LIST_HELP: Final = "List the stored keys, by reading every record on every node"
_VERB_FOR_WORD: Final = {"set": "put", "keys": "list", "ls": "list", "scan": "list"}
_CONTEXT_HELP: Final = {
    "put": "Causal context printed by an earlier get. The write replaces only the versions that this get returned. Under failover and majority, it fails if the key has changed since then (default: read the key first)",
    "delete": "Causal context printed by an earlier get, whose versions are deleted. Under failover and majority, the delete fails if the key has changed since then (default: read the key first)",
}


def add_kv_command(commands: Commands) -> None:
    command = commands.add("kv", None, "Read, write, delete and list keys in the key-value store")
    command.command_for_word = _VERB_FOR_WORD
    verbs = command.add_subparsers(
        metavar="get|put|delete|update|list", required=True, parser_class=Parser
    )
    for verb, summary in _SUBCOMMAND_HELP.items():
        sub = verbs.add_parser(verb, help=summary, description=f"{summary}.")
        sub.add_argument("key", metavar="KEY", help="Name of the key")
        if verb == "put":
            sub.add_argument(
                "value", metavar="VALUE", help="Value to store, or - to read it from standard input"
            )
            sub.add_argument(
                "--type",
                type=parse_header_value,
                default=_DEFAULT_TYPE,
                help=f"Content type of the value (default: {_DEFAULT_TYPE})",
            )
        # The CRDT types are slow to import.
        if verb == "update" and commands.called[:2] == ["kv", "update"]:
            _add_crdt_update_options(sub)
        sub.set_defaults(run=kv_command, verb=verb)
        if verb == "get":
            sub.epilog = GET_EPILOG
            sub.reserve_failure_status()
            help_text = f"{ADDRESS_HELP} {DEFAULT_ADDRESS_HELP}"
            sub.add_argument("--at", type=parse_node_address, metavar="ADDRESS", help=help_text)
            default_to_own_cluster(sub, "at", lambda args: [args.key])
        else:
            add_node_address_option(sub)
        letter, kind, role = (
            ("r", "read", "respond") if verb == "get" else ("w", "write", "store the write")
        )
        sub.add_argument(
            f"-{letter}",
            f"--{kind}-quorum",
            dest="quorum",
            type=parse_replica_count,
            metavar=letter.upper(),
            help=f"Number of nodes that must {role} (default: a majority of the replicas)",
        )
        if verb in _CONTEXT_HELP:
            sub.epilog = WRITE_EPILOG
            sub.reserve_failure_status()
            _add_context_options(sub, verb)
        sub.add_flag("--json", "Print the response as JSON, including the replicas that responded")
    add_list_arguments(verbs.add_parser("list", help=_LIST_HELP, description=f"{_LIST_HELP}."))


def _add_context_options(parser: argparse.ArgumentParser, verb: str) -> None:
    versions = parser.add_mutually_exclusive_group()
    if verb == "put":
        help_text = (
            "Also replace a typed value, such as a counter or a set, which a put otherwise keeps"
        )
        versions.add_argument("--replace", action="store_true", help=help_text)
        help_text = (
            "Add the value as a sibling of any existing values. The architectures failover and "
            "majority have no siblings, so they write only if the key is absent"
        )
        versions.add_argument("--no-replace", action="store_true", help=help_text)
    versions.add_argument("--context", type=parse_header_value, help=_CONTEXT_HELP[verb])


def _add_crdt_update_options(parser: Parser) -> None:
    from cluster.protocol.records.crdt import FIELD_TYPES, TYPES

    parser.epilog = UPDATE_EPILOG
    parser.add_argument("--type", choices=tuple(TYPES), required=True, help="CRDT type of the key")
    parser.add_argument("--field", metavar="NAME", help="Name of the field to update (maps only)")
    parser.add_argument(
        "--field-type", choices=FIELD_TYPES, help="CRDT type of the map field (default: counter)"
    )
    operation = parser.add_mutually_exclusive_group(required=True)
    operation.add_argument(
        "--add",
        nargs="+",
        action="extend",
        metavar="VALUE",
        help="Amount to add to a counter, or elements to add to a set",
    )
    operation.add_argument(
        "--remove",
        nargs="*",
        action="extend",
        metavar="VALUE",
        help="Elements to remove from a set. With no elements, remove the map field given by --field",
    )
    operation.add_argument("--set", metavar="VALUE", help="New value of a register")
    parser.limit_options(
        ["--field-type"], "if the field is not removed", lambda args: args.remove != []
    )


def parse_value(text: str) -> int | str:
    """Parse a command-line value as an integer if possible, and otherwise as a string. Double
    quotes force a string.
    """
    if re.fullmatch(r"-?(0|[1-9]\d{0,15})", text, re.ASCII):
        return int(text)
    if len(text) > 1 and text[0] == text[-1] == '"':
        with suppress(ValueError):
            return str(parse_json(text))
    return text


def build_crdt_update_body(args: argparse.Namespace) -> bytes:
    """Build the JSON body of a CRDT update. Raises `CommandError` if the options don't match the
    type.
    """
    from cluster.protocol.records.crdt import TYPES

    if TYPES[args.type].takes != "field":
        if args.field is not None or args.field_type is not None:
            message = f"--field and --field-type apply only to maps, not to a {args.type}"
            raise OptionError(message)
        return json.dumps(
            _crdt_change_json(TYPES[args.type].takes, f"a {args.type}", args)
        ).encode()
    if not args.field:
        message = (
            "updating a map requires --field NAME. To remove a field, use --field NAME --remove."
        )
        raise OptionError(message)
    if args.remove == []:
        return json.dumps({"remove": args.field}).encode()
    kind = args.field_type or "counter"
    body = {"field": args.field, "type": kind}
    target = f"a {kind} field (see --field-type)"
    return json.dumps({**body, **_crdt_change_json(TYPES[kind].takes, target, args)}).encode()


def _crdt_change_json(
    argument_kind: ChangeArgument, target_label: str, args: argparse.Namespace
) -> dict[str, object]:
    match argument_kind:
        case "number":
            amounts = [parse_value(text) for text in args.add or ()]
            if len(amounts) == 1 and isinstance(amounts[0], int):
                return {"add": amounts[0]}
            expected = "--add with one integer, for example --add 5"
        case "elements":
            if args.add or args.remove:
                verb, texts = ("add", args.add) if args.add else ("remove", args.remove)
                return {verb: [parse_value(text) for text in texts]}
            expected = "--add or --remove with at least one element, for example --add a b"
        case "value" | "field":
            if args.set is not None:
                return {"set": parse_value(args.set)}
            expected = "--set with a value, for example --set a"
    raise OptionError(f"updating {target_label} requires {expected}")


def _is_valid_causal_context(text: str) -> bool:
    from cluster.runtime.http_api.http import HttpError
    from cluster.runtime.http_api.routes_kv import parse_context_header

    try:
        parse_context_header(text)
    except HttpError:
        return False
    return True


def _send_kv_request(args: argparse.Namespace) -> KeyResult:
    """Send the request. Without `--context`, a delete and a put supersede the versions that the
    client reads first. A put with `--no-replace` has an empty context.
    """
    from cluster.client.errors import ClientError, RequestError

    if not args.key:
        raise CommandError(
            "KEY is empty. Specify a key of at least one character.", EXIT_USAGE, "rejected"
        )
    key, body = os.fsencode(args.key), b""
    if args.verb == "put":
        body = read_standard_input() if args.value == "-" else os.fsencode(args.value)
    elif args.verb == "update":
        body = build_crdt_update_body(args)
    with connect(args.at) as client:
        try:
            if args.verb == "put":
                context = "" if args.no_replace else args.context
                return client.put(
                    key,
                    body,
                    context=context,
                    replace=args.replace,
                    content_type=args.type,
                    w=args.quorum,
                )
            if args.verb == "delete":
                return client.delete(key, context=args.context, w=args.quorum)
        except ClientError as error:
            if isinstance(error, RequestError) and error.kind == "condition-failed":
                raise _ConditionRefusedError(error.detail) from None
            if error.code == "does not fit" and args.verb == "put":
                message = (
                    "not written, because the key has a typed value, such as a counter. Change it "
                    f"with `{args.prog} kv update`, or overwrite it with `kv put --replace`."
                )
                raise CommandError(message, EXIT_USAGE, "rejected") from None
            if error.code != "bad header" or _is_valid_causal_context(args.context or ""):
                raise
            message = (
                f"invalid --context {args.context!r}. Pass the context that `{args.prog} kv get` "
                "prints for this key."
            )
            raise CommandError(message, EXIT_USAGE, "rejected") from None
        if args.verb == "update":
            return client.update(key, args.type, parse_json(body), w=args.quorum)
        return client.get(key, r=args.quorum)


def kv_command(args: argparse.Namespace) -> ExitStatus:
    try:
        result = _send_kv_request(args)
    except _ConditionRefusedError as refused:
        warn(f"{args.prog}: request to {args.at} failed (changed): {refused}")
        return EXIT_FAILURE
    try:
        return _print_result(args, result)
    # The response has an unexpected structure.
    except (ValueError, KeyError, TypeError, AttributeError):
        raise NotANodeError(args.at) from None


def _print_result(args: argparse.Namespace, result: KeyResult) -> ExitStatus:
    from cluster.client.results import PROOF_HEADER, ReadResult, WriteResult

    status, _, body = result.response
    response = KvResponse(
        args.verb, status, result.response.header(PROOF_HEADER), result.context, body
    )
    if args.json:
        print_result(kv_json(response))
    else:
        if sys.stderr.isatty():
            notes = kv_terminal_lines(response, _follow_up_commands(args, response))
        else:
            notes = kv_stderr_lines(response, args.prog, args.key, address_to_type(args.at))
        _print_value_and_notes(kv_stdout_bytes(response, for_terminal=sys.stdout.isatty()), notes)
    if isinstance(result, WriteResult) and result.missed_read_quorum:
        advice = "repeat the delete if it exists"
        if args.verb == "put":
            advice = "repeat the put if it has siblings"
        warn(
            "warning: the read quorum was unavailable, so any value that could not be read might "
            f"survive. Check the key when reads succeed again, and {advice}."
        )
    if status == 404:
        warn(f"{args.prog}: key {args.key!r} not found: {parse_json(body)['detail']}")
    if args.verb == "delete" and count_surviving_values(response):
        return EXIT_FAILURE
    if isinstance(result, ReadResult) and not result:
        return EXIT_UNVERIFIED if result.out_of_reach else EXIT_FAILURE
    return EXIT_SIBLINGS if status == 300 else EXIT_OK


def _print_value_and_notes(value: bytes, notes: list[str]) -> None:
    """Print a value unchanged, and keep the notes off its last line."""
    text = "\n".join(notes)
    if text and value and not value.endswith(b"\n"):
        if _do_outputs_share_a_file():
            text = f"\n{text}"
        elif sys.stderr.isatty():  # A pipe might print the value in the same terminal.
            warn(text)
            text = ""
    with ignore_broken_pipe():
        sys.stdout.buffer.write(value)
        sys.stdout.flush()
    warn(text)


def _do_outputs_share_a_file() -> bool:
    try:
        return os.path.sameopenfile(sys.stdout.fileno(), sys.stderr.fileno())
    except OSError:  # A stream has no file descriptor.
        return False


def _follow_up_commands(args: argparse.Namespace, response: KvResponse) -> FollowUpCommands:
    """Return the commands that read and overwrite the key. After a put, they repeat its value, unless
    that is too long or came from standard input.
    """

    def command(verb: str, arguments: list[str], options: list[str]) -> str:
        options = [*options, "--at", address_to_type(args.at)]
        return command_with_operands(args.prog, ["kv", verb], arguments, options)

    value = "VALUE"
    options: list[str] = []
    if args.verb == "put":
        if args.value != "-" and len(args.value) <= _REPEATED_VALUE_CHARACTERS_MAX:
            value = args.value
        if args.type != _DEFAULT_TYPE:
            options += ["--type", args.type]
        if args.quorum is not None:
            options += ["-w", str(args.quorum)]
    elif response.status == 300:
        siblings = parse_json(response.body)["siblings"]
        if any(each.get("type") for each in siblings):
            options.append("--replace")
        types = {each["content_type"] for each in siblings if not each["deleted"]}
        if len(types) == 1 and types.isdisjoint(("", _DEFAULT_TYPE)):
            options += ["--type", *types]
    return FollowUpCommands(
        command("get", [args.key], []),
        command("put", [args.key, value], options),
        has_value=args.verb == "put" and value == args.value,
    )
