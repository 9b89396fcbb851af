"""Presents a deck, for the `talk` command or from the outline in the demo."""

from __future__ import annotations

import argparse
import sys
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Final

from cluster.util.errors import ExitStatus
from cluster.util.program import Activity
from masterless.cli.commands.talk_deck import first_slide_index, is_bundled
from masterless.cli.commands.talk_notes import serve_presenter_view
from masterless.cli.commands.talk_serve import serve_audience_page
from masterless.cli.errors import EXIT_USAGE, CommandError
from masterless.cli.options import appearance_from_args
from masterless.cli.output import say, warn

if TYPE_CHECKING:
    from talk.deck.model import Deck
    from talk.outline import TalkOutline
    from talk.slideshow.backends.backend import TalkBackend
    from talk.slideshow.backends.pair_worker import ExperimentWorkers
    from talk.slideshow.beam.processes import BeamAdapterLoader
    from tui.draw.themes import AppearanceOptions

SIZE: Final = (120, 36)
"""Size of exported slides and of a talk without a terminal, in columns and rows."""
DEFAULT_SEED: Final = 1
TITLE_KEY_HINT: Final = "Space next, e notes, q quit"
DEMO_KEY_HINT: Final = "Space next, e notes, q returns to the demo"
NO_TERMINAL_MESSAGE: Final = (
    "presenting requires a terminal. To run without one, use --check, or use both --serve PORT "
    "and --notes PORT."
)


async def present_deck(deck: Deck, args: argparse.Namespace) -> ExitStatus:
    from masterless.cli.commands import talk_files as cli_files
    from talk.presenter.bookmark import Bookmark
    from talk.slideshow.app import SlideshowApp, SlideshowOptions
    from talk.slideshow.backends.recording_gaps import gap_notes
    from talk.slideshow.performance import RunningTalk
    from tui.dashboard.heap import configure_gc
    from tui.fullscreen.runner import run_full_screen
    from tui.terminal import is_ansi_terminal

    start = first_slide_index(deck, args)
    for warning in deck.warnings:
        warn(str(warning))
    has_terminal = is_ansi_terminal()
    if not has_terminal and args.serve is None and args.notes is None and args.rehearse is None:
        return cli_files.print_slides(deck, start, is_bundled=is_bundled(deck))
    if not has_terminal and (args.serve is None or args.notes is None):
        raise CommandError(NO_TERMINAL_MESSAGE, EXIT_USAGE)
    backend = _stage_backend(deck, args)
    performance = RunningTalk(deck, backend, load_beam_adapter=args.load_beam_adapter)
    cli_files.attach_fallback_recording(deck, performance)
    gap_notice = cli_files.show_recording_gaps(performance)
    if gap_notice or args.shipped:
        warn("\n".join(gap_notes(deck)))
    bookmark = Bookmark(deck, has_explicit_start=args.slide is not None or args.stage is not None)
    options = SlideshowOptions(
        appearance=appearance_from_args(args),
        start=start,
        seed=args.seed,
        resume_point=bookmark.resume_point,
        key_hint=gap_notice or TITLE_KEY_HINT,  # A hint outlasts the start of a cluster.
        is_rehearsal=args.rehearse is not None,
    )
    app = SlideshowApp(performance, options)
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


async def present_part(
    outline: TalkOutline, appearance: AppearanceOptions, load_beam_adapter: BeamAdapterLoader
) -> Activity | ExitStatus:
    """Present the talk from the highlighted part. Return `Activity.DEMO` if the user leaves it, and
    the exit status if Ctrl-C, a signal or a closed terminal ends it.
    """
    from masterless.cli.commands import talk_files as cli_files
    from talk.slideshow.app import SlideshowApp, SlideshowOptions
    from talk.slideshow.performance import RunningTalk
    from tui.fullscreen.runner import run_full_screen

    deck = outline.deck
    backend = _live_backend(DEFAULT_SEED, _workers_with_saved_results(deck, DEFAULT_SEED))
    performance = RunningTalk(deck, backend, load_beam_adapter=load_beam_adapter)
    cli_files.attach_fallback_recording(deck, performance)
    key_hint = cli_files.show_recording_gaps(performance) or DEMO_KEY_HINT
    start = outline.part.first_slide_index
    app = SlideshowApp(
        performance, SlideshowOptions(appearance, start, DEFAULT_SEED, key_hint=key_hint)
    )
    try:
        status = await run_full_screen(app)
    finally:
        await app.films.stop()
        await performance.stop()
    return Activity.DEMO if app.has_quit and not app.is_interrupted and status == 0 else status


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


def _stage_backend(deck: Deck, args: argparse.Namespace) -> TalkBackend:
    from masterless.cli.commands import talk_files as cli_files
    from talk.slideshow.backends.simulated import RealTimeSimBackend, SimulatedBackend

    if args.recorded is not None:
        return cli_files.open_recorded_backend(deck, args.recorded, real_time=True)
    workers = _workers_with_saved_results(deck, args.seed)
    if args.simulated:
        return RealTimeSimBackend(SimulatedBackend(args.seed, workers))
    return _live_backend(args.seed, workers)


def _live_backend(seed: int, workers: ExperimentWorkers) -> TalkBackend:
    """Return real nodes that `inspect` and `status` find without an address."""
    from cluster.observe.sources.own_clusters import ClusterListing
    from talk.slideshow.backends.live import LiveBackend

    return LiveBackend(seed, workers, ClusterListing("talk"))


def _workers_with_saved_results(deck: Deck, seed: int) -> ExperimentWorkers:
    from masterless.cli.commands import talk_files as cli_files
    from talk.slideshow.backends.pair_worker import ExperimentWorkers

    workers = ExperimentWorkers(seed)
    workers.preload_results(cli_files.saved_experiment_results(deck))
    return workers
