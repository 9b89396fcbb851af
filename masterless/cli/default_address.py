"""Finds the user's `demo`, `up` or `talk`, for a read-only command without an address and for `node`."""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable, Collection, Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from cluster.util.errors import ExitStatus
from cluster.util.shell_words import command_with_operands
from masterless.cli.argument_types import parse_node_address
from masterless.cli.errors import EXIT_USAGE, CommandError, OptionError
from masterless.cli.http_requests import RETRY_TIMEOUT_S, send_request
from masterless.cli.options import ADDRESS_HELP, add_address_alias
from masterless.cli.output import warn
from masterless.cli.parser import CommandHandler, Parser

if TYPE_CHECKING:
    from cluster.facts.node import SnapshotTaken
    from cluster.observe.sources.own_clusters import OwnCluster

DEFAULT_ADDRESS_HELP: Final = "(default: the cluster that your demo, up or talk command is running)"
_SCRIPTS_ACT: Final = "scripts act on its result"
_ROUTE: Final = "a route leads to another machine"
_OPTIONS_THAT_NEED_ADDRESS: Final = {
    "without": ("--without", _SCRIPTS_ACT),
    "wait": ("--wait", _SCRIPTS_ACT),
    "strict": ("--strict", _SCRIPTS_ACT),
    "allow_faults": ("--allow-faults", "it can change the cluster"),
    "via": ("--via", _ROUTE),
    "maps": ("--map", _ROUTE),
}
"""The name of each such option and the reason, by the option's attribute in the parsed arguments."""


def add_optional_address(
    command: Parser,
    help_text: str = ADDRESS_HELP,
    parse: Callable[[str], object] = parse_node_address,
) -> None:
    """Add an ADDRESS argument that defaults to the user's own cluster."""
    help_text = f"{help_text} {DEFAULT_ADDRESS_HELP}"
    command.add_argument("address", type=parse, nargs="?", metavar="ADDRESS", help=help_text)
    add_address_alias(command)
    default_to_own_cluster(command)


def default_to_own_cluster(
    parser: Parser,
    dest: str = "address",
    operands: Callable[[argparse.Namespace], list[str]] = lambda _args: [],
) -> None:
    """Make a command use the user's own cluster if its argument `dest` is omitted. An error repeats
    the command with its `operands` and an address.
    """
    run: CommandHandler = parser.get_default("run")

    def run_on_own_cluster(args: argparse.Namespace) -> ExitStatus:
        if getattr(args, dest) is not None:
            return run(args)
        for attribute, (option, reason) in _OPTIONS_THAT_NEED_ADDRESS.items():
            if getattr(args, attribute, None) not in (None, False):
                raise OptionError(f"{option} requires an ADDRESS, because {reason}")

        def command_for(address: str) -> str:
            words = ["--at", address] if dest == "at" else [address]
            return command_with_operands(args.command_prog, [], operands(args), words)

        with _without_credentials():
            args.own_cluster, address = _find_own_cluster(args.prog, command_for)
            setattr(args, dest, address)
            return run(args)

    parser.set_defaults(run=run_on_own_cluster)


@contextmanager
def _without_credentials() -> Generator[None]:
    """Hide the token and the TLS setting in the environment, which are meant for another cluster."""
    from cluster.runtime.http_api.http_client import TLS, TOKEN, TOKEN_FILE

    hidden = {name: os.environ.pop(name) for name in (TOKEN, TOKEN_FILE, TLS) if name in os.environ}
    try:
        yield
    finally:
        os.environ.update(hidden)


