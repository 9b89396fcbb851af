"""The `maelstrom` command, whose node exchanges JSON lines on standard input and output."""

from __future__ import annotations

import argparse

from cluster.util.errors import ExitStatus
from masterless.cli.argument_types import parse_milliseconds
from masterless.cli.parser import Commands

WORKLOADS = ("echo", "unique-ids", "broadcast", "g-set", "g-counter", "pn-counter")


def add_maelstrom_command(commands: Commands) -> None:
    parser = commands.add(
        "maelstrom", maelstrom_command, "Run a node under Jepsen's Maelstrom test harness"
    )
    parser.add_argument("workload", choices=WORKLOADS, help="Maelstrom workload to serve")
    parser.add_argument(
        "--flush",
        type=parse_milliseconds,
        default=20,
        metavar="MS",
        help="Minimum interval between broadcast batches to one peer, in milliseconds (default: 20)",
    )
    parser.add_argument(
        "--topology",
        choices=("own", "given"),
        default="own",
        help="Broadcast topology: 'own' builds a spanning tree, and 'given' uses the topology that Maelstrom supplies (default: own)",
    )


def maelstrom_command(args: argparse.Namespace) -> ExitStatus:
    from masterless.maelstrom.stdio import serve

    return serve(args.workload, flush_ms=args.flush, follow_topology=args.topology == "given")
