"""The `sim` command, which shows a simulated cluster in the dashboard or tests it under faults
(`--check`).
"""

from __future__ import annotations

import argparse
import re
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from cluster.observe.view.screen_names import TABS_BY_NAME
from cluster.util.errors import ExitStatus
from cluster.util.output_files import HISTORY, SHIVIZ_LOG
from masterless.cli.argument_types import (
    parse_output_directory,
    parse_output_of_kind,
    parse_whole_number,
)
from masterless.cli.commands.sim_files import OutputFiles
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, OptionError, exit_on_error
from masterless.cli.options import (
    APPEARANCE_OPTIONS,
    ARCHITECTURE_HELP,
    ARCHITECTURES,
    JSON_HELP,
    add_appearance_options,
    add_duration_option,
    add_partitions_option,
    add_replicas_option,
    add_serve_options,
    appearance_from_args,
    create_browser_page,
    replicas_from_args,
    serve_errors_as_command_errors,
)
from masterless.cli.output import warn
from masterless.cli.parser import Commands, Parser
from tui.terminal import is_ansi_terminal

if TYPE_CHECKING:
    from cluster.sim.interactive.commands import Setup
    from cluster.sim.interactive.links import ReplayLink
    from cluster.sim.trial import TrialSpec
    from tui.web.dashboard_page import DashboardPage

SCHEDULES: Final = (
    "calm",
    "kills",
    "pauses",
    "partitions",
    "lossy",
    "disks",
    "clocks",
    "churn",
    "swizzle",
    "hell",
    "vanish",
    "multiply",
    "forget",
    "stuck",
    "twins",
    "outage",
    "lost",
    "steps",
    "hangs",
    "voters",
    "repeats",
    "restarts",
    "copies",
    "stops",
)
"""Copy of `cluster.sim.options.FaultProfile`, which is too slow to import for `--help`."""
NODES: Final = (3, 1_000)
ROOMS_MAX: Final = 1_000
NODES_SHOWN: Final = 5
"""Default number of nodes in an interactive simulation."""
ROOMS_SHOWN: Final = 8
FULL_WORKLOAD_NODES_MAX: Final = 40
"""Largest cluster that gets rooms and the demo key by default. A change would alter seeded runs."""
LARGE: Final = 100
"""As in `cluster.sim.interactive.session`."""
SEEDS_MAX: Final = 1_000_000
ENDS: Final = """\
A simulation is deterministic: the same seed and options produce exactly the same run. To verify this,
--check runs each seed a second time in a process with a different Python hash seed. The exit status is 1
if an invariant is violated or the two runs differ.
Five fault schedules reproduce the conditions of bug reports about the Elixir process registries Horde and Swarm:
vanish (processes disappear after a network split), multiply (a process is duplicated as nodes are
removed), forget (state is lost after a network split or a node failure), stuck (the registry stops
synchronizing after many crashes) and twins (two copies of a process keep running after a network split)."""
OPTION_GROUPS: Final = {
    "cluster": ("--nodes", "--architecture", "--replicas", "--partitions", "--rooms"),
    "simulation": ("--faults", "--seed", "--for"),
    "watch": ("--speed", "--serve", "--host"),
    "record": ("--record", "--inject"),
    "check": ("--check", "--seeds", "--jobs", "--episodes", "--once", "--no-shrink"),
    "output of --check": ("--json", "--history", "--elle", "--shiviz"),
    "appearance": APPEARANCE_OPTIONS,
}


