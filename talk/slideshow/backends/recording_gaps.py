"""Finds the demonstrations that a deck's fallback recording lacks, as after an edit of the deck."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Final

from cluster.observe.recording.reader import NotARecordingError, Recording
from cluster.util.program import PROGRAM
from talk.deck.model import Act, Deck, Slide, slide_actions
from talk.deck.titles import slide_title
from talk.deck.vocabulary import BEAM
from talk.slideshow.backends.recorded import SlideSegment, best_visits, missing_actions
from talk.slideshow.backends.rehearsal_format import slide_names
from talk.slideshow.beam.cluster import BeamError, BeamRecording
from talk.slideshow.beam.slides import BeamSlideController

_NUMBERS_MAX: Final = 4
"""Maximum number of slides that the footer's notice lists."""


def unrecorded_slides(deck: Deck) -> list[Slide]:
    """Return the slides whose fallback can't play. For a deck without a fallback, return none."""
    numbers = {slide.number for slide in _unrehearsed_slides(deck)}
    numbers.update(slide.number for slide, _action in _unrecorded_beam_actions(deck))
    return [slide for slide in deck.slides if slide.number in numbers]


def _unrecorded_beam_actions(deck: Deck) -> list[tuple[Slide, Act]]:
    """Return the BEAM actions that the bundled runs lack. A rehearsal doesn't record those."""
    if not deck.fallback:
        return []
    controller = BeamSlideController(deck, load_adapter=None, real_time=False)
    missing: list[tuple[Slide, Act]] = []
    for index, slide in enumerate(deck.slides):
        actions = [action for action in slide_actions(slide) if action.verb == BEAM]
        if slide.skipped or not actions:
            continue
        try:
            recording = controller.cluster_of(index).read_recording()
        except BeamError:
            recording = BeamRecording("")
        missing += [(slide, a) for a in actions if not recording.has_command(" ".join(a.args))]
    return missing


def _unrehearsed_slides(deck: Deck) -> list[Slide]:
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
    """Return a line for each unrecorded demonstration, with the steps that restore its fallback."""
    beam_notes = [
        f"{slide.path}:{slide.line}: note: the bundled recording of the BEAM nodes lacks "
        f"“{action.command_text}”, and a rehearsal cannot add it. Undo that change, or give slide "
        f"{slide.number} only live, with Elixir installed."
        for slide, action in _unrecorded_beam_actions(deck)
    ]
    return [*beam_notes, *_rehearsal_notes(deck)]


def _rehearsal_notes(deck: Deck) -> list[str]:
    notes: list[str] = []
    for slide in _unrehearsed_slides(deck):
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
        "A recording identifies a demonstration by its slide's title and actions, so you can undo the change.",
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
    return f"the recording lacks {noun} {', '.join(numbers)}; see --lint"


def _unused_recording_path(deck: Deck) -> Path:
    """Return a new path beside the deck, because `--rehearse` never overwrites a file."""
    deck_path, number = Path(deck.path), 2
    while (path := deck_path.with_name(f"{deck_path.stem}-{number}.rec")).exists():
        number += 1
    return path
