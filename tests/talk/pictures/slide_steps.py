"""Runs a slide on simulated nodes, and keeps the scene of each step."""

from __future__ import annotations

import asyncio
import re
from functools import cache
from pathlib import Path

from cluster.experiments.pairs.model import PAIRS
from masterless.cli.commands.talk_deck import BUNDLED_DECK
from masterless.cli.commands.talk_export import capture_slide_scene
from talk.check import check_deck
from talk.deck.model import Deck
from talk.deck.parser import open_deck
from talk.pacing import NO_PAUSES, Pace
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.measures import MEASURES
from talk.slideshow.painting import SlideScene, paint_slide
from tests.talk.small_decks import read
from tui.draw.frame import style_by_id

SEED = 7
RECOVERY = "A recovery, arrow by arrow"
WRITE = "A write, arrow by arrow"
RECOVERY_DECK = Path(__file__).with_name("recovery_arrows.md")


@cache
def deck_at(path: Path) -> Deck:
    return open_deck(str(path), measures=MEASURES, experiment_names=frozenset(PAIRS))


@cache
def steps_of(title: str, pace: Pace = NO_PAUSES) -> list[SlideScene]:
    """Run the slide whose title starts with `title`, and return the picture before each key press."""
    deck, scenes = deck_at(RECOVERY_DECK if title in (RECOVERY, WRITE) else Path(BUNDLED_DECK)), []
    index = next(i for i, slide in enumerate(deck.slides) if slide.title.startswith(title))
    check = check_deck(
        deck,
        SimulatedBackend(SEED),
        lambda _report: None,
        only_slide_index=index,
        pace=pace,
        on_step=lambda talk: scenes.append(capture_slide_scene(talk)),
    )
    assert asyncio.run(check).exit_status == 0
    return scenes


async def run_changed_slide(title: str, old: str, new: str) -> tuple[list[str], list[SlideScene]]:
    """Run a bundled slide with a pattern replaced. Return its failed measures and its steps."""
    text = "\n<!-- end_slide -->\n".join(
        path.read_text("utf-8") for path in Path(BUNDLED_DECK).parent.glob("*.md")
    )
    slide = f"\n{text}".partition(f"\n{title}")[2].partition("<!-- end_slide -->")[0]
    scenes: list[SlideScene] = []
    report = await check_deck(
        read(re.sub(old, new, re.sub(r"(?s)<!--.*?-->|```file.*?```", "", title + slide))),
        SimulatedBackend(SEED),
        lambda _report: None,
        on_step=lambda talk: scenes.append(capture_slide_scene(talk)),
    )
    return [each.claim.predicate.measure for each in report.slides[-1].failed_claims], scenes


def text_on_fill(step: SlideScene, size: tuple[int, int], fill: str) -> list[str]:
    """Return the texts in the slide's body that have a background colour."""
    frame = paint_slide(step, *size)
    rows = [
        "".join(c if style_by_id(ink).bg == fill else "|" for c, ink in zip(*row, strict=True))
        for row in zip(frame.chars[:-2], frame.inks[:-2], strict=True)
    ]
    return [text.strip() for row in rows for text in row.split("|") if re.search(r"\w", text)]


def body_text(scene: SlideScene, width: int = 100, height: int = 30) -> str:
    return "\n".join(paint_slide(scene, width, height).lines()[3:-2])
