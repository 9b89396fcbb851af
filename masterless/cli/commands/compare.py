"""The `compare` and `pair` commands.

`compare` runs several architectures under the same faults and workload, and exits with status 1 if
one of them violates its guarantees. `pair` runs an experiment that compares a design mistake with
its fix, and exits with status 1 if an expected result isn't confirmed.
"""

from __future__ import annotations

import argparse
import json
import shutil
import sys
from typing import TYPE_CHECKING, Final, NamedTuple

from cluster.experiments import PAIR_NAMES
from cluster.util.errors import ExitStatus
from masterless.cli.appearance_names import THEMES
from masterless.cli.argument_types import parse_export_file
from masterless.cli.commands.sim import parse_worker_count
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_OK,
    EXIT_USAGE,
    CommandError,
    OptionError,
    exit_on_error,
)
from masterless.cli.interrupts import interrupt_on_termination
from masterless.cli.options import ARCHITECTURES, JSON_HELP, add_duration_option
from masterless.cli.output import print_result, warn
from masterless.cli.parser import Commands, Parser, run_async
from masterless.cli.progress import ProgressBar

if TYPE_CHECKING:
    from cluster.config import ArchitectureName
    from cluster.experiments.compare.results import Comparison, ScheduleName
    from cluster.experiments.pairs.model import ExperimentRecord


SCHEDULES: Final = ("kill-one", "kill-master", "pause-master", "split-2-3", "grow-5-to-6", "churn")
"""Copy of the schedule names in `cluster.experiments.compare.results`, which is too slow to import
for `--help`.
"""
SEED: Final = 1
"""Default seed. It is fixed so that a presentation shows the same results every time."""
JOBS: Final = 2
DEFAULT_WIDTH: Final = 118
"""Output width in columns when standard output is not a terminal."""
COMPARE_EPILOG: Final = """\
Simulated results are deterministic for a given schedule, seed and duration. The exit status is 1 if the
majority or masterless architecture loses an acknowledged write or violates another guarantee.
"""


_SEED_HELP: Final = f"Random seed of the simulation (default: {SEED})"


def add_compare_command(commands: Commands) -> None:
    command = commands.add(
        "compare",
        compare_command,
        "Compare five cluster architectures under the same faults and workload",
    )
    command.epilog = COMPARE_EPILOG
    command.reserve_failure_status()
    add = command.add_argument
    add(
        "--faults",
        choices=SCHEDULES,
        metavar="NAME",
        help=f"Fault schedule to run: {', '.join(SCHEDULES)} (default: all)",
    )
    add(
        "--architecture",
        nargs="+",
        choices=ARCHITECTURES,
        default=ARCHITECTURES,
        metavar="NAME",
        help=f"Architectures to compare: {', '.join(ARCHITECTURES)} (default: all)",
    )
    add("--seed", type=parse_seed, default=SEED, metavar="SEED", help=_SEED_HELP)
    add_duration_option(
        command,
        "Duration of the client workload in seconds, at least 14 (default: 18, or 32 for the churn schedule)",
    )
    add(
        "--jobs",
        type=parse_worker_count,
        default=JOBS,
        metavar="N",
        help=f"Number of simulations to run in parallel (default: {JOBS})",
    )
    command.add_flag(
        "--real",
        "Use real node processes instead of the simulator, and run the schedules one at a time",
    )
    command.limit_options(["--jobs"], "without --real", lambda args: not args.real)
    command.add_flag("--json", JSON_HELP)
    _add_export_options(command)


def _add_export_options(command: Parser) -> None:
    command.add_argument(
        "--export",
        type=_parse_export_path,
        metavar="FILE",
        help="Also save the results as an image (.svg) or a web page (.html)",
    )
    command.add_argument(
        "--theme",
        choices=THEMES,
        metavar="NAME",
        help=f"Colour theme for --export: {', '.join(THEMES)} (default: dark)",
    )


def _parse_export_path(text: str) -> str:
    if not text.lower().endswith((".svg", ".html")):
        raise argparse.ArgumentTypeError(
            f"unsupported file type {text!r}: the file name must end in .svg or .html"
        )
    return parse_export_file(text)


def _check_theme_option(args: argparse.Namespace) -> None:
    if args.export is None and args.theme is not None:
        raise OptionError("--theme requires --export FILE")


def compare_command(args: argparse.Namespace) -> ExitStatus:
    _check_theme_option(args)
    schedules: tuple[ScheduleName, ...] = (args.faults,) if args.faults else SCHEDULES
    names: list[ArchitectureName] = [a for a in ARCHITECTURES if a in args.architecture]
    request = _ComparisonRequest(schedules, names, args.seed, _parse_duration_us(args))
    output = _ComparisonOutput(ProgressBar("s" if args.real else "runs"), json=args.json)
    try:
        if args.real:
            run_async(_run_on_real_nodes(request, output))
        else:
            _run_simulated(request, output, args.jobs)
    finally:
        output.bar.clear()
    if args.export is not None:
        from masterless.cli.commands.picture_export import export_comparisons

        export_comparisons(output.comparisons, args)
    return output.print_summary()


class _ComparisonRequest(NamedTuple):
    schedules: tuple[ScheduleName, ...]
    names: list[ArchitectureName]
    seed: int
    lasting_us: int


def _run_simulated(request: _ComparisonRequest, output: _ComparisonOutput, jobs: int) -> None:
    from cluster.experiments.compare.simulated import compare_all
    from cluster.sim.workers import WorkerDiedError

    schedules, names, seed, lasting_us = request
    try:
        for comparison in compare_all(schedules, seed, names, output.bar.show, lasting_us, jobs):
            output.print_comparison(comparison)
    except WorkerDiedError as error:
        message = "a simulation worker crashed; see its error above"
        raise CommandError(message, EXIT_FAILURE) from error


