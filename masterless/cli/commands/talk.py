"""The `talk` and `overlay` commands."""

from __future__ import annotations

import argparse
import sys
from contextlib import ExitStack, redirect_stdout, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from cluster.observe.view.names import Activity
from cluster.util.errors import ExitStatus
from cluster.util.output_files import JUNIT_REPORT
from masterless.cli.argument_types import parse_seconds, port
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_UNREACHABLE,
    EXIT_UNVERIFIED,
    EXIT_USAGE,
    CommandError,
    OptionError,
)
from masterless.cli.options import APPEARANCE_OPTIONS, add_appearance_options, appearance_from_args
from masterless.cli.output import print_result, say, warn
from masterless.cli.parser import Commands, Parser, run_async

if TYPE_CHECKING:
    from talk.check import DeckReport, SlideReport
    from talk.deck.model import Deck
    from talk.outline import TalkOutline
    from talk.presenter.audience_page import AudiencePage
    from talk.presenter.server import PresenterViewServer
    from talk.stage.app import StageApp
    from talk.stage.backends.backend import TalkBackend
    from talk.stage.backends.pair_worker import ExperimentWorkers
    from talk.stage.performance import TalkListener
    from tui.draw.themes import AppearanceOptions


# --- notes: the presenter view ---------------------------------------------------------------------

LOOPBACK: Final = "127.0.0.1"
PORT_MAX: Final = 65_535


def add_notes_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--notes",
        metavar="PORT|-",
        help="Serve the presenter view on PORT (0 selects a free port), or, with -, read the URL of a running talk from standard input and open its presenter view",
    )
    parser.add_argument(
        "--notes-host",
        metavar="HOST",
        help=f"Listen address for --notes; use 0.0.0.0 to allow other devices, such as a phone (default: {LOOPBACK})",
    )


def is_notes_url(args: argparse.Namespace) -> bool:
    """Return whether `--notes` asks for a running talk's URL rather than a port. Raises `CommandError`
    for any other value.
    """
    if args.notes in (None, "-"):
        return args.notes is not None
    if not args.notes.isdecimal():
        raise OptionError(
            "--notes takes a port or -. A URL contains a token, which other users could read in the "
            "process list, so run `talk --notes -` and paste the URL"
        )
    if not (args.notes.isascii() and int(args.notes[:9]) <= PORT_MAX):
        raise OptionError(f"invalid --notes port {args.notes}: must be between 0 and {PORT_MAX}")
    return False


def open_presenter_view(args: argparse.Namespace) -> ExitStatus:
    """Open the presenter view of a running talk in this terminal."""
    from talk.presenter.server import PresenterViewError
    from talk.presenter.terminal.app import PresenterApp
    from talk.presenter.terminal.connection import connection_from_url
    from tui.fullscreen.runner import run_full_screen
    from tui.terminal import is_ansi_terminal

    warn("Paste the URL that the talk has printed, and press Enter:")
    try:
        connection = connection_from_url(sys.stdin.readline().strip())
    except PresenterViewError as error:
        raise CommandError(str(error), EXIT_USAGE) from None
    if not is_ansi_terminal():
        raise CommandError(
            "the presenter view requires a terminal. Run this command in a terminal, or open "
            "the URL in a browser.",
            EXIT_USAGE,
        )
    app = PresenterApp(connection, appearance_from_args(args))
    status = run_async(run_full_screen(app))
    if app.exit_reason:
        raise CommandError(app.exit_reason, EXIT_UNREACHABLE)
    return status


async def serve_presenter_view(
    app: StageApp, args: argparse.Namespace, token: str = ""
) -> PresenterViewServer | None:
    from talk.presenter.server import PresenterViewError, PresenterViewServer
    from talk.rehearsal import TimingError, load_timings

    if args.notes is None:
        return None
    host = args.notes_host or LOOPBACK
    try:
        notes = PresenterViewServer(
            app.performance, app, load_timings(app.performance.deck), stage=app
        )
        await notes.start(host, int(args.notes), token)
    except (PresenterViewError, TimingError) as error:
        raise CommandError(str(error), EXIT_USAGE) from None
    app.on_tick.append(notes.update_timers)
    app.on_resume.append(notes.resume_timer)
    warning = "" if host == LOOPBACK else " Anyone with this URL can control the talk."
    say(f"Presenter view: {notes.address}")
    say(f"  Open it in a browser, or paste it into `talk --notes -` in another terminal.{warning}")
    say("  Do not show this URL to the audience.")
    return notes


