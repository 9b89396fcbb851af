"""`talk --serve`, which serves the slides to the audience as a web page."""

from __future__ import annotations

import argparse
from typing import TYPE_CHECKING

from masterless.cli.argument_types import port
from masterless.cli.commands.talk_notes import LOOPBACK
from masterless.cli.errors import EXIT_FAILURE, CommandError
from masterless.cli.output import say

if TYPE_CHECKING:
    from talk.presenter.audience_page import AudiencePage
    from talk.slideshow.app import SlideshowApp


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


async def serve_audience_page(app: SlideshowApp, args: argparse.Namespace) -> AudiencePage | None:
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
