"""File handling for the options of `talk`: reports, recordings and `--lint`.

Output paths are validated before the run, so that a long run doesn't end with a report that can't
be saved.
"""

from __future__ import annotations

import argparse
import os
from asyncio import CancelledError
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from shutil import get_terminal_size
from typing import TYPE_CHECKING, Final

from cluster.util.errors import ExitStatus
from cluster.util.output_files import (
    EXPERIMENT_RESULTS,
    JUNIT_REPORT,
    OutputKind,
    check_replaceable,
    export_kind,
)
from cluster.util.shell_words import quote_path
from masterless.cli.errors import EXIT_FAILURE, EXIT_OK, EXIT_USAGE, CommandError
from masterless.cli.output import print_result, say, warn
from tui.dashboard.saving import DEFAULT_PERMISSIONS, is_device, write_output

if TYPE_CHECKING:
    from cluster.experiments.pairs.model import ExperimentRecord
    from talk.deck.lint import LintWarning
    from talk.deck.model import Deck
    from talk.rehearsal import RehearsalRecorder
    from talk.slideshow.app import SlideshowApp
    from talk.slideshow.backends.recorded import RecordedBackend
    from talk.slideshow.performance import RunningTalk
    from talk.slideshow.reload import DeckReloader

EXPORT_SUFFIXES: Final = (".html", ".htm", ".livemd", "")
"""File extensions that `--export` accepts. A path without an extension gets an HTML page."""


def check_output_paths(args: argparse.Namespace, deck: Deck) -> None:
    """Check the output paths that were given on the command line.

    Raise `CommandError` if a path isn't writable, or if writing to it would overwrite an input file,
    another output file or a file of another kind.
    """
    from talk.slideshow.backends.rehearsal_format import experiment_results_path

    outputs: dict[str, Path | None] = {
        "--junit": args.junit,
        "--export": args.export,
        "--rehearse": args.rehearse,
    }
    taken = {os.path.realpath(file): f"the deck file {file}" for file in (deck.path, *deck.files)}
    if args.recorded is not None:
        taken[os.path.realpath(args.recorded)] = "the recording given with --from"
    for option, path in outputs.items():
        if path is None:
            continue
        real = os.path.realpath(path)
        if real in taken:
            raise CommandError(
                f"{option} {path} would overwrite {taken[real]}; choose another file", EXIT_USAGE
            )
        if not is_device(path):
            taken[real] = f"the output of {option}"
        if option == "--export":
            _check_export_format(path)
        if option == "--rehearse":
            _check_can_create_file(path)
            check_output(experiment_results_path(path), EXPERIMENT_RESULTS)
        else:
            check_output(path, JUNIT_REPORT if option == "--junit" else export_kind(path))


def _check_export_format(path: Path) -> None:
    if path.suffix.lower() not in EXPORT_SUFFIXES:
        raise CommandError(
            f"cannot export to {path}: --export writes only .html and .livemd files. For a PDF, "
            f"export to {path.with_suffix('.html')}, open that page in a browser, and choose "
            "Print > Save as PDF.",
            EXIT_USAGE,
        )


def _check_can_create_file(path: Path) -> None:
    """Raise `CommandError` if the path exists or isn't writable. Recordings are never overwritten."""
    if path.exists() or path.is_symlink():
        raise CommandError(f"{path} already exists; choose another name", EXIT_FAILURE)
    check_writable(path)


def check_writable(path: Path) -> None:
    """Raise `CommandError` if the path isn't writable. The check leaves the file system unchanged."""
    if path.exists() and not path.is_dir() and not path.is_file() and not is_device(path):
        raise CommandError(f"{path} is a pipe or a socket; specify a regular file", EXIT_USAGE)
    existed = path.exists()
    try:
        with path.open("ab"):
            pass
        if not existed:
            path.resolve().unlink()  # For a symbolic link, the new file is the target.
    except OSError as error:
        raise _cannot_write_error(path, error) from None


def check_output(path: Path, kind: OutputKind) -> None:
    """Raise `CommandError` if the path isn't writable, or has a file of another kind."""
    check_writable(path)
    try:
        check_replaceable(path, kind)
    except OSError as error:
        raise CommandError(f"cannot write {path}: {error.strerror}", EXIT_USAGE) from None


def write_output_file(
    path: Path, text: str, kind: OutputKind, permissions: int = DEFAULT_PERMISSIONS
) -> None:
    """Write an output file. Raise `CommandError` on failure."""
    try:
        write_output(path, text, kind, permissions)
    except OSError as error:
        raise _cannot_write_error(path, error) from None


