"""The commands that start nodes: `demo`, `up` and `node`."""

from __future__ import annotations

import argparse
import os
import sys
from typing import TYPE_CHECKING, Final

from cluster.util.errors import ExitStatus
from masterless.cli.argument_types import parse_node_count
from masterless.cli.errors import EXIT_FAILURE, CommandError, exit_on_error
from masterless.cli.options import (
    ARCHITECTURE_HELP,
    ARCHITECTURES,
    PLAIN_HELP,
    add_appearance_options,
    add_duration_option,
    add_log_option,
    add_partitions_option,
    add_replicas_option,
    add_serve_options,
    appearance_from_args,
    create_browser_page,
    limit_to_dashboard,
    make_line_printer,
    open_log,
    replicas_from_args,
    text_glyphs,
)
from masterless.cli.output import print_streaming_line
from masterless.cli.parser import Commands, Parser, run_async
from tui.terminal import is_ansi_terminal, replace_control_chars

if TYPE_CHECKING:
    from masterless.cli.plain_log import LogFile
    from tui.dashboard.demo.fault_script import DemoScript

NODES_HELP = "Number of nodes, from 1 to 30 (default: 5)"

NODE_EPILOG: Final = """\
To form a cluster, list the gossip addresses of the other nodes in each node's --join option. To practise on one
machine, start each node in its own terminal, with its own --name, --data, --gossip and --http. For a majority
cluster, also give every node the same --architecture and --founders.
"""


def add_launch_commands(commands: Commands) -> None:
    parser = commands.add(
        "demo",
        demo_command,
        "Run a demo cluster in the dashboard and inject faults from the keyboard",
    )
    parser.add_argument("--nodes", type=parse_node_count, default=5, metavar="N", help=NODES_HELP)
    _add_profile_option(parser, None, "interactive in a dashboard, and otherwise demo")
    _add_cluster_options(parser)
    add_partitions_option(parser)
    parser.add_argument(
        "--seed",
        type=int,
        metavar="SEED",
        help="Random seed for the demo workload (default: random)",
    )
    add_serve_options(parser)
    add_appearance_options(parser)
    parser.add_flag("--plain", PLAIN_HELP)
    parser.add_flag(
        "--tour",
        "Kill and restart a node, or inject the faults of --inject. Without a terminal or with --plain, "
        "draw the cluster and each stage of the recovery as text, and then exit",
    )
    parser.add_argument(
        "--inject",
        action="append",
        nargs="+",
        metavar=("SECOND", "FAULT"),
        help="Inject a fault, as in '2 kill n3'. Can be repeated. This time and that of --for count from when the cluster "
        "is first healthy. Without --for, a plain demo ends when the last fault has settled",
    )
    add_duration_option(parser)
    add_log_option(parser)
    limit_to_dashboard(parser)

    parser = commands.add(
        "up", up_command, "Start a local cluster without the dashboard, and run it until Ctrl-C"
    )
    add = parser.add_argument
    add("nodes", nargs="?", type=parse_node_count, default=5, metavar="N", help=NODES_HELP)
    add(
        "--data",
        default="",
        metavar="DIR",
        help="Directory for the nodes' data (default: a temporary directory that is deleted on exit)",
    )
    _add_profile_option(parser, "local", "local")
    _add_cluster_options(parser)
    add(
        "--cluster",
        default="",
        metavar="NAME",
        help="Cluster name (default: a generated name, or masterless with --data)",
    )
    add("--seed", type=int, metavar="SEED", help="Random seed for the nodes (default: random)")
    parser.add_flag("--json", "Print one line of JSON for each node that starts")
    parser.add_flag("--allow-faults", "Allow the fault command to inject network faults")
    add(
        "--exit-on-eof",
        action="store_true",
        help="Stop the cluster when standard input is closed",
    )
    add(
        "--rooms",
        default="",
        metavar="FILE",
        help="Python file that defines custom types of rooms (named, stateful actors)",
    )
    add_log_option(parser)

    parser = commands.add("node", node_command, "Run a single node in the foreground")
    parser.epilog = NODE_EPILOG
    # The defaults of a node are slow to import.
    if {"node", "completion"} & {word.lower() for word in commands.called[:2]}:
        from cluster.runtime.options import add_arguments

        add_arguments(parser)
        parser.set_defaults(partitions=None)


def _add_profile_option(parser: Parser, default: str | None, default_text: str) -> None:
    parser.add_argument(
        "--profile",
        choices=("local", "demo", "interactive", "lan"),
        default=default,
        help="Timing profile: local detects failures quickly, lan has longer timeouts for real networks, "
        f"and demo and interactive also remove a crashed node from the ring after 8 and 20 seconds (default: {default_text})",
    )


def _add_cluster_options(parser: Parser) -> None:
    parser.add_argument(
        "--architecture",
        choices=ARCHITECTURES,
        default="masterless",
        metavar="NAME",
        help=ARCHITECTURE_HELP,
    )
    add_replicas_option(parser)