def add_sim_command(commands: Commands) -> None:
    command = commands.add(
        "sim", sim_command, "Run a simulated cluster in the dashboard, or test it under faults"
    )
    command.epilog = ENDS
    command.reserve_failure_status(lambda args: args.check)
    add = command.add_argument
    add(
        "link",
        nargs="?",
        metavar="LINK",
        help="Link from the Share button of the site, or its part from the #. The simulation repeats that run",
    )
    command.add_flag(
        "--check", "Run the simulation without the dashboard and verify its invariants"
    )
    add(
        "--seed",
        type=parse_seed,
        metavar="SEED",
        help="Random seed of the simulation (default: random)",
    )
    add(
        "--seeds",
        type=parse_seed_range,
        metavar="A..B",
        help="Run every seed from A to B and print a summary (requires --check)",
    )
    add(
        "--nodes",
        type=parse_cluster_size,
        metavar="N",
        help="Number of nodes, from 3 to 1000 (default: 5, or a random number from 5 to 9 with --check)",
    )
    add(
        "--rooms",
        type=parse_room_count,
        metavar="N",
        help="Number of rooms (stateful actors) to open (default: 8, or a random number up to 60 with --check)",
    )
    add(
        "--faults",
        choices=SCHEDULES,
        metavar="NAME",
        help=f"Fault schedule: {', '.join(SCHEDULES)} (default: calm, or hell with --check)",
    )
    add_duration_option(
        command,
        "Duration of the fault schedule or the recording, in simulated seconds (default: 600, or 60 with --check or --record)",
    )
    add(
        "--speed",
        type=parse_speed,
        default=1.0,
        metavar="FACTOR",
        help="Simulation speed relative to real time, from 0.1 to 100 (default: 1)",
    )
    add("--architecture", choices=ARCHITECTURES, metavar="NAME", help=ARCHITECTURE_HELP)
    add_replicas_option(command)
    add_partitions_option(command)
    add_serve_options(command)
    add(
        "--record",
        type=Path,
        metavar="FILE.rec",
        help="Record the simulation to a new file instead of opening the dashboard",
    )
    add(
        "--inject",
        action="append",
        nargs="+",
        metavar=("SECOND", "FAULT"),
        help="Inject a fault at the given second of the recording. Requires --record, and can be repeated. "
        "Examples: '5 kill n3', '9 start n3', '5 split n1,n2', '15 heal', '5 lose 20%%', '5 slow n1 200ms'",
    )
    add(
        "--episodes",
        type=parse_fault_episode_numbers,
        metavar="I,J",
        help="Inject only the faults with these episode numbers, or 'none' (requires --check; default: all)",
    )
    command.add_flag("--once", "Run each seed only once, which skips the determinism check")
    add(
        "--jobs",
        type=parse_worker_count,
        default=0,
        metavar="N",
        help="Number of worker processes for --seeds (default: the number of CPUs)",
    )
    command.add_flag(
        "--no-shrink", "Do not search for a smaller set of faults that reproduces a failure"
    )
    command.add_flag("--json", f"{JSON_HELP} (requires --check)")
    _add_output_file_options(command)
    add_appearance_options(command)
    command.group_options(OPTION_GROUPS)
    command.usage = "%(prog)s [LINK] [OPTIONS]"
    limit = command.limit_options
    limit(["--once"], "with --check", lambda args: args.check)
    limit(["--no-shrink"], "to --check of one seed", lambda args: args.check and not args.seeds)
    limit(["--jobs"], "with --seeds", lambda args: args.seeds)
    limit(
        ["--speed", *APPEARANCE_OPTIONS],
        "without --check or --record",
        lambda args: not (args.check or args.record),
    )


def _add_output_file_options(command: Parser) -> None:
    for name, type_, metavar, text in (
        (
            "--history",
            partial(parse_output_of_kind, kind=HISTORY),
            "FILE",
            "Write the history of client operations to FILE",
        ),
        (
            "--elle",
            parse_output_directory,
            "DIR",
            "Write the history of client operations to DIR, in the format of Jepsen's elle-cli",
        ),
        (
            "--shiviz",
            partial(parse_output_of_kind, kind=SHIVIZ_LOG),
            "FILE",
            "Write the messages between nodes to FILE, in ShiViz log format",
        ),
    ):
        command.add_argument(name, type=type_, metavar=metavar, help=f"{text} (requires --check)")


def parse_seed(text: str) -> int:
    try:
        seed = int(text)
    except ValueError:
        seed = -(2**64)
    if not -(2**63) <= seed < 2**64:
        raise argparse.ArgumentTypeError(
            f"invalid seed {text!r}: must be a non-negative integer below 2^64"
        )
    return seed


def parse_seed_range(text: str) -> range:
    """Parse an inclusive range of seeds, written as A..B."""
    match = re.fullmatch(r"(\d{1,12})\.\.(\d{1,12})", text)
    if match is None or not 0 <= int(match[2]) - int(match[1]) < SEEDS_MAX:
        raise argparse.ArgumentTypeError(
            f"invalid seed range {text!r}: use FIRST..LAST, for example 1..200"
        )
    return range(int(match[1]), int(match[2]) + 1)