def _cannot_write_error(path: Path, error: OSError) -> CommandError:
    return CommandError(
        f"cannot write {path}: {error.strerror or error}; choose another path", EXIT_FAILURE
    )


# --- keywords, --lint and plain-text output --------------------------------------------------------

NO_TERMINAL_HINT: Final = (
    "The presentation needs an interactive terminal. Use --export FILE.html to save the slides "
    "with their pictures as a web page."
)
TEXT_WIDTH: Final = 100
"""Maximum width of slides that are printed as plain text, in columns."""
EXIT_INVALID_DECK: Final = 3
"""Exit status for a deck that contains an error."""


def print_deck_syntax_reference() -> ExitStatus:
    """Print the keyword reference of the deck format, and return the exit status."""
    from cluster.experiments.pairs.model import PAIRS
    from talk.deck.vocabulary import keyword_reference_lines
    from talk.slideshow.measures import MEASURES

    return print_result(
        keyword_reference_lines(MEASURES, {name: pair.do for name, pair in PAIRS.items()})
    )


def print_slides(deck: Deck, start_index: int, *, is_bundled: bool = False) -> ExitStatus:
    """Print the slides as plain text, starting at index `start_index`."""
    from talk.transcript import load_bundled_pictures, load_bundled_results, transcript_lines

    width = min(TEXT_WIDTH, get_terminal_size().columns)
    results = load_bundled_results() if is_bundled else {}
    pictures = load_bundled_pictures() if is_bundled else {}
    lines = transcript_lines(deck, start_index, width, results, pictures)
    return print_result([*lines, NO_TERMINAL_HINT])


def lint_warnings(deck: Deck) -> list[LintWarning]:
    """Return all lint warnings for a valid deck, sorted by file and line."""
    from talk.deck.lint import LintWarning, lint, presenterm_warnings
    from talk.deck.parser import read_deck_text
    from talk.slideshow.painting import overflow_warnings

    files = list(dict.fromkeys([deck.path, *(slide.path for slide in deck.slides)]))
    warnings = [*lint(deck), *overflow_warnings(deck)]
    if deck.fallback and not (Path(deck.path).parent / deck.fallback).exists():
        missing = (
            f"the fallback recording {deck.fallback} does not exist; create it with --rehearse "
            f"{deck.fallback}"
        )
        warnings.append(LintWarning(1, missing, "fallback", deck.path))
    has_rules = any(block.kind == "rule" for slide in deck.slides for block in slide.blocks)
    for path in files:
        warnings += presenterm_warnings(read_deck_text(path), path, has_rules=has_rules)
    order = [*files, *deck.files]
    return sorted(warnings, key=lambda warning: (order.index(warning.path), warning.line))


def lint_deck_file(path: Path) -> ExitStatus:
    """Print a deck's errors or, if there are none, its lint warnings. Return a nonzero exit status
    if there was an error or a warning.
    """
    from cluster.experiments.pairs.model import PAIRS
    from talk.deck.lint import missing_separator_note, speaking_time_summary
    from talk.deck.misspellings import find_misspellings
    from talk.deck.parser import find_deck_errors, open_deck
    from talk.slideshow.backends.recording_gaps import gap_notes
    from talk.slideshow.measures import MEASURES

    known, pairs = MEASURES, frozenset(PAIRS)
    errors = find_deck_errors(str(path), measures=known, experiment_names=pairs)
    if errors:
        raise CommandError("\n".join(map(str, errors)), EXIT_INVALID_DECK)
    deck = open_deck(str(path), measures=known, experiment_names=pairs)
    warnings = lint_warnings(deck)
    notes = [*find_misspellings(deck), *filter(None, [missing_separator_note(deck)])]
    lines = [*map(str, warnings), *notes, *gap_notes(deck)] or [f"{deck.path}: no problems found"]
    print_result([*lines, *filter(None, [speaking_time_summary(deck)])])
    return EXIT_FAILURE if warnings else EXIT_OK


def reload_deck_on_save(app: SlideshowApp, *, speaker: str = "", event: str = "") -> DeckReloader:
    """Make the stage reload its deck whenever one of the deck's files is saved."""
    from cluster.experiments.pairs.model import PAIRS
    from talk.deck.parser import open_deck
    from talk.deck.titles import with_speaker
    from talk.slideshow.measures import MEASURES
    from talk.slideshow.reload import DeckReloader

    performance, path = app.performance, app.performance.deck.path

    def load_deck() -> Deck:
        deck = open_deck(path, measures=MEASURES, experiment_names=frozenset(PAIRS))
        return with_speaker(deck, speaker=speaker, event=event)

    reloader = DeckReloader(performance, load_deck)
    reloader.on_reload.append(lambda: app.films.start_simulations(performance.deck))
    reloader.on_reload.append(lambda: show_recording_gaps(performance))
    app.on_tick.append(reloader.poll)
    return reloader


