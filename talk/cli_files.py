"""Files that `talk` reads and writes for its options: reports, recordings, and what `--lint` says.

Output files are tried before the run, so that minutes are not spent for a report that cannot be saved.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from shutil import get_terminal_size
from typing import TYPE_CHECKING, Final

from tui.cli.errors import FINE, NOT_FINE, WRONG_CALL, CommandError
from tui.cli.output import say, show, warn
from tui.saving import is_device, replace_text

if TYPE_CHECKING:
    from cluster.experiments.pair_record import PairRecord
    from talk.deck.lint import Complaint
    from talk.deck.model import Deck
    from talk.rehearsal import Rehearsal
    from talk.stage.performance import Performance
    from talk.stage.recorded import RecordedBackend


def tried(args: argparse.Namespace, deck: Deck) -> None:
    """Raises CommandError for a file that could not be written in the end, or would be the end of another."""
    from talk.rehearsal import beside

    asked: dict[str, Path | None] = {
        "--json": args.json,
        "--junit": args.junit,
        "--export": args.export,
        "--rehearse": args.rehearse,
    }
    taken = {os.path.realpath(file): f"the deck's {file}" for file in _made_of(deck)}
    if args.recorded is not None:
        taken[os.path.realpath(args.recorded)] = "the recording that --from tells"
    for option, path in asked.items():
        if path is None:
            continue
        real = os.path.realpath(path)
        if real in taken:
            raise CommandError(
                f"{option} {path} would overwrite {taken[real]}: name another file", WRONG_CALL
            )
        if not is_device(path):
            taken[real] = f"what {option} writes"
        if option == "--rehearse":
            _new(path)
            _writable(beside(path))
        else:
            _writable(path)


def _made_of(deck: Deck) -> list[str]:
    cut = (block.file for slide in deck.slides for block in slide.blocks if block.file)
    return list(dict.fromkeys([deck.path, *(slide.path for slide in deck.slides), *cut]))


def _new(path: Path) -> None:
    """A recording is never written over another."""
    if path.exists() or path.is_symlink():
        raise CommandError(f"{path} is there already: choose another name", NOT_FINE)
    _writable(path)


def _writable(path: Path) -> None:
    """Raises CommandError when it is not. What is there stays as it is, what is not stays away."""
    if path.exists() and not path.is_dir() and not path.is_file() and not is_device(path):
        raise CommandError(f"{path} is a pipe or a socket: name a file", WRONG_CALL)
    there = path.exists()
    try:
        with path.open("ab"):
            pass
        if not there:
            path.unlink()
    except OSError as error:
        raise _refused(path, error) from None


def save(path: Path, text: str) -> None:
    """Write a file that was asked for by name."""
    try:
        replace_text(path, text)
    except OSError as error:
        raise _refused(path, error) from None


def _refused(path: Path, error: OSError) -> CommandError:
    return CommandError(
        f"{path} cannot be written: {error.strerror or error}; name another", NOT_FINE
    )


# --- --words, --lint, the slides as text -----------------------------------------------------------

READ_OUT: Final = "The stage needs a terminal that can draw. --export FILE.html makes a page of it, with what was measured."
TEXT_WIDTH: Final = 100
"""Columns of slides that are printed as text."""
DECK_WRONG: Final = 3
"""The exit code for a deck with a mistake in it."""


def words() -> int:
    from cluster.experiments.pair_record import PAIRS
    from talk.deck.vocabulary import manual
    from talk.stage.measures import MEASURES

    return show(manual(MEASURES, {name: pair.do for name, pair in PAIRS.items()}))


def read_out(deck: Deck, start: int) -> int:
    """Print the slides as text, from the one at this place on."""
    from talk.stage.painting import as_text

    width = min(TEXT_WIDTH, get_terminal_size().columns)
    lines = [line for slide in deck.slides[start:] for line in as_text(slide, width)]
    return show([*lines, READ_OUT])


def complaints(deck: Deck) -> list[Complaint]:
    """The poor spots of a deck that could be read, by file and line."""
    from talk.deck.lint import Complaint, lint, refused
    from talk.deck.parser import from_disk
    from talk.stage.painting import overflowing

    files = list(dict.fromkeys([deck.path, *(slide.path for slide in deck.slides)]))
    found = [*lint(deck), *overflowing(deck)]
    if deck.fallback and not (Path(deck.path).parent / deck.fallback).exists():
        missing = f"there is no {deck.fallback} to fall back to yet: --rehearse {deck.fallback}"
        found.append(Complaint(1, missing, "fallback", deck.path))
    found += [said for path in files for said in refused(from_disk(path), path)]
    return sorted(found, key=lambda said: (files.index(said.path), said.line))


def lint(path: Path) -> int:
    """Print all mistakes of a deck or, without any, what is poor about it; `NOT_FINE` when there is any."""
    from cluster.experiments.pair_record import PAIRS
    from talk.deck.lint import speech
    from talk.deck.parser import mistakes, open_deck
    from talk.stage.measures import MEASURES

    known, pairs = MEASURES, frozenset(PAIRS)
    wrong = mistakes(str(path), measures=known, pairs=pairs)
    if wrong:
        raise CommandError("\n".join(map(str, wrong)), DECK_WRONG)
    deck = open_deck(str(path), measures=known, pairs=pairs)
    found = complaints(deck)
    said = [str(complaint) for complaint in found] or [f"{deck.path}: nothing to complain of"]
    show([*said, *filter(None, [speech(deck)])])
    return NOT_FINE if found else FINE


# --- --rehearse, --from, and the recording that a deck falls back to -------------------------------


def shipped(deck: Deck) -> Path:
    """The recording of `--recorded`. Raises CommandError without one."""
    path = Path(deck.path).parent / deck.fallback
    if deck.fallback and path.exists():
        return path
    why = (
        f"there is no {path} yet" if deck.fallback else "this deck names none (fallback: FILE.rec)"
    )
    raise CommandError(f"--recorded: {why}; --rehearse FILE.rec makes one", WRONG_CALL)


def recorded(deck: Deck, path: Path, *, real: bool) -> RecordedBackend:
    """Opens the file that `--from` names."""
    from talk.stage.backend import TalkBackendError
    from talk.stage.recorded import open_recording

    try:
        backend = open_recording(path, deck, real=real)
    except TalkBackendError as error:
        raise CommandError(str(error), NOT_FINE) from None
    warn(backend.trouble)
    return backend


def fallback(deck: Deck, performance: Performance) -> None:
    """Opens the recording that the deck names, if it is there and can be used."""
    from talk.stage.backend import TalkBackendError
    from talk.stage.recorded import open_recording

    path = Path(deck.path).parent / deck.fallback if deck.fallback else None
    if path is None or not path.exists():
        return
    try:
        performance.recording = recording = open_recording(path, deck)
        performance.director.notice = recording.trouble
    except TalkBackendError as error:
        performance.director.notice = str(error)


def played_before(deck: Deck) -> list[PairRecord]:
    """Records of the pairs that were played at the rehearsal; none without one."""
    from talk.rehearsal import beside
    from talk.stage.backend import TalkBackendError
    from talk.stage.recorded import records

    if not deck.fallback:
        return []
    try:
        return list(records(beside(Path(deck.path).parent / deck.fallback)).values())
    except TalkBackendError:
        return []  # opening the recording says what is wrong with it


@contextmanager
def rehearsed(deck: Deck, path: Path, prog: str, *, paced: bool) -> Generator[Rehearsal]:
    """Something that records a performance in a new file. `paced`: somebody speaks, so how long it
    took is kept too."""
    from talk.rehearsal import Rehearsal, TimingError, keep
    from tui.sources.live import now_us

    try:
        rehearsal = Rehearsal(path, deck, now_us())
    except FileExistsError:
        raise CommandError(f"{path} is there already: choose another name", NOT_FINE) from None
    except OSError as error:
        raise CommandError(f"{path}: {error.strerror or error}", NOT_FINE) from None
    try:
        with rehearsal:
            yield rehearsal
    except OSError as error:
        raise CommandError(f"{path}: {error.strerror or error}", NOT_FINE) from None
    if rehearsal.trouble:
        warn(f"{path}: {rehearsal.trouble}: the talk is not in it to its end")
        if path.stat().st_size:
            warn(f"make room, then mend what there is: {prog} record --repair {path}")
        return
    say(f"{path}: {rehearsal.facts:,} facts of {len(rehearsal.timing.slides)} slides")
    if rehearsal.timing.slides and paced:
        try:
            say(f"how long they took is kept in {keep(deck, rehearsal.timing)}")
        except TimingError as error:
            say(str(error))