def parse_cluster_size(text: str) -> int:
    """Parse the number of simulated nodes."""
    least, most = NODES
    return parse_whole_number(
        text, least, most, "number of nodes", f"a whole number from {least} to {most}"
    )


def parse_room_count(text: str) -> int:
    """Parse the number of simulated rooms."""
    return parse_whole_number(text, 0, ROOMS_MAX, "number of rooms", f"between 0 and {ROOMS_MAX:,}")


def parse_speed(text: str) -> float:
    """Parse the simulation speed, in simulated seconds per real second."""
    if re.fullmatch(r"\d{1,3}(\.\d{1,3})?", text) is None or not 0.1 <= float(text) <= 100:
        raise argparse.ArgumentTypeError(f"invalid speed {text!r}: must be between 0.1 and 100")
    return float(text)


def parse_worker_count(text: str) -> int:
    """Parse the number of worker processes."""
    return parse_whole_number(text, 1, 256, "number of processes", "between 1 and 256")


def parse_fault_episode_numbers(text: str) -> tuple[int, ...]:
    """Parse a comma-separated list of numbers that select a simulation's fault episodes. `none`
    gives an empty tuple.
    """
    if text == "none":
        return ()
    if re.fullmatch(r"\d{1,6}(,\d{1,6})*", text) is None:
        raise argparse.ArgumentTypeError(
            f"invalid episode list {text!r}: use comma-separated numbers such as 3,7, or 'none'"
        )
    return tuple(int(part) for part in text.split(","))


def sim_command(args: argparse.Namespace) -> ExitStatus:
    link = _parse_share_link(args)
    if not args.check:
        return watch_or_record_simulation(args, link)
    if args.record is not None or args.inject is not None or args.architecture is not None:
        message = "--check cannot be used with --record, --inject or --architecture"
        raise OptionError(message)
    if args.serve is not None or args.host is not None:
        raise OptionError("--check cannot be used with --serve or --host")
    if args.replicas is not None:
        message = "--check cannot be used with --replicas, because each seed chooses N, R and W"
        raise OptionError(message)
    if args.partitions is not None:
        message = "--check cannot be used with --partitions, because each seed chooses their number"
        raise OptionError(message)
    args.faults = args.faults or "hell"
    files = OutputFiles(args.history, args.elle, args.shiviz)
    if args.seeds is not None and (
        args.seed is not None or args.episodes is not None or any(files)
    ):
        message = "--seeds cannot be used with --seed, --episodes, --history, --elle or --shiviz"
        raise OptionError(message)
    if args.faults == "restarts" and any(files):
        message = "--faults restarts cannot be used with --history, --elle or --shiviz"
        raise OptionError(message)
    from masterless.cli.commands.sim_check import SimResultPrinter, all_seeds_pass, seed_passes

    output = SimResultPrinter(json=args.json, prog=args.prog)
    if args.seeds is not None:
        orders = [_build_trial_spec(args, seed) for seed in args.seeds]
        passed = all_seeds_pass(output, orders, jobs=args.jobs, check_determinism=not args.once)
        return EXIT_OK if passed else EXIT_FAILURE
    from masterless.cli.commands.run import fresh_seed

    order = _build_trial_spec(args, args.seed if args.seed is not None else fresh_seed())
    passed = seed_passes(
        output, order, check_determinism=not args.once, shrink=not args.no_shrink, files=files
    )
    return EXIT_OK if passed else EXIT_FAILURE


def _parse_share_link(args: argparse.Namespace) -> ReplayLink | None:
    if getattr(args, "link", None) is None:
        return None
    from cluster.sim.interactive.links import (
        MAY_DIFFER,
        ReplayLinkError,
        parse_link,
        replay_notice_text,
        simulator_fingerprint,
    )

    cluster_options = ("nodes", "architecture", "replicas", "partitions", "rooms")
    options = (*cluster_options, "seed", "faults", "lasting", "record")
    if args.check or any(getattr(args, name) is not None for name in options):
        message = "a link defines the whole simulation. Use only --speed, --serve and the display options with it."
        raise OptionError(message)
    try:
        link = parse_link(args.link, TABS_BY_NAME)
    except ReplayLinkError as error:
        raise OptionError(f"invalid link: {error}") from None
    if link.lesson:
        message = f"sim cannot open a link to a lesson. Run `{args.prog} learn --list` to see the lessons."
        raise OptionError(message)
    if replay_notice_text(link, simulator_fingerprint()) is MAY_DIFFER:
        warn(MAY_DIFFER)  # In the dashboard, another notice can replace this one at once.
    return link