async def wait_for_enter() -> None:
    """Wait for the user to press Enter, without blocking the web servers."""
    import asyncio

    say("Press Enter to start the talk.")

    if not sys.stdin.isatty():
        return
    loop = asyncio.get_running_loop()
    pressed = loop.create_future()

    def read_stdin_line() -> None:
        with suppress(OSError):  # If the terminal has been closed, the talk exits when it starts.
            sys.stdin.buffer.readline()
        if not pressed.done():
            pressed.set_result(None)

    loop.add_reader(sys.stdin.fileno(), read_stdin_line)
    try:
        await pressed
    finally:
        loop.remove_reader(sys.stdin.fileno())


# --- serve: the slides as a web page ---------------------------------------------------------------


def add_serve_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--serve",
        type=port,
        metavar="PORT",
        help="Also serve the slides to the audience as a web page on PORT (0 selects a free port)",
    )
    parser.add_argument(
        "--serve-host", metavar="HOST", help=f"Listen address for --serve (default: {LOOPBACK})"
    )


async def serve_audience_page(app: StageApp, args: argparse.Namespace) -> AudiencePage | None:
    from talk.presenter.audience_page import AudiencePage
    from tui.web.options import ServeError

    if args.serve is None:
        return None
    audience_page = AudiencePage(app, args.serve_host or LOOPBACK, args.serve)
    try:
        await audience_page.start()
    except ServeError as error:
        raise CommandError(str(error), EXIT_FAILURE) from None
    app.on_tick.append(audience_page.send_current_screen)
    say(audience_page.startup_message)
    return audience_page


# --- The talk command ------------------------------------------------------------------------------

BUNDLED_DECK: Final = Path(__file__).resolve().parents[3] / "talk/slides/road.md"
SIZE: Final = (120, 36)
"""Size of exported slides and of a talk without a terminal, in columns and rows."""
DEFAULT_SEED: Final = 1
TITLE_KEY_HINT: Final = "Space next, e notes, q quit"
DEMO_KEY_HINT: Final = "Space next, e notes, q returns to the demo"
NO_TERMINAL_MESSAGE: Final = (
    "presenting requires a terminal. To run without one, use --check, or use both --serve PORT "
    "and --notes PORT."
)
TALK_EPILOG: Final = """\
keyboard shortcuts:
  Space  Go to the next step, or finish a recorded or simulated one
  Tab    Skip the rest of the slide; so do F5 and Esc
  Left   Show the picture of the previous step; the cluster keeps running
  ?      List the prepared answers; type to search them, and press Enter
  D      Open the dashboard on the slide's cluster; D or q returns
  E      Open the dashboard on five Elixir nodes, on the Q & A slide
  e      Show or hide the notes of the current step; Space pages
  N      Start a new cluster for the current slide
  R      Switch to the recorded rehearsal, or back to the live cluster;
         a slide with only BEAM nodes restarts instead
  b      Blank the screen
  S      Hide or show the live diagram; the demo keeps running
  q      Quit and stop the cluster

When you save the deck, the talk reloads it and stays on the current slide.

With --check, the exit status is 0 if every claim (an assertion on a slide)
passes, 1 if a claim fails, 2 if a live demo step takes too long, 3 if the deck
has an error, and 4 if another error stops the check. --check also prints style
warnings, and reports steps that end without their picture. With --lint, the
exit status is 1 if there are any warnings.

Run '{prog} help writing-decks' to learn how to write a deck.
"""
OPTION_GROUPS: Final = {
    "present": ("--slide", "--stage", "--speaker", "--event", "--simulated", "--seed"),
    "present from a recording": ("--recorded", "--rehearse", "--from"),
    "show on other devices": ("--notes", "--notes-host", "--serve", "--serve-host"),
    "check a deck": ("--check", "--real", "--paced", "--interruption", "--junit", "--json"),
    "write a deck": ("--lint", "--keywords"),
    "export": ("--export", "--with-notes", "--save-elixir"),
    "appearance": APPEARANCE_OPTIONS,
}


