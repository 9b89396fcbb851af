"""`replay FILE --export`: exports a recording as a screenshot, an animation or a web page."""

from __future__ import annotations

import argparse
import re
from pathlib import Path
from typing import TYPE_CHECKING, Final

from cluster.observe.view.screen_names import SCREEN_TITLES, ScreenName
from cluster.util.errors import ExitStatus
from cluster.util.shell_words import quote_path
from masterless.cli.argument_types import parse_export_file, parse_seconds
from masterless.cli.errors import (
    EXIT_FAILURE,
    EXIT_OK,
    EXIT_USAGE,
    CommandError,
    OptionError,
    exit_on_error,
)
from masterless.cli.options import appearance_from_args
from masterless.cli.output import say, warn
from masterless.cli.parser import Parser

if TYPE_CHECKING:
    from cluster.config import TimeUs
    from cluster.observe.recording.reader import Recording


TRUNCATED_MESSAGE: Final = "the recording is truncated"

HTML_DURATION_S: Final = 20
"""Default duration in seconds of an HTML export without `--at`, long enough to show a failure and
the recovery.
"""


def add_export_options(parser: Parser) -> None:
    add = parser.add_argument_group("export options").add_argument
    add(
        "--export",
        type=parse_export_file,
        metavar="FILE",
        help="Export a screenshot (.svg), a web page with the dashboard's tabs (.html) or an asciinema recording (.cast) instead of opening the dashboard",
    )
    add(
        "--at",
        metavar="TIME",
        help="Time to export, as HH:MM:SS or as seconds from the start of the recording (default: the first marked event, or 2 seconds before it for an animation)",
    )
    add(
        "--for",
        type=parse_seconds,
        dest="lasting",
        metavar="SECONDS",
        help=f"Length of the exported animation, in seconds. By default, a single frame is exported. For an .html file without --at, the default is {HTML_DURATION_S} seconds.",
    )
    titles = ", ".join(_SCREENS_BY_TITLE)
    add(
        "--screen",
        type=str.lower,
        choices=_SCREENS_BY_TITLE,
        metavar="NAME",
        help=f"Screen to export: {titles} (default: overview)",
    )
    add("--select", metavar="NODE", help="Name of the node to select in the exported screen")
    add(
        "--size",
        type=parse_screen_size,
        metavar="WxH",
        help="Terminal size in columns and rows (default: 110x34)",
    )


def check_export_options(args: argparse.Namespace) -> None:
    """Raise `CommandError` if an option conflicts with `--export`, or has no effect without it."""
    if args.export:
        if args.serve is not None or args.host is not None:
            raise OptionError("--export cannot be used with --serve or --host")
        return
    given = ("at", args.at), ("for", args.lasting), ("screen", args.screen)
    for option, value in (*given, ("select", args.select), ("size", args.size)):
        if value is not None:
            raise OptionError(f"--{option} requires --export FILE")


SCREENS: Final[tuple[ScreenName, ...]] = (
    "overview",
    "ring",
    "members",
    "messages",
    "recovery",
    "events",
    "rooms",
    "metrics",
    "node",
    "key",
)
"""The screens that can be exported from a recording."""
_SCREENS_BY_TITLE: Final[dict[str, ScreenName]] = {
    SCREEN_TITLES[screen].lower(): screen for screen in SCREENS
}


def parse_screen_size(text: str) -> tuple[int, int]:
    width, _, height = text.lower().partition("x")
    is_numeric = width.isdecimal() and height.isdecimal()
    if is_numeric and 80 <= int(width) <= 400 and 24 <= int(height) <= 200:
        return int(width), int(height)
    raise argparse.ArgumentTypeError(f"invalid size {text!r}: must be between 80x24 and 400x200")