# --- rehearse, --from and the fallback recording ---------------------------------------------------


def fallback_recording_path(deck: Deck) -> Path:
    """Return the path of the deck's fallback recording for `--recorded`. Raise `CommandError` if
    it's missing.
    """
    path = Path(deck.path).parent / deck.fallback
    if deck.fallback and path.exists():
        return path
    reason = (
        f"{path} does not exist"
        if deck.fallback
        else "this deck has no `fallback: FILE.rec` setting"
    )
    raise CommandError(
        f"--recorded: {reason}; create a recording with --rehearse FILE.rec", EXIT_USAGE
    )


def open_recorded_backend(deck: Deck, path: Path, *, real_time: bool) -> RecordedBackend:
    """Open the recording that was given with `--from`. Raise `CommandError` if it's unusable."""
    from talk.slideshow.backends.backend import TalkBackendError
    from talk.slideshow.backends.recorded import open_recording

    try:
        backend = open_recording(path, deck, real_time=real_time)
    except TalkBackendError as error:
        raise CommandError(str(error), EXIT_FAILURE) from None
    warn(backend.warning)
    return backend


def attach_fallback_recording(deck: Deck, performance: RunningTalk) -> None:
    """Load the deck's backup recording, if there is one.

    The presenter can switch to this recording if the live demo fails. If the recording can't be
    loaded, the error is displayed as a notice.
    """
    from talk.slideshow.backends.backend import TalkBackendError
    from talk.slideshow.backends.recorded import open_recording

    path = Path(deck.path).parent / deck.fallback if deck.fallback else None
    if path is None or not path.exists():
        return
    try:
        performance.recording = recording = open_recording(path, deck)
        performance.director.notice = recording.warning
    except TalkBackendError as error:
        performance.director.notice = str(error)


def show_recording_gaps(performance: RunningTalk) -> str:
    """Display and return a notice if a live talk's fallback recording lacks a demonstration."""
    from talk.slideshow.backends.recording_gaps import gap_notice

    notice = gap_notice(performance.deck) if performance.backend.runs_clusters else ""
    if notice:
        performance.show_notice(notice)
    return notice


def saved_experiment_results(deck: Deck) -> list[ExperimentRecord]:
    """Return the experiment results that were saved with the fallback recording, or an empty list."""
    from talk.slideshow.backends.backend import TalkBackendError
    from talk.slideshow.backends.recorded import load_experiment_results
    from talk.slideshow.backends.rehearsal_format import experiment_results_path

    if not deck.fallback:
        return []
    path = experiment_results_path(Path(deck.path).parent / deck.fallback)
    try:
        return list(load_experiment_results(path).values())
    except TalkBackendError:
        return []  # The error is reported when the recording is opened.


@contextmanager
def record_rehearsal(
    deck: Deck, path: Path, prog: str, *, paced: bool
) -> Generator[RehearsalRecorder]:
    """Yield a `RehearsalRecorder` that records the performance to a new file.

    Set `paced` if a speaker is presenting. The time spent on each slide is then saved too.
    """
    from cluster.observe.sources.live import now_us
    from talk.rehearsal import RehearsalRecorder, TimingError, save_timing

    try:
        rehearsal = RehearsalRecorder(path, deck, now_us())
    except FileExistsError:
        raise CommandError(f"{path} already exists; choose another name", EXIT_FAILURE) from None
    except OSError as error:
        raise CommandError(f"{path}: {error.strerror or error}", EXIT_FAILURE) from None
    try:
        with rehearsal:
            yield rehearsal
    except OSError as error:
        raise CommandError(f"{path}: {error.strerror or error}", EXIT_FAILURE) from None
    except (KeyboardInterrupt, CancelledError):
        warn(
            f"{path} is incomplete, because the rehearsal was interrupted. Delete it to try again."
        )
        raise
    if rehearsal.error_message:
        warn(f"{path}: {rehearsal.error_message}; the recording is incomplete")
        if path.stat().st_size:
            warn(
                f"free some disk space, then repair the recording with: {prog} record --repair "
                f"{quote_path(path)}"
            )
        return
    say(
        f"{path}: recorded {rehearsal.fact_count:,} facts for {len(rehearsal.timing.slides)} slides"
    )
    if rehearsal.timing.slides and paced:
        try:
            say(f"saved the slide timings to {save_timing(deck, rehearsal.timing)}")
        except TimingError as error:
            say(str(error))