def _find_own_cluster(prog: str, command_for: Callable[[str], str]) -> tuple[OwnCluster, str]:
    """Return the user's only running cluster and one of its addresses, and name it on standard error.
    Raise `CommandError` if the user has none or several. `command_for` adds an address to the command.
    """
    from cluster.observe.sources.own_clusters import read_cluster_list

    try:
        listed = read_cluster_list()
    except (OSError, RuntimeError) as error:
        raise CommandError(
            f"no ADDRESS was given, and the list of your running `demo` and `up` commands can't be "
            f"read ({error}). Run: {command_for('HOST:PORT')}",
            EXIT_USAGE,
        ) from None
    clusters = [cluster for cluster in listed if not cluster.showing]
    clusters = [cluster for cluster in clusters if cluster.command != "talk"] or clusters
    if not clusters and any(cluster.command == "talk" for cluster in listed):
        raise CommandError(
            "no ADDRESS was given, and your talk is between two clusters. Try again in a moment.",
            EXIT_USAGE,
        )
    if listed and not clusters:
        raise CommandError(
            f"no ADDRESS was given, and your demo (process {listed[0].pid}) is showing the "
            f"{listed[0].showing}. Return to the demo, and try again.",
            EXIT_USAGE,
        )
    if not clusters:
        raise CommandError(
            f"no ADDRESS was given, and no running `demo` or `up` was found. Start one in another "
            f"terminal with `{prog} demo` or `{prog} up`, or run: {command_for('HOST:PORT')}",
            EXIT_USAGE,
        )
    if len(clusters) > 1:
        lines = [f"no ADDRESS was given, and you are running {len(clusters)} clusters. Choose one:"]
        lines += [_describe_choice(cluster, command_for) for cluster in clusters]
        raise CommandError("\n  ".join(lines), EXIT_USAGE)
    (cluster,) = clusters
    address = _verified_address(cluster)
    if address is None:
        raise CommandError(
            f"no ADDRESS was given, and no node of {describe_cluster(cluster)} responds. Restart or resume "
            "one of its nodes, and try again.",
            EXIT_USAGE,
        )
    warn(f"Using {describe_cluster(cluster)} at {address}.")
    return cluster, address


def describe_cluster(cluster: OwnCluster) -> str:
    return f"your `{cluster.command}` cluster (process {cluster.pid})"


def _describe_choice(cluster: OwnCluster, command_for: Callable[[str], str]) -> str:
    address = _verified_address(cluster)
    comment = f"# {cluster.command}, process {cluster.pid}"
    if address is None:
        return f"{comment}: no node responds"
    return f"{command_for(address)}  {comment}"


def partitions_of_own_cluster(seeds: Collection[str], cluster_name: str) -> int | None:
    """Return the number of partitions of the user's cluster that has a node at one of these gossip
    addresses, or None if the user has no such cluster. Warn if only its name differs, because
    its nodes would ignore the new node.
    """
    from cluster.observe.sources.own_clusters import running_clusters
    from cluster.runtime.network.addresses import resolve_all

    for cluster in running_clusters():
        with _without_credentials():
            snapshot = _verified_snapshot(cluster)
        if snapshot is None:
            continue
        addresses = {member.record.gossip for member in snapshot.members}
        if not any(addresses.intersection(resolve_all(seed)) for seed in seeds):
            continue
        name = snapshot.cluster.rpartition("/")[0]
        if name == cluster_name:
            return snapshot.ring.partitions
        warn(
            f"This node can't join your `{cluster.command}` cluster, which has another name. "
            f"Restart the node with --cluster {name} and a new --data directory, and keep the old one "
            "if it has keys."
        )
    return None


def _verified_address(cluster: OwnCluster) -> str | None:
    snapshot = _verified_snapshot(cluster)
    return None if snapshot is None else snapshot.http_address


def _verified_snapshot(cluster: OwnCluster) -> SnapshotTaken | None:
    """Return the snapshot of the first listed process that responds at its address. Another program
    might have taken the port of a node that has just exited.
    """
    from cluster.facts.envelope import decode_fact
    from cluster.facts.node import SnapshotTaken
    from cluster.runtime.http_api.http_client import MESSAGE_PACK
    from cluster.util.undecodable import UNDECODABLE

    headers = {"Accept": MESSAGE_PACK}
    for node in cluster.nodes:
        try:
            _, _, body = send_request(
                node.http_address, "GET", "/snapshot", b"", headers, timeout_s=RETRY_TIMEOUT_S
            )
            snapshot = decode_fact(body).payload
        except (CommandError, *UNDECODABLE):
            continue
        if isinstance(snapshot, SnapshotTaken) and snapshot.pid == node.pid:
            return snapshot
    return None
