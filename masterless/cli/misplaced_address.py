"""Finds the command that the user meant when an address is missing or in the wrong place.

Some commands take the address as their first argument, and others take it with `--at`. A correction
is offered only if the parser accepts it.
"""

from __future__ import annotations

import argparse
import re
import shlex
from collections.abc import Callable
from typing import Final

from cluster.util.shell_words import shell_command
from masterless.cli.argument_types import address
from masterless.cli.default_address import describe_cluster
from masterless.cli.errors import CommandError
from masterless.cli.parser import Parser, UsageError

ParserFactory = Callable[[list[str]], Parser]
_WRITING_COMMANDS: Final = ("kv", "room", "flow")
"""The commands whose writes can go to any node, so that any address of a cluster can be suggested."""
_SAMPLE_ADDRESS: Final = "127.0.0.1:7500"


def missing_address_error(arguments: list[str], create_parser: ParserFactory) -> UsageError | None:
    """Return an error with the completed command, or None unless a write lacks only its address."""
    if len(arguments) < 2 or arguments[0] not in _WRITING_COMMANDS:
        return None
    if _looks_like_address(arguments[1]):
        return None
    end = arguments.index("--") if "--" in arguments else len(arguments)

    def with_address(at: str) -> list[str]:
        return [*arguments[:end], "--at", at, *arguments[end:]]

    completed = with_address(_SAMPLE_ADDRESS)
    parser = create_parser(completed)
    prog = _command_that_takes_address(_SAMPLE_ADDRESS, completed, parser)
    if prog is None:
        return None
    from cluster.observe.sources.own_clusters import running_clusters

    reason = "an address is required, because the command can change a cluster"
    advice: list[str] = []
    for cluster in running_clusters():
        if cluster.nodes:
            advice.append(f"For {describe_cluster(cluster)}, run:")
            advice.append(shell_command(parser.prog, with_address(cluster.nodes[0].http_address)))
    if not advice:
        advice.append("Replace HOST:PORT with the HTTP address of any node, and run:")
        advice.append(shell_command(parser.prog, with_address("HOST:PORT")))
    return UsageError(prog, reason, advice)


def misplaced_address_error(
    arguments: list[str], create_parser: ParserFactory
) -> UsageError | None:
    """Return an error with the corrected command, or None if moving an address doesn't correct the
    arguments.
    """
    if "--" in arguments:
        return None
    for index in reversed(range(len(arguments))):
        given = arguments[index]
        if not _looks_like_address(given):
            continue
        before = arguments[:index]
        if before[-1:] == ["--at"]:
            before.pop()
        others = [*before, *arguments[index + 1 :]]
        if others[:1] == ["demo"]:
            error = _suggest_inspect(given, others[1:], create_parser)
        elif not others or others[0].startswith("-"):
            error = _suggest_inspect(given, others, create_parser)
        else:
            error = _describe_correction(given, others, create_parser)
        if error is not None:
            return error
    return None


def _without_password(given: str) -> str:
    return "ADDRESS" if re.search("[@?]", given) else given


def _suggest_inspect(
    given: str, options: list[str], create_parser: ParserFactory
) -> UsageError | None:
    """Return the error for an address that was given to `demo`, which is the default command."""
    corrected = ["inspect", given, *options]
    parser = create_parser(corrected)
    prog = _command_that_takes_address(given, corrected, parser)
    if prog is None:
        return None
    words = shlex.join([_without_password(given), *options])
    message = f"the demo starts its own cluster. To open a running cluster, run: {prog} {words}"
    return UsageError(parser.prog, message)


def _describe_correction(
    given: str, others: list[str], create_parser: ParserFactory
) -> UsageError | None:
    command, *rest = others
    shown = _without_password(given)
    if command == "drain" and rest and re.fullmatch(r"\w[\w.-]*", rest[0]):
        # The given address might belong to another node, so it must not be suggested.
        prog = create_parser(others).prog
        message = (
            f"drain takes only the HTTP address of the node to drain. Look up the `window` of {rest[0]} "
            f"in `{prog} status {shlex.quote(shown)} --json`, and run: {prog} drain ADDRESS"
        )
        return UsageError(f"{prog} drain", message)
    for corrected in ([command, given, *rest], [*others, "--at", given]):
        parser = create_parser(corrected)
        if prog := _command_that_takes_address(given, corrected, parser):
            words = [shown if word == given else word for word in corrected]
            message = f"the address is in the wrong place. Run: {parser.prog} {shlex.join(words)}"
            return UsageError(prog, message)
    return None


def _looks_like_address(text: str) -> bool:
    if re.fullmatch(r"-.*|[0-9]{1,3}|[0-9:]*:[0-9]{2}", text):  # An option, a count or a time.
        return False
    try:
        address(text)
    except (argparse.ArgumentTypeError, CommandError):
        return False
    return True


def _command_that_takes_address(given: str, arguments: list[str], parser: Parser) -> str | None:
    """Return the command that the arguments select, if it parses `given` as its address."""
    try:
        parsed, _ = parser.parse_known_args(arguments)
    except UsageError:
        return None
    values = vars(parsed)
    if address(given) not in (values.get("address"), values.get("at")):
        return None
    return parsed.command_prog
