"""The commands `compare` (architectures under the same faults and load) and `pair` (a don't and its do).

Both play worlds, count, and exit with 1 when a promise was broken: by an architecture that promises to
lose nothing, or a claim of a pair that did not hold.
"""

from __future__ import annotations

import argparse
import json
import shutil
import sys
from typing import TYPE_CHECKING, Final, NamedTuple

from cluster.experiments import PAIR_NAMES
from tui.cli.argument_types import new_file, seconds
from tui.cli.errors import FINE, NOT_FINE, WRONG_CALL, CommandError
from tui.cli.interrupts import end_politely
from tui.cli.options import ARCHITECTURES, JSON_HELP, THEMES
from tui.cli.output import show, warn
from tui.cli.parser import Commands, Parser, run_async
from tui.cli.progress import ProgressBar
from tui.cli.sim import jobs

if TYPE_CHECKING:
    from cluster.config import ArchitectureName
    from cluster.experiments.compare_record import Comparison, ScheduleName
    from cluster.experiments.pair_record import PairRecord


SCHEDULES: Final = ("kill-one", "kill-master", "pause-master", "split-2-3", "grow-5-to-6", "churn")
"""As `cluster.experiments.compare_record` has them, which `--help` has no time to import."""
SEED: Final = 1
"""Played when none is named: what is shown to an audience should be the same every time."""
JOBS: Final = 2
PAPER: Final = 118
"""Columns where there is no terminal to ask."""
ENDS: Final = """\
Simulated results are deterministic for a given schedule, seed and duration. The exit status is 1 if the
majority or masterless architecture loses an acknowledged write or violates another guarantee.
"""


_SEED_HELP: Final = f"Random seed of the simulation (default: {SEED})"


def add(words: Commands) -> None:
    word = words.add(
        "compare", compare, "Compare five cluster architectures under the same faults and workload"
    )
    word.epilog = ENDS
    add = word.add_argument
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
    add("--seed", type=seed, default=SEED, metavar="SEED", help=_SEED_HELP)
    add(
        "--for",
        type=seconds,
        dest="lasting",
        metavar="SECONDS",
        help="Duration of the client workload in seconds, at least 14 (default: 18, or 32 for the churn schedule)",
    )
    add(
        "--jobs",
        type=jobs,
        default=JOBS,
        metavar="N",
        help=f"Number of simulations to run in parallel (default: {JOBS})",
    )
    add(
        "--real",
        action="store_true",
        help="Use real node processes instead of the simulator, and run the schedules one at a time",
    )
    add("--json", action="store_true", help=JSON_HELP)
    _add_export(word)


def _add_export(word: Parser) -> None:
    word.add_argument(
        "--export",
        type=_picture_file,
        metavar="FILE",
        help="Also save the results as an image (.svg) or a web page (.html)",
    )
    word.add_argument(
        "--theme",
        choices=THEMES,
        metavar="NAME",
        help=f"Colour theme for --export: {', '.join(THEMES)} (default: dark)",
    )


def _picture_file(text: str) -> str:
    if not text.lower().endswith((".svg", ".html")):
        raise argparse.ArgumentTypeError(
            f"{text!r} ends in neither .svg nor .html, which say what it becomes"
        )
    return new_file(text)


def _refuse_theme_alone(args: argparse.Namespace) -> None:
    if args.export is None and args.theme is not None:
        raise CommandError("--theme is for a file: add --export FILE", WRONG_CALL)


def compare(args: argparse.Namespace) -> int:
    _refuse_theme_alone(args)
    schedules: tuple[ScheduleName, ...] = (args.faults,) if args.faults else SCHEDULES
    names: list[ArchitectureName] = [a for a in ARCHITECTURES if a in args.architecture]
    wanted = _Wanted(schedules, names, args.seed, _lasting_us(args))
    output = _ComparisonOutput(ProgressBar("s" if args.real else "worlds"), json=args.json)
    try:
        if args.real:
            run_async(_on_processes(wanted, output))
        else:
            _simulated(wanted, output, args.jobs)
    finally:
        output.bar.clear()
    if args.export is not None:
        from tui.cli.picture_export import export_comparisons

        export_comparisons(output.found, args)
    return output.end()


class _Wanted(NamedTuple):
    schedules: tuple[ScheduleName, ...]
    names: list[ArchitectureName]
    seed: int
    lasting_us: int


def _simulated(wanted: _Wanted, output: _ComparisonOutput, jobs: int) -> None:
    from cluster.experiments.compare import compare_all
    from cluster.sim.workers import WorkerDiedError

    schedules, names, seed, lasting_us = wanted
    try:
        for each in compare_all(schedules, seed, names, output.bar.show, lasting_us, jobs):
            output.add(each)
    except WorkerDiedError as error:
        output.bar.clear()
        sentence = "a process that played a world died; its own message is above"
        raise CommandError(sentence, NOT_FINE) from error


