"""Tests of checks that pause like a speaker, and of claims that must last until a key press."""

from __future__ import annotations

import asyncio

import pytest

from cluster.config import SECOND
from talk.check import SlideReport, check_deck
from talk.deck.model import DeckError
from talk.pacing import NO_PAUSES, Pace
from talk.slideshow.backends.simulated import SimulatedBackend
from tests.talk.small_decks import read

SIX_SECONDS = "word " * 14
SUSPICION = f"""\
A suspicion doesn't last
===

```cue
start nodes=3 answers=1
on key as pause
pause n3
wait suspecting n3 >= 1 within 10s
hold as resume
resume n3
```
```claim
n3 is only a suspect: believing-dead n3 = 0 until resume
all nodes are running: running = 3 until pause
```
<!--
speaker_note: |
  {SIX_SECONDS} [Space: pause n3] {SIX_SECONDS * 2} (Point at n3.) [Space] {SIX_SECONDS}
-->
"""
SPEAKING = Pace(speaks=True)


def check(text: str, pace: Pace) -> SlideReport:
    checking = check_deck(read(text), SimulatedBackend(1), lambda _slide: None, pace=pace)
    return asyncio.run(checking).slides[0]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pace", "state"),
    [(NO_PAUSES, "held"), (SPEAKING, "broken"), (Pace(interruption_us=10 * SECOND), "broken")],
)
def test_timer_that_overtakes_the_speaker_breaks_the_claim(pace: Pace, state: str) -> None:
    assert [result.state for result in check(SUSPICION, pace).results] == [state, "held"]


@pytest.mark.slow
def test_claim_about_a_frozen_picture_holds_for_as_long_as_the_notes_take() -> None:
    report = check(SUSPICION.replace("hold as", "freeze\nhold as"), SPEAKING)
    assert report.failed_claims == ()
    assert report.took_us / SECOND == pytest.approx(24, abs=0.5)


@pytest.mark.slow
def test_claim_until_the_end_is_checked_during_the_last_passage() -> None:
    text = SUSPICION.replace("hold as resume\nresume n3\n", "").replace("until resume", "until end")
    assert check(text, NO_PAUSES).results[0].state == "held"
    assert check(text, SPEAKING).results[0].state == "broken"


def test_steps_share_the_time_of_notes_without_marks() -> None:
    slide = read(SUSPICION.replace("[Space]", "")).slides[0]
    assert [SPEAKING.pause_us(slide, step, SECOND) for step in range(3)] == [7 * SECOND] * 3


@pytest.mark.slow
def test_long_interruption_is_not_reported_as_a_timeout() -> None:
    report = check("one\n<!-- pause -->\ntwo\n", Pace(interruption_us=400 * SECOND))
    assert (report.blocked_on, report.took_us) == ("", 800 * SECOND)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("until resume", "until resum"),
        ("until resume", "at resume"),
        ("on key as", "on enter as"),
        ("resume n3", "hold as pause"),
        ("resume n3", "hold as end"),
    ],
)
def test_until_must_name_exactly_one_key_press(old: str, new: str) -> None:
    with pytest.raises(DeckError):
        read(SUSPICION.replace(old, new))
