"""The `kv list` command. It writes keys to standard output, and everything else to standard error."""

from __future__ import annotations

import argparse
import os
import re
import sys
from collections.abc import Container, Mapping
from typing import TYPE_CHECKING

from cluster.util.errors import ExitStatus
from cluster.util.shell_words import shell_command
from masterless.cli.argument_types import address_to_type, parse_node_address
from masterless.cli.default_address import DEFAULT_ADDRESS_HELP, default_to_own_cluster
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, CommandError, OptionError
from masterless.cli.http_requests import connect, make_request_sender
from masterless.cli.options import ADDRESS_HELP
from masterless.cli.output import print_result, warn
from masterless.cli.parser import CommandHandler, Parser
from masterless.cli.progress import ProgressBar

if TYPE_CHECKING:
    from cluster.values.observer.request_failures import RequestFailure


def add_list_arguments(parser: Parser) -> None:
    parser.add_argument(
        "prefix",
        nargs="?",
        default="",
        metavar="PREFIX",
        help="Start of the keys to list (default: all keys, except those of rooms under room/)",
    )
    help_text = f"{ADDRESS_HELP} {DEFAULT_ADDRESS_HELP}"
    parser.add_argument("--at", type=parse_node_address, metavar="ADDRESS", help=help_text)
    parser.add_flag("--here", "List only the records of the node at --at, which might be stale")
    parser.add_flag("--json", "Print the list as JSON, including whether it is complete")
    parser.set_defaults(run=kv_list_command)
    default_to_own_cluster(parser, "at", lambda args: [args.prefix] if args.prefix else [])
    run: CommandHandler = parser.get_default("run")

    def require_node_for_here(args: argparse.Namespace) -> ExitStatus:
        if args.here and args.at is None:
            raise OptionError("--here requires --at with the HTTP address of the node to list")
        return run(args)

    parser.set_defaults(run=require_node_for_here)


def kv_list_command(args: argparse.Namespace) -> ExitStatus:
    from cluster.client.network.tls_port import with_port_check
    from cluster.runtime.http_api.http_client import is_tls_enabled
    from masterless.cli.text.key_list import key_lines, key_list_json, key_list_notes

    bar = ProgressBar("partitions")
    try:
        with connect(args.at, reports_progress=True) as client:
            bar.show_text("Contacting the nodes. Press Ctrl-C to cancel.")
            keys = client.keys(
                os.fsencode(args.prefix),
                here=args.here,
                partial=True,
                on_progress=lambda done, total: bar.show(done, total, "Ctrl-C cancels"),
            )
    finally:
        bar.clear()
    if args.json:
        print_result(key_list_json(keys))
    else:
        if keys:
            print_result(key_lines(keys))
        for name, failure in keys.failures.items():
            keys.failures[name] = with_port_check(failure, uses_tls=is_tls_enabled())
        status_command = shell_command(args.prog, ["status", address_to_type(args.at)])
        running = _failures_to_explain(args.at, keys.failures)
        notes = key_list_notes(
            keys, running, status_command, here=args.here, in_words=sys.stderr.isatty()
        )
        if not keys and re.fullmatch(r"[\w.-]+:[0-9]{4,5}", args.prefix):
            notes.append(f"{args.prefix} was read as a PREFIX. To give an address, use --at.")
        warn("\n".join(notes))
    return EXIT_OK if keys.complete else EXIT_FAILURE


def _failures_to_explain(address: str, failures: Mapping[str, RequestFailure]) -> Container[str]:
    """Return the names of the unread members that might be running."""
    if not failures:
        return ()
    from cluster.values.members import NodeId
    from masterless.cli.cluster_queries import fetch_running_member_failures

    by_node = {NodeId(name): failure for name, failure in failures.items()}
    try:
        return fetch_running_member_failures(make_request_sender(address), address, by_node).keys()
    except CommandError:
        return failures.keys()  # Without the node's member list, any member might be running.
