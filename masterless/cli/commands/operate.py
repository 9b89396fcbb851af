"""Commands that manage a running cluster's partitions and members."""

from __future__ import annotations

import argparse
import shlex
import sys
from typing import TYPE_CHECKING, Any

from cluster.observe.wording.layout import output_width, wrap_lines
from cluster.util.errors import ExitStatus
from cluster.util.shell_words import command_with_operands
from masterless.cli.argument_types import (
    address_to_type,
    parse_node_address,
    parse_non_negative_int,
)
from masterless.cli.cluster_changes import record_failure, require_all_nodes
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_OK,
    EXIT_USAGE,
    CommandError,
    NotANodeError,
    OptionError,
    exit_on_error,
)
from masterless.cli.http_requests import cluster_view, send_command, warn_about_unread_members
from masterless.cli.options import add_address_alias, add_address_argument, add_node_address_option
from masterless.cli.output import print_result, redirect_to_devnull, say, warn
from masterless.cli.parser import Commands

if TYPE_CHECKING:
    pass


def add_rebalance_commands(commands: Commands) -> None:
    command = commands.add(
        "transfers", transfers_command, "List, cancel or resume partition transfers between nodes"
    )
    add_address_argument(command, json=True)
    command.add_argument(
        "act",
        nargs="?",
        choices=("cancel", "resume"),
        help="Cancel or resume a transfer to the node at ADDRESS (default: list all transfers)",
    )
    command.add_argument(
        "partition",
        nargs="?",
        type=parse_non_negative_int,
        metavar="PARTITION",
        help="Number of the partition whose transfer to cancel or resume",
    )
    command.limit_options(["--json"], "to the list of transfers", lambda args: not args.act)

    command = commands.add(
        "plan", plan_command, "Preview the data movement that adding or draining nodes would cause"
    )
    command.reserve_failure_status()
    add_address_argument(command, json=True)
    for name, text in (
        ("--join", "Name of a node to add; can be repeated"),
        ("--drain", "Name of a node to drain; can be repeated"),
    ):
        command.add_argument(name, action="append", default=[], metavar="NODE", help=text)

    command = commands.add(
        "drain", drain_command, "Move a node's partitions to other nodes without stopping it"
    )
    command.add_argument(
        "address",
        type=parse_node_address,
        metavar="ADDRESS",
        help="HTTP address of the node to drain, as HOST:PORT",
    )
    add_address_alias(command)
    command.add_flag("--undo", "Cancel the drain, so that the node owns partitions again")

    command = commands.add(
        "forget", forget_command, "Permanently remove failed nodes from the cluster"
    )
    command.add_argument(
        "nodes",
        nargs="*",
        metavar="NODE",
        help="Name of a failed node that will never be restarted",
    )
    add_node_address_option(command, "HTTP address of any running node, as HOST:PORT")
    command.add_flag(
        "--accept-loss", "Accept the data loss that `status` reports, instead of removing nodes"
    )
    command.add_flag("--yes", "Do not prompt for confirmation")
    command.add_flag("--json", "Print the result as JSON. Without --yes, this is a dry run")


def transfers_command(args: argparse.Namespace) -> ExitStatus:
    """List the partition transfers of the cluster, or cancel or resume one transfer on the
    specified node.
    """
    from masterless.cli.text.json_text import to_json
    from masterless.cli.text.partitions import transfers_json as transfer_rows
    from masterless.cli.text.partitions import transfers_text, unread_transfers_warning

    if args.act:
        if args.partition is None:
            raise OptionError(
                f"{args.act} requires a partition number. Run `transfers ADDRESS` to list the "
                "transfers."
            )
        body = {"command": "transfer", "partition": args.partition, "do": args.act}
        send_command(args.address, "POST", "/command", body)
        done = "Cancelled" if args.act == "cancel" else "Resumed"
        say(f"{done} the transfer of partition {args.partition}.")
        return EXIT_OK
    view, now = cluster_view(args.address)
    warn_about_unread_members(view, now)
    result = transfer_rows(view, now)
    warn(unread_transfers_warning(view, now))
    return print_result(to_json(result) if args.json else transfers_text(result))