def add_talk_command(commands: Commands) -> None:
    command = commands.add(
        "talk", run_talk_command, "Present a slide deck with live demos on a real cluster"
    )
    add = command.add_argument
    add(
        "deck",
        type=Path,
        nargs="?",
        metavar="DECK.md",
        help="Markdown file with the slides (default: the bundled talk)",
    )
    add(
        "--check",
        action="store_true",
        help="Run the talk without a display and verify the assertions on every slide",
    )
    add(
        "--real",
        action="store_true",
        help="Run --check on real node processes instead of the simulator",
    )
    add(
        "--paced",
        action="store_true",
        help="Make --check stay on each step for as long as its speaker notes take to read aloud",
    )
    add(
        "--interruption",
        type=parse_seconds,
        metavar="SECONDS",
        help="Additional time that --check waits before each key press (default: none)",
    )
    add(
        "--junit",
        type=Path,
        metavar="FILE",
        help="Write the results of --check to FILE as JUnit XML",
    )
    add("--json", action="store_true", help="Print the results of --check as JSON")
    add(
        "--export",
        type=Path,
        metavar="FILE",
        help="Check the talk, and export it as a web page (.html) or a Livebook notebook (.livemd)",
    )
    add(
        "--with-notes",
        action="store_true",
        help="Include the speaker notes when exporting your own deck",
    )
    add(
        "--save-elixir",
        type=Path,
        metavar="DIR",
        help="Write the bundled talk's Elixir project, with its tests, to the new directory DIR",
    )
    add(
        "--lint",
        action="store_true",
        help="Report errors and style warnings in the deck without running it",
    )
    add(
        "--keywords",
        action="store_true",
        help="List all keywords of the deck format and exit",
    )
    add(
        "--stage",
        type=int,
        metavar="N",
        help="Start at the first slide of part N that is not skipped",
    )
    add(
        "--slide",
        type=int,
        metavar="N",
        help="Start at slide N. With --check, check only that slide",
    )
    add("--speaker", default="", metavar="NAME", help="Speaker's name to add to the title slide")
    add("--event", default="", metavar="TEXT", help="Event to add to the title slide")
    add(
        "--seed",
        type=int,
        default=DEFAULT_SEED,
        metavar="SEED",
        help=f"Random seed for simulations (default: {DEFAULT_SEED})",
    )
    add(
        "--simulated",
        action="store_true",
        help="Present with a simulated cluster instead of real node processes",
    )
    add(
        "--rehearse",
        type=Path,
        metavar="FILE.rec",
        help="Record the live demos to a file for later use with --from",
    )
    add(
        "--from",
        type=Path,
        dest="recorded",
        metavar="FILE.rec",
        help="Play the demos from a recording made with --rehearse, instead of running them live",
    )
    add(
        "--recorded",
        action="store_true",
        dest="shipped",
        help="Play the demos from the recording that comes with the deck",
    )
    add_notes_options(command)
    add_serve_options(command)
    add_appearance_options(command)
    command.group_options(OPTION_GROUPS)
    command.usage = "%(prog)s [DECK.md] [OPTIONS]"
    command.epilog = TALK_EPILOG.format(prog=commands.top.prog)
    command.reserve_failure_status(lambda args: args.check or args.lint, EXIT_UNVERIFIED)
    command.formatter_class = argparse.RawDescriptionHelpFormatter
    _limit_talk_options(command)


def _limit_talk_options(command: Parser) -> None:
    limit = command.limit_options
    limit(["--save-elixir"], "without --keywords", lambda args: not args.keywords)
    limit(
        ["--lint"],
        "without --keywords or --save-elixir",
        lambda args: not (args.keywords or args.save_elixir),
    )
    options = (option for group in OPTION_GROUPS.values() for option in group)
    limit(
        (option for option in options if option not in ("--lint", "--keywords", "--save-elixir")),
        "without --lint, --keywords or --save-elixir",
        lambda args: not (args.lint or args.keywords or args.save_elixir),
    )
    limit(
        APPEARANCE_OPTIONS,
        "without --check or --export",
        lambda args: not (args.check or args.export),
    )
    limit(
        ["--speaker", "--event"],
        "when presenting or with --export",
        _shows_title_slide,
    )
    limit(
        ["--simulated"],
        "without --from or --recorded",
        lambda args: not (args.recorded or args.shipped),
    )


def _shows_title_slide(args: argparse.Namespace) -> bool:
    opens_presenter_view = args.notes is not None and not args.notes.isdecimal()
    only_checks = args.check and args.export is None
    return not (opens_presenter_view or only_checks)


