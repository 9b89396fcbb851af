"""The `talk` command: its options, and the choice between presenting, checking and exporting."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import TYPE_CHECKING, Final

from cluster.util.errors import ExitStatus
from masterless.cli.argument_types import parse_seconds
from masterless.cli.commands.talk_check import check_and_report
from masterless.cli.commands.talk_deck import BUNDLED_DECK, first_slide_index, load_deck
from masterless.cli.commands.talk_notes import add_notes_options, is_notes_url, open_presenter_view
from masterless.cli.commands.talk_present import DEFAULT_SEED, present_deck
from masterless.cli.commands.talk_serve import add_serve_options
from masterless.cli.errors import EXIT_UNVERIFIED, OptionError
from masterless.cli.options import APPEARANCE_OPTIONS, add_appearance_options
from masterless.cli.output import warn
from masterless.cli.parser import Commands, Parser, run_async

if TYPE_CHECKING:
    from talk.deck.model import Deck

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
    deck = load_deck(args.deck or BUNDLED_DECK)
    deck = with_speaker(deck, speaker=args.speaker, event=args.event)
    _warn_if_speaker_is_passed_over(deck, args)
    if args.shipped:
        args.recorded = cli_files.fallback_recording_path(deck)
    cli_files.check_output_paths(args, deck)
    if args.check or args.export is not None:
        return run_async(check_and_report(deck, args))
    return run_async(present_deck(deck, args))


def _warn_if_speaker_is_passed_over(deck: Deck, args: argparse.Namespace) -> None:
    if not (args.speaker or args.event):
        return
    opening, start = deck.first_presented_index(0), first_slide_index(deck, args)
    if start != opening:
        warn(
            f"--speaker and --event appear on slide {opening + 1}, but this run starts at slide "
            f"{start + 1}."
        )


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
