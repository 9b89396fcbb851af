"""Finds the demonstrations that a deck's fallback recording lacks, as after an edit of the deck."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Final

from talk.deck.model import Deck, Slide
from talk.deck.titles import slide_title
from talk.stage.recorded import SlideSegment, best_visits, missing_actions
from talk.stage.rehearsal_format import slide_names
from tui.names import PROGRAM
from tui.recording.reader import NotARecordingError, Recording

_NUMBERS_MAX: Final = 4
"""Maximum number of slides that the footer's notice lists."""


def unrecorded_slides(deck: Deck) -> list[Slide]:
    """Return the slides that the fallback recording can't play. Without such a file, return none."""
    path = Path(deck.path).parent / deck.fallback
    if not deck.fallback or not path.exists():
        return []
    visits: dict[str, SlideSegment]
    try:
        with Recording(path) as recording:
            visits = best_visits(recording)
    except (NotARecordingError, OSError):
        visits = {}
    slides: list[Slide] = []
    for slide, name in zip(deck.slides, slide_names(deck.slides), strict=True):
        if slide.skipped or slide.is_static:
            continue
        if name not in visits or missing_actions(slide, visits[name]):
            slides.append(slide)
    return slides


def gap_notes(deck: Deck) -> list[str]:
    """Return a line for each unrecorded slide, followed by the steps that record the deck again."""
    notes: list[str] = []
    for slide in unrecorded_slides(deck):
        title = f", “{slide_title(slide)}”" if slide_title(slide) else ""
        notes.append(
            f"{slide.path}:{slide.line}: note: the recording {deck.fallback} lacks the "
            f"demonstration of slide {slide.number}{title}"
        )
    if not notes:
        return []
    path = _unused_recording_path(deck)
    arguments = shlex.join(["talk", deck.path, "--check", "--real", "--rehearse", str(path)])
    return [
        *notes,
        "A recording identifies a demonstration by its slide's title and actions.",
        f"To record the deck again, run this command, and then set `fallback: {path.name}`:",
        f"  {PROGRAM} {arguments}",
    ]


def gap_notice(deck: Deck) -> str:
    """Return the footer's summary of `gap_notes`, or an empty string if no slide is unrecorded."""
    numbers = [str(slide.number) for slide in unrecorded_slides(deck)]
    if not numbers:
        return ""
    if len(numbers) > _NUMBERS_MAX:
        return f"the recording lacks {len(numbers)} slides; see --lint"
    noun = "slide" if len(numbers) == 1 else "slides"
    return f"the recording lacks {noun} {', '.join(numbers)}; record again with --rehearse"


def _unused_recording_path(deck: Deck) -> Path:
    """Return a new path beside the deck, because `--rehearse` never overwrites a file."""
    deck_path, number = Path(deck.path), 2
    while (path := deck_path.with_name(f"{deck_path.stem}-{number}.rec")).exists():
        number += 1
    return path