def run_talk_command(args: argparse.Namespace) -> ExitStatus:
    from masterless.cli.commands import talk_files as cli_files
    from masterless.cli.commands import talk_project as elixir_project
    from talk.deck.titles import with_speaker

    if args.keywords:
        return cli_files.print_deck_syntax_reference()
    if args.save_elixir is not None:
        return elixir_project.copy_project_to(args.save_elixir)
    if args.lint:
        return cli_files.lint_deck_file(args.deck or BUNDLED_DECK)
    _validate_options(args)
    if args.json and args.deck is not None and args.deck.suffix == ".json":
        # Any text is a valid deck, so a report would pass the check with no claims.
        raise OptionError(f"{args.deck} is not a deck. To save the report, use --json > FILE")
    if is_notes_url(args):
        return open_presenter_view(args)
    deck = _load_deck(args.deck or BUNDLED_DECK)
    deck = with_speaker(deck, speaker=args.speaker, event=args.event)
    _warn_if_speaker_is_passed_over(deck, args)
    if args.shipped:
        args.recorded = cli_files.fallback_recording_path(deck)
    cli_files.check_output_paths(args, deck)
    if args.check or args.export is not None:
        return run_async(_check_and_report(deck, args))
    return run_async(_present_deck(deck, args))


def _warn_if_speaker_is_passed_over(deck: Deck, args: argparse.Namespace) -> None:
    if not (args.speaker or args.event):
        return
    opening, start = deck.first_presented_index(0), _first_slide_index(deck, args)
    if start != opening:
        warn(
            f"--speaker and --event appear on slide {opening + 1}, but this run starts at slide "
            f"{start + 1}."
        )


def _load_deck(path: Path) -> Deck:
    from cluster.experiments.pairs.model import PAIRS
    from masterless.cli.commands.talk_files import EXIT_INVALID_DECK
    from talk.deck.model import DeckError
    from talk.deck.parser import find_deck_errors, open_deck
    from talk.stage.measures import MEASURES

    pairs = frozenset(PAIRS)
    try:
        return open_deck(str(path), measures=MEASURES, experiment_names=pairs)
    except DeckError as error:
        more = len(find_deck_errors(str(path), measures=MEASURES, experiment_names=pairs)) - 1
        hint = f" ({more} more; use --lint to list all errors)" if more > 0 else ""
        raise CommandError(f"{error}{hint}", EXIT_INVALID_DECK) from None


def _validate_options(args: argparse.Namespace) -> None:
    """Raise `CommandError` if options conflict or would have no effect."""
    if args.real and args.simulated:
        raise OptionError("--real and --simulated cannot be used together")
    if args.check and args.stage is not None:
        raise OptionError(
            "--stage cannot be used with --check. Use --slide N to check a single slide."
        )
    checked = args.check or args.export is not None
    if checked and (args.serve is not None or args.serve_host is not None):
        raise OptionError("--serve cannot be used with --check or --export")
    if args.serve_host is not None and args.serve is None:
        raise OptionError("--serve-host requires --serve PORT")
    if args.notes_host is not None and (args.notes is None or is_notes_url(args)):
        raise OptionError("--notes-host requires --notes PORT")
    if args.with_notes and args.export is None:
        raise OptionError("--with-notes requires --export FILE.html")
    if args.check and args.notes is not None:
        raise OptionError("--notes cannot be used with --check")
    if args.serve and args.notes is not None and args.notes == str(args.serve):
        raise OptionError("--serve and --notes must use different ports")
    if args.recorded is not None and args.shipped:
        raise OptionError("--from and --recorded cannot be used together")
    if (args.recorded is not None or args.shipped) and args.rehearse is not None:
        raise OptionError("--rehearse cannot be used with --from or --recorded")
    if not checked:
        _reject_check_options(args)


def _reject_check_options(args: argparse.Namespace) -> None:
    if args.paced or args.interruption:
        raise OptionError("--paced and --interruption require --check")
    if args.json or args.junit:
        raise OptionError("--json and --junit require --check")


def _first_slide_index(deck: Deck, args: argparse.Namespace) -> int:
    """Return the index of the first slide to show."""
    from talk.deck.model import describe_slide_range

    if args.slide is not None:
        if not 1 <= args.slide <= len(deck.slides):
            raise OptionError(f"--slide must be from {describe_slide_range(deck)}")
        return args.slide - 1
    if args.stage is not None:
        stages = {slide.stage: index for index, slide in enumerate(deck.slides) if slide.stage}
        if args.stage not in stages:
            known = ", ".join(map(str, sorted(stages))) or "none"
            raise OptionError(
                f"the deck has no part {args.stage}. Valid values for --stage: {known}"
            )
        return deck.first_presented_index(stages[args.stage])
    return deck.first_presented_index(0)


