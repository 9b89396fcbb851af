"""Tests of decks with `skip_slide`."""

from __future__ import annotations

from argparse import Namespace
from unittest.mock import Mock

import pytest

from masterless.cli.commands.talk_deck import first_slide_index
from masterless.cli.commands.talk_export import page
from talk.deck.model import Deck
from talk.outline import TalkOutline
from talk.slideshow.backends.simulated import SimulatedBackend
from talk.slideshow.beam.slides import BeamSlideController
from talk.slideshow.layout.chrome import format_slide_position
from tests.talk.deck.writing import fenced
from tests.talk.small_decks import checked, read

SKIP = "<!-- skip_slide -->\n"


def deck_of(*slides: str) -> Deck:
    return read("<!-- end_slide -->\n".join(f"{slide}\nText\n" for slide in slides))


def part(number: int) -> str:
    return f"<!--\ntalk:\n  stage: {number}\n  part: Part-{number}\n-->\n"


def four_parts() -> Deck:
    """Return a deck that presents only slide 2, of part 1, and slide 5, of part 3."""
    return deck_of(SKIP + part(1), "", SKIP + part(2), SKIP + part(3), "", SKIP + part(4))


@pytest.mark.parametrize(
    ("stage", "slide", "number"),
    [(None, None, 2), (1, None, 2), (2, None, 5), (3, None, 5), (4, None, 5), (None, 4, 4)],
)
def test_only_its_own_number_opens_a_skipped_slide(
    stage: int | None, slide: int | None, number: int
) -> None:
    assert first_slide_index(four_parts(), Namespace(stage=stage, slide=slide)) + 1 == number


def test_outline_starts_each_part_at_a_presented_slide() -> None:
    assert [each.first_slide_index for each in TalkOutline(four_parts()).parts] == [1, 4, 4, 4]


async def test_handout_keeps_a_part_whose_first_slide_is_skipped() -> None:
    html = page(await checked(four_parts(), SimulatedBackend(1)), [], seed=1)
    assert [number for number in (1, 2, 3, 4) if f"<h3>Part-{number}</h3>" in html] == [1, 3]


@pytest.mark.parametrize("action", ["crash room-3", "final", "diverge"])
async def test_beam_nodes_start_ahead_of_presented_slides_only(
    action: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    demo = fenced("cue", f"beam {action}")
    for deck, starts in ((deck_of("", SKIP + demo), False), (deck_of("", SKIP, SKIP, demo), True)):
        start = Mock()
        monkeypatch.setattr("talk.slideshow.beam.cluster.BeamCluster.start_in_background", start)
        controller = BeamSlideController(deck, load_adapter=None, real_time=False)
        controller.enter_slide(0)
        controller.cluster = controller.cluster_of(len(deck.slides) - 1)
        await controller.wait_until_prepared()
        await controller.stop()
        assert start.called == starts


def test_position_of_a_skipped_last_slide_stays_within_the_total() -> None:
    assert format_slide_position(deck_of("", SKIP).slides[1], 1) == "2 / 2"
