"""The `site` command. Its heavy modules are imported only when it runs."""

from __future__ import annotations

import argparse
import re
import shlex
from pathlib import Path

from cluster.util.errors import ExitStatus
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, CommandError
from masterless.cli.output import print_streaming_line, say
from masterless.cli.parser import Commands


def add_site_command(commands: Commands) -> None:
    text = "Build a static web site with the live cluster, the lessons and the manual"
    parser = commands.add("site", run_site_command, text)
    parser.epilog = "The build requires Node.js. The first build also downloads pinned packages with npm and pip."
    parser.add_argument(
        "directory",
        type=Path,
        metavar="DIR",
        help="Directory to write the site to. Other files in it are kept",
    )
    parser.add_argument(
        "--lessons",
        type=Path,
        metavar="DIR",
        help="Directory with your own lessons, which follow the bundled ones",
    )
    parser.add_argument(
        "--url",
        type=_parse_site_url,
        metavar="URL",
        help="Public address of the site, without which most link previews show no image",
    )


def _parse_site_url(text: str) -> str:
    """Return the address of the site's directory, with a final slash."""
    if not re.fullmatch(r"https?://[^\s/?#]+(/[^\s?#]*)?", text):
        raise argparse.ArgumentTypeError("expected an address such as https://example.org/course/")
    return text.removesuffix("/index.html").rstrip("/") + "/"


def run_site_command(args: argparse.Namespace) -> ExitStatus:
    from masterless.site.build import LAYOUT, build_site, load_site_lessons
    from masterless.site.manual import require_site_extra
    from masterless.site.output import check_safe_to_write, write_site

    directory: Path = args.directory
    try:
        check_safe_to_write(
            directory, LAYOUT
        )  # Report conflicts before the build, which takes minutes.
        require_site_extra()
        lessons = load_site_lessons(args.lessons)
        files = build_site(lessons, print_streaming_line, args.url or "")
        write_site(directory, files)
    except OSError as error:
        message = f"cannot build the site: {error.filename or directory}: {error.strerror}"
        raise CommandError(message, EXIT_FAILURE) from None
    say(f"Wrote {len(files)} files to {directory}. To preview the site, run:")
    say(f"  python3 -m http.server --bind 127.0.0.1 --directory {shlex.quote(str(directory))}")
    return EXIT_OK