def _stage_backend(deck: Deck, args: argparse.Namespace) -> TalkBackend:
    from masterless.cli.commands import talk_files as cli_files
    from talk.stage.backends.simulated import RealTimeSimBackend, SimulatedBackend

    if args.recorded is not None:
        return cli_files.open_recorded_backend(deck, args.recorded, real_time=True)
    workers = _workers_with_saved_results(deck, args.seed)
    if args.simulated:
        return RealTimeSimBackend(SimulatedBackend(args.seed, workers))
    return _live_backend(args.seed, workers)


def _live_backend(seed: int, workers: ExperimentWorkers) -> TalkBackend:
    """Return real nodes that `inspect` and `status` find without an address."""
    from cluster.observe.sources.own_clusters import ClusterListing
    from talk.stage.backends.live import LiveBackend

    return LiveBackend(seed, workers, ClusterListing("talk"))


def _workers_with_saved_results(deck: Deck, seed: int) -> ExperimentWorkers:
    from masterless.cli.commands import talk_files as cli_files
    from talk.stage.backends.pair_worker import ExperimentWorkers

    workers = ExperimentWorkers(seed)
    workers.preload_results(cli_files.saved_experiment_results(deck))
    return workers


async def _present_deck(deck: Deck, args: argparse.Namespace) -> ExitStatus:

    from masterless.cli.commands import talk_files as cli_files
    from talk.presenter.bookmark import Bookmark
    from talk.stage.app import StageApp, StageOptions
    from talk.stage.backends.recording_gaps import gap_notes
    from talk.stage.performance import RunningTalk
    from tui.dashboard.heap import configure_gc
    from tui.fullscreen.runner import run_full_screen
    from tui.terminal import is_ansi_terminal

    start = _first_slide_index(deck, args)
    for warning in deck.warnings:
        warn(str(warning))
    has_terminal = is_ansi_terminal()
    if not has_terminal and args.serve is None and args.notes is None and args.rehearse is None:
        return cli_files.print_slides(deck, start, is_bundled=_is_bundled(deck))
    if not has_terminal and (args.serve is None or args.notes is None):
        raise CommandError(NO_TERMINAL_MESSAGE, EXIT_USAGE)
    performance = RunningTalk(deck, _stage_backend(deck, args))
    cli_files.attach_fallback_recording(deck, performance)
    gap_notice = cli_files.show_recording_gaps(performance)
    if gap_notice or args.shipped:
        warn("\n".join(gap_notes(deck)))
    bookmark = Bookmark(deck, has_explicit_start=args.slide is not None or args.stage is not None)
    options = StageOptions(
        appearance=appearance_from_args(args),
        start=start,
        seed=args.seed,
        resume_point=bookmark.resume_point,
        key_hint=gap_notice or TITLE_KEY_HINT,  # A hint outlasts the start of a cluster.
        is_rehearsal=args.rehearse is not None,
    )
    app = StageApp(performance, options)
    notes = await serve_presenter_view(app, args, bookmark.token)
    bookmark.token = notes.token if notes is not None else ""
    app.on_tick.append(lambda: bookmark.update(app))
    if args.rehearse is None:  # A recording belongs to one version of the deck.
        reloader = cli_files.reload_deck_on_save(app, speaker=args.speaker, event=args.event)
        reloader.on_reload += [notes.reload_deck] if notes is not None else []
    audience_page = None
    with ExitStack() as cleanup:
        try:
            audience_page = await serve_audience_page(app, args)
            if notes is not None or audience_page is not None:
                await wait_for_enter()
            configure_gc()
            if args.rehearse is not None:
                rehearsal = cleanup.enter_context(
                    cli_files.record_rehearsal(deck, args.rehearse, args.prog, paced=True)
                )
                rehearsal.complain = performance.show_notice
                performance.listeners.append(rehearsal)
            status = await run_full_screen(app, headless_size=SIZE)
        finally:
            for page in (notes, audience_page):
                if page is not None:
                    await page.stop()
            await app.films.stop()  # Stop the workers even if the app crashed.
            await performance.stop()
    if app.has_quit:
        bookmark.on_quit(app)
    return status


_OMITTED_FROM_NOTES = (
    "The exported notes omit stage directions: key presses such as [Space] or [1], "
    "and whole sentences in parentheses."
)


