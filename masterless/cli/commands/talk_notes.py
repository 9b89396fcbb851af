"""`talk --notes`, which serves the presenter view or opens it in a terminal."""

from __future__ import annotations

import argparse
import sys
from typing import TYPE_CHECKING, Final

from cluster.util.errors import ExitStatus
from masterless.cli.errors import EXIT_UNREACHABLE, EXIT_USAGE, CommandError, OptionError
from masterless.cli.options import appearance_from_args
from masterless.cli.output import say, warn
from masterless.cli.parser import run_async

if TYPE_CHECKING:
    from talk.presenter.server import PresenterViewServer
    from talk.slideshow.app import SlideshowApp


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
    app: SlideshowApp, args: argparse.Namespace, token: str = ""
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
