"""The planned duration of each slide, and how far the speaker is ahead or behind.

The elapsed time is compared with either the plan or the median of earlier rehearsals. Slides
without a planned duration share the remaining time equally. The speaker is behind only after the
current slide should have ended, and ahead only before it should have started.
"""

from __future__ import annotations

from typing import Final

from talk.deck.model import Deck, Slide
from talk.deck.titles import slide_title
from talk.presenter.follower import TalkTimingTracker
from talk.presenter.model import DeckOutline, PaceBaseline, SlideKind, SlideOverviewEntry, TalkPace
from talk.rehearsal import TalkTimings
from talk.slideshow.backends.rehearsal_format import slide_names

ALPHABET: Final = "abcdefghijklmnopqrstuvwxyz"


def build_deck_outline(deck: Deck, timings: TalkTimings) -> DeckOutline:
    plans = _planned_seconds_per_slide(deck)
    unique_names = slide_names(deck.slides)
    cards: list[SlideOverviewEntry] = []
    stage = 0
    answers: dict[int, int] = {}
    for place, slide in enumerate(deck.slides):
        stage = slide.stage or stage
        label = str(slide.number)
        if slide.question:
            # Label the slide with its question number. Further slides for the same question get a
            # letter.
            more = answers[slide.question] = answers.get(slide.question, 0) + 1
            label = str(slide.question) + (ALPHABET[more - 1] if 1 < more <= len(ALPHABET) else "")
        title, kind, live = slide_title(slide), _slide_kind(slide), bool(slide.diagrams)
        usual = timings.median_slide_seconds(unique_names[place])
        cards.append(
            SlideOverviewEntry(slide.number, title, kind, live, plans[place], usual, stage, label)
        )
    total = deck.seconds or sum(plans)
    return DeckOutline(deck.title, tuple(cards), total, len(timings.timings))


def _slide_kind(slide: Slide) -> SlideKind:
    if slide.skipped:
        return "still"
    if slide.question:
        return "question"
    return "appendix" if slide.appendix else "walked"


def _planned_seconds_per_slide(deck: Deck) -> list[float]:
    """Return the planned seconds for each slide. The title slide and slides outside the main
    sequence get 0.
    """
    main_indexes = [
        p for p, slide in enumerate(deck.slides) if p and _slide_kind(slide) == "walked"
    ]
    planned = sum(deck.slides[place].seconds for place in main_indexes)
    unplanned = [place for place in main_indexes if not deck.slides[place].seconds]
    share = max(0.0, deck.seconds - planned) / len(unplanned) if unplanned else 0.0
    plans = [0.0] * len(deck.slides)
    for place in main_indexes:
        plans[place] = deck.slides[place].seconds or share
    return plans


def compute_talk_pace(
    outline: DeckOutline, slide_index: int, tracker: TalkTimingTracker, now_s: float
) -> TalkPace:
    """Compare the elapsed time with the plan or, if available, with earlier rehearsals."""
    elapsed = tracker.elapsed_s(now_s)
    card = outline.cards[max(0, slide_index)]
    against: PaceBaseline = "" if not tracker.running or card.kind != "walked" else "plan"
    if against and outline.rehearsals and card.usual_s is not None:
        against = "rehearsal"
    # Slides that were skipped by starting later don't put the speaker ahead of schedule.
    first = max(1, min(tracker.first, slide_index))
    skipped = sum(card.plan_s for card in outline.cards[:first])
    total = max(0.0, outline.total_s - skipped)
    before, here = 0.0, 0.0
    for other in outline.cards[first : slide_index + 1]:
        if other.kind == "walked":
            before += here
            usual = other.usual_s if against == "rehearsal" else None
            here = other.plan_s if usual is None else usual
    if against == "plan" and not outline.total_s:
        against = ""
    behind = max(0.0, elapsed - before - here) - max(0.0, before - elapsed)
    spent = tracker.spent[max(0, slide_index)]
    length = max(total, sum(card.plan_s for card in outline.cards[first:]))
    # Earlier slides count with their planned time, and the current slide with at most that time.
    done = sum(other.plan_s for other in outline.cards[first:slide_index]) + min(spent, card.plan_s)
    return TalkPace(
        elapsed_s=int(elapsed),
        total_s=int(total),
        slide_s=int(spent),
        planned_s=int(card.plan_s),
        behind_s=int(behind) if against else 0,
        baseline=against,
        time_share=min(1.0, elapsed / length) if length else 0.0,
        plan_share=min(1.0, done / length) if length else 0.0,
        running=tracker.running,
    )