async def _run_on_real_nodes(request: _ComparisonRequest, output: _ComparisonOutput) -> ExitStatus:
    from contextlib import aclosing

    from cluster.experiments.compare.real import compare_on_real_processes
    from cluster.lab.lab_facts import LabError

    interrupt_on_termination()
    schedules, names, seed, lasting_us = request
    rows = compare_on_real_processes(schedules, seed, names, output.bar.show, lasting_us)
    with exit_on_error(EXIT_FAILURE, LabError):
        async with aclosing(rows):
            async for comparison in rows:
                output.print_comparison(comparison)
    return EXIT_OK


class _ComparisonOutput:
    """Prints each comparison as soon as it completes, and a summary at the end."""

    def __init__(self, bar: ProgressBar, *, json: bool) -> None:
        self.bar = bar
        self._json = json
        self.comparisons: list[Comparison] = []

    def print_comparison(self, comparison: Comparison) -> None:
        from masterless.cli.text.compare import comparison_text

        self.bar.clear()
        if not self._json:
            print_result(
                [
                    *([""] if self.comparisons else []),
                    *comparison_text(comparison, self._output_width()),
                ]
            )
        self.comparisons.append(comparison)

    def _output_width(self) -> int:
        columns = shutil.get_terminal_size((DEFAULT_WIDTH, 36)).columns
        return columns if sys.stdout.isatty() else DEFAULT_WIDTH

    def print_summary(self) -> ExitStatus:
        """Print the legend or the JSON document, report any violations and return the exit status."""
        from masterless.cli.text.compare import comparisons_json, format_legend

        report = comparisons_json(self.comparisons)
        print_result(
            json.dumps(report, indent=2)
            if self._json
            else "\n" + format_legend(self._output_width())
        )
        for message in report["broken"]:
            warn(f"guarantee violated: {message}")
        return EXIT_OK if report["fine"] else EXIT_FAILURE


def _parse_duration_us(args: argparse.Namespace) -> int:
    """Return the value of `--for` in microseconds. Without the option, return 0, which selects each
    fault schedule's default duration.
    """
    from cluster.experiments.compare.schedules import plan_fault_schedule

    lasting_us = int((args.lasting or 0) * 1_000_000)
    with exit_on_error(EXIT_USAGE, ValueError):
        plan_fault_schedule("kill-one", args.seed, lasting_us)
    return lasting_us


ALL_PAIRS: Final = "all"
PAIR_EPILOG: Final = """\
Each experiment runs the real node code in the simulator, so the same seed always produces the same results.
The exit status is 1 if the measurements do not confirm an expected result.
"""


def add_pair_command(commands: Commands) -> None:
    command = commands.add(
        "pair", pair_command, "Run an experiment that compares a design mistake with its fix"
    )
    command.epilog = PAIR_EPILOG
    command.reserve_failure_status()
    names = ", ".join(PAIR_NAMES)
    command.add_argument(
        "name",
        nargs="?",
        choices=(*PAIR_NAMES, ALL_PAIRS),
        metavar="NAME",
        help=f"Experiment to run: {names}, or {ALL_PAIRS} (default: list the experiments)",
    )
    command.add_argument("--seed", type=parse_seed, default=SEED, metavar="SEED", help=_SEED_HELP)
    command.limit_options(["--seed"], "with the name of an experiment", lambda args: args.name)
    command.add_flag("--json", JSON_HELP)
    _add_export_options(command)


def parse_seed(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 12):
        raise argparse.ArgumentTypeError(f"invalid seed {text!r}: must be a non-negative integer")
    return int(text)


def pair_command(args: argparse.Namespace) -> ExitStatus:
    from cluster.experiments.pairs.model import PAIRS, run_experiment
    from cluster.sim.cluster import NotReachedError
    from cluster.sim.workers import reduce_gc_frequency
    from masterless.cli.commands.sim_check import SimResultPrinter
    from masterless.cli.text.compare import (
        experiments_json,
        format_experiment,
        format_experiment_list,
    )

    _check_theme_option(args)
    if args.name is None and args.export is not None:
        raise OptionError("--export requires the name of an experiment, or 'all'")
    if args.name is None:
        rows = list(PAIRS.values())
        entries = [{"name": p.name, "number": p.number, "dont": p.dont, "do": p.do} for p in rows]
        return print_result(
            json.dumps({"pairs": entries}, indent=2) if args.json else format_experiment_list(rows)
        )
    reduce_gc_frequency()
    output = SimResultPrinter(json=args.json, prog=args.prog)
    records: list[ExperimentRecord] = []
    for name in PAIR_NAMES if args.name == ALL_PAIRS else (args.name,):
        try:
            record = run_experiment(
                name, args.seed, lambda line, n=name: output.print_progress(f"{n}: {line}")
            )
        except NotReachedError as error:
            message = f"experiment {name} failed to run with seed {args.seed}: {error}"
            raise CommandError(message, EXIT_FAILURE) from error
        if not args.json:
            output.print_lines(*([""] if records else []), *format_experiment(record))
        records.append(record)
    if args.export is not None:
        from masterless.cli.commands.picture_export import export_design_experiments

        export_design_experiments(records, args)
    output.print_json(experiments_json(records))
    return EXIT_OK if all(record.passed for record in records) else EXIT_FAILURE