async def _check_and_report(deck: Deck, args: argparse.Namespace) -> ExitStatus:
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
    from talk.stage.backends.live import LiveBackend
    from talk.stage.backends.pair_worker import ExperimentWorkers
    from talk.stage.backends.simulated import SimulatedBackend

    _refuse_misspelled_claims(deck)
    only = None if args.slide is None else _first_slide_index(deck, args)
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
                requires_pictures=_is_bundled(deck),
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


def _is_bundled(deck: Deck) -> bool:
    return Path(deck.path).resolve() == BUNDLED_DECK


def _format_rerun_command(args: argparse.Namespace) -> str:
    """Return the command line that repeats this check."""
    deck = [] if args.deck is None else [str(args.deck)]
    real = ["--real"] if args.real else []
    real += ["--from", str(args.recorded)] if args.recorded is not None else []
    pace = ["--paced"] if args.paced else []
    pace += ["--interruption", f"{args.interruption:g}"] if args.interruption else []
    return " ".join([args.prog, "talk", *deck, "--check", *real, *pace, "--seed", str(args.seed)])


# --- The talk that the demo opens ------------------------------------------------------------------


def bundled_outline() -> TalkOutline:
    from talk.outline import TalkOutline

    return TalkOutline(_load_deck(BUNDLED_DECK))


async def present_part(
    outline: TalkOutline, appearance: AppearanceOptions
) -> Activity | ExitStatus:
    """Present the talk from the highlighted part. Return `Activity.DEMO` if the user leaves it, and
    the exit status if Ctrl-C, a signal or a closed terminal ends it.
    """
    from masterless.cli.commands import talk_files as cli_files
    from talk.stage.app import StageApp, StageOptions
    from talk.stage.performance import RunningTalk
    from tui.fullscreen.runner import run_full_screen

    deck = outline.deck
    backend = _live_backend(DEFAULT_SEED, _workers_with_saved_results(deck, DEFAULT_SEED))
    performance = RunningTalk(deck, backend)
    cli_files.attach_fallback_recording(deck, performance)
    key_hint = cli_files.show_recording_gaps(performance) or DEMO_KEY_HINT
    start = outline.part.first_slide_index
    app = StageApp(performance, StageOptions(appearance, start, DEFAULT_SEED, key_hint=key_hint))
    try:
        status = await run_full_screen(app)
    finally:
        await app.films.stop()
        await performance.stop()
    return Activity.DEMO if app.has_quit and not app.is_interrupted and status == 0 else status


# --- The overlay command ---------------------------------------------------------------------------

OVERLAY_SEED: Final = 1
OVERLAY_EPILOG: Final = """\
The animation shows four broadcasts: flooding over every link, along a spanning
tree, while 30% of the peers fail, and after the tree is repaired. Press Space
to pause, 1 to 4 to select a broadcast, r to restart it, and q to quit.
For measurements, run the command 'pair full-mesh'.
"""


def add_overlay_command(commands: Commands) -> None:
    command = commands.add(
        "overlay", run_overlay_command, "Animate a gossip broadcast through 1,000 simulated peers"
    )
    command.add_argument(
        "--seed",
        type=int,
        default=OVERLAY_SEED,
        metavar="SEED",
        help=f"Random seed of the simulation (default: {OVERLAY_SEED})",
    )
    command.epilog = OVERLAY_EPILOG
    command.formatter_class = argparse.RawDescriptionHelpFormatter
    add_appearance_options(command)


def run_overlay_command(args: argparse.Namespace) -> ExitStatus:
    return run_async(_play_overlay_animation(args))


async def _play_overlay_animation(args: argparse.Namespace) -> ExitStatus:
    import os

    from talk.pictures.animations import AnimationError, simulate_overlay_broadcasts
    from tui.draw.themes import initial_appearance
    from tui.terminal import is_ansi_terminal

    if not is_ansi_terminal():
        raise CommandError("the overlay command requires an interactive terminal", EXIT_USAGE)
    warn("Simulating 1,000 peers; this takes a few seconds...")
    try:
        film = await simulate_overlay_broadcasts(args.seed)
    except AnimationError as error:
        raise CommandError(str(error), EXIT_FAILURE) from error
    from talk.stage.broadcast_player import BroadcastPlayerApp
    from tui.fullscreen.runner import run_full_screen

    appearance = initial_appearance(appearance_from_args(args), os.environ)
    return await run_full_screen(BroadcastPlayerApp(film, appearance))