async def _on_processes(wanted: _Wanted, output: _ComparisonOutput) -> int:
    from contextlib import aclosing

    from cluster.experiments.compare_real import compare_real
    from cluster.lab.lab_facts import LabError

    end_politely()
    schedules, names, seed, lasting_us = wanted
    rows = compare_real(schedules, seed, names, output.bar.show, lasting_us)
    try:
        async with aclosing(rows):
            async for each in rows:
                output.add(each)
    except LabError as error:
        output.bar.clear()
        raise CommandError(str(error), NOT_FINE) from error
    return FINE


class _ComparisonOutput:
    """Prints each comparison as soon as it is there, and what follows from all of them at the end."""

    def __init__(self, bar: ProgressBar, *, json: bool) -> None:
        self.bar = bar
        self._json = json
        self.found: list[Comparison] = []

    def add(self, found: Comparison) -> None:
        from tui.cli.compare_text import comparison_text

        self.bar.clear()
        if not self._json:
            show("\n".join([*([""] if self.found else []), *comparison_text(found, self._width())]))
        self.found.append(found)

    def _width(self) -> int:
        paper = shutil.get_terminal_size((PAPER, 36)).columns
        return paper if sys.stdout.isatty() else PAPER

    def end(self) -> int:
        """Print the whole answer; returns the exit code."""
        from tui.cli.compare_text import document, legend

        answer = document(self.found)
        show(json.dumps(answer, indent=2) if self._json else "\n" + legend(self._width()))
        for sentence in answer["broken"]:
            warn(f"broken: {sentence}")
        return FINE if answer["fine"] else NOT_FINE


def _lasting_us(args: argparse.Namespace) -> int:
    """The `--lasting` option in microseconds; 0: as long as each schedule needs."""
    from cluster.experiments.compare_schedules import plan

    lasting_us = int((args.lasting or 0) * 1_000_000)
    try:
        plan("kill-one", args.seed, lasting_us)
    except ValueError as error:
        raise CommandError(str(error), WRONG_CALL) from error
    return lasting_us


ALL_PAIRS: Final = "all"
PAIR_ENDS: Final = """\
Each experiment runs the real node code in the simulator, so the same seed always produces the same results.
The exit status is 1 if the measurements do not confirm an expected result.
"""


def add_pair(words: Commands) -> None:
    word = words.add("pair", pair, "Run an experiment that compares a design mistake with its fix")
    word.epilog = PAIR_ENDS
    names = ", ".join(PAIR_NAMES)
    word.add_argument(
        "name",
        nargs="?",
        choices=(*PAIR_NAMES, ALL_PAIRS),
        metavar="NAME",
        help=f"Experiment to run: {names}, or {ALL_PAIRS} (default: list the experiments)",
    )
    word.add_argument("--seed", type=seed, default=SEED, metavar="SEED", help=_SEED_HELP)
    word.add_argument("--json", action="store_true", help=JSON_HELP)
    _add_export(word)


def seed(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 12):
        raise argparse.ArgumentTypeError(f"{text!r} is not a seed; write a whole number")
    return int(text)


def pair(args: argparse.Namespace) -> int:
    from cluster.experiments.pair_record import PAIRS, play
    from cluster.sim.cluster import NotReachedError
    from cluster.sim.workers import collect_rarely
    from tui.cli.compare_text import listed, pair_document, pair_text
    from tui.cli.trials import TrialOutput

    _refuse_theme_alone(args)
    if args.name is None and args.export is not None:
        raise CommandError("--export draws what was played: name a pair, or all", WRONG_CALL)
    if args.name is None:
        rows = list(PAIRS.values())
        found = [{"name": p.name, "number": p.number, "dont": p.dont, "do": p.do} for p in rows]
        return show(json.dumps({"pairs": found}, indent=2) if args.json else listed(rows))
    collect_rarely()
    output = TrialOutput(json=args.json, prog=args.prog)
    records: list[PairRecord] = []
    for name in PAIR_NAMES if args.name == ALL_PAIRS else (args.name,):
        try:
            record = play(name, args.seed, lambda line, n=name: output.progress(f"{n}: {line}"))
        except NotReachedError as error:
            sentence = f"{name} could not be played with seed {args.seed}: {error}"
            raise CommandError(sentence, NOT_FINE) from error
        if not args.json:
            output.say(*([""] if records else []), *pair_text(record))
        records.append(record)
    if args.export is not None:
        from tui.cli.picture_export import export_pairs

        export_pairs(records, args)
    output.document(pair_document(records))
    return FINE if all(record.fine for record in records) else NOT_FINE