def demo_command(args: argparse.Namespace) -> ExitStatus:
    """Run the demo, and report the result of its script if it has one."""
    if not (args.inject or args.tour):
        return _run_demo(args, open_log(args), None)
    from masterless.cli.commands.demo_script import print_script_result, script_from_args

    script = script_from_args(args)
    log = open_log(args)
    status = _run_demo(args, log, script)
    print_script_result(script, make_line_printer(log, ignore_closed_pipe=True), text_glyphs(args))
    return status or script.exit_status


def _run_demo(
    args: argparse.Namespace, log: LogFile | None, script: DemoScript | None
) -> ExitStatus:
    """Run the demo in the dashboard. With `--plain`, print lines of text instead. Text is also the
    fallback if there is no terminal and `--serve` wasn't given.
    """
    from cluster.lab.lab_facts import LabError
    from cluster.lab.options import DemoOptions
    from cluster.lab.processes import new_fork_server

    seed = args.seed if args.seed is not None else fresh_seed()
    options = DemoOptions(
        nodes=args.nodes,
        profile=args.profile or "demo",
        seed=seed,
        architecture=args.architecture,
        replicas=replicas_from_args(args, args.nodes),
        partitions=args.partitions or 0,
    )
    with exit_on_error(EXIT_FAILURE, LabError):
        page = create_browser_page(args, "demo", allow_faults=True, is_demo=True)
        if page is None and (args.plain or not is_ansi_terminal()):
            from masterless.cli.commands.plain import run_text_demo

            is_timed = args.lasting is not None or script is not None
            print_line = make_line_printer(log, ignore_closed_pipe=is_timed)
            tour = None
            if args.tour:
                from masterless.cli.text.tour import TourText

                options = options.for_dashboard(args.profile)
                tour = TourText(print_streaming_line, text_glyphs(args))
            return run_async(
                run_text_demo(
                    options,
                    print_line,
                    args.lasting,
                    script,
                    log=log,
                    tour=tour,
                    glyphs=text_glyphs(args),
                )
            )
        # Fork before Textual is imported, so that the nodes don't inherit it.
        server = new_fork_server(inherit_modules=True) if is_ansi_terminal() else None
        from masterless.cli.launcher import DemoLauncher

        teaching = None
        if page is None and not (args.lasting or script) and "load_teaching" in args:
            teaching = args.load_teaching().TalkAndTutorial(args.load_beam_adapter)
        launcher = DemoLauncher(
            options=options,
            appearance=appearance_from_args(args),
            teaching=teaching,
            profile=args.profile,
            duration_s=None if script else args.lasting,
            script=script,
            page=page,
            on_view=log.log_new_events if log else None,
            server=server,
        )
        return launcher.run()


def fresh_seed() -> int:
    """Return a random seed that is short enough to type when repeating a run."""
    return int.from_bytes(os.urandom(3), "big")


def up_command(args: argparse.Namespace) -> ExitStatus:
    """Start a local cluster, and run it until it is interrupted."""
    from cluster.lab.demo import UpCommand, UpOptions, restart_command
    from cluster.lab.lab_facts import LabError
    from cluster.observe.sources.own_clusters import ClusterListing
    from cluster.runtime.background_writer import BackgroundWriter, stream_writer
    from cluster.runtime.clock import now
    from cluster.runtime.node_log import BoundedLogFile, format_log_line

    options = UpOptions(
        nodes=args.nodes,
        profile=args.profile,
        data=args.data,
        cluster=args.cluster,
        allow_faults=args.allow_faults,
        exit_on_eof=args.exit_on_eof,
        json=args.json,
        seed=args.seed,
        architecture=args.architecture,
        log=os.path.abspath(args.log) if args.log else "",
        rooms=os.path.abspath(args.rooms) if args.rooms else "",
        replicas=replicas_from_args(args, args.nodes),
    )
    file = BoundedLogFile(args.log) if args.log else None
    logs_to_standard_error = file is not None and file.is_standard_error
    log = None if file is None else BackgroundWriter(file.write)
    warnings = stream_writer(sys.stderr)

    def write_log(message: str) -> None:
        if log is not None:
            log.write(format_log_line(now(), "up", message))

    def report(message: str) -> None:
        if not logs_to_standard_error:
            warnings.write(replace_control_chars(message))
        write_log(message)

    listing = ClusterListing("up", restart_command=restart_command())
    try:
        return run_async(UpCommand(options, print_streaming_line, report, listing.on_fact).run())
    except LabError as error:
        if not logs_to_standard_error:
            write_log(str(error))
        raise CommandError(str(error), EXIT_FAILURE) from None
    finally:
        listing.close()
        write_log("stopped all nodes and exited")


def node_command(args: argparse.Namespace) -> ExitStatus:
    """Run one node in the foreground, like `python -m cluster`."""
    from cluster.__main__ import run_node
    from cluster.runtime.options import options_from_args
    from masterless.cli.default_address import partitions_of_own_cluster

    if args.partitions is None and args.join:
        args.partitions = partitions_of_own_cluster(args.join, args.cluster)
    return run_node(options_from_args(args))
