"""Tests of the slide timings that are stored beside a deck."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from talk.deck.model import Deck, Slide
from talk.rehearsal import (
    TIMINGS_MAX,
    UNKNOWN,
    RehearsalTiming,
    TimingError,
    load_timings,
    save_timing,
    slide_names,
    timings_path,
)

SLIDES = (Slide(1, "One"), Slide(2, "Two"), Slide(3, "One"), Slide(4))


def deck(folder: Path) -> Deck:
    return Deck("a talk", SLIDES, path=str(folder / "talk.md"))


def test_unrehearsed_deck_has_no_timings(tmp_path: Path) -> None:
    assert load_timings(deck(tmp_path)) == UNKNOWN
    assert UNKNOWN.median_slide_seconds("One") is None
    assert UNKNOWN.recent_claim_durations_s("a claim") == ()


def test_saved_timings_are_loaded_and_give_medians(tmp_path: Path) -> None:
    for seconds in (10.0, 90.0, 20.0):
        path = save_timing(
            deck(tmp_path), RehearsalTiming({"One": seconds}, {"a claim": seconds / 10})
        )
    assert path == tmp_path / "talk.pace.json"
    pace = load_timings(deck(tmp_path))
    assert pace.median_slide_seconds("One") == 20.0
    assert pace.median_slide_seconds("Two") is None
    assert pace.recent_claim_durations_s("a claim", 2) == (9.0, 2.0)
    assert [file.name for file in tmp_path.iterdir()] == ["talk.pace.json"]


def test_other_json_file_of_that_name_is_kept(tmp_path: Path) -> None:
    (tmp_path / "talk.pace.json").write_text('{"mine": 1}')
    with pytest.raises(TimingError):
        save_timing(deck(tmp_path), RehearsalTiming({"One": 1.0}))
    assert (tmp_path / "talk.pace.json").read_text() == '{"mine": 1}'


def test_only_the_newest_timings_are_kept(tmp_path: Path) -> None:
    for number in range(TIMINGS_MAX + 5):
        save_timing(deck(tmp_path), RehearsalTiming({"One": float(number)}))
    timings = load_timings(deck(tmp_path)).timings
    assert len(timings) == TIMINGS_MAX
    assert timings[-1].slides == {"One": TIMINGS_MAX + 4.0}


def test_slides_with_the_same_title_get_distinct_names() -> None:
    assert slide_names(SLIDES) == ["One", "Two", "One (2)", "(no title)"]


@pytest.mark.parametrize(
    "text", ["", "{", "[]", '{"tellings": 3}', '{"tellings": [{"slides": []}]}']
)
def test_corrupt_file_is_reported_and_not_overwritten(tmp_path: Path, text: str) -> None:
    path = timings_path(deck(tmp_path))
    path.write_text(text)
    with pytest.raises(TimingError, match=r"talk\.pace\.json"):
        load_timings(deck(tmp_path))
    with pytest.raises(TimingError):
        save_timing(deck(tmp_path), RehearsalTiming())
    assert path.read_text() == text


def test_unwritable_directory_is_reported(tmp_path: Path) -> None:
    gone = replace(deck(tmp_path), path=str(tmp_path / "gone" / "talk.md"))
    with pytest.raises(TimingError, match=r"gone.*No such file"):
        save_timing(gone, RehearsalTiming())