def plan_command(args: argparse.Namespace) -> ExitStatus:
    """Print how data would move if nodes joined or were drained. Return exit status 1 if the change
    would reduce the number of replicas, would be refused, or needs a node that can't store data.
    """
    from cluster.protocol.store.ring import PlanError
    from cluster.values.members import NodeId
    from masterless.cli.text.json_text import to_json
    from masterless.cli.text.partitions import (
        plan_json,
        plan_rebalance,
        plan_refusal,
        plan_text,
        receiver_warnings,
    )

    if not args.join and not args.drain:
        raise OptionError("plan requires --join NODE or --drain NODE")
    view, now = cluster_view(args.address)
    warn_about_unread_members(view, now)
    with exit_on_error(EXIT_USAGE, PlanError):
        joins, drains = (tuple(map(NodeId, dict.fromkeys(n))) for n in (args.join, args.drain))
        result = plan_rebalance(view, now, joins, drains)
    refusal = plan_refusal(view, now, result)
    warnings = [refusal] if refusal else receiver_warnings(view, now, result)
    if args.json:
        print_result(to_json(plan_json(result)))
        warn("\n".join(warnings))
    else:
        print_result([*plan_text(result), *warnings])
    lost_replicas = sum(share.before - share.after for share in result.shares)
    return EXIT_FAILURE if lost_replicas > 0 or warnings else EXIT_OK


def drain_command(args: argparse.Namespace) -> ExitStatus:
    at = shlex.quote(address_to_type(args.address))
    undo = f"{args.prog} drain {at} --undo"
    earlier_drain = _current_drain(args.address)
    is_starting = not args.undo and earlier_drain is None
    warnings = _drain_warnings(args.address, undo) if is_starting else []
    send_command(args.address, "POST", "/command", {"command": "undrain" if args.undo else "drain"})
    for text in warnings:
        warn(f"warning: {text}")
    if args.undo:
        say(_undo_outcome(earlier_drain))
    else:
        say(_drain_outcome(earlier_drain, f"{args.prog} transfers {at}"))
    return EXIT_OK


def _current_drain(node_address: str) -> dict[str, Any] | None:
    """Return the progress of a node's drain or leave, or None if it has none."""
    state = send_command(node_address, "GET", "/snapshot", result_field="payload")
    if not isinstance(state, dict):
        raise NotANodeError(node_address)
    return state.get("drain")


def _drain_outcome(earlier_drain: dict[str, Any] | None, progress_command: str) -> str:
    follow = f"To follow its progress, run: {progress_command}"
    if earlier_drain is None:
        return f"Drain started. {follow}"
    if earlier_drain["done"]:
        return "The node is already drained. Nothing was changed."
    return f"The node is already draining. {follow}"


def _undo_outcome(earlier_drain: dict[str, Any] | None) -> str:
    if earlier_drain is None:
        return "The node isn't draining or drained. Nothing was changed."
    if earlier_drain["leaving"] and earlier_drain["done"]:
        return "The node has handed over its data and is leaving. Nothing was changed."
    return "Drain cancelled. The node will own partitions again."


def _drain_warnings(node_address: str, undo_command: str) -> list[str]:
    """Return the warnings of `plan` for the drain of a node. A drain proceeds even without a plan."""
    from cluster.protocol.store.ring import PlanError
    from masterless.cli.text.partitions import plan_rebalance, plan_warnings, receiver_warnings

    try:
        name = send_command(node_address, "GET", "/snapshot", result_field="node")
        view, now = cluster_view(node_address)
        warn_about_unread_members(view, now)
        plan = plan_rebalance(view, now, joins=(), drains=(name,))
    except (CommandError, PlanError):
        return []
    warnings = [*plan_warnings(plan), *receiver_warnings(view, now, plan)]
    return [f"{text} To cancel the drain, run: {undo_command}" for text in warnings]


def forget_command(args: argparse.Namespace) -> ExitStatus:
    """Show the effect of removing nodes permanently, ask for confirmation and remove them."""
    from cluster.protocol.store.ring import PlanError
    from cluster.values.members import NodeId
    from masterless.cli.text.json_text import to_json
    from masterless.cli.text.partitions import format_removal_preview, node_removal_preview

    accept_loss = getattr(args, "accept_loss", False)
    if bool(args.nodes) == accept_loss:
        raise OptionError("forget requires either NODE or --accept-loss")
    if accept_loss:
        return _accept_loss(args)
    names = tuple(map(NodeId, dict.fromkeys(args.nodes)))
    view, now = cluster_view(args.at)
    warn_about_unread_members(view, now)
    with exit_on_error(EXIT_USAGE, PlanError):
        result = node_removal_preview(view, now, names)
    if args.json and not args.yes:
        return print_result(to_json(result))
    if not _confirm_forget(args, format_removal_preview(result)):
        return EXIT_FAILURE
    send_command(args.at, "POST", "/command", {"command": "forget", "nodes": names})
    node_names = " ".join(names)
    return print_result(
        to_json({**result, "done": True})
        if args.json
        else [f"Permanently removed {node_names} from the cluster."]
    )


