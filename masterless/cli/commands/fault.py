"""The `fault` command, which injects network faults into a running cluster."""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Final

from cluster.util.errors import ExitStatus
from cluster.values.faults import supported_faults
from masterless.cli.argument_types import address_to_type, parse_fraction, parse_milliseconds
from masterless.cli.cluster_changes import STATUS_OF_OUTCOME, record_failure, require_all_nodes
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, EXIT_USAGE, CommandError, OptionError
from masterless.cli.http_requests import (
    cluster_view,
    send_command,
    send_json_command,
    send_request,
    warn_about_unread_members,
)
from masterless.cli.options import add_node_address_option
from masterless.cli.output import print_result, say, warn
from masterless.cli.parser import Commands, Parser, run_async
from masterless.cli.text.help_layout import ExamplesFormatter

if TYPE_CHECKING:
    from cluster.observe.view.model import ClusterView
    from cluster.values.fault_actions import FaultAction
    from tui.dashboard.link_faults import LinkFaultInjector

PROMPT_FAULTS: Final = {
    "split": (
        "Cut the links between the listed nodes and all other nodes",
        "NODE",
        "Nodes on one side of the network split, such as n1,n2",
    ),
    "lose": (
        "Drop a percentage of the packets of all nodes",
        "PERCENT",
        "Packet loss from 1%% to 90%%, or 'nothing' to end it",
    ),
    "slow": (
        "Delay the packets that the specified node sends",
        "NODE DELAY",
        "Node and delay, such as n1 200ms, or n1 nothing to end the delay",
    ),
}
"""The summary, the metavar and the argument's help of each subcommand that the prompt also has."""
LINK_FAULT_HELP: Final = {
    "cut": "Block traffic between the node at --at and its peers",
    "heal": "Remove all network faults of the node at --at",
    "loss": "Drop a fraction of the packets of the node at --at",
    "delay": "Delay the packets that the node at --at sends",
}
"""Help for the subcommands that act on the links of one node."""
FAULT_EPILOG: Final = """\
split, lose and slow have the same meaning as at the dashboard's prompt, and --at can be any node.
cut, heal, loss and delay act on the node at --at. Unlike at the prompt, `cut n1 n2` cuts that node's
links to n1 and n2, and `heal` also ends packet loss and delays. To heal every node, use
`heal --everywhere`. If split, lose, slow or `heal --everywhere` misses a node that it needs, it names the node.
The exit status is then 1 if the command has failed, and 4 if the node's faults are unknown.
"""


def add_fault_commands(commands: Commands) -> None:
    command = commands.add(
        "fault", None, "Inject network faults into nodes that run with --allow-faults"
    )
    command.epilog, command.formatter_class = FAULT_EPILOG, ExamplesFormatter
    verbs = command.add_subparsers(
        title="subcommands", metavar="SUBCOMMAND", required=True, parser_class=Parser
    )
    for verb, (summary, metavar, help_text) in PROMPT_FAULTS.items():
        sub = verbs.add_parser(verb, help=summary, description=f"{summary}.")
        sub.add_argument("words", nargs="+", metavar=metavar, help=help_text)
        sub.usage = f"%(prog)s {metavar} --at ADDRESS"
        add_node_address_option(sub)
        sub.set_defaults(run=prompt_fault_command, verb=verb)
    _add_node_faults(verbs)


def _add_node_faults(verbs: Any) -> None:
    for fault_type in supported_faults("shell").values():
        if "node" not in fault_type.by:
            continue
        summary = LINK_FAULT_HELP.get(fault_type.kind, fault_type.help)
        sub = verbs.add_parser(fault_type.kind, help=summary, description=f"{summary}.")
        add = sub.add_argument
        add(
            "peers",
            nargs="*",
            metavar="NODE",
            help="Names of the peers whose links are affected (default: all peers)",
        )
        add_node_address_option(sub, "HTTP address of the target node, as HOST:PORT")
        if fault_type.kind == "cut":
            add(
                "--direction",
                choices=("both", "in", "out"),
                default="both",
                help="Direction of the traffic to block (default: both)",
            )
        if fault_type.takes == "share":
            add(
                "--fraction",
                type=parse_fraction,
                required=True,
                metavar="0..1",
                help="Fraction of packets to drop, from 0 to 1",
            )
        if fault_type.takes == "node and time":
            add(
                "--ms",
                type=parse_milliseconds,
                required=True,
                metavar="MS",
                dest="delay_ms",
                help="Delay in milliseconds, from 0 to 60000",
            )
        if fault_type.kind == "heal":
            sub.add_flag("--everywhere", "Remove the faults on every node of the cluster")
        sub.set_defaults(run=fault_command, verb=fault_type.kind)