def watch_or_record_simulation(
    args: argparse.Namespace, link: ReplayLink | None = None
) -> ExitStatus:
    is_check = args.seeds is not None or args.episodes is not None or args.json
    if is_check or any((args.history, args.elle, args.shiviz)):
        raise OptionError(
            "--seeds, --episodes, --json, --history, --elle and --shiviz require --check"
        )
    recorded: Path | None = args.record
    if recorded is None and args.inject is not None:
        raise OptionError("--inject requires --record FILE.rec")
    if recorded is not None and args.serve is not None:
        raise OptionError("--record cannot be used with --serve")
    page = create_browser_page(args, "sim", allow_faults=True, simulated=True)
    if recorded is None and page is None and not is_ansi_terminal():
        message = (
            "the dashboard requires a terminal. To run without one, use --record FILE.rec or "
            "--check."
        )
        raise OptionError(message)
    if recorded is None:
        return _watch_simulations(args, link, page)
    from masterless.cli.commands.sim_recording import parse_fault_plan, record_simulation

    setup = _setup_from_args(args)
    plan = parse_fault_plan(args.inject, setup.duration_us)
    return record_simulation(setup, recorded, setup.duration_us, plan, args.prog)


def _setup_from_args(args: argparse.Namespace) -> Setup:
    from msgspec.structs import replace

    from cluster.sim.interactive.commands import Setup
    from masterless.cli.commands.run import fresh_seed

    is_watched = args.record is None
    nodes = args.nodes or NODES_SHOWN
    has_full_workload = nodes <= FULL_WORKLOAD_NODES_MAX
    rooms = args.rooms if args.rooms is not None else ROOMS_SHOWN if has_full_workload else 0
    setup = Setup(
        seed=args.seed if args.seed is not None else fresh_seed(),
        nodes=nodes,
        faults=args.faults or "calm",
        duration_us=int((args.lasting or (600.0 if is_watched else 60.0)) * 1_000_000),
        rooms=rooms,
        architecture=args.architecture or "masterless",
        profile="interactive" if is_watched and nodes < LARGE else None,
        replicas=replicas_from_args(args, nodes) or 3,
        partitions=args.partitions or 0,
        background_writes=has_full_workload,
    )
    if not is_watched:
        return setup
    partitions = args.partitions or setup.dashboard_partitions
    return replace(setup, partitions=partitions, rotate_writes=True)


def _watch_simulations(
    args: argparse.Namespace, link: ReplayLink | None, page: DashboardPage | None
) -> ExitStatus:
    """Show the simulation of the options or the link, and then each one that `:reset` requests."""
    from tui.app import run_sim
    from tui.dashboard.reset import NextCluster
    from tui.dashboard.simulated_source import SimError

    setup = _setup_from_args(args) if link is None else link.setup
    appearance = appearance_from_args(args)
    after_reset: NextCluster | None = None
    smallest, largest = NODES
    while True:
        with exit_on_error(EXIT_FAILURE, SimError), serve_errors_as_command_errors():
            result = run_sim(
                setup,
                args.speed,
                None,
                page,
                appearance,
                link,
                reset_node_counts=range(max(smallest, args.replicas or 0), largest + 1),
                after_reset=after_reset,
            )
        if not isinstance(result, NextCluster):
            return result
        args.architecture, args.nodes = result.shape.architecture, result.shape.nodes
        if args.architecture != "masterless":
            args.replicas = None
        if _setup_from_args(args).effective_architecture != args.architecture:
            args.faults = None  # The schedule would overrule the user's choice.
        setup, appearance = _setup_from_args(args), result.appearance
        link, after_reset = None, result


def _build_trial_spec(args: argparse.Namespace, seed: int) -> TrialSpec:
    from cluster.sim.trial import TrialSpec as Order

    lasting_us = int((args.lasting or 60.0) * 1_000_000)
    return Order(seed, args.faults, lasting_us, args.nodes, args.episodes, args.rooms)