def export_recording(recording: Recording, args: argparse.Namespace) -> ExitStatus:
    from time import localtime

    from cluster.observe.recording.timeline import has_state_to_draw
    from cluster.util.quantities import format_bytes
    from cluster.values.members import NodeId
    from masterless.cli.progress import ProgressBar
    from tui.dashboard.saving import export_permissions
    from tui.export.files import (
        EXPORT_EXTENSIONS,
        PERIOD_US,
        ExportOptions,
        count_export_frames,
        export_timeline,
        partial_export_notes,
    )

    file = Path(args.export)
    if file.suffix.lower() not in EXPORT_EXTENSIONS:
        message = f"cannot export to {file.name}: the file extension must be one of {', '.join(EXPORT_EXTENSIONS)}"
        raise CommandError(
            f"{message}. To create a GIF, export a .cast file and convert it with agg.", EXIT_USAGE
        )
    zone_us = localtime(recording.begin_us / 1e6).tm_gmtoff * 1_000_000
    duration_s = args.lasting
    if duration_s is None and args.at is None and file.suffix.lower() == ".html":
        duration_s = HTML_DURATION_S
    at = _export_start_time(recording, args.at, zone_us, animated=duration_s is not None)
    view = recording.view_at(at)
    if not has_state_to_draw(view):
        first = 1 + (_first_frame_time(recording) - recording.begin_us) // 100_000
        message = f"the recording has no cluster data at that time. Try --at {first / 10:g}"
        raise CommandError(message, EXIT_USAGE)
    if args.select and args.select not in view.nodes:
        raise CommandError(
            f"unknown node {args.select}. Choose from: {', '.join(view.nodes)}", EXIT_USAGE
        )
    title = args.screen or "overview"
    width, height = args.size or (110, 34)
    appearance = appearance_from_args(args, query_terminal=False)
    options = ExportOptions(
        screen=_SCREENS_BY_TITLE[title],
        width=width,
        height=height,
        at_us=at - recording.begin_us,
        lasting_us=round((duration_s or 0) * 1e6),
        selected=NodeId(args.select) if args.select else None,
        palette=appearance.palette or "dark",
        glyphs=appearance.glyphs or "braille",
        zone_us=zone_us,
        title=recording.path.stem,
    )
    bar = ProgressBar("frames")
    try:
        export_timeline(
            recording,
            file,
            options,
            lambda done, total: bar.show(done, total, title),
            export_permissions(recording.path),
        )
    except OSError as error:
        raise CommandError(f"{file}: {error.strerror or error}", EXIT_FAILURE) from None
    finally:
        bar.clear()
    exported_s = (count_export_frames(recording, options) - 1) * PERIOD_US / 1e6
    duration_text = f", {exported_s:g} s" if duration_s else ""
    shown = "web page" if file.suffix.lower() == ".html" else title
    say(f"{file}: {shown}{duration_text}, {format_bytes(file.stat().st_size)}")
    if notes := partial_export_notes(recording, options):
        say(notes[0])
    if problem := recording.error or TRUNCATED_MESSAGE * (
        recording.cut_off and not recording.being_written
    ):
        name = quote_path(args.file)
        warn(f"{args.file}: {problem}. To repair it, run: {args.prog} record --repair {name}")
    return EXIT_OK


LEAD_US: Final = 2_000_000
"""Microseconds by which an animation starts before the first marked event, to show the state before
it.
"""


def _export_start_time(
    recording: Recording, at_option: str | None, utc_offset_us: int, *, animated: bool
) -> TimeUs:
    """Convert the `--at` option to a timestamp in the recording. Without the option, use the first
    marked event. If no event is marked, use the first frame.
    """
    from cluster.observe.recording.timeline import has_state_to_draw
    from tui.actions.commands import (
        InvalidCommandError,
        parse_second_of_day,
        time_of_day_to_timestamp_us,
    )

    if at_option is None:
        first = _first_frame_time(recording)
        marked = (mark.t for mark in recording.marks if first <= mark.t <= recording.end_us)
        mark = next((t for t in marked if has_state_to_draw(recording.view_at(t))), first)
        return max(first, mark - LEAD_US) if animated else mark
    with exit_on_error(EXIT_USAGE, InvalidCommandError, argparse.ArgumentTypeError):
        at = (
            time_of_day_to_timestamp_us(
                parse_second_of_day(at_option), recording.end_us, utc_offset_us
            )
            if ":" in at_option
            else recording.begin_us + round(_parse_offset_s(at_option) * 1e6)
        )
    if not recording.begin_us <= at <= recording.end_us:
        length_s = (recording.end_us - recording.begin_us) / 1e6
        raise CommandError(
            f"--at {at_option} is outside the recording, which is {length_s:.0f} s long", EXIT_USAGE
        )
    return at


def _parse_offset_s(text: str) -> float:
    """Parse an offset in seconds from the start of the recording. Unlike a duration, it may be 0."""
    return 0.0 if re.fullmatch(r"0+(\.0*)?s?", text) else parse_seconds(text)


def _first_frame_time(recording: Recording) -> TimeUs:
    opening = recording.first_drawable_seq()
    return recording.fact_and_time_us(opening)[1] if opening else recording.begin_us