def fault_command(args: argparse.Namespace) -> ExitStatus:
    """Inject or remove a network fault, and print the node's active faults."""
    from cluster.values.fault_actions import FaultAction
    from cluster.values.members import NodeId
    from masterless.cli.cluster_queries import unknown_peers_error

    if args.verb == "heal" and args.everywhere:
        if args.peers:
            warn("warning: the NODE arguments are ignored, because --everywhere heals all links.")
        return _run_fault_action(args, lambda faults, _: faults.heal())
    if args.verb != "heal" and (reason := unknown_peers_error(send_request, args.at, args.peers)):
        raise CommandError(reason, EXIT_USAGE)
    if args.verb != "heal" and args.peers:
        # Each of these subcommands acts on links, so it needs its peers as a cut does.
        _refuse_exited_nodes(
            FaultAction("cut", tuple(map(NodeId, args.peers))), *cluster_view(args.at)
        )
    body: dict[str, Any] = {"kind": args.verb, "peers": args.peers}
    for name in ("direction", "fraction", "delay_ms"):
        if hasattr(args, name):
            body[name] = getattr(args, name)
    response = send_json_command(args.at, "POST", "/fault", body, required_field="in_force")
    lines = response["in_force"] or [f"No faults are active on {args.at}."]
    if args.verb == "heal" and args.peers and (remaining := response.get("for_all_peers")):
        print_result(lines)
        message = (
            f"the links still have a fault ({', '.join(remaining)}), because it applies to all peers. "
            "To remove that fault, repeat the command without NODE."
        )
        raise CommandError(message, EXIT_FAILURE)
    if args.verb == "heal":
        warn("Other nodes keep their faults. To heal every node, use `heal --everywhere`.")
    return print_result(lines)


def prompt_fault_command(args: argparse.Namespace) -> ExitStatus:
    """Inject a fault that is written as at the dashboard's prompt."""
    from cluster.values.fault_actions import InvalidFaultError, parse_fault, resolve_nodes

    try:
        fault = parse_fault(" ".join((args.verb, *args.words)))
        if fault.order == "split":
            return _run_fault_action(
                args, lambda faults, view: faults.apply_fault(resolve_nodes(fault, view.nodes))
            )
        view, now = cluster_view(args.at)
        warn_about_unread_members(view, now)
        fault = resolve_nodes(fault, view.nodes)
        _refuse_exited_nodes(fault, view, now)
        return _set_loss_or_delay(fault, view, now)
    except InvalidFaultError as error:
        raise OptionError(str(error)) from None


def _refuse_exited_nodes(fault: FaultAction, view: ClusterView, now: int) -> None:
    from cluster.observe.state.nodes.liveness import fault_refusal

    if refusal := fault_refusal(view, fault, now):
        raise CommandError(refusal, EXIT_USAGE)


def _set_loss_or_delay(fault: FaultAction, view: ClusterView, now: int) -> ExitStatus:
    """Apply `lose` on every running node, or `slow` on its node, and print each node's active faults."""
    from cluster.observe.state.nodes.missed_nodes import MissedNodes, has_no_process

    if fault.order == "lose":
        # If the receiver dropped packets too, each packet could be lost twice.
        body = {"kind": "loss", "fraction": fault.amount / 100, "direction": "out"}
    else:
        body = {"kind": "delay", "delay_ms": fault.amount}
    missed = MissedNodes()
    for name in fault.nodes or view.nodes:
        node = view.nodes[name]
        is_down = has_no_process(view, name, now)
        if is_down and fault.nodes and fault.amount:
            missed.add([name], "not running", "failed")
        elif is_down:
            say(f"{name}: skipped, because it isn't running")
        elif not node.connected:
            missed.add_unread([name])
        elif node.faults_allowed:
            with record_failure(missed, name):
                active = send_command(node.window, "POST", "/fault", body, result_field="in_force")
                say(f"{name}: {'; '.join(active) or 'no faults are active'}")
        elif fault.amount:
            missed.add([name], "fault injection is disabled", "failed")
        else:
            say(f"{name}: no faults are active")
    advice = "A node must be reachable and run with --allow-faults."
    require_all_nodes(missed, "cannot change the faults of", advice)
    return EXIT_OK


def _run_fault_action(
    args: argparse.Namespace, action: Callable[[LinkFaultInjector, ClusterView], Awaitable[str]]
) -> ExitStatus:
    """Fetch the cluster's current state, and call `action` to inject or remove a network fault."""
    from cluster.lab.lab_facts import LabError
    from tui.dashboard import link_faults

    at, prog = shlex.quote(address_to_type(args.at)), args.prog
    view, now = cluster_view(args.at)
    warn_about_unread_members(view, now)

    async def apply_fault() -> int:
        heal = f"to undo it, run: {prog} fault heal --everywhere --at {at}"
        return print_result(
            [await action(link_faults.LinkFaultInjector(lambda: view, undo_hint=heal), view)]
        )

    try:
        return run_async(apply_fault())
    except LabError as refused:
        status = STATUS_OF_OUTCOME.get(refused.kind, EXIT_USAGE)
        raise CommandError(f"{str(refused).removesuffix('.')}.", status) from None
