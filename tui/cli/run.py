"""The commands that start nodes: `demo`, `up`, `node`, and `maelstrom` for a node under Maelstrom."""

from __future__ import annotations

import argparse
import gc
import os

from tui.cli.argument_types import milliseconds, node_count, seconds
from tui.cli.errors import NOT_FINE, CommandError
from tui.cli.options import (
    ARCHITECTURES,
    add_appearance,
    add_log,
    add_serve,
    appearance_of,
    log_of,
    page_of,
    say_and,
    served,
)
from tui.cli.output import stream, warn
from tui.cli.parser import Commands, Parser, run_async
from tui.terminal import can_draw


def add(words: Commands) -> None:
    word = words.add(
        "demo", demo, "five real nodes, a quiz show, a dashboard and keys to hurt them"
    )
    word.add_argument("--nodes", type=node_count, default=5, metavar="N", help="how many (5)")
    _add_profile(word)
    _add_architecture(word)
    word.add_argument("--seed", type=int, metavar="S", help="choose the quiz's answers")
    add_serve(word)
    add_appearance(word)
    word.add_argument("--plain", action="store_true", help="lines of text instead of a dashboard")
    word.add_argument("--for", type=seconds, dest="lasting", metavar="SECONDS", help="then stop")
    add_log(word)

    word = words.add("up", up, "nodes without a dashboard, until Ctrl-C")
    word.add_argument(
        "nodes", nargs="?", type=node_count, default=5, metavar="N", help="how many (5)"
    )
    word.add_argument("--data", default="", metavar="DIR", help="keep the disks there")
    _add_profile(word)
    _add_architecture(word)
    word.add_argument("--cluster", default="", metavar="NAME", help="the cluster's name")
    word.add_argument("--seed", type=int, metavar="S", help="seed of what nodes choose at random")
    word.add_argument("--json", action="store_true", help="one JSON line a node")
    word.add_argument("--allow-faults", action="store_true", help="obey the fault command")
    word.add_argument("--stdin-guard", action="store_true", help="stop when standard input ends")
    word.add_argument(
        "--rooms", default="", metavar="FILE", help="your own kinds of rooms, in Python"
    )
    add_log(word)

    word = words.add("node", node, "one node, for a real host")
    if {"node", "completion"} & set(words.called[:2]):  # its arguments need the cluster's defaults
        from cluster.__main__ import add_arguments

        add_arguments(word)


def _add_profile(word: Parser) -> None:
    word.add_argument("--profile", choices=("demo", "lan"), default="demo", help="timing (demo)")


def _add_architecture(word: Parser) -> None:
    text = f"who decides: {', '.join(ARCHITECTURES)} (masterless)"
    word.add_argument(
        "--architecture", choices=ARCHITECTURES, default="masterless", metavar="NAME", help=text
    )


def demo(args: argparse.Namespace) -> int:
    """A dashboard; lines of text where that was asked for or nobody could see a dashboard."""
    from cluster.lab.lab_facts import LabError
    from cluster.lab.options import DemoOptions

    seed = args.seed if args.seed is not None else fresh_seed()
    options = DemoOptions(
        nodes=args.nodes, profile=args.profile, seed=seed, architecture=args.architecture
    )
    log = log_of(args)
    try:
        page = page_of(args, "demo", acts=True)
        if page is None and (args.plain or not can_draw()):
            from tui.cli.live_text import follow_demo

            ends = args.lasting is not None
            return run_async(follow_demo(options, say_and(log, ends=ends), args.lasting))
        gc.set_threshold(200_000)  # until all is imported, and `calm_collector` sets its own
        appearance = appearance_of(args)
        from tui.app import run_demo as run_dashboard

        with served():
            return run_dashboard(
                options,
                args.lasting,
                page,
                appearance,
                on_view=log.observe if log else None,
            )
    except LabError as error:
        raise CommandError(str(error), NOT_FINE) from None


def fresh_seed() -> int:
    """Different in every run, and printed, so that a run can be repeated."""
    return int.from_bytes(os.urandom(3), "big")


def up(args: argparse.Namespace) -> int:
    from cluster.lab.demo import UpCommand, UpOptions
    from cluster.lab.lab_facts import LabError
    from cluster.runtime.clock import now
    from cluster.runtime.node_log import LineFile, log_line

    options = UpOptions(
        nodes=args.nodes,
        profile=args.profile,
        data=args.data,
        cluster=args.cluster,
        allow_faults=args.allow_faults,
        stdin_guard=args.stdin_guard,
        json=args.json,
        seed=args.seed,
        architecture=args.architecture,
        log=os.path.abspath(args.log) if args.log else "",
        rooms=os.path.abspath(args.rooms) if args.rooms else "",
    )
    file = LineFile(args.log) if args.log else None

    def note(sentence: str) -> None:
        if file is not None:
            file.write(log_line(now(), "up", sentence))

    def tell(sentence: str) -> None:
        warn(sentence)
        note(sentence)

    try:
        return run_async(UpCommand(options, stream, tell).run())
    except LabError as error:
        note(str(error))
        raise CommandError(str(error), NOT_FINE) from None
    finally:
        note("ended, and its nodes with it")


def node(args: argparse.Namespace) -> int:
    """The same as `python -m cluster`."""
    from cluster.__main__ import options_from, run_node

    return run_node(options_from(args))


# --- a node under Maelstrom, which speaks lines of JSON on standard input and output --------------

WORKLOADS = ("echo", "unique-ids", "broadcast", "g-set", "g-counter", "pn-counter")


def add_maelstrom(words: Commands) -> None:
    word = words.add("maelstrom", maelstrom, "a node that speaks Maelstrom's protocol")
    word.add_argument("workload", choices=WORKLOADS, help="what `read` and `add` mean")
    word.add_argument(
        "--flush",
        type=milliseconds,
        default=20,
        metavar="MS",
        help="a link carries broadcasts at most this often (20)",
    )
    word.add_argument(
        "--topology",
        choices=("own", "given"),
        default="own",
        help="broadcast along our own tree, or along the links that Maelstrom gives (own)",
    )


def maelstrom(args: argparse.Namespace) -> int:
    from cluster.runtime.maelstrom import serve

    return serve(args.workload, flush_ms=args.flush, follow_topology=args.topology == "given")