def _accept_loss(args: argparse.Namespace) -> ExitStatus:
    """Show the cluster's losses, ask for confirmation and accept them on the running nodes."""
    from cluster.observe.state.assessment import assess
    from cluster.observe.state.nodes.missed_nodes import MissedNodes, has_no_process, unread_members
    from cluster.util.grammar import joined
    from masterless.cli.text.json_text import to_json
    from masterless.cli.text.partitions import format_loss_preview, loss_preview, loss_reporters

    view, now = cluster_view(args.at)
    warn_about_unread_members(view, now)
    result = loss_preview(view, now)
    kinds = (
        "partitions",
        "new_disks",
        "blocked_keys",
        "corrupt_keys",
        "other_cluster",
        "discarded_writes",
    )
    has_loss = any(result[kind] for kind in kinds)
    missed = MissedNodes()
    for name in unread_members(view):
        # Each node records its own losses, unless the loss consists of that node's absence.
        if not (name in result["awaited"] and has_no_process(view, name, now)):
            missed.add_unread([name])
    if args.json and not (args.yes and has_loss):
        lines = to_json(result)
    elif has_loss:
        reporters = loss_reporters(view, now)
        if not reporters:
            message = "the nodes are too old to accept a loss. Upgrade them first"
            raise CommandError(message, EXIT_USAGE)
        preview = format_loss_preview(result, view, now)
        if missed.reasons:
            preview.append(f"  This preview lacks any losses of {missed.describe()}.")
        if not _confirm_forget(args, preview):
            return EXIT_FAILURE
        body = {"command": "accept-loss", "partitions": result["partitions"]}
        for node in reporters:
            with record_failure(missed, node.name):
                send_command(node.window, "POST", "/command", body)
        accepted = [node.name for node in reporters if node.name not in missed.reasons]
        lines = [f"Accepted the loss on {', '.join(accepted) or 'no node'}."]
        if args.json:
            lines = to_json({**result, "done": not missed.reasons})
    elif keepers := assess(view, now).keepers:
        names = joined(keepers, len(keepers))
        message = f"Earlier writes might be only on {names}, so they aren't lost yet."
        lines = [f"{message} Start {names}. Nothing was changed."]
    else:
        nodes = "The nodes that responded" if missed.reasons else "The nodes"
        lines = [f"{nodes} report no data loss. Nothing was changed."]
    print_result(lines)
    advice = "Repeat the command when every member responds, or has been forgotten."
    require_all_nodes(missed, "a loss might still be reported by", advice)
    return EXIT_OK


def _confirm_forget(args: argparse.Namespace, preview: list[str]) -> bool:
    """Print the preview of a `forget` command, and return whether the user agrees to it."""
    options = ["--at", address_to_type(args.at), "--yes"]
    if not args.nodes:
        options.insert(0, "--accept-loss")
    command_line = command_with_operands(args.prog, ["forget"], args.nodes, options)
    try:
        if not args.json:
            print_result(wrap_lines(preview, output_width()), streaming=not args.yes)
        agreed = args.yes or _ask_confirmation(command_line)
    except BrokenPipeError:
        redirect_to_devnull(sys.stdout)
        raise _confirmation_error(command_line) from None
    if not agreed:
        say("Nothing was changed.")
    return agreed


def _confirmation_error(command_line: str) -> CommandError:
    return CommandError(
        f"cannot ask for confirmation without a terminal. To proceed, run: {command_line}",
        EXIT_USAGE,
    )


def _ask_confirmation(command_line: str) -> bool:
    """Ask the user for confirmation. `command_line` is the command to suggest if there is no
    terminal.
    """
    if not sys.stdin.isatty():
        raise _confirmation_error(command_line)
    print("Continue? [y/N] ", end="", flush=True)
    try:
        return sys.stdin.readline().strip().lower() in ("y", "yes")
    except KeyboardInterrupt:
        print()
        return False
