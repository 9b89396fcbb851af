"""`talk --check` and `talk --export`, which run a deck without a display and report its claims."""

from __future__ import annotations

import argparse
import sys
from contextlib import ExitStack, redirect_stdout
from typing import TYPE_CHECKING

from cluster.util.errors import ExitStatus
from cluster.util.output_files import JUNIT_REPORT
from masterless.cli.commands.talk_deck import first_slide_index, is_bundled
from masterless.cli.errors import EXIT_UNVERIFIED, CommandError
from masterless.cli.output import print_result

if TYPE_CHECKING:
    from talk.check import DeckReport, SlideReport
    from talk.deck.model import Deck
    from talk.slideshow.performance import TalkListener


_OMITTED_FROM_NOTES = (
    "The exported notes omit stage directions: key presses such as [Space] or [1], "
    "and whole sentences in parentheses."
)


async def check_and_report(deck: Deck, args: argparse.Namespace) -> ExitStatus:
    """Run the check. With `--json`, standard output has only the JSON document."""
    from masterless.cli.text.json_text import to_json
    from talk.report import as_json

    with redirect_stdout(sys.stderr if args.json else sys.stdout):
        report, status = await _run_deck_check(deck, args)
    if args.json:
        print_result(to_json(as_json(report, args.seed)))
    return status


async def _run_deck_check(deck: Deck, args: argparse.Namespace) -> tuple[DeckReport, ExitStatus]:
    from masterless.cli.commands import talk_files as cli_files
    from masterless.cli.commands.talk_export import TalkExporter
    from talk import report as reporting
    from talk.check import check_deck, experiments_with_claims
    from talk.deck.titles import deck_title
    from talk.pacing import RECORDING_MARGIN_US, Pace
    from talk.slideshow.backends.live import LiveBackend
    from talk.slideshow.backends.pair_worker import ExperimentWorkers
    from talk.slideshow.backends.simulated import SimulatedBackend

    _refuse_misspelled_claims(deck)
    only = None if args.slide is None else first_slide_index(deck, args)
    workers = ExperimentWorkers(args.seed)
    backend_name = "real processes" if args.real else "simulated nodes"
    if args.recorded is not None:
        backend = cli_files.open_recorded_backend(deck, args.recorded, real_time=False)
        backend_name = str(args.recorded)
    else:
        workers.prefetch_results(experiments_with_claims(deck, only))
        backend = (LiveBackend if args.real else SimulatedBackend)(args.seed, workers)

    def on_slide(slide: SlideReport) -> None:
        print_result([reporting.slide_summary_line(slide)])

    print_result([f"{deck_title(deck)}, on {backend_name}, seed {args.seed}"])
    with ExitStack() as cleanup:
        listeners: list[TalkListener] = []
        rehearsal = None
        if args.rehearse is not None:
            recording = cli_files.record_rehearsal(deck, args.rehearse, args.prog, paced=False)
            rehearsal = cleanup.enter_context(recording)
            listeners.append(rehearsal)
        export = TalkExporter(deck, args)
        try:
            report = await check_deck(
                deck,
                backend,
                on_slide,
                only_slide_index=only,
                on_step=export.collector,
                listeners=listeners,
                pace=Pace(
                    speaks=args.paced,
                    interruption_us=round((args.interruption or 0) * 1e6),
                    margin_us=0 if rehearsal is None else RECORDING_MARGIN_US,
                ),
                requires_pictures=is_bundled(deck),
                load_beam_adapter=args.load_beam_adapter,
            )
            await export.wait_for_animations()
        finally:
            await export.stop()
    for line in reporting.failure_lines(report, _format_rerun_command(args)):
        print_result([line])
    for warning in cli_files.lint_warnings(deck):
        print_result([str(warning)])
    if args.with_notes and args.deck is not None:
        print_result([_OMITTED_FROM_NOTES])
    print_result([reporting.summary_line(report)])
    # The bundled deck's notes are public, and readers who missed the talk need them.
    export.save(report, seed=args.seed, with_notes=args.with_notes or args.deck is None)
    if args.junit is not None:
        cli_files.write_output_file(args.junit, reporting.as_junit(report), JUNIT_REPORT)
    if rehearsal is not None and rehearsal.error_message:
        return report, report.exit_status or EXIT_UNVERIFIED  # The recording is incomplete.
    return report, report.exit_status


def _refuse_misspelled_claims(deck: Deck) -> None:
    """Raise CommandError for a code block such as `claims`, which a check would pass unread."""
    from difflib import get_close_matches

    from masterless.cli.commands.talk_files import EXIT_INVALID_DECK

    for slide in deck.slides:
        for block in slide.blocks:
            if block.kind == "code" and get_close_matches(block.language, ["claim"], cutoff=0.8):
                problem = f"line {block.line}: this block can't be checked; did you mean claim?"
                raise CommandError(f"{problem} For other code, use text", EXIT_INVALID_DECK)


def _format_rerun_command(args: argparse.Namespace) -> str:
    """Return the command line that repeats this check."""
    deck = [] if args.deck is None else [str(args.deck)]
    real = ["--real"] if args.real else []
    real += ["--from", str(args.recorded)] if args.recorded is not None else []
    pace = ["--paced"] if args.paced else []
    pace += ["--interruption", f"{args.interruption:g}"] if args.interruption else []
    return " ".join([args.prog, "talk", *deck, "--check", *real, *pace, "--seed", str(args.seed)])
